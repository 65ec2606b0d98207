//! The settings of brokers that can change while they run, for one broker or for all (KIP-226). The defaults for
//! topics can change too; they are in `topic_settings`.
//!
//! ```text
//!  the broker's own ▷ the cluster's ▷ the node's file, for `DYNAMIC_KEYS` ▷ the default
//! ```

use model::BrokerId;

use super::setting_values::{INT_MAX, Kind, Syntax, bytes, count, milliseconds};
use super::{Image, Refusal, Source, TopicSetting};

/// One row of the table.
#[derive(Debug)]
pub struct BrokerSetting {
    /// Kafka's name.
    pub name: &'static str,
    pub kind: Kind,
    pub default: &'static str,
    /// The description, in full sentences.
    pub means: &'static str,
}

const RATE: Kind = bytes(0, i64::MAX);
const NO_LIMIT: &str = "9223372036854775807";

/// Bytes per second that a broker may send to throttled followers.
pub static LEADER_THROTTLE: BrokerSetting = BrokerSetting {
    name: "leader.replication.throttled.rate",
    kind: RATE,
    default: NO_LIMIT,
    means: "The most that a broker sends per second, as leader, to followers that are out of sync. Only applies to \
            replicas in the topic's `leader.replication.throttled.replicas`. In-sync followers are never throttled.",
};

/// Bytes per second that a broker may fetch for throttled replicas.
pub static FOLLOWER_THROTTLE: BrokerSetting = BrokerSetting {
    name: "follower.replication.throttled.rate",
    kind: RATE,
    default: NO_LIMIT,
    means: "The most that a broker fetches per second for its replicas that are out of sync. Only applies to replicas \
            in the topic's `follower.replication.throttled.replicas`. In-sync replicas are never throttled.",
};

/// Bytes per second that a broker may copy between its log directories.
pub static DIRECTORY_THROTTLE: BrokerSetting = BrokerSetting {
    name: "replica.alter.log.dirs.io.max.bytes.per.second",
    kind: RATE,
    default: NO_LIMIT,
    means: "The most that a broker copies per second for replicas that move between its log directories.",
};

pub static COPY_THROTTLE: BrokerSetting = BrokerSetting {
    name: "remote.log.manager.copy.max.bytes.per.second",
    kind: bytes(1, i64::MAX),
    default: NO_LIMIT,
    means: "The most that a broker uploads per second to the object store of tiered storage, on average.",
};

pub static REMOTE_FETCH_THROTTLE: BrokerSetting = BrokerSetting {
    name: "remote.log.manager.fetch.max.bytes.per.second",
    kind: bytes(1, i64::MAX),
    default: NO_LIMIT,
    means: "The most that a broker reads per second from the object store for consumers, on average.",
};

pub static STATE_BUDGET: BrokerSetting = BrokerSetting {
    name: "memory.state.budget.bytes",
    kind: bytes(0, i64::MAX),
    default: "0",
    means: "The limits of groups, transactions and producer state are fractions of this. 0 is half of the memory of \
            the machine or container, and at least `memory.budget.bytes`; with a budget below the default, \
            it is that budget.",
};

/// The replication throttles.
pub static BROKER_SETTINGS: [&BrokerSetting; 3] = [&FOLLOWER_THROTTLE, &LEADER_THROTTLE, &DIRECTORY_THROTTLE];

pub static CONNECTION_RATE: BrokerSetting = BrokerSetting {
    name: "max.connection.creation.rate",
    kind: count(1, INT_MAX),
    default: "2147483647",
    means: "How many connections a broker accepts per second; further ones wait. Controller listeners are exempt, and \
            so is the inter-broker listener if clients have another.",
};

pub static CONNECTIONS_PER_IP: BrokerSetting = BrokerSetting {
    name: "max.connections.per.ip",
    kind: count(0, INT_MAX),
    default: "2147483647",
    means: "How many connections one IP address can have open; further ones are closed at once. This includes other \
            brokers. Controller listeners are exempt. 0 needs `max.connections.per.ip.overrides`.",
};

pub static CONNECTIONS_PER_IP_OVERRIDES: BrokerSetting = BrokerSetting {
    name: "max.connections.per.ip.overrides",
    kind: Kind::Text(Syntax::AddressLimits),
    default: "",
    means: "Addresses with another limit than `max.connections.per.ip`. Host names are not supported.",
};

static VERIFICATION: BrokerSetting = BrokerSetting {
    name: "transaction.partition.verification.enable",
    kind: Kind::OneOf(&["true"]),
    default: "true",
    means: "Accepted for compatibility, but only as `true`: a leader always verifies that a partition is part of \
            a transaction.",
};

const fn unused(name: &'static str, kind: Kind, default: &'static str, means: &'static str) -> BrokerSetting {
    BrokerSetting { name, kind, default, means }
}

const NO_POOL: &str = "Accepted for compatibility, without effect: there is no such thread pool.";
const NO_BUFFER: &str = "Accepted for compatibility, without effect: the cleaner has no such buffer.";
const NO_REMOTE: &str = "Accepted for compatibility, without effect: tiered storage has no such limit.";
const POSITIVE: Kind = count(1, INT_MAX);

/// Kafka's dynamic settings for parts that this broker does not have.
static UNUSED: [BrokerSetting; 14] = [
    unused("background.threads", POSITIVE, "10", NO_POOL),
    unused("log.cleaner.io.buffer.load.factor", Kind::Ratio, "0.9", NO_BUFFER),
    unused("log.cleaner.io.buffer.size", bytes(0, INT_MAX), "524288", NO_BUFFER),
    unused("num.io.threads", POSITIVE, "8", NO_POOL),
    unused("num.network.threads", POSITIVE, "3", NO_POOL),
    unused("num.recovery.threads.per.data.dir", POSITIVE, "2", NO_POOL),
    unused("num.replica.fetchers", POSITIVE, "1", NO_POOL),
    unused("remote.fetch.max.wait.ms", milliseconds(1, INT_MAX), "500", NO_REMOTE),
    unused("remote.list.offsets.request.timeout.ms", milliseconds(1, i64::MAX), "30000", NO_REMOTE),
    unused("remote.log.index.file.cache.total.size.bytes", bytes(1, i64::MAX), "1073741824", NO_REMOTE),
    unused("remote.log.manager.copier.thread.pool.size", POSITIVE, "10", NO_REMOTE),
    unused("remote.log.manager.expiration.thread.pool.size", POSITIVE, "10", NO_REMOTE),
    unused("remote.log.manager.follower.thread.pool.size", POSITIVE, "2", NO_REMOTE),
    unused("remote.log.reader.threads", POSITIVE, "10", NO_REMOTE),
];

/// Kafka's type for this key is `double`, and its default is written as 1.7976931348623157E308.
pub const CLEANER_RATE: &str = "log.cleaner.io.max.bytes.per.second";

/// The keys of a node's configuration that a dynamic setting overrides, with the ranges that they have there.
pub const DYNAMIC_KEYS: [(&str, Kind); 6] = [
    ("log.cleaner.backoff.ms", milliseconds(1, INT_MAX)),
    ("log.cleaner.dedupe.buffer.size", bytes(1024, i64::MAX)),
    (CLEANER_RATE, bytes(1024, i64::MAX)),
    ("log.cleaner.threads", POSITIVE),
    ("max.connections", POSITIVE),
    ("producer.id.expiration.ms", milliseconds(1, INT_MAX)),
];

/// What a key takes, if it can change while a broker runs.
pub fn dynamic_kind(key: &str) -> Option<Kind> {
    let of_file = || DYNAMIC_KEYS.iter().find(|(name, _)| *name == key).map(|(_, kind)| *kind);
    let of_topics = || TopicSetting::of_broker(key).map(|setting| setting.kind);
    BrokerSetting::of(key).map(|setting| setting.kind).or_else(of_file).or_else(of_topics)
}

/// The keys of a listener's stores, which can be set for one broker with the prefix `listener.name.LISTENER.`.
const TLS_KEYS: [&str; 10] = [
    ".ssl.key.password",
    ".ssl.keystore.certificate.chain",
    ".ssl.keystore.key",
    ".ssl.keystore.location",
    ".ssl.keystore.password",
    ".ssl.keystore.type",
    ".ssl.truststore.certificates",
    ".ssl.truststore.location",
    ".ssl.truststore.password",
    ".ssl.truststore.type",
];

/// Only the broker itself can check such a setting, because it names a file there.
pub fn is_tls_setting(key: &str) -> bool {
    key.starts_with("listener.name.") && TLS_KEYS.iter().any(|end| key.ends_with(end))
}

/// The canonical form of a dynamic setting's value.
pub(super) fn parse(key: &str, value: &str) -> Result<String, Refusal> {
    if is_tls_setting(key) {
        return Ok(value.trim().into());
    }
    let kind = dynamic_kind(key).ok_or_else(|| {
        Refusal::InvalidConfig(format!(
            "\"{key}\" cannot be updated dynamically: docs/configuration.md lists the settings that can"
        ))
    })?;
    match value.trim().parse::<f64>() {
        Ok(rate) if key == CLEANER_RATE => kind.parse(key, &(rate as i64).to_string()),
        _ => kind.parse(key, value),
    }
}

/// Refuses limits under which no client could connect to `broker`, not even to lift them.
pub(super) fn check_together(image: &Image, broker: Option<BrokerId>) -> Result<(), Refusal> {
    let value = |setting: &BrokerSetting| setting.sources(image, broker).first().map(|(_, value)| *value);
    if value(&CONNECTIONS_PER_IP) == Some("0") && value(&CONNECTIONS_PER_IP_OVERRIDES) == Some("") {
        let message = "max.connections.per.ip can only be 0 if max.connections.per.ip.overrides is set";
        return Err(Refusal::InvalidRequest(message.into()));
    }
    Ok(())
}

impl BrokerSetting {
    /// The settings of running brokers, other than [`DYNAMIC_KEYS`] and the defaults for topics.
    pub fn all() -> impl Iterator<Item = &'static BrokerSetting> {
        let others = [
            &CONNECTION_RATE,
            &CONNECTIONS_PER_IP,
            &CONNECTIONS_PER_IP_OVERRIDES,
            &VERIFICATION,
            &COPY_THROTTLE,
            &REMOTE_FETCH_THROTTLE,
            &STATE_BUDGET,
        ];
        BROKER_SETTINGS.into_iter().chain(others).chain(&UNUSED)
    }

    pub fn of(name: &str) -> Option<&'static BrokerSetting> {
        BrokerSetting::all().find(|setting| setting.name == name)
    }

    /// The value from each source that sets one, the effective value first. Without `broker`, the cluster-wide values.
    pub fn sources<'a>(&self, image: &'a Image, broker: Option<BrokerId>) -> Vec<(Source, &'a str)> {
        let own = broker.and_then(|id| image.broker_config(Some(id), self.name)).map(|value| (Source::Broker, value));
        let cluster = image.broker_config(None, self.name).map(|value| (Source::Cluster, value));
        [own, cluster, Some((Source::Default, self.default))].into_iter().flatten().collect()
    }

    /// The value that is set for this broker or for all, which overrides that of its file.
    pub fn dynamic<'a>(&self, image: &'a Image, broker: BrokerId) -> Option<&'a str> {
        image.broker_config(Some(broker), self.name).or_else(|| image.broker_config(None, self.name))
    }

    /// The effective value for a broker, as a number.
    pub fn number(&self, image: &Image, broker: BrokerId) -> Option<u64> {
        self.sources(image, Some(broker)).first().and_then(|(_, value)| value.parse().ok())
    }
}
