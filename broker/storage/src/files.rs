//! Which files in a log's directory are the log's own. No others are read or removed.

use std::io;

use host::Disk;

use crate::inspect::LogFile;
use crate::sync_marker::SyncMarker;
use crate::{checkpoint, compaction, journal, log_start, withheld};

/// True if a log creates files of this name.
pub fn is_log_file(name: &str) -> bool {
    is_permanent(name)
        || is_unfinished(name)
        || journal::is_marker(name)
        || log_start::marked(name).is_some()
        || SyncMarker::of(name).is_some()
        || withheld::offsets_of(name).is_some()
}

/// True for a file that was being written when its process died.
pub(crate) fn is_unfinished(name: &str) -> bool {
    let stem = name.strip_suffix(checkpoint::TEMPORARY).or_else(|| name.strip_suffix(compaction::UNFINISHED));
    let is_numbered = |(stem, number): (&str, &str)| is_permanent(stem) && number.parse::<u64>().is_ok();
    stem.is_some_and(|stem| is_permanent(stem) || stem.rsplit_once('.').is_some_and(is_numbered))
        && log_start::marked(name).is_none()
}

fn is_permanent(name: &str) -> bool {
    let has_offset = name.bytes().take_while(u8::is_ascii_digit).count() == 20;
    LogFile::of(name).is_some() && (has_offset || name.starts_with(char::is_alphabetic))
}

/// The names of the log's own files.
pub(crate) fn list<D: Disk>(disk: &D, directory: &str) -> io::Result<Vec<String>> {
    Ok(disk.list(directory)?.into_iter().filter(|name| is_log_file(name)).collect())
}

pub(crate) fn remove_if_present<D: Disk>(disk: &D, path: &str) -> io::Result<()> {
    disk.remove(path).or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
