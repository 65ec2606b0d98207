//! Reads all logs of a directory in the background, to find damage while another replica still has a copy.

use std::sync::Arc;
use std::time::Duration;

use host::{Host, on_disk};
use model::Offset;
use storage::StorageError;
use storage::holes::Hole;

use super::ReplicaManager;
use super::partition::Partition;

const STEP_BYTES: u64 = 1 << 20;
/// A broker that has just started is busy catching up.
const FIRST_DELAY_MAX: Duration = Duration::from_secs(300);

pub(super) struct Step {
    /// The first offset after the verified batches, and after the damage.
    pub(super) next: Offset,
    bytes: u64,
    pub(super) damage: Option<(Hole, StorageError)>,
}

/// Begins a pass once per `log.scan.interval.ms`, or as soon as the last one has ended.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>, directory: usize) {
    let (host, added) = (&replicas.host, replicas.config.added());
    let mut due = host.now() + added.scan_interval.min(FIRST_DELAY_MAX);
    if added.scan_bytes_per_second == 0 {
        return;
    }
    loop {
        host.sleep_until(due).await;
        due = host.now() + added.scan_interval;
        let mut ids: Vec<_> = replicas.partitions_in(directory).iter().map(|partition| partition.id).collect();
        // A broker that is restarted more often than a pass takes still gets to every log.
        let first = (host.entropy() as usize).checked_rem(ids.len()).unwrap_or(0);
        ids.rotate_left(first);
        for id in ids {
            let usable =
                || replicas.partition(id).filter(|one| !replicas.failed.is_damaged(id) && replicas.is_responsive(one));
            let (mut next, end) = (Offset::ZERO, usable().map_or(Offset::ZERO, |one| one.log_status().end));
            while let Some(partition) = usable().filter(|_| next < end) {
                let Some(step) = replicas.scan(&partition, next).await else { break };
                if let Some((_, error)) = step.damage {
                    model::reached!("the background scan found damage");
                    replicas.handle_error(id, &error.into());
                }
                drop(partition);
                next = step.next;
                host.sleep(Duration::from_secs_f64(step.bytes as f64 / added.scan_bytes_per_second as f64)).await;
            }
        }
    }
}

impl<H: Host> ReplicaManager<H> {
    /// Verifies some batches from `from` on. None at the end of the log.
    pub(super) async fn scan(&self, partition: &Arc<Partition<H>>, from: Offset) -> Option<Step> {
        let (directory, partition) = (self.directories.path(partition.directory()), partition.clone());
        on_disk(&self.host, directory, async move {
            let scanned = partition.begin_scan(from)?.run(from, STEP_BYTES);
            let damage = partition.hole_at(scanned);
            let next = damage.as_ref().map_or(scanned.next, |(hole, _)| hole.offsets().end);
            Some(Step { next: next.max(from.plus(1)), bytes: scanned.bytes, damage })
        })
        .await
    }
}
