//! A segment's sparse index. An entry has a batch's offset and position, and the largest timestamp before it.
//!
//! Entries never become stale, because no file position is written twice; truncation only drops them. At most one block
//! of the newest entries is in memory, and the rest are read from the file on demand.

use std::io;
use std::sync::Arc;

use host::{Disk, File};
use model::{BatchHeader, Bug, Offset, Planted, Timestamp};

use crate::LogConfig;
use crate::index_file::{BLOCK_PLACES, IndexFile};
use crate::index_windows::{WINDOW_BLOCKS, Windows};
use crate::recent::RecentBatches;

/// Size of an entry in Kafka's offset index, for `segment.index.bytes`.
const COUNTED_BYTES: u64 = 8;
/// What clients read of a partition in one fetch, by default.
const READ_BYTES: u64 = 1 << 20;

/// An index entry: the start of a batch, or the end of the segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// The batch's base offset.
    pub(crate) offset: Offset,
    pub(crate) position: u64,
    /// The largest timestamp of all earlier batches, or `i64::MIN` if there are none.
    pub(crate) latest: Timestamp,
}

/// The index of one segment.
pub(crate) struct Index<F> {
    interval_bytes: u64,
    planted: Planted,
    file: Option<IndexFile<F>>,
    /// Number of file blocks that hold the entries before `newest`.
    blocks: u32,
    windows: Windows,
    /// The entries after those blocks.
    newest: Vec<Place>,
    /// How many of `newest` are also in the file.
    written: usize,
    /// Total number of entries.
    count: u64,
    /// Position of the last entry.
    last: Option<u64>,
    /// The largest timestamp of all batches.
    latest: Timestamp,
    /// Number of changes to the file; `synced_changes` of them are durable.
    changes: u32,
    synced_changes: u32,
}

impl<F: File> Index<F> {
    pub(crate) fn new(config: &LogConfig) -> Index<F> {
        Index {
            interval_bytes: config.index_interval_bytes,
            planted: config.planted,
            file: None,
            blocks: 0,
            windows: Windows::default(),
            newest: Vec::new(),
            written: 0,
            count: 0,
            last: None,
            latest: Timestamp(i64::MIN),
            changes: 0,
            synced_changes: 0,
        }
    }

    /// Drops all entries after the file was removed, so that lookups scan the segment. Keeps the largest timestamp.
    pub(crate) fn forget_places(&mut self, config: &LogConfig) {
        *self = Index { latest: self.latest, ..Index::new(config) };
    }

    /// Loads the index of `segment`, keeping the leading entries that satisfy `is_within`. `None` if there are none.
    pub(crate) fn open<D: Disk<File = F>>(
        disk: &D,
        directory: &str,
        base: Offset,
        segment: &F,
        config: &LogConfig,
        is_within: impl Fn(&Place) -> bool,
    ) -> Option<Index<F>> {
        let mut index = Index::new(config);
        if let Some(places) = crate::old_index_files::read(disk, directory, base, segment, &is_within) {
            index.newest = places;
        } else {
            let file = IndexFile::of(disk, directory, base);
            let (blocks, newest) = file.last().ok()?;
            (index.blocks, index.written) = (blocks - u32::from(!newest.is_empty()), newest.len());
            (index.newest, index.file) = (newest, Some(file));
            if !index.newest.last().is_some_and(&is_within) {
                index.keep_while(&is_within).ok()?;
            }
        }
        index.recount();
        index.last_place().map(|_| index)
    }

    /// Records a batch appended at `position`.
    pub(crate) fn note(&mut self, header: &BatchHeader, position: u64) {
        if self.last.is_none_or(|last| last < position && last + self.interval_bytes <= position) {
            self.push(header.base_offset, position);
        }
        if self.latest < header.max_timestamp || self.planted.has(Bug::TimeIndexOfLastBatch) {
            self.latest = header.max_timestamp;
        }
    }

    /// Adds an entry for the segment's end, so that recovery need not scan up to it.
    pub(crate) fn note_end(&mut self, end: Offset, position: u64) {
        if self.last.is_some_and(|last| last < position) {
            self.push(end, position);
        }
    }

    fn push(&mut self, offset: Offset, position: u64) {
        self.newest.push(Place { offset, position, latest: self.latest });
        self.last = Some(position);
        self.count += 1;
    }

    /// The last entry in memory. After [`Index::open`], that is the last entry of the index.
    pub(crate) fn last_place(&self) -> Option<Place> {
        self.newest.last().copied()
    }

    /// All readable entries.
    pub(crate) fn places(&self) -> Vec<Place> {
        let mut places = self.file.as_ref().map_or(Vec::new(), |file| file.places(self.blocks));
        places.extend(&self.newest);
        places
    }

    /// The segment's largest timestamp, or `i64::MIN` if it is empty.
    pub(crate) fn latest(&self) -> Timestamp {
        self.latest
    }

    /// Bytes that an offset index of Kafka would have.
    pub(crate) fn bytes(&self) -> u64 {
        self.count * COUNTED_BYTES
    }

    /// A batch at or before the one that holds `offset`, to walk from. None: the first one.
    pub(crate) fn before(&self, offset: Offset) -> Option<Place> {
        self.last_while(|place| place.offset <= offset)
    }

    /// The last batch that is known to begin at or before `position`. None: the first one.
    pub(crate) fn before_position(&self, position: u64) -> Option<Place> {
        self.last_while(|place| place.position <= position)
    }

    /// A batch before which all are earlier than `at`. None: the first one.
    pub(crate) fn before_time(&self, at: Timestamp) -> Option<Place> {
        self.last_while(|place| place.latest < at)
    }

    /// The last entry that satisfies `is_before`, which must hold for a prefix of the entries.
    fn last_while(&self, is_before: impl Fn(&Place) -> bool) -> Option<Place> {
        let last = |places: &[Place]| places.partition_point(&is_before).checked_sub(1).map(|last| places[last]);
        last(&self.newest)
            .or_else(|| self.windows.last_while(self.blocks, &is_before))
            .or_else(|| last(&self.file.as_ref()?.find(self.blocks, &is_before)?.1))
    }

    /// Brings the entries for a read from `offset`, and for the next ones, into `recent`.
    pub(crate) fn prepare_read(&self, recent: &Arc<RecentBatches>, offset: Offset) {
        let is_before = |place: &Place| place.offset <= offset;
        let Some(file) = self.file.as_ref().filter(|_| !self.newest.first().is_some_and(is_before)) else { return };
        let known = self.windows.last_while(self.blocks, is_before).and_then(|start| {
            self.windows.last_while(self.blocks, |place| place.position <= start.position + READ_BYTES)
        });
        if known.is_none()
            && let Some((end_block, places)) = file.find_several(self.blocks, WINDOW_BLOCKS, is_before)
        {
            self.windows.add(recent, &places, end_block);
        }
    }

    /// True if the entries in memory fill a whole number of blocks.
    pub(crate) fn is_block_full(&self) -> bool {
        !self.newest.is_empty() && self.newest.len().is_multiple_of(BLOCK_PLACES)
    }

    pub(crate) fn has_unwritten(&self) -> bool {
        self.written < self.newest.len()
    }

    /// Writes the unwritten entries. Only a partial last block stays in memory.
    pub(crate) fn write<D: Disk<File = F>>(&mut self, disk: &D, directory: &str, base: Offset) -> io::Result<()> {
        if !self.has_unwritten() {
            return Ok(());
        }
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(IndexFile::create(disk, directory, base)?),
        };
        self.changes += 1;
        if let Err(error) = file.write(self.blocks, &self.newest) {
            // A full disk may have taken a part of the block. What it held before needs no space.
            let _or_it_stays_damaged = match self.written {
                0 => file.cut(self.blocks),
                written => file.write(self.blocks, &self.newest[..written]),
            };
            return Err(error);
        }
        let full = self.newest.len() / BLOCK_PLACES;
        self.newest.drain(..full * BLOCK_PLACES);
        self.blocks += full as u32;
        self.written = self.newest.len();
        Ok(())
    }

    /// Frees the entries of an inactive segment. All must be written.
    pub(crate) fn rest(&mut self) {
        assert!(!self.has_unwritten(), "the index must be written before it is dropped from memory");
        self.blocks += u32::from(!self.newest.is_empty());
        (self.newest, self.written) = (Vec::new(), 0);
    }

    pub(crate) fn is_at_rest(&self) -> bool {
        self.newest.is_empty()
    }

    /// Drops the entries after `position` and returns the last remaining one. The caller must note the batches again
    /// from there, or from the segment's start if `None`.
    pub(crate) fn forget_behind(&mut self, position: u64) -> io::Result<Option<Place>> {
        self.keep_while(|place| place.position <= position)?;
        self.recount();
        Ok(self.last_place())
    }

    /// Keeps the leading entries that satisfy `is_kept`, and loads their last block.
    fn keep_while(&mut self, is_kept: impl Fn(&Place) -> bool) -> io::Result<()> {
        self.windows = Windows::default();
        if !self.newest.first().is_some_and(&is_kept)
            && let Some(file) = &self.file
        {
            (self.blocks, self.newest) = file.find(self.blocks, &is_kept).unwrap_or_default();
        }
        self.newest.truncate(self.newest.partition_point(&is_kept));
        self.written = 0;
        if let Some(file) = &self.file {
            self.changes += 1;
            file.cut(self.blocks)?;
        }
        Ok(())
    }

    /// Recomputes the totals from the last entry, which must be in memory if there is one.
    fn recount(&mut self) {
        self.count = u64::from(self.blocks) * BLOCK_PLACES as u64 + self.newest.len() as u64;
        self.last = self.last_place().map(|place| place.position);
        self.latest = self.last_place().map_or(Timestamp(i64::MIN), |place| place.latest);
    }

    /// The file and its change count, if it has unsynced changes.
    pub(crate) fn unsynced(&self) -> Option<(&IndexFile<F>, u32)> {
        let file = self.file.as_ref().filter(|_| self.synced_changes < self.changes)?;
        Some((file, self.changes))
    }

    /// The number of changes to the file, if there is one.
    pub(crate) fn file_changes(&self) -> Option<u32> {
        self.file.as_ref().map(|_| self.changes)
    }

    /// Uses the copy of its file in `directory` from now on.
    pub(crate) fn relocate<D: Disk<File = F>>(&mut self, disk: &D, directory: &str, base: Offset) {
        self.file = self.file.as_ref().map(|_| IndexFile::of(disk, directory, base));
    }

    /// Marks the first `changes` as durable.
    pub(crate) fn synced(&mut self, changes: u32) {
        self.synced_changes = self.synced_changes.max(changes).min(self.changes);
    }
}

#[cfg(test)]
mod tests {
    use host::Host;
    use host::real::RealHost;

    use super::*;

    #[tokio::test]
    async fn memory_holds_less_than_a_block_of_entries_and_none_for_a_full_segment() {
        let directory = tempfile::tempdir().unwrap();
        let host = RealHost::new(directory.path()).unwrap();
        let mut index = Index::new(&LogConfig::default());
        for at in 0..100_000 {
            index.push(Offset(at), 100 * at as u64);
            if index.is_block_full() {
                index.write(host.disk(), ".", Offset(0)).unwrap();
            }
            assert!(index.newest.len() < BLOCK_PLACES);
        }
        index.write(host.disk(), ".", Offset(0)).unwrap();
        index.rest();
        assert_eq!(index.newest.capacity(), 0);
        for at in [0, 1, 254, 255, 256, 77_777, 99_999] {
            assert_eq!(index.before(Offset(at)).map(|place| place.position), Some(100 * at as u64));
            assert_eq!(index.before_position(100 * at as u64 + 99).map(|place| place.offset), Some(Offset(at)));
        }
        assert_eq!(index.bytes(), 800_000);
    }
}
