//! Syncs a log. A sync begins and finishes under the owner's lock, with the I/O outside it.
//!
//! A *flush* only makes the records durable, through the journal if it can. A *checkpoint* syncs the log's own files
//! and advances the recovery point, which takes several syncs. The two may overlap, and finish in either order.

use std::borrow::Cow;

use futures_util::future::{join, try_join_all};
use host::{Disk, File};
use model::{Bug, Epochs, Offset};
use smallvec::SmallVec;

use crate::error::Failure;
use crate::index_file::IndexFile;
use crate::journal::Entry;
use crate::recovery_point::{self, RecoveryPoint};
use crate::segment::Segment;
use crate::{Log, StorageError, checkpoint, epoch_checkpoint, index_file, producer_snapshot};

/// Maximum synced bytes beyond the recovery point. Recovery rewrites about this much.
const RECOVERY_POINT_LAG_MAX: u64 = 16 << 20;

/// Segment growth per producer between snapshots, which keeps snapshots small relative to the records.
const BYTES_A_PRODUCER: u64 = 1 << 10;

/// The I/O that makes all appends so far durable. Dropping it loses nothing.
#[must_use = "nothing is synced until this is run"]
pub struct PendingSync<D: Disk> {
    disk: D,
    /// Empty if there is an entry.
    directory: String,
    /// Has all that is not durable. Its file is synced only if the journal does not take it.
    entry: Option<Entry<D>>,
    files: Vec<(String, D::File)>,
    /// Index files to sync with the checkpoint, if there is one.
    indexes: Vec<IndexFile<D::File>>,
    is_directory_dirty: bool,
    failure: Failure,
    done: SyncedTo,
}

/// What a sync has made durable, for [`Log::finish_sync`].
#[derive(Debug)]
#[must_use = "pass the result back to the log"]
pub struct SyncedTo {
    end: Offset,
    /// Bytes of each segment, by base offset.
    lengths: SmallVec<[(Offset, u64); 1]>,
    directory_changes: u64,
    truncations: u64,
    rewrites: u64,
    /// Most syncs have none, and are small without it.
    checkpoint: Option<Box<Checkpoint>>,
    is_last: bool,
    /// The bytes are in the journal, and the files are not synced.
    is_journaled: bool,
    /// Identifies the log that began the sync.
    failure: Failure,
}

impl SyncedTo {
    /// False if the sync was begun by another log, which `log` has replaced.
    pub fn is_of<D: Disk>(&self, log: &Log<D>) -> bool {
        self.failure.is(&log.failure)
    }

    /// True if `log` was truncated or compacted meanwhile, so that its checkpoint will be discarded.
    pub fn is_outdated<D: Disk>(&self, log: &Log<D>) -> bool {
        (self.truncations, self.rewrites) != (log.truncations, log.rewrites)
    }
}

/// Files that shorten recovery. The sync writes them under temporary names, and [`Log::finish_sync`] installs them.
#[derive(Debug)]
struct Checkpoint {
    /// Distinguishes its temporary files from those of other syncs.
    number: u64,
    /// Base offsets of the segments whose index files are synced with it, and how often each was changed.
    indexes: Vec<(Offset, u32)>,
    /// The leader epochs, if they differ from the file.
    epochs: Option<Epochs>,
    /// Producer snapshots and their offsets.
    snapshots: Vec<(Offset, Vec<u8>)>,
    point: RecoveryPoint,
}

impl Checkpoint {
    fn temporary(&self, path: &str) -> String {
        format!("{path}.{}.tmp", self.number)
    }

    /// Its files in installation order. The recovery point is last, because it declares the others valid.
    fn paths(&self, directory: &str) -> Vec<String> {
        let epochs = self.epochs.iter().map(|_| format!("{directory}/{}", epoch_checkpoint::FILE_NAME));
        let snapshots = self.snapshots.iter().map(|(offset, _)| producer_snapshot::path(directory, *offset));
        let point = format!("{directory}/{}", recovery_point::FILE_NAME);
        epochs.chain(snapshots).chain([point]).collect()
    }

    /// The file contents, in the order of `paths`.
    fn contents(&self) -> impl Iterator<Item = Cow<'_, [u8]>> {
        let epochs = self.epochs.iter().map(|epochs| Cow::from(epoch_checkpoint::to_text(epochs).into_bytes()));
        let snapshots = self.snapshots.iter().map(|(_, bytes)| Cow::from(bytes));
        epochs.chain(snapshots).chain([Cow::from(self.point.to_text().into_bytes())])
    }

    /// Writes and syncs all of them, together, under temporary names. An error comes with the file that failed.
    async fn write<D: Disk>(&self, disk: &D, directory: &str) -> Result<(), (String, std::io::Error)> {
        let files = self.paths(directory).into_iter().zip(self.contents());
        let written = files.map(|(path, bytes)| async move {
            let written = checkpoint::write_temporary(disk, &self.temporary(&path), &bytes).await;
            written.map_err(|error| (path, error))
        });
        try_join_all(written).await.map(drop)
    }

    /// Best effort: recovery removes any that remain.
    fn remove_temporary<D: Disk>(&self, disk: &D, files: impl IntoIterator<Item = String>) {
        for path in files {
            let _is_left = disk.remove(&self.temporary(&path));
        }
    }

    /// Drops the snapshots that the log has discarded meanwhile, and returns their paths.
    fn take_what_is_gone(&mut self, directory: &str, is_gone: impl Fn(Offset) -> bool) -> Vec<String> {
        let snapshots = self.snapshots.extract_if(.., |(offset, _)| is_gone(*offset));
        snapshots.map(|(offset, _)| producer_snapshot::path(directory, offset)).collect()
    }
}

impl<D: Disk> Log<D> {
    /// Begins to make all appends so far durable, with a checkpoint if one is due. `None` if they already are.
    pub fn begin_sync(&mut self) -> Option<PendingSync<D>> {
        if self.has_unsynced() { self.begin_checkpoint().or_else(|| self.begin_flush()) } else { None }
    }

    /// Begins to make all appends so far durable, and nothing else. `None` if they already are. Only one flush may run
    /// at a time.
    pub fn begin_flush(&mut self) -> Option<PendingSync<D>> {
        self.has_unsynced().then(|| {
            let entry = self.journal_entry();
            self.pending(entry, None)
        })
    }

    /// True if the recovery point lags far enough for a checkpoint.
    pub fn needs_checkpoint(&self) -> bool {
        let (before, point) = (self.last_point(), self.current_point());
        let lag_max = (before.position / 4).max(self.config.checkpoint_bytes).clamp(1, RECOVERY_POINT_LAG_MAX);
        let is_due = before.segment != point.segment || before.position + lag_max <= point.position;
        is_due && self.is_settled && self.may_change().is_ok()
    }

    /// Begins to sync the log's own files and to advance the recovery point. `None` if that is not due.
    pub fn begin_checkpoint(&mut self) -> Option<PendingSync<D>> {
        if !self.needs_checkpoint() {
            return None;
        }
        let point = self.current_point();
        if self.snapshot_position + BYTES_A_PRODUCER * self.producers.iter().count() as u64 <= point.position {
            self.take_snapshot();
        }
        let checkpoint = self.checkpoint(point)?;
        Some(self.pending(None, Some(checkpoint)))
    }

    /// True if any append or directory change is not yet durable.
    pub fn has_unsynced(&self) -> bool {
        self.dirty().any(|segment| self.durable_length(segment) < segment.length)
            || self.directory_synced < self.directory_changes
    }

    /// True if crash recovery would have much to read and rewrite: an inactive segment, or much of the active one.
    pub fn has_much_unsynced(&self) -> bool {
        let active = self.active();
        // Recovery syncs a log without advancing its recovery point, which compaction waits for.
        let is_point_behind =
            self.synced == active.base && 0 < active.length && self.last_point().segment < active.base;
        is_point_behind || self.synced < active.base || active.synced_length + RECOVERY_POINT_LAG_MAX <= active.length
    }

    /// Begins the final sync of a clean shutdown, which leaves recovery little to check. The log becomes read-only.
    pub fn begin_close(&mut self) -> PendingSync<D> {
        self.take_snapshot();
        self.is_closed = true;
        let point = self.current_point();
        // A log that was always empty needs no checkpoint.
        let before = self.last_point();
        let has_unwritten = self.active().index.has_unwritten();
        let is_due = before != point || has_unwritten || self.unkept_snapshots().next().is_some();
        let checkpoint = is_due.then(|| self.checkpoint(point)).flatten();
        let mut pending = self.pending(None, checkpoint);
        pending.done.is_last = true;
        pending
    }

    /// Records a completed sync and returns the durable end offset. If the log was truncated meanwhile, that offset
    /// does not advance until the next sync.
    pub fn finish_sync(&mut self, done: SyncedTo) -> Offset {
        if self.is_closed && !done.is_last {
            // The final sync covers this one.
            self.discard(done.checkpoint.as_deref());
            return self.synced();
        }
        self.directory_synced = self.directory_synced.max(done.directory_changes);
        if done.truncations != self.truncations {
            self.discard(done.checkpoint.as_deref());
            return self.synced();
        }
        if done.is_journaled {
            done.lengths.into_iter().for_each(|(base, length)| self.journaled(base, length, done.end));
            return self.synced();
        }
        for &(base, length) in &done.lengths {
            let found = self.segments.binary_search_by_key(&base, |segment| segment.base);
            if let Ok(index) = found {
                let segment = &mut self.segments[index];
                segment.synced_length = segment.synced_length.max(length.min(segment.length));
            }
        }
        self.synced = self.synced.max(done.end);
        // The log has failed then, which its next operation reports. What was synced is durable all the same.
        let _failed = self.release_entries();
        self.drop_surplus();
        // If a segment was compacted meanwhile, the checkpoint covers its old index.
        let is_of_use = |checkpoint: &Checkpoint| {
            done.rewrites == self.rewrites && self.recovery_point.is_none_or(|before| before <= checkpoint.point)
        };
        match done.checkpoint {
            Some(checkpoint) if is_of_use(&checkpoint) => self.put_in_place(*checkpoint),
            unused => self.discard(unused.as_deref()),
        }
        if let Some(&(segment, position)) = done.lengths.last() {
            self.advance_sync_marker(RecoveryPoint { segment, position }, done.end);
        }
        let recovery_point = self.recovery_point;
        let _failed = self.remove_sync_marker(|point| Some(point) <= recovery_point);
        self.assert_invariants();
        self.synced()
    }

    /// The offset below which all records are durable.
    pub fn synced(&self) -> Offset {
        self.synced.max(self.journaled)
    }

    /// Where recovery would begin to scan.
    fn last_point(&self) -> RecoveryPoint {
        self.recovery_point.unwrap_or(RecoveryPoint { segment: self.segments[0].base, position: 0 })
    }

    fn current_point(&self) -> RecoveryPoint {
        let active = self.active();
        RecoveryPoint { segment: active.base, position: active.length }
    }

    /// Prepares a checkpoint at `point`, the log's end. `None` if an index cannot be written, since recovery would
    /// trust its stale content below that point.
    fn checkpoint(&mut self, point: RecoveryPoint) -> Option<Checkpoint> {
        let (active, full) = self.segments.split_last_mut()?;
        let mut full = full.iter_mut().filter(|segment| !segment.is_at_rest());
        let rested = full.try_for_each(|segment| segment.rest(&self.disk, &self.directory));
        if let Err(error) = rested.and_then(|()| active.write_index(&self.disk, &self.directory)) {
            tracing::warn!(%error, "cannot write an index; the recovery point is not advanced");
            return None;
        }
        Some(Checkpoint {
            number: self.syncs_begun,
            indexes: Vec::new(),
            epochs: self.unkept_epochs(),
            snapshots: self.unkept_snapshots().collect(),
            point,
        })
    }

    fn unkept_snapshots(&self) -> impl Iterator<Item = (Offset, Vec<u8>)> {
        self.snapshots.iter().filter_map(|snapshot| Some((snapshot.offset, snapshot.unkept.clone()?)))
    }

    /// The leader epochs, if they differ from their checkpoint.
    fn unkept_epochs(&self) -> Option<Epochs> {
        let is_kept = match &self.kept_epochs {
            Some(kept) => *kept == self.epochs || self.config.planted.has(Bug::StaleEpochCheckpoint),
            None => false,
        };
        (!is_kept).then(|| self.epochs.clone())
    }

    /// Renames a checkpoint's files into place. Errors are not fatal: the files only shorten recovery.
    fn put_in_place(&mut self, mut checkpoint: Checkpoint) {
        let gone = checkpoint.take_what_is_gone(&self.directory, |offset| {
            self.snapshots.binary_search_by_key(&offset, |snapshot| snapshot.offset).is_err()
        });
        checkpoint.remove_temporary(&self.disk, gone);
        let paths = checkpoint.paths(&self.directory);
        let rename = |path: &&String| {
            let renamed = self.disk.rename(&checkpoint.temporary(path), path);
            if let Err(error) = &renamed {
                tracing::warn!(path, %error, "cannot rename a checkpoint file; the recovery point is not advanced");
            }
            renamed.is_ok()
        };
        let placed = paths.iter().take_while(rename).count();
        checkpoint.remove_temporary(&self.disk, paths[placed..].iter().cloned());
        // The log must know each file in place, even if the rest is not: a truncation must remove or replace it.
        let placed_snapshots = placed.saturating_sub(usize::from(checkpoint.epochs.is_some()));
        for (offset, _) in checkpoint.snapshots.iter().take(placed_snapshots) {
            if let Ok(index) = self.snapshots.binary_search_by_key(offset, |snapshot| snapshot.offset) {
                self.snapshots[index].unkept = None;
            }
        }
        if checkpoint.epochs.is_some() && 0 < placed {
            self.kept_epochs = checkpoint.epochs;
        }
        if placed < paths.len() {
            return;
        }
        for &(base, changes) in &checkpoint.indexes {
            if let Ok(index) = self.segments.binary_search_by_key(&base, |segment| segment.base) {
                self.segments[index].index.synced(changes);
            }
        }
        self.recovery_point = Some(checkpoint.point);
        self.remove_passed_snapshots();
    }

    /// Removes the temporary files of an unused checkpoint.
    fn discard(&self, checkpoint: Option<&Checkpoint>) {
        if let Some(checkpoint) = checkpoint {
            checkpoint.remove_temporary(&self.disk, checkpoint.paths(&self.directory));
        }
    }

    /// The segments with unsynced bytes. Skips those below the synced offset or the log start: there may be thousands.
    fn dirty(&self) -> impl Iterator<Item = &Segment<D::File>> {
        let first = self.segments.partition_point(|segment| segment.end <= self.synced);
        let is_dirty = |segment: &&Segment<D::File>| segment.synced_length < segment.length;
        let is_gone = |segment: &Segment<D::File>| segment.end <= self.start;
        debug_assert!(self.segments[..first].iter().all(|segment| !is_dirty(&segment) || is_gone(segment)));
        self.segments[first..].iter().filter(is_dirty)
    }

    fn pending(&mut self, entry: Option<Entry<D>>, mut checkpoint: Option<Checkpoint>) -> PendingSync<D> {
        self.syncs_begun += 1;
        let mut indexes = Vec::new();
        if let Some(checkpoint) = &mut checkpoint {
            let unsynced = self.segments.iter().filter_map(|segment| Some((segment.base, segment.index.unsynced()?)));
            (checkpoint.indexes, indexes) =
                unsynced.map(|(base, (file, changes))| ((base, changes), file.clone())).unzip();
        }
        let dirty = || self.dirty();
        PendingSync {
            disk: self.disk.clone(),
            directory: if entry.is_some() { String::new() } else { self.directory.clone() },
            indexes,
            files: dirty()
                .filter(|_| entry.is_none())
                .map(|segment| (segment.path.clone(), segment.file.clone()))
                .collect(),
            entry,
            is_directory_dirty: self.directory_synced < self.directory_changes
                && !self.config.planted.has(Bug::UnsyncedDirectory),
            failure: self.failure.clone(),
            done: SyncedTo {
                end: self.end(),
                lengths: dirty().map(|segment| (segment.base, segment.length)).collect(),
                directory_changes: self.directory_changes,
                truncations: self.truncations,
                rewrites: self.rewrites,
                checkpoint: checkpoint.map(Box::new),
                is_last: false,
                is_journaled: false,
                failure: self.failure.clone(),
            },
        }
    }

    /// Trims truncated files to their logical length, once the files that follow them are durable.
    fn drop_surplus(&mut self) {
        if self.directory_synced < self.directory_changes || self.surplus_dropped == self.truncations {
            return;
        }
        // No later file bounds it yet, so a replay of its entries would leave a hole that looks like damage.
        if self.active().has_surplus && !self.markers.is_empty() {
            return;
        }
        self.surplus_dropped = self.truncations;
        for segment in self.segments.iter_mut().filter(|segment| segment.has_surplus) {
            // This only frees space: recovery knows where the segment ends.
            match segment.file.set_length(segment.length) {
                Ok(()) => segment.has_surplus = false,
                Err(error) => {
                    tracing::warn!(file = segment.path, %error, "cannot free the space of a truncated segment");
                    self.surplus_dropped = 0;
                }
            }
        }
    }
}

impl<D: Disk> PendingSync<D> {
    /// Performs the disk I/O.
    ///
    /// # Errors
    /// `Failed`, which is final for the log: it is no longer known which writes are durable.
    pub async fn run(mut self) -> Result<SyncedTo, StorageError> {
        self.failure.check()?;
        if let Some(mut entry) = self.entry.take() {
            if entry.write().await.map_err(|error| self.failure.keep(error))? {
                return Ok(SyncedTo { is_journaled: true, ..self.done });
            }
            self.files.push(entry.segment_file());
        }
        let Some(checkpoint) = &self.done.checkpoint else {
            self.sync().await?;
            return Ok(self.done);
        };
        // Concurrently, so that the device can batch the syncs. The checkpoint is installed only after all complete.
        let kept = async {
            let indexes = self.indexes.iter().map(|index| async {
                index.sync().await.map_err(|error| (index_file::path(&self.directory, index.base()), error))
            });
            let written = checkpoint.write(&self.disk, &self.directory);
            join(try_join_all(indexes), written).await
        };
        let (synced, (indexed, written)) = join(self.sync(), kept).await;
        let kept = indexed.and(written);
        synced?;
        let mut done = self.done;
        if let Err((path, error)) = kept {
            // For example a full disk. The records are durable; recovery only has more to check.
            tracing::warn!(path, %error, "cannot write a checkpoint file; the recovery point is not advanced");
            if let Some(checkpoint) = done.checkpoint.take() {
                checkpoint.remove_temporary(&self.disk, checkpoint.paths(&self.directory));
            }
        }
        Ok(done)
    }

    async fn sync(&self) -> Result<(), StorageError> {
        for (path, file) in &self.files {
            file.sync().await.map_err(|error| self.failure.note(path, &error))?;
        }
        // The journal syncs these files too, and the error may have been reported to the journal instead.
        self.failure.check()?;
        if self.is_directory_dirty {
            let synced = self.disk.sync_directory(&self.directory).await;
            synced.map_err(|error| self.failure.note(&self.directory, &error))?;
        }
        Ok(())
    }
}
