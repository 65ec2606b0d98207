//! `scale`: a deployment of consumers gets more or fewer instances.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::Selector;

/// Another number of instances. The last ones start, or shut down cleanly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Scale {
    /// One table of consumers in a group, such as `consumer 1`.
    pub of: Selector,
    /// Replaces its `count` while the fault lasts.
    #[schemars(range(max = 100))]
    pub to: u32,
}

impl fmt::Display for Scale {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "scaling of {} to {}", self.of, self.to)
    }
}
