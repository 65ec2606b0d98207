//! `broker bench produce`: records of random bytes, and when each is acknowledged.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clap::{Args, ValueEnum};
use client::{ClientConfig, Message, Producer, ProducerConfig, SendError, Sent, TopicInfo};
use futures_util::FutureExt;
use host::Host;
use host::real::RealHost;
use model::Time;

use super::batches::Batches;
use super::counted::Counted;
use super::rounds::{Load, Rounds};
use crate::command::cluster_access::ClusterAccess;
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
    /// Records per second. Default: as many as possible.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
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

type Answer = Pin<Box<dyn Future<Output = Result<Sent, SendError>> + Send>>;

impl Produce {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.rounds.run(self.writing, self.json, self.cluster)
    }
}

impl Load for Writing {
    fn topic(&self) -> &str {
        &self.topic
    }

    fn title(&self) -> String {
        let rate = self.rate.map_or("as fast as possible".into(), |rate| format!("{rate} a second"));
        format!("Writing records of {} bytes, {rate}", self.size)
    }

    fn method(&self) -> String {
        let Writing { records, warmup, size, batch_bytes, linger_ms, .. } = self;
        let acks = self.acks.to_possible_value().map_or(String::new(), |acks| acks.get_name().to_owned());
        let (rate, since) = match self.rate {
            Some(rate) => (format!("{rate} records/s"), " Latency is measured from each record's scheduled send time."),
            None => ("as fast as possible".into(), ""),
        };
        let amount = match self.seconds {
            Some(seconds) => format!("for {seconds} s after a warm-up of {seconds} s"),
            None => format!("{records} records after a warm-up of {warmup} records"),
        };
        format!(
            "One producer writes records of {size} random bytes, {rate}, {amount}; acks={acks}, \
             batch.size={batch_bytes}, linger.ms={linger_ms}.{since}"
        )
    }

    fn is_steady(&self) -> bool {
        self.rate.is_some()
    }

    async fn round(&self, host: &RealHost, config: &ClientConfig, topic: &TopicInfo) -> Result<Counted, Failure> {
        let count = topic.partitions.len();
        if let Some(partition) = self.partition.filter(|partition| count <= *partition as usize) {
            let (topic, none) = (&self.topic, format!("there is no partition {partition}"));
            return Err(Failure::bad_input(format!("{topic} has {count} partition(s): {none}")));
        }
        let config = ProducerConfig {
            acks: self.acks.into(),
            batch_bytes: self.batch_bytes as usize,
            linger: Duration::from_millis(u64::from(self.linger_ms)),
            // As many as other producers have: what a retry may put out of order here is all the same.
            in_flight_per_partition_max: model::PRODUCER_BATCHES_KEPT,
            ..ProducerConfig::new(config.clone())
        };
        let producer = Producer::new(host.clone(), config);
        let topic: Arc<str> = self.topic.as_str().into();
        let value = random_bytes(host, self.size as usize);
        let send = || Box::pin(producer.send(&topic, self.partition, Message::new(value.clone()))) as Answer;
        match (self.seconds, self.rate) {
            (Some(seconds), None) => {
                let partitions = self.partition.map_or(0..count as i32, |only| only..only + 1);
                let batches = Batches::new(topic.clone(), partitions, value.clone(), self.batch_bytes as usize);
                self.measure_for(seconds, host, &producer, batches).await
            }
            // So many are due in that time.
            (Some(seconds), Some(rate)) => {
                let records = u64::from(seconds) * u64::from(rate);
                self.measure(records, records, host, send).await
            }
            (None, _) => self.measure(self.warmup, self.records, host, send).await,
        }
    }
}

impl Writing {
    /// Writes `warmup` records, and then `records` that count, until all are acknowledged.
    async fn measure(
        &self,
        warmup: u64,
        records: u64,
        host: &RealHost,
        send: impl Fn() -> Answer,
    ) -> Result<Counted, Failure> {
        let cost = self.size as usize + RECORD_OVERHEAD;
        let began = host.now();
        let due = |number: u64| match self.rate {
            Some(rate) => began + Duration::from_secs_f64(number as f64 / f64::from(rate)),
            None => began,
        };
        let all = warmup.saturating_add(records);
        let mut waiting = VecDeque::<(u64, Time, Answer)>::new();
        let mut sent = 0;
        let mut counted_since = began;
        let mut latencies = Vec::with_capacity(usize::try_from(records).unwrap_or(0).min(1 << 27));
        while sent < all || !waiting.is_empty() {
            let mut now = host.now();
            while sent < all && waiting.len() * cost < WAITING_BYTES_MAX && due(sent) <= now {
                let asked = if self.rate.is_some() { due(sent) } else { host.now() };
                if sent == warmup {
                    counted_since = asked;
                }
                waiting.push_back((sent, asked, send()));
                sent += 1;
            }
            let next_due = (sent < all && waiting.len() * cost < WAITING_BYTES_MAX).then(|| due(sent));
            let answer = async {
                match waiting.front_mut() {
                    Some((.., answer)) => Some(answer.await),
                    None => std::future::pending().await,
                }
            };
            let mut answered = tokio::select! {
                biased;
                answer = answer => answer,
                () = host.sleep_until(next_due.unwrap_or(now)), if next_due.is_some() => None,
            };
            now = host.now();
            while let Some(result) = answered {
                acknowledged(result)?;
                if let Some((number, asked, _)) = waiting.pop_front()
                    && warmup <= number
                {
                    latencies.push(now.since(asked));
                }
                answered = waiting.front_mut().and_then(|(.., answer)| answer.as_mut().now_or_never());
            }
        }
        latencies.sort_unstable();
        let bytes = records * u64::from(self.size);
        Ok(Counted { records, warmup, bytes, time: host.now().since(counted_since), latencies })
    }

    /// Writes as fast as possible for so many seconds, after an equal warm-up, and counts until the last response.
    ///
    /// A slow cluster acks thousands of records at once, every few seconds. So every sent record counts, and the
    /// warm-up lasts until as many batches are acked as can be pending: by then each partition has been written to.
    async fn measure_for(
        &self,
        seconds: u32,
        host: &RealHost,
        producer: &Producer<RealHost>,
        mut batches: Batches,
    ) -> Result<Counted, Failure> {
        let span = Duration::from_secs(u64::from(seconds));
        let waiting_max =
            (batches.partition_count() * PARTITION_BATCHES_WAITING).min(WAITING_BYTES_MAX / batches.size());
        let mut waiting = VecDeque::<Answer>::with_capacity(waiting_max);
        let (mut answered, mut warmup, mut counted_since) = (0, 0, None);
        let mut now = host.now();
        let mut until = now + span;
        loop {
            if counted_since.is_none() || now < until {
                let next = batches.next(host).take(waiting_max - waiting.len());
                waiting
                    .extend(next.map(|(partition, batch)| Box::pin(producer.send_batch(partition, batch)) as Answer));
            }
            let Some(oldest) = waiting.front_mut() else { break };
            let mut answer = Some(oldest.await);
            while let Some(result) = answer {
                acknowledged(result)?;
                waiting.pop_front();
                answered += 1;
                answer = waiting.front_mut().and_then(|answer| answer.as_mut().now_or_never());
            }
            now = host.now();
            if counted_since.is_none() && until <= now && waiting_max <= answered {
                // Partitions answer in any order: what has its answer by now belongs to the warm-up, too.
                let mut pending = VecDeque::with_capacity(waiting_max);
                for mut answer in waiting.drain(..) {
                    match answer.as_mut().now_or_never() {
                        Some(result) => {
                            acknowledged(result)?;
                            answered += 1;
                        }
                        None => pending.push_back(answer),
                    }
                }
                waiting = pending;
                (warmup, counted_since, until) = (answered, Some(now), now + span);
            }
        }
        let [records, warmup] = [answered - warmup, warmup].map(|count| (count * batches.record_count()) as u64);
        let bytes = records * u64::from(self.size);
        let time = now.since(counted_since.unwrap_or(now));
        Ok(Counted { records, warmup, bytes, time, latencies: Vec::new() })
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
