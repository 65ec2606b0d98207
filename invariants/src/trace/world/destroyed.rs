//! The records of which a fault has destroyed the last copy, by what the simulator finds on the disks.

use std::ops::Range;

use evidence::FoundLog;
use model::{Offset, PartitionId, Time};

use super::super::shadow::Batch;
use super::{NodeId, Partition, World};

/// A batch that no disk had intact after a fault.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Destroyed {
    pub(crate) batch: Batch,
    pub(crate) at: Time,
    /// If it was not acknowledged by then, an acknowledgement afterwards is never excused.
    pub(crate) was_acknowledged: bool,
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
        self.destroyed.iter().filter(move |Destroyed { batch, .. }| {
            let first = batch.base.max(offsets.start);
            first < batch.end.min(offsets.end)
                && self.canonical.holding(first).is_none_or(|now| now.is_compacted() || now.agrees_with(batch))
        })
    }

    /// True if a fault has left no copy of a record in `from..to`.
    pub(super) fn has_destroyed(&self, from: Offset, to: Offset) -> bool {
        self.destroyed_in(from..to).next().is_some()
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
            let (start, Some(place), at) = (self.on_disks_from(id), self.place(id), self.now) else { continue };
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
                if !state.destroyed.iter().any(|one| (one.batch, one.was_acknowledged) == (batch, was_acknowledged)) {
                    state.destroyed.push(Destroyed { batch, at, was_acknowledged });
                }
            }
        }
    }
}
