//! Compares what one log has reported as durable with the synced state of its files.

use model::sorted::SortedMap;
use model::{LogStartReason, Offset, PartitionId};
use sim::DiskState;

use super::journal::Journal;
use crate::nodes::log_files::{self, LOG_START, SegmentFile, segment_base};

pub(super) struct Log {
    partition: PartitionId,
    start: Offset,
    /// The records from `start` up to here are reported as durable.
    end: Offset,
    /// That was checked up to here, and nothing has changed since.
    checked: Offset,
    /// The value of `end` at the last check.
    earlier_end: Offset,
    /// None until the next check, and while no directory has the log.
    files: Option<Files>,
}

struct Files {
    directory: String,
    /// The index of its log directory.
    root: usize,
    segments: SortedMap<Offset, Segment>,
    /// By path.
    markers: SortedMap<String, Marker>,
    /// The names to look up again before the next check.
    changed: Vec<String>,
}

struct Segment {
    path: String,
    batches: SegmentFile,
    has_synced_name: bool,
    /// The file itself is synced up to here.
    synced_length: u64,
}

struct Marker {
    base: Offset,
    id: u64,
    has_synced_name: bool,
}

/// Whether this is the name of a segment or of a journal marker.
pub(super) fn depends_on(name: &str) -> bool {
    segment_base(name).is_some() || Marker::named(name).is_some()
}

impl Log {
    pub(super) fn new(partition: PartitionId, start: Offset) -> Log {
        Log { partition, start, end: start, checked: start, earlier_end: start, files: None }
    }

    pub(super) fn with_earlier_end(self, earlier_end: Offset) -> Log {
        Log { earlier_end, ..self }
    }

    pub(super) fn directory(&self) -> Option<&str> {
        self.files.as_ref().map(|files| files.directory.as_str())
    }

    pub(super) fn has_same_files(&self, disk: &DiskState) -> bool {
        let mut segments = self.files.iter().flat_map(|files| files.segments.values());
        segments.any(|segment| disk.view(&segment.path).as_ref() == Some(&segment.batches.file))
    }

    pub(super) fn forget_files(&mut self) {
        self.files = None;
        self.check_again();
    }

    pub(super) fn check_again(&mut self) {
        self.checked = self.start;
    }

    pub(super) fn note_change(&mut self, name: &str) {
        let base = segment_base(name).or_else(|| Some(Marker::named(name)?.base));
        if let Some((files, base)) = self.files.as_mut().zip(base) {
            files.changed.push(name.to_owned());
            self.checked = self.checked.min(base);
        }
    }

    pub(super) fn report_durable(&mut self, end: Offset) {
        self.end = self.end.max(end);
    }

    pub(super) fn truncate(&mut self, to: Offset) {
        for offset in [&mut self.end, &mut self.checked, &mut self.earlier_end] {
            *offset = to.min(*offset);
        }
    }

    /// The segments below `to` may go only once recovery would not miss them.
    pub(super) fn advance_start(&mut self, to: Offset, disk: &DiskState, roots: &[String]) -> Result<(), String> {
        self.start = to;
        let Some(files) = self.files(disk, roots) else { return Ok(()) };
        let path = format!("{}/{LOG_START}", files.directory);
        let file = disk.view_synced(&path).filter(|file| file.synced_until(0, file.length()) == file.length());
        if to <= file.and_then(|file| log_files::checkpoint(&file, LOG_START)).unwrap_or(Offset::ZERO) {
            return Ok(());
        }
        Err(format!("deletes the records below {to}, but that offset is not synced in {path}"))
    }

    /// What the segments have against the reason for which the log start offset has just moved.
    pub(super) fn contradiction(
        &mut self,
        reason: LogStartReason,
        disk: &DiskState,
        roots: &[String],
    ) -> Option<String> {
        let start = self.start;
        let segments = &mut self.files(disk, roots)?.segments;
        let found = match reason {
            LogStartReason::Age { now, retention_ms, .. } => {
                let ages = segments.range_mut(..start).map(|(_, one)| one.batches.below(start).latest);
                // For a segment with a timestamp in the future, the time of its last write counts.
                let age = ages.filter(|latest| (0..=now.0).contains(&latest.0)).map(|latest| now.0 - latest.0).min()?;
                (age <= retention_ms).then(|| format!("one is {age} ms old and retention.ms is {retention_ms}"))
            }
            LogStartReason::Size { retention_bytes, .. } => {
                let kept: u64 = segments.range_mut(start..).map(|(_, one)| one.batches.file.length()).sum();
                (kept < retention_bytes)
                    .then(|| format!("{kept} bytes remain and retention.bytes is {retention_bytes}"))
            }
            _ => None,
        };
        found.map(|found| format!("deletes its records below {start}, but {found}"))
    }

    pub(super) fn check(&mut self, disk: &DiskState, roots: &[String], journals: &[Journal]) -> Result<(), String> {
        let (from, end, earlier_end) = (self.checked.max(self.start), self.end, self.earlier_end);
        if end <= from {
            return Ok(());
        }
        (self.checked, self.earlier_end) = (end, end);
        let Some(Files { root, segments, markers, .. }) = self.files(disk, roots) else { return Ok(()) };
        let mut next = end;
        for (&base, segment) in segments.range_mut(..end).rev() {
            let length = segment.batches.below(next).bytes;
            let in_journal = |position| {
                markers.iter_mut().filter(|(_, marker)| marker.base == base).find_map(|(path, marker)| {
                    marker.has_synced_name = marker.has_synced_name || disk.view_synced(path).is_some();
                    journals[*root].end_of(marker.id, position).filter(|_| marker.has_synced_name)
                })
            };
            let but = |why| Err(format!("counts the records below {end} as durable, but {why}"));
            if let Some(position) = segment.first_unsynced(length, in_journal)
                && !segment.batches.is_in_damaged_batch(position)
            {
                let path = &segment.path;
                return but(format!("byte {position} of {path} is neither synced nor recoverable from the journal"));
            }
            if 0 < length && !segment.has_synced_name {
                let synced = disk.view_synced(&segment.path);
                segment.has_synced_name = synced.as_ref() == Some(&segment.batches.file);
                // A power loss may bring back the file that compaction has replaced, which was checked before.
                let is_replacement = synced.is_some() && next <= earlier_end;
                if !segment.has_synced_name && !is_replacement {
                    return but(format!("a directory entry that leads to {} is not synced", segment.path));
                }
            }
            if base <= from {
                break;
            }
            next = base;
        }
        Ok(())
    }

    fn files(&mut self, disk: &DiskState, roots: &[String]) -> Option<&mut Files> {
        if self.files.is_none() {
            let suffix = format!("-{}", self.partition.index);
            let directory = log_files::directories(disk, roots, &suffix).remove(&self.partition)?;
            let (parent, _) = directory.rsplit_once('/')?;
            let (root, changed) = (roots.iter().position(|root| root == parent)?, disk.names_in(&directory));
            self.files =
                Some(Files { directory, root, segments: SortedMap::new(), markers: SortedMap::new(), changed });
        }
        let files = self.files.as_mut()?;
        while let Some(name) = files.changed.pop() {
            files.look_up(&name, disk);
        }
        Some(files)
    }
}

impl Files {
    fn look_up(&mut self, name: &str, disk: &DiskState) {
        let path = format!("{}/{name}", self.directory);
        if let Some(base) = segment_base(name) {
            match disk.view(&path).map(|file| SegmentFile::new(file, base)) {
                Some(batches) => {
                    self.segments.insert(base, Segment { path, batches, has_synced_name: false, synced_length: 0 })
                }
                None => self.segments.remove(&base),
            };
        } else if let Some(marker) = Marker::named(name) {
            match disk.view(&path) {
                Some(_) => self.markers.insert(path, marker),
                None => self.markers.remove(&path),
            };
        }
    }
}

impl Segment {
    /// The first byte below `length` that a power loss could take. `in_journal` tells how far the journal continues
    /// from a position.
    fn first_unsynced(&mut self, length: u64, mut in_journal: impl FnMut(u64) -> Option<u64>) -> Option<u64> {
        self.synced_length = self.batches.file.synced_until(self.synced_length, length);
        let mut position = self.synced_length;
        while position < length {
            let Some(end) = in_journal(position) else { return Some(position) };
            position = self.batches.file.synced_until(end, length);
        }
        None
    }
}

impl Marker {
    fn named(name: &str) -> Option<Marker> {
        let (segment, id) = name.strip_suffix(".tmp").unwrap_or(name).strip_suffix(".journal")?.rsplit_once('.')?;
        Some(Marker { base: segment_base(segment)?, id: u64::from_str_radix(id, 16).ok()?, has_synced_name: false })
    }
}
