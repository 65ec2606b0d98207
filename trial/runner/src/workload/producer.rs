//! A producer: numbered records at a steady rate, now and then several at once.
//!
//! It waits for its answers before it goes on, as long as its client tries; what was due meanwhile is left out, and
//! counted. So a key's records have one order, which readers must see. One that behaves like Kafka's Java producer
//! keeps to its rate instead, however many records are in flight.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use client::{Compression, Message, ProducerConfig, RecordHeader, SendError, partition_of_key};
use evidence::internal::Note;
use evidence::{Action, Key, MicroOperation, Process};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt};
use host::buggify;
use model::Time;
use parking_lot::Mutex;
use scenarios::internal::Properties;
use scenarios::{Acks, Codec};
use sim::Stream;

use super::clients::{Finishing, IN_FLIGHT_MAX, Kind, Stage, Starter, Unfinished};
use super::{ClientHost, Identity, WorkloadContext, like_java, sleep_until};
use crate::cluster::{claims, client_timeouts};
use crate::nodes::{ClientStatus, Life};
use crate::workload::old_producer::OldProducer;

/// One send in so many is of several records.
const BURST_ODDS: u64 = 10;

/// Records that are sent at once at most.
const BURST_MAX: u64 = 5;

/// Of a producer that pipelines: how long after one request the next follows.
const PIPELINE_GAP: Duration = Duration::from_micros(50);

/// One record in this many is large, unless its scenario says otherwise: it spans disk sectors and network segments.
const LARGE_ODDS: u64 = 10;
const LARGE_BYTES_MAX: u64 = 4_000;

/// How far the timestamp of a record may be behind its producer's clock, so that those of a batch are out of order.
const TIMESTAMP_AGE_MS_MAX: u64 = 200;

/// The header that tells the number of a record without a value.
pub(super) const NUMBER: &str = "number";

/// After this a record is given up: longer than an election, shorter than a run.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a producer with a low rate checks whether it is to stop.
const STOP_POLL: Duration = Duration::from_millis(250);

const PHASE_MAX: Duration = Duration::from_millis(100);

/// A timer fires up to this late, which is no delay of the cluster.
const TIMER_SLACK: Duration = Duration::from_micros(100);

/// Values of one producer lie above its number times this.
pub(crate) const VALUES_MAX: i64 = 1_000_000_000;

pub(super) struct Producers(Vec<usize>);

impl Kind for Producers {
    const FINISHES: Stage = Stage::Healed;

    fn start(starter: &mut Starter<'_>) -> Producers {
        let mut members = Vec::new();
        for (number, instance) in (1..).zip(starter.instances("producer")) {
            let plan = starter.scenario.producers[instance.table].clone();
            let end = starter.windows.of(plan.during.as_deref()).end;
            let claims = if starter.nodes.real.is_some() { claims::of_real_producer } else { claims::of_producer };
            let (acks, idempotent) = claims(starter.scenario, &plan);
            starter.context.recorder.note(Note::Producer { client: instance.name.clone(), acks, idempotent });
            let properties = starter.scenario.producer_properties(instance.table);
            if properties.is_some() {
                starter.context.recorder.note(Note::Pipelined { client: instance.name.clone() });
            }
            let task = ProducerTask {
                properties,
                next_due: Arc::new(Mutex::new(instance.from)),
                context: starter.context.clone(),
                number,
                old: super::old_producer::old_producer(starter.scenario, number).filter(|_| plan.idempotent),
                plan,
                from: instance.from,
                to: instance.to.map_or(end, |to| to.min(end)),
                stream: instance.stream.clone(),
                counter: Arc::default(),
                status: instance.status.clone(),
            };
            members.push(starter.launch(instance, move |host| task.clone().run(host)));
        }
        Producers(members)
    }

    async fn finish(self, run: &Finishing<'_>) -> Result<(), Unfinished> {
        run.wait_for(&self.0, IN_FLIGHT_MAX + client_timeouts(run.scenario).delivery).await;
        run.kill(&self.0);
        Ok(())
    }
}

/// One producer of a run.
#[derive(Clone)]
struct ProducerTask {
    context: WorkloadContext,
    /// Which producer of the run, from 1; no two have the same.
    number: u32,
    plan: scenarios::Producer,
    properties: Option<Properties>,
    /// What its first process continues.
    old: Option<OldProducer>,
    from: Time,
    to: Time,
    /// Chance of this producer alone, from its beginning at each start.
    stream: Stream,
    /// Outlives the process, so that no value comes twice.
    counter: Arc<AtomicU64>,
    /// When the first record was due that is neither sent nor counted as left out.
    next_due: Arc<Mutex<Time>>,
    status: ClientStatus,
}

/// A record to send.
struct Chosen {
    key: Key,
    partition: i32,
    message: Message,
    value: i64,
}

impl ProducerTask {
    async fn run(mut self, host: impl ClientHost) -> Result<(), String> {
        let identity = Identity::new(&self.context.recorder, self.status.clone());
        sleep_until(&host, self.from).await;
        let topic: Arc<str> = self.plan.topic.as_str().into();
        self.status.reach(Life::Ready);
        let producer = match &self.properties {
            Some(properties) => {
                let config = like_java::producer(self.config(&host), properties);
                client::Producer::like_java(host.clone(), config, self.plan.retries.unwrap_or(u32::MAX))
            }
            None => client::Producer::new(host.clone(), self.config(&host)),
        };
        if let Some(old) = self.old.filter(|_| self.counter.load(Ordering::Relaxed) == 0) {
            let partitions = self.context.topics.get(&self.plan.topic).map_or(0, |topic| topic.partitions.len());
            let sequence = |index| (client::TopicPartition::new(&topic, index), old.next_sequence);
            producer.resume(old.id, old.epoch, (0..partitions as i32).map(sequence).collect());
        }
        if self.properties.is_some() {
            self.send_at_rate(host.clone(), &producer).await;
        } else {
            self.send_in_turn(host.clone(), &producer, identity).await;
        }
        if self.status.life() != Life::Stopping {
            self.leave_out(&host, self.to);
        }
        Ok(())
    }

    /// Each record in flight has a process of its own in the history.
    async fn send_at_rate<H: ClientHost>(&mut self, host: H, producer: &client::Producer<H>) {
        let (topic, interval): (Arc<str>, _) = (self.plan.topic.as_str().into(), self.plan.rate.interval());
        let (mut idle, mut in_flight) = (Vec::<Identity>::new(), FuturesUnordered::new());
        // Otherwise every fault would come at the same time after a record.
        let phase = self.stream.duration(Duration::ZERO..interval.min(PHASE_MAX));
        loop {
            let due = *self.next_due.lock();
            let is_sending = due.max(host.world_time()) < self.to && self.status.life() != Life::Stopping;
            let wake = (due + phase).min(host.world_time() + STOP_POLL);
            let mut is_requested = false;
            tokio::select! {
                biased;
                Some(identity) = in_flight.next() => idle.push(identity),
                () = sleep_until(&host, wake), if is_sending => {}
                () = self.status.record_requested(), if is_sending => is_requested = true,
                else => return,
            }
            // Only a crash or a pause makes it that late.
            if is_sending && due + phase + STOP_POLL < host.world_time() {
                self.leave_out(&host, host.world_time());
            }
            let (to, now) = (self.to, host.world_time());
            let is_due = |due: Time| is_sending && due < to && due + phase <= now;
            while is_requested || is_due(*self.next_due.lock()) {
                if !std::mem::take(&mut is_requested) {
                    self.next_due.lock().0 += self.interval_ns();
                }
                let new = || Identity::new(&self.context.recorder, ClientStatus::default());
                let (mut identity, record, host) = (idle.pop().unwrap_or_else(new), self.choose(&host), &host);
                identity.invoke(host, Action::Send(vec![MicroOperation::send(&record.key, record.value)]));
                let result = self.send(producer, &topic, &record);
                in_flight.push(async move {
                    answer(&mut identity, host, &[record], vec![result.await]);
                    identity
                });
            }
        }
    }

    fn send<H: ClientHost>(
        &self,
        producer: &client::Producer<H>,
        topic: &Arc<str>,
        record: &Chosen,
    ) -> impl Future<Output = Result<client::Sent, SendError>> + use<H> {
        // With a key the client chooses the partition, and must choose as we did.
        let partition = record.message.key.is_none().then_some(record.partition);
        producer.send_observed(topic, partition, record.message.clone(), Some(Box::new(self.on_retry(record))))
    }

    async fn send_in_turn<H: ClientHost>(&mut self, host: H, producer: &client::Producer<H>, mut identity: Identity) {
        let (topic, interval): (Arc<str>, _) = (self.plan.topic.as_str().into(), self.plan.rate.interval());
        let mut due = self.from.max(host.world_time());
        self.leave_out(&host, due.min(self.to));
        while due < self.to && self.status.life() != Life::Stopping {
            let is_requested = tokio::select! {
                biased;
                () = sleep_until(&host, due) => false,
                () = self.status.record_requested() => true,
            };
            let sent = host.world_time();
            let is_burst = !is_requested && self.stream.below(BURST_ODDS) == 0;
            let count = if is_burst { self.stream.between(2..BURST_MAX + 1) } else { 1 };
            let records: Vec<Chosen> = (0..count).map(|_| self.choose(&host)).collect();
            let asked = records.iter().map(|record| MicroOperation::send(&record.key, record.value)).collect();
            identity.invoke(&host, Action::Send(asked));
            if !is_requested {
                self.note_delay(&identity, sent, count);
            }
            let mut answers = Vec::new();
            for record in &records {
                answers.push(self.send(producer, &topic, record));
                if self.is_pipelined() {
                    host.sleep(PIPELINE_GAP).await;
                }
            }
            let answers = join_all(answers).await;
            answer(&mut identity, &host, &records, answers);
            let count = u32::try_from(count).unwrap_or(1);
            due = host.world_time().max(*self.next_due.lock());
            if let Some(until) = self.context.surges.pause_until(sent, count, due) {
                let is_surge = self.context.surges.next_before(&host, until.min(self.to)).await;
                // Otherwise every fault would come at the same time after a request.
                let delay = if is_surge { self.stream.duration(Duration::ZERO..interval) } else { Duration::ZERO };
                due = due.max(host.world_time() + delay);
                *self.next_due.lock() = due;
            }
        }
    }

    /// Skips records overdue by a whole interval at `now`. Returns when the first was due, and their number.
    fn skip_overdue(&self, now: Time) -> (Time, u64) {
        let (mut next_due, interval_ns) = (self.next_due.lock(), self.interval_ns());
        let (due, count) = (*next_due, now.min(self.to).0.saturating_sub(next_due.0) / interval_ns);
        next_due.0 += count * interval_ns;
        (due, count)
    }

    /// With surges, only the lower rate is certain to be due.
    fn interval_ns(&self) -> u64 {
        let interval = self
            .plan
            .rate
            .interval()
            .max(self.context.surges.interval().filter(|_| self.properties.is_none()).unwrap_or_default());
        u64::try_from(interval.as_nanos()).unwrap_or(u64::MAX).max(1)
    }

    fn leave_out(&self, host: &impl ClientHost, until: Time) {
        if let (_, count @ 1..) = self.skip_overdue(until) {
            self.context.recorder.note(Note::Unsent { client: host.name().into(), count });
        }
    }

    /// Accounts for `count` records that are sent `now`.
    fn note_delay(&self, identity: &Identity, now: Time, count: u64) {
        let ((due, unsent), interval_ns) = (self.skip_overdue(now), self.interval_ns());
        let last_due = if self.context.surges.interval().is_some() { now } else { *self.next_due.lock() };
        *self.next_due.lock() = last_due + self.plan.rate.interval() * count as u32;
        if 0 < unsent || due + TIMER_SLACK < now {
            self.context.recorder.note(Note::Late {
                process: Process::Number(identity.process()),
                due,
                interval_ns,
                unsent,
            });
        }
    }

    fn on_retry(&self, record: &Chosen) -> impl Fn(SendError) + Send + Sync + 'static {
        let (recorder, key, value) = (self.context.recorder.clone(), record.key.clone(), record.value);
        move |error| {
            let in_doubt = matches!(error, SendError::InDoubt(_));
            recorder.note(Note::Retry {
                key: key.to_string(),
                value: value.into(),
                error: error.to_string(),
                in_doubt,
            });
        }
    }

    fn config(&self, host: &impl ClientHost) -> ProducerConfig {
        let mut config = ProducerConfig::new(self.context.client(host));
        config.acks = match self.plan.acks {
            Acks::All => client::Acks::All,
            Acks::One => client::Acks::Leader,
            Acks::Zero => client::Acks::None,
        };
        config.linger = Duration::ZERO;
        config.compression = match self.plan.compression {
            None => Compression::None,
            Some(Codec::Gzip) => Compression::Gzip,
            Some(Codec::Snappy) => Compression::Snappy,
            Some(Codec::Lz4) => Compression::Lz4,
            Some(Codec::Zstd) => Compression::Zstd,
        };
        config.delivery_timeout = DELIVERY_TIMEOUT;
        config.idempotent = self.plan.idempotent;
        config.retries = self.plan.retries != Some(0);
        if self.is_pipelined() {
            config.in_flight_per_partition_max = config.in_flight_max;
            config.batch_bytes = 1;
        }
        config
    }

    /// Where nothing is sent twice, or brokers know what is, requests may follow each other without waiting.
    fn is_pipelined(&self) -> bool {
        self.plan.retries == Some(0) || self.plan.idempotent
    }

    /// The next record: its value, its key if there are keys, its partition.
    fn choose(&mut self, host: &impl ClientHost) -> Chosen {
        let count = self.counter.fetch_add(1, Ordering::Relaxed);
        let value = i64::from(self.number) * VALUES_MAX + i64::try_from(count).unwrap_or(i64::MAX);
        let partitions = self.context.partitions(&self.plan.topic).max(1);
        let mut message = Message::new(value.to_string());
        if let Some(odds) = self.plan.tombstones
            && self.stream.below(u64::from(odds.max(1))) == 0
        {
            message.value = None;
            message.headers.push(RecordHeader { key: NUMBER.into(), value: Some(value.to_string().into()) });
        }
        let is_large = match self.plan.large {
            None => self.stream.below(LARGE_ODDS) == 0,
            Some(chance) => self.stream.chance(chance.as_f64()),
        };
        if is_large {
            let length = usize::try_from(self.stream.below(LARGE_BYTES_MAX)).unwrap_or(0);
            let padding = Bytes::from(vec![b'.'; length]);
            message.headers.push(RecordHeader { key: "padding".into(), value: Some(padding) });
        }
        let partition = match (self.plan.partition, self.plan.keys) {
            (Some(partition), _) => i32::try_from(partition).unwrap_or(0),
            (None, Some(keys)) => {
                let key = Bytes::from(format!("key-{}", self.stream.below(u64::from(keys.max(1)))));
                let partition = partition_of_key(&key, partitions);
                message = message.with_key(key);
                partition
            }
            (None, None) => i32::try_from(count % partitions as u64).unwrap_or(0),
        };
        let mut timestamp = host.wall_clock();
        if buggify!(*host, "a record had an earlier timestamp and unusual headers", 0.3) {
            timestamp.0 -= (host.entropy() % TIMESTAMP_AGE_MS_MAX) as i64;
            let header = |key: &'static str, value: Option<&'static str>| RecordHeader {
                key: key.into(),
                value: value.map(Bytes::from),
            };
            message.headers.extend([header("twice", None), header("", Some("")), header("twice", Some("again"))]);
        }
        message.timestamp = Some(timestamp);
        self.context.written.note(&self.plan.topic, value, &message);
        Chosen { key: Key::new(&self.plan.topic, partition), partition, message, value }
    }
}

/// Takes down the answers of one operation: all or nothing, or else in doubt.
fn answer(
    identity: &mut Identity,
    host: &impl ClientHost,
    records: &[Chosen],
    answers: Vec<Result<client::Sent, SendError>>,
) {
    let completion = records.iter().zip(&answers).map(|(record, answer)| {
        let offset = answer.as_ref().ok().and_then(|sent| {
            assert_eq!(sent.partition, record.partition, "the client chose another partition for {}", record.value);
            sent.offset
        });
        match offset {
            Some(offset) => MicroOperation::sent(&record.key, offset.0, record.value),
            None => MicroOperation::send(&record.key, record.value),
        }
    });
    let completion = Action::Send(completion.collect());
    let error = answers.iter().filter_map(|answer| answer.as_ref().err()).next();
    let is_refused = |answer: &Result<client::Sent, SendError>| matches!(answer, Err(SendError::NotWritten(_)));
    match error {
        None => identity.ok(host, completion),
        Some(error) if answers.iter().all(is_refused) => identity.fail(host, completion, error.to_string()),
        Some(error) => identity.info(host, completion, error.to_string()),
    }
}
