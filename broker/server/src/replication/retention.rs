//! Runs retention: periodically, and at once on a disk that is full.

use std::sync::Arc;

use host::{Host, on_disk};
use model::Bug;

use super::ReplicaManager;
use crate::disks::free_space::CHECK_INTERVAL;

/// Applies retention to every partition, once per `log.retention.check.interval.ms`.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    loop {
        replicas.host.sleep(replicas.config.retention_check_interval).await;
        for partition in replicas.responsive_partitions() {
            partition.retain(replicas.host.wall_clock());
        }
    }
}

/// Measures the free space of a directory, and applies retention while it is full.
pub(crate) async fn watch_free_space<H: Host>(replicas: Arc<ReplicaManager<H>>, directory: usize) {
    let (space, mut was_full) = (&replicas.free_space[directory], false);
    loop {
        // The test for space fills the disk for a moment, so retention has an interval to itself first.
        let is_newly_full = space.is_full() && !was_full;
        let (measured, planted) = (space.clone(), replicas.host.planted());
        if (!is_newly_full || planted.has(Bug::FreeSpaceTrusted))
            && on_disk(&replicas.host, space.directory(), async move { measured.measure(planted).await }).await
        {
            replicas.on_space_freed(directory);
        }
        was_full = space.is_full();
        if was_full {
            let now = replicas.host.wall_clock();
            replicas.partitions_in(directory).iter().for_each(|partition| partition.retain(now));
        }
        replicas.host.sleep(CHECK_INTERVAL).await;
    }
}
