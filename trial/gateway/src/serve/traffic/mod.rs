//! The simulated side of external connections: the gateway node, its proxies, their tap, and the users.

pub(super) mod access;
pub(super) mod gateway;
pub(super) mod proxy;
pub(super) mod wire;
