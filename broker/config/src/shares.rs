//! The keys of share groups.

use std::time::Duration;

use roles::controller::{ConsumerTimers, ShareTimers};
use roles::limits::SHARE_LOCKS_MAX;

use crate::table::{INT_MAX, SHORT_MAX};

table! {
    /// The configuration of share groups and of `__share_group_state`.
    pub struct ShareConfig in [shares] {
        /// How long a member of a share group may hold a record before it is delivered again.
        "group.share.record.lock.duration.ms" => lock_duration: Duration = Duration::from_secs(30),
            milliseconds(1, INT_MAX);

        /// The shortest `share.record.lock.duration.ms` that can be set for a group.
        "group.share.min.record.lock.duration.ms" => lock_duration_min: Duration = Duration::from_secs(15),
            milliseconds(1, INT_MAX);

        /// The longest `share.record.lock.duration.ms` that can be set for a group.
        "group.share.max.record.lock.duration.ms" => lock_duration_max: Duration = Duration::from_secs(60),
            milliseconds(1, INT_MAX);

        /// A record that a share group has not accepted after this many deliveries is archived.
        "group.share.delivery.count.limit" => delivery_limit: i16 = 5, count(2, 25);

        /// How many offsets a share group may run ahead of its oldest unfinished record in a partition.
        "group.share.partition.max.record.locks" => locks_max: i32 = 2_000, count(1, SHARE_LOCKS_MAX);

        /// A member of a share group that has not sent a heartbeat for this time is removed.
        "group.share.session.timeout.ms" => session_timeout: Duration = Duration::from_secs(45),
            milliseconds(1, INT_MAX);

        /// The shortest `share.session.timeout.ms` that can be set for a group.
        "group.share.min.session.timeout.ms" => session_timeout_min: Duration = Duration::from_secs(45),
            milliseconds(1, INT_MAX);

        /// The longest `share.session.timeout.ms` that can be set for a group.
        "group.share.max.session.timeout.ms" => session_timeout_max: Duration = Duration::from_secs(60),
            milliseconds(1, INT_MAX);

        /// How often members of share groups are told to send a heartbeat.
        "group.share.heartbeat.interval.ms" => heartbeat_interval: Duration = Duration::from_secs(5),
            milliseconds(1, INT_MAX);

        /// The shortest `share.heartbeat.interval.ms` that can be set for a group.
        "group.share.min.heartbeat.interval.ms" => heartbeat_interval_min: Duration = Duration::from_secs(5),
            milliseconds(1, INT_MAX);

        /// The longest `share.heartbeat.interval.ms` that can be set for a group.
        "group.share.max.heartbeat.interval.ms" => heartbeat_interval_max: Duration = Duration::from_secs(15),
            milliseconds(1, INT_MAX);

        /// The maximum number of members of a share group.
        "group.share.max.size" => size_max: usize = 200, count(1, 10_000);

        /// The maximum number of share sessions on a broker. A member has one with each leader of its partitions.
        "group.share.max.share.sessions" => sessions_max: usize = 2_000, count(1, INT_MAX);

        /// How long an acknowledgement waits for the share coordinator. After that its result is unknown to the member.
        "share.coordinator.write.timeout.ms" => write_timeout: Duration = Duration::from_secs(5),
            milliseconds(1, INT_MAX);

        /// The number of partitions of `__share_group_state`. The topic is created with the first share group.
        "share.coordinator.state.topic.num.partitions" => partitions: i32 = 50, count(1, 10_000);

        /// The number of replicas of `__share_group_state`. It works like `offsets.topic.replication.factor`.
        "share.coordinator.state.topic.replication.factor" => replication_factor: Option<i16> = None,
            replicas_or_automatic();

        /// The `min.insync.replicas` of `__share_group_state`. It works like `transaction.state.log.min.isr`.
        "share.coordinator.state.topic.min.isr" => in_sync_min: Option<i16> = None, replicas_or_automatic();

        /// The segment size of `__share_group_state`.
        "share.coordinator.state.topic.segment.bytes" => segment_bytes: i32 = 100 << 20, bytes(1024, INT_MAX);
    }
}

impl ShareConfig {
    /// The defaults and bounds against which the controller checks the settings of a group.
    pub fn timers(&self) -> ShareTimers {
        let members = ConsumerTimers {
            session_timeout: self.session_timeout,
            session_timeouts: self.session_timeout_min..=self.session_timeout_max,
            heartbeat_interval: self.heartbeat_interval,
            heartbeat_intervals: self.heartbeat_interval_min..=self.heartbeat_interval_max,
        };
        ShareTimers { members, lock_durations: self.lock_duration_min..=self.lock_duration_max }
    }
}
