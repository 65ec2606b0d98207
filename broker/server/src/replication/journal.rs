//! Runs the journal of a log directory while `metadata.version` allows it (`storage/journal`).

use std::sync::Arc;
use std::time::Duration;

use host::{Host, buggify, on_disk};
use storage::StorageError;
use storage::journal::Journal;

use super::ReplicaManager;
use crate::LATE;

/// In a burst the journal takes at least this many bytes per second. The rate is checked at this interval.
const BURST_RATE_MIN: f64 = 32e6;
const BURST_POLL: Duration = Duration::from_millis(25);
/// A burst follows a quiet time of at least this length.
const QUIET_MIN: Duration = Duration::from_millis(100);

/// Runs until the node stops or the directory fails.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>, directory: usize) {
    let Some(journal) = replicas.journals.get(directory) else { return };
    let mut images = replicas.cluster.applied.subscribe();
    let mut until_enabled = async |is_enabled: bool| {
        let _node_stops = images.wait_for(|image| image.metadata_version().has_journal() == is_enabled).await;
    };
    let error = loop {
        until_enabled(true).await;
        tokio::select! {
            biased;
            error = journal.write() => break error,
            error = sync_segments(&replicas, directory, journal) => break error,
            error = write_back(&replicas, directory, journal) => break error,
            () = until_enabled(false) => {}
        }
        model::reached!("the journal was removed because metadata.version was lowered");
        // The entries are the only proof of how far an idle log is durable.
        mark_journaled(&replicas, directory);
        if let Err(error) = journal.clear().await {
            break error;
        }
        mark_journaled(&replicas, directory);
    };
    replicas.fail_directory(directory, &error.to_string());
}

impl<H: Host> ReplicaManager<H> {
    /// Removes a directory's journal at a clean shutdown. False if it stays, for the next start to replay.
    pub(super) async fn clear_journal(&self, directory: usize) -> bool {
        let Some(journal) = self.journals.get(directory) else { return true };
        let cleared = journal.clear().await;
        cleared.inspect_err(|error| tracing::error!(%error, "cannot remove the journal at shutdown")).is_ok()
    }
}

fn mark_journaled<H: Host>(replicas: &ReplicaManager<H>, directory: usize) {
    replicas.partitions_in(directory).iter().for_each(|partition| partition.mark_journaled());
}

async fn write_back<H: Host>(
    replicas: &ReplicaManager<H>,
    directory: usize,
    journal: &Arc<Journal<H::Disk>>,
) -> StorageError {
    loop {
        let (began, written) = (replicas.host.now(), journal.written_bytes());
        journal.until_segments_lag().await;
        let waited = replicas.host.now().since(began);
        if QUIET_MIN <= waited && !is_burst(journal.written_bytes() - written, waited) {
            until_burst_ends(&replicas.host, journal).await;
        }
        let journal = journal.clone();
        let sync = async move { journal.write_back().await };
        if let Err(error) = on_disk(&replicas.host, replicas.directories.path(directory), sync).await {
            return error;
        }
    }
}

fn is_burst(bytes: u64, time: Duration) -> bool {
    BURST_RATE_MIN * time.as_secs_f64() <= bytes as f64
}

/// Leaves the disk to the journal. Under a sustained load that would gain nothing, and make the syncs larger.
async fn until_burst_ends<H: Host>(host: &H, journal: &Journal<H::Disk>) {
    let limit = journal.written_bytes() + journal.burst_bytes_max();
    loop {
        let before = journal.written_bytes();
        host.sleep(BURST_POLL).await;
        if limit <= journal.written_bytes() || !is_burst(journal.written_bytes() - before, BURST_POLL) {
            return;
        }
    }
}

/// On the disk's threads, whose syncs do not delay those that responses wait for.
async fn sync_segments<H: Host>(
    replicas: &Arc<ReplicaManager<H>>,
    directory: usize,
    journal: &Arc<Journal<H::Disk>>,
) -> StorageError {
    loop {
        journal.until_segments_need_sync().await;
        if buggify!(replicas.host, "the journal's segments were synced late", 0.5) {
            replicas.host.sleep(LATE).await;
        }
        let (journal, manager) = (journal.clone(), replicas.clone());
        let sync = async move {
            journal.sync_segments().await?;
            if !model::planted!(manager.host.planted(), "idle-log-forgets-its-sync",
                missing: "The journal overwrites a log's entries without advancing its sync marker.",
                had: "Trial's broker", breaks: "later damage to an idle log is cut as a torn write")
            {
                mark_journaled(&manager, directory);
            }
            Ok(())
        };
        if let Err(error) = on_disk(&replicas.host, replicas.directories.path(directory), sync).await {
            return error;
        }
    }
}
