//! The quiet phase after the faults: what is left broken, and how soon the rest must have found itself.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::{Selector, Span};

/// The recovery phase after the workload. Faults end, but some nodes can be left broken while the healthy nodes must
/// converge and serve clients. Then those nodes are healed too, and the whole cluster must converge.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Quiet {
    /// The nodes that are left broken: down, paused or cut off. Nodes that the rest needs are healed anyway: a majority
    /// of voters, and `min_insync_replicas` of each partition.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub leave: Vec<Selector>,
    /// The deadline for each of the two steps. Default: 1min.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within: Option<Span>,
}

impl Quiet {
    pub(crate) fn is_usual(&self) -> bool {
        *self == Quiet::default()
    }
}
