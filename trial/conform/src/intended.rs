//! The differences from the reference that are accepted, each with its reason. `intended.toml` has ours.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde::Deserialize;
use serde_json::Value;
use thiserror::Error;

use crate::compare::{Difference, RESPONSE, WAITED};
use crate::program::{Program, Reply, Step};
use crate::report::plain;
use crate::wire::{NO_ERROR, find, is_error_field, schema};

/// What a client reads or acts on. An entry may excuse a difference in these only beside an error, or for requests with
/// a given value.
const DATA: &[&str] = &[
    RESPONSE,
    WAITED,
    "offset",
    "base_offset",
    "committed_offset",
    "high_watermark",
    "last_stable_offset",
    "aborted_transactions",
    "assignment",
    "key",
    "records",
];

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Intended {
    #[serde(default, rename = "difference")]
    entries: Vec<Entry>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    /// What the subject does, in a sentence.
    what: String,
    reason: String,
    /// Why no standard client fails, stalls or sees other data.
    clients: String,
    apis: Vec<String>,
    /// Patterns of paths, in which `*` stands for any text.
    fields: Vec<String>,
    /// Patterns of the two values. Without any, every value matches.
    #[serde(default)]
    reference: Vec<String>,
    #[serde(default)]
    subject: Vec<String>,
    /// Only where both report the same error.
    #[serde(default)]
    beside_error: bool,
    /// Only for requests that meet this condition.
    #[serde(default)]
    request: Condition,
    /// Only once the program's requests have met each of these conditions, which leave the brokers in different states.
    #[serde(default)]
    after: Vec<Condition>,
}

/// Met by a request that has, at any depth, each of these fields with a value that matches its patterns. A key may name
/// several fields, separated by `|`, of which one must match.
#[derive(Clone, Debug, Default, Deserialize)]
struct Condition(BTreeMap<String, Vec<String>>);

#[derive(Debug, Error)]
pub enum IntendedError {
    #[error("{0}")]
    Syntax(#[from] toml::de::Error),
    #[error("difference {number}: {message}")]
    Entry { number: usize, message: String },
}

impl Intended {
    /// How Trial's broker differs from Apache Kafka.
    ///
    /// # Panics
    /// Never: a test parses the file.
    pub fn ours() -> Intended {
        Intended::parse(include_str!("../intended.toml")).unwrap_or_else(|error| panic!("intended.toml: {error}"))
    }

    /// # Errors
    /// If the text is not valid, or an entry lacks its reasons.
    pub fn parse(text: &str) -> Result<Intended, IntendedError> {
        let intended: Intended = toml::from_str(text)?;
        for (number, entry) in (1..).zip(&intended.entries) {
            entry.check().map_err(|message| IntendedError::Entry { number, message })?;
        }
        Ok(intended)
    }

    /// What each entry says that the subject does.
    pub fn descriptions(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|entry| entry.what.as_str())
    }

    /// The entries as a Markdown table.
    pub fn to_markdown(&self) -> String {
        let mut table = "| APIs | difference | reason | effect on clients |\n|---|---|---|---|\n".to_owned();
        for entry in &self.entries {
            let cell = |text: &String| text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|");
            let cells = [&entry.apis.join(", "), &entry.what, &entry.reason, &entry.clients].map(cell);
            let _infallible = writeln!(table, "| {} |", cells.join(" | "));
        }
        table
    }

    pub(crate) fn entry_for(&self, program: &Program, difference: &Difference) -> Option<usize> {
        self.entries.iter().position(|entry| entry.matches(program, difference) && entry.may_excuse(difference))
    }

    /// Whether a difference that this entry excuses shows that the brokers' states differ.
    pub(crate) fn is_about_state(&self, entry: usize) -> bool {
        !self.entries[entry].after.is_empty()
    }
}

impl Entry {
    fn check(&self) -> Result<(), String> {
        if [&self.what, &self.reason, &self.clients].iter().any(|text| text.trim().is_empty()) {
            return Err("`what`, `reason` and `clients` must not be empty".into());
        }
        if self.apis.is_empty() || self.fields.is_empty() {
            return Err("`apis` and `fields` must not be empty".into());
        }
        let mut patterns = self.after.iter().chain([&self.request]).flat_map(|condition| condition.0.values());
        if patterns.any(|patterns| patterns.is_empty() || patterns.iter().any(|pattern| pattern == "*"))
            || self.after.iter().any(|condition| condition.0.is_empty())
        {
            return Err(
                "each field of `request` and `after` needs patterns, and `*` alone matches every request".into()
            );
        }
        match self.apis.iter().find(|name| schema::api(name).is_none()) {
            Some(unknown) => Err(format!("unknown API {unknown}; use a name such as OffsetFetch")),
            None => Ok(()),
        }
    }

    fn matches(&self, program: &Program, difference: &Difference) -> bool {
        let so_far = &program.steps[..=difference.step];
        self.apis.iter().any(|api| api == difference.api)
            && self.fields.iter().any(|pattern| is_match(pattern, &difference.path))
            && is_accepted(&self.reference, &difference.reference)
            && is_accepted(&self.subject, &difference.subject)
            && (!self.beside_error || difference.beside_error.is_some())
            && self.request.is_met_by(&so_far[difference.step])
            && self.after.iter().all(|condition| so_far.iter().any(|step| condition.is_met_by(step)))
    }

    /// A request that fails only on the subject, or returns other data, is excused only by an entry that says which
    /// requests it means: such requests must be ones that no standard client sends.
    fn may_excuse(&self, difference: &Difference) -> bool {
        let field = difference.field();
        let fails_only_here = is_error_field(field) && difference.reference == NO_ERROR;
        let is_data =
            DATA.contains(&field) && difference.reference != Reply::NO_RESPONSE || difference.path.contains("records[");
        let names_requests = !self.request.0.is_empty() || !self.after.is_empty();
        names_requests || !(fails_only_here || is_data && difference.beside_error.is_none())
    }
}

impl Condition {
    fn is_met_by(&self, step: &Step) -> bool {
        // Another member may have no id yet, and the symbol is then sent as the empty string.
        let may_be_empty = |value: &Value| {
            let owner = value.as_str().and_then(|text| text.strip_prefix('@')?.strip_suffix(".id"));
            owner.zip(step.actor.as_deref()).is_some_and(|(owner, actor)| owner.starts_with("member") && owner != actor)
        };
        let mut request = step.request.clone();
        schema::complete(&step.api.request, step.layout(), &mut request);
        (request["api"], request["version"]) = (step.api.name.into(), step.version.into());
        self.0.iter().all(|(fields, patterns)| {
            let values = find(&request, &|name| fields.split('|').any(|field| field == name));
            values
                .into_iter()
                .any(|value| is_accepted(patterns, value) || may_be_empty(value) && is_accepted(patterns, &"".into()))
        })
    }
}

/// The value must match one of the plain patterns, if there are any, and none of those that begin with `!`.
fn is_accepted(patterns: &[String], value: &Value) -> bool {
    let text = plain(value);
    let (excluded, included): (Vec<_>, Vec<_>) = patterns.iter().partition(|pattern| pattern.starts_with('!'));
    (included.is_empty() || included.iter().any(|pattern| is_match(pattern, &text)))
        && !excluded.iter().any(|pattern| is_match(&pattern[1..], &text))
}

fn is_match(pattern: &str, text: &str) -> bool {
    // Only `*` is special.
    wildmatch::WildMatchPattern::<'*', '\0'>::new(pattern).matches(text)
}
