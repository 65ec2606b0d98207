//! Giving a log up: all that it has goes, and it begins anew, empty, before where it began (Kafka's `truncateFullyAndStartAt`).
//!
//! ```text
//!  where it will begin is safe, in a file of its own ── all else goes, and an empty segment comes ── that is safe ──
//!  the file takes the place of the checkpoint of the log's start ── that is safe, and the log takes records again
//! ```
//! While that file is there nothing else in the directory counts: a start that finds it removes what is left of the rest. So after a loss of
//! power there is the old log, as it was, or an empty one that begins where it was to.

use host::Disk;
use model::{Epochs, Offset, Producers};

use crate::error::Failure;
use crate::recovery::{self, segment_path};
use crate::segment::Segment;
use crate::{Log, StorageError, checkpoint, compaction, epoch_checkpoint, index_file};
use crate::{log_start, producer_snapshot, recovery_point};

/// What such a file is called, and holds what the checkpoint of a log's start does.
pub(crate) const FILE_NAME: &str = "log-start-offset-checkpoint.anew";

/// A log that is to be given up, and is not yet. Dropping it changes nothing.
#[must_use = "the log is unchanged until this is run"]
pub struct PendingAnew<D: Disk> {
    disk: D,
    directory: String,
    to: Offset,
    failure: Failure,
}

/// For [`Log::finish_anew`]: a start that comes now finds the log given up.
#[derive(Clone, Debug)]
#[must_use = "pass the result back to the log"]
pub struct AnewKept {
    to: Offset,
}

/// A log that was begun anew, and takes no records before that is safe.
#[must_use = "the log accepts no records until this is run"]
pub struct PendingSettling<D: Disk> {
    disk: D,
    directory: String,
    failure: Failure,
}

/// For [`Log::settled`].
#[derive(Debug)]
#[must_use = "pass the result back to the log"]
pub struct Settled(());

impl<D: Disk> Log<D> {
    /// Begins to give up all that the log has; it will begin at `to`.
    pub fn begin_anew_at(&self, to: Offset) -> PendingAnew<D> {
        PendingAnew { disk: self.disk.clone(), directory: self.directory.clone(), to, failure: self.failure.clone() }
    }

    /// The log is empty and begins where it was to; it takes records once it has [settled](Log::settled).
    ///
    /// # Errors
    /// `Full` if the empty segment cannot be created. A restart would find the log given up: call this again, and append nothing before.
    /// Others are final.
    pub fn finish_anew(&mut self, AnewKept { to }: AnewKept) -> Result<PendingSettling<D>, StorageError> {
        self.may_change()?;
        let path = segment_path(&self.directory, to);
        // A file of the old log may have the same name.
        let file = self.create_in_place_of(&path).map_err(|error| self.failure.note_unless_for_want(&path, &error))?;
        model::reached!("a log was given up, and begun anew before its start");
        self.is_settled = false;
        self.truncations += 1;
        self.remove_markers(|_| true)?;
        self.remove_sync_marker(|_| true)?;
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

    /// For a log that was [found](crate::Recovery::begun_anew) begun anew.
    pub fn begin_settling(&self) -> PendingSettling<D> {
        PendingSettling { disk: self.disk.clone(), directory: self.directory.clone(), failure: self.failure.clone() }
    }

    /// The log takes records again.
    pub fn settled(&mut self, Settled(()): Settled) {
        self.is_settled = true;
    }
}

impl<D: Disk> PendingAnew<D> {
    /// Waits for the device.
    ///
    /// # Errors
    /// `Full` if there is no room for the file: the log is as it was. Others are final.
    pub async fn run(self) -> Result<AnewKept, StorageError> {
        let PendingAnew { disk, directory, to, failure } = self;
        failure.check()?;
        let kept = keep(&disk, &directory, to).await;
        kept.map_err(|error| if error.is_for_want() { error } else { failure.keep(error) })?;
        Ok(AnewKept { to })
    }
}

/// A start that comes after this finds the log given up.
async fn keep<D: Disk>(disk: &D, directory: &str, to: Offset) -> Result<(), StorageError> {
    let path = format!("{directory}/{FILE_NAME}");
    let kept = checkpoint::replace_file(disk, &path, log_start::to_text(to).as_bytes()).await;
    kept.map_err(|error| StorageError::of(&path, &error))
}

/// Where the log in `directory` begins, by its own word; at the first offset of all if that cannot be read any more.
pub fn kept_start<D: Disk>(disk: &D, directory: &str) -> Offset {
    let start = log_start::read_file(disk, directory, log_start::FILE_NAME);
    start.ok().flatten().unwrap_or(Offset::ZERO)
}

/// Gives up the log in `directory`, which nobody has open: whoever opens it next finds it empty, and beginning at `to`.
///
/// # Errors
/// Those of the disk; the log is as it was.
pub async fn give_up<D: Disk>(disk: &D, directory: &str, to: Offset) -> Result<(), StorageError> {
    keep(disk, directory, to).await
}

impl<D: Disk> PendingSettling<D> {
    /// Waits for the device.
    ///
    /// # Errors
    /// `Full` if there is no space to rename the file: [begin](Log::begin_settling) again. Others are final.
    pub async fn run(self) -> Result<Settled, StorageError> {
        let PendingSettling { disk, directory, failure } = self;
        failure.check()?;
        let (path, place) = (format!("{directory}/{FILE_NAME}"), format!("{directory}/{}", log_start::FILE_NAME));
        disk.sync_directory(&directory).await.map_err(|error| failure.note(&path, &error))?;
        disk.rename(&path, &place).map_err(|error| failure.note_unless_for_want(&path, &error))?;
        disk.sync_directory(&directory).await.map_err(|error| failure.note(&path, &error))?;
        Ok(Settled(()))
    }
}

/// Where the log in `directory` is to begin anew, if it was given up: then what was left of it is gone when this returns.
pub(crate) fn recover<D: Disk>(disk: &D, directory: &str) -> Result<Option<Offset>, StorageError> {
    let Some(to) = log_start::read_file(disk, directory, FILE_NAME)? else { return Ok(None) };
    model::reached!("a start found a log that was given up");
    let failed = |error| StorageError::of(directory, &error);
    for name in crate::files::list(disk, directory).map_err(failed)?.iter().filter(|name| is_of_the_log(name)) {
        disk.remove(&format!("{directory}/{name}")).map_err(failed)?;
    }
    Ok(Some(to))
}

/// True of a file that tells something of records.
fn is_of_the_log(name: &str) -> bool {
    let checkpoints = [recovery_point::FILE_NAME, epoch_checkpoint::FILE_NAME, compaction::CHECKPOINT];
    let is_of_a_segment = recovery::base_of(name).is_some() || index_file::base_of(name).is_some();
    is_of_a_segment
        || producer_snapshot::offset_of(name).is_some()
        || checkpoints.contains(&name)
        || crate::withheld::offsets_of(name).is_some()
}
