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
    /// Exit after the fetch that reaches this many records. All its records count.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    records: Option<u64>,
}

impl Consume {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.rounds.run(self.reading, self.json, self.cluster)
    }
}

/// Rounds to two significant digits, so that nearly equal topics count as the same workload.
fn two_digits(number: u64) -> u64 {
    let unit = 10_u64.pow(number.max(10).ilog10() - 1);
    (number + unit / 2) / unit * unit
}

impl Load for Reading {
    fn topic(&self) -> &str {
        &self.topic
    }

    fn title(&self) -> String {
        "Reading a topic as fast as possible".into()
    }

    fn method(&self) -> Vec<String> {
        let records = self.records.map_or("all records".into(), |records| format!("{records} records"));
        vec![format!(
            "One consumer reads {records} of the topic from the beginning. After the first round they may be in the \
             brokers' page cache."
        )]
    }

    fn observed(&self, rounds: &[&Counted]) -> Option<String> {
        let first = rounds.first()?;
        let (records, size) = (two_digits(first.records), two_digits(first.bytes() / first.records.max(1)));
        Some(format!("A round reads about {records} records of about {size} bytes."))
    }

    async fn round(
        &self,
        _: Option<u32>,
        host: &RealHost,
        config: &ClientConfig,
        topic: &TopicInfo,
    ) -> Result<Counted, Failure> {
        let partitions: Vec<_> =
            (0..topic.partitions.len() as i32).map(|index| TopicPartition::new(&self.topic, index)).collect();
        let config = ConsumerConfig::new(config.clone());
        let ends = ends(host, &config, &partitions).await?;
        let mut consumer = Consumer::new(host.clone(), config);
        consumer.assign(partitions.into_iter().map(|partition| (partition, Position::Earliest)));
        let most = self.records.unwrap_or(u64::MAX);
        let began = host.now();
        let (mut heard, mut counted) = (began, Counted::default());
        let is_at_end = |consumer: &Consumer<RealHost>| {
            ends.iter().all(|(partition, end)| consumer.position(partition).is_some_and(|position| *end <= position))
        };
        while counted.records < most && !is_at_end(&consumer) {
            let polled = consumer.poll(POLL).await.map_err(failed)?;
            let now = host.now();
            if !polled.is_empty() {
                heard = now;
            } else if PATIENCE < now.since(heard) {
                return Err(no_answer());
            }
            for batch in &polled {
                let parts = batch.records.iter().flat_map(|stored| [&stored.record.key, &stored.record.value]);
                counted.add(
                    now.since(began),
                    batch.records.len() as u64,
                    parts.flatten().map(|part| part.len() as u64).sum(),
                );
            }
        }
        if counted.records == 0 {
            let topic = &self.topic;
            eprintln!("warning: topic {topic} has no records to read; write some with `broker bench produce {topic}`");
        }
        Ok(counted)
    }
}
