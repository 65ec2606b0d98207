//! Runs the work that partitions hand over because it must not wait under their lock: syncs, deletions and log resets.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use host::{Host, buggify};
use model::{Event, PartitionId};
use storage::{StorageError, SyncedTo};
use tokio::sync::mpsc;

use super::partition::{BackgroundTask, PartitionError, ResetStepDone, StartStep, StartStepDone, Syncing};
use super::{ReplicaManager, isr_updates};
use crate::LATE;
use crate::memory::{Memory, StateBytes};

/// How often leaders look for followers that lag, and abandoned requests are dropped.
const TICK: Duration = Duration::from_millis(500);

/// How many logs are given a new start at once: deleting is not to be in the way of what is being written.
const STARTS_MAX: usize = 4;

/// One queue for each log directory, so that a stalled disk holds up only its own work.
#[derive(Clone)]
pub(crate) struct Queues(Arc<[mpsc::UnboundedSender<BackgroundTask>]>);

impl Queues {
    /// Also returns the argument of each directory's [`run`].
    pub(crate) fn new(directories: usize) -> (Queues, Vec<mpsc::UnboundedReceiver<BackgroundTask>>) {
        let (senders, receivers): (Vec<_>, _) = (0..directories).map(|_| mpsc::unbounded_channel()).unzip();
        (Queues(senders.into()), receivers)
    }

    pub(super) fn send(&self, directory: usize, task: BackgroundTask) {
        let _node_stops = self.0[directory].send(task);
    }
}

/// Runs until the node stops. Syncs of different partitions run concurrently, and the host groups them.
/// `on_leadership_change` is called when this broker gains or loses the leadership of an internal topic's partition.
pub(crate) async fn run<H: Host>(
    replicas: Arc<ReplicaManager<H>>,
    mut tasks: mpsc::UnboundedReceiver<BackgroundTask>,
    on_leadership_change: impl Fn(PartitionId),
) {
    let (proposals, proposed) = mpsc::unbounded_channel();
    let _in_sync = host::spawn(&replicas.host, isr_updates::run(replicas.clone(), proposed));
    let mut syncs = FuturesUnordered::new();
    let mut starts = FuturesUnordered::new();
    let mut queued_starts: VecDeque<(PartitionId, StartStep)> = VecDeque::new();
    let mut resets = FuturesUnordered::new();
    loop {
        while starts.len() < STARTS_MAX
            && let Some((id, starting)) = queued_starts.pop_front()
        {
            starts.push(async move { (id, starting.await) });
        }
        tokio::select! {
            biased;
            Some((id, result)) = syncs.next(), if !syncs.is_empty() => {
                if let Some(next) = synced(&replicas, id, result) {
                    syncs.push(sync(replicas.host.clone(), id, next));
                }
            }
            Some((id, done)) = starts.next(), if !starts.is_empty() => start_moved(&replicas, id, done),
            Some((id, done)) = resets.next(), if !resets.is_empty() => reset_step_done(&replicas, id, done),
            task = tasks.recv() => match task {
                Some(BackgroundTask::MoveStart(id, starting)) => queued_starts.push_back((id, starting)),
                Some(BackgroundTask::Reset(id, step)) => resets.push(async move { (id, step.await) }),
                Some(BackgroundTask::BeginSync(id)) => {
                    if let Some(syncing) = replicas.partition(id).and_then(|partition| partition.begin_awaited_sync()) {
                        syncs.push(sync(replicas.host.clone(), id, syncing));
                    }
                }
                Some(BackgroundTask::BurstEnded(id)) => {
                    if let Some(syncing) = replicas.partition(id).and_then(|log| log.begin_sync_after_burst()) {
                        syncs.push(sync(replicas.host.clone(), id, syncing));
                    }
                }
                Some(BackgroundTask::Sync(id, syncing)) => syncs.push(sync(replicas.host.clone(), id, syncing)),
                Some(BackgroundTask::LeadershipChanged(id)) => on_leadership_change(id),
                Some(BackgroundTask::AlterInSync(id, proposal)) => {
                    let _node_stops = proposals.send((id, proposal));
                }
                None => return,
            }
        }
    }
}

async fn sync<H: Host>(host: H, id: PartitionId, syncing: Syncing) -> (PartitionId, Result<SyncedTo, StorageError>) {
    if buggify!(host, "a sync began late", 0.05) {
        host.sleep(LATE).await;
    }
    (id, syncing.await)
}

/// Tells the partition how its sync went; what came meanwhile is the next one.
pub(crate) fn synced<H: Host>(
    replicas: &ReplicaManager<H>,
    id: PartitionId,
    result: Result<SyncedTo, StorageError>,
) -> Option<Syncing> {
    let partition = replicas.partition(id)?;
    let next = result.map_err(PartitionError::from).and_then(|done| partition.synced(done));
    next.unwrap_or_else(|error| {
        tracing::error!(partition = %id, %error, "cannot sync the log");
        replicas.handle_error(id, &error);
        None
    })
}

/// Tells the partition what became of its new log start.
fn start_moved<H: Host>(replicas: &ReplicaManager<H>, id: PartitionId, done: Result<StartStepDone, StorageError>) {
    let Some(partition) = replicas.partition(id) else { return };
    if let Err(error) = partition.start_moved(done) {
        tracing::error!(partition = %id, %error, "cannot delete records");
        replicas.handle_error(id, &error);
    }
}

/// Passes the result of a reset step to the partition.
fn reset_step_done<H: Host>(replicas: &ReplicaManager<H>, id: PartitionId, done: Result<ResetStepDone, StorageError>) {
    let Some(partition) = replicas.partition(id) else { return };
    if let Err(error) = partition.reset_step_done(done) {
        tracing::error!(partition = %id, %error, "cannot reset the log");
        replicas.handle_error(id, &error);
    }
}

/// Lets time pass for every partition.
pub(crate) async fn tick<H: Host>(replicas: Arc<ReplicaManager<H>>, memory: Arc<Memory>) {
    let mut reported = (0, 0);
    loop {
        replicas
            .host
            .sleep(if buggify!(replicas.host, "time passed late for partitions") { 4 * TICK } else { TICK })
            .await;
        let (mut now, mut state) = ((0, 0), StateBytes::default());
        replicas.report_stalls();
        replicas.give_way_on_frozen_disks();
        for partition in replicas.responsive_partitions() {
            let result = partition.drop_abandoned_responses().and_then(|()| partition.tick());
            if let Err(error) = result {
                replicas.handle_error(partition.id, &error);
            }
            replicas.check_sync(&partition);
            let (responses, fetches) = partition.waiting();
            now = (now.0 + responses, now.1 + fetches);
            state += partition.state_bytes();
        }
        memory.tick(&replicas.host, state, replicas.cluster.state_budget.load(std::sync::atomic::Ordering::Relaxed));
        // While responses are pending, the event is repeated on every tick, which shows that the tick ran.
        if now != reported || 0 < now.0 {
            reported = now;
            let count = |waiting| u32::try_from(waiting).unwrap_or(u32::MAX);
            replicas.host.witness(Event::Burden { answers: count(now.0), fetches: count(now.1) });
        }
    }
}
