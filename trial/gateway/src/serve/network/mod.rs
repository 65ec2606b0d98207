//! The real side of external connections: ports, sockets, TLS and SASL, and the loop that serves them.

mod connections;
pub(super) mod frontend;
pub(super) mod live;
pub(crate) mod port;
pub(super) mod secure;
pub(crate) mod sockets;
pub(super) mod terminator;
