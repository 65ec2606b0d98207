//! When producers send at their full rate.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::Rate;

/// Concentrates the records of a run around its faults, so that it takes less CPU time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Traffic {
    /// The highest rate of each producer while nothing happens to the cluster. Default: its own `rate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub between_faults: Option<Rate>,
}

impl Traffic {
    pub(crate) fn is_default(&self) -> bool {
        *self == Traffic::default()
    }
}
