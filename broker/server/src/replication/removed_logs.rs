//! Keeps the log of a removed replica until the copy that remains has been read.
//!
//! Damage that no scan has found yet could be in that copy. The former replica therefore has the leader scan its log,
//! one step for each request, and serves copies for a repair meanwhile (`intact_copies`). It reads the objects of a
//! tiered partition itself. If it has committed records that neither has, it sets its log aside. Only a full disk makes
//! it delete the log sooner.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use host::{Host, on_disk};
use model::sorted::SortedMap;
use model::{LeaderEpoch, Offset, PartitionId, Time};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

use super::ReplicaManager;
use super::intact_copies::{Sources, Unverified, Verification, Verified};
use crate::disks::set_aside;
use crate::remote::RemoteError;
use crate::warning::Warning;

/// Each has a leader read a whole log.
const VERIFICATIONS_AT_ONCE: usize = 2;
/// The pause after the leader has not responded, or is repairing its log.
const BACKOFF: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct RemovedLogs {
    /// Those that [`run`] has yet to begin with.
    new: Mutex<Vec<RemovedLog>>,
    /// How many logs of each partition wait.
    waiting: Mutex<SortedMap<PartitionId, usize>>,
    added: Notify,
}

pub(super) struct RemovedLog {
    pub(super) id: PartitionId,
    pub(super) directory: usize,
    /// It is renamed for deletion.
    pub(super) path: String,
    /// Its entry in the high watermark checkpoint, which stays for as long as it waits.
    pub(super) committed: Option<(Offset, LeaderEpoch)>,
    /// The end of `file.delete.delay.ms`.
    pub(super) due: Time,
}

impl RemovedLogs {
    pub(super) fn add(&self, log: RemovedLog) {
        *self.waiting.lock().entry(log.id).or_default() += 1;
        self.new.lock().push(log);
        self.added.notify_one();
    }

    pub(super) fn has(&self, id: PartitionId) -> bool {
        self.waiting.lock().contains_key(&id)
    }

    fn finished(&self, id: PartitionId) {
        let mut waiting = self.waiting.lock();
        if let Some(count @ 2..) = waiting.remove(&id) {
            waiting.insert(id, count - 1);
        }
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
            Some(id) = running.next() => replicas.removed_logs.finished(id),
            () = replicas.removed_logs.added.notified() => {}
        }
    }
}

async fn release<H: Host>(replicas: &Arc<ReplicaManager<H>>, log: RemovedLog, turns: &Semaphore) -> PartitionId {
    loop {
        let only_here = tokio::select! {
            biased;
            () = replicas.free_space[log.directory].until_full() => None,
            offsets = first_offsets_only_here(replicas, &log, turns) => offsets,
        };
        let Some(offsets) = only_here else {
            replicas.remove_later(log.directory, log.path, log.due.since(replicas.host.now()));
            return log.id;
        };
        match set_log_aside(replicas, &log, offsets).await {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                tracing::error!(path = log.path, %error, "cannot set the log of a removed replica aside; will retry");
                replicas.host.sleep(10 * BACKOFF).await;
            }
            Ok(()) | Err(_) => return log.id,
        }
    }
}

/// The first offsets at which this log has records that the partition lacks. None also if its topic was deleted.
async fn first_offsets_only_here<H: Host>(
    replicas: &Arc<ReplicaManager<H>>,
    log: &RemovedLog,
    turns: &Semaphore,
) -> Option<Range<Offset>> {
    let (host, warning) = (&replicas.host, Warning::default());
    let mut asked = Verification { sender: replicas.config.node_id, committed: log.committed.unwrap_or_default() };
    let (mut next, mut end) = (Offset::ZERO, Offset(i64::MAX));
    loop {
        let turn = turns.acquire().await;
        let mut sources = Sources::new(replicas, log.id);
        while let Some(leader) = replicas.cluster.metadata.image().partition(log.id)?.leader {
            let began = host.now();
            let Verified { log: leaders, next: reached, lost } = match sources.verify(leader, next, asked).await {
                Ok(verified) => verified,
                Err(Unverified::NotNow) => break,
                Err(Unverified::Unsupported) => return None,
            };
            let Ok(mut lacking) = lacking_in_store(replicas, log, next..leaders.start).await else { break };
            lacking.push(lost);
            for offsets in lacking.into_iter().filter(|offsets| !offsets.is_empty()) {
                if has_records(replicas, log, offsets.clone()).await {
                    return Some(offsets);
                }
            }
            (next, end, asked.committed) = (reached, end.min(leaders.end), Default::default());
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
                "keeping the log of a removed replica, because the copy that remains has not been verified"
            );
        }
        host.sleep(BACKOFF).await;
    }
}

/// Reads the objects for those of `offsets` that this log has not deleted, and returns what they lack.
async fn lacking_in_store<H: Host>(
    replicas: &ReplicaManager<H>,
    log: &RemovedLog,
    offsets: Range<Offset>,
) -> Result<Vec<Range<Offset>>, RemoteError> {
    let image = replicas.cluster.metadata.image();
    let remote = image.remote_logs().get(&log.id).filter(|remote| remote.is_enabled && !offsets.is_empty());
    let Some((remote, store)) = remote.zip(replicas.store.as_ref()) else { return Ok(Vec::new()) };
    let (disk, path) = (replicas.host.disk().clone(), log.path.clone());
    let own = on_disk(&replicas.host, &log.path, async move { storage::repair::offsets_of(&disk, &path) }).await;
    let own = own.unwrap_or(offsets.clone());
    let offsets = offsets.start.max(remote.start).max(own.start)..offsets.end.min(remote.end).min(own.end);
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    let id = image.store_id().ok_or(RemoteError::NotIdentified)?.to_owned();
    if !store.ids().await?.contains(&id) {
        return Err(RemoteError::WrongStore(store.id_name(&id)));
    }
    let (mut cover, mut lacking) = (store.cover(log.id, remote, offsets.clone()), Vec::new());
    loop {
        match cover.next().await {
            Ok(Some((segment, _))) => lacking.extend(store.lacking(log.id, &segment).await?),
            Ok(None) => return Ok(lacking),
            Err(RemoteError::Missing(from)) => return Ok([lacking, Vec::from_iter([from..offsets.end])].concat()),
            Err(error) => return Err(error),
        }
    }
}

/// True also if the log cannot be read.
async fn has_records<H: Host>(replicas: &ReplicaManager<H>, log: &RemovedLog, offsets: Range<Offset>) -> bool {
    let (disk, path) = (replicas.host.disk().clone(), log.path.clone());
    on_disk(
        &replicas.host,
        &log.path,
        async move { storage::repair::has_records(&disk, &path, offsets).unwrap_or(true) },
    )
    .await
}

async fn set_log_aside<H: Host>(
    replicas: &ReplicaManager<H>,
    log: &RemovedLog,
    Range { start, end }: Range<Offset>,
) -> std::io::Result<()> {
    let topic = replicas.cluster.metadata.image().topics.get(&log.id.topic).map(|topic| topic.name.clone());
    let name = format!("{}-{}", topic.unwrap_or_else(|| "deleted".into()), log.id.index);
    let reason = format!(
        "the replica of {name} was removed from this broker, but its log has records that the partition has lost, the \
         first among the offsets {start}..{end}: `broker set-aside replay --offsets` writes them to a topic"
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
