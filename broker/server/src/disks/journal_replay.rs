//! Applies the journal that a crash left in a log directory, and removes it.

use std::io;

use host::Host;
use storage::{StorageError, journal};

use super::{directory_epochs, free_space};

/// Afterwards the directory is as if every log had synced its own files.
pub(crate) async fn run<H: Host>(host: &H, directory: &str) -> io::Result<()> {
    let disk = host.disk();
    let mut replayed = journal::replay(disk, directory, host.planted()).await;
    if matches!(replayed, Err(StorageError::Full { .. })) {
        free_space::release_reserve(disk, directory);
        replayed = journal::replay(disk, directory, host.planted()).await;
    }
    let journal::Replayed { segments, bytes, damage } = replayed.map_err(|error| {
        let remedy = match error {
            StorageError::Unreadable { .. } => {
                ". If the error persists, remove `journal` and `broker-epoch-checkpoint` from the directory: its \
                 replicas then fetch what they lack from other brokers"
            }
            _ => "",
        };
        io::Error::other(format!("cannot replay the journal, which may have acknowledged records: {error}{remedy}"))
    })?;
    if 0 < segments {
        model::reached!("a start replayed the journal");
        tracing::info!(directory, segments, bytes, "replayed the journal");
    }
    if let Some((file, position)) = damage {
        tracing::error!(
            file,
            position,
            "the journal is damaged, so the logs in its directory may lack acknowledged records; their replicas leave \
             the in-sync sets, and a partition without another in-sync replica needs `broker elect TOPIC --unclean`"
        );
        directory_epochs::mark_rolled_back(disk, directory).await?;
    }
    journal::remove(disk, directory).await.map_err(io::Error::other)
}
