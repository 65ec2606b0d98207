//! A finding that a team has decided to live with: an `[[accept]]` table of a test file.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::checks::Checks;
use crate::expectation::topic_name;
use crate::findings::Kind;

/// Accepts the records of one kind of finding that meet all of its conditions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Acceptance {
    kind: String,
    pub(crate) reason: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) topic: Option<String>,
    /// A part of the words of the fault that is blamed, or `none`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fault: Option<String>,
    /// A part of a line of the finding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) text: Option<String>,
    /// With more records in one run, it accepts none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) at_most: Option<usize>,
}

impl Acceptance {
    /// Whether it is for findings of this kind.
    pub fn is_for(&self, kind: Kind) -> bool {
        self.kind == kind.name()
    }

    /// # Errors
    /// If it is too wide, or can match nothing. The remedy follows a semicolon.
    pub fn check(&self) -> Result<(), String> {
        let Some(kind) = Kind::ALL.iter().copied().find(|kind| self.is_for(*kind)) else {
            let names: Vec<&str> = Kind::ALL.iter().map(|kind| kind.name()).collect();
            return Err(format!("unknown kind of finding {:?}; choose from: {}", self.kind, names.join(", ")));
        };
        let conditions = [&self.topic, &self.fault, &self.text];
        let is_blank = |text: &String| text.trim().is_empty();
        let mistake = if kind == Kind::FailedCheck {
            "a failed check cannot be accepted, since its exit code may stand for any mistake; let the command allow it"
        } else if is_blank(&self.reason) {
            "the reason is empty; say why the finding is acceptable"
        } else if conditions.into_iter().flatten().any(is_blank) || conditions.into_iter().all(Option::is_none) {
            "the entry would accept every finding of its kind; narrow it with a `topic`, a `fault` or a `text`"
        } else if self.fault.is_some() && !kind.has_known_cause() {
            "this kind of finding is not blamed on a fault; narrow it with `topic` or `text`"
        } else if self.at_most == Some(0) {
            "`at_most = 0` accepts nothing; raise it, or remove the entry"
        } else if self.at_most.is_some() && kind == Kind::Stall {
            "a stall has no count; remove `at_most`"
        } else {
            let checked = self.topic.as_deref().map(topic_name).transpose();
            return checked.map(drop).map_err(|error| format!("{error}; write the name of one topic"));
        };
        Err(mistake.into())
    }

    /// The option without which no run has its kind of finding, if `checks` lack that.
    pub fn lacks(&self, checks: &Checks) -> Option<&'static str> {
        let has_pipeline = !checks.pipelines.is_empty();
        let needs = [
            (Kind::MissingOutput, has_pipeline, "--expect"),
            (Kind::UnexpectedOutput, has_pipeline, "--expect"),
            (Kind::UnprocessedJob, has_pipeline, "--expect"),
            (Kind::DuplicateOutput, checks.has_exactly_once(), "--expect with exactly-once"),
            (Kind::ReorderedOutput, checks.pipelines.iter().any(|one| one.is_ordered), "--expect with 'in order'"),
            (Kind::DifferentOutput, !checks.comparisons.is_empty(), "--compare"),
        ];
        needs.into_iter().find(|(kind, is_given, _)| self.is_for(*kind) && !is_given).map(|(.., option)| option)
    }
}

impl fmt::Display for Acceptance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "kind = {:?}", self.kind)?;
        let conditions = [("topic", &self.topic), ("fault", &self.fault), ("text", &self.text)];
        conditions.iter().try_for_each(|(key, value)| value.iter().try_for_each(|text| write!(f, ", {key} = {text:?}")))
    }
}
