//! Decides whether an [`Excuse`] covers a failed check, and records each use.
//!
//! Call these only after a check has failed: a use makes the invariant's verdict `allowed`.

use std::ops::Range;

use evidence::{Effect, Excuse, Excused};
use model::{LeaderEpoch, Offset, PartitionId, Time};

use super::losses::Replacement;
use super::{NodeId, World};

impl World {
    /// True if `excuse` covers this replica now.
    pub(crate) fn excuses(&self, excuse: Excuse, node: NodeId, partition: PartitionId) -> bool {
        let replica = self.replica(partition, node);
        let since = match excuse {
            Excuse::DamagedLog => replica.filter(|replica| replica.is_hurt).and_then(|replica| replica.damaged_at),
            Excuse::DiskFault => self.troubled.get(&(partition, node)).copied(),
            Excuse::RolledBackDisk => replica.and_then(|replica| replica.rolled_back_at),
            Excuse::UncleanElection => {
                return self.partition(partition).is_some_and(|state| {
                    self.excuses_since(state.loss_excuse(), Some(node), Some(partition), state.unclean_at)
                });
            }
            Excuse::DeletedTopic => self.removed.get(&partition.topic).copied(),

            Excuse::ProgramTopic => self.is_of_a_program(partition).then_some(self.now),
            _ => None,
        };
        self.excuses_since(excuse, Some(node), Some(partition), since)
    }

    /// True if a fault has damaged more of this replica than its indexes, so that a scan may find other records.
    pub(crate) fn excuses_records(&self, node: NodeId, partition: PartitionId) -> bool {
        self.replica(partition, node).is_some_and(|replica| replica.has_damaged_segment)
            && self.excuses(Excuse::DamagedLog, node, partition)
    }

    /// True if a fault has damaged this replica's log, or made it fail.
    pub(crate) fn excuses_replica(&self, node: NodeId, partition: PartitionId) -> bool {
        self.excuses(Excuse::DamagedLog, node, partition) || self.excuses(Excuse::DiskFault, node, partition)
    }

    /// True if an unclean election has superseded this epoch.
    pub(crate) fn excuses_epoch(&self, epoch: LeaderEpoch, node: NodeId, partition: PartitionId) -> bool {
        self.partition(partition).is_some_and(|state| state.is_given_up(epoch))
            && self.excuses(Excuse::UncleanElection, node, partition)
    }

    /// True if an allowed loss of committed records of this partition `explains` the failure.
    pub(crate) fn excuses_loss(
        &self,
        node: NodeId,
        partition: PartitionId,
        explains: impl Fn(&Replacement) -> bool,
    ) -> bool {
        let loss = self.losses(partition).find(|loss| explains(loss));
        loss.is_some_and(|loss| self.excuses_since(loss.excuse, Some(node), Some(partition), Some(loss.at)))
    }

    /// The same for state that was built from the log from `offset` on.
    pub(crate) fn excuses_loss_after(&self, node: NodeId, partition: PartitionId, offset: Offset) -> bool {
        self.excuses_loss(node, partition, |loss| offset <= loss.offsets.end)
    }

    /// True if a fault has destroyed the last copy of the record at `offset`.
    pub(crate) fn excuses_destroyed(&self, node: NodeId, partition: PartitionId, offset: Offset) -> bool {
        let since = self.partition(partition).and_then(|state| state.destroyed_at(offset));
        self.excuses_since(Excuse::DestroyedRecords, Some(node), Some(partition), since)
    }

    /// The same if the object store still has the record. Brokers rebuild their state only from their disks.
    pub(crate) fn excuses_destroyed_on_disks(&self, node: NodeId, partition: PartitionId, offset: Offset) -> bool {
        let since = self.partition(partition).and_then(|state| state.only_remote_at(offset));
        self.excuses_destroyed(node, partition, offset)
            || self.excuses_since(Excuse::DestroyedRecords, Some(node), Some(partition), since)
    }

    /// True if a committed batch need not have a record at these offsets, because a fault has destroyed every copy.
    pub(crate) fn excuses_missing(&self, node: NodeId, partition: PartitionId, offsets: Range<Offset>) -> bool {
        let since = self.partition(partition).and_then(|state| Some(state.destroyed_in(offsets).next()?.at));
        self.excuses_since(Excuse::DestroyedRecords, Some(node), Some(partition), since)
    }

    /// True if a follower had synced up to `end`, lost that to a fault, and has left the in-sync set. Its leader may
    /// not know yet. The last member cannot leave the set, but then it has no other leader.
    pub(crate) fn excuses_lost_copy(&self, node: NodeId, partition: PartitionId, end: Offset) -> bool {
        let newest = self.partition(partition).and_then(|state| state.newest());
        let has_left = newest
            .zip(self.broker(node))
            .is_some_and(|(newest, id)| !newest.members.contains(&id) || newest.members.len() == 1);
        self.replica(partition, node).filter(|log| has_left && end <= log.reached_safely).is_some_and(|log| {
            self.excuses_since(Excuse::RolledBackDisk, Some(node), Some(partition), log.rolled_back_at)
                || self.excuses_since(Excuse::DamagedLog, Some(node), Some(partition), log.damaged_at)
        })
    }

    /// The elections of this partition that have lost committed records, and were allowed to.
    pub(crate) fn losses(&self, partition: PartitionId) -> impl Iterator<Item = &Replacement> {
        let elections = self.partition(partition).into_iter().flat_map(|state| state.losses.elections());
        elections.filter(|one| !one.offsets.is_empty())
    }

    /// True if the node's clock has been wrong at this time or later.
    pub(crate) fn excuses_clock(&self, node: NodeId, partition: PartitionId, since: Time) -> bool {
        let began = self.faults.first(Effect::Clock, node).filter(|_| self.faults.has_had_wrong_clock(node, since));
        self.excuses_since(Excuse::WrongClock, Some(node), Some(partition), began)
    }

    /// Records an excuse that the caller has established. Returns false if `since` is `None`.
    pub(crate) fn excuses_since(
        &self,
        excuse: Excuse,
        node: Option<NodeId>,
        partition: Option<PartitionId>,
        since: Option<Time>,
    ) -> bool {
        let Some(since) = since else { return false };
        if excuse.ends_the_run() {
            self.must_end.set(true);
        }
        let (node, partition) = (node.map(|node| self.name(node).clone()), partition.map(|id| self.words(id)));
        self.excused.borrow_mut().push(Excused::new(excuse, node, partition, since, self.now.max(since)));
        true
    }

    /// Moves the uses since the last call to `all`, which has one entry for each excuse, node and partition.
    #[inline]
    pub(crate) fn collect_excuses(&self, all: &mut Vec<Excused>) {
        while let Some(new) = self.excused.borrow_mut().pop() {
            let is_same =
                |old: &&mut Excused| (old.excuse, &old.node, &old.partition) == (new.excuse, &new.node, &new.partition);
            match all.iter_mut().find(is_same) {
                Some(old) => old.to = new.to,
                None => all.push(new),
            }
        }
    }

    /// True for an internal topic of a streams group. Simulated members have it created, and write nothing to it.
    pub(crate) fn is_of_a_streams_group(&self, partition: PartitionId) -> bool {
        self.topic_names.get(&partition.topic).is_some_and(|name| {
            (name.ends_with("-changelog") || name.ends_with("-repartition")) && !self.orders.creates(name)
        })
    }

    /// True for a topic that `run_program` has created.
    pub(crate) fn is_of_a_program(&self, partition: PartitionId) -> bool {
        let is_unordered = |name: &String| !self.orders.topics().contains(name.as_str());
        self.has_programs
            && !self.is_internal(partition)
            && self.topic_names.get(&partition.topic).is_some_and(is_unordered)
    }
}

/// Lets the result of a check be excused.
pub(crate) trait Excusable {
    /// `is_excused` is called only if the check has failed.
    fn unless(self, is_excused: impl FnOnce() -> bool) -> Self;
}

impl<E> Excusable for Result<(), E> {
    fn unless(self, is_excused: impl FnOnce() -> bool) -> Self {
        if self.is_err() && is_excused() { Ok(()) } else { self }
    }
}
