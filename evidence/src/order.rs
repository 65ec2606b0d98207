//! Orders: an operator's admin requests, as the operator reports them. Nothing here comes from a broker.

use std::collections::BTreeMap;

use model::{BrokerId, MetadataVersion};
use serde::{Deserialize, Serialize};

/// One order, which holds until another of its kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "order", rename_all = "snake_case")]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum Order {
    /// Every broker runs with this configuration; what is not here is at its default.
    Configure { settings: BTreeMap<String, String> },
    /// There is a topic of this name, and another one before it is no more. `settings` has all that is in force for it.
    MakeTopic { topic: String, partitions: i32, replicas: usize, settings: BTreeMap<String, String> },
    /// There is no topic of this name.
    DeleteTopic { topic: String },
    /// The topic has so many partitions.
    GrowTopic { topic: String, partitions: i32 },
    /// These settings of the topic are in force, and the others stay.
    SetTopic { topic: String, settings: BTreeMap<String, String> },
    /// These partitions are held by these brokers and no others.
    Place { topic: String, partitions: Vec<i32>, replicas: Vec<BrokerId> },
    /// The metadata is of this version.
    Level { level: MetadataVersion },
    /// The replicas of the topic that come are held back, to so many bytes a second.
    Throttle { topic: String, bytes_per_second: u64 },
    /// The replicas of the topic are held back by no throttle.
    LiftThrottle { topic: String },
    /// This node votes on the metadata, or does not.
    Vote { node: BrokerId, votes: bool },
    /// This broker is registered no more, until it comes back.
    Unregister { broker: BrokerId },
    /// An unclean election of these partitions: any remaining replica may lead, even if it lacks records.
    Rescue { topic: String, partitions: Vec<i32> },
    /// These partitions are led by the first of their replicas.
    GiveBack { topic: String, partitions: Vec<i32> },
}

impl Order {
    /// The topic that it is about, if it is about one.
    pub fn topic(&self) -> Option<&str> {
        match self {
            Order::Configure { .. } | Order::Level { .. } | Order::Vote { .. } | Order::Unregister { .. } => None,
            Order::MakeTopic { topic, .. }
            | Order::DeleteTopic { topic }
            | Order::GrowTopic { topic, .. }
            | Order::SetTopic { topic, .. }
            | Order::Place { topic, .. }
            | Order::Throttle { topic, .. }
            | Order::LiftThrottle { topic }
            | Order::Rescue { topic, .. }
            | Order::GiveBack { topic, .. } => Some(topic),
        }
    }
}
