//! Keys inside tables whose types are released and cannot grow, such as `config` of a producer.
//!
//! The parser takes them out before it reads such a table, and the writer puts them back.

use std::collections::BTreeMap;

use model::sorted::SortedMap;
use schemars::{JsonSchema, SchemaGenerator};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use toml::de::{DeTable, DeValue};
use toml::{Spanned, Table, Value};

use crate::cluster::ConfigValue;
use crate::expect::Bounds;
use crate::like::Like;
use crate::racks::RackLink;
use crate::words::Range;

pub(crate) type ConfigTable = BTreeMap<String, ConfigValue>;

/// A top-level key, the type of its tables in the schema, and the keys that this type lacks.
pub(crate) type Nest = (&'static str, &'static str, &'static [&'static str]);

pub(crate) const ALL: &[Nest] = &[
    ("cluster", "Cluster", &["like", "rack_latency", "rack_links"]),
    ("topics", "Topic", &["config", "assignment"]),
    ("producers", "Producer", &["config", "rack", "racks"]),
    ("consumers", "Consumer", &["config", "racks"]),
    ("pipelines", "Pipeline", &["rack", "racks"]),
    ("workers", "Worker", &["rack", "racks"]),
    ("applications", "Application", &["rack", "racks"]),
    (
        "expect",
        "Expect",
        &[
            "quorum_may_roll_back",
            "end_txn_may_be_late",
            "strict",
            "lost_at_most",
            "duplicated_at_most",
            "skipped_at_most",
            "unprocessed_at_most",
            "without_writes_at_most",
            "without_reads_at_most",
            "lag_at_most",
        ],
    ),
];

/// Those that a `Scenario` can hold in another form.
pub(crate) const OF_BASE: &[Nest] = &[("cluster", "Cluster", &["like"]), ("topics", "Topic", &["config"])];

/// Only tables that have such a key are in its maps, by their place in the file.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Nested {
    pub(crate) cluster: ClusterKeys,
    pub(crate) topics: SortedMap<usize, TopicKeys>,
    pub(crate) clients: SortedMap<(&'static str, usize), ClientKeys>,
    pub(crate) expect: ExpectKeys,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ClusterKeys {
    /// Whose defaults and failure detection the brokers, producers and consumers have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) like: Option<Like>,
    /// The one-way latency between nodes in different racks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rack_latency: Option<Range>,
    /// Pairs of racks with another latency.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) rack_links: Vec<RackLink>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct TopicKeys {
    /// Kafka's topic settings, each name in quotes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) config: ConfigTable,
    /// The brokers of each partition, its preferred leader first. Default: the controller chooses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) assignment: Vec<Vec<u32>>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ClientKeys {
    /// Kafka's client properties, each name in quotes. With this key the client behaves like Kafka's Java client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) config: Option<ConfigTable>,
    /// Its rack: one of the cluster's `racks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) rack: Option<String>,
    /// Racks, assigned to its instances in turn.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) racks: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ExpectKeys {
    /// The run ends without failing if voters that lack committed metadata elect a leader, because one has an old disk
    /// and no intact voter can respond. Nothing after that election is checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) quorum_may_roll_back: bool,
    /// The run ends without failing if a delayed EndTxn of transaction version 1 ends the producer's next transaction.
    /// Nothing after that is checked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) end_txn_may_be_late: bool,
    /// The cluster must survive the faults: the run fails if a loss of committed records is excused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) strict: bool,
    #[serde(flatten)]
    pub(crate) bounds: Bounds,
}

impl Nested {
    /// Removes the keys of `nests` from a file.
    pub(crate) fn take(file: &mut DeTable<'_>, nests: &[Nest]) -> Result<Nested, toml::de::Error> {
        let mut nested = Nested::default();
        for &(list, _, keys) in nests {
            let Some(value) = file.get_mut(list) else { continue };
            if list == "cluster" {
                nested.cluster = take(value, keys)?.unwrap_or_default();
            } else if list == "expect" {
                nested.expect = take(value, keys)?.unwrap_or_default();
            } else if let DeValue::Array(tables) = value.get_mut() {
                for (place, table) in tables.iter_mut().enumerate() {
                    match list {
                        "topics" => nested.topics.extend(take(table, keys)?.map(|keys| (place, keys))),
                        _ => nested.clients.extend(take(table, keys)?.map(|keys| ((list, place), keys))),
                    }
                }
            }
        }
        Ok(nested)
    }

    pub(crate) fn put(&self, file: &mut Table) {
        fn put(table: Option<&mut Value>, keys: &impl Serialize) {
            if let Some(Value::Table(table)) = table {
                table.extend(Table::try_from(keys).unwrap_or_default());
            }
        }
        put(file.get_mut("cluster"), &self.cluster);
        if self.expect != ExpectKeys::default() {
            put(Some(file.entry("expect").or_insert_with(|| Table::new().into())), &self.expect);
        }
        for (place, keys) in &self.topics {
            put(file.get_mut("topics").and_then(|tables| tables.get_mut(place)), keys);
        }
        for ((list, place), keys) in &self.clients {
            put(file.get_mut(*list).and_then(|tables| tables.get_mut(place)), keys);
        }
    }

    pub(crate) fn is_in(file: &Table) -> bool {
        ALL.iter().filter_map(|(list, _, keys)| Some((file.get(*list)?, keys))).any(|(value, keys)| {
            let tables = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            tables.iter().any(|table| keys.iter().any(|key| table.get(key).is_some()))
        })
    }

    /// `kind` is in the singular.
    pub(crate) fn client(&self, kind: &str, place: usize) -> Option<&ClientKeys> {
        let (list, ..) = ALL.iter().find(|(list, ..)| list.strip_suffix('s') == Some(kind))?;
        self.clients.get(&(list, place))
    }
}

fn take<T: DeserializeOwned + Default + PartialEq>(
    value: &mut Spanned<DeValue<'_>>,
    keys: &[&str],
) -> Result<Option<T>, toml::de::Error> {
    let span = value.span();
    let DeValue::Table(table) = value.get_mut() else { return Ok(None) };
    let taken: DeTable;
    (taken, *table) = std::mem::take(table).into_iter().partition(|(key, _)| keys.contains(&&**key.get_ref()));
    Ok(Some(T::deserialize(toml::de::Deserializer::from(Spanned::new(span, taken)))?)
        .filter(|keys| *keys != T::default()))
}

/// The keys that may also stand beside the one at `span`.
pub(crate) fn keys_beside(
    file: &DeTable<'_>,
    nests: &[Nest],
    span: &std::ops::Range<usize>,
) -> &'static [&'static str] {
    let has_it = |value: &Spanned<DeValue<'_>>| {
        value.get_ref().as_table().is_some_and(|table| table.keys().any(|key| key.span() == *span))
    };
    let nest = nests.iter().find(|(list, ..)| {
        file.get(*list)
            .is_some_and(|value| has_it(value) || value.get_ref().as_array().into_iter().flatten().any(has_it))
    });
    nest.map_or(&[], |(.., keys)| keys)
}

/// Each key's type, name and schema.
pub(crate) fn schemas(generator: &mut SchemaGenerator) -> Vec<(&'static str, &'static str, serde_json::Value)> {
    let mut schemas = Vec::new();
    for &(list, name, keys) in ALL {
        let all = match list {
            "cluster" => ClusterKeys::json_schema(generator),
            "topics" => TopicKeys::json_schema(generator),
            "expect" => ExpectKeys::json_schema(generator),
            _ => ClientKeys::json_schema(generator),
        };
        schemas.extend(keys.iter().map(|key| (name, *key, all.as_value()["properties"][key].clone())));
    }
    schemas
}
