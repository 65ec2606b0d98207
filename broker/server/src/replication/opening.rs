//! Opens the logs of this broker's partitions, and closes them at shutdown. Work that may wait for a disk runs on that
//! disk's threads, so that it delays no requests.

use std::io::ErrorKind;
use std::sync::Arc;

use futures_util::{StreamExt, stream};
use host::{Disk, Host, OpenFiles, TooManyFiles, buggify, on_disk};
use model::sorted::SortedSet;
use model::{Bug, Event, Offset, PartitionId, TopicId};
use roles::controller::Image;
use roles::replica::Replica;
use storage::{Log, LogConfig, StorageError, clean_shutdown};

use super::ReplicaManager;
use super::apply::Changed;
use super::lost_ends::Stored;
use super::partition::{Partition, Shared};
use super::removing::Leftover;
use super::strays::case_collisions;
use crate::disks::{moved_logs, partition_directories};
use crate::topic_settings::TopicSettings;

/// The segment size when the simulator wants many segments.
const TINY_SEGMENT_BYTES: u64 = 4096;

/// Logs that are opened at once. Each may hold two files more open meanwhile; and what they sync, they sync together.
const LOGS_OPENED_AT_ONCE: usize = 256;
/// Logs that are closed at once, likewise: each may hold a handful of small files open, and waits for the device alone.
const LOGS_CLOSED_AT_ONCE: usize = 1_024;

/// A log that is to be opened.
struct Opening<'a> {
    directory: usize,
    id: PartitionId,
    topic: &'a str,
    settings: TopicSettings,
    stored: Stored,
    origin: Origin,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// The log may have been rolled back or repaired, so it may lack committed records.
    Disk,
    /// The partition was created after this process registered, so no earlier process has acknowledged a record of it.
    NewPartition,
}

impl<H: Host> ReplicaManager<H> {
    /// Opens the logs of all partitions that this broker is to hold and does not yet, some at once; `is_first` if they
    /// may have been here before this start. Those that are open now.
    pub(super) async fn open_new(
        self: &Arc<Self>,
        before: &Image,
        image: &Image,
        changed: &[Changed<'_>],
        is_first: bool,
    ) -> SortedSet<PartitionId> {
        let mut opening = Vec::new();
        for (topic, settings) in changed {
            for (index, state) in (0..).zip(&topic.partitions) {
                let id = PartitionId { topic: topic.id, index };
                let is_new = state.replicas.contains(&self.config.node_id)
                    && self.partition(id).is_none()
                    && !self.failed.is_damaged(id);
                let origin =
                    if is_first || before.partition(id).is_some() { Origin::Disk } else { Origin::NewPartition };
                if is_new
                    && let Some(directory) = self.directory_of(id, &topic.name, state, is_first, origin)
                    && (is_first || !self.defer_opening(id, directory))
                {
                    // Whoever registers for the first time with an identity cannot be missed by another one.
                    let is_placed = state.directories.contains_key(&self.config.node_id);
                    if is_first && !is_placed && self.directories.is_new(directory) && self.directories.have_ids() {
                        model::reached!("a start found nothing where the metadata knew of no directory");
                        self.directories.mark_missing(id);
                    }
                    self.directories.add_replica(directory);
                    let is_old = is_first || self.unopened.lock().contains(&id);
                    let is_last_copy = is_old && state.in_sync == [self.config.node_id];
                    let (topic, settings) = (&topic.name, *settings);
                    let is_in_sync = state.in_sync.contains(&self.config.node_id)
                        || image.eligible_replicas(id).contains(&self.config.node_id);
                    let is_only_replica = state.replicas.len() == 1;
                    let stored = Stored { is_untouched: is_first, is_in_sync, is_last_copy, is_only_replica };
                    opening.push(Opening { directory, id, topic, settings, stored, origin });
                }
            }
        }
        // The recovery of one log may take long at a start, when the broker leads nothing.
        let watch = (!is_first).then(|| self.stalls.watch_opening(self.host.now()));
        self.refuse_too_many(&mut opening).await;
        self.mark_directories(opening.iter().map(|one| one.directory).collect()).await;
        self.refuse_case_collisions(image, &mut opening).await;
        let opening: Vec<_> = opening.into_iter().map(|one| self.open_on_disk_thread(one)).collect();
        let mut open = SortedSet::new();
        let opened = stream::iter(opening).buffered(LOGS_OPENED_AT_ONCE);
        let note_progress = |_: &_| watch.iter().for_each(|watch| watch.note_progress(self.host.now()));
        let opened: Vec<_> = opened.inspect(note_progress).collect().await;
        for (id, directory, opened) in opened {
            if let Err(error) = &opened {
                tracing::error!(partition = %id, %error, "cannot open the log of a partition");
                self.handle_storage_error(directory, id, error);
            }
            match opened {
                Ok(partition) if self.directories.is_online(directory) => {
                    self.insert(partition);
                    self.fail_if_withholding(id);
                    self.unopened.lock().remove(&id);
                    open.insert(id);
                    continue;
                }
                // Others of the directory may have failed meanwhile, and that is the end of all of it.
                _ if !self.directories.is_online(directory) => self.mark_lost(id, self.directories.id(directory)),
                _ if self.failed.is_damaged(id) => _ = self.unopened.lock().remove(&id),
                _ => {
                    self.unopened.lock().insert(id);
                }
            }
            self.directories.remove_replica(directory);
        }
        open
    }

    /// Drops the partitions whose directory belongs to another topic, on a file system that ignores case. It checks one
    /// at a time, or two could claim the same directory.
    async fn refuse_case_collisions(&self, image: &Image, opening: &mut Vec<Opening<'_>>) {
        if opening.is_empty() {
            return;
        }
        let case_collisions = case_collisions(image);
        for one in std::mem::take(opening) {
            if !case_collisions.contains(&one.id.topic)
                || self.claim_despite_case(image, one.directory, one.id, one.topic).await
            {
                opening.push(one);
            } else {
                self.directories.remove_replica(one.directory);
                self.unopened.lock().insert(one.id);
            }
        }
    }

    /// Removes those that would exceed the open file limit: partitions already served need more files at times.
    async fn refuse_too_many(&self, opening: &mut Vec<Opening<'_>>) {
        let Some(first) = opening.first() else { return };
        let disk = self.host.disk().clone();
        let count = async move { disk.open_files() };
        let OpenFiles { limit, left } = on_disk(&self.host, self.directories.path(first.directory), count).await;
        if opening.len() <= left {
            return;
        }
        let refused = opening.split_off(left);
        let topics: SortedSet<&str> = refused.iter().map(|one| one.topic).collect();
        let topics = topics.into_iter().collect::<Vec<_>>().join(", ");
        let (partitions, why) = (refused.len(), TooManyFiles { limit });
        tracing::error!(topics, partitions, error = %why, "cannot open the logs of some partitions");
        for one in refused {
            self.directories.remove_replica(one.directory);
            self.unopened.lock().insert(one.id);
        }
    }

    pub(crate) fn has_unopened(&self) -> bool {
        !self.unopened.lock().is_empty()
    }

    /// Are there partitions that are to be opened, repaired or removed, and could not be?
    pub(crate) fn has_unfinished(&self) -> bool {
        self.has_unopened()
            || !self.leftovers.lock().is_empty()
            || self.failed.has_reset_waiting_for_space()
            || self.failed.damaged().into_iter().any(|(id, _)| self.needs_repair(&self.cluster.image(), id))
    }

    /// Opens a log on its disk's threads. That continues if this future is dropped, and a clean shutdown waits for it.
    async fn open_on_disk_thread(
        self: &Arc<Self>,
        Opening { directory, id, topic, settings, stored, origin }: Opening<'_>,
    ) -> (PartitionId, usize, Result<Partition<H>, StorageError>) {
        let (replicas, topic) = (self.clone(), topic.to_owned());
        let open = self.opening.clone().read_owned().await;
        let opened = on_disk(&self.host, self.directories.path(directory), async move {
            let _open = open;
            if buggify!(replicas.host, "a log could not be opened at once", 0.02) {
                let limit = replicas.host.disk().open_files().limit;
                return Err(StorageError::TooManyFiles {
                    file: format!("{topic}-{}", id.index),
                    reason: TooManyFiles { limit },
                });
            }
            let log = replicas.closed_log(directory, id, &topic);
            if log.disk.list(&log.path()).is_ok() {
                replicas.protect_from_truncation(&log, directory, id, stored).await?;
            }
            let partition = match replicas.open(directory, id, &topic, settings, origin).await {
                Err(StorageError::Full { .. }) => {
                    replicas.free_space[directory].mark_full();
                    replicas.open(directory, id, &topic, settings, origin).await
                }
                opened => opened,
            }?;
            replicas.check_end(partition, &log, stored).await
        });
        (id, directory, opened.await)
    }

    /// The directory of a partition, as its own.
    async fn claim(
        &self,
        log_directory: usize,
        directory: &str,
        name: &str,
        topic: TopicId,
    ) -> Result<(), StorageError> {
        let failed = |error: std::io::Error| StorageError::of(directory, &error);
        let disk = self.host.disk();
        let owner = partition_directories::owner(disk, directory).map_err(|error| match error.kind() {
            ErrorKind::InvalidData => {
                StorageError::Corrupt { file: directory.into(), position: 0, reason: error.to_string() }
            }
            // The log directory works, so only this partition is affected.
            kind if kind == ErrorKind::NotADirectory || disk.list(directory).is_ok() => {
                StorageError::of_read(directory, &error)
            }
            _ => failed(error),
        });
        match owner? {
            Some(owner) if owner == topic && partition_directories::is_claim_unverified(disk, directory) => {
                if let Err(error) = partition_directories::claim(disk, directory, topic).await {
                    tracing::warn!(
                        directory, %error, "cannot add a checksum to partition.metadata; the next start will retry"
                    );
                }
                Ok(())
            }
            Some(owner) if owner == topic || self.host.planted().has(Bug::StaleDirectory) => Ok(()),
            Some(other) => {
                model::reached!("a topic that was made again found the directory of the one before");
                let is_known =
                    |left: &Leftover| (left.directory, left.topic) == (log_directory, other) && left.name == name;
                let was_deleted = self.leftovers.lock().iter().any(is_known);
                if was_deleted {
                    self.delete_directory(log_directory, name, other).await;
                } else {
                    self.set_aside(log_directory, vec![(name.to_owned(), other)]).await.map_err(failed)?;
                }
                // If the directory is still there, claiming it would hand the old topic's records to the new one.
                if partition_directories::owner(disk, directory).map_err(failed)?.is_some() {
                    return Err(StorageError::Full { file: directory.into() });
                }
                partition_directories::claim(disk, directory, topic).await.map_err(failed)
            }
            None => partition_directories::claim(disk, directory, topic).await.map_err(failed),
        }
    }

    /// The directory that has or is to get the replica's log; none if the replica is in a failed one.
    fn directory_of(
        &self,
        id: PartitionId,
        topic: &str,
        state: &roles::controller::Partition,
        is_old: bool,
        origin: Origin,
    ) -> Option<usize> {
        if self.directories.lost(id).is_some() {
            return None;
        }
        let online = self.directories.online();
        if let [only] = online[..]
            && self.directories.offline_count() == 0
        {
            return Some(only);
        }
        let mut complete_copy = None;
        for directory in online {
            // Only a new partition is certain to have no log on a disk that cannot be searched.
            if origin == Origin::NewPartition && self.is_stalled(directory) {
                continue;
            } else if !is_old && self.defer_opening(id, directory) {
                return None;
            }
            let path = partition_directories::directory_of(self.directories.path(directory), topic, id.index);
            let owner = || partition_directories::owner(self.host.disk(), &path).ok().flatten();
            match self.host.disk().list(&path).map(|names| (owner(), moved_logs::has_marker(&names))) {
                // What a topic of this name left there that is gone has nothing to do with this one.
                Ok((Some(other), _)) if other != id.topic => {}
                Ok((_, true)) => complete_copy = Some(directory),
                Ok(_) => return Some(directory),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => self.handle_storage_error(directory, id, &StorageError::of(&path, &error)),
            }
        }
        if let Some(destination) = self.unreported_destination(id, state) {
            if let Some(directory) = self.directories.find_online(destination) {
                return Some(directory);
            } else if 0 < self.directories.offline_count() {
                self.directories.mark_lost(id, destination);
                return None;
            }
        }
        if let Some(lost) = self.directories.lost_with(state, self.config.node_id, is_old) {
            model::reached!("a start found no log where a directory was missing");
            self.directories.mark_lost(id, lost);
            return None;
        }
        let assigned = state.directories.get(&self.config.node_id).copied();
        // The disk with the log is gone, and with it the name that tells whether a move had switched to its copy. The
        // controller takes the replica for lost either way, but the copy may have the last acknowledged records.
        if complete_copy.is_some() && assigned.is_some_and(|id| self.directories.find_online(id).is_none()) {
            model::reached!("a start used the copy of a move whose source was lost");
            return complete_copy;
        }
        self.directories.choose_directory(assigned)
    }

    pub(super) async fn open(
        &self,
        directory_number: usize,
        id: PartitionId,
        topic: &str,
        settings: TopicSettings,
        origin: Origin,
    ) -> Result<Partition<H>, StorageError> {
        let directory = partition_directories::directory_of(self.directories.path(directory_number), topic, id.index);
        self.claim(directory_number, &directory, &format!("{topic}-{}", id.index), id.topic).await?;
        let failed = |error| StorageError::of(&directory, &error);
        let names = self.host.disk().list(&directory).map_err(failed)?;
        if storage::is_reset_pending(&names) {
            // It may be a damaged log whose segments were not set aside yet.
            self.closed_log(directory_number, id, topic)
                .save_segments("was being reset when the broker stopped")
                .await?;
        }
        if moved_logs::has_marker(&names) {
            model::reached!("a start completed a move between log directories");
            moved_logs::unmark(self.host.disk(), &directory).await.map_err(failed)?;
        }
        let planted = self.host.planted();
        // A size that the simulator makes tiny stays so until a setting changes.
        let is_small = buggify!(self.host, "segments were made tiny");
        let segment_bytes = if is_small { TINY_SEGMENT_BYTES } else { settings.log.segment_bytes };
        let are_many = buggify!(self.host, "checkpoints were taken often");
        let checkpoint_bytes = if are_many { TINY_SEGMENT_BYTES } else { settings.log.checkpoint_bytes };
        let are_sent = buggify!(self.host, "records were sent from their files, however few");
        let sent_bytes_min = if are_sent { 1 } else { settings.log.sent_bytes_min };
        let config = LogConfig { segment_bytes, checkpoint_bytes, sent_bytes_min, planted, ..settings.log };
        let (mut log, recovery) = Log::open(self.host.disk(), &directory, config).await?;
        log.mark_recovered();
        log.keep_in(self.recent.clone());
        if let Some(to) = recovery.begun_anew {
            self.host.witness(Event::LogBegunAnew { partition: id, to });
            let settled = log.begin_settling().run().await?;
            log.settled(settled);
        }
        self.host.witness(Event::Recovered {
            partition: id,
            log_start: log.start(),
            log_end: log.end(),
            cut_bytes: recovery.cut_bytes,
        });
        if buggify!(self.host, "indexes were compared with their segments", 0.5)
            && let Ok(are_equal) = log.indexes_equal_a_scan()
        {
            self.host.witness(Event::IndexesCompared { partition: id, are_equal });
        }
        let mut replica = Replica::new(id, self.config.node_id, self.config.replica_lag_time_max, planted, log.start());
        if origin == Origin::Disk {
            replica.distrust_log();
            replica.set_unclean_handover(self.config.added().has_unclean_handover);
            super::high_watermarks::load(self);
            let checkpointed = self.high_watermarks.checkpointed(directory_number, id, &log).filter(|_| {
                !model::planted!(planted, "high-watermark-restarts-at-zero",
                    missing: "A restarted leader starts from the high watermark in its checkpoint.",
                    had: "Trial's broker", breaks: "below min.insync.replicas, consumers see an empty partition")
            });
            replica.set_checkpointed(checkpointed.unwrap_or_default());
        }
        let shared = Shared {
            host: self.host.clone(),
            flush_policy: self.config.flush_policy,
            background: self.background.clone(),
            counters: self.counters.clone(),
            internal_topic: self.internal_topics.iter().copied().find(|internal| *internal == topic),
            store: self.store.clone(),
        };
        Ok(Partition::new(id, self.place(directory_number), shared, settings, replica, log))
    }

    /// Syncs every log for the last time, and writes the clean shutdown marker to each directory whose logs all
    /// succeeded. Only connection tasks still run, and they find the logs closed.
    pub(crate) async fn close(&self, metadata_is_safe: bool) {
        let _nobody_opens = self.opening.write().await;
        let closing = self.partitions().into_iter().map(|partition| async move {
            let closed = partition.close().await;
            if let Err(error) = &closed {
                tracing::error!(partition = %partition.id, %error, "cannot sync the log at shutdown");
            }
            (partition.directory(), closed.is_ok())
        });
        let closed: Vec<(usize, bool)> = stream::iter(closing).buffer_unordered(LOGS_CLOSED_AT_ONCE).collect().await;
        // A broker that never registered has opened no log, so everything is as the previous process left it.
        let Some(epoch) = self.cluster.broker_epoch.lock().or(self.cluster.clean_shutdown_epoch) else { return };
        // A log that was not opened since a crash may still end in a torn write.
        let has_opened_all = Offset::ZERO < *self.cluster.partitions_end.lock() && !self.has_unopened();
        if self.cluster.clean_shutdown_epoch.is_none() && !has_opened_all {
            return;
        }
        for directory in self.directories.online() {
            let path = self.directories.path(directory);
            let is_clean = closed.iter().all(|&(of, is_safe)| of != directory || is_safe)
                && (metadata_is_safe || path != self.config.metadata_directory())
                && self.clear_journal(directory).await;
            if is_clean && let Err(error) = clean_shutdown::leave(self.host.disk(), path, epoch).await {
                tracing::warn!(
                    directory = path,
                    %error,
                    "cannot write the clean shutdown marker; the next start will take longer"
                );
            }
        }
    }
}
