//! Jobs: short-lived clients that start again and again, as from cron.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::client::is_false;
use crate::group::GroupProtocol;
use crate::words::{Chance, Range};

/// A client that connects, does a little work and exits. Each run is a new idempotent producer that writes a few keys and
/// deletes one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Job {
    pub topic: String,
    /// The pause before each run.
    pub every: Range,
    /// Each run then writes this many transactions, with records and offsets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub transactions: Option<u32>,
    /// As for a pipeline. Default: 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2))]
    pub transaction_version: Option<u8>,
    /// How long each transaction stays open after its records are written. The cluster aborts it after 10s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub works: Option<Range>,
    /// The share of transactions that it aborts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aborts: Option<Chance>,
    /// Each run then joins a group with this protocol, reads the topic and commits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<GroupProtocol>,
    /// Each run has a new transactional id and new groups, and leaves them to expire.
    #[serde(default, skip_serializing_if = "is_false")]
    pub new_names: bool,
}
