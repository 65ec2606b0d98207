//! When producers send at their full rate, and how often the probes send a request.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::{Rate, Span};

/// The traffic of a run, beyond what its clients set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Traffic {
    /// The highest rate of each producer while nothing happens to the cluster. Default: its own `rate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between_faults: Option<Rate>,
    /// The pause between the requests of a client that asks around the boundaries of each log. Default: no such client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub edge_probe_every: Option<Span>,
    /// The same for a client that plays the members of groups and transactional producers. Default: no such client.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coordinator_probe_every: Option<Span>,
}

impl Traffic {
    pub(crate) fn is_default(&self) -> bool {
        *self == Traffic::default()
    }
}
