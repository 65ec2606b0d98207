//! Compares an output topic with that of a run without faults: `totals: last-value ignoring updated_at`.
//!
//! Only keys and values count. Headers and timestamps differ between any two runs.

use std::fmt;
use std::str::FromStr;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use model::sorted::{SortedMap, SortedSet};
use model::text::counted;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::checks::Checks;
use crate::decoding::Part;
use crate::expectation::topic_name;
use crate::logs::{Logs, Records};
use crate::names::shown;
use crate::state_topics::has_state_name;
use crate::traffic::Traffic;

const EXAMPLE: &str = "write a topic, optionally followed by ': same-records', ': at-least-once' or ': last-value', \
                       and by 'ignoring FIELD, FIELD'";
/// Stands for every topic that the application writes.
const ALL: &str = "*";
/// Ends the sentence about a comparison that needs a mode.
const WHICH: &str = "say which comparison is meant: ': last-value' if later values replace earlier ones, and otherwise \
                     ': at-least-once' or ': same-records'";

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
    /// The same records, each at least as often.
    AtLeastOnce,
    /// Keys repeat, so the topic may hold events or the updates of a table. The last values must be the same either
    /// way, and only the user knows whether an earlier record may be missing.
    Undecided,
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
    /// No comparison names the topic.
    #[serde(default)]
    is_implied: bool,
    /// Those of `ignored` that some value has.
    #[serde(skip)]
    found: Vec<String>,
    /// Some record has no key.
    #[serde(skip)]
    is_keyless: bool,
}

impl Comparison {
    /// None if it is for every output topic.
    pub fn topic(&self) -> Option<&str> {
        self.topic.as_deref()
    }

    /// Only a run shows which topics are internal, so this is a guess for a comparison without a topic.
    pub(crate) fn covers(&self, topic: &str) -> bool {
        self.topic().map_or(!has_state_name(topic), |own| own == topic)
    }

    /// Whether a sentence of [`Audit::missed`](crate::Audit::missed) asks for the mode of a comparison.
    pub fn is_question(sentence: &str) -> bool {
        sentence.ends_with(WHICH)
    }

    /// Says so if a part of it has no effect on these baselines, or if it could not show a loss in one.
    pub(crate) fn unfit(&self, baselines: &[Baseline]) -> Option<String> {
        let is_own = |one: &&Baseline| self.topic().map_or(one.is_implied, |topic| topic == one.topic);
        let own: Vec<&Baseline> = baselines.iter().filter(is_own).filter(|one| one.ignored == self.ignored).collect();
        let is_absent = |field: &&String| !own.is_empty() && own.iter().all(|one| !one.found.contains(field));
        if let Some(field) = self.ignored.iter().find(is_absent) {
            return Some(format!(
                "'{self}' ignores {field}, but no value has that field in the run without faults; correct its name, \
                 with dots for nested objects, or leave it out"
            ));
        }
        own.into_iter().find_map(|Baseline { topic, mode, entries, is_keyless, .. }| {
            let (records, different) = (entries.len(), entries.iter().collect::<SortedSet<_>>().len());
            match mode {
                Mode::LastValue if *is_keyless => Some(format!(
                    "{topic} has records without a key, of which last-value would compare only one; use same-records \
                     or at-least-once"
                )),
                Mode::AtLeastOnce if 0 < records && different * 2 <= records => Some(format!(
                    "the {records} records of {topic} have only {different} different contents, so a duplicate can \
                     hide a loss; feed records with ids, ignore fewer fields, or use same-records"
                )),
                _ => None,
            }
        })
    }
}

/// A note for each topic that the application has written, and that a comparison of all topics has passed over.
pub(crate) fn left_out(checks: &Checks, traffic: &Traffic) -> Vec<String> {
    let has_all = checks.comparisons.iter().any(|one| one.topic.is_none());
    let is_compared = |topic: &str| checks.baselines.iter().any(|one| one.topic == topic && one.is_output(traffic));
    let topics = traffic.positions.own_topics.keys().filter(|topic| has_all && !is_compared(topic));
    let note = |topic: &str| {
        let why = match traffic.is_internal(topic) {
            true => "the application keeps its state or its own work there; name it in --compare if it is a result",
            false => "it was no output of the run without faults",
        };
        format!("{} was not compared, because {why}", shown(topic.as_bytes()))
    };
    topics.map(|topic| note(topic)).collect()
}

impl Baseline {
    /// A comparison that names a topic comes before one of all topics.
    pub(crate) fn of_all(comparisons: &[Comparison], traffic: &Traffic, logs: &Logs) -> Result<Vec<Baseline>, String> {
        let mut written: SortedSet<&str> = traffic.written().into_iter().map(|partition| &*partition.topic).collect();
        if let Some(doubt) = traffic.external.sinks().find_map(|(_, sink)| sink.doubt.clone()) {
            return Err(doubt);
        }
        written.extend(traffic.external.sinks().filter(|(_, sink)| !sink.records().is_empty()).map(|(name, _)| name));
        if let Some(topic) = comparisons.iter().filter_map(Comparison::topic).find(|topic| !written.contains(topic)) {
            return Err(format!("the application wrote nothing to {topic} in the run without faults"));
        }
        let baselines = written.into_iter().filter_map(|topic| {
            let applies =
                |one: &&Comparison| one.topic().map_or_else(|| !traffic.is_internal(topic), |own| own == topic);
            let comparison = comparisons.iter().filter(applies).max_by_key(|one| one.topic.is_some())?;
            let records = logs.committed_records(traffic, topic);
            let keys: SortedSet<_> = records.values().map(|one| &one.record.key).collect();
            let is_keyless = keys.contains(&None);
            let mode = comparison.mode.unwrap_or(if logs.of_topic(topic).any(|(_, log)| log.is_compacted) {
                Mode::LastValue
            } else if keys.len() < records.len() && !is_keyless {
                Mode::Undecided
            } else {
                Mode::SameRecords
            });
            let mut empty = Baseline {
                topic: topic.into(),
                mode,
                ignored: comparison.ignored.clone(),
                entries: Vec::new(),
                is_implied: comparison.topic.is_none(),
                found: Vec::new(),
                is_keyless,
            };
            empty.found = empty.ignored.iter().filter(|path| has_field(&records, path)).cloned().collect();
            Some(Baseline { entries: empty.entries(&records), ..empty })
        });
        let baselines: Vec<Baseline> = baselines.collect();
        match baselines.iter().all(|baseline| baseline.entries.is_empty()) {
            true => Err("the application left no output to compare in the run without faults; if its topic does \
                         not exist, or the application reads it too, name it: --compare TOPIC"
                .into()),
            false => Ok(baselines),
        }
    }

    /// Says what is compared, such as "the last value of 10 keys of totals".
    pub(crate) fn subject(&self) -> String {
        match self.mode {
            Mode::SameRecords | Mode::AtLeastOnce | Mode::Undecided => {
                format!("{} of {}", counted(self.entries.len(), "record"), self.topic)
            }
            Mode::LastValue => format!("the last value of {} of {}", counted(self.entries.len(), "key"), self.topic),
        }
    }

    /// False if this run shows the topic to be state, which an application may read only after a restart.
    pub(crate) fn is_output(&self, traffic: &Traffic) -> bool {
        !(self.is_implied && traffic.is_internal(&self.topic))
    }

    /// A sentence for each key or record that differs.
    pub(crate) fn differences(&self, records: &Records<'_>) -> Vec<String> {
        let entries = self.entries(records);
        match self.mode {
            Mode::LastValue | Mode::Undecided => self.different_values(&entries),
            Mode::SameRecords => self.different_counts(&entries, |now, then| now != then),
            Mode::AtLeastOnce => self.different_counts(&entries, |now, then| now < then || then == 0),
        }
    }

    /// Says so if the comparison allows duplicates of records that are equal.
    pub(crate) fn ambiguity(&self) -> Option<String> {
        let equal = self.entries.len() - self.entries.iter().collect::<SortedSet<_>>().len();
        (self.mode == Mode::AtLeastOnce && 0 < equal).then(|| {
            format!("{} has {} equal to another, so a duplicate can hide a loss", self.topic, counted(equal, "record"))
        })
    }

    /// Asks for a mode if records are missing that may have been only intermediate values.
    pub(crate) fn question(&self, records: &Records<'_>) -> Option<String> {
        let entries = (self.mode == Mode::Undecided).then(|| self.entries(records))?;
        // Among equal records, a duplicate can hide a loss.
        let missing = self.different_counts(&entries, |now, then| now < then || 1 < then && then < now);
        let first = missing.first().filter(|_| self.different_values(&entries).is_empty())?;
        Some(format!(
            "{} was not checked: each key has its last value, but it may lack {} of the run without faults \
             ({first}); {WHICH}",
            self.topic,
            counted(missing.len(), "earlier record")
        ))
    }

    fn different_values(&self, entries: &[Entry]) -> Vec<String> {
        let mut values: SortedMap<_, [&Option<String>; 2]> = SortedMap::new();
        self.sides(entries).for_each(|(side, (key, value))| values.entry(key).or_insert([&None; 2])[side] = value);
        let different = values.into_iter().filter(|(_, [now, then])| now != then);
        different
            .map(|(key, [now, then])| format!("key {}: {}; without faults {}", show(key), show(now), show(then)))
            .collect()
    }

    fn different_counts(&self, entries: &[Entry], differ: fn(usize, usize) -> bool) -> Vec<String> {
        let mut counts: SortedMap<&Entry, [usize; 2]> = SortedMap::new();
        self.sides(entries).for_each(|(side, entry)| counts.entry(entry).or_default()[side] += 1);
        let different: Vec<_> = counts.into_iter().filter(|(_, [now, then])| differ(*now, *then)).collect();
        let describe = |((key, value), [now, then]): &(&Entry, [usize; 2])| {
            format!("key {} with value {}: {}; without faults {then}", show(key), show(value), counted(*now, "record"))
        };
        // A record whose value has changed is one difference.
        let of_key = |all: &[(&Entry, [usize; 2])]| match all {
            [((key @ Some(_), now), [1, 0]), ((_, then), [0, 1])]
            | [((key @ Some(_), then), [0, 1]), ((_, now), [1, 0])] => {
                vec![format!("key {}: {}; without faults {}", show(key), show(now), show(then))]
            }
            _ => all.iter().map(describe).collect(),
        };
        different.chunk_by(|((one, _), _), ((other, _), _)| one == other).flat_map(of_key).collect()
    }

    /// These entries with 0, and then its own with 1.
    fn sides<'a>(&'a self, entries: &'a [Entry]) -> impl Iterator<Item = (usize, &'a Entry)> {
        entries.iter().map(|one| (0, one)).chain(self.entries.iter().map(|one| (1, one)))
    }

    fn entries(&self, records: &Records<'_>) -> Vec<Entry> {
        let entries = records.values().map(|one| {
            // Two types of events can have the same fields.
            let of = one.decoded(Part::Value).and_then(Result::ok).filter(|name| !name.is_empty());
            let typed = |text: String| of.map(|name| format!("{name} {text}")).unwrap_or(text);
            (one.record.key.as_ref().map(as_text), one.record.value.as_ref().map(|value| typed(self.normalized(value))))
        });
        match self.mode {
            Mode::SameRecords | Mode::AtLeastOnce | Mode::Undecided => entries.collect(),
            Mode::LastValue => {
                entries.collect::<SortedMap<_, _>>().into_iter().filter(|(_, value)| value.is_some()).collect()
            }
        }
    }

    /// JSON objects get their fields sorted, and lose the ignored ones.
    fn normalized(&self, value: &Bytes) -> String {
        let Some(mut json @ (Value::Object(_) | Value::Array(_))) = crate::exact_json::parse(value) else {
            return as_text(value);
        };
        self.ignored.iter().for_each(|path| _ = remove(&mut json, path));
        json.sort_all_objects();
        json.to_string()
    }
}

fn has_field(records: &Records<'_>, path: &str) -> bool {
    let mut values = records.values().filter_map(|one| one.record.value.as_ref());
    values.any(|value| serde_json::from_slice(value).is_ok_and(|mut json| remove(&mut json, path)))
}

/// In an array, removes the field from each element. False if there is none.
fn remove(json: &mut Value, path: &str) -> bool {
    match (json, path.split_once('.')) {
        (Value::Array(elements), _) => 0 < elements.iter_mut().map(|one| usize::from(remove(one, path))).sum::<usize>(),
        (Value::Object(fields), None) => fields.remove(path).is_some(),
        (Value::Object(fields), Some((name, rest))) => fields.get_mut(name).is_some_and(|inner| remove(inner, rest)),
        _ => false,
    }
}

fn show(text: &Option<String>) -> String {
    text.as_ref().map_or("null".into(), |text| shown(text.as_bytes()))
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
            ["at-least-once", rest @ ..] => (Some(Mode::AtLeastOnce), rest),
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
            Some(Mode::AtLeastOnce) => f.write_str(": at-least-once")?,
            Some(Mode::Undecided) | None => {}
        }
        if self.ignored.is_empty() { Ok(()) } else { write!(f, " ignoring {}", self.ignored.join(", ")) }
    }
}

stored_as_text!(Comparison);
