//! The keys of the group coordinator.

use std::time::Duration;

use model::Planted;
use protocol::consumer_protocol::{decode_assignment, encode_assignment_for};
use roles::controller::ConsumerTimers;
use roles::group::{AssignmentFormat, Migration, Settings};

use crate::table::{INT_MAX, SHORT_MAX};

table! {
    /// The configuration of groups and of `__consumer_offsets`.
    pub struct GroupConfig in [groups] {
        /// The number of partitions of `__consumer_offsets`. Their leaders coordinate the groups. The topic is created
        /// when a client first looks for a group's coordinator.
        "offsets.topic.num.partitions" => partitions: i32 = 50, count(1, 10_000);

        /// The number of replicas of `__consumer_offsets`. 0: three, or `default.replication.factor` if that is larger,
        /// but at most one on each broker. With any other value, groups wait until that many brokers are registered.
        /// The controller adds missing replicas when the cluster grows or the value is raised.
        "offsets.topic.replication.factor" => replication_factor: Option<i16> = None, replicas_or_automatic();

        /// The segment size of `__consumer_offsets`. A new coordinator first reads everything that compaction has left
        /// in its partition.
        "offsets.topic.segment.bytes" => segment_bytes: i32 = 100 << 20, bytes(1024, INT_MAX);

        /// How long committed offsets are kept after their group has lost its last member, or after its members have
        /// stopped reading the topic.
        "offsets.retention.minutes" => offsets_retention: Duration = Duration::from_secs(7 * 86_400), seconds(60);

        /// How often the coordinator looks for expired offsets.
        "offsets.retention.check.interval.ms" => offsets_check_interval: Duration = Duration::from_secs(600),
            milliseconds(1, INT_MAX);

        /// The maximum size of the metadata that a consumer can store with a committed offset, in bytes.
        "offset.metadata.max.bytes" => metadata_bytes_max: usize = 4_096, count(0, SHORT_MAX);

        /// How long the first member of an empty classic group waits for others, so that fewer partitions are
        /// reassigned afterwards. Use 0 for tests and local experiments.
        "group.initial.rebalance.delay.ms" => initial_rebalance_delay: Duration = Duration::from_secs(3),
            milliseconds(0, INT_MAX);

        /// The shortest `session.timeout.ms` that a member of a classic group can request.
        "group.min.session.timeout.ms" => session_timeout_min: Duration = Duration::from_secs(6),
            milliseconds(1, INT_MAX);

        /// The longest `session.timeout.ms` that a member of a classic group can request.
        "group.max.session.timeout.ms" => session_timeout_max: Duration = Duration::from_secs(1_800),
            milliseconds(1, INT_MAX);

        /// The maximum number of members of a classic group. Further members are refused.
        "group.max.size" => size_max: usize = INT_MAX as usize, count(1, INT_MAX);

        /// A member of a consumer group (`group.protocol=consumer`) that has not sent a heartbeat for this time is
        /// removed.
        "group.consumer.session.timeout.ms" => consumer_session_timeout: Duration = Duration::from_secs(45),
            milliseconds(1, INT_MAX);

        /// How often members of consumer groups are told to send a heartbeat.
        "group.consumer.heartbeat.interval.ms" => consumer_heartbeat_interval: Duration = Duration::from_secs(5),
            milliseconds(1, INT_MAX);

        /// The shortest `consumer.session.timeout.ms` that can be set for a group.
        "group.consumer.min.session.timeout.ms" => consumer_session_timeout_min: Duration = Duration::from_secs(45),
            milliseconds(1, INT_MAX);

        /// The longest `consumer.session.timeout.ms` that can be set for a group.
        "group.consumer.max.session.timeout.ms" => consumer_session_timeout_max: Duration = Duration::from_secs(60),
            milliseconds(1, INT_MAX);

        /// The shortest `consumer.heartbeat.interval.ms` that can be set for a group.
        "group.consumer.min.heartbeat.interval.ms"
            => consumer_heartbeat_interval_min: Duration = Duration::from_secs(5), milliseconds(1, INT_MAX);

        /// The longest `consumer.heartbeat.interval.ms` that can be set for a group.
        "group.consumer.max.heartbeat.interval.ms"
            => consumer_heartbeat_interval_max: Duration = Duration::from_secs(15), milliseconds(1, INT_MAX);

        /// The maximum number of members of a consumer group.
        "group.consumer.max.size" => consumer_size_max: usize = INT_MAX as usize, count(1, INT_MAX);

        /// Whether a group can change its protocol while its members read: to the consumer protocol as soon as one
        /// member uses it (`upgrade`), and back to the classic one when no member does any more (`downgrade`). A group
        /// without members can always change.
        "group.consumer.migration.policy" => migration: Migration = Migration { to_consumer: true, to_classic: true },
            one_of("`bidirectional`, `upgrade`, `downgrade` or `disabled`", POLICIES);
    }
}

/// Kafka's keys that are accepted with a warning and have no effect. A name that ends with a dot is a prefix.
pub(crate) const NO_EFFECT: &[&str] = &[
    "errors.deadletterqueue.",
    "group.consumer.assignment.interval.ms",
    "group.consumer.assignor.offload.enable",
    "group.consumer.max.assignment.interval.ms",
    "group.consumer.min.assignment.interval.ms",
    "group.consumer.regex.refresh.interval.ms",
    "group.coordinator.",
    "group.share.",
    "group.streams.",
    "offsets.commit.required.acks",
    "offsets.commit.timeout.ms",
    "offsets.load.buffer.size",
    "offsets.topic.compression.codec",
    "share.",
];

const POLICIES: [(&str, Migration); 4] = [
    ("bidirectional", Migration { to_consumer: true, to_classic: true }),
    ("upgrade", Migration { to_consumer: true, to_classic: false }),
    ("downgrade", Migration { to_consumer: false, to_classic: true }),
    ("disabled", Migration { to_consumer: false, to_classic: false }),
];

impl GroupConfig {
    /// The defaults and bounds against which the controller checks the settings of a group.
    pub fn consumer_timers(&self) -> ConsumerTimers {
        ConsumerTimers {
            session_timeout: self.consumer_session_timeout,
            session_timeouts: self.consumer_session_timeout_min..=self.consumer_session_timeout_max,
            heartbeat_interval: self.consumer_heartbeat_interval,
            heartbeat_intervals: self.consumer_heartbeat_interval_min..=self.consumer_heartbeat_interval_max,
        }
    }

    /// The settings of the group role.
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
            assignments: AssignmentFormat { read: decode_assignment, write: encode_assignment_for },
            planted,
        }
    }
}
