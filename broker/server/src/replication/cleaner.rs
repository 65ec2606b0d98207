//! The cleaner: compacts the logs of this node, one at a time, the dirtiest first (`log.cleaner.*`).
//!
//! It reads and writes in small steps and rests after each, at least as long as `log.cleaner.io.max.bytes.per.second` asks, so that
//! it is in nobody's way. A log whose records make no sense is left alone for the rest of this node's life.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use host::{Host, buggify};
use model::PartitionId;
use storage::{Step, StorageError};

use super::ReplicaManager;
use super::partition::{Partition, PartitionError};
use crate::LATE;

/// Between two steps, however fast the cleaner may be: others have their turn.
const REST_MIN: Duration = Duration::from_micros(100);

/// However long it rests: whoever gives a partition up waits for its compaction to end.
const NAP_MAX: Duration = Duration::from_millis(200);

/// How a compaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Done,
    /// There is no room, or the log has changed: later.
    GivenUp,
    /// Its records make no sense.
    Hopeless,
}

/// What a compaction did, for the operator.
#[derive(Debug, Default)]
struct Tally {
    read_bytes: u64,
    files: usize,
    records_kept: usize,
    batches_rewritten: usize,
}

pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let mut hopeless: BTreeSet<PartitionId> = BTreeSet::new();
    loop {
        let dirtiest = dirtiest(&replicas, &hopeless);
        let ratio = dirtiest.as_ref().map(|(due, _)| due.dirty_ratio());
        replicas.counters.cleaner.looked(replicas.host.now(), ratio, hopeless.len());
        let end = match dirtiest {
            Some((_, partition)) => {
                let end = compact(&replicas, &partition).await;
                if end == End::Hopeless {
                    hopeless.insert(partition.id);
                }
                end
            }
            None => End::GivenUp,
        };
        if end != End::Done {
            replicas.host.sleep(replicas.config.cleaner_backoff).await;
        }
    }
}

/// The log that is to be compacted next: one that is overdue, else the one of which the largest part is dirty.
fn dirtiest<H: Host>(
    replicas: &ReplicaManager<H>,
    hopeless: &BTreeSet<PartitionId>,
) -> Option<(storage::Due, Arc<Partition<H>>)> {
    let now = replicas.host.wall_clock();
    // It would come by the same damage again and again.
    let is_left_alone = |id| hopeless.contains(&id) || replicas.failed.is_damaged(id);
    let partitions = replicas.partitions().into_iter().filter(|partition| !is_left_alone(partition.id));
    let due = partitions.filter_map(|partition| match partition.compaction_due(now) {
        Ok(due) => due.map(|due| (due, partition)),
        Err(error) => {
            replicas.note(partition.id, &error);
            None
        }
    });
    let rank = |due: &storage::Due| (due.is_overdue, due.dirty_ratio());
    // Of equals the first, so that the order does not depend on how many there are.
    due.reduce(|most, next| if rank(&most.0) < rank(&next.0) { next } else { most })
}

async fn compact<H: Host>(replicas: &ReplicaManager<H>, partition: &Partition<H>) -> End {
    let mut tally = Tally::default();
    let end = match run_compaction(replicas, partition, &mut tally).await {
        Ok(end) => end,
        Err(PartitionError::Storage(error @ StorageError::Uncompactable { .. })) => {
            tracing::warn!(
                partition = %partition.id,
                %error,
                "compaction failed; the partition is skipped until restart"
            );
            End::Hopeless
        }
        Err(_) if partition.is_given_up() => End::GivenUp,
        Err(error) => {
            tracing::warn!(partition = %partition.id, %error, "compaction failed; will retry");
            replicas.note(partition.id, &error);
            End::GivenUp
        }
    };
    let Tally { read_bytes, files, records_kept, batches_rewritten } = tally;
    tracing::info!(
        partition = %partition.id,
        outcome = ?end,
        read_bytes,
        files,
        batches_rewritten,
        records_kept,
        "compaction ended"
    );
    end
}

async fn run_compaction<H: Host>(
    replicas: &ReplicaManager<H>,
    partition: &Partition<H>,
    tally: &mut Tally,
) -> Result<End, PartitionError> {
    let host = &replicas.host;
    let begun = partition.begin_compaction(host.wall_clock(), replicas.config.cleaner_key_bytes_max);
    let Some(mut compacting) = begun else { return Ok(End::GivenUp) };
    loop {
        if partition.is_given_up() {
            return Ok(End::GivenUp);
        }
        match compacting.step()? {
            Step::Worked { bytes, rewritten } => {
                tally.read_bytes += bytes;
                replicas.counters.cleaner.read_bytes.add(bytes);
                tally.batches_rewritten += rewritten.len();
                tally.records_kept += rewritten.iter().map(|batch| batch.kept.len()).sum::<usize>();
                partition.will_be_rewritten(rewritten);
                let until = host.now() + rest(bytes, replicas.config.cleaner_bytes_per_second_max);
                while host.now() < until && !partition.is_given_up() {
                    host.sleep(until.since(host.now()).min(NAP_MAX)).await;
                }
            }
            Step::Ready(pending) => {
                let swap = pending.run().await?;
                if buggify!(replicas.host, "a compacted file took its place late") {
                    host.sleep(LATE).await;
                }
                if !partition.swap(&compacting, swap)? {
                    return Ok(End::GivenUp);
                }
                tally.files += 1;
            }
            Step::Done => break,
        }
    }
    partition.finish_compaction(compacting.keep().await?)?;
    replicas.counters.cleaner.runs.add(1);
    model::reached!("a log was compacted");
    Ok(End::Done)
}

/// How long to rest after reading so many bytes.
fn rest(bytes: u64, bytes_per_second_max: u64) -> Duration {
    let seconds = bytes as f64 / bytes_per_second_max.max(1) as f64;
    Duration::from_secs_f64(seconds.min(60.0)).max(REST_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cleaner_rests_as_long_as_its_speed_asks_and_never_not_at_all() {
        assert_eq!(rest(1 << 20, 1 << 20), Duration::from_secs(1));
        assert_eq!(rest(1 << 20, u64::MAX), REST_MIN);
        assert_eq!(rest(0, 1), REST_MIN);
        assert_eq!(rest(u64::MAX, 1), Duration::from_secs(60));
    }
}
