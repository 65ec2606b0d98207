//! Who works: producers, and consumers that may sleep.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::one;
use crate::group::GroupProtocol;
use crate::words::{Chance, Range, Rate, WordError};

/// A client that sends numbered records to one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Producer {
    pub topic: String,
    /// What an acknowledgement guarantees.
    #[serde(default)]
    pub acks: Acks,
    /// A retry never creates a duplicate.
    #[serde(default, skip_serializing_if = "is_false")]
    pub idempotent: bool,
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
    Gzip,
    Snappy,
    Lz4,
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
        match text {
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

/// A client that reads topics.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Consumer {
    /// The consumer group. Without it, this client reads every partition itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The group protocol of this member, if it differs from the group's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<GroupProtocol>,
    pub topics: Vec<String>,
    /// Its rack: one of the cluster's `racks`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// Where it starts to read.
    #[serde(default)]
    pub from: ReadFrom,
    /// Reads only during this phase; `starts` counts from the start of the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub during: Option<String>,
    /// Time from the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<Range>,
    /// How long it reads. Default: until it has read everything after the run.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Range>,
    /// How long a group member processes the records of one poll, while its heartbeats continue. Default: 100ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub works: Option<Range>,
    /// The most bytes per partition in one fetch; a larger batch is still returned. Default: the usual limit of
    /// clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub fetch_bytes: Option<u32>,
    /// The interval at which it looks up the start and end offsets of one of its partitions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub looks: Option<Range>,
    /// Suspends the consumer, as when a laptop's lid is closed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sleeps: Option<Sleep>,
    /// The number of identical clients.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 100))]
    pub count: u32,
}

/// Where a consumer starts to read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReadFrom {
    /// At the log start offset.
    #[default]
    Earliest,
    /// At the end of the log.
    Latest,
    /// At a random offset of the log, chosen per partition.
    Anywhere,
}

/// When a client is suspended, and for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "SleepFile", into = "SleepFile")]
#[schemars(with = "SleepFile")]
pub enum Sleep {
    Once { at: Range, lasts: Range },
    Repeated { every: Range, lasts: Range },
}

/// How a sleep is written: `{ every = "5s..9s", for = "3s" }` or `{ at = "4s", for = "1h" }`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Sleep")]
struct SleepFile {
    /// Once, at this time from the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    at: Option<Range>,
    /// Repeatedly, this long after the start or the previous sleep.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    every: Option<Range>,
    #[serde(rename = "for")]
    lasts: Range,
}

impl TryFrom<SleepFile> for Sleep {
    type Error = String;

    fn try_from(file: SleepFile) -> Result<Sleep, String> {
        let lasts = file.lasts;
        match (file.at, file.every) {
            (Some(at), None) => Ok(Sleep::Once { at, lasts }),
            (None, Some(every)) => Ok(Sleep::Repeated { every, lasts }),
            (None, None) => Err(WordError::new("the sleep has neither `at` nor `every`", HOW_TO_SLEEP).pack()),
            (Some(_), Some(_)) => Err(WordError::new("a sleep cannot have both `at` and `every`", HOW_TO_SLEEP).pack()),
        }
    }
}

const HOW_TO_SLEEP: &str = "write at = \"4s\" for one sleep, or every = \"5s..9s\" for many";

impl From<Sleep> for SleepFile {
    fn from(sleep: Sleep) -> SleepFile {
        match sleep {
            Sleep::Once { at, lasts } => SleepFile { at: Some(at), every: None, lasts },
            Sleep::Repeated { every, lasts } => SleepFile { at: None, every: Some(every), lasts },
        }
    }
}

pub(crate) fn is_false(value: &bool) -> bool {
    !*value
}

pub(crate) fn is_one(number: &u32) -> bool {
    *number == 1
}

fn hundred_a_second() -> Rate {
    Rate::per_second(100)
}
