//! Parses the records of a batch in place: their bytes, deltas and keys, and whether they have a value.

use bytes::Bytes;
use compression::{Compression, STORED_BYTES_MAX};
use model::{BATCH_HEADER_LENGTH, BatchHeader, varint};

/// One record. Numbers are relative to the batch's base.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RawRecord<'a> {
    /// The whole record, including its length prefix.
    pub(crate) bytes: &'a [u8],
    pub(crate) attributes: u8,
    pub(crate) timestamp_delta: i64,
    pub(crate) offset_delta: i64,
    pub(crate) key: Option<&'a [u8]>,
    /// False for a tombstone.
    pub(crate) has_value: bool,
    /// From the offset delta on.
    after_timestamp: &'a [u8],
}

/// The records of a batch, decompressed.
///
/// # Errors
/// Why decompression failed.
pub(crate) fn plain_records(header: &BatchHeader, batch: &[u8]) -> Result<Bytes, String> {
    let number = header.compression();
    let codec = Compression::from_number(number).ok_or_else(|| format!("unknown compression type {number}"))?;
    let records = Bytes::copy_from_slice(&batch[BATCH_HEADER_LENGTH..]);
    compression::decompress(codec, records, STORED_BYTES_MAX).map_err(|error| error.to_string())
}

/// Iterates over the records in `plain`. A malformed record yields `None` and ends the iteration.
pub(crate) fn records(plain: &[u8]) -> impl Iterator<Item = Option<RawRecord<'_>>> {
    let mut rest = plain;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let record = take_record(&mut rest);
        if record.is_none() {
            rest = &[];
        }
        Some(record)
    })
}

fn take_record<'a>(rest: &mut &'a [u8]) -> Option<RawRecord<'a>> {
    let from = *rest;
    let length = usize::try_from(varint::take(rest)?).ok()?;
    let (mut body, after) = rest.split_at_checked(length)?;
    *rest = after;
    let (&attributes, after_attributes) = body.split_first()?;
    body = after_attributes;
    let timestamp_delta = varint::take(&mut body)?;
    let after_timestamp = body;
    let offset_delta = varint::take(&mut body)?;
    let key = sized(&mut body)?;
    let has_value = sized(&mut body)?.is_some();
    let bytes = &from[..from.len() - after.len()];
    Some(RawRecord { bytes, attributes, timestamp_delta, offset_delta, key, has_value, after_timestamp })
}

impl RawRecord<'_> {
    /// Appends the same record with another timestamp to `out`.
    pub(crate) fn put_at(&self, timestamp_delta: i64, out: &mut Vec<u8>) {
        let mut delta = Vec::with_capacity(10);
        varint::put(&mut delta, timestamp_delta);
        varint::put(out, (1 + delta.len() + self.after_timestamp.len()) as i64);
        out.push(self.attributes);
        out.extend(&delta);
        out.extend(self.after_timestamp);
    }
}

/// Length-prefixed bytes; `Some(None)` if they are null.
fn sized<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let length = varint::take(bytes)?;
    let Ok(length) = usize::try_from(length) else { return (length == -1).then_some(None) };
    let (sized, after) = bytes.split_at_checked(length)?;
    *bytes = after;
    Some(Some(sized))
}
