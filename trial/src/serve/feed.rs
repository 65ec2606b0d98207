//! Writes the input of `trial test --feed`: records with unique keys, which no fault is aimed at.

use std::sync::Arc;
use std::time::Duration;

use audit::Partition;
use bytes::Bytes;
use client::{Message, Producer, ProducerConfig, Record, RecordHeader};
use futures_util::stream::{FuturesUnordered, StreamExt};
use host::Host;
use model::Time;
use sim::{SimHost, World};

use super::Feed;
use super::wire::Wire;
use crate::workload::{WorkloadContext, tasks};

/// How long the last records may take once the faults are healed.
const FLUSH_MAX: Duration = Duration::from_secs(30);

/// Returns when every record that was due before `end` has its result.
pub(super) async fn run(world: &World, context: &WorkloadContext, wire: &Wire, feed: &Feed, end: Time) {
    let (name, wait_max) = (format!("feed of {}", feed.topic), end.since(world.now()) + FLUSH_MAX);
    let (context, wire, feed) = (context.clone(), wire.clone(), feed.clone());
    tasks::run(world, &name, wait_max, move |host| write(host, context.clone(), wire.clone(), feed.clone(), end)).await;
}

async fn write(host: SimHost, context: WorkloadContext, wire: Wire, feed: Feed, end: Time) {
    let config = ProducerConfig { linger: Duration::ZERO, ..ProducerConfig::new(context.client(&host)) };
    let (producer, topic) = (Producer::new(host.clone(), config), Arc::<str>::from(feed.topic.as_str()));
    let partitions = context.partitions(&topic).max(1);
    let (mut results, mut next, mut number) = (FuturesUnordered::new(), host.now(), 0);
    loop {
        tokio::select! {
            biased;
            Some(()) = results.next() => {}
            () = host.sleep_until(next), if host.world_time() < end => {
                (next, number) = (next + feed.rate.interval(), number + 1);
                let record = record(&host, &topic, number);
                let Record { timestamp, key, value, headers } = record.clone();
                let index = client::partition_of_key(key.as_deref().unwrap_or_default(), partitions);
                let result = producer.send(&topic, Some(index), Message { key, value, headers, timestamp: Some(timestamp) });
                let (host, wire, partition, sent) = (&host, &wire, Partition::new(topic.clone(), index), host.world_time());
                results.push(async move {
                    let offset = result.await.ok().and_then(|sent| sent.offset).map(|offset| offset.0);
                    wire.lock().tap.fed(partition, record, offset, [sent, host.world_time()]);
                });
            }
            else => return,
        }
    }
}

/// Has its id as the key, in the header `id` and in the JSON field `id`, so that any of them can match an output.
fn record(host: &SimHost, topic: &str, number: u64) -> Record {
    let id = format!("{topic}-{number}");
    let value = serde_json::json!({ "id": id, "number": number }).to_string();
    let headers = vec![RecordHeader { key: Bytes::from_static(b"id"), value: Some(id.clone().into()) }];
    Record { timestamp: host.wall_clock(), key: Some(id.into()), value: Some(value.into()), headers }
}
