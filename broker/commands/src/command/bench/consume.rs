//! `broker bench consume`: a topic from its start to its end.

use clap::Args;
use client::{ClientConfig, Consumer, ConsumerConfig, Position, TopicInfo, TopicPartition};
use host::Host;
use host::real::RealHost;

use super::counted::Counted;
use super::rounds::{Load, Rounds};
use crate::command::cluster_access::ClusterAccess;
use crate::command::consume::{PATIENCE, POLL, ends, failed, no_answer};
use crate::failure::Failure;

/// Read a topic from its start to its current end.
#[derive(Args)]
pub(super) struct Consume {
    #[command(flatten)]
    reading: Reading,
    /// Print only one JSON object.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    rounds: Rounds,
    #[command(flatten)]
    cluster: ClusterAccess,
}

#[derive(Args)]
struct Reading {
    /// The topic to read.
    topic: String,
    /// Exit after this many records.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    records: Option<u64>,
}

impl Consume {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.rounds.run(self.reading, self.json, self.cluster)
    }
}

impl Load for Reading {
    fn topic(&self) -> &str {
        &self.topic
    }

    fn title(&self) -> String {
        "Reading a topic as fast as possible".into()
    }

    fn method(&self) -> String {
        let records = self.records.map_or("all records".into(), |records| format!("{records} records"));
        format!(
            "One consumer reads {records} of the topic from the beginning. After the first round they may be in the \
             brokers' page cache."
        )
    }

    fn is_steady(&self) -> bool {
        false
    }

    async fn round(&self, host: &RealHost, config: &ClientConfig, topic: &TopicInfo) -> Result<Counted, Failure> {
        let partitions: Vec<_> =
            (0..topic.partitions.len() as i32).map(|index| TopicPartition::new(&self.topic, index)).collect();
        let config = ConsumerConfig::new(config.clone());
        let ends = ends(host, &config, &partitions).await?;
        let mut consumer = Consumer::new(host.clone(), config);
        consumer.assign(partitions.into_iter().map(|partition| (partition, Position::Earliest)));
        let most = self.records.unwrap_or(u64::MAX);
        let began = host.now();
        let (mut heard, mut read, mut bytes) = (began, 0, 0);
        let is_at_end = |consumer: &Consumer<RealHost>| {
            ends.iter().all(|(partition, end)| consumer.position(partition).is_some_and(|position| *end <= position))
        };
        while read < most && !is_at_end(&consumer) {
            let polled = consumer.poll(POLL).await.map_err(failed)?;
            let now = host.now();
            if !polled.is_empty() {
                heard = now;
            } else if PATIENCE < now.since(heard) {
                return Err(no_answer());
            }
            for stored in polled.iter().flat_map(|batch| &batch.records) {
                let parts = [&stored.record.key, &stored.record.value];
                bytes += parts.into_iter().flatten().map(|part| part.len() as u64).sum::<u64>();
                read += 1;
            }
        }
        Ok(Counted { records: read, bytes, time: heard.since(began), ..Counted::default() })
    }
}
