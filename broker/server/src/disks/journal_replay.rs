//! Applies the journal that a crash left in a log directory, and removes it.

use std::io;

use host::{Disk, Host};
use storage::{StorageError, journal};

use super::{free_space, incomplete, set_aside};

/// Afterwards the directory is as if every log had synced its own files.
pub(crate) async fn run<H: Host>(host: &H, directory: &str) -> io::Result<()> {
    let disk = host.disk();
    let mut replayed = journal::replay(disk, directory, host.planted()).await;
    if matches!(replayed, Err(StorageError::Full { .. })) {
        free_space::release_reserve(disk, directory);
        replayed = journal::replay(disk, directory, host.planted()).await;
    }
    let journal::Replayed { segments, bytes, damage } = replayed.map_err(|error| {
        io::Error::other(format!("cannot replay the journal, which may have acknowledged records: {error}"))
    })?;
    if 0 < segments {
        model::reached!("a start replayed the journal");
        tracing::info!(directory, segments, bytes, "replayed the journal");
    }
    if let Some((file, position)) = damage
        && !model::planted!(host.planted(), "journal-loss-unnoticed",
            missing: "A start takes a journal that is missing, shortened or zeroed for one that has no more entries.",
            had: "Trial's broker", breaks: "a replica leads without the acknowledged records that only the journal had")
    {
        model::reached!("a start found the journal damaged");
        let names = incomplete::journaled(disk, directory)?;
        tracing::error!(
            file,
            position,
            partitions = names.len(),
            "the journal is damaged, so the logs that used it may lack acknowledged records; check the disk"
        );
        let mark = || names.iter().try_for_each(|name| incomplete::mark(disk, &format!("{directory}/{name}")));
        if mark().is_err() {
            free_space::release_reserve(disk, directory);
            mark()?;
        }
        disk.sync_names_below(directory).await?;
        // One invalid frame may hold intact batches of many logs.
        let reason = "the journal was damaged; its valid frames were applied, and it is kept only for inspection";
        if disk.list(&format!("{directory}/{}", journal::DIRECTORY)).is_ok()
            && let Err(error) = set_aside::move_in(disk, directory, &[journal::DIRECTORY], reason).await
        {
            tracing::warn!(directory, %error, "cannot set the damaged journal aside; deleting it");
        }
    }
    journal::remove(disk, directory).await.map_err(io::Error::other)
}
