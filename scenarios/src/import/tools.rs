//! Reads the output of `kafka-configs --describe`, `kafka-consumer-groups --describe`, `kcat -L` and rpk.
//!
//! Each line is a heading, which says what the next lines are about, or a line below one. Others, such as prompts and
//! warnings, are skipped.

use super::properties::{self, Entries, is_name};
use super::{ImportError, Input, Line, partial};

/// What the last heading has announced.
#[derive(Default)]
enum Below<'t> {
    #[default]
    Nothing,
    SettingsOfBrokers,
    SettingsOfTopic,
    /// The names of its columns.
    Table(Vec<&'t str>),
}

#[derive(Default)]
struct Reader<'a, 't> {
    below: Below<'t>,
    /// The topic and the group that were named last.
    topic: Option<&'t str>,
    group: Option<&'t str>,
    /// Of each broker: whether they are all of its settings, and those.
    brokers: Vec<(bool, Entries<'a>)>,
}

pub(super) fn is_in(text: &str) -> bool {
    text.lines().map(|line| line.split_whitespace().take(4).collect::<Vec<_>>()).any(|words| {
        is_table(&words)
            || matches!(words[..], ["All" | "Dynamic" | "Default", "configs", "for", _] | ["Metadata", "for", _, _])
            || matches!(words[..], ["PARTITIONS" | "MEMBERS", count] if count.parse::<u32>().is_ok())
    })
}

fn is_table(words: &[&str]) -> bool {
    matches!(
        words,
        ["GROUP", "TOPIC" | "CONSUMER-ID" | "COORDINATOR", _, ..]
            | ["TOPIC", "PARTITION", ..]
            | ["PARTITION", "LEADER", ..]
            | ["NAME", "PARTITIONS", "REPLICAS"]
            | ["ID", "HOST", "PORT", ..]
            | ["KEY", "VALUE", "SOURCE"]
    )
}

pub(super) fn read<'a>(file: &'a str, text: &str, input: &mut Input<'a>) -> Result<(), ImportError> {
    if text.contains("write.caching") || text.contains("redpanda.") {
        input.notes.push(format!(
            "CHECK: {file} is from Redpanda, but Kafka is simulated. Redpanda commits on a majority of replicas, and \
             syncs first unless write.caching is on; for that, add flush_policy = \"commit\" to [cluster]."
        ));
    }
    let mut reader = Reader::default();
    (1..).zip(text.lines()).try_for_each(|(number, text)| reader.line(Line(file, number), text, input))?;
    for (is_whole, entries) in reader.brokers {
        properties::read_live_server(file, entries, is_whole, input)?;
    }
    Ok(())
}

impl<'a, 't> Reader<'a, 't> {
    fn line(&mut self, line: Line<'a>, text: &'t str, input: &mut Input<'a>) -> Result<(), ImportError> {
        let words: Vec<&str> = text.split_whitespace().collect();
        match words[..] {
            [] => self.below = Below::Nothing,
            _ if is_table(&words) => self.below = Below::Table(words),
            // kafka-configs
            [_, "configs", "for", "topic", name, ..] => (self.below, self.topic) = (Below::SettingsOfTopic, Some(name)),
            [which, "configs", "for", "broker" | "brokers", id, ..] => {
                let id = (which == "All").then(|| ("node.id".into(), (line, id.into())));
                self.brokers.push((id.is_some(), id.into_iter().collect()));
                self.below = Below::SettingsOfBrokers;
            }
            [_, "configs", "for", ..] => self.below = Below::Nothing,
            // kcat
            ["broker", id, "at", ..] => input.nodes.listed.extend(id.parse().ok().map(|id| (id, None))),
            ["topic", name, "with", count, ..] if count != "0" => {
                let name = name.trim_matches('"');
                input.partial.topic(line, name)?.partitions = partial::count(line, Some(count))?;
                self.topic = Some(name);
            }
            ["partition", index, "leader", _, "replicas:", replicas, ..] => {
                self.named_topic(line, input)?.place(line, index.trim_end_matches(','), replicas)?;
            }
            // The summaries of rpk
            ["NAME", name] => self.topic = Some(name),
            ["PARTITIONS", count] => self.named_topic(line, input)?.partitions = partial::count(line, Some(count))?,
            ["REPLICAS", count] => self.named_topic(line, input)?.replicas = partial::count(line, Some(count))?,
            ["GROUP", name] => self.group = Some(name),
            ["MEMBERS", count] => {
                group(line, self.group, input)?.members = partial::count(line, Some(count))?.unwrap_or(0) as usize;
            }
            _ => self.below_heading(line, text, &words, input)?,
        }
        Ok(())
    }

    fn below_heading(
        &mut self,
        line: Line<'a>,
        text: &str,
        words: &[&str],
        input: &mut Input<'a>,
    ) -> Result<(), ImportError> {
        let setting = words[0].split_once('=').filter(|(_, value)| *value != "null");
        match (&self.below, setting, self.brokers.last_mut()) {
            (Below::SettingsOfBrokers, Some((name, value)), Some((_, entries))) => {
                entries.entry(name.into()).or_insert((line, value.into()));
            }
            (Below::SettingsOfTopic, Some((name, value)), _) => {
                self.named_topic(line, input)?.set(line, name, value)?
            }
            (Below::Table(columns), ..) => {
                let cell =
                    |name| words.get(columns.iter().position(|own| *own == name)?).copied().filter(|one| *one != "-");
                match columns[0] {
                    "KEY" if words.len() == 3 => self.named_topic(line, input)?.set(line, words[0], words[1])?,
                    "PARTITION" if let Some((_, rest)) = text.split_once('[') => {
                        self.named_topic(line, input)?.place(line, words[0], rest.split(']').next().unwrap_or(rest))?;
                    }
                    "NAME" if words.len() == 3 => {
                        let topic = input.partial.topic(line, words[0])?;
                        (topic.partitions, topic.replicas) =
                            (partial::count(line, cell("PARTITIONS"))?, partial::count(line, cell("REPLICAS"))?);
                    }
                    "ID" if let Ok(id) = words[0].trim_end_matches('*').parse() => {
                        input.nodes.listed.insert(id, cell("RACK").filter(|rack| is_name(rack)).map(String::from));
                    }
                    "GROUP" | "TOPIC" if is_row_of_a_group(columns, words) => {
                        // The output of Kafka before 2.3 does not name the group.
                        let group = group(line, cell("GROUP").or(self.group).or(Some("group-1")), input)?;
                        group.member_ids.extend(cell("CONSUMER-ID").or(cell("MEMBER-ID")).map(String::from));
                        group.members = group.members.max(group.member_ids.len());
                        if let (Some(name), Some(index)) = (cell("TOPIC"), partial::count(line, cell("PARTITION"))?) {
                            group.topics.insert(name.into());
                            let topic = input.partial.topic(line, name)?;
                            topic.partitions = topic.partitions.max(Some(index + 1));
                        }
                    }
                    _ => {}
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn named_topic<'i>(
        &self,
        line: Line<'a>,
        input: &'i mut Input<'a>,
    ) -> Result<&'i mut partial::Topic<'a>, ImportError> {
        let help = "save the whole output; for rpk, that of `rpk topic describe --print-all`";
        input
            .partial
            .topic(line, self.topic.ok_or_else(|| line.error("no line before this one names its topic", help))?)
    }
}

/// A sentence such as "Consumer group 'g' has no active members." may follow a table without an empty line.
fn is_row_of_a_group(columns: &[&str], words: &[&str]) -> bool {
    let number = columns.iter().position(|column| column.ends_with("PARTITION") || *column == "#PARTITIONS");
    number.and_then(|place| words.get(place)).is_some_and(|word| *word == "-" || word.parse::<u32>().is_ok())
}

fn group<'i>(
    line: Line<'_>,
    name: Option<&str>,
    input: &'i mut Input<'_>,
) -> Result<&'i mut partial::Group, ImportError> {
    let invalid = || line.error("the group has no plain name", "save the whole output, without wrapped lines");
    Ok(input.partial.groups.entry(name.filter(|name| is_name(name)).ok_or_else(invalid)?.into()).or_default())
}
