//! Copies a log to another directory while it is in use, and then makes the log use the copy.
//!
//! Segments are copied in steps, each planned under the owner's lock and written outside it. Batches are verified on
//! the way, so that a bad read does not become part of the copy. A segment that was truncated or compacted meanwhile is
//! copied again. The small state files are written last, from memory.

use model::sorted::Entry;
use std::io;
use std::sync::Arc;

use futures_util::future::try_join_all;
use host::{Disk, File};
use model::sorted::{SortedMap, SortedSet};
use model::{Epochs, Offset};

use crate::error::Failure;
use crate::journal::Marker;
use crate::recovery::segment_path;
use crate::segment::Segment;
use crate::walk::{WHOLE_CHUNK, Walk, refused};
use crate::{
    Log, StorageError, compaction, epoch_checkpoint, files, index_file, log_start, producer_snapshot, recovery_point,
    withheld,
};

/// A step keeps the files of its segments open until they are synced.
const SEGMENTS_PER_STEP: usize = 16;

/// A copy in progress. Its directory is no valid log before it is [sealed](LogCopy::seal).
pub struct LogCopy<D: Disk> {
    disk: D,
    directory: String,
    /// How much of each segment it has, by base offset.
    segments: SortedMap<Offset, Extent>,
    unsynced: SortedMap<String, D::File>,
    /// The segment files that the log will use.
    opened: SortedMap<Offset, D::File>,
    /// The log's number of truncations when the state files were written.
    sealed_at: Option<u64>,
}

/// A segment's content at some moment.
#[derive(Clone)]
struct Extent {
    identity: Arc<()>,
    length: u64,
    end: Offset,
    /// The number of changes to its index file, if there is one.
    index: Option<u32>,
    /// There is a producer snapshot file for its base offset.
    has_snapshot: bool,
}

/// What [`LogCopy::write`] is to do next.
pub struct CopyStep<D: Disk> {
    source: String,
    /// Segments of the copy that the log no longer has in that form.
    obsolete: Vec<Offset>,
    segments: Vec<(Offset, Extent, D::File)>,
    bytes_max: u64,
    /// A checksum covers neither the offset nor the leader epoch of a batch.
    epochs: Epochs,
    /// All that the copy lacks, also beyond this step.
    pub bytes_left: u64,
    /// The copy will have everything that the log had when this was planned.
    pub is_last: bool,
}

/// The files of a log other than its segments and their indexes.
pub struct StateFiles {
    source: String,
    contents: Vec<(String, String)>,
    snapshots: Vec<Offset>,
    truncations: u64,
}

/// Keeps the journal responsible for the log's former files. Drop it once no start can use them any more.
pub struct FormerFiles<D: Disk> {
    _markers: Vec<Marker<D>>,
}

/// On which side a copy failed. The log itself remains usable.
#[derive(Debug, thiserror::Error)]
pub enum CopyError {
    /// It may only have changed since the step was planned.
    #[error(transparent)]
    Source(StorageError),
    #[error(transparent)]
    Destination(StorageError),
}

fn failed(path: &str) -> impl Fn(io::Error) -> CopyError {
    move |error| CopyError::Destination(StorageError::of(path, &error))
}

impl<D: Disk> Log<D> {
    /// Plans to copy about `bytes_max` of what `copy` lacks, oldest first.
    pub fn plan_copy(&self, copy: &LogCopy<D>, bytes_max: u64) -> CopyStep<D> {
        let mut obsolete: SortedSet<Offset> = copy.segments.keys().copied().collect();
        let (mut segments, mut bytes_left, mut are_all_planned) = (Vec::new(), 0, true);
        for segment in &self.segments {
            let is_prefix =
                |copied: &&Extent| Arc::ptr_eq(&copied.identity, &segment.identity) && copied.length <= segment.length;
            let (copied, wanted) = (copy.segments.get(&segment.base).filter(is_prefix), self.extent(segment));
            if let Some(copied) = copied {
                obsolete.remove(&segment.base);
                let content = |extent: &Extent| (extent.length, extent.index, extent.has_snapshot);
                if content(copied) == content(&wanted) {
                    continue;
                }
            }
            if bytes_left < bytes_max && segments.len() < SEGMENTS_PER_STEP {
                segments.push((segment.base, wanted, segment.file.clone()));
            } else {
                are_all_planned = false;
            }
            bytes_left += segment.length - copied.map_or(0, |copied| copied.length);
        }
        let (source, obsolete) = (self.directory.clone(), obsolete.into_iter().collect());
        let is_last = are_all_planned && bytes_left <= bytes_max;
        CopyStep { source, obsolete, segments, bytes_max, epochs: self.epochs.clone(), bytes_left, is_last }
    }

    fn extent(&self, segment: &Segment<D::File>) -> Extent {
        let snapshot = self.snapshots.binary_search_by_key(&segment.base, |snapshot| snapshot.offset);
        Extent {
            identity: segment.identity.clone(),
            length: segment.length,
            end: segment.end,
            index: segment.index.file_changes(),
            has_snapshot: snapshot.is_ok_and(|index| self.snapshots[index].unkept.is_none()),
        }
    }

    /// From now until [`Log::switch_to`], the owner must allow only appends and truncations: no sync, no compaction, no
    /// new start offset and no reset.
    pub fn state_files(&self) -> StateFiles {
        let contents = [
            (log_start::FILE_NAME, (Offset::ZERO < self.start).then(|| log_start::to_text(self.start))),
            (recovery_point::FILE_NAME, self.recovery_point.map(|point| point.to_text())),
            (epoch_checkpoint::FILE_NAME, self.kept_epochs.as_ref().map(epoch_checkpoint::to_text)),
            (compaction::CHECKPOINT, self.compacted.map(log_start::to_text)),
        ];
        let contents = contents.into_iter().filter_map(|(name, text)| Some((format!("/{name}"), text?)));
        let withheld = self.withheld.iter().map(|offsets| (withheld::path("", offsets), String::new()));
        let marker = (Offset::ZERO < self.start).then(|| (log_start::marker_path("", self.start), String::new()));
        let snapshots = self.snapshots.iter().filter(|snapshot| snapshot.unkept.is_none());
        StateFiles {
            source: self.directory.clone(),
            contents: contents.chain(withheld).chain(marker).collect(),
            snapshots: snapshots.map(|snapshot| snapshot.offset).collect(),
            truncations: self.truncations,
        }
    }

    /// Adds the last appends to a sealed copy, without a sync. False if the copy needs another step and another seal.
    ///
    /// # Errors
    /// Also if the log has failed or is closed.
    pub fn complete_copy(&self, copy: &mut LogCopy<D>, bytes_max: u64) -> Result<bool, CopyError> {
        self.may_change().map_err(CopyError::Source)?;
        let step = self.plan_copy(copy, bytes_max);
        if copy.sealed_at != Some(self.truncations) || !step.obsolete.is_empty() || !step.is_last {
            return Ok(false);
        }
        copy.write(step)?;
        copy.open_segments()?;
        Ok(true)
    }

    /// Uses the files of `copy` from now on, without a journal. What was durable before is durable in them.
    ///
    /// # Panics
    /// Unless [`Log::complete_copy`] has just returned true.
    pub fn switch_to(&mut self, copy: &mut LogCopy<D>) -> FormerFiles<D> {
        let durable: Vec<u64> = self.segments.iter().map(|segment| self.durable_length(segment)).collect();
        self.directory.clone_from(&copy.directory);
        for (segment, durable_length) in self.segments.iter_mut().zip(durable) {
            let Some(file) = copy.opened.remove(&segment.base) else { panic!("{} is not in the copy", segment.path) };
            segment.file = file;
            segment.path = segment_path(&self.directory, segment.base);
            (segment.synced_length, segment.has_surplus) = (durable_length, false);
            segment.index.relocate(&self.disk, &self.directory, segment.base);
        }
        (self.synced, self.journaled) = (self.synced(), Offset::ZERO);
        (self.journal, self.sync_marker) = (None, None);
        // The former journal may still sync the former files. An error of either disk must not fail the other.
        self.failure = Failure::default();
        self.directory_changes += 1;
        let former = FormerFiles { _markers: std::mem::take(&mut self.markers) };
        self.mark_recovered();
        self.assert_invariants();
        former
    }
}

impl<D: Disk> LogCopy<D> {
    /// `directory` must exist, and have no file of a log.
    pub fn new(disk: &D, directory: &str) -> LogCopy<D> {
        LogCopy {
            disk: disk.clone(),
            directory: directory.into(),
            segments: SortedMap::new(),
            unsynced: SortedMap::new(),
            opened: SortedMap::new(),
            sealed_at: None,
        }
    }

    pub fn bytes(&self) -> u64 {
        self.segments.values().map(|segment| segment.length).sum()
    }

    /// The offset after the last record that it has.
    pub fn end(&self) -> Option<Offset> {
        self.segments.values().map(|segment| segment.end).max()
    }

    /// Writes a step without syncing it, and returns the bytes of its batches.
    ///
    /// # Errors
    /// After an error of the source, the next step continues where this one stopped.
    pub fn write(&mut self, step: CopyStep<D>) -> Result<u64, CopyError> {
        for base in step.obsolete {
            model::reached!("a copied segment was deleted or changed in its log");
            for path in [segment_path, index_file::path, producer_snapshot::path] {
                self.remove(&path(&self.directory, base))?;
            }
            self.segments.remove(&base);
        }
        let mut written = 0;
        for (base, wanted, file) in step.segments {
            let empty = Extent { length: 0, end: base, index: None, has_snapshot: false, ..wanted.clone() };
            let mut copied = self.segments.get(&base).cloned().unwrap_or(empty);
            let (before, bytes_max) = (copied.length, step.bytes_max.saturating_sub(written));
            let result = self.write_segment((&step.source, base, &file), &step.epochs, &mut copied, &wanted, bytes_max);
            written += copied.length - before;
            self.segments.insert(base, copied);
            result?;
        }
        Ok(written)
    }

    fn write_segment(
        &mut self,
        (source, base, file): (&str, Offset, &D::File),
        epochs: &Epochs,
        copied: &mut Extent,
        wanted: &Extent,
        bytes_max: u64,
    ) -> Result<(), CopyError> {
        let (from, to) = (segment_path(source, base), segment_path(&self.directory, base));
        let target = self.open_to_write(&to)?;
        if target.length().map_err(failed(&to))? != copied.length {
            return Err(failed(&to)(io::Error::other("another program has changed the file")));
        }
        let limit = wanted.length.min(copied.length.saturating_add(bytes_max));
        let (mut walk, mut buffer) = (Walk::new(file, copied.length, wanted.length, WHOLE_CHUNK), Vec::new());
        let mut next = copied.end;
        while walk.position() < limit {
            let position = walk.position();
            let unreadable = |error| CopyError::Source(refused(&from, position, error));
            let Some(header) = walk.verified().map_err(unreadable)? else { break };
            if header.base_offset != next || epochs.epoch_at(next).is_some_and(|epoch| epoch != header.leader_epoch) {
                let reason = format!("the batch at offset {next} has another offset or leader epoch");
                return Err(CopyError::Source(StorageError::Corrupt { file: from, position, reason }));
            }
            next = header.end_offset();
            buffer.extend_from_slice(walk.batch(&header).map_err(unreadable)?);
            walk.step(&header);
            if WHOLE_CHUNK <= buffer.len() || limit <= walk.position() {
                target.write_at(copied.length, &buffer).map_err(failed(&to))?;
                (copied.length, copied.end) = (walk.position(), header.end_offset());
                buffer.clear();
            }
        }
        if copied.length == wanted.length {
            if wanted.index.is_some() && copied.index != wanted.index {
                self.copy_file(index_file::path, source, base)?;
            }
            if wanted.has_snapshot && !copied.has_snapshot {
                self.copy_file(producer_snapshot::path, source, base)?;
            }
            *copied = wanted.clone();
        }
        Ok(())
    }

    /// Copies an index or a snapshot. Both have checksums, and the log can do without them.
    fn copy_file(&mut self, path: fn(&str, Offset) -> String, source: &str, offset: Offset) -> Result<(), CopyError> {
        let (from, to) = (path(source, offset), path(&self.directory, offset));
        let unreadable = |error| CopyError::Source(StorageError::of_read(&from, &error));
        let file = match self.disk.open(&from) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            opened => opened.map_err(unreadable)?,
        };
        let (target, length) = (self.open_to_write(&to)?, file.length().map_err(unreadable)?);
        let (mut buffer, mut position) = (vec![0; length.min(WHOLE_CHUNK as u64) as usize], 0);
        while let read @ 1.. = file.read_at(position, &mut buffer).map_err(unreadable)? {
            target.write_at(position, &buffer[..read]).map_err(failed(&to))?;
            position += read as u64;
        }
        target.set_length(position).map_err(failed(&to))
    }

    /// Writes the state files, in place of those of an earlier seal. The last step must have been planned with `state`.
    /// After the next [`sync`](LogCopy::sync) the directory is a log that can be opened.
    ///
    /// # Errors
    /// Those of either disk.
    pub fn seal(&mut self, state: StateFiles) -> Result<(), CopyError> {
        let has_snapshot = |offset| self.segments.get(&offset).is_some_and(|segment| segment.has_snapshot);
        let mut stale = files::list(&self.disk, &self.directory).map_err(failed(&self.directory))?;
        stale.retain(|name| {
            let is_of_segment = name.ends_with(".log") || name.ends_with(".index");
            !is_of_segment && !producer_snapshot::offset_of(name).is_some_and(has_snapshot)
        });
        let missing: Vec<Offset> = state.snapshots.into_iter().filter(|offset| !has_snapshot(*offset)).collect();
        for name in stale {
            self.remove(&format!("{}/{name}", self.directory))?;
        }
        for offset in missing {
            self.copy_file(producer_snapshot::path, &state.source, offset)?;
        }
        for (name, text) in state.contents {
            let path = format!("{}{name}", self.directory);
            self.open_to_write(&path)?.write_at(0, text.as_bytes()).map_err(failed(&path))?;
        }
        self.sealed_at = Some(state.truncations);
        Ok(())
    }

    /// Makes all that was written durable.
    ///
    /// # Errors
    /// The copy is then useless.
    pub async fn sync(&mut self) -> Result<(), CopyError> {
        let files = std::mem::take(&mut self.unsynced);
        try_join_all(files.iter().map(async |(path, file)| file.sync().await.map_err(failed(path)))).await?;
        self.disk.sync_directory(&self.directory).await.map_err(failed(&self.directory))
    }

    /// Its directory has been renamed.
    pub fn renamed(&mut self, directory: &str) {
        self.directory = directory.into();
        self.opened.clear();
        let unsynced = std::mem::take(&mut self.unsynced).into_iter();
        let moved = |path: String| format!("{directory}/{}", path.rsplit('/').next().unwrap_or_default());
        self.unsynced = unsynced.map(|(path, file)| (moved(path), file)).collect();
    }

    /// Opens the segments in advance, so that [`Log::complete_copy`] holds the owner's lock only briefly.
    ///
    /// # Errors
    /// Those of the disk, or too many open files.
    pub fn open_segments(&mut self) -> Result<(), CopyError> {
        for &base in self.segments.keys() {
            if let Entry::Vacant(entry) = self.opened.entry(base) {
                let path = segment_path(&self.directory, base);
                entry.insert(self.disk.open(&path).map_err(failed(&path))?);
            }
        }
        Ok(())
    }

    fn open_to_write(&mut self, path: &str) -> Result<D::File, CopyError> {
        if let Some(file) = self.unsynced.get(path) {
            return Ok(file.clone());
        }
        let opened = match self.disk.open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => self.disk.create(path),
            opened => opened,
        };
        let file = opened.map_err(failed(path))?;
        self.unsynced.insert(path.into(), file.clone());
        Ok(file)
    }

    fn remove(&mut self, path: &str) -> Result<(), CopyError> {
        self.unsynced.remove(path);
        files::remove_if_present(&self.disk, path).map_err(failed(path))
    }
}
