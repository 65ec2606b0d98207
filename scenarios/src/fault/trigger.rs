//! What a fault waits for: an event, a coverage point, or a state of a partition.

use std::fmt;
use std::str::FromStr;

use crate::expect::Goal;
use crate::words::{PartitionName, Range, WordError, word};

/// Holds a fault back until something happens in the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Trigger {
    /// The event, coverage point or state to wait for.
    pub after: Condition,
    /// The time from the condition to the fault.
    pub delay: Option<Range>,
    /// Only the selected nodes can meet the condition, and the fault hits only the one that does.
    pub same_node: bool,
    /// The run may pass although the condition is never met.
    pub optional: bool,
}

impl Trigger {
    /// A trigger without delay, whose condition must be met, by any node.
    pub fn new(after: Condition) -> Trigger {
        Trigger { after, delay: None, same_node: false, optional: false }
    }
}

/// The value of `after`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Condition {
    /// The next occurrence of an event or a coverage point.
    Reached(Goal),
    /// `orders/0 has 2 in sync`: the partition has a leader, and an in-sync set of exactly this size.
    InSync(PartitionName, usize),
    /// `orders/0 has no leader`.
    NoLeader(PartitionName),
}

word!(
    Condition,
    "an event or a coverage point as in `reach`, or a state such as \"orders/0 has 2 in sync\"",
    "^[^ ]+( [^ ]+)+$"
);

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Condition::Reached(goal) => goal.fmt(f),
            Condition::InSync(partition, count) => write!(f, "{partition} has {count} in sync"),
            Condition::NoLeader(partition) => write!(f, "{partition} has no leader"),
        }
    }
}

impl FromStr for Condition {
    type Err = WordError;

    fn from_str(text: &str) -> Result<Condition, WordError> {
        let Some((partition, state)) = text.split_once(' ').filter(|(first, _)| first.contains('/')) else {
            return text.parse().map(Condition::Reached);
        };
        let partition: PartitionName = partition.parse()?;
        match state.strip_prefix("has ").and_then(|rest| rest.strip_suffix(" in sync")?.parse().ok()) {
            Some(count) => Ok(Condition::InSync(partition, count)),
            None if state == "has no leader" => Ok(Condition::NoLeader(partition)),
            None => Err(WordError::new(
                format!("\"{state}\" is not a state of a partition"),
                format!("write \"{partition} has no leader\" or \"{partition} has 2 in sync\""),
            )),
        }
    }
}
