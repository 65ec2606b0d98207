//! Large reads go from the file to the socket.
//!
//! Many consumers ignore checksums, so the broker verifies a range for them first, with a [`RangeCheck`].
//!
//! A follower verifies the checksums itself. A checksum omits the batch's offset and leader epoch, so the leader reads
//! the headers. A follower cannot report a wrong checksum, but it fetches the same offset again, so a range that is
//! sent repeatedly is verified.

use std::collections::VecDeque;
use std::ops::Range;

use host::{Disk, File, FileRange};
use model::{BatchHeader, Epochs, Offset, batches};

use crate::walk::{HEADER_CHUNK, WHOLE_CHUNK, Walk};
use crate::{Log, Records, StorageError};

/// Followers that read side by side repeat an offset too, and pay for one check in this many reads.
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

/// Small enough to stay in the processor's cache between the read and the checksum.
const CHECK_CHUNK: usize = 64 << 10;

/// Verifies a file range without the lock of its log.
pub struct RangeCheck {
    range: FileRange,
    /// The base offset of the first batch.
    next: Offset,
    log_start: Offset,
    epochs: Epochs,
}

impl RangeCheck {
    /// If it does not pass, [`Log::verify_ranges`] finds out how much of the range is intact.
    pub fn passes(mut self) -> bool {
        let (mut buffer, mut position) = (vec![0; CHECK_CHUNK.min(self.range.length())], 0);
        while position < self.range.length() {
            let rest = self.range.length() - position;
            let Ok(count) = self.range.read_into(position, &mut buffer) else { return false };
            let before = position;
            for (header, batch) in batches(&buffer[..count]).map_while(Result::ok) {
                let has_epoch = self.epochs.epoch_at(self.next.max(self.log_start)) == Some(header.leader_epoch);
                if header.base_offset != self.next || !has_epoch || BatchHeader::verify(batch).is_err() {
                    return false;
                }
                (self.next, position) = (header.end_offset(), position + batch.len());
            }
            if position == before {
                let size = BatchHeader::parse(&buffer[..count]).map_or(0, |header| header.size);
                if size <= buffer.len() || rest < size {
                    return false;
                }
                buffer.resize(size, 0);
            }
        }
        true
    }
}

impl<D: Disk> Log<D> {
    /// The check for `records`, if they are a file range that [`Log::read_records_to_check`] returned for `from`.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn range_check(&self, records: &Records, from: Offset) -> Result<Option<RangeCheck>, StorageError> {
        let (Records::InFile(range), false) = (records, self.verifies_ranges) else { return Ok(None) };
        let first = self.first_with_records(from, self.end())?.map_or(from, |first| first.max(from));
        let next = self.segments[self.segment_of(first)].locate(first)?.map_or(first, |(_, header)| header.base_offset);
        Ok(Some(RangeCheck { range: range.clone(), next, log_start: self.start, epochs: self.epochs.clone() }))
    }

    /// While this is on, each file range is verified when it is read, and ends before the first damaged batch.
    pub fn verify_ranges(&mut self, is_on: bool) {
        self.verifies_ranges = is_on;
    }

    /// The part of `range` before its first damaged batch. Its first batch has the offset `from`.
    pub(crate) fn checked(&self, range: FileRange, from: Offset) -> Result<FileRange, StorageError> {
        let is_repeated = self.sent_offsets.lock().add(from);
        let is_suspect = is_repeated || self.verifies_ranges;
        // Most reads are of what this process has just written, which comes from the page cache.
        if !is_suspect && self.end_at_open.max(self.active().base) <= from {
            return Ok(range);
        }
        let (segment, start) = (&self.segments[self.segment_of(from)], range.position());
        let Some(mut next) = segment.locate(from)?.map(|(_, first)| first.base_offset) else { return Ok(range) };
        let end = start + range.length() as u64;
        if !is_suspect && self.headers_agree(from, start..end, next) {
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
        if intact == 0 || is_repeated && !self.verifies_ranges {
            Err(error)
        } else {
            segment.file.range(start, intact).ok_or(error)
        }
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
