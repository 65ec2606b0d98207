//! Kafka's client properties in the `config` of producers and consumers.
//!
//! A client with that key, or in a cluster that is like Kafka, has Kafka's defaults and behaves like its Java client.
//!
//! ```text
//! table   names, defaults and values
//! read    moves the properties that a scenario has keys for, such as acks, into those keys
//! check   the rules between properties, and the warnings about those without effect
//! ```

mod check;
mod read;
mod table;

use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) use self::check::{check, misplaced, warnings};
pub(crate) use self::read::{read, write};
pub(crate) use self::table::{Client, Form};
use crate::group::{Commits, GroupProtocol};
use crate::nested::ConfigTable;
use crate::spec::Spec;

/// Keeps sums of times far from overflow. It is longer than any run.
const MILLISECONDS_MAX: u64 = 1 << 36;

/// The effective properties of one table of clients, except those that `read` moves.
#[derive(Clone, Debug)]
pub struct Properties(BTreeMap<&'static str, String>);

impl Properties {
    /// The defaults, then what the scenario's other keys imply, then what `config` states.
    fn new(client: Client, implied: Vec<(&'static str, String)>, stated: &ConfigTable) -> Properties {
        let defaults = client.properties().map(|(name, default, _)| (*name, (*default).to_owned()));
        let stated = client.properties().filter_map(|(name, ..)| Some((*name, stated.get(*name)?.to_string())));
        let mut all = BTreeMap::new();
        all.extend(defaults.chain(implied).chain(stated));
        Properties(all)
    }

    /// # Panics
    /// If this kind of client has no such property.
    pub fn text(&self, name: &str) -> &str {
        &self.0[name]
    }

    /// The value of a numeric property.
    pub fn number(&self, name: &str) -> u64 {
        self.text(name).parse().unwrap_or_default()
    }

    /// The value of a property in milliseconds.
    pub fn duration(&self, name: &str) -> Duration {
        Duration::from_millis(self.number(name).min(MILLISECONDS_MAX))
    }

    /// Java raises the default if a request would not fit.
    pub fn delivery_timeout(&self) -> Duration {
        self.duration("delivery.timeout.ms").max(self.duration("linger.ms") + self.duration("request.timeout.ms"))
    }

    /// Whether a consumer has `group.protocol=classic`.
    pub fn is_classic(&self) -> bool {
        self.text("group.protocol") == "classic"
    }
}

#[doc(hidden)]
impl Spec {
    /// None if the producer at this place does not behave like Java's.
    pub fn producer_properties(&self, place: usize) -> Option<Properties> {
        Some(Properties::new(Client::Producer, Vec::new(), self.stated_properties(Client::Producer, place)?))
    }

    /// The same for a consumer.
    pub fn consumer_properties(&self, place: usize) -> Option<Properties> {
        let stated = self.stated_properties(Client::Consumer, place)?;
        Some(Properties::new(Client::Consumer, self.implied_properties(place), stated))
    }

    fn stated_properties(&self, client: Client, place: usize) -> Option<&ConfigTable> {
        static NONE: ConfigTable = ConfigTable::new();
        let own = self.nested.clients.get(&(client.list(), place)).and_then(|keys| keys.config.as_ref());
        own.or(self.cluster.is_like_kafka().then_some(&NONE))
    }

    /// What the keys of a consumer and of its group mean.
    fn implied_properties(&self, place: usize) -> Vec<(&'static str, String)> {
        let consumer = &self.consumers[place];
        let group = self.groups.iter().find(|group| Some(&group.name) == consumer.group.as_ref());
        let protocol = consumer.protocol.or(group.map(|group| group.protocol)).unwrap_or_default();
        let implied = [
            ("group.protocol", (protocol == GroupProtocol::Consumer).then(|| "consumer".into())),
            (
                "partition.assignment.strategy",
                (protocol == GroupProtocol::Cooperative).then(|| "cooperative-sticky".into()),
            ),
            ("enable.auto.commit", group.map(|group| (group.commits == Commits::ByItself).to_string())),
            ("group.instance.id", group.filter(|group| group.static_members).map(|group| group.name.clone())),
            ("max.partition.fetch.bytes", consumer.fetch_bytes.map(|bytes| bytes.min(i32::MAX as u32).to_string())),
        ];
        implied.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }
}
