//! Decisions that a partition of an internal topic replicates: whoever leads it takes them, appends them, and answers once they are
//! committed. Another one knows all of them by the log.
//!
//! ```text
//!   handler ── ask ──▶ coordinator of the partition ── step ──▶ records ──▶ partition ── committed ──▶ answer
//!                          ▲ leadership gained: the log is taken in, lost: it ends
//! ```
//! `__consumer_offsets` has those of groups, `__transaction_state` those of transactions. Which partition a group belongs to, its name says, as
//! with Kafka.

pub(crate) mod group;
pub(crate) mod role;
pub(crate) mod shard;
pub(crate) mod transaction;

use std::collections::BTreeMap;
use std::sync::Arc;

use host::Host;
use model::PartitionId;
use parking_lot::Mutex;
use protocol::ErrorCode;
use roles::controller::Image;
pub use roles::controller::{GROUPS_TOPIC, TRANSACTIONS_TOPIC};
use roles::group::{Answer, Ask, Groups, Name};
use roles::transaction::Transactions;

use self::role::Role;
use self::shard::{Answered, Shard};
use crate::errors::{group_code, transaction_code};
use crate::node::Node;
use crate::replication::partition::Decided;

/// What the leaders of a topic's partitions decide over.
pub(crate) fn decided_in(topic: &str) -> Option<Decided> {
    match topic {
        GROUPS_TOPIC => Some(Decided::Groups),
        TRANSACTIONS_TOPIC => Some(Decided::Transactions),
        _ => None,
    }
}

/// Is the topic the cluster's own?
pub(crate) fn is_internal(topic: &str) -> bool {
    decided_in(topic).is_some()
}

/// Why a coordinator gave no answer of its own, or what it answered instead.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Refused<E = roles::group::Refusal> {
    /// Another broker is the coordinator.
    NotCoordinator,
    /// It takes in what others have decided: soon.
    Loading,
    /// It cannot decide now, as for want of in-sync replicas.
    Unavailable,
    Said(E),
}

impl<E> Refused<E> {
    fn code_by(&self, said: impl FnOnce(&E) -> i16) -> i16 {
        match self {
            Refused::NotCoordinator => ErrorCode::NotCoordinator.code(),
            Refused::Loading => ErrorCode::CoordinatorLoadInProgress.code(),
            Refused::Unavailable => ErrorCode::CoordinatorNotAvailable.code(),
            Refused::Said(refusal) => said(refusal),
        }
    }
}

impl Refused {
    pub(crate) fn code(&self) -> i16 {
        self.code_by(group_code)
    }
}

impl Refused<roles::transaction::Refusal> {
    /// In words that the client knows.
    pub(crate) fn transaction_code(&self, knows_fenced: bool) -> i16 {
        self.code_by(|refusal| transaction_code(refusal, knows_fenced))
    }
}

/// What a coordinator of transactions says.
type OfTransactions = Result<roles::transaction::Answer, Refused<roles::transaction::Refusal>>;

/// The coordinators on this broker, by the partitions that it leads.
#[derive(Default)]
pub(crate) struct Coordinators {
    groups: Shards<Groups>,
    transactions: Shards<Transactions>,
}

struct Shards<R: Role>(Mutex<BTreeMap<PartitionId, Shard<R>>>);

impl<R: Role> Default for Shards<R> {
    fn default() -> Shards<R> {
        Shards(Mutex::default())
    }
}

impl<R: Role> Shards<R> {
    fn look_at<H: Host>(&self, node: &Arc<Node<H>>, id: PartitionId) {
        let leads = node.partition(id).and_then(|partition| Some((partition.leads()?, partition)));
        let mut shards = self.0.lock();
        let known = shards.get(&id).map(Shard::epoch);
        match leads {
            Some((epoch, _)) if known == Some(epoch) => {}
            Some((epoch, partition)) => {
                shards.insert(id, Shard::begin(node, partition, epoch));
            }
            None => {
                shards.remove(&id);
            }
        }
    }

    fn ask(&self, partition: Option<PartitionId>, ask: R::Ask) -> impl Future<Output = Answered<R>> + Send + use<R> {
        let shards = self.0.lock();
        let shard = partition.and_then(|partition| shards.get(&partition)).ok_or(Refused::NotCoordinator);
        let answer = shard.and_then(|shard| shard.ask(ask));
        // A coordinator that ends while it decides leaves it to the next one to tell.
        async move { answer?.await.unwrap_or(Err(Refused::NotCoordinator)) }
    }

    fn ask_all(&self, ask: &R::Ask) -> Vec<impl Future<Output = Answered<R>> + Send + use<R>>
    where
        R::Ask: Clone,
    {
        let shards = self.0.lock();
        let answers: Vec<_> = shards.values().map(|shard| shard.ask(ask.clone())).collect();
        answers.into_iter().map(|answer| async move { answer?.await.unwrap_or(Err(Refused::NotCoordinator)) }).collect()
    }
}

impl Coordinators {
    /// Begins or ends to coordinate, as this broker leads the partition or does not.
    pub(crate) fn look_at<H: Host>(&self, node: &Arc<Node<H>>, id: PartitionId) {
        let decided = node.partition(id).and_then(|partition| partition.decides_over);
        // Of one that is gone nobody can tell.
        if decided != Some(Decided::Transactions) {
            self.groups.look_at(node, id);
        }
        if decided != Some(Decided::Groups) {
            self.transactions.look_at(node, id);
        }
    }

    /// Whatever has these names next is another topic.
    pub(crate) fn forget_topics(&self, topics: &[Name]) {
        self.groups.0.lock().values().for_each(|shard| shard.tell(topics.to_vec()));
    }

    /// Their tasks hold what the node holds.
    pub(crate) fn end(&self) {
        self.groups.0.lock().clear();
        self.transactions.0.lock().clear();
    }

    /// Asks the coordinator of a group. What was asked before is decided before.
    pub(crate) fn ask<H: Host>(
        &self,
        node: &Node<H>,
        ask: Ask,
    ) -> impl Future<Output = Result<Answer, Refused>> + Send + use<H> {
        let partition = ask.group().and_then(|group| partition_of(&node.applied.borrow(), GROUPS_TOPIC, group));
        self.groups.ask(partition, ask)
    }

    /// Asks the coordinator of groups that leads this partition.
    pub(crate) fn ask_leader(
        &self,
        partition: PartitionId,
        ask: Ask,
    ) -> impl Future<Output = Result<Answer, Refused>> + Send + use<> {
        self.groups.ask(Some(partition), ask)
    }

    /// Asks every coordinator of groups here.
    pub(crate) fn ask_all(&self, ask: &Ask) -> Vec<impl Future<Output = Result<Answer, Refused>> + Send + use<>> {
        self.groups.ask_all(ask)
    }

    /// Asks the coordinator of a transactional id.
    pub(crate) fn ask_of_transactions<H: Host>(
        &self,
        node: &Node<H>,
        ask: roles::transaction::Ask,
    ) -> impl Future<Output = OfTransactions> + Send + use<H> {
        let partition = ask.id().and_then(|id| partition_of(&node.applied.borrow(), TRANSACTIONS_TOPIC, id));
        self.transactions.ask(partition, ask)
    }

    /// Asks every coordinator of transactions here.
    pub(crate) fn list_transactions(&self) -> Vec<impl Future<Output = OfTransactions> + Send + use<>> {
        self.transactions.ask_all(&roles::transaction::Ask::List)
    }
}

/// The partition of an internal topic whose leader coordinates this group, or this transactional id; none while there is no such topic.
pub(crate) fn partition_of(image: &Image, topic: &str, name: &str) -> Option<PartitionId> {
    let topic = image.topics.get(image.topic_ids.get(topic)?)?;
    let index = partition_of_group(name, i32::try_from(topic.partitions.len()).ok()?)?;
    Some(PartitionId { topic: topic.id, index })
}

/// Which of so many partitions of `__consumer_offsets` has a group, as with Kafka; none if there are none.
pub fn partition_of_group(group: &str, partitions: i32) -> Option<i32> {
    let count = u32::try_from(partitions).ok().filter(|count| 0 < *count)?;
    i32::try_from(hash(group) % count).ok()
}

/// Java's hash of a string, of which Kafka drops the sign.
fn hash(text: &str) -> u32 {
    let hash = text.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.unsigned_abs() & 0x7fff_ffff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_lies_where_kafka_has_it() {
        // `"payments".hashCode()` and so on, as Java gives them.
        assert_eq!(hash(""), 0);
        assert_eq!(hash("a"), 97);
        assert_eq!(hash("ab"), 3105);
        assert_eq!(hash("polygenelubricants"), 0, "Integer.MIN_VALUE has no positive");
    }
}
