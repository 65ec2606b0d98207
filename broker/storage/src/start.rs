//! Moving a log's start: the new one is safe first, then it holds, and then whole segments below it are [removed](crate::removal).
//!
//! Begun and finished under the log's lock, waited for outside of it. A loss of power in between leaves a start that knows the new
//! log start, and removes what lies below. So what these segments alone tell of producers is safe before the start is. A start beyond
//! the log's end empties the log: it goes on there, as a follower must that comes back when its leader has nothing left of what it
//! would need next.

use host::Disk;
use model::{Bug, Epochs, Offset, Producers};

use crate::error::Failure;
use crate::recovery::segment_path;
use crate::segment::Segment;
use crate::{Log, PendingRemoval, StorageError, checkpoint, index_file, log_start, producer_snapshot, recovery_point};

/// A log start that was decided on, and is not safe yet. One at a time for one log. Dropping it changes nothing.
#[must_use = "the log start offset is unchanged until this is run"]
pub struct PendingStart<D: Disk> {
    disk: D,
    directory: String,
    to: Offset,
    /// What of producers only segments tell that are to go; or why these cannot be read.
    snapshot: Result<Option<Vec<u8>>, StorageError>,
    is_planted: bool,
    failure: Failure,
}

/// A log start that is safe, for [`Log::finish_start`].
#[derive(Clone, Debug)]
#[must_use = "pass the result back to the log"]
pub struct StartKept {
    to: Offset,
    has_snapshot: bool,
}

impl<D: Disk> Log<D> {
    /// Begins to move the log's start up to `to`. None if it is there already.
    pub fn begin_start(&self, to: Offset) -> Option<PendingStart<D>> {
        (self.start < to && !self.is_closed).then(|| PendingStart {
            disk: self.disk.clone(),
            directory: self.directory.clone(),
            to,
            snapshot: self.unkept_below(to),
            is_planted: self.config.planted.has(Bug::LogStartUnsynced),
            failure: self.failure.clone(),
        })
    }

    /// The log begins where it is known to be safe that it does, and whole segments below are removed.
    ///
    /// # Errors
    /// As for [`Log::let_go`].
    pub fn finish_start(&mut self, kept: StartKept) -> Result<(), StorageError> {
        let removal = self.let_go(kept)?;
        self.remove_now(removal)
    }

    /// The same, but the files of those segments are still to be removed. Until that is [done](Log::removed) the log is not to be begun
    /// anew before its start: its files might have their names.
    ///
    /// # Errors
    /// `Full` if the start is beyond the log's end and its segment cannot be created. The log is then as it was, but a restart would find
    /// the new start: call this again. Others are final.
    pub fn let_go(&mut self, kept: StartKept) -> Result<PendingRemoval<D>, StorageError> {
        self.may_change()?;
        if kept.to <= self.start {
            return Ok(self.removal(Vec::new(), Offset::ZERO));
        }
        if kept.has_snapshot {
            self.snapshot_kept(kept.to);
        }
        let removal = if self.end() < kept.to {
            self.begin_anew(kept.to)?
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

    /// There was no room to keep that the log begins at `to`. What goes then has indexes, which are no truth of their own: they go now, and
    /// leave some.
    ///
    /// # Errors
    /// Those of the disk, final.
    pub fn make_room_below(&mut self, to: Offset) -> Result<(), StorageError> {
        self.may_change()?;
        let below = self.segments[..self.segments.len() - 1].partition_point(|segment| segment.end <= to);
        self.remove_indexes_of(0..below)
    }

    /// Takes out the segments that end at or before the start. If that is all of them, a new one begins first.
    pub(crate) fn take_whole_segments_below_start(&mut self) -> Result<PendingRemoval<D>, StorageError> {
        if self.end() == self.start && 0 < self.active().length {
            match self.roll(0, self.start) {
                // The segment stays until there is room for the file of the next.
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

    /// Puts an empty segment that begins at `start`, beyond the log's end, in the place of all that there is.
    fn begin_anew(&mut self, start: Offset) -> Result<PendingRemoval<D>, StorageError> {
        let path = segment_path(&self.directory, start);
        let file = self.disk.create(&path).map_err(|error| self.failure.note_unless_for_want(&path, &error))?;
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

    /// Waits for the device.
    ///
    /// # Errors
    /// `Full` if there is no room for the checkpoint: the log begins where it did. Others are final.
    pub async fn run(self) -> Result<StartKept, StorageError> {
        let PendingStart { disk, directory, to, snapshot, is_planted, failure } = self;
        failure.check()?;
        let snapshot = snapshot?;
        let has_snapshot = snapshot.is_some();
        let snapshot = snapshot.map(|bytes| (producer_snapshot::path(&directory, to), bytes));
        let start = (format!("{directory}/{}", log_start::FILE_NAME), log_start::to_text(to).into_bytes());
        for (path, bytes) in snapshot.into_iter().chain((!is_planted).then_some(start)) {
            let kept = checkpoint::replace_file(&disk, &path, &bytes).await;
            kept.map_err(|error| failure.note_unless_for_want(&path, &error))?;
        }
        Ok(StartKept { to, has_snapshot })
    }
}
