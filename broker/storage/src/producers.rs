//! A log's producer state, and the snapshots that save recovery and truncation a full scan.

use host::Disk;
use model::{Bug, Offset, ProducerId, Producers};

use crate::producer_snapshot::{self, Snapshot};
use crate::{Log, StorageError};

impl<D: Disk> Log<D> {
    /// The producer state. It may still include producers whose batches were all deleted.
    pub fn producers(&self) -> &Producers {
        &self.producers
    }

    /// Marks the transaction outcomes below `high_watermark` as final.
    pub fn settle(&mut self, high_watermark: Offset) {
        self.producers.settle(high_watermark);
    }

    /// The last stable offset for `high_watermark`: nothing below it can still be aborted.
    pub fn stable_end(&self, high_watermark: Offset) -> Offset {
        self.producers.transactions().stable_end(high_watermark).max(self.start).min(high_watermark.max(self.start))
    }

    /// Expires an idle producer. It reappears if the state is rebuilt from its batches.
    pub fn forget_producer(&mut self, id: ProducerId) {
        self.producers.forget(id);
        self.expired_below = self.end();
    }

    /// The producers' epochs and sequence numbers at `offset`, for [`Log::begin_adoption`]. None if there are none,
    /// or if the batches since the last snapshot are damaged.
    ///
    /// # Errors
    /// Disk failures.
    pub fn sequences_at(&self, offset: Offset) -> Result<Option<Vec<u8>>, StorageError> {
        let rebuilt = match (offset < self.end()).then(|| self.producers_at(offset)).transpose() {
            Err(error) if error.is_damage() => return Ok(None),
            rebuilt => rebuilt?,
        };
        let sequences = rebuilt.as_ref().unwrap_or(&self.producers).without_transactions();
        Ok((!sequences.is_empty()).then(|| producer_snapshot::encode(&sequences)))
    }

    /// Snapshots the producer state at the log's end. The next checkpoint writes it.
    pub(crate) fn take_snapshot(&mut self) {
        let end = self.end();
        self.snapshot_position = self.active().length;
        let is_taken = self.snapshots.last().is_some_and(|last| last.offset == end);
        let says_nothing = self.producers.is_empty() && self.segments[0].base == end;
        if !is_taken && !says_nothing {
            self.snapshots.push(Snapshot::take(end, &self.producers));
        }
    }

    /// The encoded producer state at `start`, if moving the log start there deletes segments that no remaining snapshot
    /// on disk covers. Damaged batches are deleted without a snapshot, so a restart forgets the producers that have no
    /// batches left.
    ///
    /// # Errors
    /// Disk failures.
    pub(crate) fn snapshot_for_new_start(&self, start: Offset) -> Result<Option<Vec<u8>>, StorageError> {
        let first = self.segments.iter().find(|segment| start < segment.end).map_or(start, |segment| segment.base);
        let is_kept = |snapshot: &Snapshot| snapshot.unkept.is_none() && (first..=start).contains(&snapshot.offset);
        let none_goes = first == self.segments[0].base;
        if none_goes || self.producers.is_empty() || self.end() < start || self.snapshots.iter().any(is_kept) {
            return Ok(None);
        }
        model::reached!("a log start was kept with what was known of producers");
        match self.producers_at(start) {
            Ok(producers) => Ok(Some(producer_snapshot::encode(&producers))),
            Err(error) if error.is_damage() => {
                model::reached!("damaged batches were deleted, with what they told of producers");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Records that the snapshot at `offset` is on disk. A log start offset is committed, so no truncation can have
    /// reached below it meanwhile.
    pub(crate) fn snapshot_kept(&mut self, offset: Offset) {
        match self.snapshots.binary_search_by_key(&offset, |snapshot| snapshot.offset) {
            Ok(index) => self.snapshots[index].unkept = None,
            Err(index) => self.snapshots.insert(index, Snapshot { offset, unkept: None }),
        }
    }

    /// The producer state after a truncation to `end`, or `None` if it is unchanged.
    pub(crate) fn producers_cut_at(&self, end: Offset) -> Result<Option<Producers>, StorageError> {
        // An expired producer leaves no sign of its marker, whose truncation opens the transaction again.
        let may_change = self.producers.reach_beyond(end) || end < self.expired_below;
        if !may_change || self.config.planted.has(Bug::ProducersSurviveTruncation) {
            return Ok(None);
        }
        self.producers_at(end).map(Some)
    }

    /// Verifies the deleted batches that the first segment still has. A truncation may have to read them.
    ///
    /// # Errors
    /// `Corrupt` or `Unreadable`.
    pub fn verify_below_start(&self) -> Result<(), StorageError> {
        let Log { disk, directory, segments, config, .. } = self;
        producer_snapshot::rebuild(disk, directory, &[], &segments[..1], self.start(), config.planted).map(drop)
    }

    pub(crate) fn producers_at(&self, end: Offset) -> Result<Producers, StorageError> {
        let Log { disk, directory, snapshots, segments, config, .. } = self;
        producer_snapshot::rebuild(disk, directory, snapshots, segments, end, config.planted)
    }

    /// Removes the snapshots that a truncation to `end` invalidates.
    pub(crate) fn remove_snapshots_beyond(&mut self, end: Offset) -> Result<(), StorageError> {
        if self.config.planted.has(Bug::ProducersSurviveTruncation) {
            return Ok(());
        }
        while let Some(snapshot) = self.snapshots.pop_if(|snapshot| end < snapshot.offset) {
            self.remove_snapshot(&snapshot)?;
        }
        Ok(())
    }

    /// Removes the snapshots of deleted segments.
    pub(crate) fn remove_snapshots_below(&mut self, base: Offset) -> Result<(), StorageError> {
        let below = self.snapshots.partition_point(|snapshot| snapshot.offset < base);
        for snapshot in self.snapshots.drain(..below).collect::<Vec<_>>() {
            self.remove_snapshot(&snapshot)?;
        }
        Ok(())
    }

    /// Removes superseded snapshots within segments, as recovery also does.
    pub(crate) fn remove_passed_snapshots(&mut self) {
        let Some(newest) = self.snapshots.iter().rfind(|snapshot| snapshot.unkept.is_none()) else { return };
        let between = self.snapshots[0].offset.plus(1)..newest.offset;
        // Both are in order, and there may be thousands.
        let mut bases = self.segments.iter().map(|segment| segment.base).peekable();
        let is_passed = |snapshot: &mut Snapshot| {
            while bases.next_if(|base| *base < snapshot.offset).is_some() {}
            let begins_segment = bases.peek() == Some(&snapshot.offset);
            snapshot.unkept.is_none() && between.contains(&snapshot.offset) && !begins_segment
        };
        for passed in self.snapshots.extract_if(.., is_passed) {
            let path = producer_snapshot::path(&self.directory, passed.offset);
            if let Err(error) = self.disk.remove(&path) {
                tracing::warn!(path, %error, "cannot delete an obsolete producer state snapshot");
            }
        }
    }

    fn remove_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), StorageError> {
        match snapshot.unkept {
            Some(_) => Ok(()),
            None => self.remove(&producer_snapshot::path(&self.directory, snapshot.offset)),
        }
    }
}
