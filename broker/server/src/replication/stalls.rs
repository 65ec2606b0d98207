//! Log directories whose disk does not respond, as during `fsfreeze`, or does not finish a sync.
//!
//! A call to such a disk blocks its task, which may hold a partition's lock. So tasks that write to logs exist once for
//! each directory, and those that serve several directories skip the stalled ones. Requests are refused, or their
//! retries would block ever more threads. The directory stays online.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use config::FlushPolicy;
use host::{Disk, Host};
use model::sorted::SortedSet;
use model::{PartitionId, Time, TopicId};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::ReplicaManager;
use super::partition::Partition;

#[derive(Default)]
pub(super) struct Stalls {
    /// The directories that were stalled when that was last checked.
    reported: Mutex<SortedSet<usize>>,
    /// The same for [`ReplicaManager::is_hung`].
    hung: Mutex<SortedSet<usize>>,
    /// The topics that have outdated or unopened partitions, each with the directory that those wait for.
    outdated: Mutex<SortedSet<(TopicId, usize)>>,
    /// The directory of each removal that continues in the background.
    removals: Mutex<Vec<usize>>,
    /// Notified on each tick at which a directory is stalled.
    detected: Notify,
    /// When a heartbeat response last said that the broker is not fenced.
    confirmed_at: Mutex<Option<Time>>,
    /// See [`ReplicaManager::has_stale_metadata`].
    has_stale_metadata: AtomicBool,
    /// While new logs are opened: when that began, or when the last one was opened.
    opened_at: Mutex<Option<Time>>,
}

/// Held while new logs are opened.
pub(super) struct OpeningWatch<'a>(&'a Stalls);

impl OpeningWatch<'_> {
    pub(super) fn note_progress(&self, now: Time) {
        *self.0.opened_at.lock() = Some(now);
    }
}

impl Drop for OpeningWatch<'_> {
    fn drop(&mut self) {
        *self.0.opened_at.lock() = None;
    }
}

impl Stalls {
    pub(super) fn watch_opening(&self, now: Time) -> OpeningWatch<'_> {
        let watch = OpeningWatch(self);
        watch.note_progress(now);
        watch
    }

    pub(super) fn take_outdated(&self) -> impl Iterator<Item = TopicId> + use<> {
        std::mem::take(&mut *self.outdated.lock()).into_iter().map(|(topic, _)| topic)
    }
}

impl<H: Host> ReplicaManager<H> {
    pub(crate) fn is_stalled(&self, directory: usize) -> bool {
        self.host.disk().is_stalled(self.directories.path(directory))
            && !model::planted!(self.host.planted(), "stall-spreads",
                missing: "Tasks that serve several log directories skip one whose disk is stalled.",
                had: "Trial's broker", breaks: "the partitions of healthy disks stop too")
    }

    /// True if one call to the disk, which may be a sync, has taken `log.dir.stall.timeout.ms`.
    pub(super) fn is_hung(&self, directory: usize) -> bool {
        self.config.added().stall_timeout <= self.host.disk().longest_wait(self.directories.path(directory))
    }

    pub(crate) fn is_stalled_or_hung(&self, directory: usize) -> bool {
        self.is_stalled(directory) || self.is_hung(directory)
    }

    pub(crate) fn stalled_count(&self) -> usize {
        self.directories.online().into_iter().filter(|&directory| self.is_stalled_or_hung(directory)).count()
    }

    /// True if the broker can acknowledge no write.
    pub(crate) fn are_all_hung(&self) -> bool {
        self.config.flush_policy == FlushPolicy::Commit
            && (1..=self.stalled_count()).contains(&self.directories.online().len())
    }

    /// Has a replica leave its in-sync set while its own sync waits for a hung disk. A long sync of other files alone
    /// does not keep it from committing.
    pub(super) fn check_sync(&self, partition: &Partition<H>) {
        let is_late = |began| self.config.added().stall_timeout / 2 <= self.host.now().since(began);
        let gives_way = partition.gives_way.load(Ordering::Relaxed);
        let is_hung = (gives_way || partition.awaited_sync_began().is_some_and(is_late))
            && self.is_hung(partition.directory())
            && !model::planted!(self.host.planted(), "hung-sync-keeps-leading",
                missing: "A replica whose sync does not end leaves the in-sync set.",
                had: "Trial's broker", breaks: "a leader on a hung disk acknowledges nothing, beside healthy replicas");
        if is_hung || gives_way {
            self.set_hung(partition, is_hung);
        }
    }

    /// The same for the replicas whose locks cannot be taken, because a stalled call may hold them.
    pub(super) fn give_way_on_frozen_disks(&self) {
        let frozen = self.directories.online().into_iter().filter(|&one| self.is_stalled(one) && self.is_hung(one));
        frozen.flat_map(|directory| self.partitions_in(directory)).for_each(|one| self.set_hung(&one, true));
    }

    /// True if the broker can serve no partition.
    pub(crate) fn are_all_stalled(&self) -> bool {
        let online = self.directories.online();
        !online.is_empty() && online.into_iter().all(|directory| self.is_stalled(directory))
    }

    /// True if new metadata has waited for `log.dir.stall.timeout.ms`: for a sync of its log, or for a partition's
    /// log to be created. The only broker goes on, because no other can take over.
    pub(crate) fn is_metadata_held_up(&self) -> bool {
        let waits = [*self.stalls.opened_at.lock(), *self.cluster.metadata.sync_began.lock()];
        waits.into_iter().flatten().any(|since| self.config.added().stall_timeout <= self.host.now().since(since))
            && 1 < self.cluster.image().brokers.len()
    }

    /// True if a disk holds up the metadata and the broker's session may have expired. Other brokers may lead its
    /// partitions by now, and it cannot learn that.
    pub(crate) fn has_stale_metadata(&self) -> bool {
        self.stalls.has_stale_metadata.load(Ordering::Relaxed)
    }

    pub(crate) fn confirm_session(&self) {
        *self.stalls.confirmed_at.lock() = Some(self.host.now());
    }

    /// True if requests for the partition must be refused.
    pub(super) fn is_suspended(&self, partition: &Partition<H>) -> bool {
        self.is_stalled(partition.directory())
            || partition.is_outdated.load(Ordering::Acquire)
            || self.has_stale_metadata()
    }

    /// True if this broker has the replica, and its disk is stalled.
    pub(crate) fn is_replica_stalled(&self, id: PartitionId) -> bool {
        self.partition(id).is_some_and(|partition| self.is_stalled(partition.directory()))
    }

    /// False if a call of `partition` would wait for a stalled disk. At the start of a stall, this waits to find out.
    pub(crate) fn is_responsive(&self, partition: &Partition<H>) -> bool {
        let is_stalled = || self.is_stalled(partition.directory());
        let is_responsive = !is_stalled() && partition.wait_until_unlocked(is_stalled);
        if !is_responsive {
            partition.was_stalled.store(true, Ordering::Relaxed);
        }
        is_responsive
    }

    pub(crate) fn responsive_partitions(&self) -> impl Iterator<Item = Arc<Partition<H>>> {
        self.partitions().into_iter().filter(|partition| self.is_responsive(partition))
    }

    /// True if the partition cannot take new metadata now. It is then applied again after the stall.
    pub(super) fn defer_metadata(&self, partition: &Partition<H>) -> bool {
        if self.is_responsive(partition) {
            return false;
        }
        model::reached!("metadata waited for a stalled disk");
        partition.is_outdated.store(true, Ordering::Release);
        self.stalls.outdated.lock().insert((partition.id.topic, partition.directory()));
        true
    }

    /// True if a new replica is opened only after the stall. It cannot go elsewhere: the controller has chosen its
    /// directory, and would not know of it if another disk were lost.
    pub(super) fn defer_opening(&self, id: PartitionId, directory: usize) -> bool {
        // A removal renames a directory whose name the new replica may have.
        if !self.is_stalled(directory) && !self.stalls.removals.lock().contains(&directory) {
            return false;
        }
        model::reached!("a new replica waited for a stalled disk");
        self.unopened.lock().insert(id);
        self.stalls.outdated.lock().insert((id.topic, directory));
        true
    }

    /// Runs the removal of a replica to its end, or until `directory` stalls. Then it continues in the background.
    pub(super) async fn await_removal(
        self: &Arc<Self>,
        directory: usize,
        removal: impl Future<Output = ()> + Send + 'static,
    ) {
        let mut removal = Box::pin(removal);
        while !self.is_stalled(directory) {
            tokio::select! {
                biased;
                () = &mut removal => return,
                () = self.stalls.detected.notified() => {}
            }
        }
        self.defer_removal(directory, removal).await;
    }

    /// Leaves the removal of a replica to the threads of its stalled disk, so that later metadata does not wait for it.
    pub(super) async fn defer_removal(
        self: &Arc<Self>,
        directory: usize,
        removal: impl Future<Output = ()> + Send + 'static,
    ) {
        model::reached!("the removal of a replica waited for a stalled disk");
        // The log is not closed, so a clean shutdown must wait until it is gone.
        let (replicas, no_shutdown) = (self.clone(), self.opening.clone().read_owned().await);
        self.stalls.removals.lock().push(directory);
        self.host.spawn_on_disk(self.directories.path(directory), async move {
            removal.await;
            let mut removals = replicas.stalls.removals.lock();
            if let Some(at) = removals.iter().rposition(|one| *one == directory) {
                removals.swap_remove(at);
            }
            drop(no_shutdown);
        });
    }

    /// Logs the start and the end of stalls, and has deferred metadata applied.
    pub(super) fn report_stalls(&self) {
        self.check_metadata_disk();
        let mut reported = self.stalls.reported.lock();
        for number in 0..self.config.log_directories.len() {
            let (directory, is_stalled) = (self.directories.path(number), self.is_stalled(number));
            if is_stalled && reported.insert(number) {
                model::reached!("a log directory was stalled");
                tracing::warn!(
                    directory,
                    "the disk does not respond; refusing requests for its partitions until it does"
                );
            } else if !is_stalled && reported.remove(&number) {
                tracing::info!(directory, "the disk responds again");
            }
        }
        self.report_hung_disks();
        if !reported.is_empty() {
            self.stalls.detected.notify_waiters();
        }
        if self.stalls.outdated.lock().iter().any(|(_, directory)| !reported.contains(directory)) {
            self.failed.needs_repair.notify_one();
        }
    }

    fn report_hung_disks(&self) {
        let mut hung = self.stalls.hung.lock();
        for number in self.directories.online() {
            let (directory, is_hung) = (self.directories.path(number), self.is_hung(number));
            if is_hung && hung.insert(number) {
                tracing::error!(
                    directory,
                    "a call to the disk has not returned for {:?}; the replicas that wait for it leave their in-sync \
                     sets until it does. Check the disk",
                    self.config.added().stall_timeout
                );
            } else if !is_hung && hung.remove(&number) {
                tracing::info!(directory, "the call to the disk has returned; its replicas fetch again");
            }
        }
    }

    fn check_metadata_disk(&self) {
        let directory = self.config.metadata_directory();
        let has_expired = |at: Time| at + self.config.broker_session_timeout <= self.host.now();
        let is_stale = (self.host.disk().is_stalled(directory) || self.is_metadata_held_up())
            && self.stalls.confirmed_at.lock().is_some_and(has_expired)
            && 1 < self.cluster.image().brokers.len();
        let was_stale = self.stalls.has_stale_metadata.swap(is_stale, Ordering::Relaxed);
        if is_stale && !was_stale {
            model::reached!("a broker lost its session while its metadata disk was stalled");
            tracing::warn!(
                directory,
                "new metadata waits for a disk that does not respond, and this broker may be fenced; refusing requests \
                 for all partitions until it does"
            );
        }
    }
}
