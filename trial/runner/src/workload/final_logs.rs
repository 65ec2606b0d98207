//! Reads what the cluster holds of the topics and groups that external clients or applications have used.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use audit::{Log, Logs, Partition, Traffic};
use client::{
    Admin, ClientConfig, ClientError, Consumer, ConsumerConfig, Isolation, Position, Resource, TopicPartition,
};
use host::Host;
use sim::{SimHost, World};

use super::consumer::has_read;
use super::{WorkloadContext, tasks};

const READING_MAX: Duration = Duration::from_secs(300);
const BACKOFF: Duration = Duration::from_millis(200);

/// None if the cluster does not serve them.
pub fn read(
    world: &World,
    context: &WorkloadContext,
    traffic: &Traffic,
    topics: BTreeSet<Arc<str>>,
) -> impl Future<Output = Option<Logs>> + use<> {
    let (world, context, groups) = (world.clone(), context.clone(), [traffic.groups(), traffic.share_groups()]);
    let read = move |host: SimHost| {
        let (config, topics, groups) = (context.client(&host), topics.clone(), groups.clone());
        async move {
            loop {
                match read_all(&host, &config, &topics, &groups).await {
                    Ok(logs) => return logs,
                    Err(_) => host.sleep(BACKOFF).await,
                }
            }
        }
    };
    async move { tasks::run(&world, tasks::AUDITOR, READING_MAX, read).await }
}

async fn read_all(
    host: &SimHost,
    config: &ClientConfig,
    topics: &BTreeSet<Arc<str>>,
    [groups, share_groups]: &[BTreeSet<Arc<str>>; 2],
) -> Result<Logs, ClientError> {
    let (admin, mut logs) = (Admin::new(host.clone(), config.clone()), Logs::default());
    for (topic, info) in admin.topics().await?.into_iter().filter(|(topic, _)| topics.contains(topic)) {
        let settings = admin.settings(&Resource::Topic(topic.to_string())).await?;
        let policy =
            settings.into_iter().find(|setting| setting.name == "cleanup.policy").and_then(|setting| setting.value);
        let partitions: Vec<_> =
            (0..info.partitions.len() as i32).map(|index| TopicPartition::new(&topic, index)).collect();
        for (partition, log) in partitions.iter().zip(read_partitions(host, config, &partitions).await?) {
            let log =
                if policy.as_ref().is_some_and(|policy| policy.contains("compact")) { log.compacted() } else { log };
            logs.partitions.insert(Partition::new(topic.clone(), partition.partition), log);
        }
    }
    for group in groups {
        let offsets =
            admin.group_offsets(group).await?.into_iter().filter(|(partition, _)| topics.contains(&partition.topic));
        let offsets = offsets.map(|(one, committed)| (Partition::new(one.topic, one.partition), committed.offset.0));
        logs.committed.insert(group.clone(), offsets.collect());
    }
    for group in share_groups {
        let offsets = admin.share_group_offsets(group).await?.into_iter();
        let starts = offsets.map(|(one, offset)| (Partition::new(one.topic, one.partition), offset.start.0));
        logs.committed.insert(group.clone(), starts.collect());
    }
    logs.at = host.world_time();
    Ok(logs)
}

async fn read_partitions(
    host: &SimHost,
    config: &ClientConfig,
    partitions: &[TopicPartition],
) -> Result<Vec<Log>, ClientError> {
    let config = ConsumerConfig::new(config.clone());
    let mut uncommitted =
        Consumer::new(host.clone(), ConsumerConfig { isolation: Isolation::ReadUncommitted, ..config.clone() });
    let (mut starts, mut ends) = (Vec::new(), BTreeMap::new());
    for partition in partitions {
        let (start, end) = uncommitted.range(partition).await?;
        starts.push(start);
        ends.insert(partition.clone(), end);
    }
    let mut consumer = Consumer::new(host.clone(), config);
    consumer.assign(partitions.iter().map(|partition| (partition.clone(), Position::Earliest)));
    let mut records = vec![Vec::new(); partitions.len()];
    while !has_read(&consumer, partitions, &ends) {
        for polled in consumer.poll(Duration::from_secs(1)).await.unwrap_or_default() {
            records[polled.partition.partition as usize].extend(polled.records);
        }
    }
    let ranges = starts.into_iter().zip(ends.into_values()).map(|(start, end)| start.0..end.0);
    Ok(ranges.zip(records).map(|(offsets, records)| Log::new(offsets, records)).collect())
}
