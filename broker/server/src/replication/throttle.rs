//! Replication throttles (KIP-73): a limit in bytes per second for listed replicas that are out of sync, on the
//! leader's side and on the follower's.
//!
//! In-sync replicas are never throttled, because producers wait for them.

use roles::controller::{Topic, is_throttled};

use crate::throttle::Throttle;

/// The throttles of one node.
#[derive(Default)]
pub(crate) struct Throttles {
    /// `leader.replication.throttled.rate`
    pub(crate) leader: Throttle,
    /// `follower.replication.throttled.rate`
    pub(crate) follower: Throttle,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`
    pub(crate) directories: Throttle,
    /// What leaders upload to the object store.
    pub(crate) uploads: Throttle,
}

/// Which throttles of its node a replica goes by, while it is out of sync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Throttled {
    pub(crate) as_leader: bool,
    pub(crate) as_follower: bool,
}

impl Throttled {
    /// The replica of a topic's partition on this broker.
    pub(crate) fn of(topic: &Topic, partition: i32, broker: model::BrokerId) -> Throttled {
        let is_named = |setting: &str| {
            topic.configs.get(setting).is_some_and(|replicas| is_throttled(replicas, partition, broker))
        };
        Throttled {
            as_leader: is_named("leader.replication.throttled.replicas"),
            as_follower: is_named("follower.replication.throttled.replicas"),
        }
    }
}
