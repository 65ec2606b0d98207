//! The types of config resources, as the protocol encodes them.

use model::BrokerId;
use roles::controller::{ConfigResource, Refusal};

pub(in crate::api) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const BROKER_LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(in crate::api) const GROUP: i8 = 32;

pub(super) const TYPES: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];

/// Parses the type and name of a resource whose settings are in the metadata.
pub(super) fn resource(kind: i8, name: &str) -> Result<ConfigResource, Refusal> {
    match (kind, name) {
        (TOPIC, name) => Ok(ConfigResource::Topic(name.into())),
        (GROUP, name) => Ok(ConfigResource::Group(name.into())),
        (CLIENT_METRICS, name) => Ok(ConfigResource::ClientMetrics(name.into())),
        (BROKER, "") => Ok(ConfigResource::Broker(None)),
        (BROKER, id) => match id.parse() {
            Ok(id @ 0..) => Ok(ConfigResource::Broker(Some(BrokerId(id)))),
            Ok(_) | Err(_) => Err(Refusal::InvalidRequest(format!(
                "invalid broker id \"{id}\"; use a non-negative integer, or an empty name for the cluster-wide default"
            ))),
        },
        (kind, _) => Err(unsupported(kind)),
    }
}

pub(super) fn unsupported(kind: i8) -> Refusal {
    Refusal::InvalidRequest(format!("this request does not support resource type {kind}"))
}

/// Refuses a resource that only another node can serve.
pub(super) fn check_is_own(own: BrokerId, name: &str) -> Result<(), Refusal> {
    if name.parse() == Ok(own.0) {
        return Ok(());
    }
    Err(Refusal::InvalidRequest(format!("this is broker {own}; send a request for broker \"{name}\" to that broker")))
}
