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

/// A type of resource that has settings by name.
#[derive(Debug)]
pub struct NamedSettings {
    pub resource: &'static str,
    pub settings: &'static [BrokerSetting],
    owner: BrokerId,
}

pub const CONSUMER_HEARTBEAT_INTERVAL: &str = "consumer.heartbeat.interval.ms";
pub const CONSUMER_SESSION_TIMEOUT: &str = "consumer.session.timeout.ms";

const NO_SHARE: &str = "Accepted for compatibility, without effect: there are no share groups.";
const NO_STREAMS: &str = "Accepted for compatibility, without effect: there are no streams groups.";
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
        setting("share.auto.offset.reset", Kind::Text(Syntax::OffsetReset), "latest", NO_SHARE),
        setting("share.heartbeat.interval.ms", milliseconds(5_000, 15_000), "5000", NO_SHARE),
        setting(
            "share.isolation.level",
            Kind::OneOf(&["read_uncommitted", "read_committed"]),
            "read_uncommitted",
            NO_SHARE,
        ),
        setting("share.record.lock.duration.ms", milliseconds(15_000, 60_000), "30000", NO_SHARE),
        setting("share.session.timeout.ms", milliseconds(45_000, 60_000), "45000", NO_SHARE),
        setting("streams.heartbeat.interval.ms", milliseconds(5_000, 15_000), "5000", NO_STREAMS),
        setting("streams.initial.rebalance.delay.ms", milliseconds(0, INT_MAX), "3000", NO_STREAMS),
        setting("streams.num.standby.replicas", count(0, 2), "0", NO_STREAMS),
        setting("streams.session.timeout.ms", milliseconds(45_000, 60_000), "45000", NO_STREAMS),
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

impl ConsumerTimers {
    /// Checks a group's own settings.
    pub(super) fn check(&self, own: &BTreeMap<String, String>) -> Result<(), Refusal> {
        let value = |name: &str, allowed: &RangeInclusive<Duration>| {
            let value = own.get(name).and_then(|value| value.parse().ok()).map(Duration::from_millis);
            if value.is_none_or(|value| allowed.contains(&value)) {
                return Ok(value);
            }
            let (min, max) = (allowed.start().as_millis(), allowed.end().as_millis());
            let key = name.trim_start_matches("consumer.");
            Err(Refusal::InvalidConfig(format!(
                "{name} must be from {min} to {max}: see group.consumer.min.{key} and group.consumer.max.{key}"
            )))
        };
        let timeout = value(CONSUMER_SESSION_TIMEOUT, &self.session_timeouts)?.unwrap_or(self.session_timeout);
        let interval = value(CONSUMER_HEARTBEAT_INTERVAL, &self.heartbeat_intervals)?;
        if timeout <= interval.unwrap_or(self.heartbeat_interval) {
            let message = format!("{CONSUMER_SESSION_TIMEOUT} must be larger than {CONSUMER_HEARTBEAT_INTERVAL}");
            return Err(Refusal::InvalidConfig(message));
        }
        Ok(())
    }
}
