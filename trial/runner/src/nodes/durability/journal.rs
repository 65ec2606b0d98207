//! The entries of a journal that would survive a power loss. The format is in `docs/internals/journal.md`; it is parsed
//! here without the broker's code, and each frame only once.

use std::ops::Range;

use bytes::Buf;
use model::sorted::SortedMap;
use sim::{DiskState, FileView};

pub(super) const SUFFIX: &str = ".frames";

const BLOCK: u64 = 4 << 10;
/// Of a file, and also of a frame.
const HEADER_BYTES: usize = 16;
const ENTRY_HEADER_BYTES: usize = 18;

pub(super) struct Journal([JournalFile; 2]);

#[derive(Default)]
struct JournalFile {
    path: String,
    /// None unless its name is synced.
    file: Option<FileView>,
    /// `file` stays as it is until a name changes.
    is_settled: bool,
    /// None unless the header is synced.
    lap: Option<u64>,
    next_frame: u64,
    /// The positions that it has of each segment, by marker id, in order.
    entries: SortedMap<u64, Vec<Range<u64>>>,
}

impl Journal {
    pub(super) fn new(root: &str) -> Journal {
        let path = |number| format!("{root}/{}/{number}{SUFFIX}", storage::journal::DIRECTORY);
        Journal([0, 1].map(|number| JournalFile { path: path(number), ..JournalFile::default() }))
    }

    pub(super) fn note_name_change(&mut self) {
        self.0.iter_mut().for_each(|file| file.is_settled = false);
    }

    /// Reads the newly synced frames. True if earlier ones are gone.
    pub(super) fn read(&mut self, disk: &DiskState) -> bool {
        let [first, second] = &mut self.0;
        first.read(disk) | second.read(disk)
    }

    /// The end of the entries of `marker` that have the byte at `position`.
    pub(super) fn end_of(&self, marker: u64, position: u64) -> Option<u64> {
        self.0.iter().find_map(|file| {
            let ranges = file.entries.get(&marker)?;
            let range = ranges.get(ranges.partition_point(|range| range.end <= position))?;
            range.contains(&position).then_some(range.end)
        })
    }
}

impl JournalFile {
    fn read(&mut self, disk: &DiskState) -> bool {
        if !self.is_settled {
            let file = disk.view(&self.path);
            self.is_settled = file == disk.view_synced(&self.path);
            self.file = file.filter(|_| self.is_settled);
        }
        let header = self.file.as_ref().and_then(|file| synced::<HEADER_BYTES>(file, 0));
        let lap = header.map(|header| (&header[8..]).get_u64());
        let has_new_lap = lap != self.lap;
        if has_new_lap {
            (self.lap, self.next_frame, self.entries) = (lap, BLOCK, SortedMap::new());
        }
        while let Some(end) = self.read_frame() {
            self.next_frame = end.next_multiple_of(BLOCK);
        }
        has_new_lap
    }

    /// Returns the end of the next frame, if all of it is synced.
    fn read_frame(&mut self) -> Option<u64> {
        let file = self.file.as_ref()?;
        let header = synced::<HEADER_BYTES>(file, self.next_frame)?;
        let (mut fields, mut position) = (&header[4..], self.next_frame + HEADER_BYTES as u64);
        let (lap, end) = (fields.get_u64(), position + u64::from(fields.get_u32()));
        if Some(lap) != self.lap || file.synced_until(position, end) < end {
            return None;
        }
        while position < end
            && let Some(header) = synced::<ENTRY_HEADER_BYTES>(file, position)
        {
            let mut fields = &header[..];
            let (marker, from) = (fields.get_u64(), u64::from(fields.get_u32()));
            let (path_length, length) = (u64::from(fields.get_u16()), u64::from(fields.get_u32()));
            let ranges = self.entries.entry(marker).or_default();
            match ranges.last_mut() {
                Some(last) if from <= last.end => last.end = last.end.max(from + length),
                _ => ranges.push(from..from + length),
            }
            position += ENTRY_HEADER_BYTES as u64 + path_length + length;
        }
        Some(end)
    }
}

fn synced<const LENGTH: usize>(file: &FileView, position: u64) -> Option<[u8; LENGTH]> {
    let (mut bytes, end) = ([0; LENGTH], position + LENGTH as u64);
    (file.synced_until(position, end) == end && file.read(position, &mut bytes) == LENGTH).then_some(bytes)
}
