//! One file of a log, and how batches are found in it.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use host::{Disk, File, FileRange};
use model::{BatchError, BatchHeader, Offset, Timestamp, batches};
use smallvec::SmallVec;

use crate::index::{Index, Place};
use crate::recent::{CachedAppends, RecentBatches, Ticket};
use crate::walk::{HEADER_CHUNK, WHOLE_CHUNK, Walk, WalkError, refused};
use crate::{LogConfig, StorageError};

/// Number of batch headers cached at a segment's end, for caught-up readers.
const TAIL_MAX: usize = 16;

pub(crate) struct Segment<F: File> {
    pub(crate) base: Offset,
    /// The offset after its last record; the base if it has none.
    pub(crate) end: Offset,
    pub(crate) path: String,
    pub(crate) file: F,
    /// Tells it from a later segment with the same base offset.
    pub(crate) identity: Arc<()>,
    /// Bytes that belong to the log. The file may be longer while a truncation is not yet durable.
    pub(crate) length: u64,
    /// Bytes that are durable.
    pub(crate) synced_length: u64,
    /// The file is longer than `length`: the next segment's file says where it ends.
    pub(crate) has_surplus: bool,
    pub(crate) index: Index<F>,
    /// The first batch timestamp that is set, for rolling by age.
    pub(crate) first_time: Option<Timestamp>,
    /// The last batches, oldest first.
    tail: VecDeque<Recent>,
}

/// A batch's position and header.
type Found = (u64, BatchHeader);

/// Which checksums a search verifies. A caller that reads the batch that was found verifies it itself.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Check {
    /// Of the batches whose end offset no next header confirms: a segment's last batch, and the empty ones, after
    /// which a consumer's read continues.
    Ends,
    /// Only the checksum confirms a timestamp.
    All,
}

/// One of the last batches of a segment.
struct Recent {
    position: u64,
    header: BatchHeader,
    /// Its cache entry, which may have been evicted, and its position within that entry.
    kept: Option<(Ticket, usize)>,
}

impl<F: File> Segment<F> {
    pub(crate) fn new(base: Offset, path: String, file: F, config: &LogConfig) -> Segment<F> {
        Segment {
            base,
            end: base,
            path,
            file,
            identity: Arc::default(),
            length: 0,
            synced_length: 0,
            has_surplus: false,
            index: Index::new(config),
            first_time: None,
            tail: VecDeque::new(),
        }
    }

    /// Records a batch appended to the segment.
    pub(crate) fn note(&mut self, header: &BatchHeader) {
        self.index.note(header, self.length);
        if self.first_time.is_none() {
            self.first_time = Some(header.max_timestamp).filter(|&time| Timestamp(0) <= time);
        }
        if self.tail.len() == TAIL_MAX {
            self.tail.pop_front();
        }
        self.tail.push_back(Recent { position: self.length, header: *header, kept: None });
        self.length += header.size as u64;
        self.end = header.end_offset();
    }

    /// Restores the segment up to the last entry of `index`. The caller must note later batches again.
    pub(crate) fn begin_with(&mut self, index: Index<F>) {
        if let Some(Place { offset, position, .. }) = index.last_place() {
            (self.end, self.length) = (offset, position);
        }
        self.index = index;
    }

    /// Writes the unwritten index entries, including one for the segment's end.
    pub(crate) fn write_index<D: Disk<File = F>>(&mut self, disk: &D, directory: &str) -> Result<(), StorageError> {
        self.index.note_end(self.end, self.length);
        let written = self.index.write(disk, directory, self.base);
        written.map_err(|error| StorageError::of(&self.path, &error))
    }

    /// Writes the index of an inactive segment and frees its in-memory lookup state.
    pub(crate) fn rest<D: Disk<File = F>>(&mut self, disk: &D, directory: &str) -> Result<(), StorageError> {
        self.write_index(disk, directory)?;
        self.index.rest();
        self.tail = VecDeque::new();
        Ok(())
    }

    /// As `rest`, but on failure keeps the index in memory until the next checkpoint.
    pub(crate) fn try_unload_index<D: Disk<File = F>>(&mut self, disk: &D, directory: &str) {
        if let Err(error) = self.rest(disk, directory) {
            tracing::warn!(file = self.path, %error, "cannot write the index; keeping it in memory for now");
        }
    }

    pub(crate) fn is_at_rest(&self) -> bool {
        self.index.is_at_rest() && self.tail.is_empty()
    }

    /// The timestamp of the first batch, if there is one and it has any.
    pub(crate) fn read_first_time(&self, file_length: u64) -> Result<Option<Timestamp>, StorageError> {
        let mut walk = Walk::new(&self.file, 0, file_length, HEADER_CHUNK);
        let first = walk.peek().map_err(|error| self.refused(0, error))?;
        Ok(first.map(|header| header.max_timestamp).filter(|&time| Timestamp(0) <= time))
    }

    /// Reads the header of each of its batches.
    pub(crate) fn each_header(&self, mut take: impl FnMut(&BatchHeader)) -> Result<(), StorageError> {
        let mut walk = Walk::new(&self.file, 0, self.length, HEADER_CHUNK);
        while let Some(header) = walk.peek().map_err(|error| self.refused(walk.position(), error))? {
            take(&header);
            walk.step(&header);
        }
        Ok(())
    }

    /// Reads what [`Segment::cut`] will read, so that damage there refuses a truncation before it has changed anything.
    pub(crate) fn verify_before_cut(&self, position: u64) -> Result<(), StorageError> {
        let from = self.index.before_position(position).map_or(0, |place| place.position);
        let mut walk = Walk::new(&self.file, from, position, WHOLE_CHUNK);
        while let Some(header) = walk.verified().map_err(|error| self.refused(walk.position(), error))? {
            walk.step(&header);
        }
        Ok(())
    }

    /// Drops the batches from `position` on, the first of which begins at `end`. The file keeps its bytes.
    pub(crate) fn cut(&mut self, position: u64, end: Offset) -> Result<(), StorageError> {
        let kept = self.index.forget_behind(position).map_err(|error| StorageError::of(&self.path, &error))?;
        let mut walk = Walk::new(&self.file, kept.map_or(0, |place| place.position), position, WHOLE_CHUNK);
        while let Some(header) = walk.verified().map_err(|error| refused(&self.path, walk.position(), error))? {
            self.index.note(&header, walk.position());
            walk.step(&header);
        }
        self.tail.retain(|recent| recent.position < position);
        self.has_surplus |= position < self.length;
        self.length = position;
        self.synced_length = self.synced_length.min(position);
        self.end = end;
        Ok(())
    }

    /// The first batch whose last offset is at or after `offset`.
    pub(crate) fn locate(&self, offset: Offset) -> Result<Option<Found>, StorageError> {
        if let Some(at) = self.locate_recent(offset) {
            return Ok(self.tail.get(at).map(|recent| (recent.position, recent.header)));
        }
        self.find(self.index.before(offset), Check::Ends, |header| offset <= header.last_offset())
    }

    /// Makes the lookups of a read from `offset` cheap.
    pub(crate) fn prepare_read(&self, recent: &Arc<RecentBatches>, offset: Offset) {
        if self.locate_recent(offset).is_none() {
            self.index.prepare_read(recent, offset);
        }
    }

    /// As `locate`, but returns an index into `tail` (its length if no batch matches). `None` if `tail` starts too
    /// late.
    fn locate_recent(&self, offset: Offset) -> Option<usize> {
        let first = self.tail.front()?;
        (first.header.base_offset <= offset)
            .then(|| self.tail.partition_point(|recent| recent.header.last_offset() < offset))
    }

    /// The first batch that `is_it`, of those whose last offset is at or after `offset`.
    pub(crate) fn locate_where(
        &self,
        offset: Offset,
        is_it: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Option<Found>, StorageError> {
        self.find(self.index.before(offset), Check::Ends, |header| offset <= header.last_offset() && is_it(header))
    }

    /// Caches `bytes`, which must be the segment's last batches.
    pub(crate) fn keep(&mut self, recent: &RecentBatches, bytes: &Bytes) {
        let ticket = recent.put(bytes);
        let begin = self.length - bytes.len() as u64;
        for batch in self.tail.iter_mut().rev().take_while(|batch| begin <= batch.position) {
            batch.kept = Some((ticket, (batch.position - begin) as usize));
        }
    }

    /// The appends from `position` to the segment's end, if one begins there and all were cached.
    pub(crate) fn cached_from(&self, recent: &Arc<RecentBatches>, position: u64) -> Option<CachedAppends> {
        let first = self.tail.iter().rposition(|batch| batch.position == position)?;
        let mut tickets = SmallVec::new();
        for batch in self.tail.range(first..) {
            match batch.kept? {
                (ticket, 0) => tickets.push(ticket),
                _ if tickets.is_empty() => return None,
                _ => {}
            }
        }
        Some(CachedAppends { recent: recent.clone(), tickets })
    }

    /// What [`Segment::read`] would give, if all of it is still in memory.
    pub(crate) fn read_recent(
        &self,
        recent: &RecentBatches,
        from: Offset,
        below: Offset,
        bytes_max: usize,
    ) -> Option<Bytes> {
        let first = self.locate_recent(from)?;
        let mut found: Option<Bytes> = None;
        let mut joined = BytesMut::new();
        let mut room = bytes_max.max(self.tail.get(first)?.header.size);
        let fits = |batch: &&Recent| {
            let fits = batch.header.base_offset < below && batch.header.size <= room;
            room = room.saturating_sub(batch.header.size);
            fits
        };
        let mut wanted = self.tail.range(first..).take_while(fits).peekable();
        while let Some(batch) = wanted.next() {
            let (ticket, begin) = batch.kept?;
            let mut end = begin + batch.header.size;
            // Batches of one append are adjacent in one cache entry.
            while let Some(next) = wanted.next_if(|next| next.kept == Some((ticket, end))) {
                end += next.header.size;
            }
            let part = recent.get(ticket)?.slice(begin..end);
            match found.take() {
                None if joined.is_empty() => found = Some(part),
                before => {
                    joined.extend_from_slice(&before.unwrap_or_default());
                    joined.extend_from_slice(&part);
                }
            }
        }
        Some(found.unwrap_or_else(|| joined.freeze()))
    }

    /// The first batch that has a timestamp at or after `at`, and an offset at or after `from`.
    pub(crate) fn locate_time(&self, at: Timestamp, from: Offset) -> Result<Option<Found>, StorageError> {
        if self.index.latest() < at || self.end <= from {
            return Ok(None);
        }
        let places = [self.index.before_time(at), self.index.before(from)];
        let place = places.into_iter().flatten().max_by_key(|place| place.position);
        self.find(place, Check::All, |header| from <= header.last_offset() && at <= header.max_timestamp)
    }

    /// The largest timestamp of the batch that holds `from` and all later ones, or `i64::MIN` if there are none.
    pub(crate) fn latest_from(&self, from: Offset) -> Result<Timestamp, StorageError> {
        let mut latest = Timestamp(i64::MIN);
        let mut next = from;
        while let Some((_, header)) = self.locate(next)? {
            latest = latest.max(header.max_timestamp);
            next = header.end_offset();
        }
        Ok(latest)
    }

    /// Scans from an index entry. If the entry is wrong, as a legacy one may be, scans from the segment's start.
    fn find(
        &self,
        from: Option<Place>,
        check: Check,
        is_it: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Option<Found>, StorageError> {
        let first = (self.base, 0);
        let from = from.map_or(first, |place| (place.offset, place.position));
        match self.find_from(from, check, &is_it) {
            Err(_) if from != first => self.find_from(first, check, &is_it),
            result => result,
        }
    }

    fn find_from(
        &self,
        (mut expected, position): (Offset, u64),
        check: Check,
        is_it: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Option<Found>, StorageError> {
        let mut walk = Walk::new(&self.file, position, self.length, HEADER_CHUNK);
        while let Some(header) = walk.peek().map_err(|error| self.refused(walk.position(), error))? {
            self.follows(expected, &header, walk.position())?;
            let (is_found, is_last) = (is_it(&header), walk.position() + header.size as u64 == self.length);
            if check == Check::All || header.is_emptied() || is_last && !is_found {
                walk.verified().map_err(|error| self.refused(walk.position(), error))?;
            }
            if is_found {
                return Ok(Some((walk.position(), header)));
            }
            expected = header.end_offset();
            walk.step(&header);
        }
        Ok(None)
    }

    /// Checks that a batch begins where the previous one ended, since the checksum does not cover its base offset.
    pub(crate) fn follows(&self, expected: Offset, header: &BatchHeader, position: u64) -> Result<(), StorageError> {
        if header.base_offset == expected {
            return Ok(());
        }
        let reason = format!("the batch has offset {}, expected {expected}", header.base_offset);
        Err(StorageError::Corrupt { file: self.path.clone(), position, reason })
    }

    /// Whole batches from the one that holds `from`, none that begins at or after `below`; at least one, even if larger
    /// than `bytes_max`.
    pub(crate) fn read(&self, from: Offset, below: Offset, bytes_max: usize) -> Result<Bytes, StorageError> {
        let Some((position, first)) = self.locate(from)? else { return Ok(Bytes::new()) };
        if below <= first.base_offset {
            return Ok(Bytes::new());
        }
        let limit = self.position_of_first_from(below)?;
        let want = (limit - position).min(bytes_max.max(first.size) as u64) as usize;
        let mut bytes = self.read_exactly(position, want)?;
        // `first` may be a cached header, so check the one on disk.
        let head = BatchHeader::parse(&bytes).map_err(|error| self.refused(position, WalkError::Damage(error)))?;
        self.follows(first.base_offset, &head, position)?;
        let whole: usize = batches(&bytes).map_while(Result::ok).map(|(header, _)| header.size).sum();
        if whole == 0 {
            let error = BatchError::Truncated { have: bytes.len(), need: head.size };
            return Err(self.refused(position, WalkError::Damage(error)));
        }
        bytes.truncate(whole);
        Ok(bytes.freeze())
    }

    /// As [`Segment::read`], but returns a file range. `None` if it is under `bytes_min` or the disk has no file
    /// ranges.
    pub(crate) fn range(
        &self,
        from: Offset,
        below: Offset,
        (bytes_min, bytes_max): (u64, usize),
    ) -> Result<Option<FileRange>, StorageError> {
        let Some((position, first)) = self.locate(from)? else { return Ok(None) };
        let most = position + bytes_max.max(first.size) as u64;
        if below <= first.base_offset || most < position + bytes_min {
            return Ok(None);
        }
        let limit = self.position_of_first_from(below)?;
        let end = if limit <= most { limit } else { self.last_end_up_to(most, position)? };
        let length = (end - position) as usize;
        Ok(if position + bytes_min <= end { self.file.range(position, length) } else { None })
    }

    /// The last batch boundary at or before `most`, which must be at least the end of the batch at `position`.
    fn last_end_up_to(&self, most: u64, position: u64) -> Result<u64, StorageError> {
        let known = self.index.before_position(most).map_or(0, |place| place.position);
        let mut walk = Walk::new(&self.file, known.max(position), self.length, HEADER_CHUNK);
        while let Some(header) = walk.peek().map_err(|error| self.refused(walk.position(), error))?
            && walk.position() + header.size as u64 <= most
        {
            walk.step(&header);
        }
        Ok(walk.position())
    }

    pub(crate) fn read_exactly(&self, position: u64, length: usize) -> Result<BytesMut, StorageError> {
        let mut bytes = BytesMut::zeroed(length);
        let have =
            self.file.read_at(position, &mut bytes).map_err(|error| self.refused(position, WalkError::Read(error)))?;
        if have < length {
            let reason = format!("the file ends after {have} of {length} bytes");
            return Err(StorageError::Corrupt { file: self.path.clone(), position, reason });
        }
        Ok(bytes)
    }

    /// Position of the first batch that begins at or after `offset`; the segment's length if there is none.
    fn position_of_first_from(&self, offset: Offset) -> Result<u64, StorageError> {
        if self.end <= offset {
            return Ok(self.length);
        }
        Ok(match self.locate(offset)? {
            Some((position, header)) if offset <= header.base_offset => position,
            Some((position, header)) => position + header.size as u64,
            None => self.length,
        })
    }

    pub(crate) fn refused(&self, position: u64, error: WalkError) -> StorageError {
        refused(&self.path, position, error)
    }
}
