//! Writes the entries of a journal to their segment files, before any log of the directory is opened.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use futures_util::{StreamExt, TryFutureExt, TryStreamExt, stream};
use host::{Disk, File};
use model::{Bug, Planted};

use super::format::{self, BLOCK, Entry, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, HEADER_BYTES, VERSION};
use super::{SYNCS_AT_ONCE, failed, marker};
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
    for number in 0..2 {
        let path = format::path(log_directory, number);
        if let Some(file) = open(disk, &path)? {
            replay.apply_file(&path, &file)?;
        }
    }
    let segments = replay.segments.values().flatten();
    let syncs: Vec<_> = segments.map(|(path, file)| file.sync().map_err(|error| failed(path, &error))).collect();
    replay.replayed.segments = syncs.len();
    if !planted.has(Bug::JournalDroppedEarly) {
        stream::iter(syncs).buffer_unordered(SYNCS_AT_ONCE).try_collect::<()>().await?;
    }
    Ok(replay.replayed)
}

impl<D: Disk> Replay<'_, D> {
    fn apply_file(&mut self, path: &str, file: &D::File) -> Result<(), StorageError> {
        let unreadable = |position, reason| StorageError::Unreadable { file: path.into(), position, reason };
        let read = |position, buffer: &mut [u8]| {
            let read = file.read_at(position, buffer).map_err(|error| unreadable(position, error.to_string()))?;
            buffer[read..].fill(0);
            Ok::<_, StorageError>(())
        };
        let length = file.length().map_err(|error| unreadable(0, error.to_string()))?;
        let mut header = [0; HEADER_BYTES];
        read(0, &mut header)?;
        let mut lap = match format::decode_header(&header) {
            Some((VERSION, lap)) => Some(lap),
            Some((version, _)) => return Err(unreadable(0, format!("version {version} is of a later release"))),
            None => None,
        };
        // The end of the frames, unless a valid one follows.
        let mut first_invalid = lap.is_none().then_some(0);
        let (mut position, mut frame) = (BLOCK, Vec::new());
        while position < length {
            let mut frame_header = [0; FRAME_HEADER_BYTES];
            read(position, &mut frame_header)?;
            let (frame_lap, frame_length) = format::decode_frame_header(&frame_header);
            let mut entries = None;
            if *lap.get_or_insert(frame_lap) == frame_lap && frame_length <= FRAME_BYTES_MAX.min(length - position) {
                frame.resize(frame_length as usize, 0);
                read(position, &mut frame)?;
                entries = format::decode_frame(&frame).filter(|entries| !entries.is_empty());
                if entries.is_none() && frame_lap != 0 {
                    model::reached!("a start found a torn frame in the journal");
                }
            }
            let Some(entries) = entries else {
                first_invalid.get_or_insert(position);
                position += BLOCK;
                continue;
            };
            if let Some(invalid) = first_invalid {
                self.replayed.damage.get_or_insert_with(|| (path.to_owned(), invalid));
            }
            entries.iter().try_for_each(|entry| self.apply(entry))?;
            position += frame_length.next_multiple_of(BLOCK);
        }
        Ok(())
    }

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
        if open(self.disk, &marker::path(&path, entry.marker))?.is_none() {
            model::reached!("a start skipped journal entries whose marker was gone");
            if !self.planted.has(Bug::StaleJournalEntries) {
                return Ok(None);
            }
        }
        Ok(open(self.disk, &path)?.map(|file| (path, file)))
    }
}

fn open<D: Disk>(disk: &D, path: &str) -> Result<Option<D::File>, StorageError> {
    let is_absent = |error: &io::Error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    match disk.open(path) {
        Err(error) if is_absent(&error) => Ok(None),
        opened => opened.map(Some).map_err(|error| StorageError::of(path, &error)),
    }
}
