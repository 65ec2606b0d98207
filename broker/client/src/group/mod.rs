//! A group consumer: it shares its topics' partitions with the other members, and the group stores its offsets.
//!
//! ```text
//!   GroupConsumer ── what it has, that it lives ──▶ membership (one task) ── heartbeats ──▶ coordinator
//!        │        ◀── what it is to have ──────────        │
//!        └── polls, commits                                └── classic.rs, guided.rs (KIP-848) or streams.rs
//! ```
//! Partitions are assigned and revoked only within [`GroupConsumer::poll`]. With auto-commit, offsets are committed
//! before revocation. Heartbeats continue between polls; a consumer that exceeds `max.poll.interval.ms` leaves the
//! group until its next poll.

mod assignor;
mod background_commit;
mod classic;
mod coordinator;
mod guided;
mod membership;
mod streams;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use host::{Host, Task, spawn};
use model::{LeaderEpoch, Offset, Time, TopicId};
use protocol::ErrorCode;
use thiserror::Error;
use tokio::sync::watch;

pub use self::assignor::Assignor;
use self::background_commit::BackgroundCommit;
pub(crate) use self::coordinator::{Coordinator, Discovered, by_topic};
pub use self::membership::Standing;
use self::membership::{Guidance, Holding, Membership};
pub use self::streams::{StreamsEvent, StreamsThread};
use crate::{
    ClientError, Cluster, ConsumeError, Consumer, ConsumerConfig, OutOfRange, Polled, Position, TopicPartition,
};

/// Bounds the memory of a consumer that never calls `take_changes`. One poll adds at most two changes.
const CHANGES_MAX: usize = 256;

/// How a group shares its partitions (`group.protocol`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupProtocol {
    /// The group's leader assigns, with the first of these that all members support (`partition.assignment.strategy`).
    Classic(Vec<Assignor>),
    /// The coordinator assigns (KIP-848), with `group.remote.assignor` or its default.
    Consumer(Option<String>),
}

/// How a consumer takes part in a group. Names are those of Kafka's consumer configuration.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    /// `group.id`
    pub group: String,
    /// `group.instance.id`: lets the member restart without a rebalance.
    pub instance: Option<String>,
    /// `group.protocol`, with its assignors.
    pub protocol: GroupProtocol,
    /// `session.timeout.ms`, of a classic group
    pub session_timeout: Duration,
    /// `heartbeat.interval.ms`, of a classic group
    pub heartbeat_interval: Duration,
    /// `max.poll.interval.ms`
    pub poll_interval_max: Duration,
    /// `auto.commit.interval.ms`; none: only [`GroupConsumer::commit`] commits.
    pub auto_commit: Option<Duration>,
}

impl GroupConfig {
    /// Defaults as in Java: the classic protocol, a session timeout of 45 s, and auto-commit every 5 s.
    pub fn new(group: &str) -> GroupConfig {
        GroupConfig {
            group: group.to_owned(),
            instance: None,
            protocol: GroupProtocol::Classic(vec![Assignor::Range, Assignor::CooperativeSticky]),
            session_timeout: Duration::from_secs(45),
            heartbeat_interval: Duration::from_secs(3),
            poll_interval_max: Duration::from_secs(300),
            auto_commit: Some(Duration::from_secs(5)),
        }
    }
}

/// A change to a member's assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Whether the member gained or gave up the partitions.
    pub kind: ChangeKind,
    /// The group's generation, or the member's epoch, in which it had or has them.
    pub generation: i32,
    /// Only those that were added or removed. Empty if a new generation added none.
    pub partitions: Vec<TopicPartition>,
}

/// Whether the member gained or gave up the partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The member reads them from now on, starting at the committed offsets.
    Assigned,
    /// Other members may own them from now on.
    Revoked,
    /// Other members may already own them, so records after the committed offset may be read twice.
    Lost,
}

/// An error from a group consumer.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum GroupError {
    /// Fetching failed. The consumer is still a member.
    #[error(transparent)]
    Consume(#[from] ConsumeError),
    /// The coordinator did not respond, or rejected this member's offsets. Its partitions may have been reassigned.
    #[error("group coordinator request failed: {0}")]
    Coordinator(ClientError),
    /// The consumer is no longer a member.
    #[error("the coordinator rejected this member: {0}")]
    Refused(ClientError),
}

/// A group's offset for a partition, with its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupOffset {
    /// The next offset to read.
    pub offset: Offset,
    /// Of the last record that was read, if that is known.
    pub leader_epoch: LeaderEpoch,
    /// Free text that the coordinator stores with the offset.
    pub metadata: String,
}

impl GroupOffset {
    /// An offset without leader epoch or metadata. Pass the last processed offset plus one.
    pub fn new(offset: Offset) -> GroupOffset {
        GroupOffset { offset, leader_epoch: LeaderEpoch::NONE, metadata: String::new() }
    }
}

/// Called before each attempt to commit. The function that it returns gets the result, unless the attempt is cancelled.
type CommitObserver = Arc<dyn Fn(&BTreeMap<TopicPartition, GroupOffset>) -> CommitReport + Send + Sync>;
type CommitReport = Box<dyn FnOnce(&Result<(), ClientError>) + Send + Sync>;

/// A consumer in a group.
pub struct GroupConsumer<H: Host> {
    host: H,
    config: GroupConfig,
    consumer: Consumer<H>,
    /// The start position for partitions without a committed offset.
    begin: Position,
    coordinator: Coordinator<H>,
    heard: membership::Heard,
    guidance: watch::Receiver<Guidance>,
    holding: watch::Sender<Holding>,
    generation: i32,
    /// The value of `Guidance::losses` at the last poll.
    losses: u64,
    /// The offset after the last record read, per partition.
    read: BTreeMap<TopicPartition, GroupOffset>,
    committed: BTreeMap<TopicPartition, GroupOffset>,
    /// The ids of the assigned topics, to detect a topic that was deleted and recreated.
    topics: BTreeMap<Arc<str>, TopicId>,
    commit_at: Time,
    background_commit: Option<BackgroundCommit<H>>,
    changes: VecDeque<Change>,
    /// No poll has returned early for the last of `changes` yet.
    has_new_changes: bool,
    membership: Option<Task>,
}

impl<H: Host> GroupConsumer<H> {
    /// Joins the group in the background. Partitions without a committed offset start as `consumer.out_of_range` says.
    pub fn new(host: H, consumer: ConsumerConfig, config: GroupConfig, topics: &[String]) -> GroupConsumer<H> {
        GroupConsumer::start(host, consumer, config, topics, None)
    }

    /// Joins a streams group, whatever `config.protocol` says, and reads the source topics of its active tasks.
    #[doc(hidden)]
    pub fn streams(host: H, consumer: ConsumerConfig, config: GroupConfig, thread: StreamsThread) -> GroupConsumer<H> {
        GroupConsumer::start(host, consumer, config, &[], Some(Arc::new(thread)))
    }

    fn start(
        host: H,
        consumer: ConsumerConfig,
        config: GroupConfig,
        topics: &[String],
        thread: Option<Arc<StreamsThread>>,
    ) -> GroupConsumer<H> {
        let begin = match consumer.out_of_range {
            OutOfRange::Latest => Position::Latest,
            OutOfRange::Earliest => Position::Earliest,
            OutOfRange::Fail => Position::Offset(model::Offset(-1)),
        };
        let consumer = Consumer::new(host.clone(), consumer);
        let cluster = consumer.cluster().clone();
        let (guide, guidance) = watch::channel(Guidance::default());
        let (holding, held) = watch::channel(Holding { polled_at: host.now(), ..Holding::default() });
        let membership = Membership::new(cluster, config.clone(), topics, guide, held);
        GroupConsumer {
            coordinator: membership.coordinator.sibling(),
            heard: membership.heard.clone(),
            membership: Some(spawn(&host, membership.run(thread))),
            commit_at: host.now() + config.auto_commit.unwrap_or_default(),
            host,
            config,
            consumer,
            begin,
            guidance,
            holding,
            generation: -1,
            losses: 0,
            read: BTreeMap::new(),
            committed: BTreeMap::new(),
            topics: BTreeMap::new(),
            background_commit: None,
            changes: VecDeque::new(),
            has_new_changes: false,
        }
    }

    /// For the simulator, right after its creation: it behaves as Kafka's Java consumer does.
    #[doc(hidden)]
    pub fn imitate_java(&mut self, poll_records_max: usize) {
        self.consumer.imitate_java();
        self.consumer.limit_polls(poll_records_max);
    }

    /// Waits up to `wait_max` for records. Returns early, without records, when the assignment changes: see
    /// [`take_changes`](GroupConsumer::take_changes).
    ///
    /// # Errors
    /// `Refused` is permanent; after other errors, poll again.
    ///
    /// # Cancel safety
    /// Dropping the future, as `select!` does, loses no records and no changes. It abandons a request to the
    /// coordinator: the next poll repeats a step of a rebalance, and an auto-commit waits for its next interval. Both
    /// make progress only if some polls last for several round trips.
    pub async fn poll(&mut self, wait_max: Duration) -> Result<Vec<Polled>, GroupError> {
        let deadline = self.host.now() + wait_max;
        loop {
            self.restart_poll_interval();
            self.follow().await?;
            if std::mem::take(&mut self.has_new_changes) {
                return Ok(Vec::new());
            }
            self.reset_recreated_topics();
            if let Some(interval) = self.config.auto_commit
                && self.commit_at <= self.host.now()
            {
                self.commit_at = self.host.now() + interval;
                // A failed auto-commit is retried at the next interval.
                if self.consumer.cluster().is_like_java() {
                    self.commit_in_background();
                } else {
                    let _in_doubt = self.commit().await;
                }
            }
            let wait = deadline.since(self.host.now()).min(Duration::from_secs(1));
            let wait = wait.min((self.config.poll_interval_max / 2).max(Duration::from_millis(1)));
            let polled = tokio::select! {
                biased;
                Ok(()) = self.guidance.changed() => Vec::new(),
                polled = self.consumer.poll(wait) => polled?,
            };
            self.restart_poll_interval();
            self.note_topic_ids();
            if !polled.is_empty() {
                polled.iter().for_each(|batch| self.note_read(batch));
                return Ok(polled);
            }
            if deadline <= self.host.now() {
                return Ok(Vec::new());
            }
        }
    }

    /// The time that a poll waits for records does not count towards `max.poll.interval.ms`.
    fn restart_poll_interval(&self) {
        let now = self.host.now();
        // No need to wake the membership task.
        self.holding.send_if_modified(|holding| {
            holding.polled_at = now;
            false
        });
    }

    /// The assignment changes since the last call, in order. Calling it is optional; only the latest 256 are kept.
    pub fn take_changes(&mut self) -> Vec<Change> {
        self.has_new_changes = false;
        std::mem::take(&mut self.changes).into()
    }

    /// The assigned partitions, in order.
    pub fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.consumer.assignment()
    }

    /// The next offset to read from an assigned partition, if it is known.
    pub fn position(&self, partition: &TopicPartition) -> Option<Offset> {
        self.consumer.given(partition)
    }

    /// Pauses a partition until it is resumed. False if it is not assigned.
    pub fn pause(&mut self, partition: &TopicPartition) -> bool {
        self.consumer.pause(partition)
    }

    /// Resumes a paused partition. False if it is not assigned.
    pub fn resume(&mut self, partition: &TopicPartition) -> bool {
        self.consumer.resume(partition)
    }

    /// The positions of assigned partitions that are not committed yet. Deleted topics are omitted.
    pub fn uncommitted(&self) -> BTreeMap<TopicPartition, GroupOffset> {
        let cluster = self.consumer.cluster();
        let read = |partition: &TopicPartition| {
            let is_gone = cluster.topic_id(&partition.topic) != self.topics.get(&partition.topic).copied();
            if is_gone {
                return None;
            }
            // The position may be past the last record, for example after compaction.
            let offset = self.consumer.given(partition)?;
            let last = self.read.get(partition).filter(|last| last.offset == offset);
            let next = last.cloned().unwrap_or_else(|| GroupOffset::new(offset));
            let is_new = self.committed.get(partition).is_none_or(|known| known.offset != offset);
            is_new.then(|| (partition.clone(), next))
        };
        self.consumer.assignment().filter_map(read).collect()
    }

    /// Commits what was read and is not committed yet.
    ///
    /// # Errors
    /// `Coordinator`.
    ///
    /// # Cancel safety
    /// If the future is dropped, the offsets may or may not be committed. The next commit includes them again.
    pub async fn commit(&mut self) -> Result<BTreeMap<TopicPartition, GroupOffset>, GroupError> {
        self.finish_background_commit().await;
        let offsets = self.uncommitted();
        self.commit_offsets(&offsets).await?;
        Ok(offsets)
    }

    /// Commits these offsets, regardless of the consumer's positions.
    ///
    /// # Errors
    /// As [`commit`](GroupConsumer::commit).
    pub async fn commit_offsets(&mut self, offsets: &BTreeMap<TopicPartition, GroupOffset>) -> Result<(), GroupError> {
        if offsets.is_empty() {
            return Ok(());
        }
        let by = self.member()?;
        let instance = self.config.instance.as_deref();
        self.coordinator.commit(&by, instance, offsets).await.map_err(GroupError::Coordinator)?;
        self.note_committed(offsets);
        Ok(())
    }

    /// The member id and generation, for
    /// [`TransactionalProducer::send_offsets`](crate::TransactionalProducer::send_offsets).
    ///
    /// # Errors
    /// `Coordinator`, if the member was removed from the group since the last poll.
    pub fn member(&self) -> Result<Standing, GroupError> {
        let guidance = self.guidance.borrow();
        // The member may have rejoined, but the consumer has not yet handled the loss of its partitions.
        if guidance.losses != self.losses {
            let refused = ClientError::Refused { code: ErrorCode::UnknownMemberId, message: None };
            return Err(GroupError::Coordinator(refused));
        }
        Ok(guidance.standing.clone())
    }

    /// The time since the coordinator last renewed this member's session.
    #[doc(hidden)]
    pub fn session_age(&self) -> Duration {
        self.host.now().since(self.heard.at())
    }

    /// Records offsets that a producer's transaction has committed.
    pub fn note_committed(&mut self, offsets: &BTreeMap<TopicPartition, GroupOffset>) {
        self.committed.extend(offsets.iter().map(|(partition, offset)| (partition.clone(), offset.clone())));
    }

    /// Lets the next commit include this partition again. False if no offset was known to be committed.
    #[doc(hidden)]
    pub fn forget_committed(&mut self, partition: &TopicPartition) -> bool {
        self.committed.remove(partition).is_some()
    }

    /// Shows each attempt to commit to `observer`, the automatic ones too. Call it before the first poll.
    #[doc(hidden)]
    pub fn observe_commits(&mut self, observer: CommitObserver) {
        self.coordinator.commit_observer = Some(observer);
    }

    /// Seeks back to the committed offsets, after an aborted transaction.
    pub fn rewind(&mut self) {
        self.coordinator.failed_commits.notify_waiters();
        for partition in self.uncommitted().into_keys() {
            let committed = self.committed.get(&partition).map(|known| Position::Offset(known.offset));
            self.seek(&partition, committed.unwrap_or(self.begin));
        }
    }

    /// The group's committed offsets for these partitions.
    ///
    /// # Errors
    /// `Coordinator`.
    pub async fn committed(
        &mut self,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, GroupOffset>, GroupError> {
        self.coordinator.committed(Some(partitions)).await.map_err(GroupError::Coordinator)
    }

    /// Moves a partition's position. False if it is not assigned.
    pub fn seek(&mut self, partition: &TopicPartition, position: Position) -> bool {
        self.read.remove(partition);
        self.consumer.seek(partition, position)
    }

    /// Commits if auto-commit is on, and leaves the group. Unless the member is static, its partitions are reassigned
    /// at once.
    pub async fn close(mut self) {
        if self.config.auto_commit.is_some() {
            let _in_doubt = self.commit().await;
        }
        self.holding.send_modify(|holding| holding.leaves = true);
        // Wait for the membership task to leave the group.
        let wait_max = self.consumer.cluster().config().request_timeout;
        let guidance = &mut self.guidance;
        let left = async move { guidance.wait_for(|guidance| guidance.has_left).await.map(|_| ()) };
        let _patience_is_over = host::timeout(&self.host, wait_max, left).await;
        if let Some(membership) = self.membership.take() {
            membership.end().await;
        }
    }

    /// A topic's metadata may arrive only after its partitions were assigned. Without its id, nothing is committed.
    fn note_topic_ids(&mut self) {
        for partition in self.consumer.assignment() {
            if !self.topics.contains_key(&partition.topic)
                && let Some(id) = self.consumer.cluster().topic_id(&partition.topic)
            {
                self.topics.insert(partition.topic.clone(), id);
            }
        }
    }

    /// Resets the positions in topics that were deleted and recreated.
    fn reset_recreated_topics(&mut self) {
        let cluster = self.consumer.cluster();
        let has_changed = |(name, id): (&Arc<str>, &TopicId)| {
            let now = cluster.topic_id(name).filter(|now| now != id)?;
            Some((name.clone(), now))
        };
        let remade: BTreeMap<Arc<str>, TopicId> = self.topics.iter().filter_map(has_changed).collect();
        if remade.is_empty() {
            return;
        }
        model::reached!("a member began anew with a topic that had been made again");
        let has: Vec<TopicPartition> = self.consumer.assignment().cloned().collect();
        for partition in has.iter().filter(|partition| remade.contains_key(&partition.topic)) {
            self.seek(partition, self.begin);
            self.committed.remove(partition);
        }
        self.topics.extend(remade);
    }

    fn note_read(&mut self, batch: &Polled) {
        if let Some(last) = batch.records.last() {
            let (offset, leader_epoch) = (last.offset.plus(1), last.leader_epoch);
            let read = GroupOffset { offset, leader_epoch, metadata: String::new() };
            self.read.insert(batch.partition.clone(), read);
        }
    }

    fn note_change(&mut self, change: Change) {
        if self.changes.len() == CHANGES_MAX {
            self.changes.pop_front();
        }
        self.changes.push_back(change);
        self.has_new_changes = true;
    }

    /// Applies the latest assignment: revokes partitions, then adds new ones.
    async fn follow(&mut self) -> Result<(), GroupError> {
        let Guidance { standing, wanted, losses, refused, polls_awaited, .. } =
            self.guidance.borrow_and_update().clone();
        let is_lost = self.losses != losses;
        self.losses = losses;
        let mut has: BTreeSet<TopicPartition> = self.consumer.assignment().cloned().collect();
        // After a loss, drop even reassigned partitions: another member may have owned them meanwhile.
        let gone: Vec<TopicPartition> =
            if is_lost { has.iter().cloned().collect() } else { has.difference(&wanted).cloned().collect() };
        has.retain(|partition| gone.binary_search(partition).is_err());
        if !gone.is_empty() {
            if !is_lost && self.config.auto_commit.is_some() {
                // If the commit fails, the next owner rereads some records.
                let _in_doubt = self.commit().await;
            }
            self.background_commit = None;
            self.consumer.change(&gone, Vec::new());
            for partition in &gone {
                self.read.remove(partition);
                self.committed.remove(partition);
            }
            let left: BTreeSet<&Arc<str>> = self.consumer.assignment().map(|partition| &partition.topic).collect();
            self.topics.retain(|name, _| left.contains(name));
            let kind = if is_lost { ChangeKind::Lost } else { ChangeKind::Revoked };
            self.note_change(Change { kind, generation: self.generation, partitions: gone });
        }
        if let Some(refused) = refused {
            return Err(GroupError::Refused(refused));
        }
        let new: Vec<TopicPartition> = wanted.difference(&has).cloned().collect();
        if !new.is_empty() {
            let committed = self.coordinator.committed(Some(&new)).await.map_err(GroupError::Coordinator)?;
            let begin = |partition: &TopicPartition| {
                committed.get(partition).map_or(self.begin, |known| Position::Offset(known.offset))
            };
            let places = new.iter().map(|partition| (partition.clone(), begin(partition))).collect();
            let cluster = self.consumer.cluster().clone();
            learn_topics(&cluster, &new).await;
            committed.iter().for_each(|(partition, known)| cluster.expect_epoch(partition, known.leader_epoch));
            self.consumer.change(&[], places);
            self.note_topic_ids();
            for (partition, known) in committed.iter().filter(|_| cluster.is_like_java()) {
                self.consumer.validate_position(partition, known.leader_epoch);
            }
            self.committed.extend(committed);
        }
        let is_new_generation = self.generation != standing.generation;
        self.generation = standing.generation;
        if !new.is_empty() || is_new_generation && !wanted.is_empty() {
            let (kind, generation) = (ChangeKind::Assigned, self.generation);
            self.note_change(Change { kind, generation, partitions: new });
        }
        self.holding.send_if_modified(|holding| {
            let has_changed = holding.partitions != wanted || holding.polls_awaited != polls_awaited;
            (holding.partitions, holding.polls_awaited) = (wanted, polls_awaited);
            has_changed
        });
        Ok(())
    }
}

/// Fetches metadata for topics whose ids are unknown.
async fn learn_topics<H: Host>(cluster: &Cluster<H>, partitions: &[TopicPartition]) {
    let names: BTreeSet<&Arc<str>> = partitions.iter().map(|partition| &partition.topic).collect();
    let unknown: Vec<Arc<str>> = names.into_iter().filter(|name| cluster.topic_id(name).is_none()).cloned().collect();
    if !unknown.is_empty() {
        // Ignore a failure: without metadata, nothing can be fetched either.
        let _unanswered = cluster.refresh(Some(&unknown)).await;
    }
}
