//! Writes the entries of a journal to their segment files, before any log of the directory is opened.

use std::collections::BTreeMap;

use futures_util::{StreamExt, TryFutureExt, TryStreamExt, stream};
use host::{Disk, File};
use model::{Bug, Planted};

use super::format::Entry;
use super::scan::{has_marker, open, scan};
use super::{SYNCS_AT_ONCE, failed};
use crate::StorageError;

/// What [`replay`] did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Replayed {
    pub segments: usize,
    pub bytes: u64,
    /// The file and position of the first frame that was durable and is now invalid. Any log of the directory may lack
    /// records then. All other frames were applied.
    pub damage: Option<(String, u64)>,
}

struct Replay<'a, D: Disk> {
    disk: &'a D,
    log_directory: &'a str,
    planted: Planted,
    /// By marker id. None if the marker or the segment is gone.
    segments: BTreeMap<u64, Option<(String, D::File)>>,
    replayed: Replayed,
}

/// Applies the journal of `log_directory`, if it has one, and syncs the segments. The journal can then be
/// [removed](super::remove). The names below the directory must be durable ([`Disk::sync_names_below`]).
///
/// # Errors
/// Those of the disk. The journal is unchanged, and can be replayed again.
pub async fn replay<D: Disk>(disk: &D, log_directory: &str, planted: Planted) -> Result<Replayed, StorageError> {
    let mut replay = Replay { disk, log_directory, planted, segments: BTreeMap::new(), replayed: Replayed::default() };
    replay.replayed.damage = scan(disk, log_directory, |entry| replay.apply(entry))?;
    let segments = replay.segments.values().flatten();
    let syncs: Vec<_> = segments.map(|(path, file)| file.sync().map_err(|error| failed(path, &error))).collect();
    replay.replayed.segments = syncs.len();
    if !planted.has(Bug::JournalDroppedEarly) {
        stream::iter(syncs).buffer_unordered(SYNCS_AT_ONCE).try_collect::<()>().await?;
    }
    Ok(replay.replayed)
}

impl<D: Disk> Replay<'_, D> {
    fn apply(&mut self, entry: &Entry<'_>) -> Result<(), StorageError> {
        if !self.segments.contains_key(&entry.marker) {
            let segment = self.open_segment(entry)?;
            self.segments.insert(entry.marker, segment);
        }
        let Some(Some((path, file))) = self.segments.get(&entry.marker) else { return Ok(()) };
        // Even if the file has these bytes: after a failed sync, they may be in the page cache only.
        match file.write_at(entry.position, entry.bytes) {
            Ok(()) => self.replayed.bytes += entry.bytes.len() as u64,
            // A bad sector concerns one log, which reports it when it reads there.
            Err(_) if file.read_at(entry.position, &mut vec![0; entry.bytes.len()]).is_err() => {}
            Err(error) => return Err(StorageError::of(path, &error)),
        }
        Ok(())
    }

    fn open_segment(&self, entry: &Entry<'_>) -> Result<Option<(String, D::File)>, StorageError> {
        let path = format!("{}/{}", self.log_directory, entry.path);
        if !has_marker(self.disk, &path, entry.marker)? {
            model::reached!("a start skipped journal entries whose marker was gone");
            if !self.planted.has(Bug::StaleJournalEntries) {
                return Ok(None);
            }
        }
        Ok(open(self.disk, &path)?.map(|file| (path, file)))
    }
}
