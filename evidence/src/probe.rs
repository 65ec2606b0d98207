//! What a guest or the administrator of a secured cluster has seen.

use model::{AclOperation, QuotaKey, ResourceType, ScramMechanism, SecurityChange, Time};
use serde::{Deserialize, Serialize};

use crate::NodeName;

/// The address from which every guest connects.
pub const GUEST_ADDRESS: std::net::Ipv4Addr = std::net::Ipv4Addr::new(10, 1, 2, 3);

/// It is in the trace at the time of the response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probe {
    /// The user that sent the request.
    pub user: String,
    /// None for the administrator, whose changes go to the controller.
    pub broker: Option<NodeName>,
    /// When the request was sent.
    pub sent: Time,
    /// What the response showed.
    pub seen: Seen,
}

/// What a [`Probe`] observed of authentication, authorization or quotas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum Seen {
    /// A response that has, or lacks, an authorization error for a resource; or one that lists it.
    Access { request: String, operation: AclOperation, resource: ResourceType, name: String, is_allowed: bool },
    /// A SCRAM login. Each password has its own number of iterations; `None` is one that was never set.
    ScramLogin { mechanism: ScramMechanism, iterations: Option<i32>, is_accepted: bool },
    /// An attempt whose outcome no change affects, such as a request before any login.
    Attempt { what: String, is_valid: bool, is_accepted: bool },
    /// A response and the bytes that it has cost. Its request was sent before `muted_until`, if that is set: the
    /// earliest end of the throttle time in the previous response on the connection.
    Usage { key: QuotaKey, bytes: u64, throttle_ms: u32, burst_ms: u32, muted_until: Option<Time> },
    /// The cluster has confirmed this change.
    Confirmed(SecurityChange),
}
