//! What brokers tell the controller and the metadata must remember: their flush policies, and the object store's id.
//!
//! These are settings of a broker that cannot exist, which earlier releases preserve and ignore.

use model::BrokerId;

use super::record::BrokerConfig;
use super::{Image, Record};

const OWNER: Option<BrokerId> = Some(BrokerId(-6));

/// The name under which a broker [commits](super::commit_remote_log) the id of the object store.
pub const STORE_ID: &str = "store.id";

/// The settings of a broker that the controller's decisions depend on. An earlier release reports none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RegisteredSettings {
    /// `flush.policy = commit`
    pub syncs_before_ack: Option<bool>,
}

pub(super) fn record(name: String, value: Option<String>) -> Record {
    Record::BrokerConfig(BrokerConfig { broker: OWNER, name, value })
}

fn syncs_key(broker: BrokerId) -> String {
    format!("{broker}/syncs")
}

impl RegisteredSettings {
    pub(super) fn record(self, broker: BrokerId) -> Record {
        record(syncs_key(broker), self.syncs_before_ack.map(|syncs| syncs.to_string()))
    }
}

impl Image {
    /// None until a topic is tiered.
    pub fn store_id(&self) -> Option<&str> {
        self.broker_config(OWNER, STORE_ID)
    }

    pub(super) fn registered_settings(&self, broker: BrokerId) -> RegisteredSettings {
        RegisteredSettings {
            syncs_before_ack: self.broker_config(OWNER, &syncs_key(broker)).map(|value| value == "true"),
        }
    }
}
