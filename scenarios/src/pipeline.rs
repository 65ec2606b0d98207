//! Pipelines: clients that read records, and write a result for each in a transaction.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::client::{is_false, is_one};
use crate::cluster::one;
use crate::group::GroupProtocol;
use crate::words::{Chance, Range, Span};

/// A client that reads one topic, writes a result for each record to another one, and commits both together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Pipeline {
    /// The consumer group of its instances, and the prefix of their transactional ids.
    pub name: String,
    /// The topic that it reads.
    pub from: String,
    /// The topic that it writes to.
    pub to: String,
    /// Results and offsets are committed in one transaction. If false, the results are written first.
    #[serde(default = "yes", skip_serializing_if = "is_true")]
    pub transactions: bool,
    /// With 1, all transactions share one epoch and the client adds their partitions explicitly, as before Kafka 4.
    /// Default: 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2))]
    pub transaction_version: Option<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protocol: Option<GroupProtocol>,
    /// The processing time of each transaction, not counting the brokers' time. Default: 100ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub works: Option<Range>,
    /// The share of transactions that it aborts and redoes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aborts: Option<Chance>,
    /// The transaction timeout, after which the cluster aborts an open transaction. Default: 10s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
    /// All instances share one transactional id, so the last one to start fences the others.
    #[serde(default, skip_serializing_if = "is_false")]
    pub shares_id: bool,
    /// Runs only during this phase; `starts` counts from the start of the phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub during: Option<String>,
    /// How long after the run begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts: Option<Range>,
    /// After this time it crashes permanently, with a transaction open. Default: it runs until it has processed
    /// everything after the run.
    #[serde(default, rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<Range>,
    /// So many clients like this one.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 100))]
    pub count: u32,
}

fn yes() -> bool {
    true
}

fn is_true(value: &bool) -> bool {
    *value
}
