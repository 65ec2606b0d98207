//! Reads the output of `kafka-topics --describe`, of any version, also with spaces for its tabs.
//!
//! ```text
//! Topic: orders  TopicId: …  PartitionCount: 2  ReplicationFactor: 3  Configs: min.insync.replicas=2
//!     Topic: orders  Partition: 0  Leader: 1  Replicas: 1,2,3  Isr: 1,2,3  Elr:  LastKnownElr:
//! ```
//! Other lines, such as prompts and warnings, are skipped. The partition counts show whether anything is missing.

use model::sorted::{SortedMap, SortedSet};

use super::{ImportError, Input, Line, some_of};
use crate::check::{BROKERS_MAX, is_topic_name};
use crate::cluster::ConfigValue;
use crate::nested::ConfigTable;
use crate::settings::{check_topic_setting, topic_settings};

/// Those that decide what a failure costs.
pub(super) const SETTINGS: [&str; 8] = [
    "min.insync.replicas",
    "unclean.leader.election.enable",
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "segment.ms",
    "flush.messages",
    "flush.ms",
];

const SAVE_IT: &str =
    "save the whole output, without wrapped lines: kafka-topics --bootstrap-server … --describe > topics.txt";

pub(super) type Topics<'a> = SortedMap<String, Described<'a>>;

pub(super) struct Described<'a> {
    line: Line<'a>,
    count: u32,
    pub(super) settings: ConfigTable,
    /// The replicas of each partition.
    pub(super) partitions: SortedMap<u32, Vec<u32>>,
    pub(super) under_replicated: usize,
}

impl<'a> Described<'a> {
    pub(super) fn new(line: Line<'a>, count: u32, partitions: SortedMap<u32, Vec<u32>>) -> Described<'a> {
        Described { line, count, settings: ConfigTable::new(), partitions, under_replicated: 0 }
    }
}

pub(super) fn is_in(text: &str) -> bool {
    text.lines()
        .any(|line| !line.trim_start().starts_with('#') && line.contains("Topic:") && line.contains("Partition"))
}

pub(super) fn read<'a>(file: &'a str, text: &str, input: &mut Input<'a>) -> Result<(), ImportError> {
    let Input { topics, notes, .. } = input;
    let (mut checked, mut follows_header) = (SortedSet::new(), false);
    for (number, text) in (1..).zip(text.lines()).filter(|(_, text)| !text.trim().is_empty()) {
        let line = Line(file, number);
        let Some(name) = field(text, "Topic:").filter(|_| text.contains("Partition")) else {
            if follows_header {
                return Err(line.error("a partition must follow the line of its topic", SAVE_IT));
            }
            continue;
        };
        if !is_topic_name(name) {
            return Err(line.error("the topic's name is not valid", SAVE_IT));
        }
        let number = |label| field(text, label)?.parse::<u32>().ok();
        follows_header = text.contains("PartitionCount:");
        if let Some(count) = number("PartitionCount:").filter(|count| 0 < *count) {
            let settings = settings(line, text, &mut checked)?;
            let new = Described { settings, ..Described::new(line, count, SortedMap::new()) };
            if let Some(Described { line: Line(file, first), .. }) = topics.insert(name.into(), new) {
                return Err(line.error(format!("topic {name} is also at {file}:{first}"), "describe each topic once"));
            }
            continue;
        }
        let (Some(index), Some(mut replicas), true) =
            (number("Partition:"), brokers(text, "Replicas:"), text.contains("Isr:"))
        else {
            return Err(line.error("the line lacks a valid Partition, Replicas or Isr", SAVE_IT));
        };
        let Some(topic) = topics.get_mut(name) else {
            return Err(line.error(format!("topic {name} has no line with its PartitionCount"), SAVE_IT));
        };
        // A partition that is being reassigned counts as it will be.
        let removed = brokers(text, "Removing Replicas:").unwrap_or_default();
        replicas.retain(|broker| !removed.contains(broker));
        let distinct = replicas.iter().collect::<SortedSet<_>>().len();
        if distinct != replicas.len() || !(1..=BROKERS_MAX as usize).contains(&distinct) {
            return Err(line.error(format!("a partition needs 1 to {BROKERS_MAX} different replicas"), SAVE_IT));
        }
        topic.under_replicated += usize::from(brokers(text, "Isr:").unwrap_or_default().len() < distinct);
        if topic.count <= index || topic.partitions.insert(index, replicas).is_some() {
            return Err(line.error(format!("partition {index} of {name} is repeated, or beyond its count"), SAVE_IT));
        }
    }
    let known = topic_settings().map(|(name, _)| name).chain(["remote.storage.enable"]);
    let unused = known.filter(|name| checked.contains(&((*name).into(), String::new())));
    let unused = some_of(unused.collect::<SortedSet<_>>(), usize::MAX);
    notes.extend((!unused.is_empty()).then(|| format!("Not used from {file}: {unused}.")));
    Ok(())
}

pub(super) fn check_complete(topics: &Topics<'_>) -> Result<(), ImportError> {
    let cut = topics.iter().find(|(_, topic)| topic.partitions.len() != topic.count as usize);
    cut.map_or(Ok(()), |(name, Described { line, count, partitions, .. })| {
        Err(line.error(format!("topic {name} has {count} partitions, but {} are listed", partitions.len()), SAVE_IT))
    })
}

/// The word after the first `label`.
fn field<'a>(line: &'a str, label: &str) -> Option<&'a str> {
    line.split_once(label)?.1.split_whitespace().next()
}

fn brokers(line: &str, label: &str) -> Option<Vec<u32>> {
    // More would be refused anyway.
    field(line, label)?.split(',').take(4 * BROKERS_MAX as usize).map(|id| id.parse().ok()).collect()
}

/// `checked` has the pairs that are known to be valid, because most topics repeat them, and the unused names.
fn settings(line: Line<'_>, text: &str, checked: &mut SortedSet<(String, String)>) -> Result<ConfigTable, ImportError> {
    let list = text.split_once("Configs:").map_or("", |(_, list)| list);
    let mut pairs: Vec<(&str, String)> = Vec::new();
    for part in list.split(',').filter_map(|part| part.split_whitespace().next()) {
        match (part.split_once('='), pairs.last_mut()) {
            (Some((name, value)), _) => pairs.push((name, value.into())),
            // A value that is a list, such as `compact,delete`.
            (None, Some((_, value))) => value.extend([",", part]),
            (None, None) => {}
        }
    }
    let mut settings = ConfigTable::new();
    for (name, text) in pairs {
        if !SETTINGS.contains(&name) {
            checked.insert((name.into(), String::new()));
            continue;
        }
        let value = ConfigValue::of_text(&text);
        if checked.insert((name.into(), text)) && check_topic_setting(name, &value).is_err() {
            return Err(line.error(format!("the value of {name} is not valid"), SAVE_IT));
        }
        settings.insert(name.into(), value);
    }
    Ok(settings)
}
