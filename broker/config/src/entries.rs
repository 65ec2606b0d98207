//! What every source is reduced to: keys with their values and the places where they were written.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::problem::{Problem, Severity};

/// A value as its source wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Integer(String),
    Fraction(String),
    Boolean(bool),
    /// A TOML string.
    Text(String),
    /// Text from a source without types, such as `server.properties`. The key decides how it is read.
    Untyped(String),
    /// A TOML value that no key takes, with a description such as "a date".
    Other(&'static str),
}

impl Value {
    /// What it is, for an error message.
    pub(crate) fn kind(&self) -> String {
        match self {
            Value::Integer(_) => "a number".into(),
            Value::Fraction(_) => "a fraction".into(),
            Value::Boolean(_) => "true or false".into(),
            Value::Text(_) => "a string".into(),
            Value::Untyped(text) => format!("{:?}", text.trim()),
            Value::Other(kind) => (*kind).into(),
        }
    }

    /// The value without surrounding white space, whatever its type.
    pub(crate) fn text(&self) -> &str {
        match self {
            Value::Integer(text) | Value::Fraction(text) | Value::Text(text) | Value::Untyped(text) => text.trim(),
            Value::Boolean(true) => "true",
            Value::Boolean(false) => "false",
            Value::Other(kind) => kind,
        }
    }

    pub(crate) fn integer(&self) -> Option<i64> {
        matches!(self, Value::Integer(_) | Value::Untyped(_)).then(|| self.text().parse().ok())?
    }
}

/// Where an entry was written.
#[derive(Clone, Debug)]
pub(crate) enum Origin {
    /// Byte ranges in the decoded file.
    File {
        key: Range<usize>,
        value: Range<usize>,
    },
    Variable(String),
    Flag(&'static str),
    /// The caller of [`apply`](crate::apply) knows the place.
    Caller,
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// The key as it was written, which may be one of Kafka's alternative names.
    pub(crate) name: String,
    pub(crate) value: Value,
    pub(crate) origin: Origin,
}

impl Entry {
    /// Kafka ignores unknown keys, so its files and its containers' environments often have some.
    pub(crate) fn may_be_unknown(&self) -> bool {
        match self.origin {
            Origin::File { .. } => matches!(self.value, Value::Untyped(_)),
            Origin::Variable(_) => true,
            Origin::Flag(_) | Origin::Caller => false,
        }
    }

    /// A problem with its value.
    pub(crate) fn problem(&self, severity: Severity, message: impl Into<String>, help: impl Into<String>) -> Problem {
        Problem {
            severity,
            key: Some(self.name.clone()),
            origin: Some(self.origin.clone()),
            ..Problem::error(message, help)
        }
    }

    /// A problem with its key.
    pub(crate) fn key_problem(
        &self,
        severity: Severity,
        message: impl Into<String>,
        help: impl Into<String>,
    ) -> Problem {
        Problem { is_about_key: true, ..self.problem(severity, message, help) }
    }
}

/// The entry that is in effect for each key.
pub(crate) type Entries = BTreeMap<String, Entry>;
