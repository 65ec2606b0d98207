//! Expires idle producers, and keeps `write-time-checkpoint` so that their idle time continues across restarts.
//!
//! Each log directory has that file once it has had a producer. If it is stale, missing or damaged, producers only
//! expire later. After a CRC-32C come 40 bytes for each [`Mark`], big-endian: topic id, partition index, offset, leader
//! epoch, and milliseconds since 1970.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut};
use host::{Host, on_disk};
use model::sorted::SortedMap;
use model::{LeaderEpoch, Offset, PartitionId, Time, Timestamp, TopicId};
use parking_lot::Mutex;
use storage::StorageError;
use storage::checkpoint::{read_file, replace_file, seal, unseal};

use super::ReplicaManager;
use super::write_times::{Mark, WriteTimes};
use crate::memory::Memory;

const FILE: &str = "write-time-checkpoint";
const ENTRY_BYTES: usize = 40;

/// A producer expires up to two checks late.
const CHECKS_PER_EXPIRATION: u32 = 8;
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// The default of Kafka's `producer.id.expiration.check.interval.ms`.
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(600);
/// How soon a changed expiration or a newly opened log is noticed.
const SLEEP_MAX: Duration = Duration::from_secs(5);

type Entries = Vec<(PartitionId, Mark)>;

pub(crate) struct ProducerExpiry<H: Host> {
    replicas: Arc<ReplicaManager<H>>,
    memory: Arc<Memory>,
    /// By log directory and partition.
    times: Mutex<SortedMap<(usize, PartitionId), WriteTimes>>,
    /// What the files have. Locked while one is written.
    written: Arc<tokio::sync::Mutex<SortedMap<usize, Entries>>>,
}

impl<H: Host> ProducerExpiry<H> {
    pub(crate) fn new(replicas: Arc<ReplicaManager<H>>, memory: Arc<Memory>) -> ProducerExpiry<H> {
        ProducerExpiry { replicas, memory, times: Mutex::default(), written: Arc::default() }
    }

    pub(crate) async fn run(self: Arc<Self>) {
        let (host, mut images) = (&self.replicas.host, self.replicas.cluster.applied.subscribe());
        if !model::planted!(
            host.planted(),
            "restart-renews-producers",
            missing: "The idle time of a producer starts over at each restart of the broker.",
            had: "Trial's broker",
            breaks: "a broker that restarts often never expires a producer",
        ) {
            for directory in self.replicas.directories.online() {
                self.read(directory);
            }
        }
        // The logs are open by then.
        let _or_the_node_stops = images.wait_for(|image| self.replicas.cluster.is_registered_in(image)).await.is_ok();
        let (mut checked_at, mut checked_logs) = (Time::ZERO, 0);
        loop {
            let interval = (self.expiration() / CHECKS_PER_EXPIRATION).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX);
            let logs = self.replicas.partitions().len();
            if checked_at + interval <= host.now() || checked_logs < logs {
                (checked_at, checked_logs) = (host.now(), logs);
                self.check().await;
            }
            host.sleep(interval.min(SLEEP_MAX)).await;
        }
    }

    fn expiration(&self) -> Duration {
        self.memory.producers.expiration(self.replicas.cluster.current_config().producer_silence_max)
    }

    /// Expires producers, and replaces the checkpoints that have changed.
    pub(crate) async fn check(&self) {
        let (replicas, image, expiration) = (&self.replicas, self.replicas.cluster.image(), self.expiration());
        if !replicas.cluster.is_registered_in(&image) {
            return;
        }
        for partition in replicas.partitions() {
            let (mut times, id, directory) = (self.times.lock(), partition.id, partition.directory());
            let others = (0..replicas.config.log_directories.len()).filter(|other| *other != directory);
            let before_move = others.filter_map(|other| times.remove(&(other, id))).last();
            let own = times.entry((directory, id)).or_insert_with(|| before_move.unwrap_or_default());
            partition.expire_producers(own, expiration);
        }
        let is_assigned =
            |id| image.partition(id).is_some_and(|state| state.replicas.contains(&replicas.config.node_id));
        self.times.lock().retain(|&(_, id), _| is_assigned(id));
        for directory in replicas.directories.online() {
            self.write(directory).await;
        }
    }

    fn read(&self, directory: usize) {
        let (host, path) = (&self.replicas.host, self.path(directory));
        let Some(bytes) = read_file(host.disk(), &path).transpose() else { return };
        let Some(entries) = bytes.ok().and_then(|bytes| decode(&bytes)) else {
            return tracing::warn!(path, "cannot read the write time checkpoint; idle producers will expire later");
        };
        for (id, mark) in entries {
            self.times.lock().entry((directory, id)).or_default().add(mark, host.now(), host.wall_clock());
        }
    }

    async fn write(&self, directory: usize) {
        let (replicas, mut entries) = (&self.replicas, Entries::new());
        for (&(_, id), times) in self.times.lock().iter().filter(|((own, _), _)| *own == directory) {
            entries.extend(times.marks().map(|mark| (id, mark)));
        }
        let mut written = self.written.clone().lock_owned().await;
        if *written.entry(directory).or_default() == entries {
            return;
        }
        let (disk, path, first) =
            (replicas.host.disk().clone(), self.path(directory), entries.first().map(|entry| entry.0));
        let writing = async move {
            replace_file(&disk, &path, &encode(&entries)).await.map_err(|error| StorageError::of(&path, &error))?;
            written.insert(directory, entries);
            Ok::<(), StorageError>(())
        };
        if let Err(error) = on_disk(&replicas.host, replicas.directories.path(directory), writing).await {
            match first.filter(|_| error.is_final()) {
                Some(partition) => replicas.handle_storage_error(directory, partition, &error),
                None => tracing::debug!(%error, "cannot write the write time checkpoint; will retry"),
            }
        }
    }

    fn path(&self, directory: usize) -> String {
        format!("{}/{FILE}", self.replicas.directories.path(directory))
    }
}

fn encode(entries: &Entries) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(entries.len() * ENTRY_BYTES);
    for (id, Mark { end, epoch, clock }) in entries {
        bytes.put_u128(id.topic.0);
        bytes.put_i32(id.index);
        bytes.put_i64(end.0);
        bytes.put_i32(epoch.0);
        bytes.put_i64(clock.0);
    }
    seal(&bytes)
}

fn decode(bytes: &[u8]) -> Option<Entries> {
    let entries = unseal(bytes)?.chunks_exact(ENTRY_BYTES).map(|mut entry| {
        let id = PartitionId { topic: TopicId(entry.get_u128()), index: entry.get_i32() };
        (
            id,
            Mark {
                end: Offset(entry.get_i64()),
                epoch: LeaderEpoch(entry.get_i32()),
                clock: Timestamp(entry.get_i64()),
            },
        )
    });
    Some(entries.collect())
}
