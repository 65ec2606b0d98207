//! One partition on this broker: its replica role, its log, and the requests that wait for either.
//!
//! Everything happens under one lock that is held briefly and never across a wait: a request steps the role, writes the
//! log and performs the role's outputs, on the request's own task. Work that waits for the disk, such as a sync, is a
//! [`BackgroundTask`].

mod compaction;
mod damage;
mod decisions;
mod following;
mod local_retention;
mod locking;
mod log_start;
mod look_up;
mod moving;
mod producers;
mod reads;
mod remote;
mod reset;
mod saving;
mod stamping;
mod sync;
mod transactions;
mod unknown_producers;
mod watchers;

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use config::FlushPolicy;
use host::{Disk, Host, buggify};
use model::remote::RemoteLog;
use model::sorted::{SortedMap, SortedSet};
use model::{
    Admission, BatchError, BatchHeader, BrokerId, Bug, Event, KeySent, LeaderEpoch, LogStartReason, Offset,
    PartitionEpoch, PartitionId, Planted, ProducerStamp, Time, Timestamp, batches,
};
use parking_lot::{Mutex, MutexGuard, RwLock};
use roles::replica::{Acks, Assignment, InSyncProposal, Input, LogView, Output, Refusal, Replica, Ticket};
use storage::{Log, LogConfig, StorageError, SyncedTo};
use thiserror::Error;
use tokio::sync::{Notify, oneshot};

pub(crate) use self::following::Fetched;
use self::local_retention::SeenCopy;
pub(crate) use self::log_start::{StartStep, StartStepDone};
pub(crate) use self::look_up::{Lookup, Requester};
pub(crate) use self::moving::{Pause, Place};
pub(crate) use self::reads::{Backlog, Isolation, PRODUCERS_TAG, Read};
pub(crate) use self::remote::{LocalLog, is_restore_between};
use self::reset::Reset;
pub(crate) use self::reset::{ResetStep, ResetStepDone};
use self::saving::Saving;
use self::stamping::{alter_if_planted, assign_offsets};
pub(crate) use self::transactions::{MarkerRequest, Transaction};
use self::unknown_producers::UnknownProducers;
use self::watchers::{Change, Fetches};
pub(crate) use self::watchers::{Changes, Watcher};
use super::background::Queues;
use super::throttle::Throttled;
use crate::counters::{Counters, Traffic};
use crate::remote::{RemoteError, RemoteStore};
use crate::topic_settings::TopicSettings;

/// Why an operation on a partition failed.
#[derive(Debug, Error)]
pub(crate) enum PartitionError {
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Remote(#[from] RemoteError),
    #[error("the producer has no ongoing transaction in this partition")]
    NoTransaction,
    #[error("a transaction marker was written after the batch was verified: retry")]
    VerificationOutdated,
    #[error("the producer has an ongoing transaction in this partition, so its batches must be transactional")]
    InTransaction,
    #[error("the transaction coordinator is fenced by a newer one")]
    CoordinatorDeposed,
}

/// The pending result of an append: the base offset, once the records are as durable as `acks` requires.
pub(crate) type PendingAppend = oneshot::Receiver<Result<Offset, Refusal>>;

/// The offsets and size of a partition's log.
pub(crate) struct LogStatus {
    /// Of the local log.
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    pub(crate) high_watermark: Offset,
    pub(crate) bytes: u64,
    pub(crate) segments: usize,
    /// Records that the leader had committed when it was last heard, and that are not here.
    pub(crate) lag: i64,
}

/// A sync under way: what is safe after it. It must be seen to its end, or its partition waits for it for ever.
pub(crate) type Syncing = Pin<Box<dyn Future<Output = Result<SyncedTo, StorageError>> + Send>>;

/// Work that a partition hands to the background task, to be done outside its lock.
pub(crate) enum BackgroundTask {
    /// A sync that is to begin: it takes all that is appended until then.
    BeginSync(PartitionId),
    /// The same after a [burst](Host::begin_burst) of appends.
    BurstEnded(PartitionId),
    /// A sync that was begun.
    Sync(PartitionId, Syncing),
    MoveStart(PartitionId, StartStep),
    Reset(PartitionId, ResetStep),
    AlterInSync(PartitionId, InSyncProposal),
    /// Only for partitions of internal topics.
    LeadershipChanged(PartitionId),
}

/// What a partition has from its node.
pub(crate) struct Shared<H: Host> {
    pub(crate) host: H,
    pub(crate) flush_policy: FlushPolicy,
    pub(crate) background: Queues,
    pub(crate) counters: Arc<Counters>,
    pub(crate) internal_topic: Option<&'static str>,
    pub(crate) store: Option<Arc<RemoteStore<H>>>,
}

/// One partition that this broker holds.
pub(crate) struct Partition<H: Host> {
    pub(crate) id: PartitionId,
    /// That of `State::place`, for readers without the lock.
    directory: AtomicUsize,
    /// It has missed metadata while its disk was stalled.
    pub(super) is_outdated: AtomicBool,
    /// Its disk has been stalled since the last step of its role.
    pub(super) was_stalled: AtomicBool,
    /// Its disk hangs, so it must not fetch and rejoin the in-sync set.
    pub(super) gives_way: AtomicBool,
    host: H,
    flush_policy: FlushPolicy,
    background: Queues,
    counters: Arc<Counters>,
    /// The name of its topic, if a coordinator writes it.
    pub(crate) internal_topic: Option<&'static str>,
    store: Option<Arc<RemoteStore<H>>>,
    pub(crate) traffic: Traffic,
    settings: RwLock<TopicSettings>,
    throttled: RwLock<Throttled>,
    /// Held during a sync.
    syncing: Arc<tokio::sync::Mutex<()>>,
    /// Held during a checkpoint.
    checkpointing: Arc<tokio::sync::Mutex<()>>,
    /// Held during a compaction.
    compacting: Arc<tokio::sync::Mutex<()>>,
    /// Held during each step of a log start change or a reset.
    starting: Arc<tokio::sync::Mutex<()>>,
    state: Mutex<State<H>>,
}

/// One sync at a time: what comes meanwhile goes with the next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SyncStage {
    Idle,
    /// A [`BackgroundTask::BeginSync`] is queued.
    Awaited,
    /// Since this time.
    Running(Time),
}

struct State<H: Host> {
    replica: Replica,
    log: Log<H::Disk>,
    place: Place<H::Disk>,
    /// During a [`Pause`].
    is_switching: bool,
    responses: SortedMap<Ticket, oneshot::Sender<Result<Offset, Refusal>>>,
    next_ticket: u64,
    sync: SyncStage,
    is_checkpoint_queued: bool,
    /// The replica is removed: no new work may start on the log's files.
    is_removed: bool,
    /// The log is damaged or the disk is full.
    is_fetching_paused: bool,
    /// In this leader epoch no follower could get past a damaged batch.
    blocked_followers_in: Option<LeaderEpoch>,
    /// The followers that have fetched since [`Partition::watch_fetches`].
    fetched_by: Option<SortedSet<BrokerId>>,
    /// Up to where its leader had committed when it was last heard.
    leader_high_watermark: Offset,
    /// Where the log is about to begin, and why.
    next_start: Option<(Offset, LogStartReason)>,
    /// Files below the log's start are being removed.
    is_deleting_segments: bool,
    /// Set while the log is being reset.
    reset: Option<Reset>,
    remote: Option<Arc<RemoteLog>>,
    seen_copy: SeenCopy,
    /// An election that waits until the log continues the remote log.
    deferred: Option<Assignment>,
    saving: Saving,
    unknown_producers: UnknownProducers,
    /// Followers' fetches that wait for the log to grow, and consumers' for more to be committed.
    fetches: Fetches,
    /// Deletions that wait until no in-sync replica has the records any more.
    start_watchers: Vec<Weak<Notify>>,
    outputs: Vec<Output>,
}

impl<H: Host> State<H> {
    fn view(&self, policy: FlushPolicy) -> LogView<'_> {
        view(&self.log, policy)
    }
}

fn view<D: Disk>(log: &Log<D>, policy: FlushPolicy) -> LogView<'_> {
    let safe_end = match policy {
        FlushPolicy::Commit => log.synced(),
        FlushPolicy::Os => log.end(),
    };
    LogView { start: log.start(), end: log.end(), safe_end, epochs: log.epochs() }
}

impl<H: Host> Partition<H> {
    pub(crate) fn new(
        id: PartitionId,
        place: Place<H::Disk>,
        shared: Shared<H>,
        settings: TopicSettings,
        replica: Replica,
        mut log: Log<H::Disk>,
    ) -> Partition<H> {
        let Shared { host, flush_policy, background, counters, internal_topic, store } = shared;
        let directory = AtomicUsize::new(place.directory);
        place.use_journal(&mut log);
        let state = State {
            unknown_producers: UnknownProducers::new(&host, log.start()),
            replica,
            log,
            place,
            is_switching: false,
            responses: SortedMap::new(),
            next_ticket: 0,
            sync: SyncStage::Idle,
            is_checkpoint_queued: false,
            is_removed: false,
            is_fetching_paused: false,
            blocked_followers_in: None,
            fetched_by: None,
            leader_high_watermark: Offset::ZERO,
            next_start: None,
            is_deleting_segments: false,
            reset: None,
            remote: None,
            seen_copy: SeenCopy::default(),
            deferred: None,
            saving: Saving::Idle,
            fetches: Fetches::default(),
            start_watchers: Vec::new(),
            outputs: Vec::new(),
        };
        Partition {
            id,
            directory,
            is_outdated: AtomicBool::new(false),
            was_stalled: AtomicBool::new(false),
            gives_way: AtomicBool::new(false),
            host,
            flush_policy,
            background,
            counters,
            internal_topic,
            store,
            traffic: Traffic::default(),
            settings: RwLock::new(settings),
            throttled: RwLock::default(),
            syncing: Arc::default(),
            checkpointing: Arc::default(),
            compacting: Arc::default(),
            starting: Arc::default(),
            state: Mutex::new(state),
        }
    }

    /// The index of its log directory.
    pub(crate) fn directory(&self) -> usize {
        self.directory.load(Ordering::Acquire)
    }

    /// What holds for its topic.
    pub(crate) fn settings(&self) -> TopicSettings {
        *self.settings.read()
    }

    /// Which throttles it goes by while it is out of sync.
    pub(crate) fn throttled(&self) -> Throttled {
        *self.throttled.read()
    }

    pub(crate) fn throttle(&self, throttled: Throttled) {
        if throttled == Throttled::default() && self.host.planted().has(Bug::ThrottleNeverLifted) {
            return;
        }
        *self.throttled.write() = throttled;
    }

    /// Something else holds for its topic from now on.
    pub(crate) fn configure(&self, settings: TopicSettings) {
        let before = std::mem::replace(&mut *self.settings.write(), settings);
        if before.tiering != settings.tiering {
            self.wake_tiering(&self.lock());
        }
        if before.log != settings.log && !self.host.planted().has(Bug::LogSettingsWaitForRestart) {
            self.lock().log.reconfigure(LogConfig { planted: self.host.planted(), ..settings.log });
        }
    }

    /// Checks that this replica could append records with `acks` now.
    pub(crate) fn admit(&self, acks: Acks) -> Result<(), Refusal> {
        self.lock().replica.admit(acks).map(|_| ())
    }

    /// Appends a producer's batches as leader, stamped with `append_time` if there is one. The result arrives when they
    /// are as durable as `acks` requires. With a `stamp` they are one batch of an idempotent producer, and a duplicate
    /// gets the result of the original. `transaction` says whether the batch may begin a transaction. `keys` are the
    /// records' keys, if the log is compacted. Also returns the timestamp for the response, which for a duplicate is
    /// the maximum timestamp of the original, as in Kafka.
    ///
    /// # Errors
    /// Nothing was written: the replica refused, the bytes are not whole batches, or the log failed.
    pub(crate) fn produce(
        &self,
        records: &Bytes,
        stamp: Option<ProducerStamp>,
        transaction: Transaction,
        acks: Acks,
        append_time: Option<Timestamp>,
        keys: &[KeySent],
    ) -> Result<(PendingAppend, Option<Timestamp>), PartitionError> {
        let mut state = self.lock();
        let epoch = state.replica.admit(acks)?;
        let planted = self.host.planted();
        match stamp.map_or(Ok(Admission::New), |stamp| self.check_sequence(&state, &stamp, transaction)) {
            Ok(Admission::New) => transaction.check(&state.log, stamp, planted)?,
            Ok(Admission::Again { base, end }) => {
                model::reached!("a batch that came again was not written again");
                let (ticket, receiver) = expect_response(&mut state);
                self.step(&mut state, Input::Repeated { ticket, acks, base, end })?;
                return Ok((receiver, max_timestamp_of(&state.log, base, end).or(append_time)));
            }
            // No response will report it, so it must fail at once to close the connection.
            Err(why) if acks == Acks::None => return Err(Refusal::OutOfSequence(why).into()),
            Err(why) => {
                let (ticket, receiver) = expect_response(&mut state);
                self.step(&mut state, Input::OutOfSequence { ticket, why })?;
                state.fetches.notify(Change::LeadershipCheck);
                return Ok((receiver, None));
            }
        }
        Ok((self.append_as_leader(&mut state, epoch, records, acks, append_time, keys)?, append_time))
    }

    /// Appends batches that may be, and gives the right to hear of them.
    fn append_as_leader(
        &self,
        state: &mut MutexGuard<'_, State<H>>,
        epoch: LeaderEpoch,
        records: &Bytes,
        acks: Acks,
        append_time: Option<Timestamp>,
        keys: &[KeySent],
    ) -> Result<PendingAppend, PartitionError> {
        let planted = self.host.planted();
        let base = state.log.end();
        let mut stamped = assign_offsets(records, base, epoch, append_time)?;
        if append_time.is_some() {
            for (sent, kept) in batches(records).zip(batches(&stamped)) {
                let (sent, crc) = (sent?.0.crc, kept?.0.crc);
                self.host.witness(Event::BatchRecompressed { partition: self.id, sent, crc });
            }
        }
        if planted != Planted::NONE {
            alter_if_planted(planted, &mut stamped);
        }
        let stamped = stamped.freeze();
        self.append(state, &stamped)?;
        self.traffic.bytes_in.add(stamped.len() as u64);
        self.traffic.records_in.add((state.log.end().0 - base.0).unsigned_abs());
        if !keys.is_empty() {
            let keys = keys.to_vec();
            self.host.witness(Event::KeysWritten { partition: self.id, epoch, base, keys });
        }
        if planted.has(Bug::AppendTwice) {
            let again = assign_offsets(records, state.log.end(), epoch, append_time)?.freeze();
            self.append(state, &again)?;
        }
        let (ticket, receiver) = expect_response(state);
        self.step(state, Input::Appended { ticket, acks, base })?;
        if acks == Acks::None {
            state.responses.remove(&ticket);
        }
        // Followers fetch again when their wait expires.
        let is_silent = buggify!(self.host, "followers were not woken by an append", 0.05);
        state.fetches.notify(if is_silent { Change::SilentEnd } else { Change::End });
        self.sync_if_needed(state);
        Ok(receiver)
    }

    /// Drops the pending responses that no request waits for any more.
    pub(crate) fn drop_abandoned_responses(&self) -> Result<(), PartitionError> {
        let mut state = self.lock();
        let abandoned: Vec<Ticket> =
            state.responses.iter().filter(|(_, response)| response.is_closed()).map(|(&ticket, _)| ticket).collect();
        for ticket in abandoned {
            state.responses.remove(&ticket);
            self.step(&mut state, Input::Forget { ticket })?;
        }
        Ok(())
    }

    /// The metadata speaks of this partition.
    pub(crate) fn assign(&self, assignment: Assignment, eligible: &[model::BrokerId]) -> Result<(), PartitionError> {
        let mut state = self.lock();
        state.replica.set_eligible(eligible);
        if let Some(reset) = &mut state.reset {
            model::reached!("a log was being given up while its replica was given another part");
            reset.assigned = Some(assignment);
            return Ok(());
        }
        self.assigned(&mut state, assignment)?;
        self.continue_remote_log(&mut state);
        Ok(())
    }

    /// See [`Replica::is_too_far_ahead`].
    pub(crate) fn is_too_far_ahead(&self) -> bool {
        self.lock().replica.is_too_far_ahead(self.host.now())
    }

    fn assigned(&self, state: &mut MutexGuard<'_, State<H>>, assignment: Assignment) -> Result<(), PartitionError> {
        state.deferred = None;
        if self.must_continue_remote_log(state, &assignment) {
            return self.defer(state, assignment);
        }
        if let Some(log_epoch) = state.log.epochs().last().filter(|last| assignment.leader_epoch < *last) {
            tracing::warn!(
                log = state.log.directory(),
                %log_epoch,
                metadata_epoch = %assignment.leader_epoch,
                "the log is newer than the metadata, as after a restore of the controllers; requesting a higher leader \
                 epoch"
            );
        }
        state.unknown_producers.assigned(assignment.replicas.len());
        if state.replica.leader_epoch() != assignment.leader_epoch {
            state.seen_copy = SeenCopy::default();
            self.wake_tiering(state);
        }
        self.step(state, Input::Assigned(assignment))?;
        state.fetches.notify(Change::Leader);
        watchers::wake(&mut state.start_watchers);
        self.sync_if_needed(state);
        // A crash may have come between the last flush and its checkpoint.
        self.checkpoint_if_needed(state);
        Ok(())
    }

    /// Advances time.
    pub(crate) fn tick(&self) -> Result<(), PartitionError> {
        let mut state = self.lock();
        self.step(&mut state, Input::Tick)?;
        self.continue_remote_log(&mut state);
        self.sync_if_needed(&mut state);
        Ok(())
    }

    /// A proposal of an in-sync set was refused for certain.
    pub(crate) fn in_sync_refused(&self, partition_epoch: PartitionEpoch) -> Result<(), PartitionError> {
        self.step(&mut self.lock(), Input::InSyncRefused { partition_epoch }).map(|_| ())
    }

    /// The outcome of a proposed in-sync set is unknown.
    pub(crate) fn in_sync_in_doubt(&self, partition_epoch: PartitionEpoch) -> Result<(), PartitionError> {
        self.step(&mut self.lock(), Input::InSyncInDoubt { partition_epoch }).map(|_| ())
    }

    /// This process's registration is void, so any leadership has ended. Waiting clients are sent to the new leader.
    pub(crate) fn resign(&self) -> Result<(), PartitionError> {
        let mut state = self.lock();
        state.deferred = None;
        if state.replica.is_leader() {
            self.step(&mut state, Input::Removed)?;
            state.fetches.notify(Change::Leader);
        }
        Ok(())
    }

    /// Stops the replica and fails its waiting requests. Returns once no task uses its files.
    pub(crate) async fn remove(&self) {
        self.abandon();
        let _nobody_syncs = self.syncing.lock().await;
        let _nobody_checkpoints = self.checkpointing.lock().await;
        let _nobody_compacts = self.compacting.lock().await;
        let _nobody_moves_its_start = self.starting.lock().await;
    }

    /// Stops the replica and fails its waiting requests, without waiting for its files, which may be unusable.
    pub(crate) fn abandon(&self) {
        let removed = self.step(&mut self.lock(), Input::Removed);
        if let Err(error) = removed {
            tracing::debug!(partition = %self.id, %error, "cannot stop the replica cleanly");
        }
        let mut state = self.lock();
        state.is_removed = true;
        state.fetches.notify(Change::Leader);
    }

    /// True during a log start change or a reset. Its result must not be applied to another log.
    pub(crate) fn is_changing_log_start(&self) -> bool {
        let state = self.lock();
        state.is_start_moving() || state.reset.is_some()
    }

    /// The number of waiting produce requests, and of waiting fetches and deletions.
    pub(crate) fn waiting(&self) -> (usize, usize) {
        let state = self.lock();
        let deletions = state.start_watchers.iter().filter(|watcher| watcher.strong_count() > 0);
        // Groups have something to decide for as long as anybody is in them.
        let responses = if self.internal_topic.is_some() { 0 } else { state.responses.len() };
        (responses, state.fetches.count() + deletions.count())
    }

    pub(crate) fn log_status(&self) -> LogStatus {
        let state = self.lock();
        let end = state.log.end();
        let lag = if state.replica.is_leader() { 0 } else { (state.leader_high_watermark.0 - end.0).max(0) };
        LogStatus {
            start: state.log.start(),
            end,
            high_watermark: state.replica.high_watermark(),
            bytes: state.log.bytes(),
            segments: state.log.segment_count(),
            lag,
        }
    }

    /// The high watermark that this replica would start with as leader.
    pub(crate) fn known_committed(&self) -> Offset {
        self.lock().replica.known_committed()
    }

    /// The leader epoch of the record before `end`, if this replica knows that record to be committed.
    pub(crate) fn committed_epoch(&self, end: Offset) -> Option<LeaderEpoch> {
        let state = self.lock();
        state.log.epochs().epoch_at(end.plus(-1)).filter(|_| end <= state.replica.known_committed())
    }

    /// The log start offset that clients see.
    pub(crate) fn log_start(&self) -> Offset {
        self.lock().log_start()
    }

    fn append(&self, state: &mut MutexGuard<'_, State<H>>, bytes: &Bytes) -> Result<(), PartitionError> {
        state.place.free_space.check()?;
        state.log.append_and_keep(bytes)?;
        for item in batches(bytes) {
            let (header, batch) = item?;
            self.host.witness(Event::Appended {
                partition: self.id,
                epoch: header.leader_epoch,
                base: header.base_offset,
                end: header.end_offset(),
                crc: if header.record_count == 0 || storage::repair::is_restored_marker(&header) {
                    0
                } else {
                    header.crc
                },
            });
            if let Some(stamp) = header.stamp() {
                self.host.witness(Event::ProducerAppended {
                    partition: self.id,
                    producer: stamp.id,
                    producer_epoch: stamp.epoch,
                    first_sequence: stamp.first_sequence,
                    last_sequence: stamp.last_sequence,
                    base: header.base_offset,
                    end: header.end_offset(),
                });
            }
            if header.is_transactional() {
                self.witness_transaction(&header, batch);
            }
        }
        Ok(())
    }

    /// Steps the role and performs what it decided. A fetch that the role refuses comes back.
    fn step(&self, state: &mut MutexGuard<'_, State<H>>, mut input: Input) -> Result<Option<Refusal>, PartitionError> {
        let state = &mut **state;
        let mut outputs = std::mem::take(&mut state.outputs);
        let epochs = if let Input::Fetch(fetch) = &mut input { state.epochs_for_handover(fetch) } else { None };
        let log = view(&state.log, self.flush_policy);
        let log = LogView { epochs: epochs.as_ref().unwrap_or(log.epochs), ..log };
        if self.was_stalled.swap(false, Ordering::Relaxed) {
            state.replica.restart_lag(self.host.now(), log.end);
        }
        state.replica.step(self.host.now(), log, input, &mut outputs);
        let mut refused = None;
        for output in outputs.drain(..) {
            match output {
                Output::Reply { ticket, result } => {
                    if let Some(response) = state.responses.remove(&ticket) {
                        let _nobody_waits = response.send(result);
                    }
                }
                Output::Truncate { to } => {
                    let from = state.log.end();
                    state.log.truncate_to(to)?;
                    self.host.witness(Event::Truncated { partition: self.id, from, to: state.log.end() });
                    self.witness_producers(&state.log);
                }
                Output::GiveUp { to } => self.begin_reset(state, to),
                Output::HighWatermark { to } => {
                    state.log.settle(to);
                    state.fetches.notify(Change::Commit);
                }
                Output::LeadershipChanged if self.internal_topic.is_some() => {
                    self.background.send(self.directory(), BackgroundTask::LeadershipChanged(self.id));
                }
                Output::LeadershipChanged => {}
                Output::AlterInSync(proposal) => {
                    if let [(successor, _)] = proposal.in_sync[..]
                        && !state.replica.is_local(successor)
                    {
                        tracing::warn!(
                            log = state.log.directory(),
                            %successor,
                            "a follower has records that this leader lacks since its restart; handing the partition \
                             over to it"
                        );
                    }
                    self.background.send(self.directory(), BackgroundTask::AlterInSync(self.id, proposal));
                }
                Output::FetchRefused(refusal) => refused = Some(refusal),
                Output::Witness(event) => {
                    let begins_to_lead = matches!(event, Event::BecameLeader { .. });
                    self.host.witness(event);
                    if begins_to_lead {
                        self.witness_producers(&state.log);
                    }
                }
            }
        }
        state.outputs = outputs;
        Ok(refused)
    }
}

/// The maximum timestamp of the batch at `base..end`; `None` if it has been deleted or cannot be read.
fn max_timestamp_of<D: Disk>(log: &Log<D>, base: Offset, end: Offset) -> Option<Timestamp> {
    let batch = log.read(base.max(log.start()), end, 1).ok()?;
    BatchHeader::parse(&batch).ok().map(|header| header.max_timestamp)
}

/// Registers a pending response, and returns its ticket and its receiver.
fn expect_response<H: Host>(state: &mut State<H>) -> (Ticket, PendingAppend) {
    let ticket = Ticket(state.next_ticket);
    state.next_ticket += 1;
    let (response, receiver) = oneshot::channel();
    state.responses.insert(ticket, response);
    (ticket, receiver)
}
