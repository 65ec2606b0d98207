//! The empty file `partition.incomplete`: the log may lack acknowledged records at its end, and the controller does not
//! know that yet (`replication/incomplete_logs`).

use std::io;

use host::Disk;
use storage::journal;

use super::partition_directories;

pub(super) const FILE: &str = "partition.incomplete";

pub(crate) fn is_marked<D: Disk>(disk: &D, directory: &str) -> bool {
    disk.open(&format!("{directory}/{FILE}")).is_ok()
}

/// The caller makes it durable.
pub(super) fn mark<D: Disk>(disk: &D, directory: &str) -> io::Result<()> {
    if is_marked(disk, directory) { Ok(()) } else { disk.create(&format!("{directory}/{FILE}")).map(drop) }
}

pub(crate) async fn unmark<D: Disk>(disk: &D, directory: &str) -> io::Result<()> {
    if is_marked(disk, directory) {
        disk.remove(&format!("{directory}/{FILE}"))?;
        disk.sync_directory(directory).await?;
    }
    Ok(())
}

/// The names of the partitions that damage to the journal of `log_directory` concerns.
pub(crate) fn journaled<D: Disk>(disk: &D, log_directory: &str) -> io::Result<Vec<String>> {
    let mut names = partition_directories::partitions(disk, log_directory)?;
    names.retain(|name| journal::is_used_by(disk, &format!("{log_directory}/{name}")).unwrap_or(false));
    Ok(names)
}

/// True if nothing is left of the log in `directory`. The caller knows whether there was one.
pub(crate) fn is_gone<D: Disk>(disk: &D, directory: &str) -> bool {
    match disk.list(directory) {
        Ok(names) => !names.iter().any(|name| storage::is_log_file(name)),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}
