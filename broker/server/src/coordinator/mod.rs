//! Coordinators: state machines whose state is replicated by a partition of an internal topic.
//!
//! ```text
//!   handler ── request ──▶ shard of the partition ── step ──▶ records ──▶ partition ── committed ──▶ response
//!                            ▲ starts by replaying the log when this broker becomes leader, stops when it no longer is
//! ```
//! As in Kafka, the hash of a group id, transactional id or share-partition decides its partition.
//!
//! To add a kind of coordinator, implement [`Role`] and name it in `register!` below.

pub(crate) mod errors;
pub(crate) mod group;
mod limits;
mod record_fields;
mod role;
mod shard;
pub(crate) mod share;
pub(crate) mod transaction;

use std::any::Any;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use config::Config;
use host::{Host, timeout};
use model::PartitionId;
use model::sorted::SortedMap;
use parking_lot::Mutex;
use roles::controller::Image;
pub use roles::controller::{GROUPS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use roles::group::{Groups, Name};
use roles::share::ShareCoordinator;
use roles::transaction::Transactions;
use tokio::sync::oneshot;

pub(crate) use self::errors::CoordinatorError;
use self::limits::StateLimits;
use self::role::Role;
pub(crate) use self::role::{InternalTopic, Kind};
use self::shard::{Outcome, Precondition, Shard};
use crate::cluster::Cluster;
use crate::replication::ReplicaManager;

/// How often a request to all shards checks whether it waits for one whose disk is stalled.
const STALL_POLL: Duration = Duration::from_millis(500);

macro_rules! register {
    ($($role:ty),+) => {
        /// Every kind of coordinator.
        pub(crate) const KINDS: &[Kind] = &[$(<$role>::KIND),+];

        fn shards_by_topic<H: Host>() -> SortedMap<&'static str, Box<dyn AnyShards<H>>> {
            SortedMap::from([$((<$role>::KIND.topic, Box::new(Shards::<$role>(Mutex::default())) as _)),+])
        }
    };
}

register!(Groups, Transactions, ShareCoordinator);

/// The kind of coordinator that writes `topic`, if it is an internal topic.
pub(crate) fn kind_of(topic: &str) -> Option<&'static Kind> {
    KINDS.iter().find(|kind| kind.topic == topic)
}

pub(crate) fn is_internal(topic: &str) -> bool {
    kind_of(topic).is_some()
}

/// The coordinators on this broker: one shard for each partition of an internal topic that it leads.
pub(crate) struct Coordinators<H: Host> {
    config: Arc<Config>,
    host: H,
    cluster: Arc<Cluster<H>>,
    replicas: Arc<ReplicaManager<H>>,
    by_topic: SortedMap<&'static str, Box<dyn AnyShards<H>>>,
    share_calls: share::CallLimits,
    pub(crate) limits: Arc<StateLimits>,
}

impl<H: Host> Coordinators<H> {
    pub(crate) fn new(replicas: Arc<ReplicaManager<H>>) -> Coordinators<H> {
        let (config, host, cluster) = (replicas.config.clone(), replicas.host.clone(), replicas.cluster.clone());
        let limits = Arc::new(StateLimits::new(replicas.cluster.state_budget.clone()));
        Coordinators {
            config,
            host,
            cluster,
            replicas,
            by_topic: shards_by_topic(),
            share_calls: Default::default(),
            limits,
        }
    }

    /// Starts or stops the shard of a partition, according to whether this broker leads it.
    pub(crate) fn on_leadership_change(self: &Arc<Self>, id: PartitionId) {
        self.by_topic.values().for_each(|shards| shards.on_leadership_change(self, id));
    }

    /// A topic that is created under one of these names later is a different topic.
    pub(crate) fn on_topics_deleted(&self, topics: &[Name]) {
        self.by_topic.values().for_each(|shards| shards.on_topics_deleted(topics));
    }

    /// The applied metadata has another `metadata.version`.
    pub(crate) fn on_level_changed(&self) {
        self.by_topic.values().for_each(|shards| shards.on_level_changed());
    }

    /// Stops all shards. Their tasks refer back to `self`, so dropping it would not.
    pub(crate) fn stop(&self) {
        self.by_topic.values().for_each(|shards| shards.stop());
    }

    /// Queues a request for the coordinator of its key. The order of calls is the order of processing, whenever the
    /// futures are polled.
    pub(crate) fn send<R: Role>(&self, request: R::Request) -> impl Future<Output = Outcome<R>> + Send + use<H, R> {
        let partition =
            R::key(&request).and_then(|key| partition_of(&self.cluster.applied.borrow(), R::KIND.topic, key));
        self.send_to::<R>(partition, request, None)
    }

    /// The same, with a check that the coordinator runs right before it processes the request. By then its log has all
    /// markers and transactional records of earlier requests.
    pub(crate) fn send_if<R: Role>(
        &self,
        request: R::Request,
        precondition: Precondition,
    ) -> impl Future<Output = Outcome<R>> + Send + use<H, R> {
        let partition =
            R::key(&request).and_then(|key| partition_of(&self.cluster.applied.borrow(), R::KIND.topic, key));
        self.send_to::<R>(partition, request, Some(precondition))
    }

    fn send_to<R: Role>(
        &self,
        partition: Option<PartitionId>,
        request: R::Request,
        precondition: Option<Precondition>,
    ) -> impl Future<Output = Outcome<R>> + Send + use<H, R> {
        let is_stalled = partition.is_some_and(|partition| self.replicas.is_replica_stalled(partition));
        let shards = self.shards::<R>().map(|shards| shards.0.lock());
        let shard = shards.as_ref().zip(partition).and_then(|(shards, partition)| shards.get(&partition));
        let (leadership, needs_confirmation) =
            (partition.zip(shard.map(Shard::epoch)), R::needs_confirmation(&request));
        let queued = shard.ok_or(CoordinatorError::NotCoordinator).and_then(|shard| {
            if is_stalled { Err(CoordinatorError::Unavailable) } else { shard.send(request, precondition) }
        });
        let replicas = self.replicas.clone();
        async move {
            let outcome = outcome::<R>(queued).await;
            let may_be_stale = match &outcome {
                Ok(response) => needs_confirmation(Ok(response)),
                Err(CoordinatorError::Refused(error)) => needs_confirmation(Err(error)),
                Err(_) => false,
            };
            if let Some(leadership) = leadership.filter(|_| may_be_stale)
                && !replicas.still_leads(leadership, replicas.config.request_timeout).await
            {
                return Err(CoordinatorError::NotCoordinator);
            }
            outcome
        }
    }

    /// Queues a request for every shard of one kind on this broker. One whose disk is stalled is unavailable.
    pub(crate) fn send_to_all<R: Role<Request: Clone>>(
        &self,
        request: &R::Request,
    ) -> Vec<impl Future<Output = Outcome<R>> + Send + use<H, R>> {
        let shards = self.shards::<R>().map(|shards| shards.0.lock());
        let send = |(&partition, shard): (&PartitionId, &Shard<R>)| {
            outcome_unless_stalled::<H, R>(self.replicas.clone(), partition, shard.send(request.clone(), None))
        };
        shards.iter().flat_map(|shards| shards.iter()).map(send).collect()
    }

    fn shards<R: Role>(&self) -> Option<&Shards<R>> {
        let shards: &dyn Any = &**self.by_topic.get(R::KIND.topic)?;
        shards.downcast_ref()
    }
}

/// If the shard stops before it responds, the client must find the next coordinator.
async fn outcome<R: Role>(queued: Result<oneshot::Receiver<Outcome<R>>, CoordinatorError<R::Error>>) -> Outcome<R> {
    queued?.await.unwrap_or(Err(CoordinatorError::NotCoordinator))
}

async fn outcome_unless_stalled<H: Host, R: Role>(
    replicas: Arc<ReplicaManager<H>>,
    partition: PartitionId,
    queued: Result<oneshot::Receiver<Outcome<R>>, CoordinatorError<R::Error>>,
) -> Outcome<R> {
    let mut outcome = pin!(outcome::<R>(queued));
    loop {
        match timeout(&replicas.host, STALL_POLL, &mut outcome).await {
            Ok(outcome) => return outcome,
            Err(_) if replicas.is_replica_stalled(partition) => return Err(CoordinatorError::Unavailable),
            Err(_) => {}
        }
    }
}

/// The shards of one kind.
struct Shards<R: Role>(Mutex<SortedMap<PartitionId, Shard<R>>>);

/// [`Shards`] without their role's type.
trait AnyShards<H: Host>: Any + Send + Sync {
    fn on_leadership_change(&self, coordinators: &Arc<Coordinators<H>>, id: PartitionId);
    fn on_topics_deleted(&self, topics: &[Name]);
    fn on_level_changed(&self);
    fn stop(&self);
}

impl<H: Host, R: Role> AnyShards<H> for Shards<R> {
    fn on_leadership_change(&self, coordinators: &Arc<Coordinators<H>>, id: PartitionId) {
        let partition = coordinators.replicas.partition(id).filter(|one| one.internal_topic == Some(R::KIND.topic));
        let leads = partition.and_then(|partition| Some((partition.leads()?, partition)));
        let mut shards = self.0.lock();
        match leads {
            Some((epoch, partition)) if shards.get(&id).is_some_and(|shard| shard.is_of(&partition, epoch)) => {}
            Some((epoch, partition)) => {
                shards.insert(id, Shard::start(coordinators, partition, epoch));
            }
            None => {
                shards.remove(&id);
            }
        }
    }

    fn on_topics_deleted(&self, topics: &[Name]) {
        for shard in self.0.lock().values() {
            if let Some(event) = R::topics_deleted(topics) {
                shard.notify(event);
            }
        }
    }

    fn on_level_changed(&self) {
        for shard in self.0.lock().values() {
            if let Some(event) = R::level_changed() {
                shard.notify(event);
            }
        }
    }

    fn stop(&self) {
        self.0.lock().clear();
    }
}

/// The partition of an internal topic whose leader coordinates this group id or transactional id. `None` until the
/// topic exists.
pub(crate) fn partition_of(image: &Image, topic: &str, name: &str) -> Option<PartitionId> {
    let topic = image.topics.get(image.topic_ids.get(topic)?)?;
    let index = partition_of_group(name, i32::try_from(topic.partitions.len()).ok()?)?;
    Some(PartitionId { topic: topic.id, index })
}

/// The partition of `__consumer_offsets` for a group, computed as in Kafka. `None` unless `partitions` is positive.
pub fn partition_of_group(group: &str, partitions: i32) -> Option<i32> {
    let count = u32::try_from(partitions).ok().filter(|count| 0 < *count)?;
    i32::try_from(hash(group) % count).ok()
}

/// Java's `String.hashCode`, without its sign, as Kafka uses it.
fn hash(text: &str) -> u32 {
    let hash = text.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.unsigned_abs() & 0x7fff_ffff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hash_matches_kafka() {
        // The values of Java's `hashCode`.
        assert_eq!(hash(""), 0);
        assert_eq!(hash("a"), 97);
        assert_eq!(hash("ab"), 3105);
        assert_eq!(hash("polygenelubricants"), 0, "Integer.MIN_VALUE has no absolute value");
    }
}
