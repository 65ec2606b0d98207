//! Reads the entries of a journal, without changing anything.

use std::io::{self, ErrorKind};

use host::{Disk, File};

use super::format::{self, BLOCK, Entry, FRAME_BYTES_MAX, FRAME_HEADER_BYTES, HEADER_BYTES, VERSION};
use super::marker;
use crate::StorageError;

/// Calls `visit` with the segment's path and the batches of each entry that a start would apply.
///
/// # Errors
/// Those of the disk.
pub fn for_each_entry<D: Disk>(
    disk: &D,
    log_directory: &str,
    mut visit: impl FnMut(&str, &[u8]),
) -> Result<(), StorageError> {
    let visit_if_marked = |entry: &Entry<'_>| {
        let path = format!("{log_directory}/{}", entry.path);
        if has_marker(disk, &path, entry.marker)? {
            visit(&path, entry.bytes);
        }
        Ok(())
    };
    scan(disk, log_directory, visit_if_marked).map(drop)
}

/// Visits the entries of all valid frames. Returns the file and position of the first damage.
pub(super) fn scan<D: Disk>(
    disk: &D,
    log_directory: &str,
    mut visit: impl FnMut(&Entry<'_>) -> Result<(), StorageError>,
) -> Result<Option<(String, u64)>, StorageError> {
    let mut damage = None;
    for number in 0..2 {
        let path = format::path(log_directory, number);
        if let Some(file) = open(disk, &path)?
            && let Some(position) = scan_file(&path, &file, &mut visit)?
        {
            damage.get_or_insert((path, position));
        }
    }
    Ok(damage)
}

fn scan_file(
    path: &str,
    file: &impl File,
    mut visit: impl FnMut(&Entry<'_>) -> Result<(), StorageError>,
) -> Result<Option<u64>, StorageError> {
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
    let (mut position, mut frame, mut damage) = (BLOCK, Vec::new(), None);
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
        damage = first_invalid;
        entries.iter().try_for_each(&mut visit)?;
        position += frame_length.next_multiple_of(BLOCK);
    }
    Ok(damage)
}

pub(super) fn has_marker<D: Disk>(disk: &D, segment: &str, id: u64) -> Result<bool, StorageError> {
    Ok(open(disk, &marker::path(segment, id))?.is_some())
}

pub(super) fn open<D: Disk>(disk: &D, path: &str) -> Result<Option<D::File>, StorageError> {
    let is_absent = |error: &io::Error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    match disk.open(path) {
        Err(error) if is_absent(&error) => Ok(None),
        opened => opened.map(Some).map_err(|error| StorageError::of(path, &error)),
    }
}
