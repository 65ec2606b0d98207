//! Evidence of the journal outside its directory: an empty file `journal.<number>.<bytes>.length` per journal file.
//!
//! It says that the file has a synced header and at least that many bytes. Without it, a journal that was removed,
//! shortened or zeroed would look like one that a power loss interrupted.

use std::io;

use host::Disk;

use super::failed;
use crate::StorageError;

fn path(log_directory: &str, number: usize, length: u64) -> String {
    format!("{log_directory}/journal.{number}.{length}.length")
}

/// The numbers of the files, each with its recorded length.
pub(super) fn read<D: Disk>(disk: &D, log_directory: &str) -> Result<Vec<(usize, u64)>, StorageError> {
    let parse = |name: &String| {
        let (number, length) = name.strip_prefix("journal.")?.strip_suffix(".length")?.split_once('.')?;
        Some((number.parse().ok()?, length.parse().ok()?))
    };
    match disk.list(log_directory) {
        Ok(names) => Ok(names.iter().filter_map(parse).collect()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(StorageError::of(log_directory, &error)),
    }
}

/// Durably raises the `recorded` length of a file to its synced `length`. On a full disk the record lags.
pub(super) async fn raise<D: Disk>(
    disk: &D,
    log_directory: &str,
    number: usize,
    recorded: &mut u64,
    length: u64,
) -> Result<(), StorageError> {
    if length <= *recorded {
        return Ok(());
    }
    let next = path(log_directory, number, length);
    let raised = match *recorded {
        0 => disk.create(&next).map(drop),
        earlier => disk.rename(&path(log_directory, number, earlier), &next),
    };
    if raised.is_err() {
        return Ok(());
    }
    *recorded = length;
    disk.sync_directory(log_directory).await.map_err(|error| failed(log_directory, &error))
}

/// Durably removes the records, after which the files may go.
pub(super) async fn remove<D: Disk>(disk: &D, log_directory: &str) -> Result<(), StorageError> {
    let recorded = read(disk, log_directory)?;
    if recorded.is_empty() {
        return Ok(());
    }
    for path in recorded.into_iter().map(|(number, length)| path(log_directory, number, length)) {
        crate::files::remove_if_present(disk, &path).map_err(|error| StorageError::of(&path, &error))?;
    }
    disk.sync_directory(log_directory).await.map_err(|error| failed(log_directory, &error))
}
