//! Finds logs that have lost their end together with the files that would show it.
//!
//! Recovery cuts a log at invalid bytes unless its own files say that they were synced. A clean shutdown and
//! `high-watermark-checkpoint` are evidence from outside the log's directory.

use config::FlushPolicy;
use host::Host;
use model::{LeaderEpoch, Offset, PartitionId};
use storage::StorageError;
use storage::repair::was_truncated_since;

use super::partition::Partition;
use super::{ReplicaManager, high_watermarks};
use crate::disks::log_repair::ClosedLog;
use crate::disks::set_aside;

/// What is known about the records that an earlier process wrote to a log.
#[derive(Clone, Copy)]
pub(super) struct Stored {
    /// This process has not tried to open it yet.
    pub(super) is_untouched: bool,
    /// In sync or eligible.
    pub(super) is_in_sync: bool,
    /// No other replica is known to have them.
    pub(super) is_last_copy: bool,
    /// The partition has no other replica, so no leader can have made this one truncate its log.
    pub(super) is_only_replica: bool,
}

impl<H: Host> ReplicaManager<H> {
    /// The end offset and last epoch of the records that an in-sync replica has synced for certain.
    fn committed_and_synced(&self, directory: usize, id: PartitionId) -> Option<(Offset, LeaderEpoch)> {
        high_watermarks::load(self);
        self.high_watermarks.kept_with_epoch(directory, id).filter(|_| self.config.flush_policy == FlushPolicy::Commit)
    }

    /// Called before a log is opened.
    pub(super) async fn protect_from_truncation(
        &self,
        log: &ClosedLog<H::Disk>,
        directory: usize,
        id: PartitionId,
        stored: Stored,
    ) -> Result<(), StorageError> {
        let committed = self.committed_and_synced(directory, id).filter(|_| stored.is_in_sync && stored.is_untouched);
        if self.cluster.clean_shutdown_epoch.is_none() {
            if committed.is_some() || stored.is_last_copy {
                log.keep_torn_tail(committed, stored.is_last_copy).await?;
            }
        } else if stored.is_untouched {
            let (path, end_min) = (log.path(), committed.map_or(Offset::ZERO, |(end, _)| end));
            let marked = storage::mark_closed_log(&log.disk, &path, end_min);
            marked.map_err(|error| StorageError::of_read(&path, &error))?;
        }
        Ok(())
    }

    /// Called after a log is opened. One that ends below the checkpoint is damaged, unless it may have been truncated.
    pub(super) async fn check_end(
        &self,
        partition: Partition<H>,
        log: &ClosedLog<H::Disk>,
        stored: Stored,
    ) -> Result<Partition<H>, StorageError> {
        if !stored.is_in_sync || !stored.is_untouched {
            return Ok(partition);
        }
        match self.missing_end(&partition, log) {
            Some(end) if self.cluster.clean_shutdown_epoch.is_some() || stored.is_only_replica => {
                drop(partition);
                let file = log.path();
                storage::mark_missing_end(&log.disk, &file, end).map_err(|error| StorageError::of(&file, &error))?;
                let reason =
                    format!("the log ends before offset {end}, which it had reached before the broker stopped");
                Err(StorageError::Corrupt { file, position: 0, reason })
            }
            _ => {
                self.report_missing_end(&partition, log).await;
                Ok(partition)
            }
        }
    }

    /// After a crash, the checkpoint may be from before a truncation. So the log is used as it is.
    pub(super) async fn report_missing_end(&self, partition: &Partition<H>, log: &ClosedLog<H::Disk>) {
        let Some(end) = self.missing_end(partition, log) else { return };
        let reason = format!(
            "{} lacks the committed offsets {} to {}. Unless another replica has them or an unclean election has \
             given them up, they are lost and will be reused",
            log.name,
            partition.log_status().end,
            end.plus(-1)
        );
        set_aside::notify(&log.disk, &log.log_directory, &reason).await;
    }

    fn missing_end(&self, partition: &Partition<H>, log: &ClosedLog<H::Disk>) -> Option<Offset> {
        let (directory, id) = (partition.directory(), partition.id);
        self.committed_and_synced(directory, id).filter(|(committed, _)| partition.log_status().end < *committed)?;
        self.checkpointed_end(log, directory, id)
    }

    /// How far the log of an in-sync replica has reached, unless its files show that it was truncated since.
    pub(super) fn checkpointed_end(
        &self,
        log: &ClosedLog<H::Disk>,
        directory: usize,
        id: PartitionId,
    ) -> Option<Offset> {
        let (end, epoch) = self.committed_and_synced(directory, id)?;
        (!was_truncated_since(&log.disk, &log.path(), end, epoch)).then_some(end)
    }
}
