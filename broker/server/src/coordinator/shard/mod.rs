//! A shard: the task that runs the coordinator of one partition while this broker leads it.
//!
//! Requests are processed in arrival order, and the records of all queued requests are appended together. A response is
//! sent once all records that it depends on are committed. If an append fails, the coordinator discards its state and
//! reloads it from the log.
//!
//! Fault model: leadership can be lost at any time and regained. The disk may be full, or too few replicas may be in
//! sync, for a long time.

mod difference;
mod loading;

use std::collections::VecDeque;
use std::marker::PhantomData;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use host::{Host, Task, buggify, spawn};
use model::sorted::SortedMap;
use model::{BatchHeader, Bug, Event, KeySent, LeaderEpoch, Offset, ProducerId, Time, mark_transactional};
use protocol::records::{Compression, ProducerFields, Record, encode_batch, record_size};
use roles::controller::Image;
use roles::group::Name;
use roles::replica::Ticket;
use tokio::sync::{mpsc, oneshot, watch};

use self::loading::Damage;
use super::limits::Reservation;
use super::role::{Decision, Moment, Role};
use super::{CoordinatorError, Coordinators};
use crate::replication::partition::{self, Partition, PartitionError};

/// Calls that can be queued for one shard. Further requests get a retriable error.
const CALLS_MAX: usize = 10_000;
/// Records are added to the same batch until it has this many bytes.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// The delay before a failed load or a blocked tick is retried.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

pub(crate) type Outcome<R> = Result<<R as Role>::Response, CoordinatorError<<R as Role>::Error>>;
type Reply<R> = oneshot::Sender<Outcome<R>>;

/// A check of state outside the role. If it returns false, the request gets a retriable error.
pub(crate) type Precondition = Box<dyn FnOnce() -> bool + Send>;

enum Call<R: Role> {
    Request(Box<R::Request>, Option<Precondition>, Reply<R>),
    Event(R::Event),
}

/// The handle of a running coordinator. Dropping it stops the task.
pub(super) struct Shard<R: Role> {
    partition: Weak<dyn Send + Sync>,
    epoch: LeaderEpoch,
    calls: mpsc::Sender<Call<R>>,
    is_ready: Arc<AtomicBool>,
    _task: Task,
}

impl<R: Role> Shard<R> {
    pub(super) fn start<H: Host>(
        coordinators: &Arc<Coordinators<H>>,
        partition: Arc<Partition<H>>,
        epoch: LeaderEpoch,
    ) -> Shard<R> {
        let Coordinators { host, config, .. } = &**coordinators;
        let (calls, called) = mpsc::channel(CALLS_MAX);
        let is_ready = Arc::new(AtomicBool::new(false));
        let weak = Arc::downgrade(&partition);
        let coordinator = Coordinator {
            coordinators: coordinators.clone(),
            host: host.clone(),
            directory: config.log_directories.get(partition.directory()).cloned().unwrap_or_default(),
            partition,
            cluster: coordinators.cluster.applied.subscribe(),
            epoch,
            role: PhantomData::<fn() -> R>,
            is_ready: is_ready.clone(),
        };
        Shard { partition: weak, epoch, calls, is_ready, _task: spawn(host, coordinator.run(called)) }
    }

    pub(super) fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// A repair replaces the partition within one leader epoch.
    pub(super) fn is_of<H: Host>(&self, partition: &Arc<Partition<H>>, epoch: LeaderEpoch) -> bool {
        self.epoch == epoch && std::ptr::addr_eq(self.partition.as_ptr(), Arc::as_ptr(partition))
    }

    /// Queues a request, and returns the receiver of its response.
    pub(super) fn send(
        &self,
        request: R::Request,
        precondition: Option<Precondition>,
    ) -> Result<oneshot::Receiver<Outcome<R>>, CoordinatorError<R::Error>> {
        if !self.is_ready.load(Ordering::Acquire) {
            return Err(CoordinatorError::Loading);
        }
        let (reply, response) = oneshot::channel();
        let call = Call::Request(Box::new(request), precondition, reply);
        self.calls.try_send(call).map_err(|_| CoordinatorError::Unavailable)?;
        Ok(response)
    }

    /// Queues an event, or drops it if the queue is full. A coordinator that reloads the log misses it too.
    pub(super) fn notify(&self, event: R::Event) {
        let _is_full = self.calls.try_send(Call::Event(event));
    }
}

struct Coordinator<H: Host, R> {
    coordinators: Arc<Coordinators<H>>,
    host: H,
    /// The log directory of the partition.
    directory: String,
    partition: Arc<Partition<H>>,
    /// This node's applied metadata.
    cluster: watch::Receiver<Arc<Image>>,
    epoch: LeaderEpoch,
    role: PhantomData<fn() -> R>,
    is_ready: Arc<AtomicBool>,
}

/// Why a coordinator stops serving requests.
enum Interruption {
    /// This broker no longer leads the partition in this epoch, or is handing it over.
    NotLeader,
    /// The state in memory may differ from the log, and must be loaded from it again.
    Reload,
}

impl<H: Host, R: Role> Coordinator<H, R> {
    async fn run(self, mut calls: mpsc::Receiver<Call<R>>) {
        let mut damage = Damage::default();
        loop {
            let interruption = match self.load(&mut damage).await {
                Ok(role) => {
                    self.host.witness(Event::CoordinatorLoaded { partition: self.partition.id, epoch: self.epoch });
                    self.is_ready.store(true, Ordering::Release);
                    let ended = ActiveCoordinator::new(&self, role, damage.was_skipped()).run(&mut calls).await;
                    self.is_ready.store(false, Ordering::Release);
                    ended
                }
                Err(interruption) => interruption,
            };
            let is_refused = matches!(interruption, Interruption::NotLeader);
            // A change of leader drops the shard. A refusal proves none: a handover may be abandoned in the same epoch.
            if calls.is_closed() || is_refused && self.ends_at_refusal() {
                return;
            }
            if !is_refused {
                model::reached!("a coordinator began again with what its log has");
            }
            while let Ok(call) = calls.try_recv() {
                if let Call::Request(_, _, reply) = call
                    && !is_refused
                {
                    let _client_gone = reply.send(Err(CoordinatorError::Unavailable));
                }
            }
            self.host.sleep(RETRY_BACKOFF).await;
        }
    }

    fn ends_at_refusal(&self) -> bool {
        model::planted!(
            self.host.planted(),
            "coordinator-ends-with-handover",
            missing: "A coordinator loads its log again if its broker abandons a handover and remains the leader.",
            had: "Trial's broker",
            breaks: "its groups or transactions get COORDINATOR_LOAD_IN_PROGRESS until the next election",
        )
    }

    /// Classifies a log error and reports it to the replica manager. Nothing else would report it if only coordinators
    /// write to this log directory.
    fn on_log_error(&self, error: PartitionError) -> Interruption {
        tracing::debug!(partition = %self.partition.id, %error, "coordinator cannot read or write its log");
        self.coordinators.replicas.handle_error(self.partition.id, &error);
        match error {
            PartitionError::Refused(roles::replica::Refusal::NotEnoughReplicas) => Interruption::Reload,
            PartitionError::Refused(_) => Interruption::NotLeader,
            PartitionError::Batch(_)
            | PartitionError::Storage(_)
            | PartitionError::Remote(_)
            | PartitionError::NoTransaction
            | PartitionError::InTransaction
            | PartitionError::VerificationOutdated
            | PartitionError::CoordinatorDeposed => Interruption::Reload,
        }
    }
}

/// A coordinator that has loaded its log and serves requests.
struct ActiveCoordinator<'a, H: Host, R: Role> {
    coordinator: &'a Coordinator<H, R>,
    role: R,
    memory: Reservation,
    /// Records of the log were skipped, so the role cannot be compared with it.
    has_gaps: bool,
    loaded_at: Time,
    replies: SortedMap<Ticket, Reply<R>>,
    next_ticket: u64,
    decisions: Vec<Decision<R>>,
    /// Uncommitted batches: the end offset of each, and the receiver of its commit result.
    appended: VecDeque<(Offset, partition::PendingAppend)>,
    /// For each key with uncommitted records, the end offset of the last one.
    uncommitted: SortedMap<Name, Offset>,
    /// Responses that wait for a commit, ordered by the end offset that they need and then by arrival.
    waiting: SortedMap<(Offset, Ticket), Result<R::Response, R::Error>>,
    /// Effects that wait for a commit, in the same order.
    pending_effects: SortedMap<(Offset, u64), R::Effect>,
    running_effects: FuturesUnordered<Pin<Box<dyn Future<Output = R::Event> + Send>>>,
    end: Offset,
}

/// The records that are being collected for one batch.
#[derive(Default)]
struct PendingBatch {
    records: Vec<Record>,
    keys: Vec<KeySent>,
    names: Vec<Name>,
    bytes: usize,
    writer: Option<(ProducerId, i16)>,
}

impl<'a, H: Host, R: Role> ActiveCoordinator<'a, H, R> {
    fn new(coordinator: &'a Coordinator<H, R>, role: R, has_gaps: bool) -> ActiveCoordinator<'a, H, R> {
        ActiveCoordinator {
            coordinator,
            memory: Reservation::new(coordinator.coordinators.limits.clone(), role.footprint()),
            role,
            has_gaps,
            loaded_at: coordinator.host.now(),
            replies: SortedMap::new(),
            next_ticket: 0,
            decisions: Vec::new(),
            appended: VecDeque::new(),
            uncommitted: SortedMap::new(),
            waiting: SortedMap::new(),
            pending_effects: SortedMap::new(),
            running_effects: FuturesUnordered::new(),
            end: Offset::ZERO,
        }
    }

    async fn run(mut self, calls: &mut mpsc::Receiver<Call<R>>) -> Interruption {
        let mut not_before = Time::ZERO;
        self.begin();
        if buggify!(self.coordinator.host, "a new coordinator read its log again", 0.5)
            // A streams group may change when it resumes, and its records are not in the log yet.
            && !self.decisions.iter().any(|decision| matches!(decision, Decision::Append { .. }))
            && let Err(interruption) = self.compare_with_log().await
        {
            return interruption;
        }
        if let Err(interruption) = self.append() {
            return interruption;
        }
        let host = &self.coordinator.host;
        let mut audit = pin!(host.audit_requested());
        loop {
            if self.memory.needs_measurement(self.coordinator.host.now()) {
                self.memory.set(self.role.footprint());
            }
            let measure_at = self.memory.deadline();
            let deadline = self.role.deadline().map(|deadline| deadline.max(not_before));
            let result = tokio::select! {
                biased;
                committed = next_commit(&mut self.appended) => self.committed(committed),
                () = &mut audit, if self.appended.is_empty() => {
                    audit.set(host.audit_requested());
                    self.compare_with_log().await
                }
                Some(event) = self.running_effects.next() => self.on_event(event),
                call = calls.recv() => match call {
                    Some(call) => self.on_calls(call, calls),
                    None => return Interruption::NotLeader,
                },
                () = self.coordinator.host.sleep_until(measure_at.unwrap_or_default()),
                    if measure_at.is_some() => continue,
                () = self.coordinator.host.sleep_until(deadline.unwrap_or_default()), if deadline.is_some() => {
                    match self.coordinator.partition.check_can_append(self.coordinator.epoch) {
                        Ok(()) => {
                            self.step(|role, moment, out| role.tick(moment, out));
                            self.append()
                        }
                        // Timeouts are postponed while their results cannot be written.
                        Err(roles::replica::Refusal::NotEnoughReplicas) => {
                            not_before = self.coordinator.host.now() + RETRY_BACKOFF;
                            Ok(())
                        }
                        Err(_) => Err(Interruption::NotLeader),
                    }
                }
            };
            let result = match result {
                Ok(())
                    if self.appended.is_empty()
                        && buggify!(self.coordinator.host, "a coordinator read its log again", 0.05) =>
                {
                    self.compare_with_log().await
                }
                result => result,
            };
            if let Err(interruption) = result {
                return interruption;
            }
        }
    }

    /// Starts the role after loading, before the first request.
    fn begin(&mut self) {
        let host = &self.coordinator.host;
        let cluster = self.coordinator.cluster.borrow().clone();
        let moment = Moment { now: host.now(), clock: host.wall_clock(), chance: 0, cluster: &cluster };
        self.role.begin(moment, &mut self.decisions);
        host.publish_state(self.coordinator.partition.id, &|| self.role.fields());
    }

    /// Traces whether the state equals a fresh replay of the log. No append may be in flight.
    async fn compare_with_log(&mut self) -> Result<(), Interruption> {
        if self.has_gaps {
            return Ok(());
        }
        let replayed = self.coordinator.read_intact_log(&mut |_, _| {}).await?;
        let (partition, are_equal) = (self.coordinator.partition.id, self.role.matches_replay(&replayed));
        if !are_equal && let Some((field, in_memory)) = difference::first(&self.role, &replayed) {
            let difference = Box::new(self.coordinator.trace_field(field, in_memory).await?);
            self.coordinator.host.witness(Event::StateDiffers { partition, difference });
        }
        self.coordinator.host.witness(Event::DecisionsCompared { partition, are_equal });
        Ok(())
    }

    /// Handles the completion of an effect.
    fn on_event(&mut self, event: R::Event) -> Result<(), Interruption> {
        self.step(|role, moment, out| role.on_event(moment, event, out));
        self.append()
    }

    /// Processes this call and all that are queued, and appends their records together.
    fn on_calls(&mut self, first: Call<R>, calls: &mut mpsc::Receiver<Call<R>>) -> Result<(), Interruption> {
        let mut next = Some(first);
        while let Some(call) = next {
            match call {
                Call::Request(request, precondition, reply) => self.on_request(request, precondition, reply)?,
                Call::Event(event) => self.step(|role, moment, out| role.on_event(moment, event, out)),
            }
            next = calls.try_recv().ok();
        }
        self.append()
    }

    fn on_request(
        &mut self,
        request: Box<R::Request>,
        precondition: Option<Precondition>,
        reply: Reply<R>,
    ) -> Result<(), Interruption> {
        if R::may_write(&request)
            && let Err(refusal) = self.coordinator.partition.check_can_append(self.coordinator.epoch)
        {
            tracing::debug!(error = %refusal, "coordinator cannot write to its log; refusing the request");
            let _client_gone = reply.send(Err(CoordinatorError::Unavailable));
            return Ok(());
        }
        let is_late = model::planted!(
            self.coordinator.host.planted(),
            "coordinator-available-late",
            missing: "A coordinator serves requests as soon as it has loaded its log.",
            had: "a risk of any retriable error",
            breaks: "clients retry for 15 s after each change of coordinator",
        ) && self.coordinator.host.now() < self.loaded_at + Duration::from_secs(15);
        if is_late || precondition.is_some_and(|holds| !holds()) {
            let _client_gone = reply.send(Err(CoordinatorError::Unavailable));
            return Ok(());
        }
        if let Err(error) = self.reserve_memory(&request) {
            model::reached!("a coordinator had no memory for a request");
            self.coordinator.host.witness_coordinator_full(R::key(&request).unwrap_or_default());
            let _client_gone = reply.send(Err(error));
            return Ok(());
        }
        let (ticket, before) = (Ticket(self.next_ticket), self.decisions.len());
        self.next_ticket += 1;
        self.replies.insert(ticket, reply);
        self.step(|role, moment, out| role.on_request(moment, ticket, request, out));
        // The preconditions of later requests read the log's producer state. These have batches of their own anyway.
        let is_transactional =
            |one: &Decision<R>| matches!(one, Decision::Append { writer: Some(_), .. } | Decision::End { .. });
        if self.decisions[before..].iter().any(is_transactional) { self.append() } else { Ok(()) }
    }

    fn reserve_memory(&mut self, request: &R::Request) -> Result<(), CoordinatorError<R::Error>> {
        let Coordinator { host, cluster, .. } = self.coordinator;
        let is_unlimited = model::planted!(
            host.planted(),
            "coordinator-state-unlimited",
            missing: "A coordinator refuses a request that would take its state past the memory limit.",
            had: "Trial's broker",
            breaks: "abandoned groups and transactional ids pile up until the broker runs out of memory",
        );
        if is_unlimited || !R::may_write(request) {
            return Ok(());
        }
        let cluster = cluster.borrow().clone();
        self.memory.grow(host.now(), self.role.growth(&cluster, request)).map_err(CoordinatorError::Full)
    }

    fn step(&mut self, act: impl FnOnce(&mut R, Moment<'_>, &mut Vec<Decision<R>>)) {
        let host = &self.coordinator.host;
        let chance = u128::from(host.entropy()) << 64 | u128::from(host.entropy());
        let cluster = self.coordinator.cluster.borrow().clone();
        let moment = Moment { now: host.now(), clock: host.wall_clock(), chance, cluster: &cluster };
        act(&mut self.role, moment, &mut self.decisions);
        self.memory.changed(moment.now);
        host.publish_state(self.coordinator.partition.id, &|| self.role.fields());
    }

    /// Appends the pending decisions in as few batches as possible. Then it sends the responses and starts the effects
    /// that do not depend on uncommitted records.
    fn append(&mut self) -> Result<(), Interruption> {
        let mut pending = PendingBatch::default();
        let (mut responses, mut effects) = (Vec::new(), Vec::new());
        let stops_writing = model::planted!(
            self.coordinator.host.planted(),
            "coordinator-stops-writing",
            missing: "A coordinator writes every change of its state to its log, not only the first few.",
            had: "a risk of any state that is kept both in memory and in a log",
            breaks: "the next coordinator starts from old offsets, transactions and share state",
        ) && Offset(3) < self.end;
        for decision in std::mem::take(&mut self.decisions) {
            match decision {
                Decision::Append { .. } if stops_writing => {}
                Decision::Append { of, record, writer } => {
                    if pending.writer != writer || BATCH_BYTES_MAX <= pending.bytes {
                        self.write(std::mem::take(&mut pending))?;
                    }
                    pending.writer = writer;
                    pending.keys.push(KeySent::new(record.key.as_deref().unwrap_or_default(), record.value.is_none()));
                    pending.bytes += record_size(&record);
                    pending.records.push(record);
                    pending.names.push(of);
                }
                Decision::End { mut of, marker } => {
                    self.write(std::mem::take(&mut pending))?;
                    of.push(Name::default());
                    self.write_batch(marker.encode(self.coordinator.host.wall_clock()).into(), &[], of)?;
                }
                Decision::Perform { of, effect } => effects.push((of, effect)),
                Decision::Reply { ticket, response, of } => responses.push((ticket, response, of)),
                Decision::Witness(event) => self.coordinator.host.witness(event),
            }
        }
        self.write(pending)?;
        let responds_early = self.coordinator.host.planted().has(Bug::DecisionToldEarly);
        for (ticket, response, of) in responses {
            match of.and_then(|name| self.uncommitted.get(&name)).copied() {
                Some(end) if !responds_early => {
                    self.waiting.insert((end, ticket), response);
                }
                end => self.respond(ticket, end, response),
            }
        }
        let acts_early = self.coordinator.host.planted().has(Bug::MarkersBeforeDecision);
        for (of, effect) in effects {
            let end = self.uncommitted.get(&of).copied().filter(|_| !acts_early).unwrap_or(Offset::ZERO);
            let number = self.next_ticket;
            self.next_ticket += 1;
            self.pending_effects.insert((end, number), effect);
        }
        self.perform(Offset::ZERO);
        Ok(())
    }

    fn write(&mut self, pending: PendingBatch) -> Result<(), Interruption> {
        let PendingBatch { records, keys, names, writer, .. } = pending;
        if records.is_empty() {
            return Ok(());
        }
        let Some((producer, epoch)) = writer else {
            return self.write_batch(
                encode_batch(&records, Compression::None, ProducerFields::default()),
                &keys,
                names,
            );
        };
        let fields = ProducerFields { id: producer.0, epoch, base_sequence: -1 };
        let mut batch = BytesMut::from(&encode_batch(&records, Compression::None, fields)[..]);
        mark_transactional(&mut batch);
        self.write_batch(batch.freeze(), &keys, names)
    }

    fn write_batch(&mut self, bytes: Bytes, keys: &[KeySent], names: Vec<Name>) -> Result<(), Interruption> {
        let Coordinator { host, partition, epoch, .. } = self.coordinator;
        if let Ok(header) = BatchHeader::parse(&bytes) {
            host.witness(Event::BatchSent { partition: partition.id, crc: header.crc });
        }
        let response = partition
            .append_for_coordinator(*epoch, &bytes, keys)
            .map_err(|error| self.coordinator.on_log_error(error))?;
        self.end = partition.log_status().end;
        for name in names {
            self.uncommitted.insert(name, self.end);
        }
        self.appended.push_back((self.end, response));
        Ok(())
    }

    /// Everything below `end` is committed. `None` means that the result is unknown because leadership was lost.
    fn committed(&mut self, end: Option<Offset>) -> Result<(), Interruption> {
        let end = end.ok_or(Interruption::NotLeader)?;
        self.uncommitted.retain(|_, last| end < *last);
        while let Some(waiting) = self.waiting.first_entry().filter(|first| first.key().0 <= end) {
            let ((end, ticket), response) = waiting.remove_entry();
            self.respond(ticket, Some(end), response);
        }
        self.perform(end);
        Ok(())
    }

    /// Starts the effects that depend on nothing above `end`.
    fn perform(&mut self, end: Offset) {
        while let Some(effect) = self.pending_effects.first_entry().filter(|first| first.key().0 <= end) {
            self.running_effects.push(R::perform(
                self.coordinator.coordinators.clone(),
                self.coordinator.epoch,
                effect.remove(),
            ));
        }
    }

    /// Sends a response that depends on the log below `end`, or on no uncommitted record if `end` is `None`.
    fn respond(&mut self, ticket: Ticket, end: Option<Offset>, response: Result<R::Response, R::Error>) {
        let Coordinator { host, partition, epoch, .. } = self.coordinator;
        if let Some(end) = end {
            host.witness(Event::CoordinatorAnswered { partition: partition.id, epoch: *epoch, end });
        }
        if let Some(reply) = self.replies.remove(&ticket) {
            let _client_gone = reply.send(response.map_err(CoordinatorError::Refused));
        }
    }
}

/// Waits for the next commit and returns the committed end offset. Never returns if no batch is in flight.
async fn next_commit(appended: &mut VecDeque<(Offset, partition::PendingAppend)>) -> Option<Offset> {
    let Some((end, response)) = appended.front_mut() else { return std::future::pending().await };
    let (mut committed, mut is_known) = (*end, matches!(response.await, Ok(Ok(_))));
    appended.pop_front();
    while is_known && let Some((end, response)) = appended.front_mut() {
        let Some(next) = response.now_or_never() else { break };
        (committed, is_known) = (*end, matches!(next, Ok(Ok(_))));
        appended.pop_front();
    }
    is_known.then_some(committed)
}
