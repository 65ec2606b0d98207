//! What the data directory of a stopped node contains, for `broker doctor`. It only reads; the caller judges.

use std::collections::BTreeMap;
use std::io;

use host::Disk;
use model::{BrokerId, TopicId};

use crate::cluster::metadata::{LOG_NAME, stored};
pub use crate::disks::data_directory::Identity;
use crate::disks::set_aside::{self, SetAside};
use crate::disks::{data_directory, partition_directories};

/// A node's copy of the metadata. Its last records may not be committed, and the cluster may have gone on since.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Metadata {
    /// Not a single record can be read.
    pub is_empty: bool,
    /// What is wrong with the quorum's state, the snapshots, or the records of intact batches.
    pub faults: Vec<String>,
    pub brokers: Vec<BrokerId>,
    pub topics: BTreeMap<TopicId, Topic>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    pub name: String,
    pub partitions: Vec<Partition>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition {
    /// Without those that a reassignment is still adding.
    pub replicas: Vec<BrokerId>,
    pub in_sync: Vec<BrokerId>,
}

/// What a subdirectory is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    MetadataLog,
    Partition {
        topic: TopicId,
        index: i32,
    },
    /// It is named like a partition, but its `partition.metadata` is missing or damaged.
    Unclaimed,
    /// The node's own, but no log that it serves.
    Retired,
    Foreign,
}

/// None if the directory has no `meta.properties`.
///
/// # Errors
/// Those of the disk; `InvalidData` if the file cannot be understood.
pub fn identity<D: Disk>(disk: &D, data_directory: &str) -> io::Result<Option<Identity>> {
    data_directory::identity(disk, data_directory)
}

/// What the subdirectory `name` is.
pub fn entry<D: Disk>(disk: &D, data_directory: &str, name: &str) -> Entry {
    if name == LOG_NAME {
        return Entry::MetadataLog;
    }
    if partition_directories::is_pending_deletion(name) || name == set_aside::DIRECTORY {
        return Entry::Retired;
    }
    let Some(index) = partition_directories::index_of(name) else { return Entry::Foreign };
    match partition_directories::owner(disk, &format!("{data_directory}/{name}")) {
        Ok(Some(topic)) => Entry::Partition { topic, index },
        Ok(None) | Err(_) => Entry::Unclaimed,
    }
}

/// What the node has set aside in a data directory.
///
/// # Errors
/// Those of the disk.
pub fn set_aside<D: Disk>(disk: &D, data_directory: &str) -> io::Result<Vec<SetAside>> {
    set_aside::list(disk, data_directory)
}

/// The metadata in a data directory, as far as it can be read.
pub fn metadata<D: Disk>(disk: &D, data_directory: &str) -> Metadata {
    let stored::Stored { image, faults } = stored::read(disk, data_directory);
    let partition = |one: &roles::controller::Partition| Partition {
        replicas: one.replicas.iter().copied().filter(|id| !one.adding.contains(id)).collect(),
        in_sync: one.in_sync.clone(),
    };
    let topics = image.topics.iter().map(|(&id, topic)| {
        (id, Topic { name: topic.name.clone(), partitions: topic.partitions.iter().map(partition).collect() })
    });
    let brokers = image.brokers.keys().copied().collect();
    Metadata { is_empty: image.end.0 == 0, faults, brokers, topics: topics.collect() }
}
