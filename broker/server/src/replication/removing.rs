//! Removes replicas from this broker and deletes their directories.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use host::{Host, on_disk};
use model::{Bug, Event, PartitionId, TopicId};
use roles::controller::Image;

use super::removed_logs::RemovedLog;
use super::{ReplicaManager, high_watermarks};
use crate::disks::partition_directories;
use crate::topic_settings::TopicSettings;

/// Logs that are removed concurrently. Each may hold two more files open meanwhile.
const LOGS_REMOVED_AT_ONCE: usize = 256;

/// The directory of a removed partition that could not be renamed for deletion yet.
#[derive(Clone)]
pub(super) struct Leftover {
    pub(super) directory: usize,
    pub(super) name: String,
    pub(super) topic: TopicId,
}

impl<H: Host> ReplicaManager<H> {
    /// Removes these replicas, several at a time.
    pub(super) async fn remove_all(
        self: &Arc<Self>,
        image: &Image,
        replicas: impl Iterator<Item = (PartitionId, &str)>,
    ) {
        let removing: Vec<_> = replicas.map(|(id, topic)| self.remove(image, id, topic)).collect();
        stream::iter(removing).buffered(LOGS_REMOVED_AT_ONCE).collect::<()>().await;
    }

    /// Removes a replica that is no longer assigned to this broker, and deletes its directory.
    async fn remove(self: &Arc<Self>, image: &Image, id: PartitionId, topic: &str) {
        let (replicas, name) = (self.clone(), format!("{topic}-{}", id.index));
        self.directories.forget(id);
        let was_unopened = self.unopened.lock().remove(&id);
        let damaged_in = self.failed.forget(id);
        let Some(partition) = self.remove_partition(id) else {
            if was_unopened {
                model::reached!("a replica was removed that had not been opened");
                let anywhere = self.directories.online().into_iter();
                let leftovers = anywhere.map(|directory| Leftover { directory, name: name.clone(), topic: id.topic });
                self.leftovers.lock().extend(leftovers);
                self.host.witness(Event::ReplicaRemoved { partition: id });
            }
            if let Some(directory) = damaged_in {
                model::reached!("a replica was removed whose log could not be opened");
                self.host.witness(Event::ReplicaRemoved { partition: id });
                let removal = async move { replicas.delete_directory(directory, &name, id.topic).await };
                self.await_removal(directory, removal).await;
            }
            return;
        };
        // This waits until the partition's lock is free, or its disk counts as stalled.
        let (directory, is_responsive) = (partition.directory(), self.is_responsive(&partition));
        // The delay may have changed in the same batch of metadata.
        let settings =
            image.topics.get(&id.topic).map(|topic| TopicSettings::of(image, topic, &self.config.topic_defaults));
        let needs_verification = image.partition(id).is_some();
        if is_responsive && needs_verification {
            self.high_watermarks.update(&partition);
        }
        let removal = async move {
            partition.remove().await;
            replicas.host.witness(Event::ReplicaRemoved { partition: id });
            let delay = settings.unwrap_or_else(|| partition.settings()).file_delete_delay;
            if let Some(renamed) = replicas.rename_for_deletion(directory, &name, id.topic).await {
                replicas.remove_once_verified(directory, renamed, needs_verification.then_some(id), delay);
            }
        };
        if is_responsive {
            self.await_removal(directory, removal).await;
        } else {
            self.defer_removal(directory, removal).await;
        }
    }

    /// Deletes the directory of a replica that was not open.
    pub(super) async fn delete_directory(&self, directory: usize, name: &str, topic: TopicId) {
        if let Some(renamed) = self.rename_for_deletion(directory, name, topic).await {
            let id = partition_directories::index_of(name).map(|index| PartitionId { topic, index });
            self.remove_once_verified(directory, renamed, id, Duration::ZERO);
        }
    }

    /// Removes a renamed directory after `delay`. With the `id` of its partition, that also waits for `removed_logs`.
    pub(super) fn remove_once_verified(
        &self,
        directory: usize,
        path: String,
        id: Option<PartitionId>,
        delay: Duration,
    ) {
        match id {
            Some(id) => {
                high_watermarks::load(self);
                let committed = self.high_watermarks.kept_with_epoch(directory, id);
                self.removed_logs.add(RemovedLog { id, directory, path, committed, due: self.host.now() + delay });
            }
            None => self.remove_later(directory, path, delay),
        }
    }

    /// Returns the new path. None if the directory is gone, or if the rename is left for a retry.
    async fn rename_for_deletion(&self, directory: usize, name: &str, topic: TopicId) -> Option<String> {
        if self.host.planted().has(Bug::RemovedLogsStay) {
            return None;
        }
        let log_directory = self.directories.path(directory);
        let (disk, path, name) = (self.host.disk().clone(), log_directory.to_owned(), name.to_owned());
        let renaming =
            async move { (partition_directories::rename_for_deletion(&disk, &path, &name, topic).await, name) };
        match on_disk(&self.host, log_directory, renaming).await {
            (Ok(renamed), _) => return Some(renamed),
            (Err(error), _) if error.kind() == std::io::ErrorKind::NotFound => {}
            (Err(error), name) => {
                if let storage::StorageError::Full { .. } = storage::StorageError::of(&name, &error) {
                    self.free_space[directory].mark_full();
                }
                tracing::error!(
                    directory = name,
                    %error,
                    "cannot delete the directory of a removed partition; will retry"
                );
                self.retry_deletion_later(Leftover { directory, name, topic });
            }
        }
        None
    }

    pub(super) fn retry_deletion_later(&self, leftover: Leftover) {
        if let Some(index) = partition_directories::index_of(&leftover.name) {
            self.host.witness(Event::StorageFailed { partition: PartitionId { topic: leftover.topic, index } });
        }
        self.leftovers.lock().push(leftover);
    }

    /// Retries the deletions that failed, unless a partition has claimed the directory meanwhile.
    pub(super) async fn remove_leftovers(&self, image: &Image) {
        let leftovers = std::mem::take(&mut *self.leftovers.lock());
        for Leftover { directory, name, topic } in leftovers {
            if !self.directories.is_online(directory) || self.is_assigned_here(image, &name, topic) {
                continue;
            } else if self.is_stalled(directory) {
                self.leftovers.lock().push(Leftover { directory, name, topic });
                continue;
            }
            let log_directory = self.directories.path(directory);
            let (disk, path) = (self.host.disk().clone(), format!("{log_directory}/{name}"));
            let checking = async move { partition_directories::is_owned_or_unclaimed(&disk, &path, topic) };
            match on_disk(&self.host, log_directory, checking).await {
                Ok(true) => self.delete_directory(directory, &name, topic).await,
                Ok(false) => {}
                Err(_) => self.leftovers.lock().push(Leftover { directory, name, topic }),
            }
        }
    }

    /// True if a directory of this name belongs to a partition that is assigned to this broker.
    pub(super) fn is_assigned_here(&self, image: &Image, name: &str, topic: TopicId) -> bool {
        let partition =
            partition_directories::index_of(name).and_then(|index| image.partition(PartitionId { topic, index }));
        partition.is_some_and(|partition| partition.replicas.contains(&self.config.node_id))
    }

    /// Removes a directory after `delay`, or as soon as its disk is full.
    pub(super) fn remove_later(&self, directory: usize, renamed: String, delay: Duration) {
        let (host, free_space, turn) =
            (self.host.clone(), self.free_space[directory].clone(), self.removing[directory].clone());
        if self.host.planted().has(Bug::RenamedLogsStay) {
            return;
        }
        self.host.spawn_detached(async move {
            tokio::select! {
                biased;
                () = free_space.until_full(), if !delay.is_zero() => {}
                () = host.sleep(delay) => {}
            }
            let _turn = turn.lock().await;
            let (path, removing) = (renamed.clone(), host.clone());
            let removed =
                on_disk(&host, &path, async move { partition_directories::remove(&removing, &renamed).await }).await;
            if let Err(error) = removed {
                tracing::warn!(directory = path, %error, "cannot delete a directory; will retry at the next start");
            }
        });
    }
}
