//! What a log tells of the producers that wrote it: enough to know a batch that comes again from a new one, and one
//! that fits from one that leaves a gap (KIP-98, KIP-360).
//!
//! ```text
//!   sequences of one producer in one partition:   0..4  5..5  6..19 │ 20.. fits │ 6..19 is a retry │ 25.. is a gap
//!                                                 └──── in the log ─┘
//! ```
//! The state depends only on the log's batches and their order, so every replica and every replay computes the same.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder};
use thiserror::Error;

use crate::{BatchHeader, Marker, Offset, ProducerId, Timestamp, Transactions};

/// Batches of each producer that are known again when they come again: as many as a producer may have under way.
pub const PRODUCER_BATCHES_KEPT: usize = 5;

/// Who wrote a batch, and the batch's place among all that it wrote to the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerStamp {
    /// The ID assigned by InitProducerId.
    pub id: ProducerId,
    /// A later one of the same producer puts an end to the one before.
    pub epoch: i16,
    /// Of the first record. After the largest number comes zero.
    pub first_sequence: i32,
    /// Sequence number of the last record.
    pub last_sequence: i32,
    /// The latest of its records.
    pub timestamp: Timestamp,
}

/// What a batch is to a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It may be appended.
    New,
    /// It is there already.
    Again { base: Offset, end: Offset },
}

/// Why a batch may not be appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum SequenceError {
    /// The sequence number is not the expected one.
    #[error("out of order sequence number for producer {producer}: got {asked}, expected {expected}")]
    OutOfOrder { producer: ProducerId, epoch: i16, expected: i32, asked: i32 },
    /// The producer is fenced by a newer epoch.
    #[error("producer {producer} is fenced: epoch {asked} is older than {current}")]
    InvalidProducerEpoch { producer: ProducerId, current: i16, asked: i16 },
    /// The producer has no state here and did not start at sequence 0.
    #[error(
        "unknown producer {producer} sent sequence number {asked} instead of 0; its earlier records may have been \
         deleted (log start offset {log_start})"
    )]
    UnknownProducer { producer: ProducerId, asked: i32, log_start: Offset },
}

/// Stands for the sequence of a marker, after which a producer begins at zero.
const NO_SEQUENCE: i32 = -1;

/// The producers of one log, and their transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Producers {
    known: BTreeMap<ProducerId, Producer>,
    transactions: Transactions,
}

/// Without transactions it is what it was before there were any.
impl<C> Encode<C> for Producers {
    fn encode<W: minicbor::encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        context: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        if !self.transactions.is_empty() {
            encoder.array(2)?;
            self.transactions.encode(encoder, context)?;
        }
        self.known.encode(encoder, context)
    }
}

impl<'b, C> Decode<'b, C> for Producers {
    fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Producers, minicbor::decode::Error> {
        let mut transactions = Transactions::default();
        if decoder.datatype()? == Type::Array {
            decoder.array()?;
            transactions = Transactions::decode(decoder, context)?;
        }
        Ok(Producers { known: BTreeMap::decode(decoder, context)?, transactions })
    }
}

/// The latest epoch of one producer.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Producer {
    /// The latest producer epoch seen.
    #[n(0)]
    pub epoch: i16,
    /// Its last batches, oldest first; never none.
    #[n(1)]
    pub batches: VecDeque<ProducerBatch>,
    /// The latest timestamp of its last batch or marker.
    #[n(2)]
    pub last_timestamp: Timestamp,
}

/// A batch of a producer that is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct ProducerBatch {
    /// Sequence number of the first record.
    #[n(0)]
    pub first_sequence: i32,
    /// Sequence number of the last record.
    #[n(1)]
    pub last_sequence: i32,
    /// Offset of the first record.
    #[n(2)]
    pub base: Offset,
    /// The offset after the last record.
    #[n(3)]
    pub end: Offset,
}

impl BatchHeader {
    /// Who wrote the batch; none without idempotence, and of control records, which have no sequence.
    pub fn stamp(&self) -> Option<ProducerStamp> {
        if self.producer_id < 0 || self.base_sequence < 0 || self.is_control() {
            return None;
        }
        Some(ProducerStamp {
            id: ProducerId(self.producer_id),
            epoch: self.producer_epoch,
            first_sequence: self.base_sequence,
            last_sequence: sequence_after(self.base_sequence, self.last_offset_delta),
            timestamp: self.max_timestamp,
        })
    }
}

fn next_after(last_sequence: i32) -> i32 {
    if last_sequence == NO_SEQUENCE { 0 } else { sequence_after(last_sequence, 1) }
}

/// The sequence `count` records on: after the largest comes zero.
pub fn sequence_after(sequence: i32, count: i32) -> i32 {
    ((i64::from(sequence) + i64::from(count)) % (i64::from(i32::MAX) + 1)) as i32
}

impl Producers {
    /// What a batch with this stamp is to the log. Of a producer that the log does not know, any sequence may come:
    /// what it wrote before may have been deleted.
    ///
    /// # Errors
    /// See [`SequenceError`].
    pub fn admit(&self, stamp: &ProducerStamp) -> Result<Admission, SequenceError> {
        let Some(known) = self.known.get(&stamp.id) else { return Ok(Admission::New) };
        if stamp.epoch < known.epoch {
            let (current, asked) = (known.epoch, stamp.epoch);
            return Err(SequenceError::InvalidProducerEpoch { producer: stamp.id, current, asked });
        }
        let mut expected = 0;
        if stamp.epoch == known.epoch {
            if let Some(written) = known.batches.iter().find(|written| written.is(stamp)) {
                return Ok(Admission::Again { base: written.base, end: written.end });
            }
            expected = known.batches.back().map_or(0, |last| next_after(last.last_sequence));
        }
        if stamp.first_sequence != expected {
            let ProducerStamp { id: producer, epoch, first_sequence: asked, .. } = *stamp;
            return Err(SequenceError::OutOfOrder { producer, epoch, expected, asked });
        }
        Ok(Admission::New)
    }

    /// Takes note of a whole batch that is in the log, after all that were noted before.
    pub fn note_batch(&mut self, header: &BatchHeader, batch: &[u8]) {
        if let Some(stamp) = header.stamp() {
            self.note(&stamp, header.base_offset, header.end_offset());
        }
        if let Some(marker) = Marker::of(header, batch) {
            self.end_transaction(&marker, header.base_offset, header.max_timestamp);
        } else if header.is_transactional() && !header.is_control() {
            // The batches that a group coordinator writes for a producer have no sequence numbers, and so no stamp.
            let producer = ProducerId(header.producer_id);
            self.transactions.note(producer, header.producer_epoch, header.base_offset, header.max_timestamp);
        }
    }

    /// Takes note of a marker. With a later epoch it puts an end to what its producer was.
    pub fn end_transaction(&mut self, marker: &Marker, offset: Offset, timestamp: Timestamp) {
        let Marker { producer: id, epoch, .. } = *marker;
        if self.known.get(&id).is_none_or(|known| known.epoch < epoch) {
            let (first_sequence, last_sequence) = (NO_SEQUENCE, NO_SEQUENCE);
            self.note(&ProducerStamp { id, epoch, first_sequence, last_sequence, timestamp }, offset, offset.plus(1));
        }
        if let Some(known) = self.known.get_mut(&id) {
            known.last_timestamp = timestamp;
        }
        self.transactions.end(marker, offset);
    }

    /// The partition's transaction state.
    pub fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    /// Everything below `high_watermark` stays as it is.
    pub fn settle(&mut self, high_watermark: Offset) {
        self.transactions.settle(high_watermark);
    }

    /// The log begins at `start` now.
    pub fn begin_at(&mut self, start: Offset) {
        self.transactions.begin_at(start);
    }

    /// Compaction has removed the records of the aborted transactions whose markers are below `end`.
    pub fn forget_aborted_below(&mut self, end: Offset) {
        self.transactions.begin_at(end);
    }

    /// Takes note of a batch of a producer, as far as its sequence goes.
    pub fn note(&mut self, stamp: &ProducerStamp, base: Offset, end: Offset) {
        let producer = self.known.entry(stamp.id).or_insert_with(|| Producer::new(stamp.epoch));
        if producer.epoch != stamp.epoch {
            *producer = Producer::new(stamp.epoch);
        }
        if producer.batches.len() == PRODUCER_BATCHES_KEPT {
            producer.batches.pop_front();
        }
        let ProducerStamp { first_sequence, last_sequence, timestamp, .. } = *stamp;
        producer.last_timestamp = timestamp;
        producer.batches.push_back(ProducerBatch { first_sequence, last_sequence, base, end });
    }

    /// True if something is known of a batch that ends above `end`.
    pub fn reach_beyond(&self, end: Offset) -> bool {
        self.known.values().any(|producer| producer.batches.back().is_some_and(|last| end < last.end))
            || self.transactions.reach_beyond(end)
    }

    /// Forgets one producer: its next write counts as new, and may be refused by a log that deletes records.
    pub fn forget(&mut self, id: ProducerId) {
        self.known.remove(&id);
        self.transactions.forget(id);
    }

    /// Forgets the batches whose first offset `is_lost`, so that a retry is not taken for a duplicate. A producer with
    /// no other batch becomes unknown.
    #[doc(hidden)]
    pub fn forget_batches(&mut self, is_lost: impl Fn(Offset) -> bool) {
        self.known.retain(|_, producer| {
            producer.batches.retain(|written| written.last_sequence == NO_SEQUENCE || !is_lost(written.base));
            !producer.batches.is_empty()
        });
    }

    /// Each producer, and where the last batch ends that is known of it.
    pub fn ends(&self) -> impl Iterator<Item = (ProducerId, Offset)> {
        self.known.iter().map(|(&id, producer)| (id, producer.batches.back().map_or(Offset::ZERO, |last| last.end)))
    }

    /// What the batches tell that end after `start`: all that there is to know, if the log begins there.
    pub fn since(&self, start: Offset) -> Producers {
        let mut since = self.clone();
        since.known.retain(|_, producer| {
            producer.batches.retain(|written| start < written.end);
            !producer.batches.is_empty()
        });
        since
    }

    /// The epochs and sequence numbers alone.
    pub fn without_transactions(&self) -> Producers {
        Producers { known: self.known.clone(), transactions: Transactions::default() }
    }

    /// The latest epoch of a producer.
    pub fn epoch(&self, id: ProducerId) -> Option<i16> {
        let of_transaction = self.transactions.open(id).and_then(|open| open.epoch);
        self.known.get(&id).map(|producer| producer.epoch).max(of_transaction)
    }

    /// True if a batch of this producer is known.
    pub fn knows(&self, id: ProducerId) -> bool {
        self.known.contains_key(&id)
    }

    /// The known producers, ordered by ID.
    pub fn iter(&self) -> impl Iterator<Item = (ProducerId, &Producer)> {
        self.known.iter().map(|(&id, producer)| (id, producer))
    }

    /// True if there is no producer or transaction state.
    pub fn is_empty(&self) -> bool {
        self.known.is_empty() && self.transactions.is_empty()
    }

    /// Estimated memory use, without the list of aborted transactions. The nodes of a B-tree are about half full.
    pub fn memory_bytes(&self) -> usize {
        let each = 2 * size_of::<(ProducerId, Producer)>() + PRODUCER_BATCHES_KEPT * size_of::<ProducerBatch>();
        self.known.len() * each + self.transactions.memory_bytes()
    }

    /// A hash of all that admission goes by, the same for the same batches in one build.
    pub fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for (id, producer) in &self.known {
            (id, producer.epoch, &producer.batches).hash(&mut hasher);
        }
        hasher.finish()
    }
}

impl Producer {
    fn new(epoch: i16) -> Producer {
        let batches = VecDeque::with_capacity(PRODUCER_BATCHES_KEPT);
        Producer { epoch, batches, last_timestamp: Timestamp::default() }
    }
}

impl ProducerBatch {
    fn is(&self, stamp: &ProducerStamp) -> bool {
        self.first_sequence == stamp.first_sequence && self.last_sequence == stamp.last_sequence
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn stamp(epoch: i16, first_sequence: i32, records: i32) -> ProducerStamp {
        let last_sequence = sequence_after(first_sequence, records - 1);
        ProducerStamp { id: ProducerId(7), epoch, first_sequence, last_sequence, timestamp: Timestamp(5) }
    }

    fn after(batches: &[(ProducerStamp, i64, i64)]) -> Producers {
        let mut producers = Producers::default();
        batches.iter().for_each(|(stamp, base, end)| producers.note(stamp, Offset(*base), Offset(*end)));
        producers
    }

    fn expects(epoch: i16, expected: i32, asked: i32) -> Result<Admission, SequenceError> {
        Err(SequenceError::OutOfOrder { producer: ProducerId(7), epoch, expected, asked })
    }

    #[test]
    fn the_next_sequence_is_accepted_and_a_gap_is_not() {
        let producers = after(&[(stamp(0, 0, 3), 10, 13)]);
        assert_eq!(producers.admit(&stamp(0, 3, 1)), Ok(Admission::New));
        assert_eq!(producers.admit(&stamp(0, 4, 1)), expects(0, 3, 4));
        assert_eq!(producers.admit(&stamp(0, 2, 1)), expects(0, 3, 2));
    }

    #[test]
    fn a_retried_batch_is_recognized_while_it_may_be_in_flight() {
        let batches: Vec<_> = (0..6).map(|n| (stamp(0, n, 1), i64::from(n), i64::from(n) + 1)).collect();
        let producers = after(&batches);
        for (again, base, end) in &batches[1..] {
            assert_eq!(producers.admit(again), Ok(Admission::Again { base: Offset(*base), end: Offset(*end) }));
        }
        assert_eq!(producers.admit(&batches[0].0), expects(0, 6, 0));
    }

    #[test]
    fn a_batch_with_different_sequence_bounds_is_not_a_duplicate() {
        let producers = after(&[(stamp(0, 0, 3), 0, 3)]);
        assert_eq!(producers.admit(&stamp(0, 0, 2)), expects(0, 3, 0));
    }

    #[test]
    fn a_new_epoch_starts_at_sequence_zero_and_fences_the_old_one() {
        let mut producers = after(&[(stamp(3, 0, 3), 0, 3)]);
        assert_eq!(producers.admit(&stamp(4, 3, 1)), expects(4, 0, 3));
        assert_eq!(producers.admit(&stamp(4, 0, 1)), Ok(Admission::New));
        producers.note(&stamp(4, 0, 1), Offset(3), Offset(4));
        let error = SequenceError::InvalidProducerEpoch { producer: ProducerId(7), current: 4, asked: 3 };
        assert_eq!(producers.admit(&stamp(3, 3, 1)), Err(error));
    }

    #[test]
    fn sequences_wrap_around_to_zero() {
        let producers = after(&[(stamp(0, i32::MAX - 1, 4), 0, 4)]);
        assert_eq!(producers.admit(&stamp(0, 2, 1)), Ok(Admission::New));
        assert_eq!(sequence_after(i32::MAX, 1), 0);
    }

    #[test]
    fn state_below_the_log_start_cannot_be_rebuilt_from_the_log() {
        let batches = [(stamp(0, 0, 1), 0, 1), (stamp(0, 1, 2), 1, 3), (stamp(0, 3, 1), 3, 4)];
        let producers = after(&batches);
        assert_eq!(producers.since(Offset(0)), producers);
        assert_eq!(producers.since(Offset(2)), after(&batches[1..]));
        assert!(producers.since(Offset(4)).is_empty());
    }

    #[test]
    fn a_marker_with_a_newer_epoch_fences_the_old_one_and_resets_the_sequence() {
        let mut producers = after(&[(stamp(3, 0, 3), 0, 3)]);
        let mut end = |epoch, offset| {
            let marker = Marker { producer: ProducerId(7), epoch, is_commit: false, coordinator_epoch: 0 };
            let batch = marker.encode(Timestamp(9));
            let header = BatchHeader { base_offset: Offset(offset), ..BatchHeader::parse(&batch).unwrap() };
            producers.note_batch(&header, &batch);
            (producers.admit(&stamp(3, 3, 1)), producers.admit(&stamp(epoch, 0, 1)))
        };
        assert_eq!(end(3, 3).0, Ok(Admission::New), "it goes on");
        let (before, since) = end(4, 4);
        assert!(matches!(before, Err(SequenceError::InvalidProducerEpoch { current: 4, .. })));
        assert_eq!(since, Ok(Admission::New));
        let bytes = minicbor::to_vec(&producers).unwrap();
        assert_eq!(minicbor::decode::<Producers>(&bytes).unwrap(), producers);
    }

    #[test]
    fn an_unknown_producer_may_start_at_any_sequence() {
        let mut producers = after(&[(stamp(0, 0, 1), 0, 1)]);
        producers.forget(ProducerId(7));
        assert_eq!(producers.admit(&stamp(0, 41, 1)), Ok(Admission::New));
    }

    proptest! {
        /// The log is the oracle: a batch is a duplicate if its epoch and sequences are among its producer's last five.
        #[test]
        fn admission_matches_a_scan_of_the_whole_log(
            attempts in proptest::collection::vec((0_i16..3, 0_i32..12, 1_i32..4), 0..80),
        ) {
            let mut log: Vec<ProducerStamp> = Vec::new();
            let mut producers = Producers::default();
            for (epoch, first, records) in attempts {
                let asked = stamp(epoch, first, records);
                let current = log.last().map_or(epoch, |last| last.epoch);
                let of_epoch: Vec<_> = log.iter().enumerate().filter(|(_, known)| known.epoch == epoch).collect();
                let again = of_epoch.iter().rev().take(PRODUCER_BATCHES_KEPT).find(|(_, known)| **known == asked);
                let next = of_epoch.last().map_or(0, |(_, last)| last.last_sequence + 1);
                let admission = producers.admit(&asked);
                if epoch < current {
                    let is_refused = matches!(admission, Err(SequenceError::InvalidProducerEpoch { .. }));
                    prop_assert!(is_refused);
                } else if let Some((at, _)) = again {
                    let (base, end) = (Offset(*at as i64), Offset(*at as i64 + 1));
                    prop_assert_eq!(admission, Ok(Admission::Again { base, end }));
                } else if log.is_empty() || first == next {
                    prop_assert_eq!(admission, Ok(Admission::New));
                    producers.note(&asked, Offset(log.len() as i64), Offset(log.len() as i64 + 1));
                    log.push(asked);
                } else {
                    prop_assert_eq!(admission, expects(epoch, next, first));
                }
            }
        }

        #[test]
        fn producer_state_round_trips(batches in proptest::collection::vec((0_i64..4, 0_i16..3, 0_i32..9), 0..40)) {
            let mut producers = Producers::default();
            for (at, (id, epoch, first)) in (0..).zip(batches) {
                producers.note(
                    &ProducerStamp { id: ProducerId(id), ..stamp(epoch, first, 1) }, Offset(at), Offset(at + 1),
                );
            }
            let bytes = minicbor::to_vec(&producers).unwrap();
            prop_assert_eq!(minicbor::decode::<Producers>(&bytes).unwrap(), producers);
        }
    }
}
