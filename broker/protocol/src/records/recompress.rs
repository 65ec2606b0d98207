//! What a leader does with a producer's batch without looking at its records: proves that it can be read, and compresses it otherwise.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Take};

use bytes::{Buf, Bytes};
use compression::{Compression, DECOMPRESSED_BYTES_MAX, DecompressError, Level};
use model::{BATCH_HEADER_LENGTH, BatchHeader};

use super::decode::DecodeError;
use super::encode::seal;
use super::times::Times;

/// Where a header has its attributes, of which the lowest three bits are the codec.
const ATTRIBUTES: std::ops::Range<usize> = 21..23;
const CODEC_MASK: i16 = 0b111;

/// How a topic's batches are compressed (`compression.type` and its level).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recompression {
    pub codec: Compression,
    pub level: Level,
}

/// Proves that a batch of a producer holds as many whole records as its header says, counted from zero, and nothing else: whoever
/// fetches it can read it; and gives the times that they say. However much that is, no more than a window of it is in memory at a time.
/// The checksum is the caller's business: see [`BatchHeader::verify`].
///
/// # Errors
/// If the records cannot be decompressed within the limit, or one of them is malformed.
pub fn check_records(header: &BatchHeader, batch: &Bytes) -> Result<Times, DecodeError> {
    let stream = compression::plain(codec_of(header)?, batch.slice(BATCH_HEADER_LENGTH..), DECOMPRESSED_BYTES_MAX)?;
    if header.record_count < 1 || header.record_count != header.last_offset_delta.wrapping_add(1) {
        return Err(DecodeError::Record("the record count does not match the batch's offset range"));
    }
    let mut plain = Plain { stream: BufReader::new(stream), read: 0 };
    let mut times = Times::NONE;
    for index in 0..header.record_count {
        times.note(header, plain.record(index, &mut io::sink())?.timestamp_delta);
    }
    plain.end()?;
    Ok(times)
}

/// Calls `take` with the key of each record of a producer's batch, and whether the record is a tombstone. Values are not kept in memory.
///
/// # Errors
/// As for [`check_records`].
pub fn each_key(
    header: &BatchHeader,
    batch: &Bytes,
    mut take: impl FnMut(Option<&[u8]>, bool),
) -> Result<(), DecodeError> {
    let stream = compression::plain(codec_of(header)?, batch.slice(BATCH_HEADER_LENGTH..), DECOMPRESSED_BYTES_MAX)?;
    let (mut plain, mut key) = (Plain { stream: BufReader::new(stream), read: 0 }, Vec::new());
    for index in 0..header.record_count {
        key.clear();
        let Passed { has_key, has_value, .. } = plain.record(index, &mut key)?;
        take(has_key.then_some(key.as_slice()), !has_value);
    }
    plain.end()
}

/// The same records, compressed otherwise, with everything else as it was. The checksum is made new; that of `batch` is the caller's
/// business, as in [`check_records`].
///
/// # Errors
/// If the records cannot be decompressed within the limit.
pub fn recompress(header: &BatchHeader, batch: &Bytes, to: Recompression) -> Result<Bytes, DecodeError> {
    let packed = batch.slice(BATCH_HEADER_LENGTH..);
    let plain = compression::decompress(codec_of(header)?, packed, DECOMPRESSED_BYTES_MAX)?;
    let mut out = batch[..BATCH_HEADER_LENGTH].to_vec();
    let attributes = batch.slice(ATTRIBUTES).get_i16() & !CODEC_MASK | to.codec as i16;
    out[ATTRIBUTES].copy_from_slice(&attributes.to_be_bytes());
    compression::compress(to.codec, to.level, &plain, &mut out);
    seal(&mut out);
    Ok(out.into())
}

fn codec_of(header: &BatchHeader) -> Result<Compression, DecodeError> {
    Compression::from_number(header.compression()).ok_or(DecodeError::Compression(header.compression()))
}

/// Records as they come out of their codec.
struct Plain {
    stream: BufReader<Take<Box<dyn Read>>>,
    /// Bytes so far.
    read: u64,
}

/// A record that was passed over.
struct Passed {
    /// From the batch's base timestamp.
    timestamp_delta: i64,
    has_key: bool,
    has_value: bool,
}

impl Plain {
    /// Passes over the next record, and writes its key to `key`.
    fn record(&mut self, index: i32, key: &mut impl io::Write) -> Result<Passed, DecodeError> {
        let length = self.length()?.ok_or(DecodeError::Record("null record length"))?;
        let end = self.read + length;
        if self.byte()? != 0 {
            return Err(DecodeError::Record("reserved attribute bits are set"));
        }
        let timestamp_delta = self.number()?;
        if self.number()? != i64::from(index) {
            return Err(DecodeError::Record("offset deltas are not consecutive"));
        }
        let (has_key, has_value) = (self.field_to(end, key)?.is_some(), self.field(end)?.is_some());
        let headers = self.number()?;
        if headers < 0 {
            return Err(DecodeError::Record("negative header count"));
        }
        for _ in 0..headers {
            self.field(end)?.ok_or(DecodeError::Record("null header key"))?;
            self.field(end)?;
        }
        if self.read == end {
            Ok(Passed { timestamp_delta, has_key, has_value })
        } else {
            Err(DecodeError::Record("the record length does not match its contents"))
        }
    }

    /// Passes over bytes with their length in front, which end before `end`. None is allowed.
    fn field(&mut self, end: u64) -> Result<Option<()>, DecodeError> {
        self.field_to(end, &mut io::sink())
    }

    fn field_to(&mut self, end: u64, out: &mut impl io::Write) -> Result<Option<()>, DecodeError> {
        let Some(length) = self.length()? else { return Ok(None) };
        if end < self.read.saturating_add(length) {
            return Err(DecodeError::Record("a length exceeds the remaining bytes"));
        }
        let copied = io::copy(&mut self.stream.by_ref().take(length), out);
        match copied.map_err(|error| self.failed(&error))? {
            skipped if skipped == length => self.read += length,
            _ => return Err(self.failed(&ErrorKind::UnexpectedEof.into())),
        }
        Ok(Some(()))
    }

    /// A length; -1 is none.
    fn length(&mut self) -> Result<Option<u64>, DecodeError> {
        match self.number()? {
            -1 => Ok(None),
            length => u64::try_from(length).map(Some).map_err(|_| DecodeError::Record("negative length")),
        }
    }

    /// A zigzag varint.
    fn number(&mut self) -> Result<i64, DecodeError> {
        let mut zigzag = 0_u64;
        for index in 0..10 {
            let byte = self.byte()?;
            zigzag |= u64::from(byte & 0x7f) << (7 * index);
            if byte & 0x80 == 0 {
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
        }
        Err(DecodeError::Record("unterminated varint"))
    }

    fn byte(&mut self) -> Result<u8, DecodeError> {
        let mut byte = [0];
        self.stream.read_exact(&mut byte).map_err(|error| self.failed(&error))?;
        self.read += 1;
        Ok(byte[0])
    }

    fn end(&mut self) -> Result<(), DecodeError> {
        match self.stream.fill_buf().map(<[u8]>::is_empty) {
            Ok(true) if 0 < self.stream.get_ref().limit() => Ok(()),
            Ok(true) => Err(BOMB.into()),
            Ok(false) => Err(DecodeError::Record("trailing bytes after the last record")),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// Where nothing more comes, either the limit is reached or the records are at their end.
    fn failed(&self, error: &io::Error) -> DecodeError {
        match error.kind() {
            ErrorKind::UnexpectedEof if self.stream.get_ref().limit() == 0 => BOMB.into(),
            ErrorKind::UnexpectedEof => DecodeError::Record("the record is truncated"),
            _ => DecompressError::Codec(error.to_string()).into(),
        }
    }
}

const BOMB: DecompressError = DecompressError::Bomb { max: DECOMPRESSED_BYTES_MAX };
