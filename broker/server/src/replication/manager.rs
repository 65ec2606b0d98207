//! What a node holds: its partitions, the log directories that they lie in, and what is wrong with either.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host::Host;
use model::{PartitionId, Time};
use parking_lot::{Mutex, RwLock};
use protocol::ErrorCode;
use roles::controller::Image;
use storage::RecentBatches;
use tokio::sync::{Mutex as Turn, RwLock as Gate};

use super::failed_replicas::Unfit;
use super::partition::Partition;
use super::removing::Leftover;
use crate::cluster::metadata::Metadata;
use crate::config::Config;
use crate::disks::data_directory::DataDirectories;
use crate::disks::free_space::Room;
use crate::disks::log_directories::LogDirectories;
use crate::node::Node;

/// What is kept in memory of what was appended last, of all partitions together: tens of milliseconds of a busy disk.
const RECENT_BYTES_MAX: usize = 4 << 20;

pub(crate) struct Holdings<H: Host> {
    partitions: RwLock<BTreeMap<PartitionId, Arc<Partition<H>>>>,
    /// Those that are to be here and could not be opened, as for want of room or of open files. They are tried again.
    pub(super) unopened: Mutex<BTreeSet<PartitionId>>,
    /// What is left on the disks of partitions that are gone. It is tried again, too.
    pub(super) leftovers: Mutex<Vec<Leftover>>,
    /// The log directories that have no stray partitions of unknown origin.
    pub(super) cleared: Mutex<BTreeSet<usize>>,
    pub(crate) directories: LogDirectories,
    /// Replicas that cannot do their part.
    pub(crate) unfit: Unfit,
    /// The room of each log directory's disk, by its number; then that of the metadata's, if it lies in none of them.
    pub(crate) rooms: Vec<Arc<Room<H::Disk>>>,
    /// What the partitions were given last.
    pub(super) recent: Arc<RecentBatches>,
    /// Whoever opens a log holds it open; an orderly stop shuts it.
    pub(super) opening: Arc<Gate<()>>,
    /// Whose turn it is to remove files, in each log directory.
    pub(super) removing: Vec<Arc<Turn<()>>>,
    /// When the operator was last told of a disk.
    pub(super) warned: Mutex<Option<Time>>,
}

impl<H: Host> Holdings<H> {
    pub(crate) fn new(config: &Config, directories: &DataDirectories, host: &H, metadata: &Metadata<H>) -> Holdings<H> {
        let logs = directories.logs.iter().map(|directory| &directory.path);
        let is_metadata = |path: &String| path == config.metadata_directory();
        let room_of = |path: &String| {
            if is_metadata(path) {
                return metadata.room();
            }
            Arc::new(Room::new(host.disk(), path, config.reserve_bytes_max))
        };
        let of_metadata_alone = (!logs.clone().any(is_metadata)).then(|| metadata.room());
        Holdings {
            rooms: logs.map(room_of).chain(of_metadata_alone).collect(),
            partitions: RwLock::new(BTreeMap::new()),
            unopened: Mutex::default(),
            leftovers: Mutex::default(),
            cleared: Mutex::default(),
            directories: LogDirectories::new(directories.logs.clone()),
            unfit: Unfit::default(),
            recent: Arc::new(RecentBatches::new(RECENT_BYTES_MAX)),
            opening: Arc::default(),
            removing: directories.logs.iter().map(|_| Arc::default()).collect(),
            warned: Mutex::new(None),
        }
    }

    /// This broker holds the partition from now on.
    pub(crate) fn put_in(&self, partition: Partition<H>) -> Arc<Partition<H>> {
        let partition = Arc::new(partition);
        self.directories.hold(partition.directory);
        self.partitions.write().insert(partition.id, partition.clone());
        partition
    }

    /// It holds it no more.
    pub(crate) fn take_out(&self, id: PartitionId) -> Option<Arc<Partition<H>>> {
        let partition = self.partitions.write().remove(&id)?;
        self.directories.let_go(partition.directory);
        Some(partition)
    }

    /// The same of one whose directory is held already.
    pub(super) fn insert(&self, partition: Partition<H>) {
        self.partitions.write().insert(partition.id, Arc::new(partition));
    }

    /// A directory failed: takes out all that lie in it.
    pub(super) fn take_out_of(&self, directory: usize) -> Vec<Arc<Partition<H>>> {
        self.partitions.write().extract_if(.., |_, one| one.directory == directory).map(|(_, one)| one).collect()
    }
}

impl<H: Host> Node<H> {
    pub(crate) fn partition(&self, id: PartitionId) -> Option<Arc<Partition<H>>> {
        self.holdings.partitions.read().get(&id).cloned()
    }

    pub(crate) fn partitions(&self) -> Vec<Arc<Partition<H>>> {
        self.holdings.partitions.read().values().cloned().collect()
    }

    /// What `find` finds of the partitions that this broker holds, by rising id. It may wait for nothing, and look up no other.
    pub(crate) fn collect_partitions<T, C: FromIterator<T>>(&self, find: impl Fn(&Partition<H>) -> Option<T>) -> C {
        self.holdings.partitions.read().values().filter_map(|partition| find(partition)).collect()
    }

    /// The same of this one.
    pub(crate) fn find_in_partition<T>(&self, id: PartitionId, find: impl Fn(&Partition<H>) -> Option<T>) -> Option<T> {
        self.holdings.partitions.read().get(&id).and_then(|partition| find(partition))
    }

    /// A partition that this broker holds.
    ///
    /// # Errors
    /// What to tell whoever asks for it, if it is not here.
    pub(crate) fn held(&self, id: impl Into<Option<PartitionId>>) -> Result<Arc<Partition<H>>, ErrorCode> {
        let image = self.applied.borrow();
        match id.into() {
            Some(id) => self.held_by(&image, id),
            None => Err(self.unknown(&image, ErrorCode::UnknownTopicOrPartition)),
        }
    }

    /// The same, by the metadata that is applied now.
    pub(crate) fn held_by(&self, image: &Image, id: PartitionId) -> Result<Arc<Partition<H>>, ErrorCode> {
        self.partition(id).ok_or_else(|| match image.partition(id) {
            Some(_) if self.holdings.directories.lost(id).is_some() || self.holdings.unopened.lock().contains(&id) => {
                ErrorCode::KafkaStorageError
            }
            // It could not be opened.
            Some(known) if known.leader == Some(self.config.node_id) && self.holdings.unfit.is_damaged(id) => {
                ErrorCode::KafkaStorageError
            }
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => self.unknown(image, ErrorCode::UnknownTopicOrPartition),
        })
    }
}
