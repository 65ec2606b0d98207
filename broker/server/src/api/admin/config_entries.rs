//! The settings of each type of resource as DescribeConfigs and CreateTopics list them, with Kafka's types, sources and
//! synonyms.

use std::borrow::Cow;

use config::keys::{Key, Shape, keys};
use config::{Config, VOID, canonical_name, derived_keys};
use model::Secret;
use model::sorted::SortedMap;
use roles::controller::{
    BROKER_SETTINGS, BrokerSetting, CLEANER_RATE, CLIENT_METRICS_SETTINGS, GROUP_SETTINGS, Image, Kind, Source, Syntax,
    TOPIC_SETTINGS, Topic, TopicSetting, dynamic_kind, is_tls_setting,
};

/// Sources of values (KIP-226).
mod sources {
    pub(super) const TOPIC: i8 = 1;
    pub(super) const BROKER: i8 = 2;
    pub(super) const CLUSTER: i8 = 3;
    pub(super) const FILE: i8 = 4;
    pub(super) const DEFAULT: i8 = 5;
    pub(super) const LOGGER: i8 = 6;
    pub(super) const CLIENT_METRICS: i8 = 7;
    pub(super) const GROUP: i8 = 8;
}

/// Types of values (KIP-569).
mod types {
    pub(super) const UNKNOWN: i8 = 0;
    pub(super) const BOOLEAN: i8 = 1;
    pub(super) const STRING: i8 = 2;
    pub(super) const INT: i8 = 3;
    pub(super) const LONG: i8 = 5;
    pub(super) const DOUBLE: i8 = 6;
    pub(super) const LIST: i8 = 7;
    pub(super) const PASSWORD: i8 = 9;
}

/// Broker keys that have no default in Kafka, with the key and value that supply it.
const FALLBACKS: [(&str, &str, &str); 4] = [
    ("log.flush.interval.ms", "log.flush.scheduler.interval.ms", "9223372036854775807"),
    ("log.retention.ms", "log.retention.hours", "168"),
    ("log.roll.jitter.ms", "log.roll.jitter.hours", "0"),
    ("log.roll.ms", "log.roll.hours", "168"),
];

pub(super) struct Entry {
    pub(super) name: Cow<'static, str>,
    pub(super) value: Option<String>,
    pub(super) source: i8,
    pub(super) kind: i8,
    pub(super) is_read_only: bool,
    /// Its value is withheld.
    pub(super) is_sensitive: bool,
    pub(super) means: &'static str,
    /// Every source that has a value, by falling precedence.
    pub(super) synonyms: Vec<Synonym>,
}

pub(super) struct Synonym {
    pub(super) name: &'static str,
    pub(super) value: String,
    pub(super) source: i8,
}

impl Entry {
    /// An entry with the value of its first synonym.
    fn new(name: impl Into<Cow<'static, str>>, kind: i8, means: &'static str, synonyms: Vec<Synonym>) -> Entry {
        let (value, source) = synonyms.first().map(|first| (first.value.clone(), first.source)).unzip();
        Entry {
            name: name.into(),
            value,
            source: source.unwrap_or(sources::DEFAULT),
            kind,
            is_read_only: false,
            is_sensitive: false,
            means,
            synonyms,
        }
    }

    pub(super) fn logger((name, level): (&'static str, String)) -> Entry {
        Entry { value: Some(level), source: sources::LOGGER, ..Entry::new(name, types::UNKNOWN, "", Vec::new()) }
    }
}

fn synonym(name: &'static str, value: &str, source: i8) -> Synonym {
    Synonym { name, value: value.into(), source }
}

pub(super) struct Describer<'a> {
    pub(super) config: &'a Config,
    pub(super) image: &'a Image,
}

impl Describer<'_> {
    pub(super) fn topic(&self, topic: &Topic) -> Vec<Entry> {
        TOPIC_SETTINGS.iter().map(|setting| self.topic_setting(setting, topic)).collect()
    }

    fn topic_setting(&self, setting: &TopicSetting, topic: &Topic) -> Entry {
        let all = setting.sources(self.image, Some(topic), &self.config.topic_defaults);
        let is_set_for_brokers = all.iter().any(|(source, _)| !matches!(source, Source::Topic | Source::Default));
        let fallback = FALLBACKS.iter().find(|(key, ..)| Some(*key) == setting.broker_key);
        let synonyms = all.iter().filter_map(|&(source, value)| match (source, fallback) {
            (Source::Topic, _) => Some(synonym(setting.name, value, sources::TOPIC)),
            (Source::Default, Some((_, key, value))) => {
                is_set_for_brokers.then(|| synonym(key, value, sources::DEFAULT))
            }
            _ => Some(synonym(setting.broker_key?, value, source_code(source))),
        });
        let entry = Entry::new(setting.name, type_of(setting.kind), setting.means, synonyms.collect());
        Entry { value: all.first().map(|(_, value)| (*value).into()), ..entry }
    }

    /// Every key of this node.
    pub(super) fn broker(&self) -> Vec<Entry> {
        let of_file = keys().map(|key| self.key(&key));
        let dynamic_only =
            BrokerSetting::all().filter(|setting| Key::named(setting.name).is_none()).filter_map(|setting| {
                // Kafka describes a throttle only while it is set, and as read-only although it is not.
                let is_throttle = BROKER_SETTINGS.iter().any(|throttle| throttle.name == setting.name);
                let synonyms = self.with_dynamic(setting.name, None, (!is_throttle).then(|| setting.default.into()));
                let entry = Entry::new(setting.name, type_of(setting.kind), setting.means, synonyms);
                entry.value.is_some().then_some(entry)
            });
        let derived = derived_keys(self.config).zip(derived_keys(&VOID)).map(|((name, value), (_, default))| {
            let kind = match value.as_deref() {
                Some("true" | "false") => types::BOOLEAN,
                Some(value) if value.parse::<i32>().is_ok() => types::INT,
                _ => types::STRING,
            };
            let means = Key::named(canonical_name(name)).map_or("This value is fixed.", |key| key.means);
            let synonyms = if value.is_some() { self.with_dynamic(name, value, default) } else { Vec::new() };
            Entry { is_read_only: true, ..Entry::new(name, kind, means, synonyms) }
        });
        let limits = self.config.added().listener_limits.iter().map(|(name, value)| {
            let entry = Entry::new(name.clone(), types::INT, "", Vec::new());
            Entry { value: Some(value.to_string()), source: sources::FILE, is_read_only: true, ..entry }
        });
        of_file.chain(dynamic_only).chain(derived).chain(limits).chain(self.security_settings()).collect()
    }

    /// The keys of TLS and SASL that are set.
    fn security_settings(&self) -> impl Iterator<Item = Entry> {
        let of_file = self.config.security.settings.public().map(|(name, value)| (name, (value, sources::FILE)));
        let dynamic = self.image.broker_configs_of(Some(self.config.node_id)).filter(|(name, _)| is_tls_setting(name));
        let all: SortedMap<_, _> =
            of_file.chain(dynamic.map(|(name, value)| (name, (Some(value), sources::BROKER)))).collect();
        all.into_iter().map(|(name, (value, source))| {
            let is_sensitive = Secret::is_key(name);
            let entry =
                Entry::new(name.to_owned(), if is_sensitive { types::PASSWORD } else { types::STRING }, "", Vec::new());
            let value = value.filter(|_| !is_sensitive).map(Into::into);
            Entry { value, source, is_read_only: !is_tls_setting(name), is_sensitive, ..entry }
        })
    }

    /// Only what has been set for all brokers.
    pub(super) fn cluster(&self) -> Vec<Entry> {
        let for_cluster = |Entry { name, kind, means, is_read_only, mut synonyms, .. }| {
            synonyms.retain(|synonym| synonym.source == sources::CLUSTER);
            (!synonyms.is_empty()).then(|| Entry { is_read_only, ..Entry::new(name, kind, means, synonyms) })
        };
        self.broker().into_iter().filter_map(for_cluster).collect()
    }

    fn key(&self, key: &Key) -> Entry {
        let kind = match key.shape {
            _ if key.name == CLEANER_RATE => types::DOUBLE,
            _ if key.name == "log.cleaner.backoff.ms" => types::LONG,
            Shape::Topics(setting) => type_of(setting.kind),
            Shape::Integer { to, .. } => integer(to),
            Shape::Boolean { .. } => types::BOOLEAN,
            Shape::Text { .. } => types::STRING,
        };
        let value = key.value(self.config);
        let default = value.as_ref().and_then(|_| key.value(&VOID));
        let entry = Entry::new(key.name, kind, key.means, self.with_dynamic(key.name, value, default));
        Entry { is_read_only: dynamic_kind(key.name).is_none(), ..entry }
    }

    /// The synonyms of a broker key: its dynamic values, the configured one unless that is the default, the default.
    fn with_dynamic(&self, name: &'static str, configured: Option<String>, default: Option<String>) -> Vec<Synonym> {
        let values = [
            (self.image.broker_config(Some(self.config.node_id), name), sources::BROKER),
            (self.image.broker_config(None, name), sources::CLUSTER),
            (configured.as_deref().filter(|_| configured != default), sources::FILE),
            (default.as_deref(), sources::DEFAULT),
        ];
        values.into_iter().filter_map(|(value, source)| Some(synonym(name, value?, source))).collect()
    }

    pub(super) fn group(&self, group: &str) -> Vec<Entry> {
        let entry = |setting: &BrokerSetting| {
            let own = GROUP_SETTINGS.get(self.image, group, setting.name);
            let own = own.map(|own| synonym(setting.name, own, sources::GROUP));
            let inherited = match Key::named(&format!("group.{}", setting.name)) {
                Some(key) => self.key(&key).synonyms,
                None => vec![synonym(setting.name, setting.default, sources::DEFAULT)],
            };
            Entry::new(setting.name, type_of(setting.kind), setting.means, own.into_iter().chain(inherited).collect())
        };
        GROUP_SETTINGS.settings.iter().map(entry).collect()
    }

    pub(super) fn client_metrics(&self, name: &str) -> Vec<Entry> {
        let entry = |setting: &BrokerSetting| {
            let own = CLIENT_METRICS_SETTINGS.get(self.image, name, setting.name);
            let synonyms = own.map(|own| synonym(setting.name, own, sources::CLIENT_METRICS)).into_iter().collect();
            let entry = Entry::new(setting.name, type_of(setting.kind), setting.means, synonyms);
            Entry { value: Some(own.unwrap_or(setting.default).into()), ..entry }
        };
        CLIENT_METRICS_SETTINGS.settings.iter().map(entry).collect()
    }
}

fn source_code(source: Source) -> i8 {
    match source {
        Source::Topic => sources::TOPIC,
        Source::Broker => sources::BROKER,
        Source::Cluster => sources::CLUSTER,
        Source::Node => sources::FILE,
        Source::Default => sources::DEFAULT,
    }
}

fn type_of(kind: Kind) -> i8 {
    match kind {
        Kind::Integer { to, .. } => integer(to),
        Kind::Ratio => types::DOUBLE,
        // A boolean of which only one value is supported.
        Kind::Boolean | Kind::OneOf(["true" | "false"]) => types::BOOLEAN,
        Kind::OneOf(_) | Kind::Text(Syntax::AddressLimits | Syntax::OffsetReset) => types::STRING,
        Kind::SomeOf(_) | Kind::Replicas | Kind::Text(Syntax::List) => types::LIST,
    }
}

fn integer(to: i64) -> i8 {
    if to <= i64::from(i32::MAX) { types::INT } else { types::LONG }
}
