//! The bytes of batches to records.

use bytes::{Buf, Bytes};
use compression::{Compression, DECOMPRESSED_BYTES_MAX, DecompressError};
use model::{BATCH_HEADER_LENGTH, BatchError, BatchHeader, Offset, Timestamp};
use thiserror::Error;

use super::{Record, RecordHeader, StoredRecord, varint};

/// Why bytes are not records.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The batch's header or checksum is invalid.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The header names this unknown codec.
    #[error("unknown compression type {0}")]
    Compression(i16),
    /// The records cannot be decompressed.
    #[error(transparent)]
    Decompress(#[from] DecompressError),
    /// A record is malformed; the text says how.
    #[error("malformed record: {0}")]
    Record(&'static str),
}

/// The records of every whole batch in `bytes`, in order; control batches are left out. A last batch that is cut short
/// ends the walk without an error, since a fetch may cut it.
///
/// # Errors
/// If a checksum is wrong, or a whole batch is malformed.
pub fn decode_batches(mut bytes: Bytes) -> Result<Vec<StoredRecord>, DecodeError> {
    let mut records = Vec::new();
    while !bytes.is_empty() {
        let header = match BatchHeader::verify(&bytes) {
            Err(BatchError::Truncated { .. }) => break,
            header => header?,
        };
        let batch = bytes.split_to(header.size);
        if !header.is_control() {
            batch_records(&header, batch, &mut records)?;
        }
    }
    Ok(records)
}

/// Appends the records of one whole batch, control records too, to `records`. Keys and values are slices of `batch`
/// where it is not compressed. The checksum is the caller's business: see [`BatchHeader::verify`].
///
/// # Errors
/// If the batch cannot be decompressed within its limit, or a record is malformed.
pub fn batch_records(header: &BatchHeader, batch: Bytes, records: &mut Vec<StoredRecord>) -> Result<(), DecodeError> {
    batch_records_within(header, batch, DECOMPRESSED_BYTES_MAX, records)
}

/// Like [`batch_records`], with `bytes_max` as the limit on the decompressed records.
///
/// # Errors
/// As for [`batch_records`].
pub fn batch_records_within(
    header: &BatchHeader,
    mut batch: Bytes,
    bytes_max: usize,
    records: &mut Vec<StoredRecord>,
) -> Result<(), DecodeError> {
    assert!(BATCH_HEADER_LENGTH <= batch.len(), "the batch header must already be parsed");
    batch.advance(BATCH_HEADER_LENGTH);
    let mut plain = compression::decompress(codec_of(header)?, batch, bytes_max)?;
    // The count comes from the wire; a record has at least seven bytes.
    records.reserve((header.record_count as usize).min(plain.len() / 7));
    for _ in 0..header.record_count {
        let record = varint::take_bytes(&mut plain)?.ok_or(DecodeError::Record("null record length"))?;
        records.push(one_record(header, record)?);
    }
    if !plain.is_empty() {
        return Err(DecodeError::Record("trailing bytes after the last record"));
    }
    Ok(())
}

pub(super) fn codec_of(header: &BatchHeader) -> Result<Compression, DecodeError> {
    Compression::from_number(header.compression()).ok_or(DecodeError::Compression(header.compression()))
}

fn one_record(header: &BatchHeader, mut bytes: Bytes) -> Result<StoredRecord, DecodeError> {
    if bytes.is_empty() {
        return Err(DecodeError::Record("empty record"));
    }
    let _attributes = bytes.get_i8();
    let timestamp_delta = varint::take(&mut bytes)?;
    let offset_delta = varint::take(&mut bytes)?;
    if !(0..=i64::from(header.last_offset_delta)).contains(&offset_delta) {
        return Err(DecodeError::Record("offset delta outside the batch's range"));
    }
    let key = varint::take_bytes(&mut bytes)?;
    let value = varint::take_bytes(&mut bytes)?;
    let headers = headers(&mut bytes)?;
    if !bytes.is_empty() {
        return Err(DecodeError::Record("trailing bytes after the headers"));
    }
    let timestamp = if header.has_log_append_time() {
        header.max_timestamp
    } else {
        Timestamp(header.base_timestamp.0.wrapping_add(timestamp_delta))
    };
    Ok(StoredRecord {
        offset: Offset(header.base_offset.0.wrapping_add(offset_delta)),
        leader_epoch: header.leader_epoch,
        record: Record { timestamp, key, value, headers },
    })
}

fn headers(bytes: &mut Bytes) -> Result<Vec<RecordHeader>, DecodeError> {
    let count = usize::try_from(varint::take(bytes)?).map_err(|_| DecodeError::Record("negative header count"))?;
    // A header has at least two bytes.
    if bytes.len() / 2 < count {
        return Err(DecodeError::Record("header count exceeds the remaining bytes"));
    }
    let mut headers = Vec::with_capacity(count);
    for _ in 0..count {
        let key = varint::take_bytes(bytes)?.ok_or(DecodeError::Record("null header key"))?;
        headers.push(RecordHeader { key, value: varint::take_bytes(bytes)? });
    }
    Ok(headers)
}
