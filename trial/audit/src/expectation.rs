//! A pipeline that the user declares: `orders -> invoices | rejected: exactly-once by field order.id`.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use bytes::Bytes;
use protocol::records::Record;
use serde::{Deserialize, Serialize};

const EXAMPLE: &str = "write 'orders -> invoices: exactly-once' or 'at-least-once', optionally followed by \
                       'times 0..1', by 'by header NAME', 'by field NAME' or 'by value', and by 'in order'";

/// A pipeline with one output record for each input record, in one topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Expectation {
    /// The topic that the application reads.
    pub input: String,
    /// The topic that the application writes.
    pub output: String,
    /// Whether duplicates are allowed.
    pub guarantee: Guarantee,
    /// How an output is paired with its input.
    pub matching: Matching,
}

/// Any pipeline: it may also have several output topics, and another number of outputs than one for each input.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Pipeline {
    pub(crate) input: String,
    /// An output may be in any of these.
    pub(crate) outputs: Vec<String>,
    pub(crate) guarantee: Guarantee,
    /// How many outputs each input has.
    pub(crate) times: RangeInclusive<usize>,
    pub(crate) input_id: Id,
    pub(crate) output_id: Id,
    /// Inputs with the same key must have their outputs in the same order.
    pub(crate) is_ordered: bool,
}

/// The delivery semantics expected of a pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// No output may be missing; duplicates are allowed.
    AtLeastOnce,
    /// No output may be missing or duplicated.
    ExactlyOnce,
}

/// What an output record has in common with its input record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Matching {
    /// The record key.
    Key,
    /// The value of the header with this name.
    Header(String),
    /// A field of a JSON value. Dots separate the names of nested objects.
    Field(String),
}

/// The part of a record that identifies it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Id {
    Part(Matching),
    Value,
}

impl Id {
    /// None if the record has no such part. A JSON string is taken without its quotes.
    pub(crate) fn of(&self, record: &Record) -> Option<Bytes> {
        match self {
            Id::Value => record.value.clone(),
            Id::Part(Matching::Key) => record.key.clone(),
            Id::Part(Matching::Header(name)) => {
                record.headers.iter().rfind(|header| header.key == *name)?.value.clone()
            }
            Id::Part(Matching::Field(path)) => {
                let value = crate::exact_json::parse(record.value.as_ref()?)?;
                let field = path.split('.').try_fold(&value, |object, name| object.get(name))?;
                Some(field.as_str().map_or_else(|| field.to_string(), str::to_owned).into())
            }
        }
    }

    /// Also returns the words after it.
    fn parse<'a>(words: &'a [&'a str]) -> Option<(Id, &'a [&'a str])> {
        Some(match words {
            ["key", rest @ ..] => (Id::Part(Matching::Key), rest),
            ["value", rest @ ..] => (Id::Value, rest),
            ["header", name, rest @ ..] => (Id::Part(Matching::Header((*name).into())), rest),
            ["field", name, rest @ ..] => (Id::Part(Matching::Field((*name).into())), rest),
            _ => return None,
        })
    }
}

impl Pipeline {
    /// The input topic, and then the output topics.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.input).chain(&self.outputs).map(String::as_str)
    }

    /// Whether it demands the order within a key.
    pub fn is_ordered(&self) -> bool {
        self.is_ordered
    }

    /// Whether it finds the id of an output in a header.
    pub fn needs_output_header(&self) -> bool {
        matches!(self.output_id, Id::Part(Matching::Header(_)))
    }

    pub(crate) fn writes(&self, topic: &str) -> bool {
        self.outputs.iter().any(|output| output == topic)
    }
}

/// # Errors
/// If Kafka allows no topic of this name.
pub fn topic_name(text: &str) -> Result<String, String> {
    let name = text.trim();
    let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    match (1..=249).contains(&name.len()) && name.chars().all(is_legal) && !matches!(name, "." | "..") {
        true => Ok(name.into()),
        false => Err(format!("{name:?} is not a topic name")),
    }
}

/// `3`, `0..1` or `1..`.
fn times(text: &str) -> Option<RangeInclusive<usize>> {
    let (min, max) = text.split_once("..").unwrap_or((text, text));
    let (min, max) = (min.parse().ok()?, if max.is_empty() { usize::MAX } else { max.parse().ok()? });
    (min <= max && 0 < max).then_some(min..=max)
}

impl FromStr for Pipeline {
    type Err = String;

    fn from_str(text: &str) -> Result<Pipeline, String> {
        let (topics, rest) = text.split_once(':').ok_or_else(|| format!("the guarantee is missing; {EXAMPLE}"))?;
        let (input, outputs) = topics.split_once("->").ok_or_else(|| format!("the arrow is missing; {EXAMPLE}"))?;
        let names = std::iter::once(input).chain(outputs.split('|')).map(topic_name);
        let mut outputs = names.collect::<Result<Vec<_>, _>>().map_err(|error| {
            format!("{error}; separate alternative outputs with '|', and declare one pipeline for each other output")
        })?;
        if (1..outputs.len()).any(|index| outputs[..index].contains(&outputs[index])) {
            return Err("the input and the outputs must be different topics".into());
        }
        let input = outputs.remove(0);
        let words: Vec<&str> = rest.split_whitespace().collect();
        let ordered = words.strip_suffix(&["in", "order"]);
        let (words, is_ordered) = (ordered.unwrap_or(&words), ordered.is_some());
        let (guarantee, rest) = match words.split_first().unwrap_or((&"", &[])) {
            (&"exactly-once", rest) => (Guarantee::ExactlyOnce, rest),
            (&"at-least-once", rest) => (Guarantee::AtLeastOnce, rest),
            (other, _) => return Err(format!("unknown guarantee {other:?}; {EXAMPLE}")),
        };
        let (times, rest) = match rest {
            ["times", text, rest @ ..] => (
                times(text).ok_or_else(|| format!("{text:?} is not a number of outputs such as 3, 0..1 or 1.."))?,
                rest,
            ),
            _ => (1..=1, rest),
        };
        let unexpected = || format!("unexpected {:?}; {EXAMPLE}", rest.join(" "));
        let (input_id, after) = match rest {
            [] => (Id::Part(Matching::Key), rest),
            ["by", id @ ..] => Id::parse(id).ok_or_else(unexpected)?,
            _ => return Err(unexpected()),
        };
        let output_id = match after {
            [] => input_id.clone(),
            ["as", id @ ..] => Id::parse(id).filter(|(_, rest)| rest.is_empty()).ok_or_else(unexpected)?.0,
            _ => return Err(unexpected()),
        };
        Ok(Pipeline { input, outputs, guarantee, times, input_id, output_id, is_ordered })
    }
}

impl FromStr for Expectation {
    type Err = String;

    fn from_str(text: &str) -> Result<Expectation, String> {
        let Pipeline { input, outputs, guarantee, times, input_id, output_id, is_ordered } = text.parse()?;
        match (&outputs[..], times == (1..=1) && input_id == output_id && !is_ordered, input_id) {
            ([output], true, Id::Part(matching)) => {
                Ok(Expectation { input, output: output.clone(), guarantee, matching })
            }
            _ => Err("several outputs, 'times', 'as', 'by value' and 'in order' need a Pipeline".into()),
        }
    }
}

impl From<Expectation> for Pipeline {
    fn from(Expectation { input, output, guarantee, matching }: Expectation) -> Pipeline {
        let (input_id, output_id) = (Id::Part(matching.clone()), Id::Part(matching));
        Pipeline { input, outputs: vec![output], guarantee, times: 1..=1, input_id, output_id, is_ordered: false }
    }
}

impl fmt::Display for Pipeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let guarantee = if self.guarantee == Guarantee::ExactlyOnce { "exactly-once" } else { "at-least-once" };
        write!(f, "{} -> {}: {guarantee}", self.input, self.outputs.join(" | "))?;
        match (*self.times.start(), *self.times.end()) {
            (1, 1) => {}
            (min, usize::MAX) => write!(f, " times {min}..")?,
            (min, max) if min == max => write!(f, " times {min}")?,
            (min, max) => write!(f, " times {min}..{max}")?,
        }
        match (&self.input_id, &self.output_id) {
            (Id::Part(Matching::Key), Id::Part(Matching::Key)) => Ok(()),
            (input, output) if input == output => write!(f, " by {input}"),
            (input, output) => write!(f, " by {input} as {output}"),
        }?;
        f.write_str(if self.is_ordered { " in order" } else { "" })
    }
}

impl fmt::Display for Expectation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Pipeline::from(self.clone()).fmt(f)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Id::Part(matching) => matching.fmt(f),
            Id::Value => f.write_str("value"),
        }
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

stored_as_text!(Expectation, Pipeline);
