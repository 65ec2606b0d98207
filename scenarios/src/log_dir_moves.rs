//! Moves of replicas between the log directories of their brokers.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::check::{Checked, known_topic, wrong};
use crate::spec::Spec;
use crate::words::{Range, Throughput};

/// Moves every replica of a topic to one log directory of its broker (AlterReplicaLogDirs). The request is repeated
/// until they are there, or until a later move of the topic begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct LogDirMove {
    /// Time from the start of the run.
    pub at: Range,
    /// The name of the topic.
    pub topic: String,
    /// The number of the log directory, from 1.
    #[schemars(range(min = 1))]
    pub to: u32,
    /// Limits what each broker copies, until the workload ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttle: Option<Throughput>,
}

impl fmt::Display for LogDirMove {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "move {} to log directory {}", self.topic, self.to)
    }
}

pub(crate) fn check(scenario: &Spec) -> Checked {
    for (place, LogDirMove { topic, to, .. }) in scenario.log_dir_moves.iter().enumerate() {
        known_topic(scenario, path!["log_dir_moves", place, "topic"], topic)?;
        let count = scenario.cluster.log_dirs;
        if count < 2 || !(1..=count).contains(to) {
            let help = "brokers need at least two: set their number with `log_dirs` under [cluster]";
            return wrong(
                path!["log_dir_moves", place, "to"],
                format!("cannot move to log directory {to} of {count}"),
                help,
            );
        }
    }
    Ok(())
}
