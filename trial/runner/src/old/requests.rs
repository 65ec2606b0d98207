//! The requests that make a running cluster old.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{ClientConfig, Cluster, Message, ProducerConfig, TopicInfo, TransactionalProducer};
use futures_util::future::join_all;
use host::Host;
use model::{BatchHeader, Endpoint, Event, PartitionId};
use scenarios::Scenario;
use server::TRANSACTIONS_TOPIC;
use sim::SimHost;

use super::OldLogs;
use crate::workload::client_config;

/// So many producers share the aborted transactions, which therefore overlap in the logs.
const ABORTERS: u32 = 8;
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(10);
const BACKOFF: Duration = Duration::from_millis(200);

/// Returns the topics of the old logs.
pub(super) async fn send(
    host: SimHost,
    bootstrap: Vec<Endpoint>,
    scenario: Scenario,
    logs: OldLogs,
) -> BTreeMap<String, TopicInfo> {
    let config = client_config(bootstrap, host.name());
    if logs.0.iter().any(|log| log.topic == TRANSACTIONS_TOPIC) {
        // The first transactional producer makes the cluster create the topic.
        begin(&host, &config, 0).await;
    }
    let cluster = Cluster::new(host.clone(), config.clone());
    let mut topics = BTreeMap::new();
    for log in &logs.0 {
        let topic = loop {
            match cluster.find_topic(&log.topic).await {
                Ok(topic) => break topic,
                Err(_) => host.sleep(BACKOFF).await,
            }
        };
        // A replica that copies the log later must not seem to have invented its batches.
        for header in log.batches.iter().filter_map(|batch| BatchHeader::parse(batch).ok()) {
            let partition = PartitionId { topic: topic.id, index: log.index };
            host.witness(Event::BatchSent { partition, crc: header.crc });
        }
        topics.insert(log.topic.clone(), topic);
    }
    if scenario.old.aborted_transactions.is_some() {
        join_all((0..ABORTERS).map(|aborter| abort(&host, &config, &scenario, aborter))).await;
    }
    topics
}

/// Writes one aborter's share of the transactions. They are not in the history, so a read of one counts as invented.
async fn abort(host: &SimHost, config: &ClientConfig, scenario: &Scenario, aborter: u32) {
    let topics = scenario.topics.iter().map(|topic| (Arc::<str>::from(topic.name.as_str()), topic.partitions));
    let partitions: Vec<_> =
        topics.flat_map(|(name, count)| (0..count as i32).map(move |index| (name.clone(), index))).collect();
    let mut producer = begin(host, config, aborter).await;
    for number in (aborter..scenario.old.aborted_transactions.unwrap_or(0)).step_by(ABORTERS as usize) {
        let (topic, partition) = &partitions[(number / ABORTERS) as usize % partitions.len()];
        let message = Message::new("aborted").with_key(format!("key-{}", number % 10));
        while producer.send(topic, Some(*partition), message.clone()).await.is_err() || producer.abort().await.is_err()
        {
            producer = begin(host, config, aborter).await;
        }
    }
}

async fn begin(host: &SimHost, config: &ClientConfig, aborter: u32) -> TransactionalProducer<SimHost> {
    let id = format!("aborter-{aborter}");
    loop {
        let config = ProducerConfig { linger: Duration::ZERO, ..ProducerConfig::new(config.clone()) };
        match TransactionalProducer::begin(host.clone(), config, &id, TRANSACTION_TIMEOUT).await {
            Ok(producer) => return producer,
            Err(_) => host.sleep(BACKOFF).await,
        }
    }
}
