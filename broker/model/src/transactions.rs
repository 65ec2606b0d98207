//! The transactions of a log: which are open, which were aborted, and up to where all is decided (KIP-98).
//!
//! ```text
//!   offset   0     1     2     3     4       5     6        a: committed at 6, b: aborted at 4, c: open
//!            a     b     c     a     b ends  c     a ends   the last stable offset is 2
//! ```
//! A function of the batches in the log, in their order, as [`crate::Producers`] is, beside which it is kept.

use std::collections::{BTreeMap, VecDeque};

use minicbor::{Decode, Encode};

use crate::aborted::Aborted;
use crate::{Marker, Offset, ProducerId, Timestamp};

/// The transactions of one log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Transactions {
    #[n(0)]
    open: BTreeMap<ProducerId, Open>,
    #[n(1)]
    aborted: Aborted,
    /// Decided, while nobody can be sure yet that the marker stays: in the order of their markers.
    #[n(2)]
    unsettled: VecDeque<Ended>,
    /// The last marker of each producer.
    #[n(3)]
    markers: BTreeMap<ProducerId, LastMarker>,
}

/// A transaction that nobody has decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Open {
    /// Of its first record.
    #[n(0)]
    pub first: Offset,
    /// Timestamp at which the transaction began in this partition.
    #[n(1)]
    pub since: Timestamp,
    /// The producer epoch of its last batch. Snapshots of earlier releases lack it, and these releases ignore it.
    #[n(2)]
    pub epoch: Option<i16>,
}

/// A transaction that is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Ended {
    /// The owner of the transaction.
    #[n(0)]
    pub producer: ProducerId,
    /// Of its first record.
    #[n(1)]
    pub first: Offset,
    /// Offset of its commit or abort marker.
    #[n(2)]
    pub marker: Offset,
}

/// What is known of a producer's last marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LastMarker {
    /// Epoch of the coordinator that sent the marker.
    #[n(0)]
    pub coordinator_epoch: i32,
    /// Where the marker is in the log.
    #[n(1)]
    pub offset: Offset,
}

impl Transactions {
    /// Takes note of a transactional batch that is in the log, after all that were noted before.
    pub fn note(&mut self, producer: ProducerId, epoch: i16, base: Offset, time: Timestamp) {
        self.open.entry(producer).or_insert(Open { first: base, since: time, epoch: None }).epoch = Some(epoch);
    }

    /// Takes note of a marker.
    pub fn end(&mut self, marker: &Marker, offset: Offset) {
        let Marker { producer, coordinator_epoch, is_commit, .. } = *marker;
        self.markers.insert(producer, LastMarker { coordinator_epoch, offset });
        let Some(Open { first, .. }) = self.open.remove(&producer) else { return };
        let ended = Ended { producer, first, marker: offset };
        self.unsettled.push_back(ended);
        if !is_commit {
            self.aborted.push(ended);
        }
    }

    /// Up to where everything is decided for good, if all below `high_watermark` is committed.
    pub fn stable_end(&self, high_watermark: Offset) -> Offset {
        let open = self.open.values().map(|open| open.first);
        let unsettled = self.unsettled.iter().filter(|ended| high_watermark <= ended.marker).map(|ended| ended.first);
        open.chain(unsettled).fold(high_watermark, Offset::min)
    }

    /// Everything below `high_watermark` stays as it is.
    pub fn settle(&mut self, high_watermark: Offset) {
        while self.unsettled.pop_front_if(|ended| ended.marker < high_watermark).is_some() {}
    }

    /// The log begins at `start` now.
    pub fn begin_at(&mut self, start: Offset) {
        self.aborted.remove_below(start);
    }

    /// The aborted transactions that a reader of `from..below` may meet.
    pub fn aborted_in(&self, from: Offset, below: Offset) -> impl Iterator<Item = &Ended> {
        self.aborted.overlapping(from, below)
    }

    /// All that are open, and where each begins.
    pub fn all_open(&self) -> impl Iterator<Item = (ProducerId, Offset)> {
        self.open.iter().map(|(producer, open)| (*producer, open.first))
    }

    /// All that were aborted and lie in the log.
    pub fn all_aborted(&self) -> impl Iterator<Item = &Ended> {
        self.aborted.iter()
    }

    /// The memory that the list of aborted transactions takes.
    pub fn aborted_memory_bytes(&self) -> usize {
        self.aborted.memory_bytes()
    }

    /// An estimate of the memory that the rest takes. The nodes of a B-tree are about half full.
    pub(crate) fn memory_bytes(&self) -> usize {
        2 * (self.open.len() * size_of::<(ProducerId, Open)>()
            + self.markers.len() * size_of::<(ProducerId, LastMarker)>())
    }

    /// The producer's ongoing transaction, if any.
    pub fn open(&self, producer: ProducerId) -> Option<Open> {
        self.open.get(&producer).copied()
    }

    /// The producer's latest commit or abort marker, if known.
    pub fn last_marker(&self, producer: ProducerId) -> Option<LastMarker> {
        self.markers.get(&producer).copied()
    }

    /// True if there are no markers and no open or aborted transactions.
    pub fn is_empty(&self) -> bool {
        self.open.is_empty() && self.markers.is_empty() && self.aborted.iter().next().is_none()
    }

    /// True if something is known of a batch that lies at or above `end`.
    pub(crate) fn reach_beyond(&self, end: Offset) -> bool {
        self.open.values().any(|open| end <= open.first) || self.markers.values().any(|last| end <= last.offset)
    }

    pub(crate) fn forget(&mut self, producer: ProducerId) {
        self.markers.remove(&producer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: ProducerId = ProducerId(1);
    const B: ProducerId = ProducerId(2);
    const C: ProducerId = ProducerId(3);

    fn marker(producer: ProducerId, is_commit: bool) -> Marker {
        Marker { producer, epoch: 0, is_commit, coordinator_epoch: 0 }
    }

    /// The log at the top of this page.
    fn three() -> Transactions {
        let mut all = Transactions::default();
        for (offset, producer) in [(0, A), (1, B), (2, C), (3, A)] {
            all.note(producer, 0, Offset(offset), Timestamp(offset));
        }
        all.end(&marker(B, false), Offset(4));
        all.note(C, 0, Offset(5), Timestamp(5));
        all.end(&marker(A, true), Offset(6));
        all
    }

    #[test]
    fn the_last_stable_offset_is_the_start_of_the_first_open_transaction() {
        let mut all = three();
        assert_eq!(all.stable_end(Offset(7)), Offset(2));
        all.end(&marker(C, true), Offset(7));
        assert_eq!(all.stable_end(Offset(8)), Offset(8));
    }

    #[test]
    fn a_decision_counts_once_its_marker_is_committed() {
        let mut all = three();
        assert_eq!([0, 4, 5, 6].map(|end| all.stable_end(Offset(end)).0), [0, 0, 0, 0]);
        all.settle(Offset(5));
        assert_eq!(all.stable_end(Offset(6)), Offset(0), "the first is not settled");
        all.settle(Offset(7));
        assert_eq!(all.stable_end(Offset(7)), Offset(2));
    }

    #[test]
    fn a_read_lists_the_aborted_transactions_that_overlap_it() {
        let all = three();
        let aborted =
            |from, below| all.aborted_in(Offset(from), Offset(below)).map(|one| one.first.0).collect::<Vec<_>>();
        assert_eq!([aborted(0, 7), aborted(4, 5), aborted(5, 7), aborted(0, 1)], [vec![1], vec![1], vec![], vec![]]);
    }

    #[test]
    fn an_open_transaction_is_readable_with_and_without_its_epoch() {
        let open = Open { first: Offset(3), since: Timestamp(9), epoch: Some(2) };
        let earlier = minicbor::to_vec((open.first, open.since)).unwrap();
        assert_eq!(minicbor::decode::<Open>(&earlier).unwrap(), Open { epoch: None, ..open });

        #[derive(Debug, PartialEq, Decode)]
        struct Earlier(#[n(0)] Offset, #[n(1)] Timestamp);
        let bytes = minicbor::to_vec(open).unwrap();
        assert_eq!(minicbor::decode::<Earlier>(&bytes).unwrap(), Earlier(open.first, open.since));
    }

    #[test]
    fn a_second_marker_changes_nothing() {
        let mut all = three();
        all.end(&marker(B, true), Offset(7));
        assert_eq!(all.aborted_in(Offset(0), Offset(9)).count(), 1);
    }
}
