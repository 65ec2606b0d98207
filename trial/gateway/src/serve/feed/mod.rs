//! Writes the input of `trial test --feed`. No fault is aimed at its requests.

pub(super) mod contents;

use std::sync::Arc;
use std::time::Duration;

use audit::{Partition, Schemas};
use client::{Message, Producer, ProducerConfig, Record, TransactionalProducer};
use futures_util::stream::{FuturesUnordered, StreamExt};
use host::Host;
use model::Timestamp;
use sim::{SimHost, World};
use tokio::sync::watch;

use super::session::SESSION_MAX;
use super::traffic::wire::Wire;
use super::{Feed, FeedContents};
use runner::workload::{WorkloadContext, tasks};

/// With aborts, one record of this many is aborted.
const ABORT_INTERVAL: u64 = 10;
/// Short, because a transaction that a fault has left open holds back the application.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(5);
/// Longer than the producer's delivery timeout.
const STOPPING_MAX: Duration = Duration::from_secs(300);
const STOPPING_POLL: Duration = Duration::from_millis(50);

/// How much the feeds may write. A finite feed is written in shares, so that it has input left for the last fault.
#[derive(Clone, Copy, Default)]
pub(crate) struct Allowance {
    /// Of a finite feed, from 0 to 1.
    fraction: f64,
    /// How many shares were released. Each has at least one record.
    shares: u64,
    /// Endless feeds end.
    pub(super) is_over: bool,
    /// Finite ones too.
    is_abandoned: bool,
    /// The feeds wait, so that a long fault leaves no backlog of hours.
    pub(super) is_held: bool,
}

impl Allowance {
    /// Releases one of this many equal shares of the rest.
    pub(super) fn release_one_of(&mut self, shares: usize) {
        self.fraction += (1.0 - self.fraction) / shares as f64;
        self.shares += 1;
    }

    pub(super) fn release_all(&mut self) {
        self.fraction = 1.0;
    }

    pub(super) fn end(&mut self) {
        self.is_over = true;
    }

    pub(super) fn abandon(&mut self) {
        self.is_abandoned = true;
    }

    /// Whether a feed of `count` records, or an endless one, may write another after `written`. None if it has ended.
    pub(super) fn allows(self, written: u64, count: Option<u64>) -> Option<bool> {
        match count {
            _ if self.is_abandoned => None,
            None => (!self.is_over).then_some(!self.is_held),
            Some(count) => {
                let is_released = written < self.shares || (written as f64) < self.fraction * count as f64;
                (written < count).then_some(is_released && !self.is_held)
            }
        }
    }
}

#[derive(Clone)]
pub(super) struct Feeder {
    pub(super) context: WorkloadContext,
    pub(super) wire: Wire,
    pub(super) feed: Feed,
    pub(super) contents: FeedContents,
    pub(super) schemas: Schemas,
    pub(super) allowance: watch::Receiver<Allowance>,
}

/// Returns when the feed has ended, and every record has its result.
pub(super) async fn run(world: &World, feeder: Feeder) {
    feeder.wire.lock().running_feeds += 1;
    tasks::run(world, &format!("feed of {}", feeder.feed.topic), SESSION_MAX, move |host| feeder.clone().write(host))
        .await;
}

/// Ends the feeds early, and waits for their results. A record without one would look invented by the cluster.
pub(super) async fn stop(world: &World, wire: &Wire) {
    wire.allowance.send_modify(Allowance::abandon);
    let deadline = world.now() + STOPPING_MAX;
    while 0 < wire.lock().running_feeds && world.now() < deadline {
        world.sleep(STOPPING_POLL).await;
    }
}

impl Feeder {
    async fn write(self, host: SimHost) {
        let Feeder { context, wire, feed, contents, schemas, mut allowance } = self;
        let config = ProducerConfig { linger: Duration::ZERO, ..ProducerConfig::new(context.client(&host)) };
        let (producer, topic) = (Producer::new(host.clone(), config.clone()), Arc::<str>::from(feed.topic.as_str()));
        let (partitions, mut records) = (context.partitions(&topic).max(1), contents.records(&feed.topic));
        let (mut results, mut next, mut number) = (FuturesUnordered::new(), host.now(), 0);
        loop {
            let Some(is_allowed) = allowance.borrow_and_update().allows(number, contents.count) else { break };
            tokio::select! {
                biased;
                Some(()) = results.next() => continue,
                Ok(()) = allowance.changed() => {
                    next = next.max(host.now());
                    continue;
                }
                () = host.sleep_until(next), if is_allowed => {}
            }
            let Some(input) = records.next() else { break };
            let input = match schemas.encode(&topic, input) {
                Ok(input) => input,
                // Only the first records of a template were tried before the run.
                Err(cause) => {
                    let error = format!("the feed of {topic} ended at record {}: {cause}", number + 1);
                    wire.lock()
                        .tap
                        .traffic_mut()
                        .into_iter()
                        .for_each(|one| one.schemas.feed_error = Some(error.clone()));
                    break;
                }
            };
            let elapsed = feed.rate.interval().as_nanos() * u128::from(number) / 1_000_000;
            let timestamp = input.timestamp.or(contents.first_timestamp.map(|first| first + elapsed as i64));
            let timestamp = timestamp.map_or_else(|| host.wall_clock(), Timestamp);
            let by_key = input.key.as_deref().map(|key| client::partition_of_key(key, partitions));
            let index = input.partition.or(by_key).unwrap_or((number % partitions as u64) as i32);
            let (key, value, headers) = (input.key, input.value, input.headers);
            let record = Record { timestamp, key: key.clone(), value: value.clone(), headers: headers.clone() };
            let message = Message { key, value, headers, timestamp: Some(timestamp) };
            (next, number) = (next + feed.rate.interval(), number + 1);
            if contents.has_aborts && number % ABORT_INTERVAL == 0 {
                abort(&host, config.clone(), &topic, index, message).await;
                continue;
            }
            let result = producer.send(&topic, Some(index), message);
            let (host, wire, partition, sent) = (&host, &wire, Partition::new(topic.clone(), index), host.world_time());
            results.push(async move {
                let offset = result.await.ok().and_then(|sent| sent.offset).map(|offset| offset.0);
                wire.lock().tap.fed(partition, record, offset, [sent, host.world_time()]);
            });
        }
        while results.next().await.is_some() {}
        wire.lock().running_feeds -= 1;
    }
}

/// Whatever fails here, the record is never committed.
async fn abort(host: &SimHost, config: ProducerConfig, topic: &Arc<str>, index: i32, message: Message) {
    let id = format!("trial-feed-{topic}");
    if let Ok(mut producer) = TransactionalProducer::begin(host.clone(), config, &id, TRANSACTION_TIMEOUT).await {
        let _aborted_anyway = producer.send(topic, Some(index), message).await;
        let _it_times_out = producer.abort().await;
    }
}
