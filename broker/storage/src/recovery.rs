//! Log recovery: keeps intact batches, truncates a torn tail and reports corruption.
//!
//! A segment ends where the next one begins, even if a truncation left its file longer. An incomplete batch, a bad
//! checksum or an unexpected offset marks a torn tail, which is removed with all later segments. Below the recovery
//! point or the sync marker it is an error instead: recovery must not discard durable bytes.
//!
//! Below the recovery point, only the last block of each index and the leader epoch checkpoint are read. If these are
//! damaged, their batches are scanned. Every scanned batch is verified, even a durable one: an index built from a
//! corrupt header would stay wrong after the batch is repaired.

use host::{Disk, File};
use model::{Bug, Epochs, Offset, Producers};

use crate::producer_snapshot::{self, Snapshot};
use crate::recovery_point::{self, RecoveryPoint};
use crate::scan::{Damage, Known, Scan};
use crate::segment::Segment;
use crate::sync_marker::SyncMarker;
use crate::{
    LogConfig, StorageError, checkpoint, compaction, epoch_checkpoint, files, index_file, journal, log_start, reset,
    withheld,
};

/// What opening a log found and did.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Recovery {
    /// Bytes of a torn tail that were cut off. Nothing in them was ever synced.
    pub cut_bytes: u64,
    /// Bytes whose checksums were verified; the rest lies below the recovery point, and an index on disk covers it.
    pub verified_bytes: u64,
    /// Segments that were scanned, in full or from their last index entry. Always includes the last segment.
    pub walked_segments: usize,
    /// The start offset of the empty log, if an earlier process began a reset. The log accepts no records until it has
    /// [settled](crate::Log::begin_settling).
    pub begun_anew: Option<Offset>,
}

pub(crate) struct Recovered<F: File> {
    pub(crate) start: Offset,
    pub(crate) segments: Vec<Segment<F>>,
    pub(crate) epochs: Epochs,
    pub(crate) producers: Producers,
    /// The offset up to which the scan has built `producers`, if it could.
    pub(crate) producers_rebuilt_to: Option<Offset>,
    pub(crate) snapshots: Vec<Snapshot>,
    pub(crate) point: Option<RecoveryPoint>,
    pub(crate) sync_marker: Option<SyncMarker>,
    pub(crate) withheld: Vec<std::ops::Range<Offset>>,
    /// What the checkpoint of the leader epochs says, if it can be read.
    pub(crate) kept_epochs: Option<Epochs>,
    pub(crate) compacted: Option<Offset>,
    pub(crate) recovery: Recovery,
}

/// Name of the segment file whose first record is at `base`.
pub(crate) fn segment_path(directory: &str, base: Offset) -> String {
    numbered(directory, base, ".log")
}

/// The path of a file that is named by an offset: twenty digits, so that names have the order of their offsets.
pub(crate) fn numbered(directory: &str, offset: Offset, suffix: &str) -> String {
    let mut digits = [b'0'; 20];
    let mut rest = offset.0.unsigned_abs();
    for digit in digits.iter_mut().rev() {
        *digit += (rest % 10) as u8;
        rest /= 10;
    }
    let mut path = String::with_capacity(directory.len() + 1 + digits.len() + suffix.len());
    path.push_str(directory);
    path.push('/');
    path.extend(digits.map(char::from));
    path.push_str(suffix);
    path
}

pub(crate) async fn recover<D: Disk>(
    disk: &D,
    directory: &str,
    config: &LogConfig,
) -> Result<Recovered<D::File>, StorageError> {
    let failed = |error| StorageError::of(directory, &error);
    let names = match files::list(disk, directory) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Vec::new(),
        other => other.map_err(failed)?,
    };
    // An earlier attempt may have created the directory, and ended before it had synced all its parents. A start syncs
    // only the names below the data directory, not that of the data directory itself.
    if names.is_empty() && disk.list(directory).map_or(true, |all| all.is_empty()) {
        checkpoint::create_directory(disk, directory).await.map_err(failed)?;
    }
    let recovered = recover_from(disk, directory, config, &names).await;
    // Sync directory changes even if recovery failed: the next attempt trusts the files that it finds.
    if names != files::list(disk, directory).map_err(failed)? {
        disk.sync_directory(directory).await.map_err(failed)?;
    }
    recovered
}

async fn recover_from<D: Disk>(
    disk: &D,
    directory: &str,
    config: &LogConfig,
    names: &[String],
) -> Result<Recovered<D::File>, StorageError> {
    let failed = |error| StorageError::of(directory, &error);
    let unreadable = |name: &str, error| StorageError::of_read(&format!("{directory}/{name}"), &error);
    let markers = names.iter().filter(|name| journal::is_marker(name) || SyncMarker::of(name).is_some());
    for leftover in names.iter().filter(|name| files::is_unfinished(name)) {
        model::reached!("a half-written file was left by a crash");
        disk.remove(&format!("{directory}/{leftover}")).map_err(failed)?;
    }
    let reset_to = reset::recover(disk, directory)?;
    let (start, names) = match reset_to {
        Some(to) => (to, &[][..]),
        None => (log_start::read_file(disk, directory, log_start::FILE_NAME)?.unwrap_or(Offset::ZERO), names),
    };
    let mut bases: Vec<Offset> = names.iter().filter_map(|name| base_of(name)).collect();
    let dead = bases.partition_point(|&base| base <= start).saturating_sub(1);
    for base in bases.drain(..dead) {
        model::reached!("a start removed a segment below the log's start");
        disk.remove(&segment_path(directory, base)).map_err(failed)?;
    }
    let point = RecoveryPoint::read(disk, directory).map_err(|error| unreadable(recovery_point::FILE_NAME, error))?;
    let is_point_damaged = point.is_none() && names.iter().any(|name| name == recovery_point::FILE_NAME);
    let ignores_marker = model::planted!(config.planted, "damage-cut-as-torn-write",
        missing: "Recovery takes all damage above the recovery point for a torn write, even in bytes that were synced.",
        had: "Trial's broker", breaks: "the intact records after the damage are cut, and their offsets are reused");
    let sync_marker = SyncMarker::last(names).filter(|_| !ignores_marker);
    let durable = point.max(sync_marker.map(|marker| marker.point));
    // Before any index is changed: a repair learns from them which offsets are missing.
    check_nothing_is_missing(disk, directory, &bases, start, durable)?;
    let indexed: Vec<_> = names.iter().filter_map(|name| Some((name, index_file::base_of(name)?))).collect();
    for (orphan, _) in indexed.iter().filter(|(_, base)| bases.binary_search(base).is_err()) {
        disk.remove(&format!("{directory}/{orphan}")).map_err(failed)?;
    }

    // Retention may have deleted the recovery point's segment before the next segment was synced.
    let is_gone = |point: RecoveryPoint| !bases.contains(&point.segment);
    let point = match point {
        Some(point) if is_gone(point) => {
            model::reached!("a recovery point was found whose segment is gone");
            // It would wrongly apply to a new segment with the same base offset.
            disk.remove(&format!("{directory}/{}", recovery_point::FILE_NAME)).map_err(failed)?;
            None
        }
        other => other,
    };

    let kept_epochs =
        epoch_checkpoint::read(disk, directory).map_err(|error| unreadable(epoch_checkpoint::FILE_NAME, error))?;
    let first_epoch = kept_epochs.as_ref().and_then(|epochs| epochs.entries().first()).filter(|_| point.is_some());
    let has_marker = names.iter().any(|name| log_start::marked(name).is_some());
    if (has_marker || first_epoch.is_some_and(|first| start < first.start))
        && !names.iter().any(|name| name == log_start::FILE_NAME)
        && !config.planted.has(Bug::LogStartUnsynced)
    {
        let file = format!("{directory}/{}", log_start::FILE_NAME);
        return Err(StorageError::Corrupt { file, position: 0, reason: "the file is missing".into() });
    }
    let known = point.and_then(|point| kept_epochs.clone().map(|epochs| Known { epochs, point }));
    let has_snapshots = names.iter().any(|name| producer_snapshot::offset_of(name).is_some());
    let scan = Scan { disk, directory, config, point, durable, sync_marker, start, has_snapshots };
    let gathered = match known {
        Some(known) => match scan.run(&bases, Some(&known)) {
            Err(Damage::Epochs) => {
                tracing::warn!(directory, "leader epoch checkpoint does not match the log; rebuilding it from the log");
                scan.run(&bases, None)
            }
            gathered => gathered,
        },
        None => scan.run(&bases, None),
    };
    let mut recovered = gathered.map_err(Damage::into_error)?;
    recovered.recovery.begun_anew = reset_to;
    recovered.withheld = names.iter().filter_map(|name| withheld::offsets_of(name)).collect();
    recovered.kept_epochs = kept_epochs;
    // Before truncating, so that the log stays unchanged if this finds damage.
    find_producers(disk, directory, config, names, &mut recovered)?;
    if is_point_damaged {
        // A later read may succeed, and the point would then vouch for bytes that were cut and written again.
        disk.remove(&format!("{directory}/{}", recovery_point::FILE_NAME)).map_err(failed)?;
        disk.sync_directory(directory).await.map_err(failed)?;
    }
    recovered.recovery.cut_bytes = cut(disk, directory, &bases, &mut recovered)?;
    if recovered.segments.last().is_none_or(|last| last.end < start) {
        begin_at(disk, directory, config, start, &mut recovered)?;
        find_producers(disk, directory, config, &files::list(disk, directory).map_err(failed)?, &mut recovered)?;
    }
    recovered.epochs.start_at(start);
    recovered.epochs.truncate_to(recovered.segments.last().map_or(start, |last| last.end));

    // The rewritten tail and the truncations must be durable before the log is used.
    for segment in &mut recovered.segments {
        if segment.has_surplus || segment.synced_length < segment.length {
            segment.file.sync().await.map_err(|error| StorageError::of(&segment.path, &error))?;
            segment.synced_length = segment.length;
            segment.has_surplus = false;
        }
    }
    let has_segment = |marker: &SyncMarker| recovered.segments.iter().any(|one| one.base == marker.point.segment);
    recovered.sync_marker = sync_marker.filter(has_segment);
    // Only now: if this process had the log open before, the journal may have had the only durable copy of its end.
    for marker in markers.filter(|name| recovered.sync_marker.is_none() || SyncMarker::of(name) != sync_marker) {
        disk.remove(&format!("{directory}/{marker}")).map_err(failed)?;
    }
    if reset_to.is_none() {
        log_start::remove_other_markers(disk, directory, names, start).map_err(failed)?;
        log_start::move_marker(disk, directory, Offset::ZERO, start);
    }
    let end = recovered.segments.last().map_or(start, |last| last.end);
    recovered.compacted = compaction::read_checkpoint(disk, directory, start, end)
        .map_err(|error| unreadable(compaction::CHECKPOINT, error))?;
    Ok(recovered)
}

/// Checks that the files reach from `start` to the `durable` point. The scan finds gaps between them.
fn check_nothing_is_missing<D: Disk>(
    disk: &D,
    directory: &str,
    bases: &[Offset],
    start: Offset,
    durable: Option<RecoveryPoint>,
) -> Result<(), StorageError> {
    let corrupt =
        |base, position, reason| Err(StorageError::Corrupt { file: segment_path(directory, base), position, reason });
    if bases.first().is_some_and(|&first| start < first) {
        return corrupt(start, 0, "the file is missing".into());
    }
    let Some(RecoveryPoint { segment, position }) = durable else { return Ok(()) };
    if bases.first().is_none_or(|&first| first <= segment) && !bases.contains(&segment) {
        return corrupt(segment, 0, "the file is missing".into());
    }
    if bases.last() == Some(&segment) {
        let path = segment_path(directory, segment);
        let length =
            disk.open(&path).and_then(|file| file.length()).map_err(|error| StorageError::of(&path, &error))?;
        if length < position {
            return corrupt(segment, length, format!("the file ends before byte {position}"));
        }
    }
    Ok(())
}

/// Rebuilds the producer state from snapshots and segments.
fn find_producers<D: Disk>(
    disk: &D,
    directory: &str,
    config: &LogConfig,
    names: &[String],
    recovered: &mut Recovered<D::File>,
) -> Result<(), StorageError> {
    let Recovered { segments, snapshots, producers, producers_rebuilt_to, .. } = recovered;
    *snapshots =
        sort_snapshots(disk, directory, names, segments).map_err(|error| StorageError::of(directory, &error))?;
    let Some(last) = segments.last().filter(|_| !config.planted.has(Bug::ForgetProducersOnRestart)) else {
        *producers = Producers::default();
        return Ok(());
    };
    if *producers_rebuilt_to == Some(last.end) {
        return Ok(());
    }
    *producers = producer_snapshot::rebuild(disk, directory, snapshots, segments, last.end, config.planted)?;
    Ok(())
}

/// Keeps the producer snapshots at segment bases, the oldest (which may cover deleted batches) and the newest. Removes
/// the others.
fn sort_snapshots<D: Disk>(
    disk: &D,
    directory: &str,
    names: &[String],
    segments: &[Segment<D::File>],
) -> std::io::Result<Vec<Snapshot>> {
    let (Some(first), Some(last)) = (segments.first(), segments.last()) else { return Ok(Vec::new()) };
    let is_within = |offset: &Offset| first.base <= *offset && *offset <= last.end;
    let mut offsets: Vec<Offset> = names.iter().filter_map(|name| producer_snapshot::offset_of(name)).collect();
    offsets.sort();
    let oldest = offsets.iter().copied().find(is_within);
    let newest = offsets.iter().copied().rfind(is_within);
    let mut snapshots = Vec::new();
    for offset in offsets {
        let begins_segment = segments.binary_search_by_key(&offset, |segment| segment.base).is_ok();
        if begins_segment || oldest == Some(offset) || newest == Some(offset) {
            snapshots.push(Snapshot { offset, unkept: None });
        } else {
            disk.remove(&producer_snapshot::path(directory, offset))?;
        }
    }
    Ok(snapshots)
}

/// Truncates the files to the recovered batches. Returns the size of the torn tail in bytes.
fn cut<D: Disk>(
    disk: &D,
    directory: &str,
    bases: &[Offset],
    recovered: &mut Recovered<D::File>,
) -> Result<u64, StorageError> {
    let mut cut_bytes = 0;
    let count = recovered.segments.len();
    for (index, segment) in recovered.segments.iter_mut().enumerate() {
        let file_length = segment.file.length().map_err(|error| StorageError::of(&segment.path, &error))?;
        if segment.length < file_length {
            segment.file.set_length(segment.length).map_err(|error| StorageError::of(&segment.path, &error))?;
            segment.has_surplus = true;
            if index + 1 == count {
                cut_bytes += file_length - segment.length;
            }
        }
    }
    // Last to first, so that a power loss leaves a prefix of the log.
    for &base in bases[count..].iter().rev() {
        model::reached!("a segment after a torn one was removed");
        cut_bytes += remove_segment(disk, directory, base)?;
    }
    Ok(cut_bytes)
}

/// Creates an empty log at `start`, because the log is new or all its records are below that offset.
fn begin_at<D: Disk>(
    disk: &D,
    directory: &str,
    config: &LogConfig,
    start: Offset,
    recovered: &mut Recovered<D::File>,
) -> Result<(), StorageError> {
    if recovered.point.take().is_some() {
        let path = format!("{directory}/{}", recovery_point::FILE_NAME);
        disk.remove(&path).map_err(|error| StorageError::of(&path, &error))?;
    }
    let path = segment_path(directory, start);
    let file = disk.create(&path).map_err(|error| StorageError::of(&path, &error))?;
    for segment in std::mem::take(&mut recovered.segments) {
        remove_segment(disk, directory, segment.base)?;
    }
    recovered.epochs = Epochs::default();
    recovered.segments.push(Segment::new(start, path, file, config));
    Ok(())
}

/// Removes a segment's index files, then the segment, and returns its length.
fn remove_segment<D: Disk>(disk: &D, directory: &str, base: Offset) -> Result<u64, StorageError> {
    let path = segment_path(directory, base);
    let failed = |error| StorageError::of(&path, &error);
    index_file::remove(disk, directory, base).map_err(failed)?;
    let length = disk.open(&path).map_err(failed)?.length().map_err(failed)?;
    disk.remove(&path).map_err(failed)?;
    Ok(length)
}

/// The base offset in a segment's file name.
pub(crate) fn base_of(name: &str) -> Option<Offset> {
    let digits = name.strip_suffix(".log")?;
    let is_number = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().ok().map(Offset))?
}
