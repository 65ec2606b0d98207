//! Producers: clients that send numbered records.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Kind, Workload, is_false, is_one};
use crate::check::{Checked, known_partition, known_topic, wrong};
use crate::cluster::one;
use crate::spec::Spec;
use crate::words::{Chance, Range, Rate, WordError};

/// A client that sends numbered records to one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Producer {
    /// The topic that it writes to.
    pub topic: String,
    /// What an acknowledgement guarantees.
    #[serde(default)]
    pub acks: Acks,
    /// A retry never creates a duplicate.
    #[serde(default, skip_serializing_if = "is_false")]
    pub idempotent: bool,
    /// How often it sends a record.
    #[serde(default = "hundred_a_second")]
    pub rate: Rate,
    /// Sends only during this phase; `starts` counts from the start of the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub during: Option<String>,
    /// Time from the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<Range>,
    /// How long it sends. Default: until the end of the run.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Range>,
    /// How many times a failed send is retried. Default: the client's own limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retries: Option<u32>,
    /// The number of distinct keys; the key selects the partition. Without `keys` and `partition`, records go
    /// round-robin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub keys: Option<u32>,
    /// One in this many records is a tombstone, which deletes its key under compaction. Needs `keys`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub tombstones: Option<u32>,
    /// The only partition to send to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition: Option<u32>,
    /// The compression codec. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<Codec>,
    /// The share of records that are a few kilobytes long instead of a few bytes. Default: 10%.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub large: Option<Chance>,
    /// The number of identical clients.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 100))]
    pub count: u32,
}

/// A compression codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Codec {
    /// `compression.type=gzip`
    Gzip,
    /// `compression.type=snappy`
    Snappy,
    /// `compression.type=lz4`
    Lz4,
    /// `compression.type=zstd`
    Zstd,
}

/// When the broker acknowledges a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, JsonSchema)]
#[schemars(transform = also_as_number)]
pub enum Acks {
    /// When every in-sync replica has the records.
    #[default]
    #[serde(rename = "all")]
    All,
    /// When the leader has them.
    #[serde(rename = "1")]
    One,
    /// Never: the producer does not wait.
    #[serde(rename = "0")]
    Zero,
}

fn also_as_number(schema: &mut schemars::Schema) {
    if let Some(choices) = schema.get_mut("oneOf").and_then(serde_json::Value::as_array_mut) {
        choices.push(serde_json::json!({ "description": "As in Kafka: -1 means all.", "enum": [-1, 1, 0] }));
    }
}

impl std::fmt::Display for Acks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Acks::All => "all",
            Acks::One => "1",
            Acks::Zero => "0",
        })
    }
}

impl std::str::FromStr for Acks {
    type Err = WordError;

    fn from_str(text: &str) -> Result<Acks, WordError> {
        match text.to_ascii_lowercase().as_str() {
            "all" | "-1" => Ok(Acks::All),
            "1" => Ok(Acks::One),
            "0" => Ok(Acks::Zero),
            _ => Err(WordError::new(
                format!("\"{text}\" is not a valid acks value"),
                "write acks = \"all\", \"1\" or \"0\"",
            )),
        }
    }
}

impl Serialize for Acks {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Acks {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Acks, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = Acks;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("\"all\", \"1\" or \"0\"")
            }

            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Acks, E> {
                text.parse().map_err(|error: WordError| E::custom(error.pack()))
            }

            fn visit_i64<E: serde::de::Error>(self, number: i64) -> Result<Acks, E> {
                self.visit_str(&number.to_string())
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

fn hundred_a_second() -> Rate {
    Rate::per_second(100)
}

impl Kind for Producer {
    const OPTIONAL_KEYS: &[&str] = &[
        "count",
        "starts",
        "tombstones",
        "keys",
        "partition",
        "retries",
        "idempotent",
        "large",
        "compression",
        "rack",
        "racks",
        "config",
    ];

    fn describe(&self, number: usize) -> Workload {
        Workload {
            count: self.count,
            during: self.during.clone(),
            starts: self.starts,
            lasts: self.lasts,
            ..Workload::named("producer", number)
        }
    }

    fn check(&self, scenario: &Spec, place: usize) -> Checked {
        let here = |key: &str| path!["producers", place, key];
        let topic = known_topic(scenario, here("topic"), &self.topic)?;
        if let Some(partition) = self.partition {
            known_partition(here("partition"), topic, partition)?;
            if self.keys.is_some() {
                let help = "write `partition` to send to one, or `keys` to spread";
                return wrong(here("partition"), "both `keys` and `partition` choose the partition", help);
            }
        }
        if self.tombstones.is_some() && self.keys.is_none() {
            let help = "write `keys`, or leave `tombstones` out";
            return wrong(here("tombstones"), "tombstones need keys", help);
        }
        if self.tombstones == Some(0) {
            return wrong(
                here("tombstones"),
                "`tombstones` cannot be 0",
                "write tombstones = 1 or more, or leave it out",
            );
        }
        if self.keys == Some(0) {
            return wrong(here("keys"), "`keys` cannot be 0", "write keys = 1 or more, or leave it out");
        }
        if self.idempotent && self.acks != Acks::All {
            let message = format!("an idempotent producer cannot have acks = \"{}\"", self.acks);
            return wrong(here("acks"), message, "write acks = \"all\", or leave idempotent out");
        }
        if self.idempotent && self.retries == Some(0) {
            let message = "an idempotent producer needs retries";
            return wrong(here("retries"), message, "remove `retries` or `idempotent`");
        }
        Ok(())
    }
}
