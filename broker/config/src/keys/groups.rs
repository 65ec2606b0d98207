//! The keys of groups.

use std::time::Duration;

use roles::controller::Unit;
use roles::group::Migration;

use super::{Draft, INT_MAX, Key, Shape};
use crate::Config;

pub(super) const KEYS: &[Key] = &[
    Key {
        name: "offsets.topic.num.partitions",
        shape: count!(groups.partitions as i32, 1, 10_000),
        absent: None,
        means: "The number of partitions of `__consumer_offsets`. Their leaders coordinate the groups. The topic is created when a client first looks for a group's coordinator.",
    },
    Key {
        name: "offsets.topic.replication.factor",
        shape: Shape::Integer {
            unit: Unit::Count,
            from: 0,
            to: i16::MAX as i64,
            get: |config| config.groups.replication_factor.map_or(0, i64::from),
            set: |config, value| config.groups.replication_factor = Some(value as i16).filter(|factor| 0 < *factor),
        },
        absent: None,
        means: "The number of replicas of `__consumer_offsets`. 0: three, or `default.replication.factor` if that is larger, but at most one on each broker. With any other value, groups wait until that many brokers are registered. The controller adds missing replicas when the cluster grows or the value is raised.",
    },
    Key {
        name: "offsets.topic.segment.bytes",
        shape: bytes!(groups.segment_bytes as i32, 1_024),
        absent: None,
        means: "The segment size of `__consumer_offsets`. A new coordinator first reads everything that compaction has left in its partition.",
    },
    Key {
        name: "offsets.retention.minutes",
        shape: Shape::Integer {
            unit: Unit::Count,
            from: 1,
            to: INT_MAX,
            get: |config| (config.groups.offsets_retention.as_secs() / 60) as i64,
            set: |config, value| config.groups.offsets_retention = Duration::from_secs(value as u64 * 60),
        },
        absent: None,
        means: "How long committed offsets are kept after their group has lost its last member, or after its members have stopped reading the topic.",
    },
    Key {
        name: "offsets.retention.check.interval.ms",
        shape: milliseconds!(groups.offsets_check_interval, 1),
        absent: None,
        means: "How often the coordinator looks for expired offsets.",
    },
    Key {
        name: "offset.metadata.max.bytes",
        shape: count!(groups.metadata_bytes_max as usize, 0, i16::MAX as i64),
        absent: None,
        means: "The longest text that a consumer can store with a committed offset, in bytes.",
    },
    Key {
        name: "group.initial.rebalance.delay.ms",
        shape: milliseconds!(groups.initial_rebalance_delay, 0),
        absent: None,
        means: "How long the first member of an empty classic group waits for others, so that fewer partitions are reassigned afterwards. Use 0 for tests and local experiments.",
    },
    Key {
        name: "group.min.session.timeout.ms",
        shape: milliseconds!(groups.session_timeout_min, 1),
        absent: None,
        means: "The shortest `session.timeout.ms` that a member of a classic group can request.",
    },
    Key {
        name: "group.max.session.timeout.ms",
        shape: milliseconds!(groups.session_timeout_max, 1),
        absent: None,
        means: "The longest `session.timeout.ms` that a member of a classic group can request.",
    },
    Key {
        name: "group.max.size",
        shape: count!(groups.size_max as usize, 1, INT_MAX),
        absent: None,
        means: "The largest number of members of a classic group. Further ones are refused.",
    },
    Key {
        name: "group.consumer.session.timeout.ms",
        shape: milliseconds!(groups.consumer_session_timeout, 1),
        absent: None,
        means: "A member of a consumer group (`group.protocol=consumer`) that has not sent a heartbeat for this time is removed.",
    },
    Key {
        name: "group.consumer.heartbeat.interval.ms",
        shape: milliseconds!(groups.consumer_heartbeat_interval, 1),
        absent: None,
        means: "How often members of consumer groups are told to send a heartbeat.",
    },
    Key {
        name: "group.consumer.max.size",
        shape: count!(groups.consumer_size_max as usize, 1, INT_MAX),
        absent: None,
        means: "The largest number of members of a consumer group.",
    },
    Key {
        name: "group.consumer.migration.policy",
        shape: Shape::Text {
            form: "`bidirectional`, `upgrade`, `downgrade` or `disabled`",
            get: get_migration,
            set: set_migration,
        },
        absent: None,
        means: "Whether a group can change its protocol while its members read: to the consumer protocol as soon as one member uses it (`upgrade`), and back to the classic one when no member does any more (`downgrade`). A group without members can always change.",
    },
];

const POLICIES: [(&str, Migration); 4] = [
    ("bidirectional", Migration { to_consumer: true, to_classic: true }),
    ("upgrade", Migration { to_consumer: true, to_classic: false }),
    ("downgrade", Migration { to_consumer: false, to_classic: true }),
    ("disabled", Migration { to_consumer: false, to_classic: false }),
];

fn get_migration(config: &Config) -> Option<String> {
    let named = POLICIES.into_iter().find(|(_, policy)| *policy == config.groups.migration);
    named.map(|(name, _)| name.to_owned())
}

fn set_migration(draft: &mut Draft, text: &str) -> Result<(), String> {
    // Kafka takes it in any case.
    let named = POLICIES.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(text));
    let (_, policy) = named.ok_or_else(|| format!("is \"{text}\", which is no policy"))?;
    draft.config.groups.migration = policy;
    Ok(())
}
