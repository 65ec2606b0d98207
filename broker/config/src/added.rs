//! The keys that [`Config`] has no field for, because it is released and exhaustive.

use std::time::Duration;

use roles::AddedSettings;

use crate::Config;
use crate::keys::Key;
use crate::table::INT_MAX;

impl Config {
    pub fn added(&self) -> &AddedSettings {
        &self.topic_defaults.added
    }
}

pub(crate) const STREAMS: &[Key] = keys! {
    in [topic_defaults added streams] {
        /// A member of a streams group that has not sent a heartbeat for this time is removed.
        "group.streams.session.timeout.ms" => session_timeout: Duration, milliseconds(1, INT_MAX);

        /// The shortest `streams.session.timeout.ms` that can be set for a group.
        "group.streams.min.session.timeout.ms" => session_timeout_min: Duration, milliseconds(1, INT_MAX);

        /// The longest `streams.session.timeout.ms` that can be set for a group.
        "group.streams.max.session.timeout.ms" => session_timeout_max: Duration, milliseconds(1, INT_MAX);

        /// How often members of streams groups are told to send a heartbeat.
        "group.streams.heartbeat.interval.ms" => heartbeat_interval: Duration, milliseconds(1, INT_MAX);

        /// The shortest `streams.heartbeat.interval.ms` that can be set for a group.
        "group.streams.min.heartbeat.interval.ms" => heartbeat_interval_min: Duration, milliseconds(1, INT_MAX);

        /// The longest `streams.heartbeat.interval.ms` that can be set for a group.
        "group.streams.max.heartbeat.interval.ms" => heartbeat_interval_max: Duration, milliseconds(1, INT_MAX);

        /// How long the first member of an empty streams group waits for others before tasks are assigned.
        "group.streams.initial.rebalance.delay.ms" => initial_rebalance_delay: Duration, milliseconds(0, INT_MAX);

        /// The maximum number of members of a streams group. Each stream thread is a member.
        "group.streams.max.size" => size_max: usize, count(1, INT_MAX);

        /// The number of standby tasks for each stateful task of a streams group.
        "group.streams.num.standby.replicas" => standby_replicas: usize, count(0, INT_MAX);

        /// The largest `streams.num.standby.replicas` that can be set for a group.
        "group.streams.max.standby.replicas" => standby_replicas_max: usize, count(0, INT_MAX);
    }
};
