//! The control record that ends a producer's transaction in one log (KIP-98).

use crate::{BATCH_HEADER_LENGTH, BatchHeader, LeaderEpoch, Offset, ProducerId, Timestamp};

/// The only record of such a batch, as Kafka writes it. Only the coordinator epoch and the kind vary.
const RECORD: [u8; 17] = [32, 0, 0, 0, 8, 0, 0, 0, 0, 12, 0, 0, 0, 0, 0, 0, 0];
const KIND: usize = 8;
const COORDINATOR_EPOCH: std::ops::Range<usize> = 12..16;
const ABORT: u8 = 0;
const COMMIT: u8 = 1;
/// Transactional and control.
const ATTRIBUTES: i16 = 0b11_0000;

/// A transaction is decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    /// The owner of the transaction.
    pub producer: ProducerId,
    /// What the producer writes under an earlier one is refused from now on.
    pub epoch: i16,
    /// False for an abort.
    pub is_commit: bool,
    /// The leader epoch of the coordinator that decided: one that was deposed decides nothing any more.
    pub coordinator_epoch: i32,
}

impl Marker {
    /// A batch of its own.
    pub fn encode(&self, time: Timestamp) -> Vec<u8> {
        let mut record = RECORD;
        record[KIND] = if self.is_commit { COMMIT } else { ABORT };
        record[COORDINATOR_EPOCH].copy_from_slice(&self.coordinator_epoch.to_be_bytes());
        let header = BatchHeader {
            base_offset: Offset::ZERO,
            size: 0,
            leader_epoch: LeaderEpoch::NONE,
            crc: 0,
            attributes: ATTRIBUTES,
            last_offset_delta: 0,
            base_timestamp: time,
            max_timestamp: time,
            producer_id: self.producer.0,
            producer_epoch: self.epoch,
            base_sequence: -1,
            record_count: 1,
        };
        header.encode(&record)
    }

    /// The marker in a whole batch; none if it is another one.
    pub fn of(header: &BatchHeader, batch: &[u8]) -> Option<Marker> {
        if !header.is_control() || !header.is_transactional() {
            return None;
        }
        let record = batch.get(BATCH_HEADER_LENGTH..)?;
        let is_commit = match *record.get(KIND)? {
            ABORT => false,
            COMMIT => true,
            _ => return None,
        };
        let coordinator_epoch = i32::from_be_bytes(record.get(COORDINATOR_EPOCH)?.try_into().ok()?);
        Some(Marker {
            producer: ProducerId(header.producer_id),
            epoch: header.producer_epoch,
            is_commit,
            coordinator_epoch,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_round_trips_and_other_batches_are_not_markers() {
        for is_commit in [false, true] {
            let marker = Marker { producer: ProducerId(70_000), epoch: 3, is_commit, coordinator_epoch: 0x0102_0304 };
            let batch = marker.encode(Timestamp(5));
            let header = BatchHeader::verify(&batch).unwrap();
            assert_eq!(Marker::of(&header, &batch), Some(marker));
            assert_eq!((header.stamp(), header.max_timestamp), (None, Timestamp(5)));
            let plain = BatchHeader { attributes: 0, ..header };
            assert_eq!(Marker::of(&plain, &batch), None);
            assert_eq!(Marker::of(&header, &batch[..BATCH_HEADER_LENGTH + 9]), None);
        }
    }
}
