//! A pipeline that the user declares: `orders -> invoices: exactly-once by field order.id`.

use std::fmt;
use std::str::FromStr;

use bytes::Bytes;
use protocol::records::Record;
use serde::{Deserialize, Serialize};

const EXAMPLE: &str = "write 'orders -> invoices: exactly-once' or 'at-least-once', optionally followed by \
                       'by header NAME' or 'by field NAME'";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Expectation {
    pub input: String,
    pub output: String,
    pub guarantee: Guarantee,
    pub matching: Matching,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    AtLeastOnce,
    ExactlyOnce,
}

/// What an output record has in common with its input record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Matching {
    Key,
    Header(String),
    /// A field of a JSON value. Dots separate the names of nested objects.
    Field(String),
}

impl Matching {
    /// None if the record has no such key, header or field. A JSON string is taken without its quotes.
    pub(crate) fn id(&self, record: &Record) -> Option<Bytes> {
        match self {
            Matching::Key => record.key.clone(),
            Matching::Header(name) => record.headers.iter().rfind(|header| header.key == *name)?.value.clone(),
            Matching::Field(path) => {
                let value: serde_json::Value = serde_json::from_slice(record.value.as_ref()?).ok()?;
                let field = path.split('.').try_fold(&value, |object, name| object.get(name))?;
                Some(field.as_str().map_or_else(|| field.to_string(), str::to_owned).into())
            }
        }
    }
}

impl FromStr for Expectation {
    type Err = String;

    fn from_str(text: &str) -> Result<Expectation, String> {
        let (topics, rest) = text.split_once(':').ok_or_else(|| format!("the guarantee is missing; {EXAMPLE}"))?;
        let (input, output) = topics.split_once("->").ok_or_else(|| format!("the arrow is missing; {EXAMPLE}"))?;
        let [input, output] = [input, output].map(|topic| topic.trim().to_owned());
        let is_name = |topic: &str| {
            !topic.is_empty() && topic.chars().all(|letter| letter.is_ascii_alphanumeric() || "._-".contains(letter))
        };
        if let Some(topic) = [&input, &output].into_iter().find(|topic| !is_name(topic)) {
            return Err(format!("{topic:?} is not a topic name; {EXAMPLE}"));
        }
        if input == output {
            return Err("the input and the output must be different topics".into());
        }
        let mut words = rest.split_whitespace();
        let guarantee = match words.next().unwrap_or_default() {
            "exactly-once" => Guarantee::ExactlyOnce,
            "at-least-once" => Guarantee::AtLeastOnce,
            other => return Err(format!("unknown guarantee {other:?}; {EXAMPLE}")),
        };
        let matching = match words.collect::<Vec<_>>()[..] {
            [] | ["by", "key"] => Matching::Key,
            ["by", "header", name] => Matching::Header(name.into()),
            ["by", "field", name] => Matching::Field(name.into()),
            ref other => return Err(format!("unexpected {:?}; {EXAMPLE}", other.join(" "))),
        };
        Ok(Expectation { input, output, guarantee, matching })
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let guarantee = if self.guarantee == Guarantee::ExactlyOnce { "exactly-once" } else { "at-least-once" };
        write!(f, "{} -> {}: {guarantee}", self.input, self.output)?;
        if self.matching == Matching::Key { Ok(()) } else { write!(f, " by {}", self.matching) }
    }
}

impl fmt::Display for Matching {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Matching::Key => f.write_str("key"),
            Matching::Header(name) => write!(f, "header {name}"),
            Matching::Field(name) => write!(f, "field {name}"),
        }
    }
}

impl TryFrom<String> for Expectation {
    type Error = String;

    fn try_from(text: String) -> Result<Expectation, String> {
        text.parse()
    }
}

impl From<Expectation> for String {
    fn from(expectation: Expectation) -> String {
        expectation.to_string()
    }
}
