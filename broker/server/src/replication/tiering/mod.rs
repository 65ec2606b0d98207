//! Tiered storage (KIP-405): leaders upload segments, apply retention to both tiers and delete what is left over.
//!
//! ```text
//!   put objects ──▶ commit the new end at the controller ──▶ each replica sees them, and deletes its segments
//!   commit the new start at the controller ──▶ delete objects
//! ```
//! `docs/internals/tiered-storage.md` has the design.

mod commit;
mod last_copies;
mod leader;
mod ownership;
mod recovery;
mod survey;
mod unexplained;
mod upload;

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use host::{Host, Task, timeout};
use model::sorted::{SortedMap, SortedSet};
use model::{Offset, PartitionId, Time};
use parking_lot::Mutex;
use roles::replica::Refusal;
use thiserror::Error;
use tokio::sync::{Notify, Semaphore};

pub(crate) use self::commit::{command_of, delete_below};
use self::last_copies::MissedDeletions;
use self::leader::Leader;
pub(crate) use self::unexplained::{Unexplained, unexplained_objects};
use super::ReplicaManager;
use super::partition::{Partition, PartitionError};
use crate::remote::{Activity, RemoteError, RemoteStore};
use crate::warning::Warning;

/// Partitions that are worked on at once, and as many again whose last round has failed.
const PARTITIONS_AT_ONCE: usize = 16;

/// How soon a follower looks again for objects that its metadata or the store lacked.
const FOLLOWER_BACKOFF: Duration = Duration::from_secs(1);

/// The longest pause between two listings of a partition, in task intervals for each page.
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
    pub(crate) unexplained: Option<Unexplained>,
}

/// What the work on all partitions shares.
struct Tiering<H: Host> {
    replicas: Arc<ReplicaManager<H>>,
    store: Arc<RemoteStore<H>>,
    interval: Duration,
    /// Bounds the memory of uploads.
    uploads: Semaphore,
    object_bytes_max: usize,
    /// For partitions whose last round has succeeded, and for the others, which may hang until the timeout.
    rounds: [Semaphore; 2],
    /// Those others take turns to upload, so that they cannot use up `uploads`.
    retried_upload: Semaphore,
    identifying: tokio::sync::Mutex<()>,
    is_only_user: Mutex<bool>,
}

/// When a partition is listed next. A late write can arrive at any time, but most do so soon after a failure or an
/// election, so the pauses double from then on.
#[derive(Default)]
struct Schedule {
    listed_at: Time,
    intervals: u32,
    /// The requests of the last listing, besides the first. Each makes the pause longer, so that the rate of requests
    /// does not grow with the partition.
    more_pages: u32,
}

impl Schedule {
    fn listed(&mut self, now: Time, objects: u64) {
        self.intervals = (2 * self.intervals).clamp(1, LISTING_INTERVALS_MAX);
        (self.listed_at, self.more_pages) = (now, (objects / crate::remote::PAGE_OBJECTS as u64) as u32);
    }

    fn hurry(&mut self) {
        self.intervals = 0;
    }

    fn is_due(&self, now: Time, interval: Duration) -> bool {
        self.listed_at + interval * (self.intervals + self.more_pages * self.intervals.max(1)) <= now
    }
}

/// Runs until the node stops. Each tiered replica has a task, so that none waits for another.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let (host, interval) = (replicas.host.clone(), replicas.config.added().tiering.task_interval);
    let Some(store) = replicas.store.clone() else { return warn_of_missing_store(&replicas).await };
    let mut applied = replicas.cluster.applied.subscribe();
    let _or_the_node_stops = applied.wait_for(|image| replicas.cluster.is_registered_in(image)).await.is_ok();
    let (uploads, object_bytes_max) = upload::limits(replicas.config.memory_bytes_max);
    let tiering = Arc::new(Tiering {
        replicas: replicas.clone(),
        store: store.clone(),
        interval,
        uploads: Semaphore::new(uploads),
        object_bytes_max,
        rounds: [PARTITIONS_AT_ONCE; 2].map(Semaphore::new),
        retried_upload: Semaphore::new(1),
        identifying: tokio::sync::Mutex::default(),
        is_only_user: Mutex::new(false),
    });
    let mut tasks: SortedMap<PartitionId, (Arc<Notify>, Task)> = SortedMap::new();
    let _others = [
        host::spawn(&host, tiering.clone().probe()),
        host::spawn(&host, tiering.clone().clean_up()),
        host::spawn(&host, tiering.clone().find_forgotten()),
    ];
    loop {
        let due = std::mem::take(&mut *store.due.lock());
        for id in due {
            if replicas.partition(id).is_none() {
                tasks.remove(&id);
            } else if let Some((wake, _)) = tasks.get(&id) {
                wake.notify_one();
            } else {
                let wake = Arc::new(Notify::new());
                tasks.insert(id, (wake.clone(), host::spawn(&host, tiering.clone().serve(id, wake))));
            }
        }
        store.has_due.notified().await;
    }
}

impl<H: Host> Tiering<H> {
    async fn serve(self: Arc<Self>, id: PartitionId, wake: Arc<Notify>) {
        let (host, mut leader, mut has_failed) = (&self.replicas.host, None::<Leader<H>>, false);
        let mut missed = MissedDeletions::default();
        loop {
            let permit = self.rounds[usize::from(has_failed)].acquire().await;
            let Some(partition) = self.replicas.partition(id) else {
                drop(permit);
                self.store.wake(id);
                wake.notified().await;
                continue;
            };
            leader.take_if(|leader| leader.partition.leads() != Some(leader.epoch));
            let pause = if let Some(epoch) = partition.leads() {
                let leader = leader.get_or_insert_with(|| Leader::new(partition, epoch));
                let has_more = Box::pin(leader.work(&self)).await;
                self.replicas.remote_sizes.lock().insert(id, leader.size);
                has_failed = leader.has_failed;
                if has_more { Duration::ZERO } else { self.interval }
            } else {
                has_failed = !Box::pin(self.follow(&partition, &mut missed)).await;
                drop(partition);
                if has_failed { FOLLOWER_BACKOFF.min(self.interval) } else { self.interval }
            };
            drop(permit);
            host::yield_now().await;
            let _or_woken = timeout(host, pause, wake.notified()).await;
        }
    }

    /// Lets a follower delete the segments that its leader has deleted. False if it must try again.
    async fn follow(&self, partition: &Partition<H>, missed: &mut MissedDeletions) -> bool {
        let end = partition.awaited_start().min(partition.remote().map(|log| log.end)).unwrap_or_default();
        // Deleted records need no store.
        partition.follow_awaited_start();
        let seen = async {
            self.save_what_the_store_lacks(partition, end, missed).await?;
            Ok(self.see_copy(partition, end).await?)
        };
        match seen.await {
            Ok(()) => self.store.health.succeeded(Activity::Maintain(partition.id)),
            Err(TieringError::Partition(error)) => self.replicas.handle_error(partition.id, &error),
            Err(error) => self.store.health.failed(Activity::Maintain(partition.id), &error, self.replicas.host.now()),
        }
        partition.follow_awaited_start()
    }

    /// Checks that the cluster's store has the records of this replica below `end`, which it may then delete.
    async fn see_copy(&self, partition: &Partition<H>, end: Offset) -> Result<(), RemoteError> {
        let log = partition.remote().unwrap_or_default();
        let offsets = partition.local_start().max(log.start)..end;
        if !offsets.is_empty() {
            self.check_copy(partition.id, &log, offsets).await?;
            partition.saw_copy(end);
        }
        Ok(())
    }

    /// Deletes the objects of deleted topics, and forgets the problems and sizes of partitions that have left.
    async fn clean_up(self: Arc<Self>) {
        let mut deleted = SortedMap::new();
        loop {
            self.replicas.host.sleep(self.interval).await;
            self.clear_deleted_topics(&mut deleted).await;
            let led = |id| self.replicas.partition(id).filter(|partition| partition.leads().is_some());
            self.replicas.remote_sizes.lock().retain(|id, _| led(*id).is_some());
            self.store.health.retain(|activity| match activity {
                Activity::Probe => true,
                Activity::Maintain(id) => self.replicas.partition(id).is_some() || deleted.contains_key(&id),
                Activity::Read(id, offset) => led(id).is_some_and(|partition| partition.log_start() <= offset),
            });
        }
    }

    /// The active broker with the lowest id does this. `deleted` has the time at which it first saw each partition.
    async fn clear_deleted_topics(&self, deleted: &mut SortedMap<PartitionId, (Time, Schedule)>) {
        let (host, image) = (&self.replicas.host, self.replicas.cluster.image());
        let first = image.brokers.keys().find(|broker| image.is_active(**broker));
        let is_own = |id: &PartitionId| first == Some(&self.replicas.config.node_id) && image.partition(*id).is_none();
        deleted.retain(|id, _| is_own(id) && image.remote_logs().contains_key(id));
        for id in image.remote_logs().keys().copied().filter(is_own) {
            deleted.entry(id).or_insert((host.now(), Schedule::default()));
        }
        let due = deleted
            .iter_mut()
            .filter(|(_, (_, schedule))| self.may_delete() && schedule.is_due(host.now(), self.interval));
        let rounds: Vec<_> = due.map(|(&id, (since, schedule))| Box::pin(self.clear(id, *since, schedule))).collect();
        stream::iter(rounds).buffer_unordered(PARTITIONS_AT_ONCE).count().await;
    }

    async fn clear(&self, id: PartitionId, since: Time, schedule: &mut Schedule) {
        let host = &self.replicas.host;
        if let Err(error) = self.delete_all(id).await {
            return self.store.health.failed(Activity::Maintain(id), &error, host.now());
        }
        self.store.health.succeeded(Activity::Maintain(id));
        schedule.listed(host.now(), 0);
        if since + self.interval * DELETED_INTERVALS <= host.now() {
            commit::send(&self.replicas, &id.remote_name(), None).await;
        }
    }

    async fn delete_all(&self, id: PartitionId) -> Result<(), RemoteError> {
        self.check_store().await?;
        let mut listing = self.store.list_all(id);
        while let Some(page) = listing.next_page().await?
            && self.may_delete()
        {
            let names: Vec<String> = page.iter().map(|(object, _)| object.to_string()).collect();
            self.store.delete(id, &names).await?;
            if !names.is_empty() {
                model::reached!("the objects of a deleted topic were removed");
            }
        }
        Ok(())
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
    let mut problems: Vec<String> = store.health.problems().into_iter().map(describe).collect();
    // Consumers meet one bad object at several offsets, and so does the leader.
    let mut seen = SortedSet::new();
    problems.retain(|problem| seen.insert(problem.clone()));
    problems.extend(unexplained::unserved_records(replicas));
    problems
}
