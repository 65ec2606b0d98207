//! How far a log is synced beyond its recovery point: an empty file, `<segment>.<position>.<end offset>.synced.tmp`.
//!
//! Recovery needs this to tell damage from a torn write. The recovery point moves rarely, because it costs several
//! syncs. The marker is renamed after each sync of the segment and is never synced itself, so it may lag but never runs
//! ahead. It is removed before its segment is truncated or replaced. Earlier releases remove it when they open the log.

use std::io::ErrorKind;

use host::Disk;
use model::Offset;

use crate::recovery::{base_of, segment_path};
use crate::recovery_point::RecoveryPoint;
use crate::{Log, StorageError};

const SUFFIX: &str = ".synced.tmp";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SyncMarker {
    pub(crate) point: RecoveryPoint,
    pub(crate) end: Offset,
}

impl SyncMarker {
    pub(crate) fn of(name: &str) -> Option<SyncMarker> {
        let (rest, end) = name.strip_suffix(SUFFIX)?.rsplit_once('.')?;
        let (segment, position) = rest.rsplit_once('.')?;
        let point = RecoveryPoint { segment: base_of(segment)?, position: position.parse().ok()? };
        Some(SyncMarker { point, end: Offset(end.parse().ok()?) })
    }

    /// The furthest one among the files of a log. A journal replay adds its own.
    pub(crate) fn last(names: &[String]) -> Option<SyncMarker> {
        names.iter().filter_map(|name| SyncMarker::of(name)).max()
    }

    pub(crate) fn path(self, directory: &str) -> String {
        format!("{}.{}.{}{SUFFIX}", segment_path(directory, self.point.segment), self.point.position, self.end)
    }
}

impl<D: Disk> Log<D> {
    /// Advances the marker over what [`Log::open`] has synced, since those records may be acknowledged from now on.
    pub fn mark_recovered(&mut self) {
        let point = RecoveryPoint { segment: self.active().base, position: self.active().synced_length };
        if 0 < point.position {
            self.advance_sync_marker(SyncMarker { point, end: self.synced });
        }
    }

    /// The files are synced up to `marker`. A failure only leaves the earlier marker in place.
    pub(crate) fn advance_sync_marker(&mut self, marker: SyncMarker) {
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
