//! A log's side of the journal.
//!
//! Truncation, compaction and a reset give the name of a segment to a new file, to which the old entries must not be
//! applied. So a segment has entries only while it has a *marker*: an empty file beside it, whose name contains the id
//! that the entries carry. The marker is durable before the first entry, and is removed before the segment is replaced.
//! Changes in one directory reach the disk in order, so that needs no sync and no free space.
//!
//! Each marker has a twin without the suffix `.tmp`, which backup tools often leave out. Either of them is enough.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use host::Disk;
use model::{Bug, Offset};

use super::{Entry, Journal, Source};
use crate::segment::Segment;
use crate::{Log, StorageError, files, recovery};

/// A release without a journal removes `.tmp` files when it opens a log.
const SUFFIX: &str = ".journal.tmp";
const TWIN_SUFFIX: &str = ".journal";

/// More new bytes go straight to the segment: writing them twice would take longer than a sync of their own.
const ENTRY_BYTES_MAX: u64 = 256 << 10;

/// The marker of one segment.
pub(crate) struct Marker<D: Disk> {
    journal: Arc<Journal<D>>,
    source: Arc<Source<D::File>>,
    base: Offset,
    /// The segment is durable up to this length, in its file or in the journal.
    durable_length: u64,
}

pub(super) fn path(segment: &str, id: u64) -> String {
    format!("{segment}.{id:016x}{SUFFIX}")
}

pub(super) fn twin_path(segment: &str, id: u64) -> String {
    format!("{segment}.{id:016x}{TWIN_SUFFIX}")
}

pub(crate) fn is_marker(name: &str) -> bool {
    let stem = name.strip_suffix(SUFFIX).or_else(|| name.strip_suffix(TWIN_SUFFIX));
    stem.and_then(|stem| stem.rsplit_once('.')).is_some_and(|(segment, _id)| recovery::base_of(segment).is_some())
}

impl<D: Disk> Drop for Marker<D> {
    fn drop(&mut self) {
        self.journal.forget(self.source.id);
    }
}

impl<D: Disk> Log<D> {
    /// From now on small appends become durable through `journal`, which is that of the log's parent directory.
    pub fn use_journal(&mut self, journal: Arc<Journal<D>>) {
        let name = self.directory.strip_prefix(&journal.log_directory);
        assert!(name.is_some_and(|name| name.starts_with('/')), "a log must use the journal of its own log directory");
        self.journal = Some(journal);
    }

    /// How much of a segment outlives a power loss.
    pub(crate) fn durable_length(&self, segment: &Segment<D::File>) -> u64 {
        let journaled = self.marker(segment.base).map_or(0, |marker| marker.durable_length);
        segment.synced_length.max(journaled)
    }

    /// The entry that makes the whole log durable, if there is one. If the last segment only lacks a marker, this
    /// creates it, and the sync of the log's files that follows makes it durable.
    pub(crate) fn journal_entry(&mut self) -> Option<Entry<D>> {
        let journal = self.journal.clone().filter(|journal| journal.is_writing())?;
        let active = self.active();
        let bytes = self.durable_length(active)..active.length;
        if bytes.is_empty() || ENTRY_BYTES_MAX < bytes.end - bytes.start {
            return None;
        }
        let Some(marker) = self.marker(active.base) else {
            self.create_marker(journal);
            return None;
        };
        let is_enough = self.directory_synced == self.directory_changes && active.base <= self.synced;
        is_enough.then(|| {
            let cached = self.recent.as_ref().and_then(|recent| active.cached_from(recent, bytes.start));
            Entry { journal, source: Arc::clone(&marker.source), bytes, cached }
        })
    }

    /// The journal has the segment at `base` up to `length`, and so the log up to `end`.
    pub(crate) fn journaled(&mut self, base: Offset, length: u64, end: Offset) {
        let counts_late_appends = self.config.planted.has(Bug::JournalCountsLateAppends) && base == self.active().base;
        let (length, end) = if counts_late_appends { (self.active().length, self.end()) } else { (length, end) };
        if let Some(marker) = self.markers.iter_mut().find(|marker| marker.base == base) {
            marker.durable_length = length;
            self.journaled = self.journaled.max(end);
        }
    }

    /// Tells the journal what a sync of the log's files has made unnecessary, and removes the markers of synced
    /// segments that grow no more.
    pub(crate) fn release_entries(&mut self) -> Result<(), StorageError> {
        let mut unused = Vec::new();
        for marker in &self.markers {
            let segment = &self.segments[self.segment_of(marker.base)];
            marker.source.synced_length.fetch_max(segment.synced_length, Ordering::Release);
            if segment.synced_length == segment.length && (self.is_closed || segment.base < self.active().base) {
                unused.push(marker.base);
            }
        }
        self.remove_markers(|base| unused.contains(&base))
    }

    /// Invalidates the entries of the segments whose base offsets are chosen.
    pub(crate) fn remove_markers(&mut self, is_chosen: impl Fn(Offset) -> bool) -> Result<(), StorageError> {
        for marker in self.markers.extract_if(.., |marker| is_chosen(marker.base)) {
            for path in [twin_path, path].map(|path| path(&marker.source.path, marker.source.id)) {
                files::remove_if_present(&self.disk, &path).map_err(|error| self.failure.note(&path, &error))?;
            }
            marker.source.synced_length.store(u64::MAX, Ordering::Release);
        }
        Ok(())
    }

    fn marker(&self, base: Offset) -> Option<&Marker<D>> {
        self.markers.iter().find(|marker| marker.base == base)
    }

    /// Without a marker the log syncs its own files, so a failure does no harm.
    fn create_marker(&mut self, journal: Arc<Journal<D>>) {
        let (active, id) = (self.active(), journal.new_id());
        if self.disk.create(&path(&active.path, id)).is_err() {
            return;
        }
        let _one_is_enough = self.disk.create(&twin_path(&active.path, id));
        let source = Source {
            id,
            path: active.path.clone(),
            file: active.file.clone(),
            synced_length: AtomicU64::new(active.synced_length),
            failure: self.failure.clone(),
        };
        self.markers.push(Marker { journal, source: Arc::new(source), base: active.base, durable_length: 0 });
        if !self.config.planted.has(Bug::JournalMarkerUnsynced) {
            self.directory_changes += 1;
        }
    }
}
