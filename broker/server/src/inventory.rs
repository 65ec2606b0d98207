//! What the data directory of a stopped node contains, for `broker doctor`. It only reads; the caller judges.

use std::collections::BTreeMap;
use std::io;

use host::Disk;
use model::{BrokerId, Offset, PartitionId, TopicId};
use roles::controller::Image;
use storage::journal::ReplayedDisk;
use storage::repair::{BadSectors, Loss, Survey, has_records, was_truncated_since};

use crate::cluster::metadata::{LOG_NAME, stored};
pub use crate::disks::data_directory::Identity;
use crate::disks::set_aside::{self, SetAside};
use crate::disks::{data_directory, directory_epochs, incomplete, log_repair, moved_logs, partition_directories};
use crate::replication::high_watermarks;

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
    let is_of_move = moved_logs::parse_future(name).is_some()
        || moved_logs::parse_moved(name).is_some()
        || moved_logs::is_marked(disk, &format!("{data_directory}/{name}")).unwrap_or(false);
    if is_of_move || partition_directories::is_pending_deletion(name) || name == set_aside::DIRECTORY {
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

/// What the next start will find in a data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Forecast {
    /// What is wrong with the journal.
    pub journal_fault: Option<String>,
    /// Partitions, such as `orders-0`, that will not count as in sync because they may lack records at their end.
    pub incomplete: Vec<String>,
    /// The synced records that are lost, by the name of their log.
    pub losses: BTreeMap<String, Vec<Loss>>,
    /// The paths of the logs of removed replicas that have records, and whose topics still exist.
    pub removed_logs: Vec<String>,
    /// For each log with losses: the end of its records in the object store.
    uploaded_ends: BTreeMap<String, Offset>,
}

impl Forecast {
    /// A sentence for each loss of this log.
    pub fn describe_losses(&self, name: &str) -> Vec<String> {
        let uploaded_end = self.uploaded_ends.get(name).copied().unwrap_or_default();
        self.losses.get(name).into_iter().flatten().map(|loss| log_repair::describe(loss, uploaded_end)).collect()
    }
}

/// Reads the journal and every log in full, with the code that a start and a repair use.
pub fn forecast<D: Disk>(disk: &D, data_directory: &str, metadata_directory: &str) -> Forecast {
    let mut forecast = Forecast::default();
    let replayed = ReplayedDisk::new(disk, data_directory).unwrap_or_else(|error| {
        forecast.journal_fault = Some(format!("{error}; the node will not use this directory"));
        ReplayedDisk::without_journal(disk)
    });
    if let Some((file, position)) = replayed.damage() {
        forecast.journal_fault = Some(format!("{file} is damaged or missing from byte {position} on"));
        forecast.incomplete = incomplete::journaled(disk, data_directory).unwrap_or_default();
    }
    let (image, own) = (stored::read(disk, metadata_directory).image, identity(disk, data_directory).ok().flatten());
    let is_rolled_back =
        own.as_ref().and_then(|own| is_rolled_back(disk, data_directory, own, &image)).unwrap_or(false);
    let is_clean = storage::clean_shutdown::is_left(disk, data_directory);
    let committed = high_watermarks::read(disk, data_directory);
    let is_in_sync = |id| {
        let (state, eligible) = (image.partition(id), image.eligible_replicas(id));
        own.as_ref()
            .zip(state)
            .is_some_and(|(own, state)| state.in_sync.contains(&own.node) || eligible.contains(&own.node))
    };
    for name in partition_directories::partitions(disk, data_directory).unwrap_or_default() {
        let path = format!("{data_directory}/{name}");
        if is_rolled_back && name != LOG_NAME || incomplete::is_marked(disk, &path) {
            forecast.incomplete.push(name.clone());
        }
        let topic = partition_directories::owner(disk, &path).ok().flatten();
        let id = topic.zip(partition_directories::index_of(&name)).map(|(topic, index)| PartitionId { topic, index });
        let end_min = match id.and_then(|id| Some((id, *committed.get(&id)?))) {
            Some((_, (end, _))) if is_clean => end,
            // After a crash, the checkpoint may be from before a truncation or a reset.
            Some((id, (end, Some(epoch))))
                if is_in_sync(id)
                    && !forecast.incomplete.contains(&name)
                    && !was_truncated_since(&replayed, &path, end, epoch) =>
            {
                end
            }
            _ => Offset::ZERO,
        };
        let losses = Survey::of(&replayed, &path, end_min, BadSectors::Skip).map(|survey| survey.losses_above_start());
        if let Some(losses) = losses.ok().filter(|losses| !losses.is_empty()) {
            forecast.uploaded_ends.extend(id.map(|id| (name.clone(), log_repair::uploaded_end(&image, id))));
            forecast.losses.insert(name, losses);
        }
    }
    forecast.removed_logs = partition_directories::pending_deletions(disk, data_directory).unwrap_or_default();
    forecast.removed_logs.retain(|path| {
        let topic = partition_directories::owner(disk, path).ok().flatten();
        topic.is_some_and(|topic| image.topics.contains_key(&topic))
            && has_records(disk, path, Offset::ZERO..Offset(i64::MAX)).unwrap_or(true)
    });
    forecast.incomplete.sort_unstable();
    forecast.incomplete.dedup();
    forecast
}

fn is_rolled_back<D: Disk>(disk: &D, data_directory: &str, own: &Identity, image: &Image) -> Option<bool> {
    let (_, known) =
        image.brokers.get(&own.node)?.directory_epochs.iter().find(|(id, _)| Some(*id) == own.directory)?;
    Some(directory_epochs::read_one(disk, data_directory)? < *known)
}
