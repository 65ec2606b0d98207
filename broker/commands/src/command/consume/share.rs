//! `broker consume --share-group`: a record is acknowledged once its line has been written.

use std::collections::BTreeMap;

use clap::ValueEnum;
use client::{AcknowledgeType, ClientError, ShareConfig, ShareConsumer, TopicPartition};
use host::real::RealHost;
use model::text::counted;

use super::{Lines, POLL};
use crate::failure::Failure;

#[derive(Clone, Copy, Default, ValueEnum)]
pub(super) enum Acknowledge {
    /// It is finished.
    #[default]
    Accept,
    /// It is delivered again, up to the delivery limit.
    Release,
    /// It is archived without another attempt.
    Reject,
}

pub(super) async fn consume(
    host: RealHost,
    mut config: ShareConfig,
    topic: String,
    count: Option<u64>,
    acknowledge: Acknowledge,
    mut lines: Lines,
) -> Result<(), Failure> {
    let kind = match acknowledge {
        Acknowledge::Accept => AcknowledgeType::Accept,
        Acknowledge::Release => AcknowledgeType::Release,
        Acknowledge::Reject => AcknowledgeType::Reject,
    };
    // A record that is acquired and not printed would lose one of its deliveries.
    config.takes_whole_batches = count.is_none();
    let (records_max, count, mut read) = (config.records_max, count.unwrap_or(u64::MAX), 0);
    let mut consumer = ShareConsumer::new(host, config, &[topic]);
    let interrupted = super::stop_requested()?;
    let work = async {
        while read < count {
            consumer.set_records_max(i32::try_from(count - read).unwrap_or(i32::MAX).min(records_max));
            let deliveries = consumer.poll(POLL).await.map_err(Failure::failed)?;
            deliveries.iter().for_each(|delivery| lines.push(delivery.partition.partition, &delivery.record));
            if !lines.flush().await? {
                break;
            }
            read += deliveries.len() as u64;
            deliveries.iter().for_each(|delivery| consumer.acknowledge(delivery, kind));
            warn(consumer.commit().await);
        }
        Ok(())
    };
    let result = tokio::select! {
        biased;
        _ = interrupted => Ok(()),
        result = work => result,
    };
    warn(consumer.close().await);
    eprintln!("{} read", counted(read, "record"));
    result
}

fn warn(failures: BTreeMap<TopicPartition, ClientError>) {
    for (partition, error) in failures {
        eprintln!("warning: records of {partition} may be delivered again: {error}");
    }
}
