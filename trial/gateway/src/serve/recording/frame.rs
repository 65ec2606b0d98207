//! The records of a recording and of stored disks.
//!
//! ```text
//! kind u8, long u64, short u32, length u32, checksum of these u32, checksum of the bytes u32, bytes
//! ```
//! Numbers are little-endian; checksums are the low half of XXH3. The head has its own checksum, so a damaged length is
//! not taken for the end of the file.

use std::io::{self, Write};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

const HEAD_BYTES: usize = 17;
const SUM_BYTES: usize = 4;

/// What a record needs besides its bytes.
pub(crate) const OVERHEAD: u64 = (HEAD_BYTES + 2 * SUM_BYTES) as u64;

/// One record. Its kind says what the two numbers mean.
pub(crate) struct Frame {
    pub(crate) kind: u8,
    pub(crate) long: u64,
    pub(crate) short: u32,
    pub(crate) bytes: Bytes,
}

pub(crate) enum Next {
    Frame(Frame),
    Damage,
}

/// Returns the number of bytes written.
pub(crate) fn write(out: &mut impl Write, kind: u8, long: u64, short: u32, bytes: &[u8]) -> io::Result<u64> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    let head = [&[kind][..], &long.to_le_bytes(), &short.to_le_bytes(), &length.to_le_bytes()].concat();
    [&head[..], &sum(&head), &sum(bytes), bytes].iter().try_for_each(|part| out.write_all(part))?;
    Ok(OVERHEAD + u64::from(length))
}

/// The next record; none at the end, or where the file was cut short.
pub(crate) fn read(content: &mut Bytes) -> Option<Next> {
    read_with(content, SUM_BYTES)
}

/// The same for recordings of format 1.
pub(crate) fn read_without_sums(content: &mut Bytes) -> Option<Next> {
    read_with(content, 0)
}

fn read_with(content: &mut Bytes, sum_bytes: usize) -> Option<Next> {
    let start = HEAD_BYTES + 2 * sum_bytes;
    let (head, sums) = content.get(..start)?.split_at(HEAD_BYTES);
    let (of_head, of_bytes) = sums.split_at(sum_bytes);
    if !sum(head).starts_with(of_head) {
        return Some(Next::Damage);
    }
    let (kind, long) = (head[0], u64::from_le_bytes(head[1..9].try_into().ok()?));
    let short = u32::from_le_bytes(head[9..13].try_into().ok()?);
    let end = start + u32::from_le_bytes(head[13..17].try_into().ok()?) as usize;
    if !sum(content.get(start..end)?).starts_with(of_bytes) {
        return Some(Next::Damage);
    }
    Some(Next::Frame(Frame { kind, long, short, bytes: content.split_to(end).slice(start..) }))
}

fn sum(bytes: &[u8]) -> [u8; SUM_BYTES] {
    (xxh3_64(bytes) as u32).to_le_bytes()
}
