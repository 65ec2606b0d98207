//! Validates a producer's batch against its topic's settings, and rewrites it where necessary. The checks are in
//! Kafka's order, so that a batch with several faults gets the same error.

use bytes::Bytes;
use model::{BATCH_HEADER_LENGTH, BatchError, BatchHeader, KeySent, Timestamp, batch_checksum};
use protocol::ErrorCode;
use protocol::limits::DECOMPRESSED_BYTES_MAX;
use protocol::records::{
    Compression, DecodeError, DecompressError, Level, Recompression, RecordSummary, rebuild, walk_sized_records,
};

use super::Refused;
use super::record_checks::RecordChecks;
use crate::topic_settings::TopicSettings;

/// An attribute that only compaction may set, or tombstones would be removed too early.
const DELETE_HORIZON: i16 = 1 << 6;

/// Kafka allows no smaller `segment.bytes`. This broker does, and lets a batch exceed such a segment.
const KAFKA_SEGMENT_BYTES_MIN: u64 = 1 << 20;

/// A batch as it will be stored, except for its offsets and append time.
pub(super) struct Validated {
    /// The header as the producer sent it.
    pub(super) sent: BatchHeader,
    pub(super) batch: Bytes,
    /// The keys of its records, if the topic is compacted.
    pub(super) keys: Vec<KeySent>,
    /// The new checksum, if the batch was rewritten.
    pub(super) rewritten_crc: Option<u32>,
}

/// `batch` is one whole batch with magic 2, and `now` is the leader's clock.
pub(super) fn validate(mut batch: Bytes, settings: &TopicSettings, now: Timestamp) -> Result<Validated, Refused> {
    if !batch.starts_with(&0_i64.to_be_bytes()) {
        return Err(invalid("the base offset of a record batch must be 0"));
    }
    check_size(&batch, settings, "the record batch")?;
    let sent = verify(&batch)?;
    let codec = check_header(&sent)?;

    // What the topic accepts uncompressed, it also accepts compressed.
    let bytes_max = DECOMPRESSED_BYTES_MAX.max(settings.batch_bytes_max);
    let mut checks = RecordChecks::new(&sent, settings, now);
    let mut largest = 0;
    let visit = |record: RecordSummary<'_>, bytes: usize| {
        largest = largest.max(bytes);
        checks.visit(record);
    };
    walk_sized_records(&sent, &batch, bytes_max, visit).map_err(undecodable)?;
    if codec != Compression::None && settings.record_bytes_max < largest {
        let max = settings.record_bytes_max;
        return Err(invalid(&format!("a record has {largest} bytes, but max.decompressed.message.bytes is {max}")));
    }
    let records = checks.finish()?;
    check_producer(&sent)?;

    let target = settings.recompression.filter(|target| target.codec != codec);
    // Kafka renumbers the records wherever a codec is involved. Otherwise it stores offsets that make consumers skip.
    if !records.has_consecutive_offsets && codec == Compression::None && target.is_none() {
        return Err(invalid("the offset deltas of a batch's records must count from 0"));
    }
    let must_rebuild = target.is_some() || !records.has_consecutive_offsets;
    let max_timestamp = if settings.stamps_append_time { sent.max_timestamp } else { records.max_timestamp };
    let header = BatchHeader { attributes: sent.attributes & !DELETE_HORIZON, max_timestamp, ..sent };
    if header != sent {
        batch = header.encode(&batch[BATCH_HEADER_LENGTH..]).into();
    }
    if must_rebuild {
        let target = target.unwrap_or(Recompression { codec, level: Level::Usual });
        batch = rebuild(&header, &batch, target, bytes_max).map_err(undecodable)?;
        model::reached!("a leader packed a batch as its topic wants it");
        check_size(&batch, settings, "with the topic's compression.type the batch")?;
    }
    let segment_bytes = settings.log.segment_bytes;
    if segment_bytes.max(KAFKA_SEGMENT_BYTES_MIN) < batch.len() as u64 {
        let message = format!("the batch has {} bytes, which exceeds segment.bytes ({segment_bytes})", batch.len());
        return Err(Refused::new(ErrorCode::RecordListTooLarge, message));
    }
    let rewritten_crc = (must_rebuild || header != sent).then(|| batch_checksum(&batch));
    Ok(Validated { sent, batch, keys: records.keys, rewritten_crc })
}

fn check_size(batch: &[u8], settings: &TopicSettings, subject: &str) -> Result<(), Refused> {
    let (size, size_max) = (batch.len(), settings.batch_bytes_max);
    if size_max < size {
        let message = format!("{subject} has {size} bytes, which exceeds max.message.bytes ({size_max})");
        return Err(Refused::new(ErrorCode::MessageTooLarge, message));
    }
    Ok(())
}

/// Damage in transit is CORRUPT_MESSAGE, after which the producer retries. A wrong count under a valid checksum is not.
fn verify(batch: &[u8]) -> Result<BatchHeader, Refused> {
    BatchHeader::verify(batch).map_err(|error| {
        let is_intact = || batch[17..21] == batch_checksum(batch).to_be_bytes();
        let is_invalid = matches!(error, BatchError::Count { .. }) && is_intact();
        let code = if is_invalid { ErrorCode::InvalidRecord } else { ErrorCode::CorruptMessage };
        Refused::new(code, format!("record batch rejected: {error}"))
    })
}

/// Returns the batch's codec.
fn check_header(header: &BatchHeader) -> Result<Compression, Refused> {
    let Some(codec) = Compression::from_number(header.compression()) else {
        let message = format!("unknown compression type {}", header.compression());
        return Err(Refused::new(ErrorCode::UnsupportedCompressionType, message));
    };
    if header.is_control() {
        return Err(invalid("clients cannot write control records"));
    }
    if 0 <= header.producer_id && header.base_sequence < 0 {
        return Err(invalid("a batch with a producer id must have a sequence number"));
    }
    Ok(codec)
}

/// Kafka accepts these batches, so its own checks come first.
fn check_producer(header: &BatchHeader) -> Result<(), Refused> {
    if header.is_transactional() && header.producer_id < 0 {
        return Err(invalid("a transactional batch must have a producer id"));
    }
    if 0 <= header.producer_id && header.producer_epoch < 0 {
        return Err(invalid("a batch with a producer id must have a producer epoch"));
    }
    Ok(())
}

fn invalid(message: &str) -> Refused {
    Refused::new(ErrorCode::InvalidRecord, message)
}

/// A batch that decompresses to too many bytes may succeed when it is split. Other decoding errors are permanent.
fn undecodable(error: DecodeError) -> Refused {
    match error {
        DecodeError::Decompress(DecompressError::Bomb { .. }) => {
            let message = format!("record batch rejected: {error}; send smaller batches, or raise max.message.bytes");
            Refused::new(ErrorCode::MessageTooLarge, message)
        }
        _ => invalid(&format!("record batch rejected: {error}")),
    }
}

#[cfg(test)]
mod tests;
