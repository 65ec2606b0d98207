//! Config resources and config sources, as the protocol encodes them.

use model::BrokerId;
use protocol::ErrorCode;
use roles::controller::{ConfigResource, Source, TopicSetting};

pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;

/// Parses the type and name of a resource. The error is a code and a message.
pub(super) fn resource(kind: i8, name: &str) -> Result<ConfigResource, (i16, String)> {
    match (kind, name) {
        (TOPIC, name) => Ok(ConfigResource::Topic(name.into())),
        (BROKER, "") => Ok(ConfigResource::Broker(None)),
        (BROKER, id) => match id.parse() {
            Ok(id @ 0..) => Ok(ConfigResource::Broker(Some(BrokerId(id)))),
            Ok(_) | Err(_) => {
                let message = format!(
                    "invalid broker id \"{id}\"; use a non-negative integer, or an empty name for the \
                     cluster-wide default"
                );
                Err((ErrorCode::InvalidRequest.code(), message))
            }
        },
        (kind, _) => {
            let message = format!("unsupported resource type {kind}; only topics (2) and brokers (4) have configs");
            Err((ErrorCode::InvalidRequest.code(), message))
        }
    }
}

/// The protocol's code for a config source (KIP-226).
pub(super) fn source_code(source: Source) -> i8 {
    match source {
        Source::Topic => 1,
        Source::Broker => 2,
        Source::Cluster => 3,
        Source::Node => 4,
        Source::Default => 5,
    }
}

/// The name of a setting in this source.
pub(super) fn name_in(source: Source, setting: &TopicSetting) -> &'static str {
    match source {
        Source::Topic => setting.name,
        Source::Broker | Source::Cluster | Source::Node | Source::Default => setting.broker_key.unwrap_or(setting.name),
    }
}
