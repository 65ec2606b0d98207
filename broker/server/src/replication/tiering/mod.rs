//! Tiered storage (KIP-405): leaders upload segments, apply retention to both tiers and delete what is left over.
//!
//! ```text
//!   put object ──▶ commit the new end at the controller ──▶ delete local segments
//!   commit the new start at the controller ──▶ delete objects
//! ```
//! `docs/internals/tiered-storage.md` has the design.

mod commit;
mod leader;
mod recovery;
mod survey;
mod upload;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use host::Host;
use model::{PartitionId, Time};
use roles::replica::Refusal;
use thiserror::Error;
use tokio::sync::Semaphore;

pub(crate) use self::commit::{command_of, delete_below};
use self::leader::Leader;
use super::ReplicaManager;
use super::partition::PartitionError;
use crate::remote::{Activity, RemoteError, RemoteStore};
use crate::warning::Warning;

/// Partitions that are worked on at once.
const PARTITIONS_AT_ONCE: usize = 16;

/// The longest pause between two listings of a partition, in task intervals.
const LISTING_INTERVALS_MAX: u32 = 64;

/// For so many task intervals, a day by default, the objects of a deleted topic are looked for again: a leader that has
/// not heard of the deletion may still upload.
const DELETED_INTERVALS: u32 = 2_880;

#[derive(Debug, Error)]
pub(crate) enum TieringError {
    #[error(transparent)]
    Partition(#[from] PartitionError),
    #[error(transparent)]
    Remote(#[from] RemoteError),
    #[error("the controller did not commit the state of the remote log in time")]
    NotCommitted,
}

impl From<Refusal> for TieringError {
    fn from(refusal: Refusal) -> TieringError {
        PartitionError::from(refusal).into()
    }
}

/// What a leader has in the store, and what it has yet to upload.
#[derive(Clone, Copy, Default)]
pub(crate) struct Size {
    pub(crate) remote_bytes: u64,
    pub(crate) remote_segments: u64,
    pub(crate) lag_bytes: u64,
}

/// What the work on all partitions shares.
struct Tiering<H: Host> {
    replicas: Arc<ReplicaManager<H>>,
    store: Arc<RemoteStore<H>>,
    interval: Duration,
    /// Bounds the memory of uploads.
    uploads: Semaphore,
    object_bytes_max: usize,
}

/// When a partition is listed next. A late write can arrive at any time, but most do so soon after a failure or an
/// election, so the pauses double from then on.
#[derive(Default)]
struct Schedule {
    next: Time,
    intervals: u32,
}

impl Schedule {
    fn listed(&mut self, now: Time, interval: Duration) {
        self.intervals = (2 * self.intervals).clamp(1, LISTING_INTERVALS_MAX);
        self.next = now + interval * self.intervals;
    }
}

/// Runs until the node stops.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let (host, interval) = (replicas.host.clone(), replicas.config.added().tiering.task_interval);
    let Some(store) = replicas.store.clone() else { return warn_of_missing_store(&replicas).await };
    let _probe = host::spawn(&host, probe(replicas.clone(), store.clone()));
    let (uploads, object_bytes_max) = upload::limits(replicas.config.memory_bytes_max);
    let tiering = Tiering { replicas, store, interval, uploads: Semaphore::new(uploads), object_bytes_max };
    let (mut leaders, mut deleted) = (BTreeMap::new(), BTreeMap::new());
    loop {
        tiering.find_leaders(&mut leaders);
        let rounds: Vec<_> = leaders.values_mut().map(|leader| Box::pin(leader.work(&tiering))).collect();
        let has_more: Vec<bool> = stream::iter(rounds).buffer_unordered(PARTITIONS_AT_ONCE).collect().await;
        *tiering.replicas.remote_sizes.lock() = leaders.iter().map(|(&id, leader)| (id, leader.size)).collect();
        tiering.clear_deleted_topics(&mut deleted).await;
        tiering.store.health.retain(|activity| match activity {
            Activity::Probe => true,
            Activity::Maintain(id) => leaders.contains_key(&id) || deleted.contains_key(&id),
            Activity::Read(id, offset) => leaders.get(&id).is_some_and(|leader| leader.partition.log_start() <= offset),
        });
        if has_more.contains(&true) {
            host::yield_now().await;
        } else {
            host.sleep(interval).await;
        }
    }
}

impl<H: Host> Tiering<H> {
    fn find_leaders(&self, leaders: &mut BTreeMap<PartitionId, Leader<H>>) {
        leaders.retain(|_, leader| leader.partition.leads() == Some(leader.epoch));
        for partition in self.replicas.partitions().into_iter().filter(|one| one.internal_topic.is_none()) {
            if (partition.settings().tiering.is_some() || partition.remote().is_some())
                && let Some(epoch) = partition.leads()
            {
                leaders.entry(partition.id).or_insert_with(|| Leader::new(partition, epoch));
            }
        }
    }

    /// The active broker with the lowest id does this. `deleted` has the time at which it first saw each partition.
    async fn clear_deleted_topics(&self, deleted: &mut BTreeMap<PartitionId, (Time, Schedule)>) {
        let (host, image) = (&self.replicas.host, self.replicas.cluster.image());
        let first = image.brokers.keys().find(|broker| image.is_active(**broker));
        let is_own = |id: &PartitionId| first == Some(&self.replicas.config.node_id) && image.partition(*id).is_none();
        deleted.retain(|id, _| is_own(id) && image.remote_logs().contains_key(id));
        for id in image.remote_logs().keys().copied().filter(is_own) {
            deleted.entry(id).or_insert((host.now(), Schedule::default()));
        }
        let due = deleted.iter_mut().filter(|(_, (_, schedule))| schedule.next <= host.now());
        let rounds: Vec<_> = due.map(|(&id, (since, schedule))| Box::pin(self.clear(id, *since, schedule))).collect();
        stream::iter(rounds).buffer_unordered(PARTITIONS_AT_ONCE).count().await;
    }

    async fn clear(&self, id: PartitionId, since: Time, schedule: &mut Schedule) {
        let host = &self.replicas.host;
        if let Err(error) = self.delete_all(id).await {
            return self.store.health.failed(Activity::Maintain(id), &error, host.now());
        }
        self.store.health.succeeded(Activity::Maintain(id));
        schedule.listed(host.now(), self.interval);
        if since + self.interval * DELETED_INTERVALS <= host.now() {
            commit::send(&self.replicas, id, None).await;
        }
    }

    async fn delete_all(&self, id: PartitionId) -> Result<(), RemoteError> {
        let mut listing = self.store.list_all(id);
        while let Some(page) = listing.next_page().await? {
            let names: Vec<String> = page.iter().map(|(object, _)| object.to_string()).collect();
            self.store.delete(id, &names).await?;
            if !names.is_empty() {
                model::reached!("the objects of a deleted topic were removed");
            }
        }
        Ok(())
    }
}

async fn probe<H: Host>(replicas: Arc<ReplicaManager<H>>, store: Arc<RemoteStore<H>>) {
    let (host, config) = (&replicas.host, &replicas.config);
    let (name, mut has_failed) = (format!("broker-{}.probe", config.node_id), true);
    loop {
        let result = store.probe(&name, has_failed).await;
        match &result {
            Ok(()) => store.health.succeeded(Activity::Probe),
            Err(error) => store.health.failed(Activity::Probe, error, host.now()),
        }
        has_failed = result.is_err();
        store.expire_cache();
        host.sleep(config.added().tiering.task_interval).await;
    }
}

async fn warn_of_missing_store<H: Host>(replicas: &ReplicaManager<H>) {
    let (mut applied, warning) = (replicas.cluster.applied.subscribe(), Warning::default());
    while applied.changed().await.is_ok() {
        if lacks_store(replicas) && warning.is_due(replicas.host.now()) {
            tracing::error!(error = %RemoteError::NoStore, "cannot upload or read the records of tiered topics");
        }
    }
}

fn lacks_store<H: Host>(replicas: &ReplicaManager<H>) -> bool {
    let is_needed = |(id, remote): (&PartitionId, &Arc<model::remote::RemoteLog>)| {
        remote.is_enabled && replicas.partition(*id).is_some()
    };
    replicas.store.is_none() && replicas.cluster.image().remote_logs().iter().any(is_needed)
}

/// One sentence for each thing that is wrong at present.
pub(crate) fn problems<H: Host>(replicas: &ReplicaManager<H>) -> Vec<String> {
    let Some(store) = &replicas.store else {
        return lacks_store(replicas).then(|| RemoteError::NoStore.to_string()).into_iter().collect();
    };
    let image = replicas.cluster.image();
    let describe = |(activity, error): (Activity, String)| match activity
        .partition()
        .and_then(|id| Some((image.topics.get(&id.topic)?, id.index)))
    {
        Some((topic, index)) => format!("{}/{index}: {error}", topic.name),
        None => error,
    };
    store.health.problems().into_iter().map(describe).collect()
}
