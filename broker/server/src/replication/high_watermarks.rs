//! `high-watermark-checkpoint`: the high watermarks of the replicas in a log directory, written every few seconds and
//! at a clean shutdown.
//!
//! It decides whether a follower saves records before it truncates them (`partition/saving.rs`), and shows that a
//! missing log had records, or that invalid bytes are no torn write. A restarted leader serves what it says is
//! committed, even while too few replicas are in sync to commit more. Nothing is truncated based on it, so a stale,
//! missing or damaged file is safe.
//!
//! After a CRC-32C come 28 bytes for each replica, big-endian: topic id, partition index, offset. A second entry, with
//! the complement of the index, has the leader epoch of the last committed record in place of the offset. It shows
//! whether the log still has that record, or was truncated since. Earlier releases ignore it.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut};
use host::{Disk, Host, on_disk};
use model::sorted::SortedMap;
use model::{LeaderEpoch, Offset, PartitionId, TopicId};
use parking_lot::Mutex;
use storage::checkpoint::{read_file, replace_file, seal, unseal};
use storage::{Log, StorageError};

use super::ReplicaManager;
use super::partition::Partition;

const FILE: &str = "high-watermark-checkpoint";
const ENTRY_BYTES: usize = 28;

/// The default of Kafka's `replica.high.watermark.checkpoint.interval.ms`.
const INTERVAL: Duration = Duration::from_secs(5);

type Offsets = SortedMap<PartitionId, Offset>;

/// The checkpoints of one node, by the number of their log directory.
#[derive(Default)]
pub(crate) struct HighWatermarks {
    known: Mutex<SortedMap<usize, Offsets>>,
    /// What the files have. Locked while one is written.
    written: Arc<tokio::sync::Mutex<SortedMap<usize, Offsets>>>,
}

impl HighWatermarks {
    /// The offset below which this replica has known its records to be committed, in this run or an earlier one.
    pub(crate) fn committed<H: Host>(&self, partition: &Partition<H>) -> Offset {
        let kept = self.kept(partition.directory(), partition.id);
        partition.known_committed().max(kept.unwrap_or_default()).min(partition.log_status().end)
    }

    fn kept(&self, directory: usize, id: PartitionId) -> Option<Offset> {
        self.known.lock().get(&directory)?.get(&id).copied()
    }

    /// The checkpoint of a log that is not open, with the leader epoch of the last committed record.
    pub(super) fn kept_with_epoch(&self, directory: usize, id: PartitionId) -> Option<(Offset, LeaderEpoch)> {
        with_epoch(self.known.lock().get(&directory)?, id)
    }

    /// The offset below which `log`, which was just opened, has only committed records.
    pub(super) fn checkpointed<D: Disk>(&self, directory: usize, id: PartitionId, log: &Log<D>) -> Option<Offset> {
        let known = self.known.lock();
        // After a move, the entry stays in the file of the former directory until the next checkpoint.
        let entries = known.iter().filter_map(|(of, known)| {
            let (offset, epoch) = known.get(&id).zip(known.get(&epoch_key(id)))?;
            let committed = log.end().min(*offset);
            let last = i64::from(log.epochs().epoch_at(committed.plus(-1))?.0);
            // A power loss may have taken the record of that epoch, and left only those of earlier ones.
            let is_prefix = *of == directory && committed < *offset && last < epoch.0;
            (last == epoch.0 || is_prefix).then_some(committed)
        });
        let mut committed = entries.max()?;
        // A later compaction, which takes only committed records, may have merged the batches on both sides of it.
        if (log.start()..log.end()).contains(&committed) {
            let batch = model::BatchHeader::parse(&log.read(committed, log.end(), 1).ok()?).ok()?;
            committed = if batch.base_offset < committed { batch.end_offset() } else { committed };
        }
        Some(committed)
    }

    /// The replica has moved to another log directory.
    pub(super) fn moved(&self, id: PartitionId, from: usize, to: usize) {
        let mut known = self.known.lock();
        let epoch = known.entry(from).or_default().remove(&epoch_key(id));
        known.entry(to).or_default().extend(epoch.map(|epoch| (epoch_key(id), epoch)));
        let offset = known.entry(from).or_default().remove(&id);
        known.entry(to).or_default().insert(id, offset.unwrap_or_default());
    }

    /// The log may have been truncated: what it gets in the place of the removed records is not known to be committed.
    pub(crate) fn update<H: Host>(&self, partition: &Partition<H>) {
        let mut committed = self.committed(partition);
        let high_watermark = partition.known_committed();
        if Offset::ZERO < high_watermark && self.kept_with_epoch(partition.directory(), partition.id).is_some() {
            // A power loss took the end of the log, which is being fetched again. A higher offset would have no epoch,
            // so the next start could not use it.
            committed = committed.min(high_watermark);
        }
        let epoch = partition.committed_epoch(committed);
        let mut known = self.known.lock();
        let known = known.entry(partition.directory()).or_default();
        known.insert(partition.id, committed);
        match epoch {
            Some(epoch) => known.insert(epoch_key(partition.id), Offset(epoch.0.into())),
            None => known.remove(&epoch_key(partition.id)),
        };
    }
}

fn with_epoch(entries: &Offsets, id: PartitionId) -> Option<(Offset, LeaderEpoch)> {
    Some((*entries.get(&id)?, LeaderEpoch(i32::try_from(entries.get(&epoch_key(id))?.0).ok()?)))
}

/// The key of a replica's second entry, and the other way round.
fn epoch_key(id: PartitionId) -> PartitionId {
    PartitionId { index: !id.index, ..id }
}

/// Reads the checkpoints, and keeps them up to date for as long as the node runs.
pub(crate) async fn run<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    load(&replicas);
    loop {
        replicas.host.sleep(INTERVAL).await;
        write(&replicas).await;
    }
}

/// Reads the checkpoints, unless that has been done. A log may be opened before [`run`] has begun.
pub(super) fn load<H: Host>(replicas: &ReplicaManager<H>) {
    replicas.directories.online().into_iter().for_each(|directory| load_one(replicas, directory));
}

fn load_one<H: Host>(replicas: &ReplicaManager<H>, directory: usize) {
    let known = &replicas.high_watermarks.known;
    if known.lock().contains_key(&directory) {
        return;
    }
    let path = path(replicas, directory);
    let offsets = match read_file(replicas.host.disk(), &path) {
        Ok(None) => Some(Offsets::new()),
        Ok(Some(bytes)) => decode(&bytes),
        Err(_) => None,
    };
    if offsets.is_none() {
        tracing::warn!(path, "cannot read the high watermark checkpoint; it will be replaced");
    }
    known.lock().entry(directory).or_insert(offsets.unwrap_or_default());
}

/// Replaces the checkpoints that have changed.
pub(crate) async fn write<H: Host>(replicas: &ReplicaManager<H>) {
    let (image, checkpoints) = (replicas.cluster.image(), &replicas.high_watermarks);
    // Metadata without this process's registration may be outdated, so it removes no entry. The logs of a broker that
    // an administrator has unregistered are still open.
    let (is_registered, partitions) = (replicas.cluster.is_registered_in(&image), replicas.partitions());
    if !is_registered && partitions.is_empty() {
        return;
    }
    partitions.iter().for_each(|partition| checkpoints.update(partition));
    // The writes below may wait for a disk, and must not keep these logs open.
    drop(partitions);
    let is_assigned = |id| {
        !is_registered
            || image.partition(id).is_some_and(|state| state.replicas.contains(&replicas.config.node_id))
            || replicas.removed_logs.has(id)
    };
    for directory in replicas.directories.online() {
        let offsets = {
            let mut known = checkpoints.known.lock();
            let offsets = known.entry(directory).or_default();
            offsets.retain(|&id, offset| {
                if id.index < 0 { is_assigned(epoch_key(id)) } else { Offset::ZERO < *offset && is_assigned(id) }
            });
            offsets.clone()
        };
        let mut written = checkpoints.written.clone().lock_owned().await;
        if *written.entry(directory).or_default() == offsets {
            continue;
        }
        let (disk, path, first) =
            (replicas.host.disk().clone(), path(replicas, directory), offsets.keys().copied().find(|id| 0 <= id.index));
        let writing = async move {
            replace_file(&disk, &path, &encode(&offsets)).await.map_err(|error| StorageError::of(&path, &error))?;
            written.insert(directory, offsets);
            Ok::<(), StorageError>(())
        };
        if let Err(error) = on_disk(&replicas.host, replicas.directories.path(directory), writing).await {
            match first.filter(|_| error.is_final()) {
                Some(partition) => replicas.handle_storage_error(directory, partition, &error),
                None => tracing::debug!(%error, "cannot write the high watermark checkpoint; will retry"),
            }
        }
    }
}

/// Writes the last checkpoints of a clean shutdown. A follower's fetch can still advance a high watermark meanwhile,
/// but only up to the end of the closed log.
pub(crate) async fn write_last<H: Host>(replicas: &ReplicaManager<H>) {
    let current = || Vec::from_iter(replicas.partitions().iter().map(|partition| partition.known_committed()));
    let mut written = None;
    while written != Some(current()) {
        written = Some(current());
        write(replicas).await;
    }
}

/// The checkpoint of a log directory; empty if it cannot be read. Files of earlier releases have no leader epochs.
pub(crate) fn read(disk: &impl Disk, log_directory: &str) -> SortedMap<PartitionId, (Offset, Option<LeaderEpoch>)> {
    let bytes = read_file(disk, &format!("{log_directory}/{FILE}")).ok().flatten();
    let entries = bytes.and_then(|bytes| decode(&bytes)).unwrap_or_default();
    let offsets = entries.iter().filter(|(id, _)| 0 <= id.index);
    offsets.map(|(&id, &offset)| (id, (offset, with_epoch(&entries, id).map(|(_, epoch)| epoch)))).collect()
}

fn path<H: Host>(replicas: &ReplicaManager<H>, directory: usize) -> String {
    format!("{}/{FILE}", replicas.directories.path(directory))
}

fn encode(offsets: &Offsets) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(offsets.len() * ENTRY_BYTES);
    for (id, offset) in offsets {
        bytes.put_u128(id.topic.0);
        bytes.put_i32(id.index);
        bytes.put_i64(offset.0);
    }
    seal(&bytes)
}

fn decode(bytes: &[u8]) -> Option<Offsets> {
    let entries = unseal(bytes)?.chunks_exact(ENTRY_BYTES).map(|mut entry| {
        (PartitionId { topic: TopicId(entry.get_u128()), index: entry.get_i32() }, Offset(entry.get_i64()))
    });
    Some(entries.collect())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn any_content_is_read_as_whole_entries_that_can_be_written_again(content: Vec<u8>) {
            let offsets = decode(&seal(&content)).unwrap();
            prop_assert!(offsets.len() <= content.len() / ENTRY_BYTES);
            prop_assert_eq!(decode(&encode(&offsets)), Some(offsets));
        }
    }
}
