//! Incoming connections.

pub(crate) mod connection;
pub(crate) mod limits;
