//! A partition's transactions, as `compaction_keeps_the_last` needs them: which records count and which markers stay.

use std::ops::Range;

use model::sorted::SortedMap;
use model::{LeaderEpoch, Offset, ProducerId};

/// Leaders of different epochs may write different batches at one offset, so each is known by both.
#[derive(Clone, Default)]
pub(super) struct Transactions {
    writers: SortedMap<(Offset, LeaderEpoch), ProducerId>,
    /// True for a commit.
    markers: SortedMap<(ProducerId, Offset, LeaderEpoch), bool>,
    producers_of_markers: SortedMap<(Offset, LeaderEpoch), ProducerId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It is in no transaction, or in one that was committed.
    Counts,
    Aborted,
    Open,
}

impl Transactions {
    pub(super) fn note_batch(&mut self, producer: ProducerId, base: Offset, epoch: LeaderEpoch) {
        self.writers.insert((base, epoch), producer);
    }

    pub(super) fn note_marker(&mut self, producer: ProducerId, offset: Offset, epoch: LeaderEpoch, is_commit: bool) {
        self.markers.insert((producer, offset, epoch), is_commit);
        self.producers_of_markers.insert((offset, epoch), producer);
    }

    /// The producer of the batch at `base`, if that is part of a transaction.
    pub(super) fn writer(&self, base: Offset, epoch: LeaderEpoch) -> Option<ProducerId> {
        self.writers.get(&(base, epoch)).copied()
    }

    /// The producer's first committed marker after `offset`, and whether it commits.
    pub(super) fn next_marker(
        &self,
        producer: ProducerId,
        offset: Offset,
        is_committed: impl Fn(Offset, LeaderEpoch) -> bool,
    ) -> Option<(Offset, bool)> {
        let from = (producer, offset.plus(1), LeaderEpoch::NONE);
        let mut later = self.markers.range(from..).take_while(|((of, ..), _)| *of == producer);
        later.find(|((_, offset, epoch), _)| is_committed(*offset, *epoch)).map(|(key, is_commit)| (key.1, *is_commit))
    }

    /// What the committed markers make of the batch at `base`.
    pub(super) fn outcome(
        &self,
        base: Offset,
        epoch: LeaderEpoch,
        is_committed: impl Fn(Offset, LeaderEpoch) -> bool,
    ) -> Outcome {
        let Some(producer) = self.writer(base, epoch) else { return Outcome::Counts };
        match self.next_marker(producer, base, is_committed) {
            Some((_, true)) => Outcome::Counts,
            Some((_, false)) => Outcome::Aborted,
            None => Outcome::Open,
        }
    }

    /// Each committed marker within `offsets`: its producer, and the offsets from its previous marker up to it.
    pub(super) fn ended_in(
        &self,
        offsets: Range<Offset>,
        is_committed: impl Fn(Offset, LeaderEpoch) -> bool,
    ) -> Vec<(ProducerId, Range<Offset>)> {
        let at = |offset| (offset, LeaderEpoch::NONE);
        let within = self.producers_of_markers.range(at(offsets.start)..at(offsets.end));
        let transaction = |(&(marker, _), &producer): (&(Offset, LeaderEpoch), &ProducerId)| {
            let at = |offset| (producer, offset, LeaderEpoch::NONE);
            let mut earlier = self.markers.range(at(Offset::ZERO)..at(marker)).map(|(key, _)| *key);
            let previous = earlier.rfind(|&(_, offset, epoch)| is_committed(offset, epoch));
            (producer, previous.map_or(Offset::ZERO, |(_, offset, _)| offset)..marker)
        };
        within.filter(|((offset, epoch), _)| is_committed(*offset, *epoch)).map(transaction).collect()
    }
}
