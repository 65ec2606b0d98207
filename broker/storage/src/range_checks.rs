//! Large reads go from the file to the socket, and the recipient verifies the checksums. The broker makes two checks.
//!
//! A checksum omits the batch's offset and leader epoch, so the broker reads the headers. A recipient cannot report a
//! wrong checksum, but it fetches the same offset again, so a range that is sent repeatedly is verified.

use std::collections::VecDeque;
use std::ops::Range;

use host::{Disk, File, FileRange};
use model::Offset;

use crate::walk::{HEADER_CHUNK, WHOLE_CHUNK, Walk};
use crate::{Log, StorageError};

/// Consumers that read side by side repeat an offset too, and pay for one check in this many reads.
const READS_PER_CHECK: u32 = 8;
/// Other readers come between the fetches of one that is stuck.
const OFFSETS_MAX: usize = 64;

/// The offsets of the last reads from a file, and how often each was read.
#[derive(Default)]
pub(crate) struct SentOffsets(VecDeque<(Offset, u32)>);

impl SentOffsets {
    /// True if this read is to be verified.
    fn add(&mut self, from: Offset) -> bool {
        let known = self.0.iter().position(|(offset, _)| *offset == from).and_then(|place| self.0.remove(place));
        let reads = known.map_or(0, |(_, reads)| reads % READS_PER_CHECK) + 1;
        self.0.truncate(OFFSETS_MAX - 1);
        self.0.push_front((from, reads));
        reads == READS_PER_CHECK
    }
}

impl<D: Disk> Log<D> {
    /// The part of `range` before its first damaged batch. Its first batch has the offset `from`.
    pub(crate) fn checked(&self, range: FileRange, from: Offset) -> Result<FileRange, StorageError> {
        let is_repeated = self.sent_offsets.lock().add(from);
        // Most reads are of what this process has just written, which comes from the page cache.
        if !is_repeated && self.end_at_open.max(self.active().base) <= from {
            return Ok(range);
        }
        let (segment, start) = (&self.segments[self.segment_of(from)], range.position());
        let Some(mut next) = segment.locate(from)?.map(|(_, first)| first.base_offset) else { return Ok(range) };
        let end = start + range.length() as u64;
        if !is_repeated && self.headers_agree(from, start..end, next) {
            return Ok(range);
        }
        let mut walk = Walk::new(&segment.file, start, end, WHOLE_CHUNK);
        let error = loop {
            let position = walk.position();
            let header = match walk.verified() {
                Ok(Some(header)) => header,
                Ok(None) => return Ok(range),
                Err(error) => break segment.refused(position, error),
            };
            if let Err(reason) = self.check_header(next, &header) {
                break StorageError::Corrupt { file: segment.path.clone(), position, reason };
            }
            next = header.end_offset();
            walk.step(&header);
        };
        // The next read begins at the damage, and reports it.
        let intact = (walk.position() - start) as usize;
        if intact == 0 || is_repeated { Err(error) } else { segment.file.range(start, intact).ok_or(error) }
    }

    /// Whether the batches at `bytes` of the segment of `from` are consecutive from `next` on. What follows the last
    /// one must confirm its end, because a consumer continues there.
    fn headers_agree(&self, from: Offset, bytes: Range<u64>, mut next: Offset) -> bool {
        let index = self.segment_of(from);
        let segment = &self.segments[index];
        let mut walk = Walk::new(&segment.file, bytes.start, segment.length, HEADER_CHUNK);
        loop {
            match walk.peek() {
                Ok(None) => return next == self.segments.get(index + 1).map_or(self.end(), |following| following.base),
                Ok(Some(header)) if self.check_header(next, &header).is_ok() => {
                    if bytes.end <= walk.position() {
                        return true;
                    }
                    next = header.end_offset();
                    walk.step(&header);
                }
                Ok(Some(_)) | Err(_) => return false,
            }
        }
    }
}
