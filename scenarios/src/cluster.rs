//! The cluster at the start of a scenario: brokers, their configuration, topics.

use std::collections::BTreeMap;
use std::time::Duration;

use config::keys::{self, Key, Kind, Shape};
use config::{Config, Problem, Value};
use model::MetadataVersion;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::Span;

/// The brokers, and how long they run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// How many brokers, numbered from 1.
    #[serde(default = "three")]
    #[schemars(range(min = 1, max = 15))]
    pub brokers: u32,
    /// How many dedicated controllers, numbered after the brokers. 0: every broker is a controller too.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(max = 9))]
    pub controllers: u32,
    /// How many controllers are voters at the start, lowest ids first; by default all. The others can be added later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 15))]
    pub voters: Option<u32>,
    /// When an append counts as durable.
    #[serde(default, skip_serializing_if = "FlushPolicy::is_commit")]
    pub flush_policy: FlushPolicy,
    /// How many log directories each broker has, each on its own disk. The metadata is in the first.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 8))]
    pub log_dirs: u32,
    /// Whether brokers take rare but legal paths often: short responses, late background tasks, early segment rolls.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub buggify: bool,
    /// The racks, assigned in turn to the brokers and then to the controllers. Names may repeat.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub racks: Vec<String>,
    /// How long the workload and the faults last, instead of as long as the longest client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub duration: Option<Span>,
    /// Configuration keys for every node, each name in quotes: those of docs/configuration.md, except ids, addresses
    /// and directories.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub config: BTreeMap<String, ConfigValue>,
}

impl Default for Cluster {
    fn default() -> Cluster {
        Cluster {
            brokers: 3,
            controllers: 0,
            voters: None,
            flush_policy: FlushPolicy::Commit,
            log_dirs: 1,
            buggify: false,
            racks: Vec::new(),
            duration: None,
            config: BTreeMap::new(),
        }
    }
}

impl Cluster {
    /// The numbers of the nodes that vote on the metadata, or may be added to those who do.
    pub fn controllers_by_number(&self) -> std::ops::RangeInclusive<u32> {
        match self.controllers {
            0 => 1..=self.brokers,
            controllers => self.brokers + 1..=self.brokers + controllers,
        }
    }

    /// The configuration that all nodes share: the simulator's defaults, overridden by `config`. The simulator adds
    /// each node's id, addresses and directories.
    pub fn node_config(&self) -> Config {
        let mut config = self.default_config();
        configure(&mut config, &self.config);
        config
    }

    /// True if the nodes have `remote.log.storage.system.enable` set.
    pub fn has_tiered_storage(&self) -> bool {
        self.node_config().added().tiering.is_enabled
    }

    /// Timeouts that suit faults of a few seconds, and few, small logs.
    pub(crate) fn default_config(&self) -> Config {
        let replication_factor = Some(self.brokers.min(3) as i16);
        let mut config = Config {
            // A topic that is created by a metadata request would hide a mistake in the scenario.
            auto_create_topics: false,
            flush_policy: match self.flush_policy {
                FlushPolicy::Commit => config::FlushPolicy::Commit,
                FlushPolicy::Os => config::FlushPolicy::Os,
            },
            replica_selector: match self.racks[..] {
                [] => config::ReplicaSelector::Leader,
                _ => config::ReplicaSelector::RackAware,
            },
            // Simulated disks are in memory. This is enough for the metadata of a run.
            reserve_bytes_max: 64 << 10,
            journal_bytes_max: 512 << 10,
            groups: config::groups::GroupConfig {
                partitions: 2,
                replication_factor,
                segment_bytes: 1 << 20,
                session_timeout_min: Duration::from_secs(1),
                initial_rebalance_delay: Duration::from_millis(300),
                consumer_session_timeout: Duration::from_secs(3),
                consumer_heartbeat_interval: Duration::from_millis(500),
                ..Default::default()
            },
            transactions: config::transactions::TransactionConfig {
                partitions: 2,
                replication_factor,
                // The quiet phase keeps only enough brokers for the scenario's own topics.
                in_sync_min: Some(1),
                segment_bytes: 1 << 20,
                ..Default::default()
            },
            shares: config::shares::ShareConfig {
                partitions: 2,
                replication_factor,
                in_sync_min: Some(1),
                segment_bytes: 1 << 20,
                session_timeout: Duration::from_secs(3),
                heartbeat_interval: Duration::from_millis(500),
                write_timeout: Duration::from_secs(2),
                ..Default::default()
            },
            ..Config::default()
        };
        let streams = &mut config.topic_defaults.added.streams;
        streams.session_timeout = config.groups.consumer_session_timeout;
        streams.heartbeat_interval = config.groups.consumer_heartbeat_interval;
        // The short session must not end between two of the file's own heartbeats.
        let sessions = [
            ("group.consumer.heartbeat.interval.ms", &mut config.groups.consumer_session_timeout),
            ("group.share.heartbeat.interval.ms", &mut config.shares.session_timeout),
            ("group.streams.heartbeat.interval.ms", &mut streams.session_timeout),
        ];
        for (key, session) in sessions {
            if self.config.get(key).and_then(|value| value.to_string().parse().ok()) >= Some(session.as_millis()) {
                *session = config::groups::GroupConfig::default().consumer_session_timeout;
            }
        }
        streams.initial_rebalance_delay = config.groups.initial_rebalance_delay;
        let tiering = &mut config.topic_defaults.added.tiering;
        (tiering.task_interval, tiering.timeout) = (Duration::from_millis(200), Duration::from_secs(2));
        if self.is_like_kafka() {
            crate::like::set_defaults(&mut config, self.brokers);
        }
        config
    }
}

/// Not a key of the broker: the node runs as this release, which supports `metadata.version` up to the same number.
pub(crate) const RELEASE: &str = "release";

/// Sets keys with the broker's own parser, and returns its errors and warnings.
pub(crate) fn configure<'a>(
    config: &mut Config,
    settings: impl IntoIterator<Item = (&'a String, &'a ConfigValue)>,
) -> Vec<Problem> {
    let mut keys = Vec::new();
    for (name, value) in settings {
        match value {
            _ if crate::like::is_marker(name, value) => {}
            ConfigValue::Number(release) if name == RELEASE => {
                config.metadata_version_max = MetadataVersion(u16::try_from(*release).unwrap_or(u16::MAX));
            }
            ConfigValue::Bool(value) => keys.push((name.as_str(), Value::Boolean(*value))),
            ConfigValue::Number(value) => keys.push((name.as_str(), Value::Integer(value.to_string()))),
            ConfigValue::Text(value) => keys.push((name.as_str(), Value::Untyped(value.clone()))),
        }
    }
    // A world has one object store, so a scenario need not name it.
    if keys.iter().any(|(name, _)| *name == "remote.log.storage.system.enable") {
        keys.insert(0, ("remote.log.storage.url", Value::Untyped("simulated".into())));
    }
    config::apply(config, keys)
}

/// For a key that the simulator sets itself: what it decides, and what a scenario can write instead.
pub(crate) fn decided_by_simulator(name: &str) -> Option<(&'static str, &'static str)> {
    Some(match config::canonical_name(name) {
        "node.id" | "cluster.id" => ("ids", "remove it; the fault `misconfigure` starts a node with a wrong id"),
        "process.roles" | "controller.quorum.voters" | "controller.quorum.bootstrap.servers" => {
            ("roles and voters", "set `brokers`, `controllers` and `voters` under [cluster]")
        }
        "listeners"
        | "advertised.listeners"
        | "inter.broker.listener.name"
        | "controller.listener.names"
        | "listener.security.protocol.map"
        | "metrics.listener" => ("addresses", "remove it"),
        name if [
            "authorizer.class.name",
            "super.users",
            "allow.everyone.if.no.acl.found",
            "security.inter.broker.protocol",
        ]
        .contains(&name)
            || config::security::Settings::key_of(name).is_some() =>
        {
            ("authentication and authorization", "use the table [security]")
        }
        "log.dirs" | "metadata.log.dir" => ("directories", "set their number with `log_dirs` under [cluster]"),
        // The invariants depend on it, so it must be the same on all nodes for the whole run.
        "flush.policy" => ("flush policy", "set `flush_policy` under [cluster]"),
        _ => return None,
    })
}

/// When an append counts as durable (`flush.policy`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum FlushPolicy {
    /// Every replica syncs before it counts: survives a loss of power everywhere.
    #[default]
    Commit,
    /// The operating system decides when to sync: survives crashes of processes.
    Os,
}

impl FlushPolicy {
    fn is_commit(&self) -> bool {
        *self == FlushPolicy::Commit
    }
}

/// The value of one key of a node's configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum ConfigValue {
    /// `true` or `false`.
    Bool(bool),
    /// A number, in the unit of its key.
    #[schemars(with = "f64")]
    Number(i64),
    /// Read as in `server.properties`. A fraction is kept as text too.
    Text(String),
}

impl ConfigValue {
    /// A number or a boolean if `text` is exactly that.
    pub(crate) fn of_text(text: &str) -> ConfigValue {
        let typed = text.parse().ok().map(ConfigValue::Number).or(text.parse().ok().map(ConfigValue::Bool));
        typed.filter(|value| value.to_string() == text).unwrap_or_else(|| ConfigValue::Text(text.into()))
    }

    /// Sets the key `name` of `config` to this value. A scenario that was parsed has only keys and values that work.
    pub fn set(&self, name: &str, config: &mut Config) {
        configure(config, [(&name.to_owned(), self)]);
    }
}

impl<'de> Deserialize<'de> for ConfigValue {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<ConfigValue, D::Error> {
        struct Visitor;
        impl<'de> serde::de::Visitor<'de> for Visitor {
            type Value = ConfigValue;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a number, true or false, or a string")
            }

            fn visit_bool<E>(self, value: bool) -> Result<ConfigValue, E> {
                Ok(ConfigValue::Bool(value))
            }

            fn visit_i64<E>(self, value: i64) -> Result<ConfigValue, E> {
                Ok(ConfigValue::Number(value))
            }

            fn visit_f64<E>(self, value: f64) -> Result<ConfigValue, E> {
                Ok(ConfigValue::Text(value.to_string()))
            }

            fn visit_str<E>(self, value: &str) -> Result<ConfigValue, E> {
                Ok(ConfigValue::Text(value.into()))
            }

            fn visit_map<A: serde::de::MapAccess<'de>>(self, _: A) -> Result<ConfigValue, A::Error> {
                let error = crate::words::WordError::new(
                    "a configuration key with dots must be in quotes",
                    "write it as \"replica.lag.time.max.ms\" = 3000",
                );
                Err(serde::de::Error::custom(error.pack()))
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

impl std::fmt::Display for ConfigValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ConfigValue::Bool(value) => value.fmt(f),
            ConfigValue::Number(value) => value.fmt(f),
            ConfigValue::Text(value) => value.fmt(f),
        }
    }
}

/// A key that takes a whole number or a boolean: its name, and its minimum (none for a boolean).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerKey {
    /// The configuration key.
    pub name: &'static str,
    /// The smallest valid number; `None` for a boolean key.
    pub number_min: Option<i64>,
}

/// The keys of the broker's table that a scenario can set to a whole number or a boolean, and `release`.
pub const SERVER_KEYS: &[ServerKey] = {
    const KEYS: &([ServerKey; 256], usize) = &{
        let mut found = [ServerKey { name: RELEASE, number_min: Some(1) }; 256];
        let (mut index, mut count) = (0, 0);
        while let Some(key) = keys::nth(index) {
            if let Some(key) = ServerKey::of(key) {
                found[count] = key;
                count += 1;
            }
            index += 1;
        }
        (found, count + 1)
    };
    KEYS.0.split_at(KEYS.1).0
};

impl ServerKey {
    const fn of(Key { name, shape, .. }: Key) -> Option<ServerKey> {
        let number_min = match shape {
            _ if matches!(name.as_bytes(), b"node.id" | b"allow.everyone.if.no.acl.found") => return None,
            Shape::Integer { from, .. } => Some(from),
            Shape::Boolean { .. } => None,
            Shape::Text { .. } => return None,
            Shape::Topics(setting) => match setting.kind {
                Kind::Integer { from, .. } => Some(from),
                Kind::Boolean => None,
                Kind::Ratio | Kind::OneOf(_) | Kind::SomeOf(_) | Kind::Replicas | Kind::Text(_) => return None,
            },
        };
        Some(ServerKey { name, number_min })
    }
}

/// A topic, created before the workload begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Topic {
    /// The name by which clients, faults and changes refer to it.
    pub name: String,
    /// The number of partitions.
    #[serde(default = "one")]
    #[schemars(range(min = 1, max = 1000))]
    pub partitions: u32,
    /// How many brokers hold each partition.
    #[serde(default = "three")]
    #[schemars(range(min = 1))]
    pub replicas: u32,
    /// How many of them must be in sync for a write with acks=all.
    #[serde(default = "two")]
    #[schemars(range(min = 1))]
    pub min_insync_replicas: u32,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

fn is_one(number: &u32) -> bool {
    *number == 1
}

pub(crate) fn one() -> u32 {
    1
}

fn two() -> u32 {
    2
}

fn three() -> u32 {
    3
}
