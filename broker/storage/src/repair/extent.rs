//! What the names and small files of a log say about the records that it should have.

use host::Disk;
use model::{Epochs, Offset};

use super::BadSectors;
use crate::index_file::IndexFile;
use crate::recovery_point::{self, RecoveryPoint};
use crate::sync_marker::SyncMarker;
use crate::{StorageError, checkpoint, epoch_checkpoint, files, log_start, producer_snapshot, recovery, reset};

#[derive(Default)]
pub(super) struct Extent {
    pub(super) start: Offset,
    /// The segments, including a missing first or last one. None if the log is being reset.
    pub(super) bases: Vec<Offset>,
    pub(super) recovery_point: Option<RecoveryPoint>,
    /// Accurate below the recovery point.
    pub(super) epochs: Option<Epochs>,
    /// True if `epochs` are those of the open log, and so are accurate above the recovery point too.
    pub(super) has_all_epochs: bool,
    pub(super) marker: Option<SyncMarker>,
    /// How far the log was synced.
    pub(super) durable: Option<RecoveryPoint>,
    /// The offset there.
    pub(super) durable_offset: Option<Offset>,
    /// The log had all offsets below.
    pub(super) end_min: Offset,
}

impl Extent {
    pub(super) fn read<D: Disk>(disk: &D, directory: &str, bad_sectors: BadSectors) -> Result<Extent, StorageError> {
        let names = files::list(disk, directory).map_err(|error| StorageError::of_read(directory, &error))?;
        if names.iter().any(|name| name == reset::FILE_NAME) {
            return Ok(Extent::default());
        }
        let text = |name: &str| {
            let path = format!("{directory}/{name}");
            match checkpoint::read_file(disk, &path) {
                Err(error) if bad_sectors == BadSectors::Fail => Err(StorageError::of_read(&path, &error)),
                bytes => Ok(bytes.ok().flatten().and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default()),
            }
        };
        let recovery_point = RecoveryPoint::from_text(&text(recovery_point::FILE_NAME)?);
        let epochs = epoch_checkpoint::from_text(&text(epoch_checkpoint::FILE_NAME)?);
        let mut bases: Vec<Offset> = names.iter().filter_map(|name| recovery::base_of(name)).collect();
        let start = log_start::from_text(&text(log_start::FILE_NAME)?).unwrap_or_else(|| {
            let by_epochs = epochs.as_ref().and_then(|epochs| epochs.entries().first()).map(|first| first.start);
            // A log whose records are all deleted has no epochs, and its recovery point is at its start.
            let is_emptied = epochs.as_ref().is_some_and(|epochs| epochs.entries().is_empty())
                && recovery_point.is_some_and(|point| bases.first() == Some(&point.segment));
            let has_moved = is_emptied || names.iter().any(|name| name == log_start::FILE_NAME);
            by_epochs
                .filter(|_| recovery_point.is_some())
                .max(bases.first().copied().filter(|_| has_moved))
                .max(names.iter().filter_map(|name| log_start::marked(name)).max())
                .unwrap_or_default()
        });
        bases.drain(..bases.partition_point(|&base| base <= start).saturating_sub(1));
        if bases.first().is_none_or(|&first| start < first) {
            bases.insert(0, start);
        }

        let marker = SyncMarker::last(&names).filter(|marker| recovery_point <= Some(marker.point));
        let durable = marker.map(|marker| marker.point).or(recovery_point);
        let durable_offset = marker.map(|marker| marker.end).or_else(|| offset_at(disk, directory, recovery_point?));
        let durable_segment = durable.map(|point| point.segment);
        bases.extend(durable_segment.filter(|segment| bases.last() < Some(segment)));
        // A later segment may come from a truncation below that offset.
        let is_in_last = bases.last().copied() <= durable_segment.max(Some(start));
        let snapshots = names.iter().filter_map(|name| producer_snapshot::offset_of(name));
        let end_min = snapshots.chain(durable_offset.filter(|_| is_in_last)).max().unwrap_or_default();
        Ok(Extent {
            start,
            bases,
            recovery_point,
            epochs,
            has_all_epochs: false,
            marker,
            durable,
            durable_offset,
            end_min,
        })
    }

    /// How many bytes of a segment were synced.
    pub(super) fn durable_bytes(&self, base: Offset) -> u64 {
        self.durable.map_or(0, |point| point.synced_bytes(base))
    }
}

/// Every recovery point has an entry in the index.
fn offset_at<D: Disk>(disk: &D, directory: &str, point: RecoveryPoint) -> Option<Offset> {
    let index = IndexFile::of(disk, directory, point.segment);
    let (_, places) = index.find(index.last().ok()?.0, |place| place.position <= point.position)?;
    places.iter().find(|place| place.position == point.position).map(|place| place.offset)
}
