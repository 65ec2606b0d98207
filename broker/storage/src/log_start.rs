//! Where a log begins: `log-start-offset-checkpoint`.
//!
//! One line of text, `1 <offset> <checksum>`: records below `offset` are deleted. The file is durable before they are
//! removed and before the new offset is reported, so a restart never brings them back. Without the file, the log starts
//! at zero. A damaged file is corruption, as in a segment.
//!
//! The *start marker*, an empty file `log-start-offset-checkpoint.<offset>.tmp`, repeats the offset in its name. If the
//! checkpoint is lost, the marker keeps deleted records from coming back, and deleted segments from counting as lost.
//! Earlier releases remove it as a temporary file, so it cannot become outdated during a downgrade.

use std::io;

use host::Disk;
use model::Offset;

use crate::{StorageError, checkpoint, files};

pub(crate) const FILE_NAME: &str = "log-start-offset-checkpoint";
const VERSION: &str = "1";

pub(crate) fn to_text(start: Offset) -> String {
    let content = format!("{VERSION} {start}");
    format!("{content} {:08x}\n", crc32c::crc32c(content.as_bytes()))
}

pub(crate) fn from_text(text: &str) -> Option<Offset> {
    let (content, checksum) = text.strip_suffix('\n')?.rsplit_once(' ')?;
    if format!("{:08x}", crc32c::crc32c(content.as_bytes())) != checksum {
        return None;
    }
    content.strip_prefix(VERSION)?.strip_prefix(' ')?.parse().ok().map(Offset)
}

/// The offset in the checkpoint file `name`, or `None` if the file does not exist.
///
/// # Errors
/// `Corrupt` if it is invalid; otherwise disk errors.
pub(crate) fn read_file<D: Disk>(disk: &D, directory: &str, name: &str) -> Result<Option<Offset>, StorageError> {
    let file = format!("{directory}/{name}");
    let read = checkpoint::read_file(disk, &file);
    let Some(bytes) = read.map_err(|error| StorageError::of_read(&file, &error))? else { return Ok(None) };
    match std::str::from_utf8(&bytes).ok().and_then(from_text) {
        Some(start) => Ok(Some(start)),
        None => Err(StorageError::Corrupt { file, position: 0, reason: "checksum mismatch".into() }),
    }
}

pub(crate) fn marker_path(directory: &str, start: Offset) -> String {
    format!("{directory}/{FILE_NAME}.{start}{}", checkpoint::TEMPORARY)
}

/// The offset in the name of a start marker.
pub(crate) fn marked(name: &str) -> Option<Offset> {
    let digits = name.strip_prefix(FILE_NAME)?.strip_prefix('.')?.strip_suffix(checkpoint::TEMPORARY)?;
    digits.parse().ok().filter(|start: &i64| 0 < *start && start.to_string() == digits).map(Offset)
}

/// Moves the marker to `to`, which the checkpoint must have durably. The caller syncs the directory.
pub(crate) fn move_marker<D: Disk>(disk: &D, directory: &str, from: Offset, to: Offset) {
    let path = marker_path(directory, to);
    // A full disk must not stop a deletion. The next start, or the next move, creates the marker.
    if from != to && Offset::ZERO < to && disk.rename(&marker_path(directory, from), &path).is_err() {
        let _best_effort = disk.create(&path);
    }
}

/// Removes those markers among `names` that differ from `start`. The caller syncs the directory.
pub(crate) fn remove_other_markers<D: Disk>(
    disk: &D,
    directory: &str,
    names: &[String],
    start: Offset,
) -> io::Result<()> {
    let mut others = names.iter().filter_map(|name| marked(name)).filter(|marked| *marked != start);
    others.try_for_each(|other| files::remove_if_present(disk, &marker_path(directory, other)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_start_reads_back_and_a_damaged_one_does_not() {
        let text = to_text(Offset(184_213));
        assert_eq!(from_text(&text), Some(Offset(184_213)));
        for at in 0..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1;
            assert_eq!(std::str::from_utf8(&bytes).ok().and_then(from_text), None, "byte {at}");
        }
    }
}
