//! `late_requests`: requests of one API stay in the network, while the client gives up on them and goes on.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::{Selector, Span};

/// Requests of clients that arrive late.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct LateRequests {
    /// The type of the requests that are delayed.
    pub api: Api,
    /// How much later each arrives. What follows on its connection waits behind it.
    pub by: Span,
    /// The clients that send them. Default: all, including jobs and administrators.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Selector>,
}

/// A request of Kafka's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum Api {
    /// Writes records.
    Produce = 0,
    /// Reads records.
    Fetch = 1,
    /// Commits a group's offsets.
    OffsetCommit = 8,
    /// Joins a classic group.
    JoinGroup = 11,
    /// Keeps a member in its classic group.
    Heartbeat = 12,
    /// Distributes the assignment of a classic group.
    SyncGroup = 14,
    /// Gets a producer id and epoch.
    InitProducerId = 22,
    /// Adds partitions to a transaction.
    AddPartitionsToTxn = 24,
    /// Adds a group to a transaction.
    AddOffsetsToTxn = 25,
    /// Commits or aborts a transaction.
    EndTxn = 26,
    /// Commits a group's offsets within a transaction.
    TxnOffsetCommit = 28,
}

impl Api {
    /// Its number on the wire.
    pub fn key(self) -> i16 {
        self as i16
    }
}

impl fmt::Display for LateRequests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let from = self.from.as_ref().unwrap_or(&Selector::AllClients);
        write!(f, "{:?} requests {} late from {from}", self.api, self.by)
    }
}
