//! A coordinator's state as text, for `trial inspect` and for showing how it differs from its log.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Offset;

/// The value of each field.
pub type StateFields = BTreeMap<StateField, String>;

/// The name of one value in a coordinator's state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StateField {
    /// Such as `group billing` or `transaction invoices-1`.
    pub subject: String,
    /// Such as `offset of orders/0`.
    pub name: String,
}

/// A field that has one value in memory and another after a replay of the log. `None` is an absent field.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StateDifference {
    /// The field that differs.
    pub field: StateField,
    /// The value that the node holds.
    pub in_memory: Option<String>,
    /// The value after the replay.
    pub in_log: Option<String>,
    /// The last batch that changed the field from the value in memory to another.
    pub diverged_at: Option<Offset>,
    /// The last batch that changed the field.
    pub changed_at: Option<Offset>,
}

impl StateField {
    /// The field `name` of `subject`.
    pub fn new(subject: &str, name: impl Into<String>) -> StateField {
        StateField { subject: subject.to_owned(), name: name.into() }
    }
}

impl fmt::Display for StateDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let StateField { subject, name } = &self.field;
        let [in_memory, in_log] = [&self.in_memory, &self.in_log].map(|value| value.as_deref().unwrap_or("absent"));
        write!(f, "{subject}: {name} is {in_memory} in memory and {in_log} in the log; ")?;
        match (self.diverged_at, self.changed_at) {
            (Some(offset), _) => write!(f, "they agreed until the record at offset {offset}"),
            (None, Some(offset)) => write!(f, "no record after offset {offset} changes it"),
            (None, None) => f.write_str("no record sets it"),
        }
    }
}
