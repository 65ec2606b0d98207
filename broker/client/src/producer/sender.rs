//! The producer's background task: batches records, dispatches the batches to their leaders, and retries.

use std::collections::VecDeque;
use std::sync::Arc;

use host::{Host, Task, buggify};
use model::sorted::SortedMap;
use model::{BatchHeader, Endpoint, Event, PartitionId, ProducerId, Time, TopicId};
use protocol::ErrorCode;
use protocol::messages::{ApiKey, InitProducerIdRequest};
use protocol::records::Record;
use tokio::sync::{mpsc, oneshot};

use super::announced::Announced;
use super::batch::{Batch, OpenBatch, Outcome, Reply, breaks_sequences, is_definite, is_retriable};
use super::buffer::Buffer;
use super::connection::{Done, ProduceConnection};
use super::queues::{Queue, Queues};
use super::sequences::{Break, Identity, Sequences};
use super::{Acks, InTransactions, ProducerConfig, Reason, TransactionError, TransactionVersion};
use crate::backoff::Backoff;
use crate::partition::partition_of_key;
use crate::{ClientError, Cluster, TopicPartition, fatal};

/// Maximum commands drained before a dispatch, so that records queued together are sent together.
const COMMANDS_AT_ONCE: usize = 1024;

pub(super) enum Command {
    Submit(Submitted),
    /// The sender gives it its place in the send order.
    SubmitBatch(Box<Batch>),
    GoOnAs(Identity),
    Resume(Identity, Vec<(TopicPartition, i32)>),
    /// The next transaction begins.
    GoOn,
    /// Sends lingering batches, and replies once nothing is pending.
    Flush(oneshot::Sender<()>),
}

/// A record as submitted by the application.
pub(super) struct Submitted {
    pub(super) topic: Arc<str>,
    pub(super) partition: Option<i32>,
    pub(super) record: Record,
    pub(super) size: usize,
    pub(super) deadline: Time,
    pub(super) reply: Reply,
}

/// A connection's task and its number of requests in flight.
struct Link {
    requests: mpsc::UnboundedSender<Vec<Batch>>,
    in_flight: usize,
    _task: Task,
}

/// The result of a metadata refresh.
type Refreshed = Result<Vec<(Arc<str>, ErrorCode)>, ClientError>;

/// The result of InitProducerId.
type Identified = Result<ProducerId, ClientError>;

pub(super) struct Sender<H: Host> {
    cluster: Cluster<H>,
    config: ProducerConfig,
    transactions: Option<InTransactions>,
    /// Only for transaction version 1. In version 2, leaders add the partitions.
    announced: Option<Announced<H>>,
    buffer: Arc<Buffer>,
    queues: Queues,
    /// Records of topics whose partitions are not known yet.
    unplaced: SortedMap<Arc<str>, VecDeque<Submitted>>,
    /// Per topic, the partition for keyless records until its batch is closed.
    sticky: SortedMap<Arc<str>, i32>,
    links: SortedMap<Endpoint, Link>,
    flushes: Vec<oneshot::Sender<()>>,
    next_place: u64,
    /// None if the producer is not idempotent.
    sequences: Option<Sequences>,
    identifying: Option<Task>,
    identified: (mpsc::UnboundedSender<Identified>, mpsc::UnboundedReceiver<Identified>),
    retries_max: u32,
    retry_backoff: Backoff,
    refresh_backoff: Backoff,
    /// The earliest time for the next metadata refresh.
    refresh_at: Time,
    refresh_needed: bool,
    refreshes: u64,
    /// With `acks=0` no response reports a new leader, so the first record after this time refreshes the metadata.
    metadata_expires_at: Time,
    refreshing: Option<Task>,
    refreshed: (mpsc::UnboundedSender<Refreshed>, mpsc::UnboundedReceiver<Refreshed>),
    done: (mpsc::UnboundedSender<Done>, mpsc::UnboundedReceiver<Done>),
}

impl<H: Host> Sender<H> {
    pub(super) fn new(
        cluster: Cluster<H>,
        config: ProducerConfig,
        transactions: Option<InTransactions>,
        buffer: Arc<Buffer>,
    ) -> Sender<H> {
        let sequences = config.is_idempotent().then(Sequences::default);
        let announces = transactions.as_ref().filter(|transactions| transactions.version == TransactionVersion::One);
        let announced = announces.map(|transactions| Announced::new(cluster.clone(), transactions));
        Sender {
            retries_max: u32::MAX,
            retry_backoff: cluster.backoff(),
            refresh_backoff: cluster.backoff(),
            cluster,
            config,
            transactions,
            announced,
            buffer,
            queues: Queues::default(),
            unplaced: SortedMap::new(),
            sticky: SortedMap::new(),
            links: SortedMap::new(),
            flushes: Vec::new(),
            next_place: 0,
            sequences,
            identifying: None,
            identified: mpsc::unbounded_channel(),
            refresh_at: Time::ZERO,
            refresh_needed: false,
            metadata_expires_at: Time::ZERO,
            refreshing: None,
            refreshes: 0,
            refreshed: mpsc::unbounded_channel(),
            done: mpsc::unbounded_channel(),
        }
    }

    pub(super) fn imitate_java(&mut self, retries: u32) {
        self.cluster.imitate_java();
        self.retries_max = retries;
    }

    pub(super) async fn run(mut self, mut commands: mpsc::UnboundedReceiver<Command>) {
        enum Input {
            Done(Done),
            Refreshed(Refreshed),
            Identified(Identified),
            Announced(Result<(), TransactionError>),
            Command(Command),
            Time,
        }

        let mut wake: Option<Time> = None;
        loop {
            let input = tokio::select! {
                biased;
                Some(done) = self.done.1.recv() => Input::Done(done),
                Some(refreshed) = self.refreshed.1.recv(), if self.refreshing.is_some() => Input::Refreshed(refreshed),
                Some(identified) = self.identified.1.recv(), if self.identifying.is_some() => {
                    Input::Identified(identified)
                }
                result = hear(&mut self.announced),
                    if self.announced.as_ref().is_some_and(Announced::is_asking) => Input::Announced(result),
                command = commands.recv() => match command {
                    Some(command) => Input::Command(command),
                    None => return,
                },
                () = self.cluster.host().sleep_until(wake.unwrap_or_default()), if wake.is_some() => Input::Time,
            };
            match input {
                Input::Done(done) => self.finish(done),
                Input::Refreshed(refreshed) => self.learn(refreshed),
                Input::Identified(identified) => self.identify(identified),
                Input::Announced(result) => {
                    if result.is_err() {
                        self.buffer.note_failure();
                    }
                }
                Input::Command(command) => self.take(command),
                Input::Time => {}
            }
            for _ in 0..COMMANDS_AT_ONCE {
                let Ok(command) = commands.try_recv() else { break };
                self.take(command);
            }
            wake = self.advance(self.cluster.host().now());
        }
    }

    /// The next timer deadline, given that the work due at `now` is done. A later reading of the clock would skip a
    /// retry that fell due in between.
    fn wake_at(&self, now: Time) -> Option<Time> {
        let queues = self.queues.iter().flat_map(|(_, _, queue)| {
            // One that has outlasted its linger time waits for a response.
            let due = |open: &OpenBatch| if now < open.linger_until { open.linger_until } else { open.deadline };
            let open = queue.open.as_ref().map(|open| due(open).min(open.deadline));
            let ready = queue.ready.front().map(|batch| batch.deadline);
            let retry = ready.map(|_deadline| queue.retry_at).filter(|at| now < *at);
            [open, ready, retry].into_iter().flatten()
        });
        let unplaced = self.unplaced.values().filter_map(|waiting| waiting.front().map(|first| first.deadline));
        let refresh = (self.refresh_needed && self.refreshing.is_none()).then_some(self.refresh_at);
        queues.chain(unplaced).chain(refresh).min()
    }

    fn take(&mut self, command: Command) {
        match command {
            Command::Submit(submitted) => self.place(submitted),
            Command::SubmitBatch(mut batch) => {
                batch.sequence = self.next_place;
                self.next_place += 1;
                self.queues.of(&batch.partition).ready.push_back(*batch);
            }
            Command::GoOnAs(identity) => {
                if let Some(sequences) = &mut self.sequences {
                    sequences.go_on_as(identity);
                }
                self.begin_transaction();
            }
            Command::Resume(identity, next) => {
                if let Some(sequences) = &mut self.sequences {
                    sequences.resume(identity, next);
                }
            }
            Command::GoOn => self.begin_transaction(),
            Command::Flush(reply) => self.flushes.push(reply),
        }
    }

    fn begin_transaction(&mut self) {
        if let Some(announced) = &mut self.announced {
            announced.begin_again();
        }
    }

    /// Puts a record into the open batch of its partition.
    fn place(&mut self, submitted: Submitted) {
        let count = self.cluster.partition_count(&submitted.topic).filter(|count| *count > 0);
        let Some(count) = count.filter(|_| !self.unplaced.contains_key(&submitted.topic)) else {
            self.refresh_needed = true;
            self.unplaced.entry(Arc::clone(&submitted.topic)).or_default().push_back(submitted);
            return;
        };
        self.place_among(submitted, count);
    }

    /// `count` is the number of the topic's partitions.
    fn place_among(&mut self, submitted: Submitted, count: i32) {
        let Submitted { topic, partition: chosen, record, size, deadline, reply } = submitted;
        let chosen = chosen.or_else(|| Some(partition_of_key(record.key.as_ref()?, count)));
        let mut partition = TopicPartition { partition: chosen.unwrap_or_else(|| self.sticky(&topic, count)), topic };
        let linger_until = self.cluster.host().now() + self.config.linger;
        let mut queue = self.queues.of(&partition);
        while queue.open.as_ref().is_some_and(|open| open.size + size > self.config.batch_bytes) {
            self.close(&partition, count);
            // In the partition that was just left, a record without a key would linger alone.
            partition.partition = chosen.unwrap_or_else(|| self.sticky(&partition.topic, count));
            queue = self.queues.of(&partition);
        }
        let open = queue.open.get_or_insert_with(|| OpenBatch::new(linger_until, deadline));
        open.push(record, size, reply);
        if open.size >= self.config.batch_bytes {
            self.close(&partition, count);
        }
    }

    /// The partition for records without a key.
    fn sticky(&mut self, topic: &Arc<str>, count: i32) -> i32 {
        let first = || (self.cluster.host().entropy() % count as u64) as i32;
        *self.sticky.entry(Arc::clone(topic)).or_insert_with(first)
    }

    /// Closes the open batch of a partition; records without a key go on to the next partition.
    fn close(&mut self, partition: &TopicPartition, count: i32) {
        let Some(queue) = self.queues.get_mut(partition) else { return };
        let Some(open) = queue.open.take() else { return };
        queue.ready.push_back(open.close(partition.clone(), self.next_place, self.config.compression));
        self.next_place += 1;
        if let Some(sticky) = self.sticky.get_mut(&partition.topic).filter(|sticky| **sticky == partition.partition) {
            *sticky = (*sticky + 1) % count;
        }
    }

    /// Does all work that is due or unblocked at `now`. Returns the next timer deadline.
    fn advance(&mut self, now: Time) -> Option<Time> {
        self.give_up(now);
        self.close_lingering(now);
        self.give_up_transaction();
        while self.dispatch(now) || self.cluster.is_like_java() && self.close_lingering(now) {}
        self.ask_for_metadata(now);
        self.ask_for_identity();
        if let (Some(announced), Some(writer)) =
            (&mut self.announced, self.sequences.as_ref().and_then(Sequences::identity))
        {
            announced.ask(writer);
        }
        self.queues.forget_idle();
        let is_asking = self.announced.as_ref().is_some_and(Announced::is_asking);
        if self.queues.is_empty() && self.unplaced.is_empty() && !is_asking {
            for flush in self.flushes.drain(..) {
                // The caller may have dropped the future.
                let _ = flush.send(());
            }
        }
        self.wake_at(now)
    }

    /// Fails records whose delivery timeout has expired.
    fn give_up(&mut self, now: Time) {
        for (topic, partition, queue) in self.queues.iter_mut() {
            if let Some(open) = queue.open.take_if(|open| open.deadline <= now) {
                let partition = TopicPartition { topic: Arc::clone(topic), partition };
                queue.ready.push_back(open.close(partition, self.next_place, self.config.compression));
                self.next_place += 1;
            }
            while let Some(batch) = queue.ready.pop_front_if(|batch| batch.deadline <= now) {
                let failure = batch.last_failure.as_deref().or(queue.blocked_by.as_deref());
                let has_leader = self.cluster.leader(&batch.partition).is_some();
                let reason = failure.filter(|_| has_leader).cloned().unwrap_or(Reason::NoLeader);
                break_off(&mut self.sequences, &batch, &reason);
                batch.fail(&reason, &self.buffer);
            }
        }
        for waiting in self.unplaced.values_mut() {
            while let Some(submitted) = waiting.pop_front_if(|submitted| submitted.deadline <= now) {
                fail_unplaced(submitted, Reason::NoLeader, &self.buffer);
            }
        }
        self.unplaced.retain(|_, waiting| !waiting.is_empty());
    }

    /// Fails the queued batches of a transaction that already has a failure.
    fn give_up_transaction(&mut self) {
        if self.transactions.is_some() && self.buffer.has_failed() {
            for (_, _, queue) in self.queues.iter_mut() {
                let reason = Reason::Refused(ErrorCode::InvalidTxnState);
                queue.ready.drain(..).for_each(|batch| batch.fail(&reason, &self.buffer));
            }
        }
    }

    /// False if no batch was due.
    fn close_lingering(&mut self, now: Time) -> bool {
        let flushing = !self.flushes.is_empty();
        let over = |queue: &Queue| queue.open.as_ref().is_some_and(|open| flushing || open.linger_until <= now);
        let lingering = self.queues.iter().filter(|(_, _, queue)| over(queue));
        let lingering = lingering.filter_map(|(topic, partition, queue)| {
            let partition = TopicPartition { topic: Arc::clone(topic), partition };
            (!self.cluster.is_like_java() || self.has_room(&partition, queue)).then_some(partition)
        });
        let lingering: Vec<_> = lingering.collect();
        for partition in &lingering {
            let count = self.cluster.partition_count(&partition.topic).unwrap_or(1).max(1);
            self.close(partition, count);
        }
        !lingering.is_empty()
    }

    /// Whether another batch of this partition would not have to wait for earlier ones.
    fn has_room(&self, partition: &TopicPartition, queue: &Queue) -> bool {
        let link = || self.links.get(&self.cluster.leader(partition)?.endpoint);
        queue.ready.is_empty()
            && queue.in_flight.len() < self.config.in_flight_per_partition()
            && link().is_none_or(|link| link.in_flight < self.config.in_flight_max)
    }

    /// Gives one batch of each partition that is ready to its leader's connection; false if none may go.
    fn dispatch(&mut self, now: Time) -> bool {
        if self.queues.iter().all(|(_, _, queue)| queue.ready.is_empty()) {
            return false;
        }
        let mut requests = SortedMap::<Endpoint, (Vec<Batch>, usize)>::new();
        for (topic, partition, queue) in self.queues.iter_mut() {
            let may_go = queue.in_flight.len() < self.config.in_flight_per_partition() && queue.retry_at <= now;
            if !may_go || queue.ready.is_empty() {
                continue;
            }
            let partition = &TopicPartition { topic: Arc::clone(topic), partition };
            if self.announced.as_mut().is_some_and(|announced| !announced.has(partition)) {
                continue;
            }
            if let Some(sequences) = &mut self.sequences
                && !queue.number(partition, sequences, self.transactions.is_some(), &self.buffer)
            {
                continue;
            }
            let Some(batch) = queue.ready.front() else { continue };
            let Some(leader) = self.cluster.leader(partition) else {
                let count = self.cluster.partition_count(&partition.topic);
                // A partition that has had a leader is missing only from the metadata of a broker that lags.
                let was_sent = 0 < batch.failed_attempts || !queue.in_flight.is_empty();
                let is_missing = !was_sent && count.is_some_and(|count| !(0..count).contains(&partition.partition));
                // It may be new, and the first refresh may have been under way already.
                if is_missing && *queue.missing_since.get_or_insert(self.refreshes) + 2 <= self.refreshes {
                    queue.missing_since = None;
                    let reason = Reason::NoPartition(partition.partition);
                    for batch in queue.ready.drain(..) {
                        break_off(&mut self.sequences, &batch, &reason);
                        batch.fail(&reason, &self.buffer);
                    }
                } else {
                    self.refresh_needed = true;
                }
                continue;
            };
            let goes_alone =
                self.sequences.as_ref().is_some_and(|sequences| !sequences.may_pipeline(partition, &leader.endpoint));
            if goes_alone && !queue.in_flight.is_empty() {
                continue;
            }
            let link_in_flight = self.links.get(&leader.endpoint).map_or(0, |link| link.in_flight);
            let (batches, bytes) = requests.entry(leader.endpoint).or_default();
            let has_room = batches.is_empty() || *bytes + batch.bytes.len() <= self.config.request_bytes_max;
            if link_in_flight < self.config.in_flight_max && has_room {
                *bytes += batch.bytes.len();
                witness_sent(self.cluster.host(), leader.topic, batch);
                batch.announce_retry();
                queue.in_flight.insert(batch.sequence);
                batches.extend(queue.ready.pop_front());
            }
        }
        requests.retain(|_, (batches, _)| !batches.is_empty());
        let has_any = !requests.is_empty();
        for (endpoint, (batches, _)) in requests {
            self.send(endpoint, batches);
        }
        has_any
    }

    fn send(&mut self, endpoint: Endpoint, batches: Vec<Batch>) {
        let link = match self.links.get_mut(&endpoint) {
            Some(link) => link,
            None => {
                let link = self.link(&endpoint);
                self.links.entry(endpoint).or_insert(link)
            }
        };
        link.in_flight += 1;
        let sent = link.requests.send(batches);
        assert!(sent.is_ok(), "a connection task must outlive its link");
    }

    /// A new connection's task.
    fn link(&self, endpoint: &Endpoint) -> Link {
        let (requests, received) = mpsc::unbounded_channel();
        let connection = ProduceConnection {
            cluster: self.cluster.clone(),
            endpoint: endpoint.clone(),
            acks: self.config.acks,
            transactional_id: self.transactions.as_ref().map(|transactions| transactions.id.clone()),
            in_flight_max: self.config.in_flight_max,
            done: self.done.0.clone(),
        };
        let task = host::spawn(self.cluster.host(), connection.run(received));
        Link { requests, in_flight: 0, _task: task }
    }

    fn finish(&mut self, done: Done) {
        if done.outcomes.is_empty() {
            self.metadata_expires_at = Time::ZERO;
            return;
        }
        if let Some(link) = self.links.get_mut(&done.endpoint) {
            link.in_flight -= 1;
        }
        let now = self.cluster.host().now();
        for (mut batch, outcome) in done.outcomes {
            let queue = self.queues.of(&batch.partition);
            queue.in_flight.remove(&batch.sequence);
            match outcome {
                Outcome::Written(base) => {
                    queue.blocked_by = None;
                    if let (Some(sequences), Some(stamp)) = (&mut self.sequences, batch.stamp) {
                        sequences.note_taken(&batch.partition, stamp, &done.endpoint);
                    }
                    batch.succeed(base, &self.buffer);
                }
                Outcome::Failed(reason) => {
                    // After any error, the leader may have changed.
                    self.refresh_needed = true;
                    batch.failed_attempts += 1;
                    queue.blocked_by = is_definite(&reason).then(|| Box::new(reason.clone()));
                    let pause = self.retry_backoff.after(batch.failed_attempts, self.cluster.host().entropy());
                    queue.retry_at = queue.retry_at.max(now + pause);
                    if let Some(sequences) = &mut self.sequences {
                        sequences.note_not_taken(&batch.partition);
                        if !matches!(reason, Reason::Refused(_)) {
                            sequences.note_disconnected(&done.endpoint);
                        }
                        if let Reason::Refused(code) = &reason
                            && breaks_sequences(*code)
                            && queue.is_first(&batch)
                        {
                            model::reached!("a broker did not take a producer's next sequence");
                            if let Some(kind) = fatal::of_idempotent(*code, batch.in_doubt)
                                && self.transactions.is_none()
                                && sequences.broken(&batch.partition).is_none()
                            {
                                fatal::report(self.cluster.host(), ApiKey::Produce, *code, kind);
                            }
                            // Retention may have deleted the producer's records, including this batch.
                            let may_be_deleted = *code == ErrorCode::UnknownProducerId && batch.in_doubt;
                            let why = if may_be_deleted { Break::InDoubt } else { Break::Missing };
                            sequences.break_off(&batch.partition, why);
                            if *code == ErrorCode::InvalidProducerEpoch {
                                sequences.forget_identity();
                            }
                        }
                    }
                    self.try_again(batch, &reason, now);
                }
            }
        }
    }

    /// Requeues a batch in send order, or fails it.
    fn try_again(&mut self, mut batch: Batch, reason: &Reason, now: Time) {
        if let (Some(transactions), Reason::Refused(code), Some(stamp)) = (&self.transactions, reason, batch.stamp) {
            transactions.fatal.note(self.cluster.host(), ApiKey::Produce, *code, stamp.identity.fenced());
            // After a failure the producer itself may have aborted the transaction.
            if *code == ErrorCode::InvalidTxnState && !self.buffer.has_failed() {
                transactions.fatal.report_invalid_state(self.cluster.host(), stamp.identity);
            }
        }
        let breaks_transaction = matches!(reason, Reason::Refused(code) if breaks_sequences(*code));
        if self.transactions.is_some() && breaks_transaction {
            return batch.fail(reason, &self.buffer);
        }
        batch.failed_requests += u32::from(!matches!(reason, Reason::Call(error) if error.is_unsent()));
        let may_retry = self.config.retries && batch.failed_requests <= self.retries_max;
        if !may_retry || !is_retriable(reason) || batch.deadline <= now {
            break_off(&mut self.sequences, &batch, reason);
            return batch.fail(reason, &self.buffer);
        }
        model::reached!(model::coverage::PRODUCER_RETRIED);
        batch.note(reason);
        let ready = &mut self.queues.of(&batch.partition).ready;
        let place = ready.partition_point(|other| other.sequence < batch.sequence);
        ready.insert(place, batch);
    }

    fn ask_for_metadata(&mut self, now: Time) {
        if buggify!(*self.cluster.host(), "a producer asked for metadata without need", 0.05) {
            self.refresh_needed = true;
        }
        let has_records = !self.queues.is_empty() || !self.unplaced.is_empty();
        let can_expire = self.config.acks == Acks::None || self.cluster.is_like_java();
        let is_expired = can_expire && has_records && self.metadata_expires_at <= now;
        if !(self.refresh_needed || is_expired) || self.refreshing.is_some() || now < self.refresh_at {
            return;
        }
        if has_records {
            self.metadata_expires_at = now + self.config.client.metadata_age_max;
        }
        let mut topics: Vec<Arc<str>> = self.unplaced.keys().cloned().collect();
        topics.extend(self.queues.topics().cloned());
        topics.sort();
        topics.dedup();
        // Other clients do this after losing a broker, and may then return to a stale leader.
        if buggify!(*self.cluster.host(), "a producer forgot which leaders it had known", 0.2) {
            self.cluster.forget(&topics);
        }
        let (cluster, answer) = (self.cluster.clone(), self.refreshed.0.clone());
        self.refreshing = Some(host::spawn(self.cluster.host(), async move {
            // The producer may have been dropped.
            let _ = answer.send(cluster.refresh(Some(&topics)).await);
        }));
    }

    fn ask_for_identity(&mut self) {
        let is_known = self.transactions.is_some() || self.sequences.as_ref().is_none_or(Sequences::is_identified);
        if is_known || self.identifying.is_some() || self.queues.is_empty() {
            return;
        }
        let (cluster, answer) = (self.cluster.clone(), self.identified.0.clone());
        self.identifying = Some(host::spawn(self.cluster.host(), async move {
            // The producer may have been dropped.
            let _ = answer.send(cluster.retry(|| producer_id(&cluster)).await);
        }));
    }

    fn identify(&mut self, identified: Identified) {
        self.identifying = None;
        let Some(sequences) = &mut self.sequences else { return };
        match identified {
            Ok(id) => sequences.identify(id),
            // The operation timed out. The request is repeated while batches are still queued.
            Err(error) if error.is_retriable() => model::reached!("a producer waited long for its id"),
            Err(error) => {
                let reason = Reason::NoProducerId(error);
                for (_, _, queue) in self.queues.iter_mut() {
                    queue.ready.drain(..).for_each(|batch| batch.fail(&reason, &self.buffer));
                }
            }
        }
    }

    fn learn(&mut self, refreshed: Refreshed) {
        let host = self.cluster.host();
        self.refreshing = None;
        self.refreshes += 1;
        self.refresh_needed = false;
        self.refresh_at = host.now() + self.refresh_backoff.next(host.entropy());
        if let Ok(errors) = refreshed {
            if errors.is_empty() {
                self.refresh_backoff.reset();
            }
            for (topic, code) in errors.into_iter().filter(|(_, code)| !code.is_retriable()) {
                for submitted in self.unplaced.remove(&topic).into_iter().flatten() {
                    fail_unplaced(submitted, Reason::Refused(code), &self.buffer);
                }
            }
        }
        for (topic, waiting) in std::mem::take(&mut self.unplaced) {
            if self.cluster.partition_count(&topic).is_some_and(|count| count > 0) {
                waiting.into_iter().for_each(|submitted| self.place(submitted));
            } else {
                self.refresh_needed = true;
                self.unplaced.insert(topic, waiting);
            }
        }
    }
}

async fn hear<H: Host>(announced: &mut Option<Announced<H>>) -> Result<(), TransactionError> {
    match announced {
        Some(announced) => announced.hear().await,
        None => std::future::pending().await,
    }
}

/// Breaks the partition's sequence when a numbered batch fails, since later batches would leave a gap.
fn break_off(sequences: &mut Option<Sequences>, batch: &Batch, reason: &Reason) {
    if let Some(sequences) = sequences.as_mut().filter(|_| batch.stamp.is_some()) {
        let why = if batch.may_be_written(reason) { Break::InDoubt } else { Break::Missing };
        sequences.break_off(&batch.partition, why);
    }
}

/// Traces a batch, for the check that every batch in a log was sent. This must precede its arrival, and happen while
/// the topic id is known: the topic may be deleted or recreated before the batch is sent.
fn witness_sent<H: Host>(host: &H, topic: TopicId, batch: &Batch) {
    if let Ok(header) = BatchHeader::parse(&batch.bytes) {
        let partition = PartitionId { topic, index: batch.partition.partition };
        host.witness(Event::BatchSent { partition, crc: header.crc });
    }
}

async fn producer_id<H: Host>(cluster: &Cluster<H>) -> Identified {
    let request = |_version: i16| {
        InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(i32::MAX)
    };
    let (endpoint, answer) = cluster.ask_any_node(request).await?;
    match ClientError::from_code(answer.error_code, None) {
        None => Ok(ProducerId(answer.producer_id.0)),
        Some(error) => {
            cluster.prefer_brokers_to(endpoint);
            Err(error)
        }
    }
}

fn fail_unplaced(submitted: Submitted, reason: Reason, buffer: &Buffer) {
    buffer.failed(submitted.size);
    // The caller may have dropped the future.
    let _ = submitted.reply.result.send(Err(super::SendError::NotWritten(reason)));
}

#[cfg(test)]
mod tests;
