//! Handles disk errors by taking as little offline as possible: one log, one log directory, or the whole node.

use std::time::Duration;

use host::Host;
use model::sorted::SortedSet;
use model::{Bug, DirectoryId, Event, PartitionId};
use storage::StorageError;

use super::ReplicaManager;
use super::partition::PartitionError;
use crate::failure::Failure;

/// How often disk errors are logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

impl<H: Host> ReplicaManager<H> {
    /// Handles `error` if it is a storage error. It is logged, a damaged log is left to other replicas, and an error
    /// that no retry can fix takes the directory offline. The caller handles all other errors.
    pub(crate) fn handle_error(&self, partition: PartitionId, error: &PartitionError) {
        let PartitionError::Storage(storage) = error else { return };
        if let Some(directory) = self.partition(partition).map(|partition| partition.directory()) {
            self.handle_storage_error(directory, partition, storage);
        }
    }

    pub(crate) fn handle_storage_error(&self, directory: usize, partition: PartitionId, storage: &StorageError) {
        if self.may_warn() {
            tracing::warn!(%partition, error = %storage, "cannot read or write the log");
        }
        if storage.is_damage() {
            if self.failed.is_damaged(partition) {
                return self.schedule_repair(partition);
            }
            self.host.witness(match storage {
                StorageError::Corrupt { .. } => Event::LogDamaged { partition },
                _ => Event::StorageFailed { partition },
            });
            if !self.host.planted().has(Bug::DamageStopsNode) {
                return self.on_log_damaged(directory, partition, storage);
            }
        } else if storage.is_final() {
            self.host.witness(Event::StorageFailed { partition });
        } else if let StorageError::Full { .. } = storage {
            return self.on_disk_full(directory, partition);
        } else {
            return;
        }
        self.fail_directory(directory, &storage.to_string());
    }

    /// A directory cannot be used any more. The node goes on with the others, if the metadata is in one of them.
    pub(crate) fn fail_directory(&self, directory: usize, why: &str) {
        if !self.directories.fail(directory, why) {
            return;
        }
        let path = self.directories.path(directory);
        if path == self.config.metadata_directory() || self.directories.online().is_empty() {
            return self.cluster.fail(Failure::Disk(why.to_owned()));
        }
        tracing::error!(
            directory = path,
            error = why,
            "a log directory failed and is offline until restart; continuing with the others"
        );
        let mut gone = self.remove_partitions_in(directory);
        // The controller takes these offline too.
        gone.extend(self.unreported_moves_from(directory).into_iter().filter_map(|id| self.remove_partition(id)));
        gone.iter().for_each(|partition| partition.abandon());
        // And those that could not even be opened.
        let mut replicas: SortedSet<PartitionId> = self.failed.forget_in(directory).into_iter().collect();
        replicas.extend(gone.iter().map(|partition| partition.id));
        replicas.iter().for_each(|&id| self.mark_lost(id, self.directories.id(directory)));
        let replicas = replicas.into_iter().collect();
        self.host.witness(Event::LogDirectoryFailed { directory: path.into(), replicas });
        self.directories.notify_change();
    }

    pub(crate) fn mark_lost(&self, replica: PartitionId, directory: Option<DirectoryId>) {
        // Each of several directories has an identity.
        if let Some(directory) = directory {
            self.directories.mark_lost(replica, directory);
        }
    }

    /// A full disk fails every request; its operator hears of it once in a while.
    fn may_warn(&self) -> bool {
        let now = self.host.now();
        let mut warned = self.warned.lock();
        let may = warned.is_none_or(|last| WARNING_INTERVAL <= now.since(last));
        if may {
            *warned = Some(now);
        }
        may
    }
}
