//! The checks of a Produce request that need no partition: where its batches begin and end, and whose they are.

use bytes::Bytes;
use model::BatchHeader;
use protocol::ErrorCode;
use protocol::messages::ProduceRequest;
use protocol::records::Compression;

use super::Refused;

/// The base offset and the length, which every message format begins with.
const LOG_OVERHEAD: usize = 12;
/// The length of the smallest message of any format.
const LENGTH_MIN: usize = 14;
const MAGIC_POSITION: usize = 16;
const MAGIC: u8 = 2;
/// The low byte of the attributes.
const CODEC_POSITION: usize = 22;
const CODEC_MASK: u8 = 0b111;
/// First version that may use zstd (KIP-110).
const ZSTD_SINCE: i16 = 7;

/// Finds the errors that fail all partitions of a request.
pub(super) fn check_request(request: &ProduceRequest) -> Result<(), Refused> {
    let mut producer = None;
    for records in request.topic_data.iter().flat_map(|topic| &topic.partition_data).flat_map(|data| &data.records) {
        let header = first_size(records)?.and_then(|_| BatchHeader::parse(records).ok());
        let Some(header) = header.filter(BatchHeader::is_transactional) else { continue };
        if request.transactional_id.is_none() {
            let message = "the request has a transactional batch but no transactional id";
            return Err(Refused::new(ErrorCode::TransactionalIdAuthorizationFailed, message));
        }
        let own = (header.producer_id, header.producer_epoch);
        if 0 <= header.producer_id && *producer.get_or_insert(own) != own {
            let message = "the transactional batches of a request must have one producer id and epoch";
            return Err(Refused::new(ErrorCode::InvalidProducerIdMapping, message));
        }
    }
    Ok(())
}

/// The one batch of a partition. As in Kafka, an incomplete batch behind it is ignored.
pub(super) fn only_batch(mut records: Bytes, version: i16) -> Result<Bytes, Refused> {
    let invalid = |message| Refused::new(ErrorCode::InvalidRecord, message);
    let size = first_size(&records)?.ok_or_else(|| invalid("the request has no complete batch for this partition"))?;
    let batch = records.split_to(size);
    if batch[MAGIC_POSITION] != MAGIC {
        return Err(invalid("only record batches with magic 2 are supported"));
    }
    // Kafka checks this before the rest of the header.
    let codec = batch.get(CODEC_POSITION).map(|attributes| attributes & CODEC_MASK);
    if version < ZSTD_SINCE && codec == Some(Compression::Zstd as u8) {
        return Err(Refused::new(ErrorCode::UnsupportedCompressionType, "zstd needs version 7 of Produce or later"));
    }
    if first_size(&records)?.is_some() {
        return Err(invalid("a request must have only one record batch per partition"));
    }
    Ok(batch)
}

/// The size of the first batch, of any message format; `None` if it is incomplete.
fn first_size(records: &[u8]) -> Result<Option<usize>, Refused> {
    let Some(&[.., a, b, c, d]) = records.first_chunk::<LOG_OVERHEAD>() else { return Ok(None) };
    let corrupt = |message| Refused::new(ErrorCode::CorruptMessage, message);
    let length = usize::try_from(i32::from_be_bytes([a, b, c, d])).ok().filter(|length| LENGTH_MIN <= *length);
    let size = LOG_OVERHEAD + length.ok_or_else(|| corrupt("a record batch has an invalid length"))?;
    if records.get(MAGIC_POSITION).is_some_and(|magic| MAGIC < *magic) {
        return Err(corrupt("a record batch has an unknown magic"));
    }
    Ok((size <= records.len()).then_some(size))
}
