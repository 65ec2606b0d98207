//! Incoming connections: listeners, limits, and the loop that reads requests and writes responses.

mod connection;
pub(crate) mod limits;
pub(crate) mod listener;
