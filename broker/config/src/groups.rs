//! What a node's configuration says of groups, by Kafka's keys.

use std::time::Duration;

use model::Planted;
use protocol::consumer_protocol::{decode_assignment, encode_assignment};
use roles::group::{AssignmentFormat, Migration, Settings};

#[derive(Clone, Debug, PartialEq)]
pub struct GroupConfig {
    /// `offsets.topic.num.partitions`
    pub partitions: i32,
    /// `offsets.topic.replication.factor`; none: automatic.
    pub replication_factor: Option<i16>,
    /// `offsets.topic.segment.bytes`
    pub segment_bytes: i32,
    /// `group.min.session.timeout.ms`
    pub session_timeout_min: Duration,
    /// `group.max.session.timeout.ms`
    pub session_timeout_max: Duration,
    /// `group.initial.rebalance.delay.ms`
    pub initial_rebalance_delay: Duration,
    /// `group.max.size`
    pub size_max: usize,
    /// `group.consumer.session.timeout.ms`
    pub consumer_session_timeout: Duration,
    /// `group.consumer.heartbeat.interval.ms`
    pub consumer_heartbeat_interval: Duration,
    /// `group.consumer.max.size`
    pub consumer_size_max: usize,
    /// `group.consumer.migration.policy`
    pub migration: Migration,
    /// `offset.metadata.max.bytes`
    pub metadata_bytes_max: usize,
    /// `offsets.retention.minutes`
    pub offsets_retention: Duration,
    /// `offsets.retention.check.interval.ms`
    pub offsets_check_interval: Duration,
}

impl Default for GroupConfig {
    fn default() -> GroupConfig {
        GroupConfig {
            partitions: 50,
            replication_factor: None,
            segment_bytes: 100 << 20,
            session_timeout_min: Duration::from_secs(6),
            session_timeout_max: Duration::from_secs(1_800),
            initial_rebalance_delay: Duration::from_secs(3),
            size_max: i32::MAX as usize,
            consumer_session_timeout: Duration::from_secs(45),
            consumer_heartbeat_interval: Duration::from_secs(5),
            consumer_size_max: i32::MAX as usize,
            migration: Migration { to_consumer: true, to_classic: true },
            metadata_bytes_max: 4_096,
            offsets_retention: Duration::from_secs(7 * 86_400),
            offsets_check_interval: Duration::from_secs(600),
        }
    }
}

impl GroupConfig {
    /// What a coordinator goes by.
    pub fn settings(&self, planted: Planted) -> Settings {
        Settings {
            session_timeout: self.session_timeout_min..=self.session_timeout_max,
            initial_rebalance_delay: self.initial_rebalance_delay,
            size_max: self.size_max,
            consumer_session_timeout: self.consumer_session_timeout,
            consumer_size_max: self.consumer_size_max,
            metadata_bytes_max: self.metadata_bytes_max,
            offsets_retention: self.offsets_retention,
            offsets_check_interval: self.offsets_check_interval,
            migration: self.migration,
            assignments: AssignmentFormat { read: decode_assignment, write: encode_assignment },
            planted,
        }
    }
}
