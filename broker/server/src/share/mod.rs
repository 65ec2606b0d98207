//! Share groups on the leader of a partition: share sessions, acquisition locks and acknowledgements.
//!
//! A share-partition is loaded by its first fetch, and unloaded when no session uses it and no record is held.

mod leader;
pub(crate) mod offsets;
mod persister;
mod reading;
mod sessions;

use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::sorted::SortedMap;
use model::{PartitionId, TopicId};
use parking_lot::Mutex;
use protocol::ErrorCode;
use roles::controller::{
    GROUP_SETTINGS, SHARE_DELIVERY_LIMIT, SHARE_ISOLATION_LEVEL, SHARE_LOCK_DURATION, SHARE_LOCKS_MAX, SHARE_MAY_RENEW,
};
use roles::share::Limits;
use roles::share::ShareKey;

pub(crate) use self::leader::{Lease, ShareLeader};
pub(crate) use self::reading::{Delivery, ShareRead};
use self::sessions::Sessions;
pub(crate) use self::sessions::{Member, SessionPartition, SessionView};
use crate::coordinator::Coordinators;
use crate::replication::ReplicaManager;
use crate::replication::partition::Isolation;

pub(crate) struct Shares<H: Host> {
    replicas: Arc<ReplicaManager<H>>,
    coordinators: Arc<Coordinators<H>>,
    leaders: Mutex<SortedMap<ShareKey, Arc<ShareLeader<H>>>>,
    pub(crate) sessions: Sessions<H>,
}

impl<H: Host> Shares<H> {
    pub(crate) fn new(replicas: Arc<ReplicaManager<H>>, coordinators: Arc<Coordinators<H>>) -> Shares<H> {
        let sessions = Sessions::new(replicas.config.shares.sessions_max);
        Shares { replicas, coordinators, leaders: Mutex::default(), sessions }
    }

    pub(crate) fn lock_duration(&self, group: &str) -> Duration {
        let own = GROUP_SETTINGS.duration(&self.replicas.cluster.image(), group, SHARE_LOCK_DURATION);
        own.unwrap_or(self.replicas.config.shares.lock_duration)
    }

    fn limits(&self, group: &str) -> Limits {
        let (image, config) = (self.replicas.cluster.image(), &self.replicas.config.shares);
        let own = |setting| GROUP_SETTINGS.get(&image, group, setting);
        Limits {
            deliveries: own(SHARE_DELIVERY_LIMIT).and_then(|own| own.parse().ok()).unwrap_or(config.delivery_limit),
            locks: own(SHARE_LOCKS_MAX).and_then(|own| own.parse().ok()).unwrap_or(config.locks_max.into()),
        }
    }

    pub(crate) fn may_renew(&self, group: &str) -> bool {
        GROUP_SETTINGS.get(&self.replicas.cluster.image(), group, SHARE_MAY_RENEW) != Some("false")
    }

    pub(crate) fn isolation(&self, group: &str) -> Isolation {
        match GROUP_SETTINGS.get(&self.replicas.cluster.image(), group, SHARE_ISOLATION_LEVEL) {
            Some("read_committed") => Isolation::ReadCommitted,
            _ => Isolation::ReadUncommitted,
        }
    }

    /// Begins to use a share-partition, and loads it if necessary.
    pub(crate) fn lease(self: &Arc<Self>, key: ShareKey) -> Result<Lease<H>, ErrorCode> {
        let partition = self.replicas.local_partition(key.partition)?;
        let epoch = partition.leads().ok_or(ErrorCode::NotLeaderOrFollower)?;
        let mut leaders = self.leaders.lock();
        if let Some(leader) = leaders.get(&key).filter(|leader| leader.check_open().is_ok()) {
            return Ok(leader.lease());
        }
        let host = &self.replicas.host;
        let leader = Arc::new(ShareLeader::new(host.clone(), key.clone(), partition, epoch));
        leaders.insert(key, leader.clone());
        host.spawn_detached(persister::run(self.clone(), leader.clone()));
        Ok(leader.lease())
    }

    /// A share-partition that is loaded. No member holds records of any other.
    pub(crate) fn loaded(&self, key: &ShareKey) -> Result<Arc<ShareLeader<H>>, ErrorCode> {
        self.replicas.local_partition(key.partition)?.leads().ok_or(ErrorCode::NotLeaderOrFollower)?;
        self.leaders.lock().get(key).cloned().ok_or(ErrorCode::UnknownTopicOrPartition)
    }

    /// Ends a member's session, and makes the records that it holds available.
    pub(crate) fn close_session(&self, member: &Member) {
        self.sessions.remove(member);
        self.release(member);
    }

    /// The same for the sessions that were opened on a connection.
    pub(crate) fn on_disconnect(&self, connection: u64) {
        self.sessions.remove_of_connection(connection).iter().for_each(|member| self.release(member));
    }

    fn release(&self, Member { group, id }: &Member) {
        let key =
            |topic, index| ShareKey { group: group.clone(), partition: PartitionId { topic: TopicId(topic), index } };
        let of_group = key(0, 0)..=key(u128::MAX, i32::MAX);
        let leaders: Vec<_> = self.leaders.lock().range(of_group).map(|(_, leader)| leader.clone()).collect();
        leaders.iter().for_each(|leader| leader.release_member(id));
    }
}
