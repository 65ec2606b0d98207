//! The consumer of `--end-to-end`. It shares the producer's clock, and each value says which record it is.

use bytes::{Buf, Bytes};
use client::{ClientConfig, Consumer, ConsumerConfig, Position, TopicPartition};
use host::Host;
use host::real::RealHost;

use super::latencies::Latencies;
use super::produce::Schedule;
use crate::command::consume::{PATIENCE, POLL, ends, failed};
use crate::failure::Failure;

/// A value begins with the random id of its round, and the number of its record.
pub(super) const MARK_BYTES: usize = 16;

pub(super) fn marked(value: &[u8], round: u64, number: u64) -> Bytes {
    [&round.to_be_bytes(), &number.to_be_bytes(), &value[MARK_BYTES..]].concat().into()
}

/// A consumer that is connected, and at the end of the partitions.
pub(super) async fn connect(
    host: &RealHost,
    config: &ClientConfig,
    partitions: &[TopicPartition],
) -> Result<Consumer<RealHost>, Failure> {
    let config = ConsumerConfig::new(config.clone());
    let ends = ends(host, &config, partitions).await?;
    let mut consumer = Consumer::new(host.clone(), config);
    consumer.assign(ends.into_iter().map(|(partition, end)| (partition, Position::Offset(end))));
    consumer.poll(POLL).await.map_err(failed)?;
    Ok(consumer)
}

/// Reads until every counted record has arrived. Of a duplicate, the first copy counts.
pub(super) async fn read(
    host: &RealHost,
    mut consumer: Consumer<RealHost>,
    round: u64,
    schedule: Schedule,
) -> Result<Latencies, Failure> {
    let (mut latencies, mut missing, mut heard) = (Latencies::default(), schedule.records, host.now());
    let mut seen = Vec::<u64>::new();
    while 0 < missing {
        let polled = consumer.poll(POLL).await.map_err(failed)?;
        let now = host.now();
        for mut value in polled.iter().flat_map(|batch| &batch.records).filter_map(|one| one.record.value.as_deref()) {
            if value.len() < MARK_BYTES || value.get_u64() != round {
                continue;
            }
            heard = now;
            let number = value.get_u64();
            let Some(index) = number.checked_sub(schedule.warmup).filter(|index| *index < schedule.records) else {
                continue;
            };
            let (word, bit) = (index as usize / 64, 1 << (index % 64));
            seen.resize(seen.len().max(word + 1), 0);
            if seen[word] & bit == 0 {
                (seen[word], missing) = (seen[word] | bit, missing - 1);
                latencies.record(now.since(schedule.due(schedule.warmup)), now.since(schedule.due(number)));
            }
        }
        if PATIENCE < now.since(heard) {
            let (all, seconds) = (schedule.records, PATIENCE.as_secs());
            return Err(Failure::failed(format!(
                "{missing} of {all} records have not reached the consumer, and none came for {seconds} s: they are \
                 lost, or their partition is unavailable"
            )));
        }
    }
    Ok(latencies)
}
