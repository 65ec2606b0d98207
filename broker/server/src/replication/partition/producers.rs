//! The producer state of a partition: sequence checks, duplicate detection and expiration.

use std::collections::BTreeMap;
use std::time::Duration;

use host::{Disk, Host};
use model::{
    Admission, Bug, Event, Offset, ProducerId, ProducerStamp, ProducerSummary, Producers, SequenceError, Time,
};
use storage::Log;

use super::{Partition, State, Transaction};
use crate::memory::{StateBytes, has_expired};

/// How often producers are checked for expiration (`producer.id.expiration.check.interval.ms` in Kafka).
const PRODUCERS_CHECK_INTERVAL: Duration = Duration::from_secs(600);

impl<H: Host> Partition<H> {
    /// What is known of the producers of its log.
    pub(crate) fn producers(&self) -> Producers {
        self.state.lock().log.producers().clone()
    }

    pub(crate) fn knows_producer(&self, id: ProducerId) -> bool {
        self.state.lock().log.producers().knows(id)
    }

    /// An estimate of the memory that its producer state takes.
    pub(crate) fn state_bytes(&self) -> StateBytes {
        let state = self.state.lock();
        let (known, activity) = (state.log.producers(), state.producer_activity.len());
        let producers = known.memory_bytes() + 2 * activity * size_of::<(ProducerId, Offset, Time)>();
        let producers = producers + state.unknown_producers.memory_bytes();
        StateBytes { producers, aborted: known.transactions().aborted_memory_bytes() }
    }

    /// Says what is known of the producers, wherever it did not just come from a batch.
    pub(super) fn witness_producers(&self, log: &Log<H::Disk>) {
        let (start, end) = (log.start(), log.end());
        let producers = log.producers().since(start);
        self.host.witness(Event::ProducersListed { partition: self.id, producers: ProducerSummary::all(&producers) });
        self.host.witness(Event::ProducersKnown { partition: self.id, start, end, digest: producers.digest() });
        self.witness_transactions(log);
    }

    /// Expires the producers that wrote nothing for `expiration`.
    pub(super) fn expire_producers(&self, state: &mut State<H>, expiration: Duration) {
        let now = self.host.now();
        if now < state.producers_checked + PRODUCERS_CHECK_INTERVAL.min(expiration) {
            return;
        }
        state.producers_checked = now;
        state.unknown_producers.expire(state.log.producers(), now);
        let mut activity = BTreeMap::new();
        for (id, end) in state.log.producers().ends() {
            let before = state.producer_activity.get(&id).filter(|(known, _)| *known == end);
            activity.insert(id, before.copied().unwrap_or((end, now)));
        }
        let is_writing = |id: &ProducerId| state.log.producers().transactions().open(*id).is_some();
        let clock = self.host.wall_clock();
        let expired: Vec<ProducerId> = (state.log.producers().iter().zip(activity.values()))
            .filter(|((_, known), (_, since))| has_expired(now.since(*since), known.last_timestamp, clock, expiration))
            .map(|((id, _), _)| id)
            .filter(|id| !is_writing(id))
            .collect();
        for producer in expired {
            model::reached!("a producer was silent for so long that it was forgotten");
            state.log.forget_producer(producer);
            activity.remove(&producer);
            self.host.witness(Event::ProducerForgotten { partition: self.id, producer });
        }
        state.producer_activity = activity;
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
