//! Writes an imported cluster as a scenario with comments.

use model::sorted::{SortedMap, SortedSet};
use serde::Serialize;
use toml::Value;

use super::partial::Group;
use super::properties::ClientFile;
use super::reduce::{Reduced, Topic};
use super::topology::Topology;
use super::{ImportError, Input, Line, some_of};
use crate::cluster::ConfigValue;
use crate::nested::ConfigTable;
use crate::properties::Client;
use crate::settings::IN_SYNC_MIN;
use crate::spec::Spec;

const COLUMNS: usize = 116;
/// Of the groups that a tool has described, and of their members. More would only slow a sweep down.
const GROUPS_MAX: usize = 5;
const MEMBERS_MAX: usize = 6;
/// Of all topics together. A partition gets at least one record in two seconds, which limits the precision of times.
const RECORDS_PER_SECOND: usize = 50;

#[derive(Default)]
struct Writer<'a> {
    lines: Vec<String>,
    notes: Vec<String>,
    /// The file behind the `config` in a line, by that line's number.
    sources: SortedMap<usize, &'a ClientFile<'a>>,
}

pub(super) fn scenario(
    mut input: Input<'_>,
    mut cluster: Reduced,
    mut config: ConfigTable,
) -> Result<String, ImportError> {
    let with_defaults = |client| {
        let config = allowed_session(&config).filter(|_| client == Client::Consumer).into_iter().collect();
        ClientFile { name: "Kafka's defaults", client, config, lines: SortedMap::new() }
    };
    for client in Client::ALL {
        if input.clients.iter().all(|file| file.client != client) {
            input.clients.push(with_defaults(client));
        }
    }
    let defaults = with_defaults(Client::Consumer);
    let mut writer = Writer { notes: std::mem::take(&mut input.notes), ..Writer::default() };
    writer.key("title", title(&cluster));
    let racks = writer.cluster(&cluster.topology);
    for (name, value) in &mut config {
        let brokers = cluster.topology.brokers.len() as i64;
        if name.ends_with("replication.factor") && matches!(value, ConfigValue::Number(factor) if brokers < *factor) {
            *value = ConfigValue::Number(brokers);
            writer.notes.push(format!("CHECK: {name} is lowered to the number of brokers."));
        }
    }
    if !config.is_empty() {
        writer.table("[cluster.config]");
        config.iter().for_each(|(name, own)| writer.key(&value(name), own));
    }
    if cluster.topics.is_empty() {
        let (names, (settings, assignment)) = (vec!["orders".into()], Default::default());
        cluster.topics.push(Topic { names, partitions: 0, settings, assignment });
    }
    cluster.topics.iter().for_each(|topic| writer.topic(topic, &cluster.topology, &config));
    writer.lines.push(String::new());
    writer.comment(
        "The files do not say who uses which topic, how fast, with how many members or in which rack: adjust these.",
    );
    let of = |client| input.clients.iter().filter(move |file| file.client == client);
    of(Client::Producer).for_each(|file| writer.producers(file, &cluster, &config));
    let mut groups = SortedMap::new();
    let name_of = |file: &ClientFile<'_>| file.config.get("group.id").map(ToString::to_string);
    let known = &input.partial.groups;
    for file in of(Client::Consumer).filter(|file| known.is_empty() || name_of(file).is_some()) {
        let group = name_of(file).and_then(|name| known.get_key_value(&name));
        writer.consumers(file, group, &cluster, &racks, &mut groups);
    }
    let others = known.iter().filter(|(name, _)| of(Client::Consumer).all(|file| name_of(file).as_ref() != Some(name)));
    let mut others = Vec::from_iter(others);
    others.sort_by_key(|(_, group)| std::cmp::Reverse(group.members));
    let left_out = some_of(others.iter().skip(GROUPS_MAX).map(|(name, _)| name), 8);
    writer
        .notes
        .extend((!left_out.is_empty()).then(|| format!("CHECK: these smaller groups are left out: {left_out}.")));
    let usual = of(Client::Consumer).find(|file| name_of(file).is_none()).unwrap_or(&defaults);
    for group in others.into_iter().take(GROUPS_MAX) {
        writer.consumers(usual, Some(group), &cluster, &racks, &mut groups);
    }
    writer.finish()
}

/// Every result shows the title, so it says how to read the numbers of brokers.
fn title(Reduced { topology, brokers: before, .. }: &Reduced) -> String {
    let (ids, count) = (&topology.brokers, topology.brokers.len());
    if count < *before {
        format!("An imported cluster, whose brokers 1 to {count} are your {}, of {before}", some_of(ids, count))
    } else if ids.iter().copied().eq(1..=count as u32) {
        "An imported cluster".into()
    } else {
        format!("An imported cluster, whose brokers 1 to {count} are your {}", some_of(ids, count))
    }
}

/// What a consumer needs if the brokers refuse Kafka's default session timeout.
fn allowed_session(config: &ConfigTable) -> Option<(String, ConfigValue)> {
    let limit = match (config.get("group.min.session.timeout.ms"), config.get("group.max.session.timeout.ms")) {
        (Some(limit @ ConfigValue::Number(45_001..)), _) | (_, Some(limit @ ConfigValue::Number(..45_000))) => limit,
        _ => return None,
    };
    Some(("session.timeout.ms".into(), limit.clone()))
}

fn value(value: impl Serialize) -> String {
    Value::try_from(value).map(|value| value.to_string()).unwrap_or_default()
}

impl<'a> Writer<'a> {
    /// Returns the racks.
    fn cluster<'t>(&mut self, topology: &'t Topology) -> Vec<&'t str> {
        let Topology { brokers, combined, controllers, .. } = topology;
        self.table("[cluster]");
        self.key("like", "kafka");
        self.key("brokers", brokers.len());
        if !controllers.is_empty() {
            self.key("controllers", controllers.len());
        } else if *combined < brokers.len() {
            self.key("voters", combined);
        }
        let mut racks: Vec<&str> = brokers.iter().filter_map(|broker| topology.rack(*broker)).collect();
        if racks.is_empty() {
            return racks;
        }
        let distinct = SortedSet::from_iter(racks.clone());
        let known: Vec<Option<&str>> = controllers.iter().map(|id| topology.rack((*id)?)).collect();
        if known.contains(&None) {
            self.notes
                .push("CHECK: the racks of controllers are guesses. Give their ids to --rack, or edit `racks`.".into());
        }
        let guesses = distinct.iter().filter(|rack| !known.contains(&Some(rack)));
        let mut guesses = guesses.chain(distinct.iter().cycle()).copied();
        racks.extend(known.iter().filter_map(|rack| rack.or_else(|| guesses.next())));
        self.comment(if controllers.is_empty() {
            "The rack of each broker."
        } else {
            "The rack of each broker, then of each controller."
        });
        self.list("racks", &racks);
        self.comment("rack_latency = \"1ms\"");
        racks
    }

    fn topic(&mut self, topic: &Topic, topology: &Topology, config: &ConfigTable) {
        self.table("[[topics]]");
        if 1 < topic.names.len() || topic.partitions != topic.assignment.len() {
            self.comment(&format!("Stands for {} partitions of {}.", topic.partitions, some_of(&topic.names, 8)));
        }
        self.key("name", &topic.names[0]);
        if !topic.settings.is_empty() {
            self.key("config", &topic.settings);
        }
        let Some(factor) = topic.assignment.first().map(Vec::len) else {
            if !config.contains_key("default.replication.factor") {
                self.key("replicas", topology.brokers.len().min(3));
            }
            return;
        };
        let least = topic.settings.get(IN_SYNC_MIN).or(config.get(IN_SYNC_MIN));
        if matches!(least, Some(ConfigValue::Number(least)) if (factor as i64) < *least) {
            self.comment("It has fewer replicas than min.insync.replicas. Kafka 4 then waits for all of them.");
        }
        let number = |broker: &u32| topology.brokers.iter().position(|known| known == broker).map(|place| place + 1);
        let numbered = topic.assignment.iter().map(|replicas| replicas.iter().filter_map(number).collect::<Vec<_>>());
        self.list("assignment", numbered);
    }

    fn producers(&mut self, file: &'a ClientFile<'a>, cluster: &Reduced, config: &ConfigTable) {
        for topic in &cluster.topics {
            self.table("[[producers]]");
            self.key("topic", &topic.names[0]);
            let (own, all) = (topic.assignment.len().max(1), cluster.partitions().max(1));
            self.key("rate", format!("{}/s", (RECORDS_PER_SECOND * own / all).max(own.div_ceil(2))));
            let policy = topic.settings.get("cleanup.policy").or(config.get("log.cleanup.policy"));
            if policy.is_some_and(|policy| policy.to_string().contains("compact")) {
                self.key("keys", 100 * own);
            }
            self.client_config(file, &file.config);
        }
    }

    fn consumers(
        &mut self,
        file: &'a ClientFile<'a>,
        described: Option<(&String, &Group)>,
        cluster: &Reduced,
        racks: &[&str],
        groups: &mut SortedMap<String, bool>,
    ) {
        let mut config = file.config.clone();
        let group = config.remove("group.id").map_or(format!("group-{}", groups.len() + 1), |group| group.to_string());
        let (group, described) = (described.map_or(group, |(name, _)| name.clone()), described.map(|(_, group)| group));
        let is_read =
            |topic: &&Topic| described.is_some_and(|own| topic.names.iter().any(|name| own.topics.contains(name)));
        let own = Some(Vec::from_iter(cluster.topics.iter().filter(is_read))).filter(|own| !own.is_empty());
        let is_static = config.remove("group.instance.id").is_some();
        self.table("[[consumers]]");
        self.list("topics", own.unwrap_or_else(|| cluster.topics.iter().collect()).iter().map(|topic| &topic.names[0]));
        self.key("group", &group);
        self.key("count", described.map_or(3, |group| group.members.clamp(1, MEMBERS_MAX)));
        match config.remove("client.rack").map(|rack| rack.to_string()) {
            Some(rack) if racks.contains(&rack.as_str()) => self.key("rack", rack),
            Some(_) => {
                self.notes.push(format!("CHECK: no broker is in the client.rack of {}, so it is left out.", file.name))
            }
            None => {}
        }
        self.client_config(file, &config);
        if let Some(first) = groups.get(&group) {
            let note = format!("CHECK: only some files of group {group} have a group.instance.id. The first decides.");
            self.notes.extend((*first != is_static).then_some(note));
        } else {
            groups.insert(group.clone(), is_static);
            self.table("[[groups]]");
            self.key("name", group);
            self.key("static_members", is_static);
        }
    }

    fn client_config(&mut self, file: &'a ClientFile<'a>, config: &ConfigTable) {
        self.lines.push(format!(
            "config = {}  # {}",
            value(config),
            plain(file.name.rsplit('/').next().unwrap_or_default())
        ));
        self.sources.insert(self.lines.len(), file);
    }

    /// Puts the notes on top, after it has checked the rules between keys.
    fn finish(mut self) -> Result<String, ImportError> {
        let body = std::mem::take(&mut self.lines).join("\n");
        Spec::parse("", &body).map_err(|error| {
            let (message, help) = (error.message(), error.remedy().unwrap_or_default());
            let Some(file) = self.sources.get(&error.place().0) else {
                return ImportError::new(format!("these files give no valid scenario: {message}"), help);
            };
            let named = file.lines.iter().filter_map(|(name, line)| Some((message.find(name)?, *line)));
            named.min_by_key(|(at, _)| *at).map_or(Line(file.name, 1), |(_, line)| line).error(message, help)
        })?;
        self.comment(
            "Written by `trial import`. `trial sweep FILE` tries the usual incidents; see docs/own-cluster.md.",
        );
        let (mut notes, mut seen) = (std::mem::take(&mut self.notes), SortedSet::new());
        notes.sort_by_key(|note| note.starts_with("Not used"));
        notes.iter().filter(|note| seen.insert(*note)).for_each(|note| self.comment(note));
        Ok(format!("{}\n\n{body}\n", self.lines.join("\n")))
    }

    fn table(&mut self, header: &str) {
        self.lines.extend([String::new(), header.into()]);
    }

    fn key(&mut self, key: &str, own: impl Serialize) {
        self.lines.push(format!("{key} = {}", value(own)));
    }

    fn list(&mut self, key: &str, items: impl IntoIterator<Item = impl Serialize>) {
        let items: Vec<String> = items.into_iter().map(value).collect();
        let line = format!("{key} = [{}]", items.join(", "));
        if line.len() <= COLUMNS {
            return self.lines.push(line);
        }
        self.lines.push(format!("{key} = ["));
        let per_line = COLUMNS / (items.iter().map(String::len).max().unwrap_or(0) + 2);
        self.lines.extend(items.chunks(per_line.max(1)).map(|chunk| format!("  {},", chunk.join(", "))));
        self.lines.push("]".into());
    }

    fn comment(&mut self, text: &str) {
        let options = textwrap::Options::new(COLUMNS).initial_indent("# ").subsequent_indent("#   ");
        let options = options
            .word_splitter(textwrap::WordSplitter::NoHyphenation)
            .word_separator(textwrap::WordSeparator::AsciiSpace);
        self.lines.extend(textwrap::wrap(&plain(text), options).into_iter().map(String::from));
    }
}

/// A file's name cannot end a comment.
fn plain(text: &str) -> String {
    text.replace(char::is_control, " ")
}
