//! Keeps the log of a removed replica until the replicas that remain have verified their copies.
//!
//! A reassignment that adds a replica verifies every batch as it copies it. One that only removes replicas reads
//! nothing, so damage that no scan has found yet could be in the only copy that stays. The former replica therefore has
//! the leader scan its log, one step for each request, and serves copies for a repair meanwhile (`intact_copies`). Only
//! a full disk makes it delete the log sooner.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use host::{Host, on_disk};
use model::{Offset, PartitionId, Time};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

use super::ReplicaManager;
use super::intact_copies::{Sources, Verified};
use crate::disks::set_aside;
use crate::warning::Warning;

/// Each has a leader read a whole log.
const VERIFICATIONS_AT_ONCE: usize = 2;
/// The pause after the leader has not responded, or is repairing its log.
const BACKOFF: Duration = Duration::from_secs(1);

/// The logs that [`run`] has yet to begin with.
#[derive(Default)]
pub(super) struct RemovedLogs {
    new: Mutex<Vec<RemovedLog>>,
    added: Notify,
}

pub(super) struct RemovedLog {
    pub(super) id: PartitionId,
    pub(super) directory: usize,
    /// It is renamed for deletion.
    pub(super) path: String,
    /// The end of `file.delete.delay.ms`.
    pub(super) due: Time,
}

impl RemovedLogs {
    pub(super) fn add(&self, log: RemovedLog) {
        self.new.lock().push(log);
        self.added.notify_one();
    }
}

/// Runs until the node stops. The next start finds the directories that are left, and begins again.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let (turns, mut running) = (Semaphore::new(VERIFICATIONS_AT_ONCE), FuturesUnordered::new());
    loop {
        let new = std::mem::take(&mut *replicas.removed_logs.new.lock());
        running.extend(new.into_iter().map(|log| release(&replicas, log, &turns)));
        tokio::select! {
            biased;
            Some(()) = running.next() => {}
            () = replicas.removed_logs.added.notified() => {}
        }
    }
}

async fn release<H: Host>(replicas: &Arc<ReplicaManager<H>>, log: RemovedLog, turns: &Semaphore) {
    loop {
        let lost = tokio::select! {
            biased;
            () = replicas.free_space[log.directory].until_full() => None,
            lost = first_lost_offset(replicas, &log, turns) => lost,
        };
        let Some(lost) = lost else {
            return replicas.remove_later(log.directory, log.path, log.due.since(replicas.host.now()));
        };
        match set_log_aside(replicas, &log, lost).await {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                tracing::error!(path = log.path, %error, "cannot set the log of a removed replica aside; will retry");
                replicas.host.sleep(10 * BACKOFF).await;
            }
            Ok(()) | Err(_) => return,
        }
    }
}

/// Where the leader's log lacks records that a repair has given up. None if it has all, or the topic was deleted.
async fn first_lost_offset<H: Host>(
    replicas: &Arc<ReplicaManager<H>>,
    log: &RemovedLog,
    turns: &Semaphore,
) -> Option<Offset> {
    let (host, warning) = (&replicas.host, Warning::default());
    let (mut next, mut end) = (Offset::ZERO, Offset(i64::MAX));
    loop {
        let turn = turns.acquire().await;
        let mut sources = Sources::new(replicas, log.id);
        loop {
            let (Some(leader), began) = (replicas.cluster.metadata.image().partition(log.id)?.leader, host.now())
            else {
                break;
            };
            match sources.verify(leader, next).await {
                Verified::Below { offset, log_end } => (next, end) = (offset, end.min(log_end)),
                Verified::Lost => return Some(next),
                Verified::NotNow => break,
                Verified::Unsupported => return None,
            }
            if end <= next {
                model::reached!("a leader verified its log before a removed replica was deleted");
                return None;
            }
            // The leader's disk gets as much time for other work.
            host.sleep(host.now().since(began)).await;
        }
        drop((turn, sources));
        if log.due < host.now() && warning.is_due(host.now()) {
            tracing::warn!(
                path = log.path,
                "keeping the log of a removed replica, because the partition's leader has not verified its own copy"
            );
        }
        host.sleep(BACKOFF).await;
    }
}

async fn set_log_aside<H: Host>(replicas: &ReplicaManager<H>, log: &RemovedLog, lost: Offset) -> std::io::Result<()> {
    let topic = replicas.cluster.metadata.image().topics.get(&log.id.topic).map(|topic| topic.name.clone());
    let name = format!("{}-{}", topic.unwrap_or_else(|| "deleted".into()), log.id.index);
    let reason = format!(
        "the replica of {name} was removed from this broker, but the leader has lost records at or after offset \
         {lost}. This log may have them: `broker set-aside replay` writes them to a topic"
    );
    let (disk, path) = (replicas.host.disk().clone(), log.path.clone());
    let parent = replicas.directories.path(log.directory).to_owned();
    on_disk(&replicas.host, &log.path, async move {
        let entry = set_aside::move_in_as(&disk, &parent, &path, &name, &reason).await?;
        tracing::warn!(directory = entry, "{reason}");
        Ok(())
    })
    .await
}
