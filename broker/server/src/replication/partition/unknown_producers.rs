//! What a leader needs to judge a batch of a producer for which its log has no state.
//!
//! As in Kafka, such a batch may have any sequence number: the producer's state may have expired. There are two
//! exceptions. The batch may be the retry of one that this replica never saw, because its log was reset. Or it may have
//! overtaken an earlier batch whose verification failed.

use std::time::Duration;

use host::Host;
use model::sorted::SortedMap;
use model::{Offset, ProducerId, ProducerStamp, Producers, Time, Timestamp};

/// Well above the time for which clients retry a batch by default: two minutes in Java, five in librdkafka.
const RETRY_TIME_MAX: Duration = Duration::from_secs(15 * 60);
/// How far a producer's clock may be ahead of the broker's.
const CLOCK_SKEW_MS: i64 = 10_000;

#[derive(Default)]
pub(super) struct UnknownProducers {
    loss: Option<Loss>,
    /// The earliest batch of each producer that waited for verification.
    first_batches: SortedMap<ProducerId, FirstBatch>,
}

/// The last time at which this replica may have lost producer state.
#[derive(Clone, Copy)]
struct Loss {
    at: Time,
    clock: Timestamp,
    /// False if it is only assumed, because nothing on disk records a reset before the last start.
    is_certain: bool,
}

#[derive(Clone, Copy)]
struct FirstBatch {
    epoch: i16,
    sequence: i32,
    at: Time,
}

impl UnknownProducers {
    pub(super) fn new<H: Host>(host: &H, log_start: Offset) -> UnknownProducers {
        let loss = Loss { at: host.now(), clock: host.wall_clock(), is_certain: false };
        UnknownProducers { loss: (Offset::ZERO < log_start).then_some(loss), first_batches: SortedMap::new() }
    }

    /// The log skips the offsets below `to`, and so forgets all producers.
    pub(super) fn log_reset(&mut self, to: Offset, at: Time, clock: Timestamp) {
        self.loss = (Offset::ZERO < to).then_some(Loss { at, clock, is_certain: true });
    }

    /// Only followers reset their logs, so the only replica of a partition need not assume that it has.
    pub(super) fn assigned(&mut self, replica_count: usize) {
        self.loss.take_if(|loss| replica_count == 1 && !loss.is_certain);
    }

    pub(super) fn has_lost_state(&self) -> bool {
        self.loss.is_some()
    }

    /// True if the batch is old enough to have been written before the loss, and may still be retried.
    pub(super) fn may_be_lost(&self, stamp: &ProducerStamp, now: Time) -> bool {
        self.loss.is_some_and(|loss| {
            now < loss.at + RETRY_TIME_MAX && stamp.timestamp.0 <= loss.clock.0.saturating_add(CLOCK_SKEW_MS)
        })
    }

    /// The transaction coordinator is asked about a batch that begins with `sequence`.
    pub(super) fn verifying(&mut self, producer: ProducerId, epoch: i16, sequence: i32, at: Time) {
        let batch = FirstBatch { epoch, sequence, at };
        let first = self.first_batches.entry(producer).or_insert(batch);
        if first.epoch < batch.epoch || first.epoch == batch.epoch && batch.sequence <= first.sequence {
            *first = batch;
        }
    }

    /// The sequence number of the producer's earliest batch in this epoch, if one was verified.
    pub(super) fn first_sequence(&self, stamp: &ProducerStamp) -> Option<i32> {
        self.first_batches.get(&stamp.id).filter(|first| first.epoch == stamp.epoch).map(|first| first.sequence)
    }

    pub(super) fn expire(&mut self, known: &Producers, now: Time) {
        self.first_batches.retain(|id, first| !known.knows(*id) && now < first.at + RETRY_TIME_MAX);
    }

    /// An estimate. The nodes of a B-tree are about half full.
    pub(super) fn memory_bytes(&self) -> usize {
        2 * self.first_batches.len() * size_of::<(ProducerId, FirstBatch)>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_batch_from_before_a_recent_reset_may_be_a_lost_one() {
        let made_at = |ms| ProducerStamp {
            id: ProducerId(7),
            epoch: 0,
            first_sequence: 5,
            last_sequence: 5,
            timestamp: Timestamp(ms),
        };
        let mut unknown = UnknownProducers::default();
        assert!(!unknown.may_be_lost(&made_at(0), Time::ZERO));
        unknown.log_reset(Offset(40), Time::ZERO, Timestamp(1_000));
        unknown.assigned(1);
        assert!(unknown.may_be_lost(&made_at(900), Time::ZERO));
        assert!(!unknown.may_be_lost(&made_at(1_001 + CLOCK_SKEW_MS), Time::ZERO));
        assert!(!unknown.may_be_lost(&made_at(900), Time::ZERO + RETRY_TIME_MAX));
    }
}
