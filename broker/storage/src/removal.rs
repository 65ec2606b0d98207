//! Removes the unreferenced files below a new log start offset. There may be thousands and each can be slow, so they
//! are removed step by step outside the log's lock.
//!
//! The log start offset is already durable, so recovery removes any that a crash leaves.

use std::collections::VecDeque;

use host::Disk;
use model::{Bug, Offset};

use crate::error::Failure;
use crate::segment::Segment;
use crate::{Log, StorageError, index_file, producer_snapshot};

/// Files to remove. Dropping it leaves them to the next recovery.
#[must_use = "the files use disk space until this is run"]
pub struct PendingRemoval<D: Disk> {
    disk: D,
    directory: String,
    /// Oldest first. The files are open, so their space is freed when they are dropped here.
    segments: VecDeque<Segment<D::File>>,
    snapshots: VecDeque<Offset>,
    failure: Failure,
}

impl<D: Disk> Log<D> {
    /// The files of these segments, and of the snapshots of producers below `base`.
    pub(crate) fn removal(&mut self, segments: Vec<Segment<D::File>>, base: Offset) -> PendingRemoval<D> {
        let below = self.snapshots.partition_point(|snapshot| snapshot.offset < base);
        let kept = self.snapshots.drain(..below).filter(|snapshot| snapshot.unkept.is_none());
        let stay = self.config.planted.has(Bug::FilesBelowStartStay);
        PendingRemoval {
            disk: self.disk.clone(),
            directory: self.directory.clone(),
            segments: if stay { VecDeque::new() } else { segments.into() },
            snapshots: kept.map(|snapshot| snapshot.offset).collect(),
            failure: self.failure.clone(),
        }
    }

    pub(crate) fn remove_now(&mut self, mut removal: PendingRemoval<D>) -> Result<(), StorageError> {
        if !removal.is_empty() {
            while removal.step()? {}
            self.removed();
        }
        Ok(())
    }

    /// Records a completed removal, so that the next sync makes it durable.
    pub fn removed(&mut self) {
        self.directory_changes += 1;
    }
}

impl<D: Disk> PendingRemoval<D> {
    pub fn is_empty(&self) -> bool {
        self.segments.is_empty() && self.snapshots.is_empty()
    }

    /// Removes the files of one segment, or one snapshot. False once nothing is left.
    ///
    /// # Errors
    /// Disk errors, final for the log.
    pub fn step(&mut self) -> Result<bool, StorageError> {
        let PendingRemoval { disk, directory, segments, snapshots, failure } = &mut *self;
        if let Some(segment) = segments.pop_front() {
            let failed = |error| failure.note(&segment.path, &error);
            index_file::remove(disk, directory, segment.base).map_err(failed)?;
            disk.remove(&segment.path).map_err(failed)?;
        } else if let Some(offset) = snapshots.pop_front() {
            let path = producer_snapshot::path(directory, offset);
            disk.remove(&path).map_err(|error| failure.note(&path, &error))?;
        }
        Ok(!self.is_empty())
    }
}
