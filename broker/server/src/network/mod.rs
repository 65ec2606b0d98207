//! Incoming connections: listeners, limits, and the loop that reads requests and writes responses.

pub(crate) mod admission;
mod connection;
pub(crate) mod limits;
pub(crate) mod listener;
