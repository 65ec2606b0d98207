//! Brings back a damaged log whose replica is the last one in sync, by repairing it in place. It gives up the
//! batches of which `batch_repair` has found no copy.
//!
//! | the partition has | the log is repaired when | consumers of the lost offsets |
//! |---|---|---|
//! | no other replica | it cannot be opened, or a read finds damage | pass over them |
//! | out-of-sync ones | it cannot be opened, or all need a damaged batch | get errors until one catches up and leads |
//!
//! A read error may pass, so it causes only another attempt. `broker log repair` gives up unreadable sectors.

use std::sync::Arc;
use std::time::Duration;

use host::{Host, on_disk};
use model::{Offset, PartitionId};
use roles::controller::{self, Image, Topic};
use storage::StorageError;
use storage::repair::{LogState, Survey};

use super::ReplicaManager;
use super::opening::Origin;
use super::partition::{Partition, PartitionError};
use crate::disks::log_repair::{ClosedLog, uploaded_end};
use crate::topic_settings::TopicSettings;

/// Each attempt may read the whole log.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Between two attempts to close a log whose start offset is changing. Metadata waits meanwhile.
const CLOSING_PAUSE: Duration = Duration::from_millis(100);

/// What the broker knows of a log besides its files.
enum Known {
    /// It was open until now.
    Closed(LogState),
    /// It could not be opened, and had all offsets below this one.
    EndMin(Offset),
}

impl<H: Host> ReplicaManager<H> {
    /// True if this damaged replica is one that [`ReplicaManager::repair_last_copies`] works on.
    pub(super) fn needs_repair(&self, image: &Image, id: PartitionId) -> bool {
        let own = [self.config.node_id];
        image.partition(id).is_some_and(|state| match self.partition(id).filter(|open| !open.has_failed()) {
            _ if !self.failed.was_searched(id) => false,
            Some(open) if open.blocks_followers() => self.failed.has_asked_all_followers(id),
            // A coordinator skips damage by itself, and reports which groups or transactions that concerns.
            Some(open) => state.replicas == own && open.internal_topic.is_none() && self.failed.is_corrupt(id),
            // An eligible replica has every committed record, and would truncate its log to the repaired one.
            None => state.in_sync == own && image.eligible_replicas(id).is_empty(),
        })
    }

    pub(super) async fn repair_last_copies(&self, image: &Image) {
        for (id, directory) in self.failed.damaged() {
            let Some((topic, state)) = image.topics.get(&id.topic).zip(image.partition(id)) else { continue };
            if !self.needs_repair(image, id)
                || !self.failed.is_due(id, self.host.now())
                || model::planted!(self.host.planted(), "last-copy-stays-closed",
                    missing: "The last in-sync replica does not repair a log that damage keeps it from opening.",
                    had: "Trial's broker", breaks: "none of the partition's intact records can be read")
            {
                continue;
            }
            if !self.failed.end_search(id) {
                continue;
            }
            let began = self.host.now();
            let reopened = self.reopen(directory, id, topic, state, image).await;
            self.failed.restart_search(id);
            let Err(error) = reopened else { continue };
            tracing::error!(
                partition = format!("{}-{}", topic.name, id.index),
                %error,
                "cannot repair the last in-sync replica; will retry. If sectors stay unreadable, stop the node and run \
                 `broker log repair`"
            );
            // Metadata waits during an attempt, so attempts take at most a tenth of the time.
            self.failed.postpone(id, self.host.now() + RETRY_INTERVAL.max(self.host.now().since(began) * 10));
            if let PartitionError::Storage(error) = &error {
                self.handle_storage_error(directory, id, error);
            }
        }
    }

    async fn reopen(
        &self,
        mut directory: usize,
        id: PartitionId,
        topic: &Topic,
        state: &controller::Partition,
        image: &Image,
    ) -> Result<(), PartitionError> {
        let settings = TopicSettings::of(image, topic, &self.config.topic_defaults);
        if let Some(partition) = self.partition(id) {
            if !self.close_damaged(&partition).await {
                // The next search ends at once, so without a pause the two would keep each other busy.
                self.host.sleep(CLOSING_PAUSE).await;
                return Ok(());
            }
            // It may have moved since the damage was found.
            directory = partition.directory();
            // Even if this fails, the log is opened again and serves what it can.
            let known = Known::Closed(partition.state_for_repair());
            if let Err(error) = self.repair(self.closed_log(directory, id, &topic.name), state, known).await {
                self.resume(self.open(directory, id, &topic.name, settings, Origin::Disk).await?, image, settings)?;
                self.on_log_damaged(directory, id, &error);
                return Err(error.into());
            }
        }
        let partition = match self.open(directory, id, &topic.name, settings, Origin::Disk).await {
            Err(StorageError::Corrupt { .. }) => {
                let log = self.closed_log(directory, id, &topic.name);
                let end = self.checkpointed_end(&log, directory, id).unwrap_or_default();
                self.repair(log, state, Known::EndMin(end)).await?;
                self.open(directory, id, &topic.name, settings, Origin::Disk).await?
            }
            opened => opened?,
        };
        self.report_missing_end(&partition, &self.closed_log(directory, id, &topic.name)).await;
        self.resume(partition, image, settings)
    }

    async fn repair(
        &self,
        log: ClosedLog<H::Disk>,
        state: &controller::Partition,
        known: Known,
    ) -> Result<(), StorageError> {
        let planted = self.host.planted();
        let (replicas, log_directory) = (state.replicas.len(), log.log_directory.clone());
        let open = self.opening.clone().read_owned().await;
        let repairing = async move {
            let _open = open;
            let survey = match known {
                Known::Closed(state) => Survey::with_state(&log.disk, &log.path(), Some(state), planted)?,
                Known::EndMin(end) => Survey::of_unopened(&log.disk, &log.path(), end, planted)?,
            };
            log.repair(survey, replicas).await
        };
        on_disk(&self.host, &log_directory, repairing).await?;
        model::reached!("the last in-sync replica repaired its log");
        Ok(())
    }

    /// Closes a damaged log. False if a change of its start offset must finish first.
    pub(super) async fn close_damaged(&self, partition: &Arc<Partition<H>>) -> bool {
        partition.abandon();
        if partition.is_changing_log_start() {
            model::reached!("a damaged log was about to begin elsewhere when it was given up");
            return false;
        }
        self.remove_partition(partition.id);
        partition.remove().await;
        true
    }

    /// Puts a log that was reset or repaired back into service.
    pub(super) fn resume(
        &self,
        partition: Partition<H>,
        image: &Image,
        settings: TopicSettings,
    ) -> Result<(), PartitionError> {
        let (id, directory) = (partition.id, partition.directory());
        self.failed.forget(id);
        if !self.directories.is_online(directory) {
            self.mark_lost(id, self.directories.id(directory));
            return Ok(());
        }
        let partition = self.add_partition(partition);
        self.fail_if_withholding(id);
        self.assign(&partition, image, true, settings)
    }

    /// A repaired log stays a damaged one while another replica may have its lost records.
    pub(super) fn fail_if_withholding(&self, id: PartitionId) {
        if let Some(error) = self.partition(id).and_then(|partition| partition.withheld()) {
            self.handle_error(id, &error.into());
        }
    }

    pub(super) fn closed_log(&self, directory: usize, id: PartitionId, topic: &str) -> ClosedLog<H::Disk> {
        let (disk, log_directory) = (self.host.disk().clone(), self.directories.path(directory).to_owned());
        let uploaded_end = uploaded_end(&self.cluster.metadata.image(), id);
        ClosedLog { disk, log_directory, name: format!("{topic}-{}", id.index), topic: id.topic, uploaded_end }
    }
}
