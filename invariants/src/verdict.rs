//! The results of checking invariants.

use std::fmt;

use serde::Serialize;

/// An invariant's outcome, in order of increasing severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The run gave no evidence.
    Unknown,
    /// The invariant held.
    Kept,
    /// It did not hold, but the claims allow that.
    Allowed,
    /// The invariant was violated.
    Broken,
}

/// The result for one invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Verdict {
    /// The invariant's name: `acknowledged records survive`.
    pub promise: &'static str,
    /// Whether the invariant held.
    pub outcome: Outcome,
    /// A human-readable explanation; may be empty.
    pub detail: String,
    /// The violating entry, for trace invariants.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<u64>,
}

/// The entry just observed has violated an invariant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Violation {
    /// The invariant's name.
    pub promise: &'static str,
    /// A human-readable explanation.
    pub why: String,
    /// Index of the trace entry.
    pub at: u64,
}

/// The detail of a verdict that needs the trace of brokers, in a run on a real cluster.
const NOT_CHECKED: &str = "not checked: a real broker has no trace";

impl Verdict {
    pub(crate) fn not_checked(promise: &'static str) -> Verdict {
        Verdict { promise, outcome: Outcome::Unknown, detail: NOT_CHECKED.into(), at: None }
    }

    /// Whether the invariant was left out, because the run was on a real cluster.
    pub fn is_not_checked(&self) -> bool {
        self.detail == NOT_CHECKED
    }
}

impl Outcome {
    /// The word for it in reports.
    pub fn name(self) -> &'static str {
        match self {
            Outcome::Unknown => "unknown",
            Outcome::Kept => "kept",
            Outcome::Allowed => "allowed",
            Outcome::Broken => "broken",
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broken: {} (entry {}): {}", self.promise, self.at, self.why)
    }
}
