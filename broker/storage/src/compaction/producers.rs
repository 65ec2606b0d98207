//! The batches from which the state of a producer is rebuilt. Compaction keeps them, if only as empty batches, until
//! the producer expires.

use std::collections::VecDeque;

use model::sorted::SortedMap;
use model::{BatchHeader, Offset, PRODUCER_BATCHES_KEPT, Producers};

/// By producer id, for the producers that have not expired.
pub(super) struct LastBatches(SortedMap<i64, Last>);

#[derive(Default)]
struct Last {
    epoch: Option<i16>,
    /// The last batches of that epoch. The marker that began the epoch counts as its first, as in [`Producers`].
    batches: VecDeque<Offset>,
    /// It has the epoch of the producer's coordinator.
    marker: Option<Offset>,
}

impl LastBatches {
    pub(super) fn of(producers: &Producers) -> LastBatches {
        LastBatches(producers.iter().map(|(id, _)| (id.0, Last::default())).collect())
    }

    /// Takes the next batch of the log.
    pub(super) fn note(&mut self, header: &BatchHeader) {
        let Some(last) = self.0.get_mut(&header.producer_id) else { return };
        let epoch = Some(header.producer_epoch);
        if header.is_control() {
            last.marker = Some(header.base_offset);
        }
        let begins_epoch = header.is_control() && last.epoch < epoch;
        if header.stamp().is_none() && !begins_epoch {
            return;
        }
        if std::mem::replace(&mut last.epoch, epoch) != epoch {
            last.batches.clear();
        }
        if last.batches.len() == PRODUCER_BATCHES_KEPT {
            last.batches.pop_front();
        }
        last.batches.push_back(header.base_offset);
    }

    pub(super) fn holds(&self, header: &BatchHeader) -> bool {
        let base = header.base_offset;
        self.0.get(&header.producer_id).is_some_and(|last| last.marker == Some(base) || last.batches.contains(&base))
    }
}
