//! How far a log is synced beyond its recovery point: an empty file,
//! `<segment>.<position>.<end offset>.<leader epoch>.synced.tmp`.
//!
//! Recovery needs this to tell damage from a torn write. The recovery point moves rarely, because it costs several
//! syncs. The marker is renamed after each sync of the segment and is never synced itself, so it may lag but never runs
//! ahead. It is removed before its segment is truncated or replaced. Earlier releases remove it when they open the log.

use std::io::ErrorKind;

use host::{Disk, File};
use model::{BatchHeader, LeaderEpoch, Offset};

use crate::recovery::{base_of, segment_path};
use crate::recovery_point::RecoveryPoint;
use crate::{Log, StorageError, files, index_file, producer_snapshot, reset};

const SUFFIX: &str = ".synced.tmp";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SyncMarker {
    pub(crate) point: RecoveryPoint,
    pub(crate) end: Offset,
    /// Of the last batch, if it is known. No checksum covers it, and no later batch may exist to contradict it.
    pub(crate) epoch: LeaderEpoch,
}

impl SyncMarker {
    pub(crate) fn of(name: &str) -> Option<SyncMarker> {
        let (rest, epoch) = name.strip_suffix(SUFFIX)?.rsplit_once('.')?;
        let (rest, end) = rest.rsplit_once('.')?;
        let (segment, position) = rest.rsplit_once('.')?;
        let point = RecoveryPoint { segment: base_of(segment)?, position: position.parse().ok()? };
        Some(SyncMarker { point, end: Offset(end.parse().ok()?), epoch: LeaderEpoch(epoch.parse().ok()?) })
    }

    /// The furthest one among the files of a log. A journal replay adds its own.
    pub(crate) fn last(names: &[String]) -> Option<SyncMarker> {
        names.iter().filter_map(|name| SyncMarker::of(name)).max()
    }

    pub(crate) fn path(self, directory: &str) -> String {
        let SyncMarker { point: RecoveryPoint { segment, position }, end, epoch } = self;
        format!("{}.{position}.{end}.{}{SUFFIX}", segment_path(directory, segment), epoch.0)
    }

    /// True if this batch of `segment` is the last one before the marker, and has another leader epoch.
    pub(crate) fn contradicts(self, segment: Offset, header: &BatchHeader) -> bool {
        (self.point.segment, self.end) == (segment, header.end_offset())
            && ![LeaderEpoch::NONE, header.leader_epoch].contains(&self.epoch)
    }
}

/// Marks all of a log as synced, if it was closed cleanly and has lost its recovery point since. Recovery would
/// otherwise cut it at the first damage. The caller knows that the log had the offsets below `end_min`.
///
/// # Errors
/// Disk errors. The log is then unchanged.
pub fn mark_closed_log<D: Disk>(disk: &D, directory: &str, end_min: Offset) -> std::io::Result<()> {
    if RecoveryPoint::read(disk, directory)?.is_some() {
        return Ok(());
    }
    let names = files::list(disk, directory)?;
    let end = names.iter().filter_map(|name| producer_snapshot::offset_of(name)).fold(end_min, Offset::max);
    // An index shows that the last segment is missing.
    let last = names.iter().filter_map(|name| base_of(name).or_else(|| index_file::base_of(name))).max();
    let Some(segment) = last.filter(|base| *base < end && !reset::is_reset_pending(&names)) else { return Ok(()) };
    let position = match disk.open(&segment_path(directory, segment)) {
        Err(error) if error.kind() == ErrorKind::NotFound => 0,
        file => file?.length()?,
    };
    let path = SyncMarker { point: RecoveryPoint { segment, position }, end, epoch: LeaderEpoch::NONE }.path(directory);
    disk.open(&path).or_else(|_| disk.create(&path)).map(drop)
}

/// Marks a log that is not open as having lost its records up to `end`, so that a repair restores or replaces them.
///
/// # Errors
/// Disk errors.
pub fn mark_missing_end<D: Disk>(disk: &D, directory: &str, end: Offset) -> std::io::Result<()> {
    let last = files::list(disk, directory)?.iter().filter_map(|name| base_of(name)).max();
    let Some(segment) = last else { return Ok(()) };
    // The length of the lost batches is unknown.
    let point = RecoveryPoint { segment, position: disk.open(&segment_path(directory, segment))?.length()? + 1 };
    disk.create(&SyncMarker { point, end, epoch: LeaderEpoch::NONE }.path(directory)).map(drop)
}

impl<D: Disk> Log<D> {
    /// Advances the marker over what [`Log::open`] has synced, since those records may be acknowledged from now on.
    pub fn mark_recovered(&mut self) {
        let point = RecoveryPoint { segment: self.active().base, position: self.active().synced_length };
        if 0 < point.position {
            self.advance_sync_marker(point, self.synced);
        }
    }

    /// Advances the marker over what is durable through the journal. Call it after
    /// [`Journal::sync_segments`](crate::journal::Journal::sync_segments): the entries that prove this of an idle log
    /// are about to be overwritten.
    pub fn mark_journaled(&mut self) {
        let point = RecoveryPoint { segment: self.active().base, position: self.durable_length(self.active()) };
        if self.active().synced_length < point.position && self.may_change().is_ok() {
            self.advance_sync_marker(point, self.journaled);
        }
    }

    /// The log is durable up to `point`, at offset `end`. A failure only leaves the earlier marker in place.
    pub(crate) fn advance_sync_marker(&mut self, point: RecoveryPoint, end: Offset) {
        let marker = SyncMarker { point, end, epoch: self.epochs.epoch_at(end.plus(-1)).unwrap_or(LeaderEpoch::NONE) };
        let is_known = Some(marker.point) <= self.recovery_point || Some(marker) <= self.sync_marker;
        if is_known || marker.point.segment != self.active().base {
            return;
        }
        let path = marker.path(&self.directory);
        let moved = match self.sync_marker {
            Some(earlier) => self.disk.rename(&earlier.path(&self.directory), &path),
            None => self.disk.create(&path).map(drop),
        };
        match moved {
            Ok(()) => self.sync_marker = Some(marker),
            Err(error) if error.kind() == ErrorKind::NotFound => self.sync_marker = None,
            Err(error) => tracing::debug!(path, %error, "cannot advance the sync marker"),
        }
    }

    pub(crate) fn remove_sync_marker(&mut self, is_stale: impl Fn(RecoveryPoint) -> bool) -> Result<(), StorageError> {
        let Some(marker) = self.sync_marker.take_if(|marker| is_stale(marker.point)) else { return Ok(()) };
        let path = marker.path(&self.directory);
        crate::files::remove_if_present(&self.disk, &path).map_err(|error| self.failure.note(&path, &error))
    }
}
