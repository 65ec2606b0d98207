//! Where batches stand in a segment: now and then the place of one, and how late the latest timestamp before it is.
//!
//! A place is true for ever: no position of a file is written twice. What a truncation takes is simply left out. Only the newest places are
//! in memory, at most a block of them; the others are read from the file when somebody looks for them.

use std::io;

use host::{Disk, File};
use model::{BatchHeader, Bug, Offset, Planted, Timestamp};

use crate::LogConfig;
use crate::index_file::{BLOCK_PLACES, IndexFile};

/// Bytes of a place as Kafka counts them, for `segment.index.bytes`.
const COUNTED_BYTES: u64 = 8;

/// Where a batch begins, or will begin: the segment may end there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    /// The batch's base offset.
    pub(crate) offset: Offset,
    pub(crate) position: u64,
    /// The latest timestamp of all batches before; the smallest there is if there are none.
    pub(crate) latest: Timestamp,
}

/// The index of one segment.
pub(crate) struct Index<F> {
    interval_bytes: u64,
    planted: Planted,
    file: Option<IndexFile<F>>,
    /// So many blocks of the file have the first places.
    blocks: u32,
    /// Those that come after them.
    newest: Vec<Place>,
    /// So many of the newest stand in the file, too.
    written: usize,
    /// Places in all.
    count: u64,
    /// Position of the last one.
    last: Option<u64>,
    /// Of all batches.
    latest: Timestamp,
    /// How often the file was changed, and how many of these changes outlive a loss of power.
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
            newest: Vec::new(),
            written: 0,
            count: 0,
            last: None,
            latest: Timestamp(i64::MIN),
            changes: 0,
            synced_changes: 0,
        }
    }

    /// Its file is gone. The segment is walked from now on; how late its latest timestamp is stays known.
    pub(crate) fn forget_places(&mut self, config: &LogConfig) {
        *self = Index { latest: self.latest, ..Index::new(config) };
    }

    /// What the files beside the segment at `base` tell, as far as `is_within` is true of it; the file of that segment is `segment`. None if
    /// they tell nothing.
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

    /// Takes note of the batch at `position`, the last one of the segment.
    pub(crate) fn note(&mut self, header: &BatchHeader, position: u64) {
        if self.last.is_none_or(|last| last < position && last + self.interval_bytes <= position) {
            self.push(header.base_offset, position);
        }
        if self.latest < header.max_timestamp || self.planted.has(Bug::TimeIndexOfLastBatch) {
            self.latest = header.max_timestamp;
        }
    }

    /// Takes note of where the segment ends: whoever knows that place need not read what lies before.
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

    /// The last one that is in memory; after [`Index::open`] the last one of all.
    pub(crate) fn last_place(&self) -> Option<Place> {
        self.newest.last().copied()
    }

    /// Every place that can be read.
    pub(crate) fn places(&self) -> Vec<Place> {
        let mut places = self.file.as_ref().map_or(Vec::new(), |file| file.places(self.blocks));
        places.extend(&self.newest);
        places
    }

    /// The latest timestamp of the segment; the smallest there is if it has no batch.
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

    /// The last place that `is_before` is true of, as it is of all before it.
    fn last_while(&self, is_before: impl Fn(&Place) -> bool) -> Option<Place> {
        let last = |places: &[Place]| places.partition_point(&is_before).checked_sub(1).map(|last| places[last]);
        last(&self.newest).or_else(|| last(&self.file.as_ref()?.find(self.blocks, &is_before)?.1))
    }

    /// True if there are as many places in memory as there should be at most.
    pub(crate) fn is_block_full(&self) -> bool {
        !self.newest.is_empty() && self.newest.len().is_multiple_of(BLOCK_PLACES)
    }

    pub(crate) fn has_unwritten(&self) -> bool {
        self.written < self.newest.len()
    }

    /// Writes the places that are in memory alone. Of those only what fills no block stays there.
    pub(crate) fn write<D: Disk<File = F>>(&mut self, disk: &D, directory: &str, base: Offset) -> io::Result<()> {
        if !self.has_unwritten() {
            return Ok(());
        }
        let file = match &self.file {
            Some(file) => file,
            None => self.file.insert(IndexFile::create(disk, directory, base)?),
        };
        self.changes += 1;
        file.write(self.blocks, &self.newest)?;
        let full = self.newest.len() / BLOCK_PLACES;
        self.newest.drain(..full * BLOCK_PLACES);
        self.blocks += full as u32;
        self.written = self.newest.len();
        Ok(())
    }

    /// The segment grows no more, and all is written: nothing stays in memory.
    pub(crate) fn rest(&mut self) {
        assert!(!self.has_unwritten(), "the index must be written before it is dropped from memory");
        self.blocks += u32::from(!self.newest.is_empty());
        (self.newest, self.written) = (Vec::new(), 0);
    }

    pub(crate) fn is_at_rest(&self) -> bool {
        self.newest.is_empty()
    }

    /// Forgets all places behind `position`, and gives the last one that is left, from which on batches must be noted again. None: from the
    /// first.
    pub(crate) fn forget_behind(&mut self, position: u64) -> io::Result<Option<Place>> {
        self.keep_while(|place| place.position <= position)?;
        self.recount();
        Ok(self.last_place())
    }

    /// Keeps the first places, of which `is_kept` is true. The last block of them is in memory then.
    fn keep_while(&mut self, is_kept: impl Fn(&Place) -> bool) -> io::Result<()> {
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

    /// Goes by the last place, which is in memory if there is any.
    fn recount(&mut self) {
        self.count = u64::from(self.blocks) * BLOCK_PLACES as u64 + self.newest.len() as u64;
        self.last = self.last_place().map(|place| place.position);
        self.latest = self.last_place().map_or(Timestamp(i64::MIN), |place| place.latest);
    }

    /// The file, if a loss of power could take something of it, and how often it was changed.
    pub(crate) fn unsynced(&self) -> Option<(&IndexFile<F>, u32)> {
        let file = self.file.as_ref().filter(|_| self.synced_changes < self.changes)?;
        Some((file, self.changes))
    }

    /// So many changes outlive a loss of power.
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
    async fn in_memory_are_less_places_than_a_block_has_and_none_of_a_segment_that_is_full() {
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
