//! Topics, groups and nodes of which a file tells only a part. The output of `kafka-topics` comes first, where it has
//! the same topic.

use model::sorted::{SortedMap, SortedSet};

use super::describe::{Described, SETTINGS};
use super::topology::Topology;
use super::{ImportError, Input, Line, some_of};
use crate::check::{BROKERS_MAX, is_topic_name};
use crate::cluster::ConfigValue;
use crate::nested::ConfigTable;
use crate::settings::check_topic_setting;

/// Of the partitions of a topic, and of nodes.
const COUNT_MAX: u32 = 100_000;
/// A topic gets at most so many partitions from a mere count. A reduction would drop the others anyway.
const PLACED_MAX: u32 = 200;

/// The numbers of nodes whose ids are unknown.
#[derive(Default)]
pub(super) struct Nodes {
    pub(super) brokers: u32,
    pub(super) controllers: u32,
    pub(super) is_combined: bool,
    /// Strimzi ignores this number if there are node pools.
    pub(super) brokers_without_pools: u32,
    pub(super) has_resource: bool,
    /// The name of Strimzi's cluster.
    pub(super) cluster: Option<String>,
    /// Brokers that a tool has listed, and their racks.
    pub(super) listed: SortedMap<u32, Option<String>>,
}

#[derive(Default)]
pub(super) struct Partial<'a> {
    topics: SortedMap<String, Topic<'a>>,
    pub(super) groups: SortedMap<String, Group>,
}

pub(super) struct Topic<'a> {
    line: Line<'a>,
    pub(super) partitions: Option<u32>,
    pub(super) replicas: Option<u32>,
    settings: ConfigTable,
    placement: SortedMap<u32, Vec<u32>>,
}

#[derive(Default)]
pub(super) struct Group {
    pub(super) topics: SortedSet<String>,
    /// Only to count them.
    pub(super) member_ids: SortedSet<String>,
    pub(super) members: usize,
}

/// None for no text, and for -1, which asks for the broker's default.
pub(super) fn count(line: Line<'_>, text: Option<&str>) -> Result<Option<u32>, ImportError> {
    let Some(text) = text.filter(|text| !["", "-1"].contains(text)) else { return Ok(None) };
    let count = text.parse().ok().filter(|count| *count <= COUNT_MAX);
    count.map(Some).ok_or_else(|| line.error("a count here is not valid", format!("write 0 to {COUNT_MAX}")))
}

impl<'a> Partial<'a> {
    pub(super) fn topic(&mut self, line: Line<'a>, name: &str) -> Result<&mut Topic<'a>, ImportError> {
        if !is_topic_name(name) {
            return Err(line.error("the topic's name is not valid", "write the name itself, without a placeholder"));
        }
        let (settings, placement) = Default::default();
        Ok(self.topics.entry(name.into()).or_insert(Topic {
            line,
            partitions: None,
            replicas: None,
            settings,
            placement,
        }))
    }

    /// The most replicas that a topic without a placement has.
    pub(super) fn replicas_max(&self) -> Option<u32> {
        self.topics.values().filter_map(|topic| topic.replicas).max()
    }
}

impl Topic<'_> {
    pub(super) fn set(&mut self, line: Line<'_>, name: &str, text: &str) -> Result<(), ImportError> {
        if SETTINGS.contains(&name) && text != "null" {
            let value = ConfigValue::of_text(text);
            if check_topic_setting(name, &value).is_err() {
                return Err(line.error(format!("the value of {name} is not valid"), "see docs/configuration.md"));
            }
            self.settings.insert(name.into(), value);
        }
        Ok(())
    }

    pub(super) fn place(&mut self, line: Line<'_>, index: &str, replicas: &str) -> Result<(), ImportError> {
        let ids = replicas.split([',', ' ']).filter(|id| !id.is_empty()).map(|id| id.parse().ok());
        let is_valid = |ids: &Vec<u32>| {
            (1..=BROKERS_MAX as usize).contains(&ids.len()) && SortedSet::from_iter(ids).len() == ids.len()
        };
        let (Ok(index), Some(ids)) = (index.parse(), ids.collect::<Option<Vec<u32>>>().filter(is_valid)) else {
            let message = format!("a partition needs a number, and 1 to {BROKERS_MAX} different replicas");
            return Err(line.error(message, "save the whole output, without wrapped lines"));
        };
        self.placement.insert(index, ids);
        Ok(())
    }
}

/// Moves the topics whose replicas are known to the described ones.
pub(super) fn add_placed(input: &mut Input<'_>) {
    let Input { topics, partial, .. } = input;
    let is_placed = |name: &String, topic: &mut Topic<'_>| topics.contains_key(name) || !topic.placement.is_empty();
    for (name, topic) in Vec::from_iter(partial.topics.extract_if(.., is_placed)) {
        let Topic { line, partitions, settings, placement, .. } = topic;
        let count = partitions.unwrap_or(placement.len() as u32);
        let described = topics.entry(name).or_insert_with(|| Described::new(line, count, placement));
        settings.into_iter().for_each(|(name, value)| _ = described.settings.entry(name).or_insert(value));
    }
}

/// Places the other topics as Kafka does: on the brokers in turn, alternating between racks.
pub(super) fn add_unplaced(input: &mut Input<'_>, topology: &Topology) {
    let Input { topics, partial, servers, notes, .. } = input;
    let default = |key| servers.iter().find_map(|server| server.config.get(key)?.to_string().parse::<u32>().ok());
    let (mut brokers, mut seen) = (topology.brokers.clone(), SortedMap::<_, u32>::new());
    brokers.sort_by_cached_key(|id| {
        (*seen.entry(topology.rack(*id)).and_modify(|n| *n += 1).or_default(), topology.rack(*id))
    });
    if !partial.topics.is_empty() {
        let names = some_of(partial.topics.keys(), 8);
        notes.push(format!(
            "CHECK: no file says where the replicas of these topics are, so they are spread evenly: {names}."
        ));
    }
    let guessed =
        partial.topics.iter().filter(|(_, topic)| topic.replicas.or(default("default.replication.factor")).is_none());
    let guessed = some_of(guessed.map(|(name, _)| name), 8);
    notes.extend(
        (!guessed.is_empty()).then(|| format!("CHECK: the replication factor of these is a guess: {guessed}.")),
    );
    for (first, (name, topic)) in std::mem::take(&mut partial.topics).into_iter().enumerate() {
        let count = topic.partitions.or(default("num.partitions")).unwrap_or(1).clamp(1, PLACED_MAX);
        let replicas = topic.replicas.or(default("default.replication.factor")).unwrap_or(3).clamp(1, BROKERS_MAX);
        let of = |index: u32| {
            let steps = 0..brokers.len().min(replicas as usize);
            (index, steps.map(|step| brokers[(first + index as usize + step) % brokers.len()]).collect())
        };
        let mut described = Described::new(topic.line, count, (0..count).map(of).collect());
        described.settings = topic.settings;
        topics.insert(name, described);
    }
}
