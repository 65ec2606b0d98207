//! Partition directories that the metadata does not assign to this broker. They are deleted only with proof that the
//! topic was deleted or moved, which is the [mark](crate::cluster::metadata::CommitMark) of their log directory.
//! Without proof they are set aside, and so is a second log of one replica.

use std::io;
use std::time::Duration;

use host::{Host, buggify, on_disk};
use model::sorted::{SortedMap, SortedSet};
use model::{Bug, Event, PartitionId, TopicId};
use roles::controller::Image;

use super::ReplicaManager;
use super::removing::Leftover;
use crate::cluster::metadata::CommitMark;
use crate::disks::{moved_logs, partition_directories, set_aside};

const NO_PROOF: &str = "the cluster's metadata does not assign these partitions to this broker, and nothing proves \
    that they were deleted or moved";

const DUPLICATE: &str = "the replica was fetched again while this disk was away, and is now in another log directory";

impl<H: Host> ReplicaManager<H> {
    /// Leaves one log of each replica that a start finds in several directories: the one that the metadata names, or
    /// else the one that was used last.
    pub(super) async fn set_duplicates_aside(&self, image: &Image) {
        let (disk, online) = (self.host.disk(), self.directories.online());
        let epochs: SortedSet<_> =
            online.iter().filter_map(|&directory| self.directories.last_used(directory)).collect();
        if epochs.len() < 2 {
            return;
        }
        let mut found: SortedMap<(String, TopicId), Vec<usize>> = SortedMap::new();
        for directory in online {
            let path = self.directories.path(directory);
            let owned = partition_directories::owned(disk, path)
                .inspect_err(|error| self.fail_directory(directory, &error.to_string()));
            let is_log =
                |(name, _): &(String, _)| !moved_logs::is_marked(disk, &format!("{path}/{name}")).unwrap_or(false);
            owned.into_iter().flatten().filter(is_log).for_each(|log| found.entry(log).or_default().push(directory));
        }
        for ((name, topic), mut directories) in found.into_iter().filter(|(_, directories)| 1 < directories.len()) {
            let id = partition_directories::index_of(&name).map(|index| PartitionId { topic, index });
            let Some((id, state)) = id.and_then(|id| Some((id, image.partition(id)?))) else { continue };
            let named = self.unreported_destination(id, state).or(state.directories.get(&self.config.node_id).copied());
            directories.sort_by_key(|&one| (self.directories.id(one) == named, self.directories.last_used(one)));
            directories.pop();
            for directory in directories {
                model::reached!("a disk returned with a replica that is now on another");
                match set_aside::move_in(disk, self.directories.path(directory), &[&name], DUPLICATE).await {
                    Ok(entry) => {
                        tracing::warn!(directory = entry, "set {name} aside: {DUPLICATE}; see `broker set-aside`")
                    }
                    Err(error) => self.fail_directory(directory, &format!("cannot set a second {name} aside: {error}")),
                }
            }
        }
    }

    /// Cleans up a log directory after a start: finishes deletions, and handles partitions that are not this broker's.
    pub(super) async fn clear_strays(&self, directory: usize, image: &Image) {
        let log_directory = self.directories.path(directory);
        let (disk, path) = (self.host.disk().clone(), log_directory.to_owned());
        let planted = self.host.planted();
        let scanning = async move {
            io::Result::Ok((
                partition_directories::pending_deletions(&disk, &path)?,
                partition_directories::owned_with(&disk, &path, planted)?,
                partition_directories::partitions(&disk, &path)?,
                CommitMark::read(&disk, &path),
            ))
        };
        let (pending, mut strays, mut nameless, mark) = match on_disk(&self.host, log_directory, scanning).await {
            Ok(found) => found,
            Err(error) => return tracing::error!(log_directory, %error, "cannot scan for stray partitions"),
        };
        for renamed in pending {
            model::reached!("a start found a directory that a crash had left to remove");
            // One that is assigned here is what a move between log directories has left.
            let is_elsewhere = |id: &PartitionId| {
                image.partition(*id).is_some_and(|state| !state.replicas.contains(&self.config.node_id))
            };
            let id = partition_directories::claimed_partition(self.host.disk(), &renamed).filter(is_elsewhere);
            self.remove_once_verified(directory, renamed, id, Duration::ZERO);
        }
        let (disk, path_of) = (self.host.disk(), |name: &str| format!("{log_directory}/{name}"));
        // A later topic of this name would take such a directory for its own.
        nameless.retain(|name| {
            !self.is_name_assigned_here(image, name) && partition_directories::is_claim_damaged(disk, &path_of(name))
        });
        if !nameless.is_empty() {
            let names: Vec<&str> = nameless.iter().map(String::as_str).collect();
            report_set_aside(
                log_directory,
                names.len(),
                &set_aside::move_in(disk, log_directory, &names, NO_PROOF).await,
            );
        }
        strays.retain(|(name, topic)| {
            !self.is_assigned_here(image, name, *topic)
                && !is_copy(image, name, *topic)
                && !planted.has(Bug::StaleDirectory)
        });
        let is_proven = match mark {
            _ if planted.has(Bug::DeletedWithoutProof) || planted.has(Bug::StartsWithoutMetadata) => true,
            Some(mark) => self.cluster.metadata.contains(mark).await,
            None => false,
        };
        // Without a checksum, a flipped bit in the topic id looks like a topic that was deleted and created again.
        let may_be_current = |name: &str| {
            self.is_name_assigned_here(image, name) && partition_directories::is_claim_unverified(disk, &path_of(name))
        };
        let (deleted, strays): (Vec<_>, Vec<_>) =
            strays.into_iter().partition(|(name, _)| is_proven && !may_be_current(name));
        for (name, topic) in deleted {
            self.delete_stray(directory, name, topic).await;
        }
        if !strays.is_empty() && self.set_aside(directory, strays).await.is_err() {
            return;
        }
        self.cleared.lock().insert(directory);
    }

    fn is_name_assigned_here(&self, image: &Image, name: &str) -> bool {
        let topic = name.rsplit_once('-').and_then(|(topic, _)| image.topic_ids.get(topic));
        topic.is_some_and(|&topic| self.is_assigned_here(image, name, topic))
    }

    async fn delete_stray(&self, directory: usize, name: String, topic: TopicId) {
        if buggify!(self.host, "a start could not remove what is left of a partition", 0.5) {
            self.retry_deletion_later(Leftover { directory, name: name.clone(), topic });
        } else {
            model::reached!("a start found a partition that is not this broker's any more");
            tracing::info!(
                directory = name,
                "deleting a partition that was deleted or moved while this broker was down"
            );
            self.delete_directory(directory, &name, topic).await;
        }
        if let Some(index) = partition_directories::index_of(&name) {
            self.host.witness(Event::ReplicaRemoved { partition: PartitionId { topic, index } });
        }
    }

    pub(super) async fn set_aside(&self, directory: usize, partitions: Vec<(String, TopicId)>) -> io::Result<()> {
        model::reached!("partitions were set aside for lack of proof that they were deleted");
        let log_directory = self.directories.path(directory);
        let (host, path, count) = (self.host.clone(), log_directory.to_owned(), partitions.len());
        let moving = async move { set_aside::move_partitions(&host, &path, &partitions, NO_PROOF).await };
        let moved = on_disk(&self.host, log_directory, moving).await;
        report_set_aside(log_directory, count, &moved);
        moved.map(drop)
    }

    /// Writes the current mark to log directories in which partitions are about to be opened. A directory with strays
    /// of unknown origin gets none, since the next start would take it as proof against them.
    pub(super) async fn mark_directories(&self, directories: SortedSet<usize>) {
        let _turn = self.marking.lock().await;
        let mark = self.cluster.metadata.mark();
        for directory in directories {
            if !self.cleared.lock().contains(&directory) {
                continue;
            }
            let log_directory = self.directories.path(directory);
            let (disk, path) = (self.host.disk().clone(), log_directory.to_owned());
            if let Err(error) = on_disk(&self.host, log_directory, async move { mark.write(&disk, &path).await }).await
            {
                tracing::warn!(log_directory, %error, "cannot write the metadata mark");
            }
        }
    }

    /// Claims the directory of a partition whose topic has a [case collision](case_collisions). False if the file
    /// system does not tell the names apart and the other topic has the directory; the partition then stays offline.
    pub(super) async fn claim_despite_case(
        &self,
        image: &Image,
        directory: usize,
        id: PartitionId,
        topic: &str,
    ) -> bool {
        let log_directory = self.directories.path(directory);
        let (disk, path) =
            (self.host.disk().clone(), partition_directories::directory_of(log_directory, topic, id.index));
        let claiming = async move {
            match partition_directories::owner(&disk, &path)? {
                None => partition_directories::claim(&disk, &path, id.topic).await.map(|()| id.topic),
                Some(owner) => Ok(owner),
            }
        };
        match on_disk(&self.host, log_directory, claiming).await {
            Ok(owner) => {
                let Some(other) = image.topics.get(&owner).filter(|other| other.id != id.topic) else { return true };
                tracing::error!(
                    topic,
                    other = other.name,
                    log_directory,
                    "the partition stays offline: this file system ignores case, and another topic has its directory; \
                     delete one of the topics"
                );
            }
            Err(error) => tracing::error!(partition = %id, topic, %error, "cannot create the directory of a partition"),
        }
        false
    }
}

fn report_set_aside(log_directory: &str, count: usize, moved: &io::Result<String>) {
    match moved {
        Ok(entry) => {
            tracing::warn!(directory = entry, count, "set partitions aside: {NO_PROOF}; see `broker set-aside`")
        }
        Err(error) => {
            tracing::error!(log_directory, count, %error, "cannot set stray partitions aside; leaving them in place")
        }
    }
}

/// The topics whose names differ from another topic's only in case.
pub(super) fn case_collisions(image: &Image) -> SortedSet<TopicId> {
    let mut by_name: SortedMap<String, Vec<TopicId>> = SortedMap::new();
    for (name, &id) in &image.topic_ids {
        by_name.entry(name.to_ascii_lowercase()).or_default().push(id);
    }
    by_name.into_values().filter(|ids| 1 < ids.len()).flatten().collect()
}

/// Is this an operator's copy of a partition, under a name that its topic never had?
fn is_copy(image: &Image, name: &str, topic: TopicId) -> bool {
    let named = name.rsplit_once('-').map_or(name, |(topic, _)| topic);
    image.topics.get(&topic).is_some_and(|topic| !topic.name.eq_ignore_ascii_case(named))
}
