//! Rewrites a producer's batch on its leader: with another codec, or with corrected offsets.

use bytes::{Buf, Bytes};
use compression::{Compression, DECOMPRESSED_BYTES_MAX, Level};
use model::{BATCH_HEADER_LENGTH, BatchHeader};

use super::decode::{DecodeError, codec_of};
use super::encode::seal;
use super::varint;

/// The position of a header's attributes, whose lowest three bits are the codec.
const ATTRIBUTES: std::ops::Range<usize> = 21..23;
const CODEC_MASK: i16 = 0b111;

/// How a topic's batches are compressed (`compression.type` and its level).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recompression {
    pub codec: Compression,
    pub level: Level,
}

/// The same records with another codec, and a new checksum. The caller verifies that of `batch`.
///
/// # Errors
/// If the records cannot be decompressed within [`DECOMPRESSED_BYTES_MAX`].
pub fn recompress(header: &BatchHeader, batch: &Bytes, to: Recompression) -> Result<Bytes, DecodeError> {
    let plain = compression::decompress(codec_of(header)?, batch.slice(BATCH_HEADER_LENGTH..), DECOMPRESSED_BYTES_MAX)?;
    Ok(with_records(batch, &plain, to))
}

/// Like [`recompress`], and also numbers the records from zero, whatever offset deltas their producer wrote.
///
/// # Errors
/// If the records cannot be decompressed within `bytes_max`, or one is malformed.
pub fn rebuild(header: &BatchHeader, batch: &Bytes, to: Recompression, bytes_max: usize) -> Result<Bytes, DecodeError> {
    let mut plain = compression::decompress(codec_of(header)?, batch.slice(BATCH_HEADER_LENGTH..), bytes_max)?;
    let mut numbered = Vec::with_capacity(plain.len());
    for index in 0..i64::from(header.record_count) {
        let mut record = varint::take_bytes(&mut plain)?.ok_or(DecodeError::Record("null record length"))?;
        let attributes = record.try_get_u8().map_err(|_| DecodeError::Record("empty record"))?;
        let (timestamp_delta, _offset_delta) = (varint::take(&mut record)?, varint::take(&mut record)?);
        varint::put(&mut numbered, (1 + varint::size(timestamp_delta) + varint::size(index) + record.len()) as i64);
        numbered.push(attributes);
        varint::put(&mut numbered, timestamp_delta);
        varint::put(&mut numbered, index);
        numbered.extend_from_slice(&record);
    }
    drop(plain);
    Ok(with_records(batch, &numbered, to))
}

fn with_records(batch: &Bytes, plain: &[u8], to: Recompression) -> Bytes {
    let mut out = batch[..BATCH_HEADER_LENGTH].to_vec();
    let attributes = batch.slice(ATTRIBUTES).get_i16() & !CODEC_MASK | to.codec as i16;
    out[ATTRIBUTES].copy_from_slice(&attributes.to_be_bytes());
    compression::compress(to.codec, to.level, plain, &mut out);
    seal(&mut out);
    out.into()
}
