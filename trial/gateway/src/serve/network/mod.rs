//! The real side of external connections: ports, sockets, TLS and SASL, and the pacing by real time.

pub(super) mod connections;
pub(super) mod live;
pub(super) mod port;
pub(super) mod secure;
pub(super) mod terminator;
