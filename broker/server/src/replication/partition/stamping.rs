//! What a leader writes into a producer's batches before it appends them.

use bytes::BytesMut;
use model::{
    BATCH_HEADER_LENGTH, BatchError, BatchHeader, Bug, LeaderEpoch, Offset, Planted, Timestamp, batch_checksum,
    patch_append_time, patch_batch,
};

/// Copies `records` and writes offsets from `base`, the leader epoch and any append time into each batch.
pub(super) fn assign_offsets(
    records: &[u8],
    base: Offset,
    epoch: LeaderEpoch,
    append_time: Option<Timestamp>,
) -> Result<BytesMut, BatchError> {
    let mut stamped = BytesMut::from(records);
    let (mut position, mut next) = (0, base);
    while position < stamped.len() {
        let header = BatchHeader::parse(&stamped[position..])?;
        if let Some(time) = append_time {
            // The checksum covers the timestamp, and must not be recomputed over damaged bytes.
            BatchHeader::verify(&stamped[position..])?;
            patch_append_time(&mut stamped[position..position + header.size], time);
        }
        patch_batch(&mut stamped[position..], next, epoch);
        next = next.plus(i64::from(header.last_offset_delta) + 1);
        position += header.size;
    }
    Ok(stamped)
}

/// The planted fault that invariants about records' content are shown to catch.
pub(super) fn alter_if_planted(planted: Planted, stamped: &mut [u8]) {
    let length = stamped.len();
    if planted.has(Bug::AlterRecord) && BATCH_HEADER_LENGTH + 2 < length {
        // The last byte counts a record's headers; the one before it ends its value.
        stamped[length - 2] ^= 1;
        let crc = batch_checksum(stamped);
        stamped[17..21].copy_from_slice(&crc.to_be_bytes());
    }
}
