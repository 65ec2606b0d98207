//! The replica manager: the partitions on this broker, their log directories, and the failures of both.

use std::sync::Arc;

use config::{Config, FlushPolicy};
use host::{Host, ObjectStore};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Bug, Event, PartitionId, Time};
use parking_lot::{Mutex, RwLock};
use protocol::ErrorCode;
use roles::controller::Image;
use storage::RecentBatches;
use storage::journal::Journal;
use tokio::sync::{Mutex as AsyncMutex, RwLock as AsyncRwLock};

use super::background::Queues;
use super::checkpoints::DueCheckpoints;
use super::failed_replicas::FailedReplicas;
use super::high_watermarks::HighWatermarks;
use super::moves::Moves;
use super::partition::{Partition, Place};
use super::removed_logs::RemovedLogs;
use super::removing::Leftover;
use super::stalls::Stalls;
use super::throttle::Throttles;
use super::tiering;
use crate::cluster::Cluster;
use crate::counters::Counters;
use crate::disks::data_directory::DataDirectories;
use crate::disks::free_space::FreeSpace;
use crate::disks::log_directories::LogDirectories;
use crate::remote::RemoteStore;

/// The cache of recent appends, for all partitions together: tens of milliseconds of a busy disk.
const RECENT_BYTES_MAX: usize = 4 << 20;

pub(crate) struct ReplicaManager<H: Host> {
    pub(crate) config: Arc<Config>,
    pub(crate) host: H,
    pub(crate) cluster: Arc<Cluster<H>>,
    pub(super) counters: Arc<Counters>,
    /// The topics that coordinators write.
    pub(super) internal_topics: Vec<&'static str>,
    pub(super) background: Queues,
    partitions: RwLock<SortedMap<PartitionId, Arc<Partition<H>>>>,
    /// Assigned partitions that could not be opened, for lack of space or file descriptors. They are retried.
    pub(super) unopened: Mutex<SortedSet<PartitionId>>,
    /// Directories of removed partitions that could not be deleted. They are retried too.
    pub(super) leftovers: Mutex<Vec<Leftover>>,
    pub(super) removed_logs: RemovedLogs,
    /// The log directories that have no stray partitions of unknown origin.
    pub(super) cleared: Mutex<SortedSet<usize>>,
    /// Held while the metadata mark of a log directory is written.
    pub(super) marking: AsyncMutex<()>,
    pub(crate) moves: Moves<H::Disk>,
    pub(crate) directories: LogDirectories,
    pub(crate) failed: FailedReplicas,
    pub(super) stalls: Stalls,
    /// What `directory_watch` has last found in the `set-aside` of each directory.
    pub(super) notices: Mutex<SortedMap<usize, Vec<String>>>,
    /// By the number of the log directory; then that of the metadata directory, if it is separate.
    pub(crate) free_space: Vec<Arc<FreeSpace<H::Disk>>>,
    /// By the number of the log directory. Empty if no response waits for a sync.
    pub(crate) journals: Vec<Arc<Journal<H::Disk>>>,
    /// By the number of the log directory.
    pub(super) due_checkpoints: Vec<Arc<DueCheckpoints>>,
    pub(crate) throttles: Throttles,
    /// None without tiered storage.
    pub(crate) store: Option<Arc<RemoteStore<H>>>,
    pub(crate) remote_sizes: Mutex<SortedMap<PartitionId, tiering::Size>>,
    /// The objects of partitions that had no remote log in the metadata.
    pub(super) forgotten_objects: Mutex<SortedMap<PartitionId, tiering::Unexplained>>,
    pub(super) high_watermarks: HighWatermarks,
    pub(super) recent: Arc<RecentBatches>,
    /// Shared while a log is being opened, exclusive during a clean shutdown.
    pub(super) opening: Arc<AsyncRwLock<()>>,
    /// One deletion at a time in each log directory.
    pub(super) removing: Vec<Arc<AsyncMutex<()>>>,
    /// When a disk error was last logged.
    pub(super) warned: Mutex<Option<Time>>,
    /// When each leader that this broker follows last responded.
    leader_responses: Mutex<SortedMap<BrokerId, Time>>,
}

impl<H: Host> ReplicaManager<H> {
    pub(crate) fn new(
        cluster: Arc<Cluster<H>>,
        directories: &DataDirectories,
        counters: Arc<Counters>,
        internal_topics: Vec<&'static str>,
        background: Queues,
        objects: Option<Arc<dyn ObjectStore>>,
    ) -> ReplicaManager<H> {
        let Cluster { config, host, metadata, .. } = &*cluster;
        let logs = directories.logs.iter().map(|directory| &directory.path);
        let is_metadata = |path: &String| path == config.metadata_directory();
        let free_space_of = |path: &String| {
            if is_metadata(path) {
                return metadata.free_space();
            }
            Arc::new(FreeSpace::new(host.disk(), path, config.reserve_bytes_max))
        };
        let of_metadata_alone = (!logs.clone().any(is_metadata)).then(|| metadata.free_space());
        let free_space: Vec<_> = logs.clone().map(free_space_of).chain(of_metadata_alone).collect();
        let others = free_space.iter().filter(|space| space.directory() != config.metadata_directory());
        metadata.free_space().others.get_or_init(|| others.cloned().collect());
        let journal_of = |(path, space): (&String, &Arc<FreeSpace<H::Disk>>)| {
            let journal = Journal::new(host.disk(), path, config.journal_bytes_max, host.entropy(), host.planted());
            Arc::new(journal.not_growing_while(space.watch_is_full()))
        };
        let journaled = logs.clone().zip(&free_space).filter(|_| config.flush_policy == FlushPolicy::Commit);
        ReplicaManager {
            journals: journaled.map(journal_of).collect(),
            due_checkpoints: directories.logs.iter().map(|_| Arc::default()).collect(),
            free_space,
            config: config.clone(),
            host: host.clone(),
            counters,
            internal_topics,
            background,
            partitions: RwLock::new(SortedMap::new()),
            unopened: Mutex::default(),
            leftovers: Mutex::default(),
            removed_logs: RemovedLogs::default(),
            cleared: Mutex::default(),
            marking: AsyncMutex::default(),
            moves: Moves::default(),
            directories: LogDirectories::new(directories.logs.clone()),
            failed: FailedReplicas::default(),
            stalls: Stalls::default(),
            notices: Mutex::default(),
            throttles: Throttles::default(),
            store: objects.map(|objects| Arc::new(RemoteStore::new(host.clone(), objects, cluster.id.clone(), config))),
            remote_sizes: Mutex::default(),
            forgotten_objects: Mutex::default(),
            high_watermarks: HighWatermarks::default(),
            recent: Arc::new(RecentBatches::new(RECENT_BYTES_MAX.min(config.memory_bytes_max / 8))),
            opening: Arc::default(),
            removing: directories.logs.iter().map(|_| Arc::default()).collect(),
            warned: Mutex::new(None),
            leader_responses: Mutex::default(),
            cluster,
        }
    }

    /// What a partition uses of its log directory.
    pub(super) fn place(&self, directory: usize) -> Place<H::Disk> {
        Place {
            directory,
            free_space: self.free_space[directory].clone(),
            due_checkpoints: self.due_checkpoints[directory].clone(),
            journal: self.journals.get(directory).cloned(),
        }
    }

    /// Adds an opened partition.
    pub(crate) fn add_partition(&self, partition: Partition<H>) -> Arc<Partition<H>> {
        let partition = Arc::new(partition);
        self.directories.add_replica(partition.directory());
        self.partitions.write().insert(partition.id, partition.clone());
        partition
    }

    /// Removes a partition, without touching its files.
    pub(crate) fn remove_partition(&self, id: PartitionId) -> Option<Arc<Partition<H>>> {
        let partition = self.partitions.write().remove(&id)?;
        self.directories.remove_replica(partition.directory());
        Some(partition)
    }

    /// Adds a partition that its log directory already counts.
    pub(super) fn insert(&self, partition: Partition<H>) {
        self.partitions.write().insert(partition.id, Arc::new(partition));
    }

    /// Removes all partitions of a failed log directory.
    pub(super) fn remove_partitions_in(&self, directory: usize) -> Vec<Arc<Partition<H>>> {
        self.partitions.write().extract_if(.., |_, one| one.directory() == directory).map(|(_, one)| one).collect()
    }

    pub(crate) fn partition(&self, id: PartitionId) -> Option<Arc<Partition<H>>> {
        self.partitions.read().get(&id).cloned()
    }

    pub(crate) fn partitions(&self) -> Vec<Arc<Partition<H>>> {
        self.partitions.read().values().cloned().collect()
    }

    pub(crate) fn partitions_in(&self, directory: usize) -> Vec<Arc<Partition<H>>> {
        self.partitions.read().values().filter(|partition| partition.directory() == directory).cloned().collect()
    }

    /// Calls `find` under the lock of the map, so that the partition is not removed meanwhile.
    pub(crate) fn find_in_partition<T>(
        &self,
        id: PartitionId,
        find: impl FnOnce(&Partition<H>) -> Option<T>,
    ) -> Option<T> {
        self.partitions.read().get(&id).and_then(|partition| find(partition))
    }

    /// This broker's replica of a partition.
    ///
    /// # Errors
    /// The code to respond with if the broker has no such replica.
    pub(crate) fn local_partition(&self, id: impl Into<Option<PartitionId>>) -> Result<Arc<Partition<H>>, ErrorCode> {
        let image = self.cluster.applied.borrow();
        match id.into() {
            Some(id) => self.local_partition_in(&image, id),
            None => Err(self.cluster.unknown(&image, ErrorCode::UnknownTopicOrPartition)),
        }
    }

    /// Looks up a replica in the same way, with `image` deciding the error.
    pub(crate) fn local_partition_in(&self, image: &Image, id: PartitionId) -> Result<Arc<Partition<H>>, ErrorCode> {
        let partition = self.partition(id);
        if partition.as_ref().is_some_and(|partition| self.is_suspended(partition)) {
            return Err(ErrorCode::KafkaStorageError);
        }
        partition.ok_or_else(|| match image.partition(id) {
            Some(_) if self.directories.lost(id).is_some() || self.unopened.lock().contains(&id) => {
                ErrorCode::KafkaStorageError
            }
            // It could not be opened.
            Some(known) if known.leader == Some(self.config.node_id) && self.failed.is_damaged(id) => {
                ErrorCode::KafkaStorageError
            }
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => self.cluster.unknown(image, ErrorCode::UnknownTopicOrPartition),
        })
    }

    /// True if a throttle that lists this replica applies to it, because it is out of sync.
    pub(crate) fn may_throttle(&self, partition: PartitionId, replica: BrokerId) -> bool {
        if self.host.planted().has(Bug::ThrottleInSync) {
            return true;
        }
        self.cluster.applied.borrow().partition(partition).is_some_and(|known| !known.in_sync.contains(&replica))
    }

    /// Emits the trace event for a replica that has to wait for a throttle.
    pub(crate) fn witness_throttled(&self, partition: PartitionId, replica: BrokerId) {
        let state = self.cluster.applied.borrow().partition(partition).map(|known| known.partition_epoch);
        if let Some(partition_epoch) = state {
            self.host.witness(Event::HeldBack { partition, partition_epoch, replica });
        }
    }

    /// Records that `leader` responded to a fetch.
    pub(crate) fn record_leader_response(&self, leader: BrokerId) {
        self.leader_responses.lock().insert(leader, self.host.now());
    }

    /// True if `leader` responded recently enough that it may still count this broker as in sync.
    pub(crate) fn has_recent_response_from(&self, leader: BrokerId) -> bool {
        let heard = self.leader_responses.lock().get(&leader).copied();
        heard.is_some_and(|at| self.host.now().since(at) <= self.config.replica_lag_time_max)
    }
}
