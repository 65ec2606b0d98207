//! Validates a producer's batches before they are appended, and recompresses them if the topic requires it.

use bytes::{Bytes, BytesMut};
use model::{BatchError, BatchHeader, KeySent, ProducerStamp, batch_checksum, batches, patch_max_timestamp};
use protocol::ErrorCode;
use protocol::records::{
    Compression, DecodeError, DecompressError, batch_records, check_records, each_key, recompress,
};

use super::{Refused, times};
use crate::topic_settings::TopicSettings;

/// Checks the batch headers, and returns the stamp of an idempotent producer's batch. The records are not decoded.
pub(super) fn validate(records: &[u8], batch_bytes_max: usize) -> Result<Option<ProducerStamp>, Refused> {
    let mut stamp = None;
    if records.is_empty() {
        return Err(Refused::new(ErrorCode::InvalidRecord, "the request has no record batch for this partition"));
    }
    // The log verifies the checksums when it appends the batches.
    for item in batches(records) {
        let (header, batch) = item.map_err(corrupt)?;
        if batch_bytes_max < header.size {
            let message = format!(
                "the record batch has {} bytes, which exceeds max.message.bytes ({batch_bytes_max})",
                header.size
            );
            return Err(Refused::new(ErrorCode::MessageTooLarge, message));
        }
        if Compression::from_number(header.compression()).is_none() {
            let message = format!("unknown compression type {}", header.compression());
            return Err(Refused::new(ErrorCode::UnsupportedCompressionType, message));
        }
        if header.record_count == 0 || !header.has_all_records() {
            return Err(Refused::new(
                ErrorCode::InvalidRecord,
                "a record batch must have at least one record, and consecutive offsets",
            ));
        }
        if header.has_log_append_time() {
            return Err(Refused::new(
                ErrorCode::InvalidTimestamp,
                "a producer must not set the timestamp type to LogAppendTime",
            ));
        }
        if header.has_delete_horizon() {
            return Err(Refused::new(
                ErrorCode::InvalidRecord,
                "a producer must not set the delete horizon of a batch",
            ));
        }
        if header.is_control() {
            return Err(Refused::new(ErrorCode::InvalidRecord, "Clients are not allowed to write control records"));
        }
        if header.is_transactional() && header.producer_id < 0 {
            return Err(Refused::new(ErrorCode::InvalidRecord, "a transactional batch must have a producer id"));
        }
        if 0 <= header.producer_id {
            stamp = Some(producer_stamp(&header, batch.len() == records.len())?);
        }
    }
    Ok(stamp)
}

/// Checks that compressed batches can be decompressed, and recompresses those whose codec differs from the topic's
/// `compression.type`. Other batches are not decoded, except to check timestamps that the producer set. `on_rewrite`
/// gets the old and new checksum of each batch that is rewritten.
pub(super) fn pack(
    records: Bytes,
    settings: TopicSettings,
    times: Option<times::Limits>,
    on_rewrite: impl Fn(u32, u32),
) -> Result<Bytes, Refused> {
    let is_plain = |header: &BatchHeader| header.compression() == Compression::None as i16;
    let target =
        |header: &BatchHeader| settings.recompression.filter(|target| target.codec as i16 != header.compression());
    let (mut rest, mut accepted, mut has_changed) = (records.clone(), Vec::with_capacity(1), false);
    while !rest.is_empty() {
        let header = BatchHeader::parse(&rest).map_err(corrupt)?;
        let mut batch = rest.split_to(header.size);
        let (target, mut read) = (target(&header), None);
        if target.is_some() || !is_plain(&header) {
            // Damage in transit is reported as CORRUPT_MESSAGE, so that the producer may retry.
            BatchHeader::verify(&batch).map_err(corrupt)?;
            read = Some(check_records(&header, &batch).map_err(undecodable)?);
        }
        let latest = times.as_ref().map_or(Ok(None), |times| times.check(&header, &batch, read))?;
        if let Some(target) = target {
            batch = recompress(&header, &batch, target).map_err(undecodable)?;
            model::reached!("a leader packed a batch as its topic wants it");
        }
        if let Some(latest) = latest {
            // Verify first, or damaged bytes would get a valid checksum.
            BatchHeader::verify(&batch).map_err(corrupt)?;
            let mut patched = BytesMut::from(&batch[..]);
            patch_max_timestamp(&mut patched, latest);
            batch = patched.freeze();
        }
        if target.is_some() || latest.is_some() {
            on_rewrite(header.crc, batch_checksum(&batch));
            has_changed = true;
        }
        if settings.batch_bytes_max < batch.len() {
            let (size, size_max) = (batch.len(), settings.batch_bytes_max);
            let message = format!(
                "with the topic's compression.type the batch has {size} bytes, which exceeds \
                 max.message.bytes ({size_max})"
            );
            return Err(Refused::new(ErrorCode::MessageTooLarge, message));
        }
        accepted.push(batch);
    }
    Ok(if has_changed { accepted.concat().into() } else { records })
}

fn corrupt(error: BatchError) -> Refused {
    Refused::new(ErrorCode::CorruptMessage, format!("record batch rejected: {error}"))
}

/// A batch that decompresses to too many bytes may succeed when it is split. Other decoding errors are permanent.
fn undecodable(error: DecodeError) -> Refused {
    let code = match error {
        DecodeError::Decompress(DecompressError::Bomb { .. }) => ErrorCode::MessageTooLarge,
        _ => ErrorCode::InvalidRecord,
    };
    Refused::new(code, format!("record batch rejected: {error}"))
}

/// An idempotent producer may send only one batch per partition: of several, only some might be duplicates.
fn producer_stamp(header: &BatchHeader, is_alone: bool) -> Result<ProducerStamp, Refused> {
    let stamp = header.stamp().filter(|stamp| 0 <= stamp.epoch);
    let Some(stamp) = stamp else {
        return Err(Refused::new(
            ErrorCode::InvalidRecord,
            "a batch with a producer id must have a producer epoch and a sequence number",
        ));
    };
    if !is_alone {
        return Err(Refused::new(
            ErrorCode::InvalidRecord,
            "an idempotent producer must send only one batch per partition in a request",
        ));
    }
    Ok(stamp)
}

/// The keys of all records. In a compacted topic, every record must have one.
pub(super) fn keys_of(records: &Bytes) -> Result<Vec<KeySent>, Refused> {
    let mut keys = Vec::new();
    let mut rest = records.clone();
    while !rest.is_empty() {
        let header = BatchHeader::verify(&rest).map_err(corrupt)?;
        let (batch, mut lacks_key) = (rest.split_to(header.size), false);
        let mut take = |key: Option<&[u8]>, is_tombstone| match key {
            Some(key) => keys.push(KeySent::new(key, is_tombstone)),
            None => lacks_key = true,
        };
        if header.compression() == Compression::None as i16 {
            let mut decoded = Vec::new();
            batch_records(&header, batch, &mut decoded).map_err(undecodable)?;
            decoded.iter().for_each(|stored| take(stored.record.key.as_deref(), stored.record.value.is_none()));
        } else {
            // Streamed, because a decompressed batch can be thousands of times its size.
            each_key(&header, &batch, take).map_err(undecodable)?;
        }
        if lacks_key {
            let message = "Compacted topic cannot accept message without key; set the key";
            return Err(Refused::new(ErrorCode::InvalidRecord, message));
        }
    }
    Ok(keys)
}
