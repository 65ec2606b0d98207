//! The producer state of a partition: sequence checks, duplicate detection and expiration.

use std::collections::BTreeMap;
use std::time::Duration;

use host::{Disk, Host};
use model::{Admission, Bug, Event, Offset, Planted, ProducerId, ProducerStamp, Producers, SequenceError, Time};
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
        StateBytes { producers, aborted: known.transactions().aborted_memory_bytes() }
    }

    /// Says what is known of the producers, wherever it did not just come from a batch.
    pub(super) fn witness_producers(&self, log: &Log<H::Disk>) {
        let (start, end) = (log.start(), log.end());
        let digest = log.producers().since(start).digest();
        self.host.witness(Event::ProducersKnown { partition: self.id, start, end, digest });
        self.witness_transactions(log);
    }

    /// Expires the producers that wrote nothing for `expiration`.
    pub(super) fn expire_producers(&self, state: &mut State<H>, expiration: Duration) {
        let now = self.host.now();
        if now < state.producers_checked + PRODUCERS_CHECK_INTERVAL.min(expiration) {
            return;
        }
        state.producers_checked = now;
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
}

/// What a producer's batch is to the log, unless a planted fault says otherwise. A log that never let a record go knows every producer that
/// was not silent for too long. Of another log nobody can tell: a follower that went on with an empty one, behind what its leader had
/// deleted, knows none whose records were all gone. To take any number for the first there, as Kafka does since 2.5, would be to write
/// twice what was deleted, or a batch before the one that it follows.
pub(super) fn admit<D: Disk>(
    planted: Planted,
    log: &Log<D>,
    stamp: &ProducerStamp,
    transaction: Transaction,
) -> Result<Admission, SequenceError> {
    let ProducerStamp { id: producer, first_sequence: asked, .. } = *stamp;
    let log_start = log.start();
    if asked != 0 && Offset::ZERO < log_start && !log.producers().knows(producer) {
        model::reached!("a leader was asked to go on for a producer that it does not know");
        return Err(SequenceError::UnknownProducer { producer, asked, log_start });
    }
    // If a producer keeps its epoch across transactions, a marker does not restart its sequence. A log that has only the marker
    // expects zero, but the batches before it may have been deleted.
    let may_predate_marker = matches!(transaction, Transaction::Confirmed { .. })
        && Offset::ZERO < log_start
        && log.producers().epoch(producer) == Some(stamp.epoch)
        && !planted.has(Bug::MarkerRestartsSequence);
    match log.producers().admit(stamp) {
        Err(SequenceError::OutOfOrder { expected: 0, .. }) if may_predate_marker => {
            Err(SequenceError::UnknownProducer { producer, asked, log_start })
        }
        Err(SequenceError::OutOfOrder { .. }) if planted.has(Bug::GapInSequences) => Ok(Admission::New),
        Ok(Admission::Again { .. }) if planted.has(Bug::NoRepeatedBatches) => {
            let ProducerStamp { id: producer, epoch, first_sequence: asked, last_sequence, .. } = *stamp;
            Err(SequenceError::OutOfOrder { producer, epoch, expected: model::sequence_after(last_sequence, 1), asked })
        }
        admission => admission,
    }
}

pub(super) fn forget_all<D: Disk>(log: &mut Log<D>) {
    let producers: Vec<ProducerId> = log.producers().ends().map(|(id, _)| id).collect();
    producers.into_iter().for_each(|id| log.forget_producer(id));
}
