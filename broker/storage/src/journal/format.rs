//! The journal's files, `0.frames` and `1.frames`. Numbers are big-endian, and checksums are CRC-32C.
//!
//! ```text
//! file     header, frames, then frames of earlier laps or zeros; each begins at a multiple of 4 KiB
//! header   checksum of the rest (4), version (4), lap (8)
//! frame    checksum of the rest (4), lap (8), length of the entries (4), entries
//! entry    marker id (8), position in the segment (4), length of the path (2), length of the bytes (4), path, bytes
//! ```
//! A *lap* is one pass over a file, and has a new number each time. A path is that of a segment file, relative to the
//! log directory.

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::DIRECTORY;
use crate::checkpoint::{seal, unseal};
use crate::recovery::base_of;
use crate::recovery_point::RecoveryPoint;
use crate::sync_marker::SyncMarker;

/// Whole pages are written: to change part of a page that is not cached, the kernel would read it first.
pub(super) const BLOCK: u64 = 4 << 10;
/// Limits the writer's buffer, and how long a frame keeps the next one waiting.
pub(super) const FRAME_BYTES_MAX: u64 = 4 << 20;

pub(super) const VERSION: u32 = 1;
pub(super) const HEADER_BYTES: usize = 16;
pub(super) const FRAME_HEADER_BYTES: usize = 16;
const ENTRY_HEADER_BYTES: usize = 18;

/// The path of file 0 or 1.
pub(super) fn path(log_directory: &str, number: usize) -> String {
    format!("{log_directory}/{DIRECTORY}/{number}.frames")
}

pub(super) fn encode_header(lap: u64) -> Vec<u8> {
    let mut block = seal(&[&VERSION.to_be_bytes()[..], &lap.to_be_bytes()].concat());
    block.resize(BLOCK as usize, 0);
    block
}

/// The version and the lap.
pub(super) fn decode_header(bytes: &[u8; HEADER_BYTES]) -> Option<(u32, u64)> {
    let mut content = unseal(bytes)?;
    Some((content.get_u32(), content.get_u64()))
}

/// The lap of a frame and its length without padding, as its header claims them.
pub(super) fn decode_frame_header(bytes: &[u8; FRAME_HEADER_BYTES]) -> (u64, u64) {
    let mut content = &bytes[4..];
    (content.get_u64(), FRAME_HEADER_BYTES as u64 + u64::from(content.get_u32()))
}

pub(super) struct Entry<'a> {
    pub(super) marker: u64,
    pub(super) path: &'a str,
    pub(super) position: u64,
    pub(super) bytes: &'a [u8],
}

impl Entry<'_> {
    /// An entry is written only when all earlier bytes of its log are durable, so it proves that of them.
    pub(super) fn sync_marker(&self) -> Option<SyncMarker> {
        let segment = base_of(self.path.rsplit('/').next()?)?;
        let (last, _) = model::batches(self.bytes).map_while(Result::ok).last()?;
        let end = last.base_offset.0.checked_add(i64::from(last.last_offset_delta) + 1)?;
        let point = RecoveryPoint { segment, position: self.position + self.bytes.len() as u64 };
        Some(SyncMarker { point, end: model::Offset(end), epoch: last.leader_epoch })
    }
}

/// None unless the frame is intact.
pub(super) fn decode_frame(frame: &[u8]) -> Option<Vec<Entry<'_>>> {
    let mut rest = unseal(frame)?.get(FRAME_HEADER_BYTES - 4..)?;
    let mut entries = Vec::new();
    while !rest.is_empty() {
        let mut header = rest.split_off(..ENTRY_HEADER_BYTES)?;
        let (marker, position) = (header.get_u64(), u64::from(header.get_u32()));
        let path = str::from_utf8(rest.split_off(..usize::from(header.get_u16()))?).ok()?;
        let bytes = rest.split_off(..header.get_u32() as usize)?;
        entries.push(Entry { marker, path, position, bytes });
    }
    Some(entries)
}

pub(super) fn entry_length(path: &str, bytes: u64) -> u64 {
    (ENTRY_HEADER_BYTES + path.len()) as u64 + bytes
}

/// A frame that is being assembled. Its buffer is reused, and never cleared.
#[derive(Default)]
pub(super) struct Frame {
    /// Begins at a multiple of [`host::BLOCK_BYTES`] in memory.
    buffer: BytesMut,
    entry_bytes: usize,
}

impl Frame {
    /// An empty frame, with the buffer of a finished one if nobody else holds that.
    pub(super) fn reusing(buffer: Bytes) -> Frame {
        Frame { buffer: buffer.try_into_mut().unwrap_or_default(), entry_bytes: 0 }
    }

    /// Without padding.
    pub(super) fn length(&self) -> u64 {
        (FRAME_HEADER_BYTES + self.entry_bytes) as u64
    }

    /// Adds an entry if `read` can fill in its bytes. A segment has less than 2 GiB, and a path a few hundred bytes.
    pub(super) fn push(
        &mut self,
        marker: u64,
        path: &str,
        bytes: std::ops::Range<u64>,
        read: impl FnOnce(&mut [u8]) -> bool,
    ) -> bool {
        let count = bytes.end - bytes.start;
        let (from, length) = (self.length() as usize, entry_length(path, count) as usize);
        let mut entry = &mut self.grow_to(from + length)[from..];
        entry.put_u64(marker);
        entry.put_u32(bytes.start as u32);
        entry.put_u16(path.len() as u16);
        entry.put_u32(count as u32);
        entry.put_slice(path.as_bytes());
        let is_read = read(entry);
        self.entry_bytes += if is_read { length } else { 0 };
        is_read
    }

    /// The buffer. Its first `padded` bytes are the frame, followed by zeros.
    pub(super) fn finish(mut self, lap: u64, padded: u64) -> Bytes {
        let (length, entry_bytes) = (self.length() as usize, self.entry_bytes as u32);
        let frame = self.grow_to(padded as usize);
        frame[length..].fill(0);
        frame[4..12].copy_from_slice(&lap.to_be_bytes());
        frame[12..16].copy_from_slice(&entry_bytes.to_be_bytes());
        let checksum = crc32c::crc32c(&frame[4..length]);
        frame[..4].copy_from_slice(&checksum.to_be_bytes());
        self.buffer.freeze()
    }

    fn grow_to(&mut self, length: usize) -> &mut [u8] {
        if self.buffer.len() < length {
            let capacity = length.next_power_of_two();
            let mut larger = BytesMut::zeroed(capacity + host::BLOCK_BYTES);
            larger.advance(larger.as_ptr().align_offset(host::BLOCK_BYTES));
            larger.truncate(capacity);
            larger[..self.buffer.len()].copy_from_slice(&self.buffer);
            self.buffer = larger;
        }
        &mut self.buffer[..length]
    }
}
