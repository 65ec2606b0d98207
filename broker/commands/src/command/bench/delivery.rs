//! Whether records that were sent with acks=0 have reached the log. No response tells the producer.

use std::ops::Range;
use std::time::Duration;

use client::{ClientConfig, Consumer, ConsumerConfig, Isolation, Position, TopicPartition};
use host::Host;
use host::real::RealHost;

/// The log is complete once it has not grown for this long.
const IDLE_TIME: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The end offsets of some partitions before a round.
pub(super) struct LogEnds {
    consumer: Consumer<RealHost>,
    partitions: Vec<TopicPartition>,
    sum: u64,
}

impl LogEnds {
    /// None, with a warning, if the cluster does not report them.
    pub(super) async fn now(
        host: &RealHost,
        config: &ClientConfig,
        topic: &str,
        indexes: Range<i32>,
    ) -> Option<LogEnds> {
        let config = ConsumerConfig { isolation: Isolation::ReadUncommitted, ..ConsumerConfig::new(config.clone()) };
        let partitions = indexes.map(|index| TopicPartition::new(topic, index)).collect();
        let mut ends = LogEnds { consumer: Consumer::new(host.clone(), config), partitions, sum: 0 };
        ends.sum = ends.current_sum().await?;
        Some(ends)
    }

    /// How many of the `sent` records the partitions lack. Records of other producers hide as many.
    pub(super) async fn missing(mut self, host: &RealHost, sent: u64) -> u64 {
        let (mut missing, mut grew_at) = (sent, host.now());
        while 0 < missing && host.now().since(grew_at) < IDLE_TIME {
            host.sleep(POLL_INTERVAL).await;
            let Some(sum) = self.current_sum().await else { return 0 };
            let now_missing = (self.sum + sent).saturating_sub(sum);
            if now_missing < missing {
                (missing, grew_at) = (now_missing, host.now());
            }
        }
        missing
    }

    async fn current_sum(&mut self) -> Option<u64> {
        let mut sum = 0;
        for partition in &self.partitions {
            let end = self.consumer.look_up(partition, Position::Latest).await;
            let end =
                end.inspect_err(|error| eprintln!("warning: cannot check that the records arrive: {error}")).ok()?;
            sum += end.0.unsigned_abs();
        }
        Some(sum)
    }
}
