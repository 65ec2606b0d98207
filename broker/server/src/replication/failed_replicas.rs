//! Replicas that cannot do their part, while their node goes on: others lead and are waited for in their place.
//!
//! ```text
//!  a log is damaged ─┐                       ┌─ out of the in-sync set, in another leader epoch ── its log begins anew ─┐
//!                    ├── it fetches no more ─┤                                                                          ├─ it follows
//!  a disk is full ───┘                       └─ out of the in-sync set ──────────────────────────── there is room again ─┘
//! ```
//! A replica says itself that it leaves the set (AlterPartition), be it the leader: then another one leads. It gives up a damaged log only
//! when metadata has it out of the set in a leader epoch in which it never fetched: whatever it asked its leader before is void by then, and
//! cannot bring it back. The last one in sync stays, with all of its log that can be read and written; so does everybody while the
//! controller is of a release that knows no such word.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::{BrokerId, Bug, Event, LeaderEpoch, PartitionId, Time};
use parking_lot::Mutex;
use protocol::messages::AlterPartitionResponse;
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{self, Image, Topic};
use roles::replica::InSyncProposal;
use storage::StorageError;
use tokio::sync::watch;

use super::ReplicaManager;
use super::isr_updates::{self, ALTER_PARTITION_VERSION};
use super::partition::PartitionError;
use crate::disks::partition_directories;
use crate::topic_settings::TopicSettings;

/// How long to wait after a request before the next: the metadata comes meanwhile that shows what was taken.
const BACKOFF: Duration = Duration::from_millis(200);
/// The same after a controller that does not know that a replica may leave.
const REFUSED_BACKOFF: Duration = Duration::from_secs(10);
/// How long a replica may be without room before it leaves: retention may make some.
const FULL_PATIENCE: Duration = Duration::from_secs(2);

/// The replicas of one broker that cannot do their part.
pub(crate) struct FailedReplicas {
    known: Mutex<BTreeMap<PartitionId, FailedReplica>>,
    /// Whoever speaks with the controller learns of another one.
    news: watch::Sender<()>,
}

struct FailedReplica {
    /// The number of the log directory that it lies in.
    directory: usize,
    cause: Cause,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// It may have fetched in leader epochs up to this one, and in none after it.
    Damaged { fetched_in: LeaderEpoch },
    /// There was no room for what it was to write.
    Full { since: Time },
}

impl Cause {
    fn is_damage(self) -> bool {
        matches!(self, Cause::Damaged { .. })
    }

    /// Is it certain that nobody counts on a replica whose log is damaged, and that another one has the records?
    fn may_begin_anew(self, own: BrokerId, state: &controller::Partition) -> bool {
        let Cause::Damaged { fetched_in } = self else { return false };
        let is_led_by_another = state.leader.is_some_and(|leader| leader != own);
        is_led_by_another && !state.in_sync.contains(&own) && fetched_in < state.leader_epoch
    }

    /// Must the controller hear of it?
    fn is_untold(self, own: BrokerId, state: &controller::Partition, now: Time) -> bool {
        match self {
            Cause::Damaged { .. } => !self.may_begin_anew(own, state),
            Cause::Full { since } => state.in_sync.contains(&own) && FULL_PATIENCE <= now.since(since),
        }
    }
}

impl Default for FailedReplicas {
    fn default() -> FailedReplicas {
        FailedReplicas { known: Mutex::default(), news: watch::Sender::new(()) }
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

    fn has_full(&self) -> bool {
        self.known.lock().values().any(|failed| !failed.cause.is_damage())
    }

    /// The replica is gone, or has another log. The directory that it lay in, if it was known here.
    pub(crate) fn forget(&self, id: PartitionId) -> Option<usize> {
        self.known.lock().remove(&id).map(|failed| failed.directory)
    }

    /// All that lay in a log directory that is given up.
    pub(crate) fn forget_in(&self, directory: usize) -> Vec<PartitionId> {
        let mut known = self.known.lock();
        known.extract_if(.., |_, failed| failed.directory == directory).map(|(id, _)| id).collect()
    }

    fn add(&self, id: PartitionId, directory: usize, cause: Cause) {
        self.known.lock().insert(id, FailedReplica { directory, cause });
        self.news.send_replace(());
    }

    /// What is to be said of each replica that is still counted on, or may be again: the set without it.
    fn leaving(&self, own: BrokerId, image: &Image, now: Time) -> BTreeMap<PartitionId, InSyncProposal> {
        let known = self.known.lock();
        let leaving = known.iter().filter_map(|(&id, failed)| {
            let state = image.partition(id).filter(|state| state.replicas.contains(&own))?;
            let others: Vec<_> =
                state.in_sync.iter().filter(|&&member| member != own).map(|&member| (member, None)).collect();
            (!others.is_empty() && failed.cause.is_untold(own, state, now)).then_some((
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

    /// Those with a damaged log that nobody counts on any more, each with its log directory.
    fn given_up(&self, own: BrokerId, image: &Image) -> Vec<(PartitionId, usize)> {
        let known = self.known.lock();
        let may_begin_anew =
            |id, cause: Cause| image.partition(id).is_some_and(|state| cause.may_begin_anew(own, state));
        let given_up = known.iter().filter(|(id, failed)| may_begin_anew(**id, failed.cause));
        given_up.map(|(&id, failed)| (id, failed.directory)).collect()
    }
}

/// Has this broker's replicas that cannot do their part leave their in-sync sets, for as long as the node lives.
pub(crate) async fn leave_in_sync_sets<H: Host>(replicas: Arc<ReplicaManager<H>>) {
    let mut applied = replicas.cluster.applied.subscribe();
    let mut news = replicas.failed.news.subscribe();
    loop {
        applied.mark_unchanged();
        news.mark_unchanged();
        let mut leaving =
            replicas.failed.leaving(replicas.config.node_id, &replicas.cluster.image(), replicas.host.now());
        if replicas.host.planted().has(Bug::FullDiskKeepsLeading) {
            leaving.retain(|id, _| replicas.failed.is_damaged(*id));
        }
        if leaving.is_empty() {
            tokio::select! {
                biased;
                changed = news.changed() => if changed.is_err() { return },
                changed = applied.changed() => if changed.is_err() { return },
                () = replicas.host.sleep(FULL_PATIENCE), if replicas.failed.has_full() => {}
            }
            continue;
        }
        let backoff = match replicas
            .cluster
            .controller
            .call(ALTER_PARTITION_VERSION, &isr_updates::request(&replicas, &leaving))
            .await
        {
            Ok(response) if response.error_code == NO_ERROR && is_unknown_word(&response) => REFUSED_BACKOFF,
            Ok(response) if response.error_code == NO_ERROR => BACKOFF,
            Ok(response) => {
                let error = ErrorCode::try_from_code(response.error_code);
                tracing::debug!(?error, "the controller refused to remove failed replicas from their in-sync sets");
                replicas.cluster.controller.forget().await;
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

/// A controller of an earlier release takes the set for a mistake.
fn is_unknown_word(response: &AlterPartitionResponse) -> bool {
    let mut answers = response.topics.iter().flat_map(|topic| &topic.partitions);
    answers.any(|partition| partition.error_code == ErrorCode::InvalidRequest.code())
}

impl<H: Host> ReplicaManager<H> {
    /// The log of a replica in this directory does not give back what was written to it.
    pub(crate) fn found_damaged(&self, directory: usize, id: PartitionId, error: &StorageError) {
        tracing::error!(
            partition = %id,
            %error,
            "the log is damaged and will be restored from another replica; if this is the last in-sync replica, it \
             keeps serving the intact records"
        );
        let fetched_in = self.partition(id).map_or(LeaderEpoch::NONE, |partition| partition.fetch_no_more());
        self.failed.add(id, directory, Cause::Damaged { fetched_in });
    }

    /// There was no room for what a replica in this directory was to write.
    pub(crate) fn found_full(&self, directory: usize, id: PartitionId) {
        self.free_space[directory].refused();
        let Some(partition) = self.partition(id) else { return };
        {
            // Whoever learns of room meanwhile must find it here, or it would rest for ever.
            let mut known = self.failed.known.lock();
            if known.contains_key(&id) {
                return;
            }
            if !self.host.planted().has(Bug::FullDiskKeepsLeading) {
                partition.fetch_no_more();
            }
            known.insert(id, FailedReplica { directory, cause: Cause::Full { since: self.host.now() } });
        }
        self.host.witness(Event::NoRoom { partition: id });
        self.failed.news.send_replace(());
    }

    /// The disk of this directory was full, and has room again: its replicas follow, and may be in sync and lead.
    pub(crate) fn has_room(&self, directory: usize) {
        let back: Vec<PartitionId> = {
            let mut known = self.failed.known.lock();
            let is_back = |failed: &mut FailedReplica| failed.directory == directory && !failed.cause.is_damage();
            let back: Vec<PartitionId> = known.extract_if(.., |_, failed| is_back(failed)).map(|(id, _)| id).collect();
            for partition in back.iter().filter_map(|id| self.partition(*id)) {
                partition.fetch_again();
            }
            back
        };
        back.into_iter().for_each(|partition| self.host.witness(Event::RoomAgain { partition }));
    }

    /// Begins the damaged logs anew that nobody counts on any more: they fetch all from their leaders.
    pub(crate) async fn begin_damaged_anew(&self, image: &Image) {
        for (id, directory) in self.failed.given_up(self.config.node_id, image) {
            // One before it may have shown that the whole directory is lost.
            if !self.directories.is_online(directory) {
                continue;
            }
            let Some((topic, state)) = image.topics.get(&id.topic).zip(image.partition(id)) else { continue };
            let begun = self.begin_log_anew(id, directory, topic, state, image).await;
            if begun.as_ref().is_ok_and(|&is_done| is_done) {
                continue;
            }
            // Another word with the controller brings metadata, and the next attempt.
            self.failed.add(id, directory, Cause::Damaged { fetched_in: state.leader_epoch });
            if let Err(error) = &begun {
                tracing::error!(partition = %id, %error, "cannot reset the damaged log; will retry");
            }
            if let Err(PartitionError::Storage(error)) = &begun {
                self.note_in(directory, id, error);
            }
        }
    }

    /// False if something is under way in its directory that must end first.
    async fn begin_log_anew(
        &self,
        id: PartitionId,
        directory: usize,
        topic: &Topic,
        state: &controller::Partition,
        image: &Image,
    ) -> Result<bool, PartitionError> {
        if let Some(partition) = self.partition(id) {
            partition.abandon();
            if partition.is_about_to_begin_elsewhere() {
                model::reached!("a damaged log was about to begin elsewhere when it was given up");
                return Ok(false);
            }
            self.take_out(id);
            partition.remove().await;
        }
        let path = partition_directories::directory_of(self.directories.path(directory), &topic.name, id.index);
        let to = storage::kept_start(self.host.disk(), &path);
        self.host.witness(Event::DamagedLogGivenUp { partition: id, leader_epoch: state.leader_epoch, to });
        storage::give_up(self.host.disk(), &path, to).await?;
        let settings = TopicSettings::of(image, topic, &self.config.topic_defaults);
        let partition = self.open(directory, id, &topic.name, settings).await?;
        self.failed.forget(id);
        if !self.directories.is_online(directory) {
            self.lose(id, self.directories.id(directory));
            return Ok(true);
        }
        let partition = self.put_in(partition);
        model::reached!("a damaged log began anew, and its replica follows");
        self.assign(&partition, state, true, settings).map(|()| true)
    }
}
