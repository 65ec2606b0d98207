//! The acknowledged records of which a fault has destroyed the last copy, by what the simulator finds on the disks.

use evidence::FoundLog;
use model::PartitionId;

use super::super::shadow::Batch;
use super::{NodeId, World};

impl Batch {
    pub(crate) fn is_in(&self, log: &FoundLog) -> bool {
        let mut ranges = log.ranges.iter().flatten();
        ranges.any(|&(from, to, epoch)| epoch == self.epoch && from <= self.base && self.end <= to)
    }
}

impl World {
    /// `logs` are all that the disks have after a file of `node` was damaged, and before the node starts.
    pub(super) fn note_destroyed(&mut self, node: NodeId, logs: &[FoundLog]) {
        let damaged: Vec<PartitionId> =
            self.partitions_of(node).filter(|(_, log)| log.is_hurt).map(|(id, _)| id).collect();
        for id in damaged {
            let (start, Some(place)) = (self.on_disks_from(id), self.place(id)) else { continue };
            let (state, replica) = self.known[place].both_mut(node);
            for batch in replica.log.overlapping(start, replica.end) {
                if !state.vouched.overlaps(&(batch.base..batch.end))
                    && !batch.is_compacted()
                    && !logs.iter().any(|log| log.partition == id && batch.is_in(log))
                    && !state.destroyed_unacknowledged.contains(batch)
                {
                    state.destroyed_unacknowledged.push(*batch);
                    state.destroyed_at.get_or_insert(self.now);
                }
            }
            for batch in state.canonical.overlapping(start, state.high_watermark) {
                let offsets = batch.base..batch.end;
                // Compaction may have left a part of the batch.
                let mut left =
                    state.gone.gaps(&offsets).map(|part| Batch { base: part.start, end: part.end, ..*batch });
                if state.vouched.overlaps(&offsets)
                    && left.any(|part| !logs.iter().any(|log| log.partition == id && part.is_in(log)))
                {
                    // No broker can tell whether this was the marker that aborted them.
                    if !state.destroyed.contains(&batch.base.plus(-1)) {
                        let undecided = replica.transactions.open_batches_at(batch.base).into_iter();
                        state.destroyed.extend(
                            undecided.filter_map(|base| state.canonical.holding(base)).map(|one| one.base..one.end),
                        );
                    }
                    state.destroyed.insert(offsets);
                    state.destroyed_at.get_or_insert(self.now);
                }
            }
        }
    }
}
