//! Writes the entries of a journal to their segment files, before any log of the directory is opened.

use futures_util::{StreamExt, TryFutureExt, TryStreamExt, stream};
use host::{Disk, File};
use model::sorted::SortedMap;
use model::{Bug, Planted};

use super::bad_sectors::{self, Entries};
use super::format::Entry;
use super::scan::{Flaws, Marked, open, scan};
use super::{SYNCS_AT_ONCE, failed};
use crate::StorageError;
use crate::recovery::base_of;
use crate::sync_marker::SyncMarker;

/// What [`replay`] did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replayed {
    pub segments: usize,
    pub bytes: u64,
    /// The file and position of the first frame that was durable and is now invalid or missing. Any log that
    /// [uses](super::is_used_by) the journal may lack records then. All other frames were applied.
    pub damage: Option<(String, u64)>,
}

struct Replay<'a, D: Disk> {
    disk: &'a D,
    log_directory: &'a str,
    planted: Planted,
    /// By marker id. None if the marker is gone.
    segments: SortedMap<u64, Option<Target<D::File>>>,
    replayed: Replayed,
    /// By marker id, for the markers that are gone: the file that such entries might continue.
    unmarked: SortedMap<u64, Option<D::File>>,
    orphans: Orphans,
    /// The entries that met a bad sector, with the keys of `orphans`.
    refused: SortedMap<(String, u64), Entries>,
}

/// Batches that only the journal has, by the path of the segment relative to the log directory, the marker id, and the
/// position.
///
/// If their log [has a marker](super::is_used_by), a bad sector kept them from being written. Otherwise they continue
/// its last segment: either the markers were lost, and these are acknowledged records, or the log was replaced shortly
/// before the crash.
pub type Orphans = SortedMap<(String, u64), SortedMap<u64, Vec<u8>>>;

/// A segment that has entries.
struct Target<F> {
    path: String,
    file: F,
    marked: Marked,
    /// The end of its last entry.
    synced: Option<SyncMarker>,
}

/// Applies the journal of `log_directory`, if it has one, and syncs the segments. The journal can then be
/// [removed](super::remove). The names below the directory must be durable ([`Disk::sync_names_below`]).
///
/// # Errors
/// Disk errors. The journal is unchanged, and can be replayed again.
pub async fn replay<D: Disk>(disk: &D, log_directory: &str, planted: Planted) -> Result<Replayed, StorageError> {
    Ok(replay_with_orphans(disk, log_directory, planted).await?.0)
}

/// As [`replay`], and also returns the entries that may be acknowledged but were not applied.
///
/// # Errors
/// As for [`replay`].
pub async fn replay_with_orphans<D: Disk>(
    disk: &D,
    log_directory: &str,
    planted: Planted,
) -> Result<(Replayed, Orphans), StorageError> {
    let (segments, replayed, unmarked, orphans, refused) = Default::default();
    let mut replay = Replay { disk, log_directory, planted, segments, replayed, unmarked, orphans, refused };
    let Flaws { damage, torn } = scan(disk, log_directory, |entry| replay.apply(entry))?;
    if let Some((file, position)) = torn {
        tracing::warn!(
            file,
            position,
            "ignoring the invalid last frame of the journal; a power loss during a write leaves that"
        );
    }
    replay.replayed.damage = damage;
    replay.apply_refused()?;
    let segments = replay.segments.values().flatten();
    let syncs: Vec<_> =
        segments.map(|Target { path, file, .. }| file.sync().map_err(|error| failed(path, &error))).collect();
    replay.replayed.segments = syncs.len();
    if !planted.has(Bug::JournalDroppedEarly) {
        stream::iter(syncs).buffer_unordered(SYNCS_AT_ONCE).try_collect::<()>().await?;
    }
    for Target { path, synced, .. } in replay.segments.values().flatten() {
        if let Some((marker, (directory, _))) = synced.zip(path.rsplit_once('/')) {
            let _a_sync_marker_may_lag = disk.create(&marker.path(directory));
        }
    }
    if 0 < replay.replayed.segments {
        disk.sync_names_below(log_directory).await.map_err(|error| failed(log_directory, &error))?;
    }
    Ok((replay.replayed, replay.orphans))
}

impl<D: Disk> Replay<'_, D> {
    fn apply(&mut self, entry: &Entry<'_>) -> Result<(), StorageError> {
        if !self.segments.contains_key(&entry.marker) {
            let segment = self.open_segment(entry)?;
            self.segments.insert(entry.marker, segment);
        }
        let Some(Some(Target { path, file, marked, synced })) = self.segments.get_mut(&entry.marker) else {
            self.keep_if_orphan(entry);
            return Ok(());
        };
        match marked.admits(self.disk, path, entry) {
            Some(true) => {}
            Some(false) => return Ok(()),
            None => {
                let of_segment = self.orphans.entry((entry.path.to_owned(), entry.marker)).or_default();
                of_segment.insert(entry.position, entry.bytes.to_vec());
                return Ok(());
            }
        }
        *synced = entry.sync_marker().max(*synced);
        // Even if the file has these bytes: after a failed sync, they may be in the page cache only.
        let written = bad_sectors::try_write(file, entry.position, entry.bytes);
        if written.map_err(|error| StorageError::of(path, &error))? {
            self.replayed.bytes += entry.bytes.len() as u64;
        } else {
            let refused = self.refused.entry((entry.path.to_owned(), entry.marker)).or_default();
            refused.insert(entry.position, entry.bytes.to_vec());
        }
        Ok(())
    }

    /// A sector that stays bad concerns only its log, which reports it when it reads there.
    fn apply_refused(&mut self) -> Result<(), StorageError> {
        for ((segment, marker), entries) in std::mem::take(&mut self.refused) {
            let Some(Some(Target { path, file, .. })) = self.segments.get(&marker) else { continue };
            let left = bad_sectors::write_around(file, entries).map_err(|error| StorageError::of(path, &error))?;
            if !left.is_empty() {
                self.orphans.entry((segment, marker)).or_default().extend(left);
            }
        }
        Ok(())
    }

    fn keep_if_orphan(&mut self, entry: &Entry<'_>) {
        let (disk, path) = (self.disk, format!("{}/{}", self.log_directory, entry.path));
        let file = self.unmarked.entry(entry.marker).or_insert_with(|| {
            let (directory, name) = path.rsplit_once('/')?;
            let names = disk.list(directory).ok()?;
            let is_last = names.iter().filter_map(|name| base_of(name)).max() == base_of(name);
            (is_last && !names.iter().any(|name| super::is_marker(name))).then(|| disk.open(&path).ok())?
        });
        let Some(file) = file else { return };
        let mut found = vec![0; entry.bytes.len()];
        if file.read_at(entry.position, &mut found).is_err() || found == entry.bytes {
            return;
        }
        if found.iter().zip(entry.bytes).all(|(found, written)| found == written || *found == 0) {
            let of_segment = self.orphans.entry((entry.path.to_owned(), entry.marker)).or_default();
            of_segment.insert(entry.position, entry.bytes.to_vec());
        } else {
            // The file has other records, so it has replaced the one of these entries.
            self.unmarked.insert(entry.marker, None);
            self.orphans.remove(&(entry.path.to_owned(), entry.marker));
        }
    }

    fn open_segment(&self, entry: &Entry<'_>) -> Result<Option<Target<D::File>>, StorageError> {
        let path = format!("{}/{}", self.log_directory, entry.path);
        let marked = Marked::of(self.disk, &path, entry.marker)?;
        if marked == Marked::No {
            model::reached!("a start skipped journal entries whose marker was gone");
            let file = if self.planted.has(Bug::StaleJournalEntries) { open(self.disk, &path)? } else { None };
            return Ok(file.map(|file| Target { path, file, marked: Marked::Yes, synced: None }));
        }
        let file = match open(self.disk, &path)? {
            // The segment was lost. Recovery reports the part that the journal does not have.
            None if marked == Marked::Yes => {
                Some(self.disk.create(&path).map_err(|error| StorageError::of(&path, &error))?)
            }
            file => file,
        };
        Ok(file.map(|file| Target { path, file, marked, synced: None }))
    }
}
