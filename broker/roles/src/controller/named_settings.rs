//! The settings of groups (KIP-848) and of client metrics subscriptions (KIP-714), which exist for any name.
//!
//! The metadata stores them as settings of brokers that cannot exist, under the key `NAME/SETTING`. Every release keeps
//! such records, also in its snapshots, so they need no new `metadata.version`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use model::BrokerId;

use super::record::BrokerConfig;
use super::setting_values::{INT_MAX, Kind, Syntax, count, milliseconds};
use super::{BrokerSetting, Image, Record, Refusal};
use crate::footprint::buffer_bytes;
use crate::group::streams::StreamsSettings;
use crate::limits::NAMED_SETTINGS_BYTES_MAX;

/// A type of resource that has settings by name.
#[derive(Debug)]
pub struct NamedSettings {
    pub resource: &'static str,
    pub settings: &'static [BrokerSetting],
    owner: BrokerId,
}

pub const CONSUMER_HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";
pub const CONSUMER_SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";
pub const SHARE_OFFSET_RESET: &str = "share.auto.offset.reset";
pub const SHARE_DELIVERY_LIMIT: &str = "share.delivery.count.limit";
pub const SHARE_LOCKS_MAX: &str = "share.partition.max.record.locks";
pub const SHARE_MAY_RENEW: &str = "share.renew.acknowledge.enable";
pub const SHARE_HEARTBEAT_INTERVAL: &str = "share.heartbeat.interval.ms";
pub const SHARE_ISOLATION_LEVEL: &str = "share.isolation.level";
pub const SHARE_LOCK_DURATION: &str = "share.record.lock.duration.ms";
pub const SHARE_SESSION_TIMEOUT: &str = "share.session.timeout.ms";
pub const STREAMS_HEARTBEAT_INTERVAL: &str = "streams.heartbeat.interval.ms";
pub const STREAMS_INITIAL_DELAY: &str = "streams.initial.rebalance.delay.ms";
pub const STREAMS_SESSION_TIMEOUT: &str = "streams.session.timeout.ms";
pub const STREAMS_STANDBY_REPLICAS: &str = "streams.num.standby.replicas";

const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const NO_DELAY: &str = "Accepted for compatibility, without effect: assignments are computed without delay.";
const NO_TELEMETRY: &str = "Accepted for compatibility, without effect: clients are not asked for their metrics.";

const fn setting(name: &'static str, kind: Kind, default: &'static str, means: &'static str) -> BrokerSetting {
    BrokerSetting { name, kind, default, means }
}

pub static GROUP_SETTINGS: NamedSettings = NamedSettings {
    resource: "group",
    owner: BrokerId(-2),
    settings: &[
        setting(
            CONSUMER_HEARTBEAT_INTERVAL,
            milliseconds(1, INT_MAX),
            "5000",
            "Overrides `group.consumer.heartbeat.interval.ms`, from each member's next heartbeat.",
        ),
        setting(
            CONSUMER_SESSION_TIMEOUT,
            milliseconds(1, INT_MAX),
            "45000",
            "Overrides `group.consumer.session.timeout.ms`, from each member's next heartbeat.",
        ),
        setting(
            SHARE_OFFSET_RESET,
            Kind::Text(Syntax::OffsetReset),
            "latest",
            "Where a share group starts in a partition for which it has no start offset.",
        ),
        setting(
            SHARE_HEARTBEAT_INTERVAL,
            milliseconds(1, INT_MAX),
            "5000",
            "Overrides `group.share.heartbeat.interval.ms`, from each member's next heartbeat.",
        ),
        setting(
            SHARE_ISOLATION_LEVEL,
            Kind::OneOf(&["read_uncommitted", "read_committed"]),
            "read_uncommitted",
            "With `read_committed`, a share group gets no records of open or aborted transactions.",
        ),
        setting(
            SHARE_LOCK_DURATION,
            milliseconds(1, INT_MAX),
            "30000",
            "Overrides `group.share.record.lock.duration.ms`, for new and renewed locks.",
        ),
        setting(
            SHARE_SESSION_TIMEOUT,
            milliseconds(1, INT_MAX),
            "45000",
            "Overrides `group.share.session.timeout.ms`, from each member's next heartbeat.",
        ),
        setting(
            STREAMS_HEARTBEAT_INTERVAL,
            milliseconds(1, INT_MAX),
            "5000",
            "Overrides `group.streams.heartbeat.interval.ms`, from each member's next heartbeat.",
        ),
        setting(
            STREAMS_INITIAL_DELAY,
            milliseconds(0, INT_MAX),
            "3000",
            "Overrides `group.streams.initial.rebalance.delay.ms`.",
        ),
        setting(
            STREAMS_STANDBY_REPLICAS,
            count(0, INT_MAX),
            "0",
            "Overrides `group.streams.num.standby.replicas`. A change starts a rebalance.",
        ),
        setting(
            STREAMS_SESSION_TIMEOUT,
            milliseconds(1, INT_MAX),
            "45000",
            "Overrides `group.streams.session.timeout.ms`, from each member's next heartbeat.",
        ),
        setting(
            SHARE_DELIVERY_LIMIT,
            count(2, 10),
            "5",
            "Overrides `group.share.delivery.count.limit`, from when a leader next loads a partition of the group.",
        ),
        setting(
            SHARE_LOCKS_MAX,
            count(100, 4_000),
            "2000",
            "Overrides `group.share.partition.max.record.locks`, likewise.",
        ),
        setting(SHARE_MAY_RENEW, Kind::Boolean, "true", "Whether members of a share group may renew their locks."),
        setting("consumer.assignment.interval.ms", milliseconds(0, 15_000), "0", NO_DELAY),
        setting("share.assignment.interval.ms", milliseconds(0, 15_000), "0", NO_DELAY),
        setting("streams.assignment.interval.ms", milliseconds(0, 15_000), "0", NO_DELAY),
        setting("streams.assignor.name", Kind::OneOf(&["sticky"]), "sticky", "The only assignor of streams groups."),
        setting(
            "streams.rack.aware.assignment.tags",
            Kind::Text(Syntax::List),
            "",
            "Accepted for compatibility, without effect: the assignor ignores client tags.",
        ),
        setting(
            DEAD_LETTER_TOPIC,
            Kind::Text(Syntax::List),
            "",
            "Must be empty: share groups have no dead-letter topics.",
        ),
        setting(
            "errors.deadletterqueue.copy.record.enable",
            Kind::Boolean,
            "false",
            "Accepted for compatibility, without effect.",
        ),
    ],
};

pub static CLIENT_METRICS_SETTINGS: NamedSettings = NamedSettings {
    resource: "client metrics subscription",
    owner: BrokerId(-3),
    settings: &[
        setting("interval.ms", milliseconds(100, 3_600_000), "300000", NO_TELEMETRY),
        setting("match", Kind::Text(Syntax::List), "", NO_TELEMETRY),
        setting("metrics", Kind::Text(Syntax::List), "", NO_TELEMETRY),
    ],
};

impl NamedSettings {
    /// The value that was set for the resource called `name`.
    pub fn get<'a>(&self, image: &'a Image, name: &str, setting: &str) -> Option<&'a str> {
        image.broker_config(Some(self.owner), &format!("{name}/{setting}"))
    }

    /// The same, of a setting in milliseconds.
    pub fn duration(&self, image: &Image, name: &str, setting: &str) -> Option<Duration> {
        self.get(image, name, setting)?.parse().ok().map(Duration::from_millis)
    }

    /// The resources that have a setting.
    pub fn names<'a>(&self, image: &'a Image) -> BTreeSet<&'a str> {
        image.broker_configs_of(Some(self.owner)).filter_map(|(key, _)| Some(key.rsplit_once('/')?.0)).collect()
    }

    pub(super) fn own(&self, image: &Image, name: &str) -> BTreeMap<String, String> {
        let set = |known: &BrokerSetting| Some((known.name.into(), self.get(image, name, known.name)?.into()));
        self.settings.iter().filter_map(set).collect()
    }

    pub(super) fn known(&self, setting: &str) -> Result<&'static BrokerSetting, Refusal> {
        self.settings.iter().find(|known| known.name == setting).ok_or_else(|| {
            Refusal::InvalidConfig(format!("unknown {} config \"{setting}\": see docs/configuration.md", self.resource))
        })
    }

    /// Checks that another setting may be added.
    pub(super) fn check_space(&self, image: &Image) -> Result<(), Refusal> {
        let all = image.broker_configs_of(Some(self.owner));
        if all.map(|(key, value)| buffer_bytes(key.len()) + buffer_bytes(value.len())).sum::<usize>()
            < NAMED_SETTINGS_BYTES_MAX
        {
            return Ok(());
        }
        let (resource, mebibytes) = (self.resource, NAMED_SETTINGS_BYTES_MAX >> 20);
        Err(Refusal::InvalidConfig(format!(
            "all {resource} configs together may take {mebibytes} MiB: delete unused ones"
        )))
    }

    pub(super) fn record(&self, name: &str, setting: &str, value: Option<String>) -> Record {
        Record::BrokerConfig(BrokerConfig { broker: Some(self.owner), name: format!("{name}/{setting}"), value })
    }
}

/// What the controller's configuration says about the timers of consumer groups.
#[derive(Clone, Debug)]
pub struct ConsumerTimers {
    pub session_timeout: Duration,
    pub session_timeouts: RangeInclusive<Duration>,
    pub heartbeat_interval: Duration,
    pub heartbeat_intervals: RangeInclusive<Duration>,
}

/// The same for share groups.
#[derive(Clone, Debug)]
pub struct ShareTimers {
    pub members: ConsumerTimers,
    pub lock_durations: RangeInclusive<Duration>,
}

impl ConsumerTimers {
    /// Checks a group's own settings.
    pub(super) fn check(&self, own: &BTreeMap<String, String>) -> Result<(), Refusal> {
        self.check_named(own, CONSUMER_SESSION_TIMEOUT, CONSUMER_HEARTBEAT_INTERVAL)
    }

    fn check_named(&self, own: &BTreeMap<String, String>, timeout: &str, interval: &str) -> Result<(), Refusal> {
        let session_timeout = bounded(own, timeout, &self.session_timeouts)?.unwrap_or(self.session_timeout);
        if session_timeout <= bounded(own, interval, &self.heartbeat_intervals)?.unwrap_or(self.heartbeat_interval) {
            return Err(Refusal::InvalidConfig(format!("{timeout} must be larger than {interval}")));
        }
        Ok(())
    }
}

impl ShareTimers {
    pub(super) fn check(&self, own: &BTreeMap<String, String>) -> Result<(), Refusal> {
        if own.get(DEAD_LETTER_TOPIC).is_some_and(|topic| !topic.is_empty()) {
            return Err(Refusal::InvalidConfig(format!(
                "{DEAD_LETTER_TOPIC} is not supported: have the consumer write a record to that topic before \
                 it rejects it"
            )));
        }
        bounded(own, SHARE_LOCK_DURATION, &self.lock_durations)?;
        self.members.check_named(own, SHARE_SESSION_TIMEOUT, SHARE_HEARTBEAT_INTERVAL)
    }
}

impl StreamsSettings {
    pub(super) fn check(&self, own: &BTreeMap<String, String>) -> Result<(), Refusal> {
        let (replicas, max) = (own.get(STREAMS_STANDBY_REPLICAS), self.standby_replicas_max);
        if replicas.and_then(|replicas| replicas.parse().ok()) > Some(max) {
            return Err(Refusal::InvalidConfig(format!(
                "{STREAMS_STANDBY_REPLICAS} must be at most {max}: see group.streams.max.standby.replicas"
            )));
        }
        let timers = ConsumerTimers {
            session_timeout: self.session_timeout,
            session_timeouts: self.session_timeout_min..=self.session_timeout_max,
            heartbeat_interval: self.heartbeat_interval,
            heartbeat_intervals: self.heartbeat_interval_min..=self.heartbeat_interval_max,
        };
        timers.check_named(own, STREAMS_SESSION_TIMEOUT, STREAMS_HEARTBEAT_INTERVAL)
    }
}

/// A group's own value of a duration, which must be within the broker's bounds.
fn bounded(
    own: &BTreeMap<String, String>,
    name: &str,
    allowed: &RangeInclusive<Duration>,
) -> Result<Option<Duration>, Refusal> {
    let value = own.get(name).and_then(|value| value.parse().ok()).map(Duration::from_millis);
    if value.is_none_or(|value| allowed.contains(&value)) {
        return Ok(value);
    }
    let (min, max) = (allowed.start().as_millis(), allowed.end().as_millis());
    let (kind, key) = name.split_once('.').unwrap_or_default();
    Err(Refusal::InvalidConfig(format!(
        "{name} must be from {min} to {max}: see group.{kind}.min.{key} and group.{kind}.max.{key}"
    )))
}
