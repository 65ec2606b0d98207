//! A batch that is intact on any replica is not lost: a damaged replica first tries to copy just the damaged batches
//! from the others (`storage/holes`, `intact_copies`).
//!
//! Only after that search may it give anything up: its log, once the leader has responded (`failed_replicas`), or the
//! damaged batches, if it is the last in-sync replica (`last_copies`). While holes remain, it keeps searching.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use host::{Host, on_disk};
use model::sorted::SortedSet;
use model::{LeaderEpoch, Offset, PartitionId};
use roles::controller::Image;
use storage::StorageError;
use storage::holes::Hole;
use storage::repair::Survey;
use tokio::sync::Semaphore;

use super::ReplicaManager;
use super::failed_replicas::Search;
use super::intact_copies::{REPAIR_BYTES_MAX, Sources};
use super::opening::Origin;
use super::partition::{Partition, PartitionError};
use crate::disks::set_aside;
use crate::topic_settings::TopicSettings;

/// Each search reads a whole log.
const SEARCHES_AT_ONCE: usize = 4;
/// How often a damaged replica checks whether it has a new leader.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The pause before the second search. It then doubles, up to the maximum.
const BACKOFF: Range<Duration> = Duration::from_secs(1)..Duration::from_secs(600);

enum Outcome {
    /// The open log has no damage left.
    Repaired,
    /// The copies for a log that is not open. True if they are all that it lacks.
    Found(Vec<Hole>, bool),
    /// Copies are missing that a replica may have later.
    Incomplete,
    /// No copy of a batch can undo this damage.
    Hopeless,
}

/// Searches for the damaged batches of each damaged log, for as long as the node runs.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let (mut failures, turns) = (replicas.failed.subscribe(), Semaphore::new(SEARCHES_AT_ONCE));
    let (mut running, mut serials) = (FuturesUnordered::new(), SortedSet::new());
    loop {
        let new = replicas.failed.searches().into_iter().filter(|search| serials.insert(search.serial));
        running.extend(new.map(|search| keep_searching(&replicas, search, &turns)));
        tokio::select! {
            biased;
            Some(serial) = running.next() => drop(serials.take(&serial)),
            changed = failures.changed() => if changed.is_err() { return },
        }
    }
}

/// Returns the serial of the search, once that is no longer current.
async fn keep_searching<H: Host>(replicas: &Arc<ReplicaManager<H>>, search: Search, turns: &Semaphore) -> u64 {
    let (host, mut backoff) = (&replicas.host, BACKOFF.start);
    let ignores_copies = model::planted!(replicas.host.planted(), "intact-copies-unused",
        missing: "A damaged replica copies its damaged batches from the replicas that have them.",
        had: "Trial's broker", breaks: "replicas that are damaged in different places lose records");
    let finds_nothing = host::buggify!(*host, "no copy of a damaged batch was found", 0.5);
    let (mut due, mut responded_in, mut was_blocking) = (Some(host.now()), None, false);
    while replicas.failed.is_current(&search) {
        let turn = turns.acquire().await;
        let mut sources = Sources::new(replicas, search.id);
        let new_leader = new_leader(replicas, &search, responded_in, &mut sources).await;
        let open = replicas.partition(search.id).filter(|open| replicas.is_responsive(open));
        let is_blocking = open.is_some_and(|open| open.blocks_followers());
        // The leader, or the followers that now wait for a damaged batch, may have been unreachable in the last search.
        if due.is_some_and(|due| due <= host.now() || new_leader.is_some() && responded_in.is_none())
            || is_blocking && !was_blocking
        {
            was_blocking = is_blocking;
            let began = host.now();
            let outcome = match replicas.partition(search.id) {
                _ if ignores_copies => Outcome::Hopeless,
                // The last in-sync replica would then give up batches that another has.
                Some(_) if finds_nothing && !is_last_in_sync(replicas, search.id) => Outcome::Incomplete,
                Some(partition) => repair_open(replicas, &partition, &search, &mut sources).await,
                None => search_for_closed(replicas, &search, &mut sources).await,
            };
            backoff = (backoff * 2).min(BACKOFF.end).max(host.now().since(began) * 10);
            due = Some(host.now() + backoff).filter(|_| !matches!(outcome, Outcome::Hopeless));
            match outcome {
                Outcome::Repaired => replicas.on_log_repaired(&search),
                Outcome::Found(holes, is_all) => replicas.failed.searched(&search, holes, is_all),
                Outcome::Incomplete | Outcome::Hopeless => replicas.failed.searched(&search, Vec::new(), false),
            }
            replicas.failed.asked_all_followers(&search, is_blocking);
        }
        if let Some(epoch) = new_leader {
            responded_in = Some(epoch);
            replicas.failed.leader_responded(&search, epoch);
        }
        drop((turn, sources));
        if replicas.failed.is_current(&search) {
            host.sleep(POLL_INTERVAL).await;
        }
    }
    search.serial
}

fn is_last_in_sync<H: Host>(replicas: &ReplicaManager<H>, id: PartitionId) -> bool {
    replicas.cluster.image().partition(id).is_some_and(|state| state.in_sync == [replicas.config.node_id])
}

/// The current leader epoch, if it is not `known`, and its leader is another broker that responds.
async fn new_leader<H: Host>(
    replicas: &ReplicaManager<H>,
    search: &Search,
    known: Option<LeaderEpoch>,
    sources: &mut Sources<'_, H>,
) -> Option<LeaderEpoch> {
    let image = replicas.cluster.image();
    let state = image.partition(search.id).filter(|state| Some(state.leader_epoch) != known)?;
    let leader = state.leader.filter(|leader| *leader != replicas.config.node_id)?;
    sources.has_open_log(leader).await.then_some(state.leader_epoch)
}

/// Scans the whole log, from the known damage on, and fills each hole.
async fn repair_open<H: Host>(
    replicas: &Arc<ReplicaManager<H>>,
    partition: &Arc<Partition<H>>,
    search: &Search,
    sources: &mut Sources<'_, H>,
) -> Outcome {
    if !replicas.is_responsive(partition) {
        return Outcome::Incomplete;
    }
    let (status, mut repaired, mut has_holes) = (partition.log_status(), Vec::new(), false);
    let first = search.error.as_ref().and_then(|error| partition.offset_near(error)).unwrap_or(status.start);
    for Range { start: mut next, end } in [first..status.end, status.start..first] {
        while next < end && replicas.failed.is_current(search) {
            let Some(step) = replicas.scan(partition, next).await else { break };
            next = step.next;
            let Some((hole, _)) = step.damage else { continue };
            let hole = sources.fetch(hole, replicas.directories.path(partition.directory())).await;
            let report_error = |error: &PartitionError| replicas.handle_error(partition.id, error);
            let is_written =
                !hole.filled().is_empty() && partition.fill(&hole).await.inspect_err(report_error).unwrap_or(false);
            repaired.extend(hole.filled().into_iter().filter(|_| is_written));
            has_holes |= !is_written || !hole.is_complete();
        }
    }
    report(replicas, partition.id, partition.directory(), &repaired).await;
    let was_transient = matches!(search.error, Some(StorageError::Unreadable { .. }));
    match has_holes {
        _ if partition.has_failed() => Outcome::Hopeless,
        true => Outcome::Incomplete,
        false if partition.withheld().is_some() || repaired.is_empty() && !was_transient => Outcome::Hopeless,
        false => Outcome::Repaired,
    }
}

/// Only reads the log. The task that applies metadata writes the copies, since it may also remove or reset the log.
async fn search_for_closed<H: Host>(
    replicas: &Arc<ReplicaManager<H>>,
    search: &Search,
    sources: &mut Sources<'_, H>,
) -> Outcome {
    let image = replicas.cluster.image();
    let Some(topic) = image.topics.get(&search.id.topic) else { return Outcome::Hopeless };
    let log = replicas.closed_log(search.directory, search.id, &topic.name);
    let survey = async move { Survey::holes(&log.disk, &log.path()) };
    let holes = on_disk(&replicas.host, replicas.directories.path(search.directory), survey).await.unwrap_or_default();
    let (count, mut found, mut bytes) = (holes.len(), Vec::new(), 0);
    for hole in holes {
        if bytes + hole.bytes() <= REPAIR_BYTES_MAX {
            let hole = sources.fetch(hole, replicas.directories.path(search.directory)).await;
            if !hole.filled().is_empty() {
                bytes += hole.bytes();
                found.push(hole);
            }
        }
    }
    let is_all = found.iter().filter(|hole| hole.is_complete()).count() == count;
    match found.len() {
        _ if count == 0 => Outcome::Hopeless,
        0 => Outcome::Incomplete,
        _ => Outcome::Found(found, is_all),
    }
}

/// Leaves a record for the operator: a disk that has damaged one batch may damage more.
async fn report<H: Host>(replicas: &ReplicaManager<H>, id: PartitionId, directory: usize, repaired: &[Range<Offset>]) {
    let image = replicas.cluster.image();
    let Some((first, topic)) = repaired.first().zip(image.topics.get(&id.topic)) else { return };
    model::reached!("damaged batches were repaired from other replicas");
    repaired.iter().for_each(|offsets| replicas.host.witness_repair(id, offsets.clone()));
    let more = if repaired.len() == 1 { String::new() } else { format!(" and {} more places", repaired.len() - 1) };
    let reason = format!(
        "{}-{} was damaged at offsets {}..{}{more}, and was repaired from intact copies. Check the disk",
        topic.name, id.index, first.start, first.end
    );
    set_aside::notify(replicas.host.disk(), replicas.directories.path(directory), &reason).await;
}

impl<H: Host> ReplicaManager<H> {
    /// Writes the copies that were found for logs that are not open, and opens those that are complete.
    pub(super) async fn fill_closed_logs(&self, image: &Image) {
        for (id, directory) in self.failed.damaged() {
            let Some((holes, is_all)) = self.failed.take_copies(self.config.node_id, image, id) else { continue };
            let result = self.fill_closed_log(id, directory, &holes, is_all.then_some(image)).await;
            self.failed.restart_search(id);
            if let Err(PartitionError::Storage(error)) = &result {
                tracing::error!(partition = %id, %error, "cannot repair the log from the copies of other replicas");
                self.handle_storage_error(directory, id, error);
            }
        }
    }

    /// Opens the log if there is an `image`.
    async fn fill_closed_log(
        &self,
        id: PartitionId,
        directory: usize,
        holes: &[Hole],
        image: Option<&Image>,
    ) -> Result<(), PartitionError> {
        for hole in holes {
            hole.fill_closed(self.host.disk()).await?;
        }
        report(self, id, directory, &holes.iter().flat_map(Hole::filled).collect::<Vec<_>>()).await;
        let Some((image, topic)) = image.and_then(|image| Some((image, image.topics.get(&id.topic)?))) else {
            return Ok(());
        };
        let settings = TopicSettings::of(image, topic, &self.config.topic_defaults);
        self.resume(self.open(directory, id, &topic.name, settings, Origin::Disk).await?, image, settings)
    }
}
