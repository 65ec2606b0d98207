//! The table of what a topic may set for itself: name, values, default, and the broker's key that gives the default.
//! Validation, DescribeConfigs, the configuration file and docs/configuration.md are all made from it.
//!
//! ```text
//!  the topic's own ▷ this broker's ▷ the cluster's (both dynamic, by the broker's key) ▷ the node's file ▷ the default
//! ```
//! The first that is set applies.

use std::collections::BTreeMap;

use model::BrokerId;
use model::sorted::SortedMap;

use super::setting_values::{self, INT_MAX, Kind, bytes, count};
use super::{Image, Refusal, Topic, tiering_rules};

/// One row of the table.
#[derive(Debug)]
pub struct TopicSetting {
    /// Kafka's name of the topic config.
    pub name: &'static str,
    /// The broker config that provides the default, if any.
    pub broker_key: Option<&'static str>,
    pub kind: Kind,
    pub default: &'static str,
    /// The description, in full sentences.
    pub means: &'static str,
}

/// Where a value comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The topic itself.
    Topic,
    /// A dynamic setting of this broker.
    Broker,
    /// A dynamic cluster-wide setting.
    Cluster,
    /// This node's configuration.
    Node,
    Default,
}

const fn milliseconds(from: i64) -> Kind {
    setting_values::milliseconds(from, i64::MAX)
}

/// Every setting of a topic, by name.
pub const TOPIC_SETTINGS: &[TopicSetting] = &[
    TopicSetting {
        name: "cleanup.policy",
        broker_key: Some("log.cleanup.policy"),
        kind: Kind::SomeOf(&["delete", "compact"]),
        default: "delete",
        means: "What happens to old segments. `delete` removes them by age and size, `compact` keeps the last value of \
                each key. With the empty list all records are kept.",
    },
    TopicSetting {
        name: "compression.gzip.level",
        broker_key: Some("compression.gzip.level"),
        kind: count(-1, 9),
        default: "-1",
        means: "The compression level if `compression.type` is `gzip`; -1: gzip's own default.",
    },
    TopicSetting {
        name: "compression.lz4.level",
        broker_key: Some("compression.lz4.level"),
        kind: count(1, 17),
        default: "9",
        means: "The compression level if `compression.type` is `lz4`. 9 selects lz4's fast default, as in Kafka.",
    },
    TopicSetting {
        name: "compression.type",
        broker_key: Some("compression.type"),
        kind: Kind::OneOf(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]),
        default: "producer",
        means: "How batches are stored. `producer`: as the producer compressed them. With any other value, the leader \
                recompresses batches that arrive in another form, once.",
    },
    TopicSetting {
        name: "compression.zstd.level",
        broker_key: Some("compression.zstd.level"),
        kind: count(-131_072, 22),
        default: "3",
        means: "The compression level if `compression.type` is `zstd`.",
    },
    TopicSetting {
        name: "delete.retention.ms",
        broker_key: Some("log.cleaner.delete.retention.ms"),
        kind: milliseconds(0),
        default: "86400000",
        means: "How long compaction keeps tombstones, so that consumers learn which keys were deleted.",
    },
    TopicSetting {
        name: "errors.deadletterqueue.group.enable",
        broker_key: None,
        kind: Kind::Boolean,
        default: "false",
        means: "Accepted for compatibility, without effect: share groups have no dead-letter topics.",
    },
    TopicSetting {
        name: "file.delete.delay.ms",
        broker_key: Some("log.segment.delete.delay.ms"),
        kind: milliseconds(0),
        default: "60000",
        means: "How long the files of a deleted partition stay on the disk.",
    },
    TopicSetting {
        name: "flush.messages",
        broker_key: Some("log.flush.interval.messages"),
        kind: count(1, i64::MAX),
        default: "9223372036854775807",
        means: "With `flush.policy = os`, a sync starts when this many records are not synced; responses do not wait \
                for it. With `commit` every record is synced anyway.",
    },
    TopicSetting {
        name: "flush.ms",
        broker_key: Some("log.flush.interval.ms"),
        kind: milliseconds(0),
        default: "9223372036854775807",
        means: "With `flush.policy = os` and any value but the default, a sync starts after every append; responses do \
                not wait for it. With `commit` every record is synced anyway.",
    },
    TopicSetting {
        name: "follower.replication.throttled.replicas",
        broker_key: None,
        kind: Kind::Replicas,
        default: "",
        means: "Replicas that are limited to `follower.replication.throttled.rate` when they fetch while out of sync.",
    },
    TopicSetting {
        name: "index.interval.bytes",
        broker_key: Some("log.index.interval.bytes"),
        kind: bytes(0, INT_MAX),
        default: "4096",
        means: "The number of bytes between two entries of a segment's index, \
                which is also the most that a look-up has to scan.",
    },
    TopicSetting {
        name: "leader.replication.throttled.replicas",
        broker_key: None,
        kind: Kind::Replicas,
        default: "",
        means: "Replicas that, as leader, are limited to `leader.replication.throttled.rate` when they send to \
                followers that are out of sync.",
    },
    TopicSetting {
        name: "local.retention.bytes",
        broker_key: Some("log.local.retention.bytes"),
        kind: bytes(-2, i64::MAX),
        default: "-2",
        means: "With tiered storage, uploaded segments are deleted from the brokers while a replica is larger than \
                this. -2: as `retention.bytes`. -1: no limit.",
    },
    TopicSetting {
        name: "local.retention.ms",
        broker_key: Some("log.local.retention.ms"),
        kind: milliseconds(-2),
        default: "-2",
        means: "With tiered storage, uploaded segments are deleted from the brokers when their newest record is older \
                than this. -2: as `retention.ms`. -1: never.",
    },
    TopicSetting {
        name: "max.compaction.lag.ms",
        broker_key: Some("log.cleaner.max.compaction.lag.ms"),
        kind: milliseconds(1),
        default: "9223372036854775807",
        means: "The longest time for which a record stays uncompacted.",
    },
    TopicSetting {
        name: "max.decompressed.message.bytes",
        broker_key: Some("max.decompressed.message.bytes"),
        kind: bytes(1, INT_MAX - 8),
        default: "2147483639",
        means: "The largest record that is accepted in a compressed batch, after decompression.",
    },
    TopicSetting {
        name: "max.message.bytes",
        broker_key: Some("message.max.bytes"),
        kind: bytes(0, INT_MAX),
        default: "1048588",
        means: "The largest batch of records that is accepted. Compressed batches count with their compressed size.",
    },
    TopicSetting {
        name: "message.timestamp.after.max.ms",
        broker_key: Some("log.message.timestamp.after.max.ms"),
        kind: milliseconds(0),
        default: "3600000",
        means: "How far a producer's timestamp may be ahead of the leader's clock. Records beyond that are refused: \
                usually their timestamps are not in milliseconds, and retention would never delete them.",
    },
    TopicSetting {
        name: "message.timestamp.before.max.ms",
        broker_key: Some("log.message.timestamp.before.max.ms"),
        kind: milliseconds(0),
        default: "9223372036854775807",
        means: "How far a producer's timestamp may be behind the leader's clock.",
    },
    TopicSetting {
        name: "message.timestamp.type",
        broker_key: Some("log.message.timestamp.type"),
        kind: Kind::OneOf(&["CreateTime", "LogAppendTime"]),
        default: "CreateTime",
        means: "Which timestamp records have: the one that their producer sets, \
                or the time at which the leader appends them.",
    },
    TopicSetting {
        name: "min.cleanable.dirty.ratio",
        broker_key: Some("log.cleaner.min.cleanable.ratio"),
        kind: Kind::Ratio,
        default: "0.5",
        means: "The share of a log that must be uncompacted before the cleaner compacts it.",
    },
    TopicSetting {
        name: "min.compaction.lag.ms",
        broker_key: Some("log.cleaner.min.compaction.lag.ms"),
        kind: milliseconds(0),
        default: "0",
        means: "The shortest time for which a record stays uncompacted.",
    },
    TopicSetting {
        name: "min.insync.replicas",
        broker_key: Some("min.insync.replicas"),
        kind: count(1, INT_MAX),
        default: "1",
        means: "Writes with acks=all are refused while fewer replicas than this are in sync. With 3 replicas, use 2.",
    },
    TopicSetting {
        name: "preallocate",
        broker_key: Some("log.preallocate"),
        kind: Kind::Boolean,
        default: "false",
        means: "Accepted for compatibility, without effect: files grow as they are written.",
    },
    TopicSetting {
        name: "remote.copy.lag.bytes",
        broker_key: Some("log.remote.copy.lag.bytes"),
        kind: bytes(-1, i64::MAX),
        default: "-1",
        means: "Accepted for compatibility, without effect: closed segments are uploaded without delay.",
    },
    TopicSetting {
        name: "remote.copy.lag.ms",
        broker_key: Some("log.remote.copy.lag.ms"),
        kind: milliseconds(-1),
        default: "0",
        means: "Accepted for compatibility, without effect: closed segments are uploaded without delay.",
    },
    TopicSetting {
        name: "remote.log.copy.disable",
        broker_key: None,
        kind: Kind::Boolean,
        default: "false",
        means: "Stops the uploads of a tiered topic. Its remote records remain readable until retention deletes them.",
    },
    TopicSetting {
        name: "remote.log.delete.on.disable",
        broker_key: None,
        kind: Kind::Boolean,
        default: "false",
        means: "Allows `remote.storage.enable` to be turned off, which deletes the records that are only in \
                the object store.",
    },
    TopicSetting {
        name: "remote.storage.enable",
        broker_key: None,
        kind: Kind::Boolean,
        default: "false",
        means: "Whether closed segments are copied to the object store of tiered storage.",
    },
    TopicSetting {
        name: "retention.bytes",
        broker_key: Some("log.retention.bytes"),
        kind: bytes(i64::MIN, i64::MAX),
        default: "-1",
        means: "The oldest segments are deleted while a partition is larger than this. A negative number: no limit.",
    },
    TopicSetting {
        name: "retention.ms",
        broker_key: Some("log.retention.ms"),
        kind: milliseconds(-1),
        default: "604800000",
        means: "Segments are deleted when their newest record is older than this. -1: never.",
    },
    TopicSetting {
        name: "segment.bytes",
        broker_key: Some("log.segment.bytes"),
        kind: bytes(1024, INT_MAX),
        default: "1073741824",
        means: "The largest size of a segment.",
    },
    TopicSetting {
        name: "segment.index.bytes",
        broker_key: Some("log.index.size.max.bytes"),
        kind: bytes(4, INT_MAX),
        default: "10485760",
        means: "A new segment starts when the index of the last one reaches this size.",
    },
    TopicSetting {
        name: "segment.jitter.ms",
        broker_key: Some("log.roll.jitter.ms"),
        kind: milliseconds(0),
        default: "0",
        means: "Accepted for compatibility, without effect: a new segment starts after `segment.ms`, \
                without a random delay.",
    },
    TopicSetting {
        name: "segment.ms",
        broker_key: Some("log.roll.ms"),
        kind: milliseconds(1),
        default: "604800000",
        means: "A new segment starts when the last one is this old, even if it is not full, since retention only \
                deletes whole segments.",
    },
    TopicSetting {
        name: "unclean.leader.election.enable",
        broker_key: Some("unclean.leader.election.enable"),
        kind: Kind::Boolean,
        default: "false",
        means: "Whether a replica that is not in sync can become leader when no in-sync replica is left. Records that \
                it does not have are lost.",
    },
];

impl TopicSetting {
    pub fn of_topic(name: &str) -> Option<&'static TopicSetting> {
        TOPIC_SETTINGS.iter().find(|setting| setting.name == name)
    }

    pub fn of_broker(key: &str) -> Option<&'static TopicSetting> {
        TOPIC_SETTINGS.iter().find(|setting| setting.broker_key == Some(key))
    }

    /// The value from each source that sets one, the effective value first. Without `topic`, only the defaults.
    pub fn sources<'a>(
        &self,
        image: &'a Image,
        topic: Option<&'a Topic>,
        defaults: &'a TopicDefaults,
    ) -> Vec<(Source, &'a str)> {
        let own = topic.and_then(|topic| topic.configs.get(self.name)).map(|value| (Source::Topic, value.as_str()));
        let dynamic = |broker| image.broker_config(broker, self.broker_key?);
        let broker = defaults.broker.and_then(|id| dynamic(Some(id))).map(|value| (Source::Broker, value));
        let cluster = dynamic(None).map(|value| (Source::Cluster, value));
        let node = self.broker_key.and_then(|key| defaults.values.get(key)).map(|value| (Source::Node, value.as_str()));
        [own, broker, cluster, node, Some((Source::Default, self.default))].into_iter().flatten().collect()
    }
}

/// Topic defaults from one node's configuration, by broker key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicDefaults {
    values: SortedMap<&'static str, String>,
    /// The broker whose dynamic settings override them.
    broker: Option<BrokerId>,
    /// Not about topics. This is the one part of the node's and the controller's settings that can gain a field without
    /// breaking released programs.
    pub added: crate::AddedSettings,
}

impl TopicDefaults {
    /// Makes the dynamic settings of this broker apply, too.
    pub fn set_broker(&mut self, broker: BrokerId) {
        self.broker = Some(broker);
    }

    /// # Errors
    /// `InvalidConfig` if no topic has such a setting, or it does not take the value.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), Refusal> {
        let known = TopicSetting::of_broker(key).and_then(|setting| Some((setting, setting.broker_key?)));
        let (setting, key) = known
            .ok_or_else(|| Refusal::InvalidConfig(format!("\"{key}\" is not a broker default for a topic config")))?;
        let value = setting.kind.parse(key, value)?;
        if value == setting.default {
            self.values.remove(key);
        } else {
            self.values.insert(key, value);
        }
        Ok(())
    }

    /// The value of a broker's key: the node's own, or the default.
    pub fn get<'a>(&'a self, setting: &'a TopicSetting) -> &'a str {
        setting.broker_key.and_then(|key| self.values.get(key)).map_or(setting.default, String::as_str)
    }
}

/// The settings of a new topic in their canonical form. Of two with one name the last counts, as in Kafka.
pub(super) fn parse(configs: &[(String, Option<String>)]) -> Result<BTreeMap<String, String>, Refusal> {
    let mut given = BTreeMap::new();
    for (name, value) in configs {
        let value = value.as_ref().ok_or_else(|| Refusal::InvalidConfig(format!("\"{name}\" has no value")))?;
        given.insert(name, value);
    }
    given.into_iter().map(|(name, value)| Ok((name.clone(), known(name)?.kind.parse(name, value)?))).collect()
}

/// The rules that a setting's range cannot express. `own` are the topic's own settings.
pub(super) fn check_together(
    own: &BTreeMap<String, String>,
    image: &Image,
    defaults: &TopicDefaults,
) -> Result<(), Refusal> {
    let value = |name: &str| {
        let inherited = || Some(TopicSetting::of_topic(name)?.sources(image, None, defaults).first()?.1);
        own.get(name).map(String::as_str).or_else(inherited).unwrap_or_default()
    };
    let number = |name: &str| value(name).parse::<i64>().ok();
    if let (Some(min), Some(max)) = (number("min.compaction.lag.ms"), number("max.compaction.lag.ms"))
        && max < min
    {
        let message = format!("min.compaction.lag.ms ({min}) cannot be larger than max.compaction.lag.ms ({max})");
        return Err(Refusal::InvalidConfig(message));
    }
    if own.get("compression.gzip.level").is_some_and(|level| level == "0") {
        return Err(Refusal::InvalidConfig("compression.gzip.level cannot be 0: use 1 to 9, or -1".into()));
    }
    tiering_rules::check(value, defaults.added.tiering.is_enabled)
}

/// # Errors
/// `InvalidConfig` if a topic has no such setting.
pub(super) fn known(name: &str) -> Result<&'static TopicSetting, Refusal> {
    TopicSetting::of_topic(name)
        .ok_or_else(|| Refusal::InvalidConfig(format!("unknown topic config \"{name}\": see docs/configuration.md")))
}

#[cfg(test)]
mod tests {

    use super::*;

    fn one(name: &str, value: Option<&str>) -> Result<BTreeMap<String, String>, Refusal> {
        parse(&[(name.into(), value.map(Into::into))])
    }

    #[test]
    fn unknown_and_out_of_range_settings_are_refused() {
        for (name, value) in [
            ("min.insync.replicas", "2"),
            ("retention.ms", "-1"),
            ("cleanup.policy", "compact, delete"),
            ("min.cleanable.dirty.ratio", "0.01"),
            ("leader.replication.throttled.replicas", "*"),
            ("leader.replication.throttled.replicas", "0:1, 0:2"),
            ("remote.storage.enable", "false"),
            ("local.retention.ms", "-2"),
        ] {
            assert!(one(name, Some(value)).is_ok(), "{name} = {value}");
        }
        for (name, value) in [
            ("min.insync.replicas", Some("0")),
            ("min.insync.replicas", Some("two")),
            ("min.insync.replicas", None),
            ("segment.bytes", Some("2147483648")),
            ("cleanup.policy", Some("hoard")),
            ("min.cleanable.dirty.ratio", Some("NaN")),
            ("leader.replication.throttled.replicas", Some("0-1")),
            ("remote.storage.enable", Some("yes")),
            ("colour", Some("blue")),
        ] {
            assert!(matches!(one(name, value), Err(Refusal::InvalidConfig(_))), "{name} = {value:?}");
        }
    }

    #[test]
    fn every_default_is_allowed_and_names_and_keys_are_unique() {
        let mut defaults = TopicDefaults::default();
        for setting in TOPIC_SETTINGS {
            setting.kind.check(setting.name, setting.default).unwrap();
            let Some(key) = setting.broker_key else { continue };
            defaults.set(key, setting.default).unwrap();
            assert_eq!(TOPIC_SETTINGS.iter().filter(|other| other.broker_key == Some(key)).count(), 1);
        }
        assert!(TOPIC_SETTINGS.windows(2).all(|pair| pair[0].name < pair[1].name));
    }
}
