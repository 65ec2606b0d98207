//! The account of the committed records that a partition was allowed to lose.
//!
//! A loss is an election that an order or a fault has allowed, or a fault that has left no copy of a batch, by what the
//! simulator finds on the disks. Batches are identified by their checksums, because offsets are used again. Invariants
//! ask through `excuses`, and the checks of the client history get the same losses as notes of `fates`.

use std::ops::Range;

use evidence::{Excuse, FoundLog};
use model::sorted::{SortedMap, SortedSet};
use model::{LeaderEpoch, Offset, PartitionId, Time};

use super::super::shadow::Batch;
use super::{NodeId, Partition, World};

#[derive(Clone, Debug, Default)]
pub(crate) struct Losses {
    /// By the epoch of each leader that was allowed to lack committed records.
    pub(super) replaced: SortedMap<LeaderEpoch, Replacement>,
    destroyed: Vec<Destroyed>,
    /// The batches of which a fault has left only the copy in the object store.
    only_remote: Vec<Destroyed>,
}

/// What a leader that may lack committed records changes in the log.
#[derive(Clone, Debug)]
pub(crate) struct Replacement {
    /// Those that earlier epochs have committed and it may lack, and those that it brings back after an earlier loss.
    pub(crate) offsets: Range<Offset>,
    /// Those that it still had, although another replica had deleted them.
    pub(crate) undeleted: Range<Offset>,
    /// The checksums of the committed batches that it lacks.
    pub(crate) batches: SortedSet<u32>,
    /// The transactions below this offset have their markers in the part of its log that has not changed.
    pub(crate) stable: Offset,
    pub(crate) at: Time,
    /// The last commit of an earlier leader, if that is later.
    pub(crate) until: Time,
    pub(crate) excuse: Excuse,
}

/// A batch that no disk had intact after a fault.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Destroyed {
    pub(crate) batch: Batch,
    pub(crate) at: Time,
    /// If it was not acknowledged by then, an acknowledgement afterwards is never excused.
    pub(crate) was_acknowledged: bool,
}

impl Losses {
    pub(crate) fn elections(&self) -> impl DoubleEndedIterator<Item = &Replacement> + ExactSizeIterator {
        self.replaced.values()
    }

    pub(crate) fn election_of(&self, epoch: LeaderEpoch) -> Option<&Replacement> {
        self.replaced.get(&epoch)
    }

    /// The election that has given up this committed batch.
    pub(crate) fn election_without(&self, batch: &Batch) -> Option<&Replacement> {
        self.replaced.range(batch.epoch..).map(|(_, one)| one).find(|one| one.offsets.contains(&batch.base))
    }

    pub(crate) fn destroyed(&self) -> &[Destroyed] {
        &self.destroyed
    }

    /// An administrator has had the remote log deleted.
    pub(super) fn lose_remote_copies(&mut self) {
        self.destroyed.append(&mut self.only_remote);
    }
}

impl Batch {
    pub(crate) fn is_in(&self, log: &FoundLog) -> bool {
        let mut ranges = log.ranges.iter().flatten();
        ranges.any(|&(from, to, epoch)| epoch == self.epoch && from <= self.base && self.end <= to)
    }
}

impl Partition {
    /// The destroyed batches at these offsets. One does not count once another batch is committed in its place.
    pub(super) fn destroyed_in(&self, offsets: Range<Offset>) -> impl Iterator<Item = &Destroyed> {
        self.losses.destroyed.iter().filter(move |Destroyed { batch, .. }| {
            let first = batch.base.max(offsets.start);
            first < batch.end.min(offsets.end)
                && self.canonical.holding(first).is_none_or(|now| now.is_compacted() || now.agrees_with(batch))
        })
    }

    /// True if a fault has left no copy of a record in `from..to`.
    pub(super) fn has_destroyed(&self, from: Offset, to: Offset) -> bool {
        self.destroyed_in(from..to).next().is_some()
    }

    /// When a fault left the acknowledged record at this offset only in the object store.
    pub(super) fn only_remote_at(&self, offset: Offset) -> Option<Time> {
        let has_it = |one: &&Destroyed| one.was_acknowledged && (one.batch.base..one.batch.end).contains(&offset);
        self.losses.only_remote.iter().find(has_it).map(|one| one.at)
    }

    /// When a fault destroyed the acknowledged record at this offset.
    pub(crate) fn destroyed_at(&self, offset: Offset) -> Option<Time> {
        self.destroyed_in(offset..offset.plus(1)).find(|one| one.was_acknowledged).map(|one| one.at)
    }
}

impl World {
    /// `logs` are all that the disks have after a file of `node` was damaged, and before the node starts.
    pub(super) fn note_destroyed(&mut self, node: NodeId, logs: &[FoundLog]) {
        let damaged: Vec<PartitionId> =
            self.partitions_of(node).filter(|(_, log)| log.is_hurt).map(|(id, _)| id).collect();
        for id in damaged {
            let (start, Some(place), at) = (self.furthest_local_start(id), self.place(id), self.now) else { continue };
            let uploaded = self.on_disks_from(id);
            let (state, replica) = self.known[place].both_mut(node);
            let is_gone = |batch: &Batch| !logs.iter().any(|log| log.partition == id && batch.is_in(log));
            let is_acknowledged = |batch: &Batch| state.vouched.overlaps(&(batch.base..batch.end));
            let own = replica.log.overlapping(start, replica.end);
            let mut found: Vec<(Batch, bool)> = own
                .filter(|batch| !is_acknowledged(batch) && !batch.is_compacted() && is_gone(batch))
                .map(|batch| (*batch, false))
                .collect();
            let mut previous_end = None;
            for batch in state.canonical.overlapping(start, state.high_watermark).filter(|one| is_acknowledged(one)) {
                // Compaction may have left a part of the batch.
                let offsets = batch.base..batch.end;
                if !state.gone.gaps(&offsets).any(|part| is_gone(&Batch { base: part.start, end: part.end, ..*batch }))
                {
                    continue;
                }
                // No broker can tell whether this was the marker that aborted them.
                if previous_end.replace(batch.end) != Some(batch.base) {
                    let undecided = replica.transactions.open_batches_at(batch.base).into_iter();
                    found.extend(undecided.filter_map(|base| state.canonical.holding(base)).map(|one| (*one, true)));
                }
                found.push((*batch, true));
            }
            for (batch, was_acknowledged) in found {
                let Losses { destroyed, only_remote, .. } = &mut state.losses;
                let list = if batch.end <= uploaded { only_remote } else { destroyed };
                if !list.iter().any(|one| (one.batch, one.was_acknowledged) == (batch, was_acknowledged)) {
                    list.push(Destroyed { batch, at, was_acknowledged });
                }
            }
        }
    }
}
