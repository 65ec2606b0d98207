//! The producer state of a partition: sequence checks, duplicate detection and expiration.

use std::time::Duration;

use host::{Disk, Host};
use model::{Admission, Bug, Event, LeaderEpoch, ProducerId, ProducerStamp, ProducerSummary, Producers, SequenceError};
use storage::Log;

use super::{Partition, State, Transaction};
use crate::memory::{StateBytes, has_expired};
use crate::replication::write_times::{Mark, WriteTimes};

impl<H: Host> Partition<H> {
    /// What is known of the producers of its log.
    pub(crate) fn producers(&self) -> Producers {
        self.lock().log.producers().clone()
    }

    pub(crate) fn knows_producer(&self, id: ProducerId) -> bool {
        self.lock().log.producers().knows(id)
    }

    /// An estimate of the memory that its producer state takes.
    pub(crate) fn state_bytes(&self) -> StateBytes {
        let state = self.lock();
        let known = state.log.producers();
        let producers = known.memory_bytes() + state.unknown_producers.memory_bytes();
        StateBytes { producers, aborted: known.transactions().aborted_memory_bytes() }
    }

    /// Says what is known of the producers, wherever it did not just come from a batch.
    pub(super) fn witness_producers(&self, log: &Log<H::Disk>) {
        let (start, end) = (log.start(), log.end());
        let producers = log.producers().since(start);
        self.host.witness(Event::ProducersListed { partition: self.id, producers: ProducerSummary::all(&producers) });
        // Right before `ProducersKnown`, which otherwise means that no transaction is known.
        self.witness_transactions(log);
        self.host.witness(Event::ProducersKnown { partition: self.id, start, end, digest: producers.digest() });
    }

    /// Expires the producers that wrote nothing for `expiration`.
    pub(in crate::replication) fn expire_producers(&self, times: &mut WriteTimes, expiration: Duration) {
        let State { log, unknown_producers, .. } = &mut *self.lock();
        let (now, clock, known) = (self.host.now(), self.host.wall_clock(), log.producers());
        unknown_producers.expire(known, now);
        times.retain(|&Mark { end, epoch, .. }| {
            end <= log.start() || end <= log.end() && log.epochs().epoch_at(end.plus(-1)) == Some(epoch)
        });
        let epoch = log.epochs().epoch_at(log.end().plus(-1)).unwrap_or(LeaderEpoch::NONE);
        times.add(Mark { end: log.end(), epoch, clock }, now, clock);
        let expired: Vec<ProducerId> = (known.iter().zip(known.ends()))
            .filter(|((_, one), (_, end))| has_expired(times.age(*end, now), one.last_timestamp, clock, expiration))
            .map(|((id, _), _)| id)
            .filter(|id| known.transactions().open(*id).is_none())
            .collect();
        for producer in expired {
            model::reached!("a producer was silent for so long that it was forgotten");
            log.forget_producer(producer);
            self.host.witness(Event::ProducerForgotten { partition: self.id, producer });
        }
        times.keep_for(log.producers().ends().map(|(_, end)| end), now, expiration);
    }

    /// Whether a producer's batch is new, a duplicate, or out of sequence.
    pub(super) fn check_sequence(
        &self,
        state: &State<H>,
        stamp: &ProducerStamp,
        transaction: Transaction,
    ) -> Result<Admission, SequenceError> {
        let ProducerStamp { id: producer, epoch, first_sequence: asked, .. } = *stamp;
        let (planted, known, unknown) = (self.host.planted(), state.log.producers(), &state.unknown_producers);
        let out_of_order = |expected| SequenceError::OutOfOrder { producer, epoch, expected, asked };
        let unknown_producer = SequenceError::UnknownProducer { producer, asked, log_start: state.log.start() };
        if asked != 0 && !known.knows(producer) {
            let expected = if transaction == Transaction::Begun { Some(0) } else { unknown.first_sequence(stamp) };
            let expected = expected.filter(|expected| *expected < asked);
            if unknown.may_be_lost(stamp, self.host.now()) || expected.is_some() && unknown.has_lost_state() {
                model::reached!("a leader was asked to go on for a producer that it does not know");
                return Err(unknown_producer);
            }
            if let Some(expected) = expected {
                return Err(out_of_order(expected));
            }
        }
        // If a producer keeps its epoch across transactions, a marker does not restart its sequence. A log that has
        // only the marker expects zero, but it may have lost the batches before it.
        let may_predate_marker = matches!(transaction, Transaction::Confirmed { .. })
            && unknown.has_lost_state()
            && known.epoch(producer) == Some(epoch)
            && !planted.has(Bug::MarkerRestartsSequence);
        match known.admit(stamp) {
            Err(SequenceError::OutOfOrder { expected: 0, .. }) if may_predate_marker => Err(unknown_producer),
            Err(SequenceError::OutOfOrder { .. }) if planted.has(Bug::GapInSequences) => Ok(Admission::New),
            Ok(Admission::New)
                if asked == 0 && planted.has(Bug::SequenceWrapRefused) && is_at_last_sequence(known, stamp) =>
            {
                Err(out_of_order(i32::MIN))
            }
            Ok(Admission::Again { .. }) if planted.has(Bug::NoRepeatedBatches) => {
                Err(out_of_order(model::sequence_after(stamp.last_sequence, 1)))
            }
            admission => admission,
        }
    }
}

fn is_at_last_sequence(known: &Producers, stamp: &ProducerStamp) -> bool {
    let producer = known.iter().find(|(id, producer)| *id == stamp.id && producer.epoch == stamp.epoch);
    producer.and_then(|(_, producer)| producer.batches.back()).is_some_and(|last| last.last_sequence == i32::MAX)
}

pub(super) fn forget_all<D: Disk>(log: &mut Log<D>) {
    let producers: Vec<ProducerId> = log.producers().ends().map(|(id, _)| id).collect();
    producers.into_iter().for_each(|id| log.forget_producer(id));
}
