//! Old clusters: the state that years of work leave behind, at the start of a run.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What the cluster has been through before the run. By default it is new.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Old {
    /// The log start offset of every partition of the scenario's topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset: Option<u64>,
    /// The epochs of idempotent producers and of the pipelines' transactional ids can rise this many more times.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 32766))]
    pub epochs_left: Option<u32>,
    /// The sequence numbers of idempotent producers wrap around after this many records in a partition.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub sequences_left: Option<u32>,
    /// The topics hold this many aborted transactions in all.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 20000))]
    pub aborted_transactions: Option<u32>,
    /// This many unused transactional ids, and as many producers in each partition, reach their expiration time during
    /// the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 20000))]
    pub expiring_ids: Option<u32>,
}

impl Old {
    /// True if the cluster has no past.
    pub fn is_new(&self) -> bool {
        *self == Old::default()
    }
}
