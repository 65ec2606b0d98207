//! A shadow log: the batches of a log, according to its broker's trace events.
//!
//! Offsets that the trace does not cover are gaps, from which nothing is concluded.

use std::fmt;

use model::{LeaderEpoch, Offset};

/// One batch in a log. `epoch` is that of the leader that wrote it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) base: Offset,
    pub(crate) end: Offset,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) crc: u32,
}

impl Batch {
    /// A compacted batch. Its records and boundaries may differ between replicas.
    pub(crate) fn compacted(base: Offset, end: Offset, epoch: LeaderEpoch) -> Batch {
        Batch { base, end, epoch, crc: COMPACTED }
    }

    pub(crate) fn is_compacted(&self) -> bool {
        self.crc == COMPACTED || self.crc == REPAIRED
    }

    /// The empty batch that a repair has written in place of destroyed ones. Its epoch may be a guess.
    pub(crate) fn repaired(base: Offset, end: Offset, epoch: LeaderEpoch) -> Batch {
        Batch { base, end, epoch, crc: REPAIRED }
    }

    /// Whether both may occupy the same offsets. Compacted batches are compared only by epoch.
    pub(crate) fn agrees_with(&self, other: &Batch) -> bool {
        if self.is_compacted() || other.is_compacted() {
            self.epoch == other.epoch || self.crc == REPAIRED || other.crc == REPAIRED
        } else {
            self == other
        }
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{} of epoch {} (crc {:08x})", self.base, self.end, self.epoch, self.crc)
    }
}

/// Placeholder checksum of a compacted batch.
const COMPACTED: u32 = 0;
/// The same for [`Batch::repaired`].
const REPAIRED: u32 = u32::MAX;

/// Batches to scan from the end before falling back to binary search.
pub(super) const NEAR_END: usize = 4;

/// Batches in the order of their offsets; no two overlap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shadow(Vec<Batch>);

impl Shadow {
    /// Truncates to the batch's base offset, then appends it.
    pub(crate) fn append(&mut self, batch: Batch) {
        self.cut(batch.base);
        self.0.push(batch);
    }

    /// Inserts a batch unless it overlaps another.
    pub(crate) fn put(&mut self, batch: Batch) {
        if self.overlapping(batch.base, batch.end).next().is_none() {
            self.0.insert(self.first_past(batch.base), batch);
        }
    }

    /// Replaces the batches that a compacted batch overlaps. Does nothing if there are none.
    ///
    /// A power loss can undo a compaction that had merged batches. The next one may then cover a part of the merged
    /// batch, and the rest of it stays.
    pub(crate) fn compact(&mut self, batch: Batch) {
        let from = self.first_past(batch.base);
        let count = self.0[from..].iter().take_while(|other| other.base < batch.end).count();
        if 0 < count {
            let (first, last) = (self.0[from], self.0[from + count - 1]);
            let before =
                (first.is_compacted() && first.base < batch.base).then_some(Batch { end: batch.base, ..first });
            let after = (last.is_compacted() && batch.end < last.end).then_some(Batch { base: batch.end, ..last });
            self.0.splice(from..from + count, before.into_iter().chain([batch]).chain(after));
        }
    }

    /// Drops every batch that reaches past `end`.
    pub(crate) fn cut(&mut self, end: Offset) {
        while self.0.pop_if(|last| end < last.end).is_some() {}
    }

    /// Drops every batch that lies below `start`.
    pub(crate) fn forget(&mut self, start: Offset) {
        let gone = self.0.partition_point(|batch| batch.end <= start);
        self.0.drain(..gone);
    }

    pub(crate) fn end(&self) -> Offset {
        self.0.last().map_or(Offset::ZERO, |last| last.end)
    }

    pub(crate) fn starting_at(&self, base: Offset) -> Option<&Batch> {
        self.holding(base).filter(|batch| batch.base == base)
    }

    /// The batch that holds `offset`, if it was traced.
    pub(crate) fn holding(&self, offset: Offset) -> Option<&Batch> {
        self.0.get(self.first_past(offset)).filter(|batch| batch.base <= offset)
    }

    /// The batches that have a record in `from..to`, in order.
    pub(crate) fn overlapping(&self, from: Offset, to: Offset) -> impl Iterator<Item = &Batch> {
        self.0[self.first_past(from)..].iter().take_while(move |batch| batch.base < to)
    }

    /// The first pair of overlapping batches in `from..to` that differ: ours, then the other's.
    pub(crate) fn conflict(&self, other: &Shadow, from: Offset, to: Offset) -> Option<(Batch, Batch)> {
        if to <= from {
            return None;
        }
        // Skip the identical prefix.
        let (ours, theirs) = (&self.0[self.first_past(from)..], &other.0[other.first_past(from)..]);
        let same = ours.iter().zip(theirs).take_while(|(ours, theirs)| ours == theirs).count();
        ours[same..].iter().take_while(|ours| ours.base < to).find_map(|ours| {
            let theirs = other.overlapping(ours.base, ours.end).last()?;
            (!ours.agrees_with(theirs)).then_some((*ours, *theirs))
        })
    }

    /// The index of the first batch that ends after `offset`. Most lookups are near the end.
    fn first_past(&self, offset: Offset) -> usize {
        let from_end = self.0.iter().rev().take(NEAR_END).take_while(|batch| offset < batch.end).count();
        let index = self.0.len() - from_end;
        if from_end < NEAR_END { index } else { self.0[..index].partition_point(|batch| batch.end <= offset) }
    }
}
