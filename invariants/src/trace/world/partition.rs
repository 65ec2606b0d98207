//! The cluster-wide state of one partition.

use evidence::Excuse;
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, LeaderEpoch, Offset, PartitionEpoch, ProducerId, Time};
use rangemap::RangeSet;

use super::super::shadow::{Batch, Shadow};
use super::NodeId;
use super::electable::Electable;
use super::losses::Losses;
use super::remote::Remote;

#[derive(Clone, Debug, Default)]
pub(crate) struct Partition {
    pub(super) remote: Option<Remote>,
    /// Nodes that removed their replica because it was no longer assigned.
    pub(super) let_go: SortedSet<NodeId>,
    /// The logs that they removed, also if they have a replica again.
    pub(super) removed_logs: Vec<RemovedLog>,
    /// Nodes that discarded a damaged log.
    pub(super) discarded: SortedSet<NodeId>,
    pub(crate) canonical: Shadow,
    /// Acknowledged batches, as they were in the acknowledging node's log.
    pub(crate) acknowledged: Shadow,
    /// Every offset ever acknowledged. After acks=1, an offset may be reused for another record.
    pub(crate) vouched: RangeSet<Offset>,
    pub(crate) high_watermark: Offset,
    /// Each advance of the high watermark.
    pub(crate) advances: Vec<(Time, Offset)>,
    /// How far the leader of each epoch moved the high watermark.
    pub(super) committed_by: SortedMap<LeaderEpoch, Offset>,
    /// Epochs whose leader came from outside the in-sync set, and was allowed to.
    pub(crate) elected_uncleanly: SortedSet<LeaderEpoch>,
    /// The last epoch whose leader came from outside the in-sync set, for any reason.
    pub(crate) elected_from_outside: Option<LeaderEpoch>,
    /// The epoch of the last allowed unclean election whose leader has started. Later writes in older epochs are lost.
    pub(super) unclean_epoch: Option<LeaderEpoch>,
    /// The epoch of the last such election that lost records committed before or after it.
    pub(super) loss_epoch: Option<LeaderEpoch>,
    pub(crate) losses: Losses,
    /// An unclean election was allowed when a leader that has not started yet was elected.
    pub(super) may_be_unclean: bool,
    /// When the first allowed unclean election was.
    pub(crate) unclean_at: Option<Time>,
    pub(super) electable: Electable,
    /// The newest state that any node has applied.
    pub(super) newest: Option<InSyncState>,
    /// The trace has a state before the newest. It takes two to tell a clean election from an unclean one.
    pub(crate) has_earlier_state: bool,
    /// Truncations, oldest first.
    pub(crate) cuts: Vec<Cut>,
    /// When a leader last appended each transactional batch, by offset, producer and producer epoch. An undone
    /// truncation can bring one back that no log in the trace has any more.
    pub(super) transactional_batches: SortedMap<(Offset, ProducerId, i16), Time>,
    /// Checksums of compacted batches.
    pub(super) compacted: SortedSet<u32>,
    /// Offsets that compaction removed from some replica.
    pub(crate) gone: RangeSet<Offset>,
}

/// The in-sync set according to the metadata.
#[derive(Clone, Debug)]
pub(crate) struct InSyncState {
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) partition_epoch: PartitionEpoch,
    pub(crate) members: SortedSet<BrokerId>,
}

/// How far a replica had got when its broker removed it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RemovedLog {
    pub(super) node: NodeId,
    pub(super) at: Time,
    pub(crate) reached: Offset,
    pub(crate) synced: Offset,
}

/// A truncation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cut {
    pub(crate) at: u64,
    pub(crate) time: Time,
    pub(crate) node: NodeId,
    pub(crate) from: Offset,
    pub(crate) to: Offset,
    pub(crate) why: CutWhy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CutWhy {
    /// Recovery found a shorter log.
    Recovery,
    /// To follow the leader of this epoch, if it followed one.
    Following(Option<LeaderEpoch>),
}

/// Adds `from..to` unless it is empty.
pub(super) fn add(set: &mut RangeSet<Offset>, from: Offset, to: Offset) {
    if from < to {
        set.insert(from..to);
    }
}

impl Partition {
    /// Records that a replica has compacted `batch` down to the offsets in `kept`.
    pub(super) fn note_compacted(&mut self, batch: Batch, kept: Vec<Offset>) {
        let mut from = batch.base;
        for to in kept.into_iter().chain([batch.end]) {
            add(&mut self.gone, from, to);
            from = to.plus(1);
        }
    }

    /// The offset committed before `epoch`, which the leader of `epoch` must have. A leader that learns of its election
    /// late may lack the records of later epochs.
    pub(crate) fn committed_before(&self, epoch: LeaderEpoch) -> Offset {
        self.committed_by.range(..epoch).map(|(_, &end)| end).max().unwrap_or(Offset::ZERO)
    }

    /// How many leaders have committed records.
    pub(crate) fn committing_epochs(&self) -> usize {
        self.committed_by.len()
    }

    /// Where the true high watermark was at a moment.
    pub(crate) fn high_watermark_at(&self, time: Time) -> Offset {
        let after = self.advances.partition_point(|(at, _)| *at <= time);
        after.checked_sub(1).map_or(Offset::ZERO, |index| self.advances[index].1)
    }

    /// When the record at this offset was first committed.
    pub(crate) fn committed_at(&self, offset: Offset) -> Option<Time> {
        self.advances.iter().find(|(_, to)| offset < *to).map(|(at, _)| *at)
    }

    /// Notes that the leader of `epoch` has started. After an allowed unclean election, unaware earlier leaders may
    /// still commit records that will be lost, even if none were so far.
    pub(super) fn begins(&mut self, epoch: LeaderEpoch) {
        self.unclean_epoch = self.unclean_epoch.max(self.elected_uncleanly.range(..=epoch).next_back().copied());
    }

    /// An allowed unclean election: the canonical log ends at `offset` from now on.
    pub(super) fn lose_from(&mut self, offset: Offset, epoch: LeaderEpoch) {
        self.unclean_epoch = self.unclean_epoch.max(Some(epoch));
        self.loss_epoch = self.loss_epoch.max(Some(epoch));
        self.canonical.cut(offset);
        self.high_watermark = self.high_watermark.min(offset);
        self.committed_by.values_mut().for_each(|end| *end = (*end).min(offset));
    }

    /// Whether an allowed unclean election has superseded this epoch. Its leader may continue briefly, but its writes
    /// are lost.
    pub(crate) fn is_given_up(&self, epoch: LeaderEpoch) -> bool {
        Some(epoch) < self.unclean_epoch
    }

    /// Whether an allowed unclean election in or before `epoch` lost committed records.
    pub(crate) fn has_given_up_by(&self, epoch: LeaderEpoch) -> bool {
        self.loss_epoch.is_some_and(|loss| loss <= epoch)
    }

    /// Whether an allowed unclean election lost records committed before or after it.
    pub(crate) fn has_given_up(&self) -> bool {
        self.loss_epoch.is_some()
    }

    /// Whether the winner of an allowed unclean election has not started yet.
    pub(crate) fn awaits_unclean_leader(&self) -> bool {
        self.unclean_epoch < self.elected_uncleanly.last().copied()
    }

    /// What has allowed the last loss of committed records.
    pub(crate) fn loss_excuse(&self) -> Excuse {
        self.losses.elections().next_back().map_or(Excuse::UncleanElection, |last| last.excuse)
    }

    /// The newest in-sync set that any node has applied.
    pub(crate) fn newest(&self) -> Option<&InSyncState> {
        self.newest.as_ref()
    }
}
