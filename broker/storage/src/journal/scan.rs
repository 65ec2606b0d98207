//! Reads the entries of a journal, without changing anything.

use std::io::{self, ErrorKind};

use host::{Disk, File};

use super::format::{self, BLOCK, Entry, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, HEADER_BYTES, VERSION};
use super::{lengths, marker};
use crate::StorageError;

/// How often a read must fail before its sector counts as lost.
const READ_ATTEMPTS: usize = 8;

/// What is wrong with a journal, each as a file and a position.
#[derive(Default)]
pub(super) struct Flaws {
    /// The first place where durable frames are or may be missing.
    pub(super) damage: Option<(String, u64)>,
    /// An invalid last frame.
    pub(super) torn: Option<(String, u64)>,
}

/// Which marker files an entry has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Marked {
    Yes,
    /// A copy left out the `.tmp` file, or a release without a journal removed it and may have replaced the segment.
    TwinOnly,
    No,
}

/// Calls `visit` with the segment's path and the batches of each entry that a start would apply.
///
/// # Errors
/// Disk errors.
pub fn for_each_entry<D: Disk>(
    disk: &D,
    log_directory: &str,
    mut visit: impl FnMut(&str, &[u8]),
) -> Result<(), StorageError> {
    let visit_if_marked = |entry: &Entry<'_>| {
        let path = format!("{log_directory}/{}", entry.path);
        if Marked::of(disk, &path, entry.marker)?.admits(disk, &path, entry) == Some(true) {
            visit(&path, entry.bytes);
        }
        Ok(())
    };
    scan(disk, log_directory, visit_if_marked).map(drop)
}

/// Visits the entries of all valid frames.
pub(super) fn scan<D: Disk>(
    disk: &D,
    log_directory: &str,
    mut visit: impl FnMut(&Entry<'_>) -> Result<(), StorageError>,
) -> Result<Flaws, StorageError> {
    let recorded = lengths::read(disk, log_directory)?;
    let mut flaws = Flaws::default();
    for number in 0..2 {
        let path = format::path(log_directory, number);
        let length_min = recorded.iter().find(|(of, _)| *of == number).map_or(0, |(_, length)| *length);
        let found = match open(disk, &path)? {
            Some(file) => scan_file(&path, &file, length_min, &mut visit)?,
            None => Flaws { damage: (0 < length_min).then_some((path, 0)), torn: None },
        };
        flaws = Flaws { damage: flaws.damage.or(found.damage), torn: flaws.torn.or(found.torn) };
    }
    Ok(flaws)
}

fn scan_file(
    path: &str,
    file: &impl File,
    length_min: u64,
    mut visit: impl FnMut(&Entry<'_>) -> Result<(), StorageError>,
) -> Result<Flaws, StorageError> {
    let length = file.length().map_err(|error| unreadable(path, 0, &error))?;
    let mut header = [0; HEADER_BYTES];
    let is_readable = read(path, file, 0, &mut header)?;
    let lap = match format::decode_header(&header) {
        Some((VERSION, lap)) => Some(lap),
        Some((version, _)) => return Err(unreadable(path, 0, &format!("version {version} is of a later release"))),
        None => None,
    };
    // The end of the frames, unless a valid one follows.
    let mut first_invalid = lap.is_none().then_some(0);
    let mut damage = first_invalid.filter(|_| 0 < length_min || !is_readable);
    let (mut position, mut frame, mut torn) = (BLOCK, Vec::new(), None);
    while position < length {
        let mut frame_header = [0; FRAME_HEADER_BYTES];
        let mut is_readable = read(path, file, position, &mut frame_header)?;
        let (frame_lap, frame_length) = format::decode_frame_header(&frame_header);
        let mut entries = None;
        // Without a header the frames of all laps are applied, which does no harm.
        if lap.is_none_or(|lap| lap == frame_lap) && frame_length <= FRAME_BYTES_MAX.min(length - position) {
            frame.resize(frame_length as usize, 0);
            is_readable &= read(path, file, position, &mut frame)?;
            entries = format::decode_frame(&frame).filter(|entries| !entries.is_empty());
        }
        let Some(entries) = entries else {
            if lap == Some(frame_lap) {
                model::reached!("a start found a torn frame in the journal");
                torn = Some(position);
            }
            if *first_invalid.get_or_insert(position) == position && !is_readable {
                damage = first_invalid;
            }
            position += BLOCK;
            continue;
        };
        (damage, torn) = (first_invalid, None);
        entries.iter().try_for_each(&mut visit)?;
        position += frame_length.next_multiple_of(BLOCK);
    }
    let place = |position| (path.to_owned(), position);
    Ok(Flaws { damage: damage.or((length < length_min).then_some(length)).map(place), torn: torn.map(place) })
}

/// False if a sector is lost. An error that does not repeat is returned, since a later start may read everything.
fn read(path: &str, file: &impl File, position: u64, buffer: &mut [u8]) -> Result<bool, StorageError> {
    let read = match file.read_at(position, buffer) {
        Ok(read) => Some(read),
        Err(_) if (1..READ_ATTEMPTS).all(|_| file.read_at(position, buffer).is_err()) => None,
        Err(error) => return Err(unreadable(path, position, &error)),
    };
    buffer[read.unwrap_or(0)..].fill(0);
    Ok(read.is_some())
}

fn unreadable(path: &str, position: u64, reason: &impl ToString) -> StorageError {
    StorageError::Unreadable { file: path.into(), position, reason: reason.to_string() }
}

impl Marked {
    pub(super) fn of<D: Disk>(disk: &D, segment: &str, id: u64) -> Result<Marked, StorageError> {
        Ok(if open(disk, &marker::path(segment, id))?.is_some() {
            Marked::Yes
        } else if open(disk, &marker::twin_path(segment, id))?.is_some() {
            Marked::TwinOnly
        } else {
            Marked::No
        })
    }

    /// True if the entry belongs to the file at `segment`. In doubt it may only fill in what is missing.
    /// None if that part of the file cannot be read.
    pub(super) fn admits<D: Disk>(self, disk: &D, segment: &str, entry: &Entry<'_>) -> Option<bool> {
        if self != Marked::TwinOnly {
            return Some(self == Marked::Yes);
        }
        let mut found = vec![0; entry.bytes.len()];
        disk.open(segment).and_then(|file| file.read_at(entry.position, &mut found)).ok()?;
        Some(found.iter().zip(entry.bytes).all(|(found, written)| found == written || *found == 0))
    }
}

pub(super) fn open<D: Disk>(disk: &D, path: &str) -> Result<Option<D::File>, StorageError> {
    let is_absent = |error: &io::Error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    match disk.open(path) {
        Err(error) if is_absent(&error) => Ok(None),
        opened => opened.map(Some).map_err(|error| StorageError::of(path, &error)),
    }
}
