//! Writes the checkpoints of a log directory's logs, which no response waits for.
//!
//! A checkpoint takes several syncs, and they slow down the flushes that responses do wait for. So a few run at a time,
//! in the order in which they fell due, and a pause follows that is longer the longer they took.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use host::{Host, buggify, on_disk};
use model::PartitionId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::ReplicaManager;
use crate::LATE;

/// The pause is this multiple of the time that the checkpoints took, so they use the disk for a tenth of the time.
const PAUSE_FACTOR: u32 = 9;
/// Recovery must scan what is written during a pause, and compaction waits for the recovery point.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// With many more the host would sync the whole file system, which holds up the journal.
const CHECKPOINTS_AT_ONCE: usize = 8;

/// The partitions of one log directory that need a checkpoint.
#[derive(Default)]
pub(crate) struct DueCheckpoints {
    partitions: Mutex<VecDeque<PartitionId>>,
    added: Notify,
}

impl DueCheckpoints {
    pub(super) fn add(&self, partition: PartitionId) {
        self.partitions.lock().push_back(partition);
        self.added.notify_one();
    }

    async fn next(&self) -> Vec<PartitionId> {
        while self.partitions.lock().is_empty() {
            self.added.notified().await;
        }
        let mut partitions = self.partitions.lock();
        let count = partitions.len().min(CHECKPOINTS_AT_ONCE);
        partitions.drain(..count).collect()
    }
}

/// Runs until the node stops.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>, directory: usize) {
    let host = &replicas.host;
    loop {
        let partitions = replicas.due_checkpoints[directory].next().await;
        if buggify!(*host, "the due checkpoints began late", 0.2) {
            host.sleep(LATE).await;
        }
        let began = host.now();
        let all = join_all(partitions.into_iter().map(|id| write(replicas.clone(), id)));
        on_disk(host, replicas.directories.path(directory), all).await;
        host.sleep(PAUSE_MAX.min(PAUSE_FACTOR * host.now().since(began))).await;
    }
}

async fn write<H: Host>(replicas: Arc<ReplicaManager<H>>, id: PartitionId) {
    let Some(partition) = replicas.partition(id) else { return };
    if let Err(error) = partition.checkpoint().await {
        tracing::error!(partition = %id, %error, "cannot sync the log");
        replicas.handle_error(id, &error);
    }
}
