//! `broker bench produce`: records of random bytes, and when each is acknowledged.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clap::{Args, ValueEnum};
use client::{ClientConfig, Message, Producer, ProducerConfig, SendError, Sent, TopicInfo, TopicPartition};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use host::Host;
use host::real::RealHost;
use model::Time;
use tokio::task::coop::unconstrained;

use super::batches::Batches;
use super::counted::Counted;
use super::delivery::LogEnds;
use super::end_to_end::{self, MARK_BYTES, Readers};
use super::rounds::{Load, Rounds};
use crate::command::cluster_access::ClusterAccess;
use crate::command::consume::POLL;
use crate::command::produce::AcksWord;
use crate::failure::Failure;

/// Bytes of records that wait for their answers: enough for full batches, within the producer's own limit.
const WAITING_BYTES_MAX: usize = 16 << 20;
/// The same for each partition of a load that ends after a time: several times what is under way there, and no more,
/// since a slow cluster takes long to answer it all.
const PARTITION_BATCHES_WAITING: usize = 16;
/// What a record costs beside its value, at most.
const RECORD_OVERHEAD: usize = 64;

/// Write records of random bytes, as fast as possible or at a fixed rate.
///
/// With --rate, a record's latency is measured from its scheduled send time, even if the producer sent it later.
#[derive(Args)]
pub(super) struct Produce {
    #[command(flatten)]
    writing: Writing,
    /// Print only one JSON object.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    rounds: Rounds,
    #[command(flatten)]
    cluster: ClusterAccess,
}

#[derive(Args)]
struct Writing {
    /// The topic to write to.
    topic: String,
    /// The number of records.
    #[arg(long, value_name = "NUMBER", default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    records: u64,
    /// Write this many records first as a warm-up, without measuring them.
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    warmup: u64,
    /// Write for this many seconds instead of a fixed number of records, after a warm-up that is at least as long.
    /// Without --rate, full batches are encoded in advance, so that the producer needs little CPU.
    #[arg(
        long,
        value_name = "NUMBER",
        value_parser = clap::value_parser!(u32).range(1..),
        conflicts_with_all = ["records", "warmup"]
    )]
    seconds: Option<u32>,
    /// The size of each record's value.
    #[arg(
        long,
        value_name = "BYTES",
        default_value_t = 1024,
        value_parser = clap::value_parser!(u32).range(0..=1_000_000)
    )]
    size: u32,
    /// Records per second. Several, separated by commas, show latency against offered load. Default: as many as
    /// possible.
    #[arg(long, value_name = "NUMBER", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..))]
    rate: Vec<u32>,
    /// Also consume the records, and measure the time until each has arrived.
    #[arg(long, requires = "rate")]
    end_to_end: bool,
    /// Consume them in this many consumer groups, each of which gets every record. Default: one consumer, in no group.
    #[arg(long, value_name = "NUMBER", requires = "end_to_end", value_parser = clap::value_parser!(u32).range(1..=100))]
    groups: Option<u32>,
    /// The members of each of those groups.
    #[arg(
        long,
        value_name = "NUMBER",
        requires = "groups",
        default_value_t = 1,
        value_parser = clap::value_parser!(u32).range(1..=100)
    )]
    consumers: u32,
    /// The producers that share the records in turn. Each has its own connections and batches.
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    producers: u32,
    /// Give the records this many keys in turn. The key selects the partition.
    #[arg(long, value_name = "NUMBER", conflicts_with = "partition")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    keys: Option<u32>,
    /// When a record counts as written: once all in-sync replicas have it (all), once the leader has it (1), or as soon
    /// as it is sent (0).
    #[arg(long, value_enum, default_value_t = AcksWord::All)]
    acks: AcksWord,
    /// Write to this partition. Default: all partitions, round-robin.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// The size at which a batch is sent without waiting for more records (batch.size).
    #[arg(
        long,
        value_name = "BYTES",
        default_value_t = 16 << 10,
        value_parser = clap::value_parser!(u32).range(1..=1 << 20)
    )]
    batch_bytes: u32,
    /// How long a batch waits for more records (linger.ms).
    #[arg(long, value_name = "MILLISECONDS", default_value_t = 5)]
    linger_ms: u32,
}

/// When the records of a round are to be sent.
#[derive(Clone, Copy)]
pub(super) struct Schedule {
    began: Time,
    rate: Option<u32>,
    pub(super) warmup: u64,
    pub(super) records: u64,
}

impl Schedule {
    pub(super) fn due(&self, number: u64) -> Time {
        self.began + self.rate.map_or(Duration::ZERO, |rate| Duration::from_secs(number) / rate)
    }
}

impl Produce {
    pub(super) fn run(mut self) -> Result<(), Failure> {
        if self.writing.end_to_end && (self.writing.size as usize) < MARK_BYTES {
            return Err(Failure::bad_input(format!(
                "--end-to-end numbers the records: use --size {MARK_BYTES} or more"
            )));
        }
        if self.writing.keys.is_some() && self.writing.seconds.is_some() && self.writing.rate.is_empty() {
            return Err(Failure::bad_input(
                "--seconds at full speed sends batches without keys: add --rate, or use --records",
            ));
        }
        self.writing.rate.sort_unstable();
        self.writing.rate.dedup();
        self.rounds.run(self.writing, self.json, self.cluster)
    }
}

impl Load for Writing {
    fn topic(&self) -> &str {
        &self.topic
    }

    fn title(&self) -> String {
        format!("Writing records of {} bytes, {}", self.size, self.pace("a second"))
    }

    fn method(&self) -> Vec<String> {
        let Writing { records, warmup, size, batch_bytes, linger_ms, .. } = self;
        let acks = self.acks.to_possible_value().map_or(String::new(), |acks| acks.get_name().to_owned());
        let rate = self.pace("records/s");
        let amount = match self.seconds {
            Some(seconds) => format!("for {seconds} s after a warm-up of {seconds} s"),
            None => format!("{records} records after a warm-up of {warmup} records"),
        };
        let who = if self.producers == 1 {
            "One producer writes".into()
        } else {
            format!("{} producers write", self.producers)
        };
        let mut method = vec![format!(
            "{who} records of {size} random bytes, {rate}, {amount}; acks={acks}, \
             batch.size={batch_bytes}, linger.ms={linger_ms}."
        )];
        method.extend(self.partition.map(|partition| format!("It writes only to partition {partition}.")));
        method.extend(self.keys.map(|keys| format!("The records have {keys} keys.")));
        if !self.rate.is_empty() {
            let end =
                if self.is_unacknowledged() { "it is sent: there is no response" } else { "its own response arrives" };
            method.push(format!("Latency runs from a record's scheduled send time until {end}."));
        }
        if self.end_to_end {
            method.push(match self.groups {
                None => "One consumer reads the records meanwhile.".into(),
                Some(groups) => {
                    format!("Consumer groups read the records meanwhile: {groups}, of {} each.", self.consumers)
                }
            });
        }
        method
    }

    fn observed(&self, rounds: &[&Counted]) -> Option<String> {
        let missing: u64 = rounds.iter().map(|round| round.missing).sum();
        (0 < missing)
            .then(|| format!("{}the figures include {missing} records that did not reach the log.", figures::CAUTION))
    }

    fn acks(&self) -> client::Acks {
        self.acks.into()
    }

    fn rates(&self) -> Vec<Option<u32>> {
        if self.rate.is_empty() { vec![None] } else { self.rate.iter().copied().map(Some).collect() }
    }

    fn seconds(&self, rate: Option<u32>) -> Option<f64> {
        let by_count = rate.map(|rate| (self.warmup as f64 + self.records as f64) / f64::from(rate));
        // Each new group waits for Kafka's default `group.initial.rebalance.delay.ms`.
        let joining = 3.0 * f64::from(self.groups.unwrap_or(0));
        let connecting = if self.end_to_end { POLL.as_secs_f64() + joining } else { 0.0 };
        self.seconds.map(|seconds| 2.0 * f64::from(seconds)).or(by_count).map(|writing| connecting + writing)
    }

    async fn round(
        &self,
        rate: Option<u32>,
        host: &RealHost,
        config: &ClientConfig,
        topic: &TopicInfo,
    ) -> Result<Counted, Failure> {
        let count = topic.partitions.len();
        if let Some(partition) = self.partition.filter(|partition| count <= *partition as usize) {
            let (topic, none) = (&self.topic, format!("there is no partition {partition}"));
            return Err(Failure::bad_input(format!("{topic} has {count} partition(s): {none}")));
        }
        let settings = ProducerConfig {
            acks: self.acks.into(),
            batch_bytes: self.batch_bytes as usize,
            linger: Duration::from_millis(u64::from(self.linger_ms)),
            // As many as other producers have: what a retry may put out of order here is all the same.
            in_flight_per_partition_max: model::PRODUCER_BATCHES_KEPT,
            ..ProducerConfig::new(config.clone())
        };
        // Its batches grow while they cannot be sent. Otherwise the round trip time would limit the rate.
        let producer = |_| Producer::like_java(host.clone(), settings.clone(), u32::MAX);
        let producers = Vec::from_iter((0..self.producers).map(producer));
        let partitions = self.partition.map_or(0..count as i32, |only| only..only + 1);
        let log_ends = if self.is_unacknowledged() {
            LogEnds::now(host, config, &self.topic, partitions.clone()).await
        } else {
            None
        };
        let mut counted = self.write(rate, host, config, &producers, partitions).await?;
        if self.is_unacknowledged() {
            counted.sent = std::mem::take(&mut counted.acknowledged);
        }
        if let Some(before) = log_ends {
            let sent = counted.warmup + counted.records;
            counted.missing = before.missing(host, sent).await;
            if 0 < counted.missing {
                eprintln!(
                    "warning: {} of {sent} records did not reach the log, and still count; --acks 1 shows why",
                    counted.missing
                );
            }
        }
        Ok(counted)
    }
}

impl Writing {
    fn is_unacknowledged(&self) -> bool {
        client::Acks::from(self.acks) == client::Acks::None
    }

    async fn write(
        &self,
        rate: Option<u32>,
        host: &RealHost,
        config: &ClientConfig,
        producers: &[Producer<RealHost>],
        partitions: Range<i32>,
    ) -> Result<Counted, Failure> {
        let topic: Arc<str> = self.topic.as_str().into();
        let value = random_bytes(host, self.size as usize);
        let send_value = |number: u64, value: Bytes| {
            // Otherwise a producer would only ever have the keys with its own remainder.
            let (round, own) = (number / producers.len() as u64, number as usize % producers.len());
            let key = self.keys.map(|keys| ((round + own as u64) % u64::from(keys)).to_string().into());
            producers[own].send(&topic, self.partition, Message { key, ..Message::new(value) })
        };
        let (warmup, records) = match (self.seconds, rate) {
            (Some(seconds), None) => {
                let batches = Batches::new(topic.clone(), partitions, value, self.batch_bytes as usize);
                return unconstrained(self.measure_for(seconds, host, producers, batches)).await;
            }
            (Some(seconds), Some(rate)) => [u64::from(seconds) * u64::from(rate); 2].into(),
            (None, _) => (self.warmup, self.records),
        };
        let partitions: Vec<_> = partitions.map(|index| TopicPartition::new(&self.topic, index)).collect();
        let groups = self.groups.map(|groups| (groups, self.consumers));
        let readers =
            if self.end_to_end { Some(Readers::connect(host, config, &partitions, groups).await?) } else { None };
        let (round, schedule) = (host.entropy(), Schedule { began: host.now(), rate, warmup, records });
        let send = |number| {
            let value = if self.end_to_end { end_to_end::marked(&value, round, number) } else { value.clone() };
            send_value(number, value)
        };
        // Otherwise tokio would hide responses that have arrived, once a task has taken 128 of them.
        let writing = unconstrained(self.measure(schedule, host, send));
        let Some(mut readers) = readers else { return writing.await };
        let measured = futures_util::future::try_join(writing, readers.read(host, round, schedule)).await;
        readers.close(host, config).await;
        let (mut counted, end_to_end) = measured?;
        counted.end_to_end = end_to_end;
        Ok(counted)
    }

    fn pace(&self, unit: &str) -> String {
        let rates: Vec<String> = self.rate.iter().map(u32::to_string).collect();
        if rates.is_empty() { "as fast as possible".into() } else { format!("{} {unit}", rates.join(", ")) }
    }

    /// Sends each record when it is due, and times each response when it arrives: partitions respond in any order.
    async fn measure<F: Future<Output = Result<Sent, SendError>>>(
        &self,
        schedule: Schedule,
        host: &RealHost,
        send: impl Fn(u64) -> F,
    ) -> Result<Counted, Failure> {
        let Schedule { began, rate, warmup, records } = schedule;
        let waiting_max = WAITING_BYTES_MAX.div_ceil(self.size as usize + RECORD_OVERHEAD);
        let (all, mut sent, mut counted_since) = (warmup.saturating_add(records), 0, began);
        let (mut waiting, mut counted) = (FuturesUnordered::new(), Counted::default());
        let (mut last_response, mut latency_min) = (began, Duration::MAX);
        // At full speed the warm-up is drained first, or measured records would be sent before their time is counted.
        let may_send = |sent: u64, waiting: usize| {
            sent < all && if rate.is_none() && sent == warmup { waiting == 0 } else { waiting < waiting_max }
        };
        while sent < all || !waiting.is_empty() {
            let now = host.now();
            while may_send(sent, waiting.len()) && schedule.due(sent) <= now {
                let due = if rate.is_some() { schedule.due(sent) } else { host.now() };
                waiting.push(send(sent).map(move |result| (sent, due, result)));
                sent += 1;
            }
            let mut next = tokio::select! {
                biased;
                next = waiting.next(), if !waiting.is_empty() => next,
                () = host.sleep_until(schedule.due(sent)), if may_send(sent, waiting.len()) => None,
            };
            while let Some((number, due, result)) = next {
                acknowledged(result)?;
                let now = host.now();
                (last_response, latency_min) = (now, latency_min.min(now.since(due)));
                // Throughput goes by the order of arrival, so that a backlog of the warm-up does not lower it.
                if counted.warmup < warmup {
                    (counted.warmup, counted_since) = (counted.warmup + 1, now);
                    if rate.is_some() {
                        counted.warmup_overrun = now.since(schedule.due(warmup));
                    }
                } else {
                    counted.add(now.since(counted_since), 1, u64::from(self.size));
                }
                if warmup <= number {
                    counted.acknowledged.record(now.since(schedule.due(warmup)), now.since(due));
                }
                next = waiting.next().now_or_never().flatten();
            }
            // The consumer shares this task.
            host::yield_now().await;
        }
        // The last record has its interval too, or the result would exceed the offered load.
        let scheduled = schedule.due(records).since(began);
        counted.last_at_least(scheduled);
        if rate.is_some() {
            counted.account_for_lateness(scheduled, last_response.since(schedule.due(all)).saturating_sub(latency_min));
        }
        Ok(counted)
    }

    /// Writes as fast as possible for so many seconds, after an equal warm-up, and counts until the last response.
    ///
    /// A slow cluster acks thousands of records at once, every few seconds. So every sent record counts, and the
    /// warm-up lasts until as many batches are acked as can be pending: by then each partition has been written to.
    async fn measure_for(
        &self,
        seconds: u32,
        host: &RealHost,
        producers: &[Producer<RealHost>],
        mut batches: Batches,
    ) -> Result<Counted, Failure> {
        let span = Duration::from_secs(u64::from(seconds));
        let waiting_max = (batches.partition_count() * producers.len() * PARTITION_BATCHES_WAITING)
            .min(WAITING_BYTES_MAX / batches.size());
        let records = batches.record_count() as u64;
        let (mut waiting, mut counted) = (FuturesUnordered::new(), Counted::default());
        let (mut now, mut sent, partitions) = (host.now(), 0, batches.partition_count());
        let (mut counted_since, mut until) = (None, now + span);
        loop {
            if counted_since.is_none() || now < until {
                let next = batches.next(host).take(waiting_max - waiting.len());
                waiting.extend(next.map(|(partition, batch)| {
                    // Each producer writes to every partition.
                    sent += 1;
                    producers[sent / partitions % producers.len()].send_batch(partition, batch)
                }));
            }
            let Some(first) = waiting.next().await else { return Ok(counted) };
            now = host.now();
            for result in std::iter::once(first).chain(std::iter::from_fn(|| waiting.next().now_or_never()?)) {
                acknowledged(result)?;
                match counted_since {
                    Some(since) => counted.add(now.since(since), records, records * u64::from(self.size)),
                    None => counted.warmup += records,
                }
            }
            if counted_since.is_none() && until <= now && waiting_max as u64 * records <= counted.warmup {
                (counted_since, until) = (Some(now), now + span);
            }
        }
    }
}

fn acknowledged(result: Result<Sent, SendError>) -> Result<(), Failure> {
    result.map(drop).map_err(|error| Failure::failed(format!("a record was not acknowledged: {error}")))
}

fn random_bytes(host: &RealHost, size: usize) -> Bytes {
    let mut bytes: Vec<u8> =
        std::iter::repeat_with(|| host.entropy().to_le_bytes()).take(size.div_ceil(8)).flatten().collect();
    bytes.truncate(size);
    bytes.into()
}
