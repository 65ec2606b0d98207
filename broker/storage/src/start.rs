//! Advances the log start offset: makes it durable, applies it, then [removes](crate::removal) the segments below it.
//!
//! The change begins and finishes under the log's lock, with the I/O outside it. After a power loss in between,
//! recovery finds the new offset and removes those segments, so their producer state is made durable first. An offset
//! beyond the log's end empties the log, as a follower needs when its leader has deleted the records that it would
//! fetch next.

use host::Disk;
use model::{Bug, Epochs, Offset, ProducerId, Producers};

use crate::error::Failure;
use crate::recovery::segment_path;
use crate::segment::Segment;
use crate::{Log, PendingRemoval, StorageError, checkpoint, index_file, log_start, producer_snapshot, recovery_point};

/// A new log start offset that is not yet durable. At most one per log. Dropping it changes nothing.
#[must_use = "the log start offset is unchanged until this is run"]
pub struct PendingStart<D: Disk> {
    disk: D,
    directory: String,
    from: Offset,
    to: Offset,
    /// Producer state that would be lost with the deleted segments, or the error of reading them.
    snapshot: Result<Option<Vec<u8>>, StorageError>,
    is_planted: bool,
    failure: Failure,
}

/// A durable log start offset, for [`Log::finish_start`].
#[derive(Clone, Debug)]
#[must_use = "pass the result back to the log"]
pub struct StartKept {
    to: Offset,
    has_snapshot: bool,
}

impl<D: Disk> Log<D> {
    /// Begins to move the log's start up to `to`. None if it is there already.
    pub fn begin_start(&self, to: Offset) -> Option<PendingStart<D>> {
        (self.start < to && !self.is_closed).then(|| self.pending_start(to, self.snapshot_for_new_start(to)))
    }

    /// Begins to store another replica's [producer state](Log::sequences_at) as that of the log start offset, and also
    /// returns its producers. None unless the log is empty and has no state of its own.
    pub fn begin_adoption(&self, sequences: &[u8]) -> Option<(PendingStart<D>, Vec<ProducerId>)> {
        let has_state = !self.producers.is_empty() || self.snapshots.iter().any(|one| one.offset == self.start);
        if has_state || self.start < self.end() || self.is_closed {
            return None;
        }
        let producers = producer_snapshot::decode(sequences)?.iter().map(|(id, _)| id).collect();
        Some((self.pending_start(self.start, Ok(Some(sequences.to_vec()))), producers))
    }

    fn pending_start(&self, to: Offset, snapshot: Result<Option<Vec<u8>>, StorageError>) -> PendingStart<D> {
        let (disk, directory, failure) = (self.disk.clone(), self.directory.clone(), self.failure.clone());
        PendingStart {
            disk,
            directory,
            from: self.start,
            to,
            snapshot,
            is_planted: self.config.planted.has(Bug::LogStartUnsynced),
            failure,
        }
    }

    /// Applies the durable log start offset and removes the segments wholly below it.
    ///
    /// # Errors
    /// As for [`Log::let_go`].
    pub fn finish_start(&mut self, kept: StartKept) -> Result<(), StorageError> {
        let removal = self.let_go(kept)?;
        self.remove_now(removal)
    }

    /// As [`Log::finish_start`], but leaves the removal to the caller. Until that is [done](Log::removed), the log must
    /// not be reset to a lower offset, which could reuse the file names.
    ///
    /// # Errors
    /// `Full` if the start is beyond the log's end and its segment cannot be created. The log is then as it was, but a
    /// restart would find the new start: call this again. Others are final.
    pub fn let_go(&mut self, kept: StartKept) -> Result<PendingRemoval<D>, StorageError> {
        self.may_change()?;
        if kept.to == self.start && kept.has_snapshot {
            // Adopted state. Batches may have been appended since.
            self.snapshot_kept(kept.to);
            self.producers = self.producers_at(self.end())?;
        }
        if kept.to <= self.start {
            return Ok(self.removal(Vec::new(), Offset::ZERO));
        }
        if kept.has_snapshot {
            self.snapshot_kept(kept.to);
        }
        let removal = if self.end() < kept.to {
            self.reset_beyond_end(kept.to)?
        } else {
            self.start = kept.to;
            self.producers.begin_at(kept.to);
            self.epochs.start_at(kept.to);
            self.epochs.truncate_to(self.end());
            self.synced = self.synced.max(kept.to);
            self.take_whole_segments_below_start()?
        };
        self.assert_invariants();
        Ok(removal)
    }

    /// Frees space for the log start checkpoint by removing the indexes of the segments below `to`, which are derived
    /// data.
    ///
    /// # Errors
    /// Disk errors, final.
    pub fn make_room_below(&mut self, to: Offset) -> Result<(), StorageError> {
        self.may_change()?;
        let below = self.segments[..self.segments.len() - 1].partition_point(|segment| segment.end <= to);
        self.remove_indexes_of(0..below)
    }

    /// Removes the last segment if all its records are deleted. A truncation leaves such a one, and so does a crash or
    /// a full disk while the start offset moves to the end.
    pub(crate) fn remove_segment_below_start(&mut self) -> Result<(), StorageError> {
        if self.start < self.end() || self.start <= self.segments[0].base {
            return Ok(());
        }
        let removal = self.take_whole_segments_below_start()?;
        self.remove_now(removal)
    }

    /// Takes out the segments that end at or before the start. If that is all of them, a new one begins first.
    fn take_whole_segments_below_start(&mut self) -> Result<PendingRemoval<D>, StorageError> {
        if self.end() == self.start && 0 < self.active().length {
            match self.roll(0, self.start) {
                // Keep the segment until there is space for the next one.
                Err(error) if !error.is_for_want() => return Err(error),
                _ => {}
            }
        }
        let below = self.segments[..self.segments.len() - 1].partition_point(|segment| segment.end <= self.start);
        let first = self.segments[below].base;
        self.remove_markers(|base| base < first)?;
        self.remove_sync_marker(|point| point.segment < first)?;
        let gone = self.segments.drain(..below).collect();
        Ok(self.removal(gone, first))
    }

    /// Replaces all segments with an empty one at `start`, which is beyond the log's end.
    fn reset_beyond_end(&mut self, start: Offset) -> Result<PendingRemoval<D>, StorageError> {
        let path = segment_path(&self.directory, start);
        let file =
            self.disk.create(&path).map_err(|error| self.failure.fail_unless_resource_shortage(&path, &error))?;
        model::reached!("a log was begun anew beyond its end");
        self.truncations += 1;
        self.remove_markers(|_| true)?;
        self.remove_sync_marker(|_| true)?;
        self.forget_compaction_from(Offset::ZERO)?;
        if self.recovery_point.take().is_some() {
            self.remove(&format!("{}/{}", self.directory, recovery_point::FILE_NAME))?;
        }
        self.directory_changes += 1;
        let next = Segment::new(start, path, file, &self.config);
        let gone = std::mem::replace(&mut self.segments, vec![next]);
        let removal = self.removal(gone, start.plus(1));
        self.producers = Producers::default();
        self.epochs = Epochs::default();
        self.is_sealed = false;
        (self.start, self.synced) = (start, start);
        Ok(removal)
    }

    pub(crate) fn remove_segment(&mut self, segment: &Segment<D::File>) -> Result<(), StorageError> {
        let removed = index_file::remove(&self.disk, &self.directory, segment.base);
        removed.map_err(|error| self.failure.note(&segment.path, &error))?;
        self.remove(&segment.path)
    }
}

impl<D: Disk> PendingStart<D> {
    /// Where the log will begin.
    pub fn to(&self) -> Offset {
        self.to
    }

    /// Performs the disk I/O.
    ///
    /// # Errors
    /// `Full` if there is no space for the checkpoint: the log start offset is unchanged. Others are final.
    pub async fn run(self) -> Result<StartKept, StorageError> {
        let PendingStart { disk, directory, from, to, snapshot, is_planted, failure } = self;
        failure.check()?;
        let snapshot = snapshot?;
        let has_snapshot = snapshot.is_some();
        let snapshot = snapshot.map(|bytes| (producer_snapshot::path(&directory, to), bytes));
        let start = (format!("{directory}/{}", log_start::FILE_NAME), log_start::to_text(to).into_bytes());
        // The log would never learn of a snapshot that was stored without the start offset, and never remove it.
        let files: Vec<_> = snapshot.into_iter().chain((!is_planted).then_some(start)).collect();
        let kept = checkpoint::replace_files(&disk, &files).await;
        kept.map_err(|(path, error)| failure.fail_unless_resource_shortage(path, &error))?;
        if from < to && !is_planted {
            log_start::move_marker(&disk, &directory, from, to);
            disk.sync_directory(&directory).await.map_err(|error| failure.note(&directory, &error))?;
        }
        Ok(StartKept { to, has_snapshot })
    }
}
