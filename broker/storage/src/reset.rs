//! Resets a log to an empty one that starts below its old start offset (Kafka's `truncateFullyAndStartAt`).
//!
//! ```text
//!  write the new start offset to the reset file, sync ── remove the other files, create an empty segment, sync ──
//!  rename the reset file to the log start offset checkpoint, sync ── the log accepts records again
//! ```
//! While the reset file exists, recovery removes the log's other files. A power loss therefore leaves either the
//! unchanged old log or an empty one at the new start offset.

use host::Disk;
use model::{Epochs, Offset, Producers};

use crate::error::Failure;
use crate::recovery::{self, segment_path};
use crate::segment::Segment;
use crate::{Log, StorageError, checkpoint, compaction, epoch_checkpoint, index_file};
use crate::{log_start, producer_snapshot, recovery_point};

/// The reset file. It has the format of the log start offset checkpoint.
pub(crate) const FILE_NAME: &str = "log-start-offset-checkpoint.anew";

/// A reset that has not run yet. Dropping it changes nothing.
#[must_use = "the log is unchanged until this is run"]
pub struct PendingAnew<D: Disk> {
    disk: D,
    directory: String,
    to: Offset,
    failure: Failure,
}

/// A durable reset, for [`Log::finish_anew`].
#[derive(Clone, Debug)]
#[must_use = "pass the result back to the log"]
pub struct AnewKept {
    to: Offset,
}

/// The final syncs of a reset. The log accepts no records until they complete.
#[must_use = "the log accepts no records until this is run"]
pub struct PendingSettling<D: Disk> {
    disk: D,
    directory: String,
    start: Offset,
    failure: Failure,
}

/// For [`Log::settled`].
#[derive(Debug)]
#[must_use = "pass the result back to the log"]
pub struct Settled(());

impl<D: Disk> Log<D> {
    /// Begins to reset the log to an empty one that starts at `to`.
    pub fn begin_anew_at(&self, to: Offset) -> PendingAnew<D> {
        PendingAnew { disk: self.disk.clone(), directory: self.directory.clone(), to, failure: self.failure.clone() }
    }

    /// Empties the log and moves its start offset. It accepts records once it has [settled](Log::settled).
    ///
    /// # Errors
    /// `Full` if the empty segment cannot be created. A restart would find the log reset: call this again, and append
    /// nothing before. Others are final.
    pub fn finish_anew(&mut self, AnewKept { to }: AnewKept) -> Result<PendingSettling<D>, StorageError> {
        self.may_change()?;
        let path = segment_path(&self.directory, to);
        // A file of the old log may have the same name.
        let file = self
            .create_in_place_of(&path)
            .map_err(|error| self.failure.fail_unless_resource_shortage(&path, &error))?;
        model::reached!("a log was given up, and begun anew before its start");
        self.is_settled = false;
        self.truncations += 1;
        self.remove_markers(|_| true)?;
        self.remove_sync_marker(|_| true)?;
        let names = crate::files::list(&self.disk, &self.directory);
        let removed =
            names.and_then(|names| log_start::remove_other_markers(&self.disk, &self.directory, &names, Offset::ZERO));
        removed.map_err(|error| self.failure.note(&self.directory, &error))?;
        self.forget_compaction_from(Offset::ZERO)?;
        if self.recovery_point.take().is_some() {
            self.remove(&format!("{}/{}", self.directory, recovery_point::FILE_NAME))?;
        }
        self.directory_changes += 1;
        let next = Segment::new(to, path, file, &self.config);
        for segment in std::mem::replace(&mut self.segments, vec![next]) {
            if segment.base == to {
                let removed = index_file::remove(&self.disk, &self.directory, to);
                removed.map_err(|error| self.failure.note(&segment.path, &error))?;
            } else {
                self.remove_segment(&segment)?;
            }
        }
        self.remove_snapshots_below(Offset(i64::MAX))?;
        self.producers = Producers::default();
        self.epochs = Epochs::default();
        self.is_sealed = false;
        (self.start, self.synced, self.journaled) = (to, to, to);
        self.assert_invariants();
        Ok(self.begin_settling())
    }

    /// Begins to settle a reset, such as one that recovery [found](crate::Recovery::begun_anew).
    pub fn begin_settling(&self) -> PendingSettling<D> {
        let (disk, directory, failure) = (self.disk.clone(), self.directory.clone(), self.failure.clone());
        PendingSettling { disk, directory, start: self.start, failure }
    }

    /// Allows appends again.
    pub fn settled(&mut self, Settled(()): Settled) {
        self.is_settled = true;
    }
}

impl<D: Disk> PendingAnew<D> {
    /// Performs the disk I/O.
    ///
    /// # Errors
    /// `Full` if there is no space for the reset file: the log is unchanged. Others are final.
    pub async fn run(self) -> Result<AnewKept, StorageError> {
        let PendingAnew { disk, directory, to, failure } = self;
        failure.check()?;
        let kept = keep(&disk, &directory, to).await;
        kept.map_err(|error| if error.is_for_want() { error } else { failure.keep(error) })?;
        Ok(AnewKept { to })
    }
}

/// Durably writes the reset file.
async fn keep<D: Disk>(disk: &D, directory: &str, to: Offset) -> Result<(), StorageError> {
    let path = format!("{directory}/{FILE_NAME}");
    let kept = checkpoint::replace_file(disk, &path, log_start::to_text(to).as_bytes()).await;
    kept.map_err(|error| StorageError::of(&path, &error))
}

/// The checkpointed start offset of the log in `directory`, or zero if it is missing or unreadable.
pub fn kept_start<D: Disk>(disk: &D, directory: &str) -> Offset {
    let start = log_start::read_file(disk, directory, log_start::FILE_NAME);
    start.ok().flatten().unwrap_or(Offset::ZERO)
}

/// True if opening the log whose directory has these files will remove its segments.
#[doc(hidden)]
pub fn is_reset_pending(names: &[String]) -> bool {
    names.iter().any(|name| name == FILE_NAME)
}

/// Resets the log in `directory`, which must not be open. When next opened, it is empty and starts at `to`.
///
/// # Errors
/// Disk errors; the log is as it was.
pub async fn give_up<D: Disk>(disk: &D, directory: &str, to: Offset) -> Result<(), StorageError> {
    keep(disk, directory, to).await
}

impl<D: Disk> PendingSettling<D> {
    /// Performs the disk I/O.
    ///
    /// # Errors
    /// `Full` if there is no space to rename the file: [begin](Log::begin_settling) again. Others are final.
    pub async fn run(self) -> Result<Settled, StorageError> {
        let PendingSettling { disk, directory, start, failure } = self;
        failure.check()?;
        let (path, place) = (format!("{directory}/{FILE_NAME}"), format!("{directory}/{}", log_start::FILE_NAME));
        disk.sync_directory(&directory).await.map_err(|error| failure.note(&path, &error))?;
        disk.rename(&path, &place).map_err(|error| failure.fail_unless_resource_shortage(&path, &error))?;
        log_start::move_marker(&disk, &directory, Offset::ZERO, start);
        disk.sync_directory(&directory).await.map_err(|error| failure.note(&path, &error))?;
        Ok(Settled(()))
    }
}

/// If a reset is pending in `directory`, removes the old log's files and returns the new start offset.
pub(crate) fn recover<D: Disk>(disk: &D, directory: &str) -> Result<Option<Offset>, StorageError> {
    let Some(to) = log_start::read_file(disk, directory, FILE_NAME)? else { return Ok(None) };
    model::reached!("a start found a log that was given up");
    let failed = |error| StorageError::of(directory, &error);
    for name in crate::files::list(disk, directory).map_err(failed)?.iter().filter(|name| is_of_the_log(name)) {
        disk.remove(&format!("{directory}/{name}")).map_err(failed)?;
    }
    Ok(Some(to))
}

/// True if the file holds or describes records.
fn is_of_the_log(name: &str) -> bool {
    let checkpoints = [recovery_point::FILE_NAME, epoch_checkpoint::FILE_NAME, compaction::CHECKPOINT];
    let is_of_a_segment = recovery::base_of(name).is_some() || index_file::base_of(name).is_some();
    is_of_a_segment
        || producer_snapshot::offset_of(name).is_some()
        || checkpoints.contains(&name)
        || log_start::marked(name).is_some()
        || crate::withheld::offsets_of(name).is_some()
}
