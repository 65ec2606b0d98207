//! Validates the records of a producer's batch in one pass, without keeping their values in memory.

use std::io::{BufRead, BufReader};

use bytes::Bytes;
use compression::{Compression, DECOMPRESSED_BYTES_MAX, DecompressError};
use model::{BATCH_HEADER_LENGTH, BatchHeader, Timestamp};

use super::decode::{DecodeError, codec_of};
use super::times::Times;

/// What a leader needs to know of one record.
#[derive(Clone, Copy, Debug)]
pub struct RecordSummary<'a> {
    /// Its position in the batch, from zero.
    pub index: i32,
    /// Equal to `index` unless the producer is faulty.
    pub offset_delta: i32,
    pub timestamp: Timestamp,
    pub key: Option<&'a [u8]>,
    pub has_value: bool,
}

/// Checks that a batch holds exactly as many well-formed records as its header says, and calls `visit` with each. The
/// caller verifies the checksum: see [`BatchHeader::verify`].
///
/// # Errors
/// If the records cannot be decompressed within `bytes_max`, or one of them is malformed.
pub fn walk_records(
    header: &BatchHeader,
    batch: &Bytes,
    bytes_max: usize,
    mut visit: impl FnMut(RecordSummary<'_>),
) -> Result<(), DecodeError> {
    walk_sized_records(header, batch, bytes_max, |record, _| visit(record))
}

/// As [`walk_records`]. `visit` also gets the decompressed size of each record, without its length prefix.
///
/// # Errors
/// As for [`walk_records`].
pub fn walk_sized_records(
    header: &BatchHeader,
    batch: &Bytes,
    bytes_max: usize,
    visit: impl FnMut(RecordSummary<'_>, usize),
) -> Result<(), DecodeError> {
    if header.record_count < 1 || !header.has_all_records() {
        return Err(DecodeError::Record("the record count does not match the batch's offset range"));
    }
    match codec_of(header)? {
        Compression::None => Walk::new(&batch[BATCH_HEADER_LENGTH..], usize::MAX).records(header, visit),
        codec => {
            // One byte more, to tell records that end at the limit from those that exceed it.
            let stream = compression::plain(codec, batch.slice(BATCH_HEADER_LENGTH..), bytes_max.saturating_add(1))?;
            Walk::new(BufReader::new(stream), bytes_max).records(header, visit)
        }
    }
}

/// [`walk_records`] with the default limit, for a batch whose offsets must be consecutive. Returns its timestamps.
///
/// # Errors
/// As for [`walk_records`], and if an offset delta differs from its record's position.
pub fn check_records(header: &BatchHeader, batch: &Bytes) -> Result<Times, DecodeError> {
    let (mut times, mut is_consecutive) = (Times::NONE, true);
    walk_records(header, batch, DECOMPRESSED_BYTES_MAX, |record| {
        times.note(record.timestamp);
        is_consecutive &= record.offset_delta == record.index;
    })?;
    if is_consecutive { Ok(times) } else { Err(DecodeError::Record("offset deltas are not consecutive")) }
}

/// [`walk_records`] with the default limit. `take` gets each key, and whether its record is a tombstone.
///
/// # Errors
/// As for [`walk_records`].
pub fn each_key(
    header: &BatchHeader,
    batch: &Bytes,
    mut take: impl FnMut(Option<&[u8]>, bool),
) -> Result<(), DecodeError> {
    walk_records(header, batch, DECOMPRESSED_BYTES_MAX, |record| take(record.key, !record.has_value))
}

/// The decompressed records of a batch.
struct Walk<R> {
    stream: R,
    position: usize,
    bytes_max: usize,
}

impl<R: BufRead> Walk<R> {
    fn new(stream: R, bytes_max: usize) -> Walk<R> {
        Walk { stream, position: 0, bytes_max }
    }

    fn records(
        mut self,
        header: &BatchHeader,
        mut visit: impl FnMut(RecordSummary<'_>, usize),
    ) -> Result<(), DecodeError> {
        let mut key = Vec::new();
        for index in 0..header.record_count {
            let length = self.length()?.ok_or(DecodeError::Record("null record length"))?;
            let end = self.position.saturating_add(length);
            if self.bytes_max < end {
                return Err(DecompressError::Bomb { max: self.bytes_max }.into());
            }
            let _attributes = self.byte()?;
            let timestamp = Timestamp(header.base_timestamp.0.wrapping_add(self.varint(u64::BITS)?));
            let offset_delta = self.varint(u32::BITS)? as i32;
            key.clear();
            let has_key = self.field(end, |part| key.extend_from_slice(part))?;
            let has_value = self.field(end, |_| {})?;
            self.headers(end)?;
            if self.position != end {
                return Err(DecodeError::Record("the record length does not match its contents"));
            }
            visit(RecordSummary { index, offset_delta, timestamp, key: has_key.then_some(&key), has_value }, length);
        }
        if self.available()?.is_empty() {
            Ok(())
        } else {
            Err(DecodeError::Record("trailing bytes after the last record"))
        }
    }

    fn headers(&mut self, end: usize) -> Result<(), DecodeError> {
        for _ in 0..self.length()?.ok_or(DecodeError::Record("negative header count"))? {
            if !self.field(end, |_| {})? {
                return Err(DecodeError::Record("null header key"));
            }
            self.field(end, |_| {})?;
        }
        Ok(())
    }

    /// Passes the bytes of a length-prefixed field to `take`, in parts. False if the field is null.
    fn field(&mut self, record_end: usize, mut take: impl FnMut(&[u8])) -> Result<bool, DecodeError> {
        let Some(mut rest) = self.length()? else { return Ok(false) };
        if record_end < self.position.saturating_add(rest) {
            return Err(DecodeError::Record("a length exceeds the remaining bytes"));
        }
        while 0 < rest {
            let available = self.available()?;
            let count = rest.min(available.len());
            if count == 0 {
                return Err(TRUNCATED);
            }
            take(&available[..count]);
            self.consume(count);
            rest -= count;
        }
        Ok(true)
    }

    /// `None` for -1.
    fn length(&mut self) -> Result<Option<usize>, DecodeError> {
        match self.varint(u32::BITS)? {
            -1 => Ok(None),
            length => usize::try_from(length).map(Some).map_err(|_| DecodeError::Record("negative length")),
        }
    }

    /// A zigzag varint of at most `bits`. The Java client refuses a longer encoding, even of a small number.
    fn varint(&mut self, bits: u32) -> Result<i64, DecodeError> {
        let (mut zigzag, mut shift) = (0_u64, 0);
        loop {
            let byte = self.byte()?;
            if bits < shift + 7 && byte >> (bits - shift) != 0 {
                return Err(DecodeError::Record("a varint is too long"));
            }
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
            shift += 7;
        }
    }

    fn byte(&mut self) -> Result<u8, DecodeError> {
        let Some(&byte) = self.available()?.first() else { return Err(TRUNCATED) };
        self.consume(1);
        Ok(byte)
    }

    fn available(&mut self) -> Result<&[u8], DecodeError> {
        self.stream.fill_buf().map_err(|error| DecompressError::Codec(error.to_string()).into())
    }

    fn consume(&mut self, count: usize) {
        self.stream.consume(count);
        self.position += count;
    }
}

const TRUNCATED: DecodeError = DecodeError::Record("the batch ends before its last record does");
