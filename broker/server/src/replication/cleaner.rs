//! The log cleaner: compacts this node's logs one at a time, the dirtiest first (`log.cleaner.*`).
//!
//! It reads and writes in small steps and pauses after each, for as long as `log.cleaner.io.max.bytes.per.second`
//! requires, so that it does not slow down other I/O. A log with invalid records is skipped until restart. One whose
//! compaction is aborted waits for `log.cleaner.backoff.ms`, and the others are compacted meanwhile.

use std::sync::Arc;
use std::time::Duration;

use host::{Host, buggify};
use model::sorted::{SortedMap, SortedSet};
use model::{Bug, PartitionId, Time};
use storage::{Step, StorageError};

use super::ReplicaManager;
use super::partition::{Partition, PartitionError};
use crate::LATE;

/// The shortest pause between two steps, so that other tasks run even without a rate limit.
const PAUSE_MIN: Duration = Duration::from_micros(100);

/// The longest single sleep within a pause: the removal of a partition waits for its compaction to end.
const SLEEP_MAX: Duration = Duration::from_millis(200);

/// How a compaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Done,
    /// The disk is full or the log has changed; it is retried later.
    Aborted,
    /// The log has invalid records.
    Uncleanable,
}

/// What a compaction did, for the log line.
#[derive(Debug, Default)]
struct Stats {
    read_bytes: u64,
    files: usize,
    records_kept: usize,
    batches_rewritten: usize,
}

pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let (host, mut uncleanable) = (&replicas.host, SortedSet::new());
    let mut retry_at: SortedMap<PartitionId, Time> = SortedMap::new();
    let compacts_once = model::planted!(
        host.planted(),
        "log-compacted-once",
        missing: "The cleaner returns to a log that it has compacted before.",
        had: "a risk of any list of logs to skip",
        breaks: "a compacted log grows without limit until its broker restarts",
    );
    loop {
        uncleanable.retain(|&id| replicas.partition(id).is_some());
        retry_at.retain(|_, at| host.now() < *at);
        let dirtiest = dirtiest(&replicas, |id| uncleanable.contains(&id) || retry_at.contains_key(&id));
        let ratio = dirtiest.as_ref().map(|(due, _)| due.dirty_ratio());
        replicas.counters.cleaner.record_check(host.now(), ratio, uncleanable.len());
        let backoff = replicas.cluster.current_config().cleaner_backoff;
        let Some((_, partition)) = dirtiest else {
            replicas.cluster.sleep_for(|config| config.cleaner_backoff).await;
            continue;
        };
        match compact(&replicas, &partition).await {
            Outcome::Done if compacts_once => _ = uncleanable.insert(partition.id),
            Outcome::Done => {}
            Outcome::Aborted if host.planted().has(Bug::TransactionStopsCleaner) => host.sleep(backoff).await,
            Outcome::Aborted => _ = retry_at.insert(partition.id, host.now() + backoff),
            Outcome::Uncleanable => _ = uncleanable.insert(partition.id),
        }
        // A compaction can end without having waited for anything.
        host.sleep(PAUSE_MIN).await;
    }
}

/// The log that is to be compacted next: one that is overdue, else the one of which the largest part is dirty.
fn dirtiest<H: Host>(
    replicas: &ReplicaManager<H>,
    is_left_out: impl Fn(PartitionId) -> bool,
) -> Option<(storage::Due, Arc<Partition<H>>)> {
    let now = replicas.host.wall_clock();
    // It would come by the same damage again and again.
    let is_skipped = |id| is_left_out(id) || replicas.failed.is_damaged(id);
    let partitions = replicas.responsive_partitions().filter(|partition| !is_skipped(partition.id));
    let due = partitions.filter_map(|partition| match partition.compaction_due(now) {
        Ok(due) => due.map(|due| (due, partition)),
        Err(error) => {
            replicas.handle_error(partition.id, &error);
            None
        }
    });
    let rank = |due: &storage::Due| (due.is_overdue, due.dirty_ratio());
    // Of equals the first, so that the order does not depend on how many there are.
    due.reduce(|most, next| if rank(&most.0) < rank(&next.0) { next } else { most })
}

async fn compact<H: Host>(replicas: &ReplicaManager<H>, partition: &Partition<H>) -> Outcome {
    let mut stats = Stats::default();
    let outcome = match run_compaction(replicas, partition, &mut stats).await {
        Ok(outcome) => outcome,
        Err(PartitionError::Storage(error @ StorageError::Uncompactable { .. })) => {
            tracing::warn!(
                partition = %partition.id,
                %error,
                "compaction failed; the partition is skipped until restart"
            );
            Outcome::Uncleanable
        }
        Err(_) if partition.is_removed() => Outcome::Aborted,
        Err(error) => {
            tracing::warn!(partition = %partition.id, %error, "compaction failed; will retry");
            replicas.handle_error(partition.id, &error);
            Outcome::Aborted
        }
    };
    if !matches!(outcome, Outcome::Done) {
        partition.abandon_compaction();
    }
    let Stats { read_bytes, files, records_kept, batches_rewritten } = stats;
    tracing::info!(
        partition = %partition.id,
        ?outcome,
        read_bytes,
        files,
        batches_rewritten,
        records_kept,
        "compaction ended"
    );
    outcome
}

async fn run_compaction<H: Host>(
    replicas: &ReplicaManager<H>,
    partition: &Partition<H>,
    stats: &mut Stats,
) -> Result<Outcome, PartitionError> {
    let host = &replicas.host;
    let begun = partition.begin_compaction(host.wall_clock(), replicas.cluster.current_config().cleaner_key_bytes_max);
    let Some(mut compacting) = begun else { return Ok(Outcome::Aborted) };
    if !is_fully_replicated(replicas, partition.id) && !host.planted().has(Bug::MarkerRemovedBeforeReplicated) {
        compacting.keep_markers();
    }
    loop {
        if partition.is_removed() {
            return Ok(Outcome::Aborted);
        }
        match compacting.step()? {
            Step::Worked { bytes, rewritten } => {
                stats.read_bytes += bytes;
                replicas.counters.cleaner.read_bytes.add(bytes);
                stats.batches_rewritten += rewritten.len();
                stats.records_kept += rewritten.iter().map(|batch| batch.kept.len()).sum::<usize>();
                partition.will_be_rewritten(rewritten);
                let until = host.now() + pause(bytes, replicas.cluster.current_config().cleaner_bytes_per_second_max);
                while host.now() < until && !partition.is_removed() {
                    host.sleep(until.since(host.now()).min(SLEEP_MAX)).await;
                }
            }
            Step::Ready(pending) => {
                let swap = pending.run().await?;
                if buggify!(replicas.host, "a compacted file took its place late") {
                    host.sleep(LATE).await;
                }
                if !partition.swap(&compacting, swap)? {
                    return Ok(Outcome::Aborted);
                }
                stats.files += 1;
            }
            Step::Done => break,
        }
    }
    partition.finish_compaction(compacting.keep().await?)?;
    replicas.counters.cleaner.runs.add(1);
    model::reached!("a log was compacted");
    Ok(Outcome::Done)
}

/// True if every replica is in sync, and so has all that is committed.
fn is_fully_replicated<H: Host>(replicas: &ReplicaManager<H>, id: PartitionId) -> bool {
    let image = replicas.cluster.image();
    image.partition(id).is_some_and(|state| state.replicas.iter().all(|replica| state.in_sync.contains(replica)))
}

/// How long to pause after reading `bytes`.
fn pause(bytes: u64, bytes_per_second_max: u64) -> Duration {
    let seconds = bytes as f64 / bytes_per_second_max.max(1) as f64;
    Duration::from_secs_f64(seconds.min(60.0)).max(PAUSE_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pause_follows_the_rate_limit_and_is_never_zero() {
        assert_eq!(pause(1 << 20, 1 << 20), Duration::from_secs(1));
        assert_eq!(pause(1 << 20, u64::MAX), PAUSE_MIN);
        assert_eq!(pause(0, 1), PAUSE_MIN);
        assert_eq!(pause(u64::MAX, 1), Duration::from_secs(60));
    }
}
