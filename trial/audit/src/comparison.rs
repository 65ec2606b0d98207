//! Compares an output topic with that of a run without faults: `totals: last-value ignoring updated_at`.
//!
//! Only keys and values count. Headers and timestamps differ between any two runs.

use std::fmt;
use std::str::FromStr;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use model::sorted::{SortedMap, SortedSet};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::expectation::topic_name;
use crate::logs::{Logs, Records};
use crate::names::{counted, shown};
use crate::traffic::Traffic;

const EXAMPLE: &str = "write a topic, optionally followed by ': same-records' or ': last-value', and by 'ignoring \
                       FIELD, FIELD'";
/// Stands for every topic that the application writes.
const ALL: &str = "*";
/// The topics in which Kafka Streams keeps its own state. Their contents depend on the timing of commits.
const INTERNAL_SUFFIXES: [&str; 4] =
    ["-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
/// The same for Quix Streams.
const INTERNAL_PREFIXES: [&str; 2] = ["changelog__", "repartition__"];

/// Compares output with that of a run without faults: `totals: last-value`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Comparison {
    /// None: every output topic.
    topic: Option<String>,
    /// None: by the records of the run without faults.
    mode: Option<Mode>,
    /// Fields of JSON values. Dots separate the names of nested objects.
    ignored: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Mode {
    /// The same records, equally often, in any order.
    SameRecords,
    /// The same last value for each key. A tombstone equals no record.
    LastValue,
}

/// A key and a value, as text.
type Entry = (Option<String>, Option<String>);

/// What one topic held after the run without faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Baseline {
    pub(crate) topic: String,
    mode: Mode,
    ignored: Vec<String>,
    entries: Vec<Entry>,
}

impl Comparison {
    pub(crate) fn topic(&self) -> Option<&str> {
        self.topic.as_deref()
    }

    pub(crate) fn covers(&self, topic: &str) -> bool {
        let is_internal = INTERNAL_SUFFIXES.iter().any(|suffix| topic.ends_with(suffix))
            || INTERNAL_PREFIXES.iter().any(|prefix| topic.starts_with(prefix));
        self.topic().map_or(!is_internal, |own| own == topic)
    }
}

impl Baseline {
    /// A comparison that names a topic comes before one of all topics.
    pub(crate) fn of_all(comparisons: &[Comparison], traffic: &Traffic, logs: &Logs) -> Result<Vec<Baseline>, String> {
        let written: SortedSet<&str> = traffic.written().into_iter().map(|partition| &*partition.topic).collect();
        if let Some(topic) = comparisons.iter().filter_map(Comparison::topic).find(|topic| !written.contains(topic)) {
            return Err(format!("the application wrote nothing to {topic} in the run without faults"));
        }
        let baselines = written.into_iter().filter_map(|topic| {
            let comparison =
                comparisons.iter().filter(|one| one.covers(topic)).max_by_key(|one| one.topic.is_some())?;
            let records = logs.committed_records(traffic, topic);
            let keys: SortedSet<_> = records.values().map(|one| &one.record.key).collect();
            let is_table = logs.of_topic(topic).any(|(_, log)| log.is_compacted)
                || keys.len() < records.len() && !keys.contains(&None);
            let mode = comparison.mode.unwrap_or(if is_table { Mode::LastValue } else { Mode::SameRecords });
            let empty =
                Baseline { topic: topic.into(), mode, ignored: comparison.ignored.clone(), entries: Vec::new() };
            Some(Baseline { entries: empty.entries(&records), ..empty })
        });
        let baselines: Vec<Baseline> = baselines.collect();
        match baselines.iter().all(|baseline| baseline.entries.is_empty()) {
            true => Err("the application left no output to compare in the run without faults; if its topic does \
                         not exist, name it: --compare TOPIC"
                .into()),
            false => Ok(baselines),
        }
    }

    /// Says what is compared, such as "the last value of 10 keys of totals".
    pub(crate) fn subject(&self) -> String {
        match self.mode {
            Mode::SameRecords => format!("{} of {}", counted(self.entries.len(), "record"), self.topic),
            Mode::LastValue => format!("the last value of {} of {}", counted(self.entries.len(), "key"), self.topic),
        }
    }

    /// A sentence for each key or record that differs.
    pub(crate) fn differences(&self, records: &Records<'_>) -> Vec<String> {
        let entries = self.entries(records);
        let show = |text: &Option<String>| text.as_ref().map_or("null".into(), |text| shown(text.as_bytes()));
        let sides =
            || (0..).zip([&entries, &self.entries]).flat_map(|(side, all)| all.iter().map(move |one| (side, one)));
        if self.mode == Mode::LastValue {
            let mut values: SortedMap<_, [&Option<String>; 2]> = SortedMap::new();
            sides().for_each(|(side, (key, value))| values.entry(key).or_insert([&None; 2])[side] = value);
            let different = values.into_iter().filter(|(_, [now, then])| now != then);
            return different
                .map(|(key, [now, then])| format!("key {}: {}; without faults {}", show(key), show(now), show(then)))
                .collect();
        }
        let mut counts: SortedMap<&Entry, [usize; 2]> = SortedMap::new();
        sides().for_each(|(side, entry)| counts.entry(entry).or_default()[side] += 1);
        let describe = |((key, value), [now, then]): (&Entry, [usize; 2])| {
            format!("key {} with value {}: {}; without faults {then}", show(key), show(value), counted(now, "record"))
        };
        counts.into_iter().filter(|(_, [now, then])| now != then).map(describe).collect()
    }

    fn entries(&self, records: &Records<'_>) -> Vec<Entry> {
        let entries = records.values().map(|one| {
            (one.record.key.as_ref().map(as_text), one.record.value.as_ref().map(|value| self.normalized(value)))
        });
        match self.mode {
            Mode::SameRecords => entries.collect(),
            Mode::LastValue => {
                entries.collect::<SortedMap<_, _>>().into_iter().filter(|(_, value)| value.is_some()).collect()
            }
        }
    }

    /// JSON objects get their fields sorted, and lose the ignored ones.
    fn normalized(&self, value: &Bytes) -> String {
        let Ok(mut json @ (Value::Object(_) | Value::Array(_))) = serde_json::from_slice(value) else {
            return as_text(value);
        };
        self.ignored.iter().for_each(|path| remove(&mut json, path));
        json.sort_all_objects();
        json.to_string()
    }
}

/// In an array, removes the field from each element.
fn remove(json: &mut Value, path: &str) {
    match (json, path.split_once('.')) {
        (Value::Array(elements), _) => elements.iter_mut().for_each(|element| remove(element, path)),
        (Value::Object(fields), None) => _ = fields.remove(path),
        (Value::Object(fields), Some((name, rest))) => {
            fields.get_mut(name).into_iter().for_each(|inner| remove(inner, rest))
        }
        _ => {}
    }
}

fn as_text(bytes: &Bytes) -> String {
    match str::from_utf8(bytes) {
        Ok(text) if !text.contains(|letter: char| letter.is_control() && !letter.is_whitespace()) => text.into(),
        _ => format!("base64:{}", BASE64_STANDARD.encode(bytes)),
    }
}

impl FromStr for Comparison {
    type Err = String;

    fn from_str(text: &str) -> Result<Comparison, String> {
        let words: Vec<&str> = text.split([' ', ',', ':']).filter(|word| !word.is_empty()).collect();
        let (topic, rest) = match words.split_first() {
            Some((&ALL, rest)) => (None, rest),
            Some((topic, rest)) => (Some(topic_name(topic).map_err(|error| format!("{error}; {EXAMPLE}"))?), rest),
            None => return Err(EXAMPLE.into()),
        };
        let (mode, rest) = match rest {
            ["same-records", rest @ ..] => (Some(Mode::SameRecords), rest),
            ["last-value", rest @ ..] => (Some(Mode::LastValue), rest),
            _ => (None, rest),
        };
        let ignored = match rest {
            [] => Vec::new(),
            ["ignoring", fields @ ..] if !fields.is_empty() => fields.iter().map(|field| (*field).into()).collect(),
            _ => return Err(format!("unexpected {:?}; {EXAMPLE}", rest.join(" "))),
        };
        Ok(Comparison { topic, mode, ignored })
    }
}

impl fmt::Display for Comparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.topic().unwrap_or(ALL))?;
        match self.mode {
            Some(Mode::SameRecords) => f.write_str(": same-records")?,
            Some(Mode::LastValue) => f.write_str(": last-value")?,
            None => {}
        }
        if self.ignored.is_empty() { Ok(()) } else { write!(f, " ignoring {}", self.ignored.join(", ")) }
    }
}

stored_as_text!(Comparison);
