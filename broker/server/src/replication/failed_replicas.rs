//! Replicas that have failed while their broker keeps running. They leave the in-sync set, so that other replicas lead
//! and producers do not wait for them.
//!
//! ```text
//!                                  ┌─ its damaged batches are copied from other replicas ──────────────┐
//!  damaged log ─┐                  ├─ out of the in-sync set, in a new leader epoch ── log is reset ───┤
//!               ├─ stops fetching ─┤                                                                   ├─ follows
//!  full disk ───┤                  ├─ out of the in-sync set ───────────────────────── space is freed ─┤
//!  hung sync ───┘                  └─ out of the in-sync set ───────────────────────── the sync ends ──┘
//! ```
//! A replica removes itself from the set with AlterPartition, even if it is the leader; another replica then leads. It
//! resets a damaged log only once the metadata shows it out of the set in a leader epoch in which it never fetched: its
//! earlier fetches are void by then, and cannot bring it back in. The last in-sync replica makes way for an eligible
//! one. If there is none it stays, and serves as much of its log as can be read and written, or repairs it
//! (`last_copies`). So does every replica while the controller runs a release that does not support this request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use host::Host;
use model::sorted::SortedMap;
use model::{BrokerId, Bug, Event, LeaderEpoch, PartitionId, Time};
use parking_lot::Mutex;
use protocol::messages::AlterPartitionResponse;
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{self, Image, Topic};
use roles::replica::InSyncProposal;
use storage::StorageError;
use storage::holes::Hole;
use tokio::sync::{Notify, watch};

use super::ReplicaManager;
use super::isr_updates::{self, ALTER_PARTITION_VERSION};
use super::opening::Origin;
use super::partition::{Partition, PartitionError};
use crate::disks::partition_directories;
use crate::topic_settings::TopicSettings;

/// How long to wait after a request before the next: the metadata comes meanwhile that shows what was taken.
const BACKOFF: Duration = Duration::from_millis(200);
/// The same, if the controller's release does not let a replica remove itself.
const REFUSED_BACKOFF: Duration = Duration::from_secs(10);
/// How long a replica on a full disk stays in the in-sync set: retention may free space.
const DISK_FULL_TIMEOUT: Duration = Duration::from_secs(2);

/// The replicas of one broker that cannot do their part.
pub(crate) struct FailedReplicas {
    known: Mutex<SortedMap<PartitionId, FailedReplica>>,
    /// Wakes [`leave_in_sync_sets`] when a replica fails.
    failures: watch::Sender<()>,
    /// Wakes the task that applies metadata, which also repairs logs.
    pub(crate) needs_repair: Notify,
    last_serial: AtomicU64,
}

struct FailedReplica {
    /// The index of its log directory.
    directory: usize,
    cause: Cause,
    /// The error with which the damage was found.
    error: Option<StorageError>,
    /// The serial of the current [`Search`]. None while the log is being reset or repaired.
    search: Option<u64>,
    was_searched: bool,
    /// The last search began when every follower had fetched up to a damaged batch.
    has_asked_all_followers: bool,
    /// What the search has found for a log that is not open, and whether that is all that the log lacks.
    copies: Option<(Vec<Hole>, bool)>,
    /// The leader of this epoch has responded since the search, and has a log.
    leader_responded_in: Option<LeaderEpoch>,
    repair_not_before: Option<Time>,
    /// Its disk cannot hold a new copy beside the damaged one.
    waits_for_space: bool,
}

/// The search for copies of the damaged batches of one log (`batch_repair`). It counts only while it is current.
pub(super) struct Search {
    pub(super) id: PartitionId,
    pub(super) serial: u64,
    pub(super) directory: usize,
    pub(super) error: Option<StorageError>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// It may have fetched in leader epochs up to this one, and in none after it.
    Damaged { fetched_in: LeaderEpoch },
    /// See `incomplete_logs`. Its log is not open.
    Incomplete { is_reported: bool },
    /// A write failed because the disk is full.
    Full { since: Time },
    /// See `stalls`.
    HungSync,
}

impl FailedReplica {
    fn new(directory: usize, cause: Cause) -> FailedReplica {
        let (error, search, was_searched, copies, leader_responded_in, repair_not_before, waits_for_space) =
            Default::default();
        FailedReplica {
            directory,
            cause,
            error,
            search,
            was_searched,
            has_asked_all_followers: false,
            copies,
            leader_responded_in,
            repair_not_before,
            waits_for_space,
        }
    }
}

impl Cause {
    fn is_damage(self) -> bool {
        matches!(self, Cause::Damaged { .. } | Cause::Incomplete { .. })
    }

    /// True if the log is damaged, the replica is certainly out of the in-sync set, and another replica has the
    /// records.
    fn may_reset(self, own: BrokerId, state: &controller::Partition, eligible: &[BrokerId]) -> bool {
        let Cause::Damaged { fetched_in } = self else { return false };
        let is_led_by_another = state.leader.is_some_and(|leader| leader != own);
        is_led_by_another
            && !state.in_sync.contains(&own)
            && !eligible.contains(&own)
            && fetched_in < state.leader_epoch
    }

    /// True if the controller must be asked to remove the replica from the in-sync set.
    fn must_leave(self, own: BrokerId, state: &controller::Partition, eligible: &[BrokerId], now: Time) -> bool {
        match self {
            Cause::Damaged { .. } => !self.may_reset(own, state, eligible),
            Cause::Incomplete { .. } => false,
            Cause::Full { since } => state.in_sync.contains(&own) && DISK_FULL_TIMEOUT <= now.since(since),
            Cause::HungSync => state.in_sync.contains(&own),
        }
    }
}

impl Default for FailedReplicas {
    fn default() -> FailedReplicas {
        FailedReplicas {
            known: Mutex::default(),
            failures: watch::Sender::new(()),
            needs_repair: Notify::new(),
            last_serial: AtomicU64::new(0),
        }
    }
}

impl FailedReplicas {
    /// How many logs are damaged.
    pub(crate) fn damaged_count(&self) -> usize {
        self.known.lock().values().filter(|failed| failed.cause.is_damage()).count()
    }

    pub(crate) fn is_damaged(&self, id: PartitionId) -> bool {
        self.known.lock().get(&id).is_some_and(|failed| failed.cause.is_damage())
    }

    /// The logs with known damage, each with its log directory.
    pub(super) fn damaged(&self) -> Vec<(PartitionId, usize)> {
        let known = self.known.lock();
        let damaged = known.iter().filter(|(_, failed)| matches!(failed.cause, Cause::Damaged { .. }));
        damaged.map(|(&id, failed)| (id, failed.directory)).collect()
    }

    /// True if its bytes were read and are wrong, as opposed to a read error.
    pub(super) fn is_corrupt(&self, id: PartitionId) -> bool {
        let is_corrupt = |error: &StorageError| !matches!(error, StorageError::Unreadable { .. });
        self.known.lock().get(&id).is_some_and(|failed| failed.error.as_ref().is_some_and(is_corrupt))
    }

    /// Changes when a replica fails, or needs a new search.
    pub(super) fn subscribe(&self) -> watch::Receiver<()> {
        self.failures.subscribe()
    }

    pub(super) fn searches(&self) -> Vec<Search> {
        let search = |(&id, failed): (&PartitionId, &FailedReplica)| {
            Some(Search { id, serial: failed.search?, directory: failed.directory, error: failed.error.clone() })
        };
        self.known.lock().iter().filter_map(search).collect()
    }

    pub(super) fn is_current(&self, search: &Search) -> bool {
        self.known.lock().get(&search.id).is_some_and(|failed| failed.search == Some(search.serial))
    }

    /// The search has not left an open log without damage. `is_all` if `copies` are all that a closed log lacks.
    pub(super) fn searched(&self, search: &Search, copies: Vec<Hole>, is_all: bool) {
        self.update(search, |failed| {
            (failed.was_searched, failed.copies) = (true, (!copies.is_empty()).then_some((copies, is_all)));
        });
    }

    pub(super) fn asked_all_followers(&self, search: &Search, has_asked: bool) {
        self.update(search, |failed| failed.has_asked_all_followers = has_asked);
    }

    pub(super) fn has_asked_all_followers(&self, id: PartitionId) -> bool {
        self.known.lock().get(&id).is_some_and(|failed| failed.has_asked_all_followers)
    }

    pub(super) fn leader_responded(&self, search: &Search, epoch: LeaderEpoch) {
        self.update(search, |failed| failed.leader_responded_in = Some(epoch));
    }

    fn update(&self, search: &Search, change: impl FnOnce(&mut FailedReplica)) {
        if let Some(failed) = self.known.lock().get_mut(&search.id).filter(|one| one.search == Some(search.serial)) {
            change(failed);
            self.needs_repair.notify_one();
        }
    }

    pub(super) fn was_searched(&self, id: PartitionId) -> bool {
        self.known.lock().get(&id).is_some_and(|failed| failed.was_searched && failed.copies.is_none())
    }

    /// Ends the search, because the caller changes the files of the log. A log that has lost its end would look whole
    /// afterwards, although it may be shorter than before. So it waits while it could be elected over another replica.
    pub(super) fn take_copies(&self, own: BrokerId, image: &Image, id: PartitionId) -> Option<(Vec<Hole>, bool)> {
        let (state, eligible, mut known) = (image.partition(id)?, image.eligible_replicas(id), self.known.lock());
        let failed = known.get_mut(&id)?;
        let may_be_shorter =
            failed.cause.may_reset(own, state, eligible) || state.in_sync == [own] && eligible.is_empty();
        if failed.copies.as_ref()?.0.iter().any(Hole::is_at_log_end) && !may_be_shorter {
            return None;
        }
        failed.search = None;
        failed.copies.take()
    }

    /// The same. False if the search has repaired the log meanwhile, or has found copies.
    pub(super) fn end_search(&self, id: PartitionId) -> bool {
        let mut known = self.known.lock();
        let failed = known.get_mut(&id).filter(|failed| failed.was_searched && failed.copies.is_none());
        failed.map(|failed| failed.search = None).is_some()
    }

    /// Begins a new search, if the log is still damaged.
    pub(super) fn restart_search(&self, id: PartitionId) {
        if let Some(failed) = self.known.lock().get_mut(&id).filter(|one| matches!(one.cause, Cause::Damaged { .. })) {
            (failed.was_searched, failed.copies, failed.leader_responded_in) = (false, None, None);
            failed.search = Some(self.last_serial.fetch_add(1, Ordering::Relaxed));
            self.failures.send_replace(());
        }
    }

    pub(super) fn is_due(&self, id: PartitionId, now: Time) -> bool {
        self.known.lock().get(&id).is_some_and(|failed| failed.repair_not_before <= Some(now))
    }

    pub(super) fn postpone(&self, id: PartitionId, until: Time) {
        self.known.lock().entry(id).and_modify(|failed| failed.repair_not_before = Some(until));
    }

    pub(super) fn has_reset_waiting_for_space(&self) -> bool {
        self.known.lock().values().any(|failed| failed.waits_for_space)
    }

    /// True if it was not waiting yet.
    fn wait_for_space(&self, id: PartitionId) -> bool {
        self.known.lock().get_mut(&id).is_some_and(|failed| !std::mem::replace(&mut failed.waits_for_space, true))
    }

    pub(super) fn add_incomplete(&self, id: PartitionId, directory: usize) {
        self.add(id, directory, Cause::Incomplete { is_reported: false });
    }

    pub(super) fn set_reported(&self, id: PartitionId) {
        self.known.lock().entry(id).and_modify(|failed| failed.cause = Cause::Incomplete { is_reported: true });
    }

    /// The incomplete logs, each with its log directory and whether the controller knows of it.
    pub(super) fn incomplete(&self) -> Vec<(PartitionId, usize, bool)> {
        let known = self.known.lock();
        let incomplete = known.iter().filter_map(|(&id, failed)| match failed.cause {
            Cause::Incomplete { is_reported } => Some((id, failed.directory, is_reported)),
            Cause::Damaged { .. } | Cause::Full { .. } | Cause::HungSync => None,
        });
        incomplete.collect()
    }

    /// The incomplete logs that the controller would still elect.
    pub(crate) fn unreported(&self) -> Vec<PartitionId> {
        self.incomplete().into_iter().filter(|(_, _, is_reported)| !is_reported).map(|(id, ..)| id).collect()
    }

    fn has_full(&self) -> bool {
        self.known.lock().values().any(|failed| matches!(failed.cause, Cause::Full { .. }))
    }

    /// Forgets a replica that was removed or reset. Returns its log directory if it had failed.
    pub(crate) fn forget(&self, id: PartitionId) -> Option<usize> {
        self.known.lock().remove(&id).map(|failed| failed.directory)
    }

    /// Forgets the replicas of a failed log directory, and returns them.
    pub(crate) fn forget_in(&self, directory: usize) -> Vec<PartitionId> {
        let mut known = self.known.lock();
        known.extract_if(.., |_, failed| failed.directory == directory).map(|(id, _)| id).collect()
    }

    fn add(&self, id: PartitionId, directory: usize, cause: Cause) {
        self.known.lock().insert(id, FailedReplica::new(directory, cause));
        self.failures.send_replace(());
    }

    /// For each failed replica that must leave its in-sync set, the set without it.
    fn leaving(&self, own: BrokerId, image: &Image, now: Time) -> BTreeMap<PartitionId, InSyncProposal> {
        let known = self.known.lock();
        let leaving = known.iter().filter_map(|(&id, failed)| {
            let state = image.partition(id).filter(|state| state.replicas.contains(&own))?;
            let others: Vec<_> =
                state.in_sync.iter().filter(|&&member| member != own).map(|&member| (member, None)).collect();
            let eligible = image.eligible_replicas(id);
            let has_successor = !others.is_empty() || failed.cause.is_damage() && !eligible.is_empty();
            (has_successor && failed.cause.must_leave(own, state, eligible, now)).then_some((
                id,
                InSyncProposal {
                    leader_epoch: state.leader_epoch,
                    partition_epoch: state.partition_epoch,
                    in_sync: others,
                },
            ))
        });
        leaving.collect()
    }

    /// The damaged logs that may be reset, each with its log directory.
    fn resettable(&self, own: BrokerId, image: &Image) -> Vec<(PartitionId, usize)> {
        let known = self.known.lock();
        let may_reset = |id, failed: &FailedReplica| {
            let state = image.partition(id).filter(|state| failed.leader_responded_in == Some(state.leader_epoch));
            state.is_some_and(|state| failed.cause.may_reset(own, state, image.eligible_replicas(id)))
        };
        let resettable = known.iter().filter(|(id, failed)| may_reset(**id, failed));
        resettable.map(|(&id, failed)| (id, failed.directory)).collect()
    }
}

/// Has this broker's replicas that cannot do their part leave their in-sync sets, for as long as the node lives.
pub(crate) async fn leave_in_sync_sets<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let mut applied = replicas.cluster.applied.subscribe();
    let mut failures = replicas.failed.failures.subscribe();
    loop {
        applied.mark_unchanged();
        failures.mark_unchanged();
        let mut leaving =
            replicas.failed.leaving(replicas.config.node_id, &replicas.cluster.image(), replicas.host.now());
        if replicas.host.planted().has(Bug::FullDiskKeepsLeading) {
            leaving.retain(|id, _| replicas.failed.is_damaged(*id));
        }
        let waiting = leaving.extract_if(.., |id, rest| rest.in_sync.is_empty() && replicas.awaits_successor(*id));
        let is_waiting = 0 < waiting.count();
        if leaving.is_empty() {
            tokio::select! {
                biased;
                changed = failures.changed() => if changed.is_err() { return },
                changed = applied.changed() => if changed.is_err() { return },
                () = replicas.host.sleep(BACKOFF), if is_waiting => {}
                () = replicas.host.sleep(DISK_FULL_TIMEOUT), if replicas.failed.has_full() => {}
            }
            continue;
        }
        let backoff = match replicas
            .cluster
            .controller
            .call(ALTER_PARTITION_VERSION, &isr_updates::request(&replicas, &leaving))
            .await
        {
            Ok(response) if response.error_code == NO_ERROR && is_unsupported(&response) => REFUSED_BACKOFF,
            Ok(response) if response.error_code == NO_ERROR => BACKOFF,
            Ok(response) => {
                let error = ErrorCode::try_from_code(response.error_code);
                tracing::debug!(?error, "the controller refused to remove failed replicas from their in-sync sets");
                replicas.cluster.controller.disconnect().await;
                BACKOFF
            }
            Err(error) => {
                tracing::debug!(%error, "cannot remove failed replicas from their in-sync sets; will retry");
                BACKOFF
            }
        };
        replicas.host.sleep(backoff).await;
    }
}

/// A controller of an earlier release rejects an in-sync set without the sender as invalid.
fn is_unsupported(response: &AlterPartitionResponse) -> bool {
    let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.error_code == ErrorCode::InvalidRequest.code())
}

impl<H: Host> ReplicaManager<H> {
    /// Handles a log in `directory` that does not return what was written to it.
    pub(crate) fn on_log_damaged(&self, directory: usize, id: PartitionId, error: &StorageError) {
        tracing::error!(
            partition = %id,
            %error,
            "the log is damaged and will be restored from another replica; if this is the last in-sync replica, it \
             keeps serving the intact records"
        );
        let fetched_in = self.partition(id).map_or(LeaderEpoch::NONE, |partition| partition.pause_fetching());
        self.failed.add(id, directory, Cause::Damaged { fetched_in });
        self.failed.known.lock().entry(id).and_modify(|failed| failed.error = Some(error.clone()));
        self.failed.restart_search(id);
    }

    /// True while the last in-sync replica keeps leading after a read error, because no eligible replica has fetched
    /// since. The error may pass, whereas those replicas may have lost their disks since they were last heard from.
    fn awaits_successor(&self, id: PartitionId) -> bool {
        let image = self.cluster.image();
        let leads = image.partition(id).is_some_and(|state| state.leader == Some(self.config.node_id));
        let Some(open) = self.partition(id).filter(|_| leads && !self.failed.is_corrupt(id)) else { return false };
        !open.watch_fetches().iter().any(|follower| image.eligible_replicas(id).contains(follower))
    }

    pub(super) fn schedule_repair(&self, id: PartitionId) {
        if self.failed.is_due(id, self.host.now()) && self.needs_repair(&self.cluster.image(), id) {
            self.failed.needs_repair.notify_one();
        }
    }

    /// For `broker doctor`.
    pub(crate) fn damaged_logs(&self) -> Vec<String> {
        let image = self.cluster.image();
        let name = |(id, _): (PartitionId, usize)| Some(format!("{}/{}", image.topics.get(&id.topic)?.name, id.index));
        self.failed.damaged().into_iter().filter_map(name).collect()
    }

    /// Handles a write to `directory` that failed because the disk is full.
    pub(crate) fn on_disk_full(&self, directory: usize, id: PartitionId) {
        self.free_space[directory].mark_full();
        let Some(partition) = self.partition(id) else { return };
        {
            // Under the lock: `on_space_freed` must find the replica here, or it would stay paused for ever.
            let mut known = self.failed.known.lock();
            if known.contains_key(&id) {
                return;
            }
            if !self.host.planted().has(Bug::FullDiskKeepsLeading) {
                partition.pause_fetching();
            }
            known.insert(id, FailedReplica::new(directory, Cause::Full { since: self.host.now() }));
        }
        self.host.witness(Event::NoRoom { partition: id });
        self.failed.failures.send_replace(());
    }

    /// The directory's disk is no longer full: its replicas fetch again, and may rejoin the in-sync set and lead.
    pub(crate) fn on_space_freed(&self, directory: usize) {
        let back: Vec<PartitionId> = {
            let mut known = self.failed.known.lock();
            let is_back = |failed: &mut FailedReplica| {
                failed.directory == directory && matches!(failed.cause, Cause::Full { .. })
            };
            let back: Vec<PartitionId> = known.extract_if(.., |_, failed| is_back(failed)).map(|(id, _)| id).collect();
            for partition in back.iter().filter_map(|id| self.partition(*id)) {
                partition.resume_fetching();
            }
            back
        };
        back.into_iter().for_each(|partition| self.host.witness(Event::RoomAgain { partition }));
    }

    /// Has a replica leave its in-sync set while its disk hangs, and lets it fetch again afterwards. It does not take
    /// the partition's lock.
    pub(super) fn set_hung(&self, partition: &Partition<H>, is_hung: bool) {
        let mut known = self.failed.known.lock();
        partition.gives_way.store(is_hung, Ordering::Relaxed);
        match known.get(&partition.id).map(|failed| failed.cause) {
            None if is_hung => {
                model::reached!("a replica gave way because its sync hung");
                known.insert(partition.id, FailedReplica::new(partition.directory(), Cause::HungSync));
                self.failed.failures.send_replace(());
            }
            Some(Cause::HungSync) if !is_hung => _ = known.remove(&partition.id),
            _ => {}
        }
    }

    /// The search has filled all holes of an open log.
    pub(super) fn on_log_repaired(&self, search: &Search) {
        let mut known = self.failed.known.lock();
        if known.get(&search.id).is_some_and(|failed| failed.search == Some(search.serial))
            && self.partition(search.id).is_some_and(|partition| partition.on_repaired())
        {
            known.remove(&search.id);
        } else {
            drop(known);
            self.failed.searched(search, Vec::new(), false);
        }
    }

    /// The replica has moved to another log directory, so the space of its former one no longer concerns it.
    pub(super) fn on_moved(&self, partition: &Partition<H>) {
        let mut known = self.failed.known.lock();
        let Some(failed) = known.get_mut(&partition.id) else { return };
        failed.directory = partition.directory();
        if !failed.cause.is_damage() {
            model::reached!("a replica moved away from a full disk");
            known.remove(&partition.id);
            partition.gives_way.store(false, Ordering::Relaxed);
            partition.resume_fetching();
            self.host.witness(Event::RoomAgain { partition: partition.id });
        }
    }

    /// Resets the damaged logs that are out of their in-sync sets. They then fetch everything from their leaders.
    pub(crate) async fn reset_damaged_logs(&self, image: &Image) {
        for (id, directory) in self.failed.resettable(self.config.node_id, image) {
            // One before it may have shown that the whole directory is lost.
            if !self.directories.is_online(directory) {
                continue;
            }
            let Some((topic, state)) = image.topics.get(&id.topic).zip(image.partition(id)) else { continue };
            let log = self.closed_log(self.partition(id).map_or(directory, |open| open.directory()), id, &topic.name);
            if let Some(needed_bytes) = log.lacks_space_for_reset() {
                if self.failed.wait_for_space(id) {
                    tracing::error!(
                        path = log.path(),
                        needed_bytes,
                        "no space for a new copy of the damaged log; the replica stays out of sync. Free space, or, if \
                         the leader's copy is intact, stop the node and delete this directory"
                    );
                }
                continue;
            }
            if !self.failed.end_search(id) {
                continue;
            }
            let result = self.reset_log(id, directory, topic, state, image).await;
            if result.as_ref().is_ok_and(|&is_done| is_done) {
                continue;
            }
            // The next AlterPartition request changes the metadata, which triggers the next attempt.
            self.failed.add(id, directory, Cause::Damaged { fetched_in: state.leader_epoch });
            self.failed.restart_search(id);
            if let Err(error) = &result {
                tracing::error!(partition = %id, %error, "cannot reset the damaged log; will retry");
            }
            if let Err(PartitionError::Storage(error)) = &result {
                self.handle_storage_error(directory, id, error);
            }
        }
    }

    /// False if a change of the log start offset must finish first, or if the replica has been elected.
    async fn reset_log(
        &self,
        id: PartitionId,
        mut directory: usize,
        topic: &Topic,
        state: &controller::Partition,
        image: &Image,
    ) -> Result<bool, PartitionError> {
        if let Some(partition) = self.partition(id) {
            if !self.close_damaged(&partition).await {
                return Ok(false);
            }
            // It may have moved since the damage was found.
            directory = partition.directory();
        }
        if host::buggify!(self.host, "a damaged log was given up late", 0.9) {
            self.host.sleep(BACKOFF).await;
        }
        // The disk may have been slow, and an unclean election can choose any replica.
        if self.cluster.metadata.image().partition(id).is_some_and(|now| now.in_sync.contains(&self.config.node_id)) {
            model::reached!("a replica was elected just before it would have discarded its damaged log");
            return Ok(false);
        }
        let log = self.closed_log(directory, id, &topic.name);
        let path = log.path();
        let to = storage::kept_start(self.host.disk(), &path);
        self.host.witness(Event::DamagedLogGivenUp { partition: id, leader_epoch: state.leader_epoch, to });
        storage::give_up(self.host.disk(), &path, to).await?;
        // Being in sync proves nothing about the other copies: they may be damaged too, and not yet opened or read.
        log.save_segments("was damaged").await?;
        let renewed = partition_directories::renew_claim(&log.disk, &path, id.topic).await;
        renewed.map_err(|error| StorageError::of(&path, &error))?;
        let settings = TopicSettings::of(image, topic, &self.config.topic_defaults);
        let partition = self.open(directory, id, &topic.name, settings, Origin::Disk).await?;
        model::reached!("a damaged log began anew, and its replica follows");
        self.resume(partition, image, settings).map(|()| true)
    }
}
