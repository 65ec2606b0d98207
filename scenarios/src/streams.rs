//! Streams groups: consumers or pipelines that join their group as Kafka Streams threads.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Scenario;
use crate::change::ChangeKind;
use crate::check::{Checked, between, wrong};
use crate::cluster::one;
use crate::spec::Spec;
use crate::workload::{is_false, is_one};

/// Makes a group a streams group (KIP-1071). Its topology has a subtopology for each topic that its members read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct StreamsGroup {
    /// The `group` of its consumers, or the `name` of its pipelines.
    pub name: String,
    /// The topology also has a repartition topic and changelog topics, and its tasks can have standby tasks.
    #[serde(default, skip_serializing_if = "is_false")]
    pub stateful: bool,
    /// How many members count as threads of one process.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 100))]
    pub threads: u32,
}

impl StreamsGroup {
    /// The topics that the brokers create for it.
    pub(crate) fn internal_topics(&self, scenario: &Scenario) -> Vec<String> {
        let consumer = scenario.consumers.iter().find(|one| one.group.as_ref() == Some(&self.name));
        // The last subtopology reads the repartition topic.
        let changelogs = (0..=consumer.map_or(1, |one| one.topics.len())).map(|id| format!("{id}-changelog"));
        let suffixes = changelogs.chain(["repartition".into()]).filter(|_| self.stateful);
        suffixes.map(|suffix| format!("{}-{suffix}", self.name)).collect()
    }
}

/// True if `topic` is not declared, and has the name of an internal topic.
pub(crate) fn may_be_internal(scenario: &Scenario, topic: &str) -> bool {
    scenario.topic(topic).is_none() && (topic.ends_with("-changelog") || topic.ends_with("-repartition"))
}

pub(crate) fn check(scenario: &Spec) -> Checked {
    let internal: Vec<String> = scenario.streams_groups.iter().flat_map(|one| one.internal_topics(scenario)).collect();
    for (place, change) in scenario.changes.iter().enumerate() {
        if let ChangeKind::ElectUnclean(topic) = &change.kind
            && may_be_internal(scenario, topic)
            && !internal.contains(topic)
        {
            let help = "stateful groups have GROUP-repartition, and GROUP-N-changelog for each subtopology";
            return wrong(path!["changes", place, "elect_unclean"], format!("there is no topic \"{topic}\""), help);
        }
    }
    for (place, StreamsGroup { name, stateful, threads }) in scenario.streams_groups.iter().enumerate() {
        let here = |key: &str| path!["streams_groups", place, key];
        between(here("threads"), "threads", *threads, 1, 100)?;
        let refuse = |what: &str, help: &str| wrong(here("name"), format!("streams group \"{name}\" {what}"), help);
        if scenario.streams_groups[..place].iter().any(|other| other.name == *name) {
            return refuse("has two tables", "remove one");
        }
        if !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') || 100 < name.len() {
            return refuse("cannot be part of a topic's name", "use up to 100 letters, digits and dashes");
        }
        let consumers = scenario.consumers.iter().filter(|one| one.group.as_ref() == Some(name));
        let pipelines = scenario.pipelines.iter().filter(|one| one.name == *name);
        let members: Vec<_> = (consumers.map(|one| (one.topics.as_slice(), one.protocol)))
            .chain(pipelines.map(|one| (std::slice::from_ref(&one.from), one.protocol)))
            .collect();
        let Some(&(topics, _)) = members.first() else {
            return refuse(
                "has no member",
                "give its name as the `group` of a consumer, or as the `name` of a pipeline",
            );
        };
        if members.iter().any(|(other, _)| *other != topics) {
            return refuse("has members with different topics", "all members have one topology: write the same topics");
        }
        let settings = scenario.groups.iter().find(|group| group.name == *name);
        if members.iter().any(|(_, protocol)| protocol.is_some())
            || settings.is_some_and(|group| group.static_members || group.protocol != Default::default())
        {
            return refuse("has another `protocol`, or static members", "remove those keys");
        }
        // As in Kafka, the whole group stops while a source topic is missing or its internal topics do not fit.
        for change in scenario.changes.iter().filter(|one| topics.iter().any(|topic| one.topic() == Some(topic))) {
            let is_resized = matches!(change.kind, ChangeKind::AddPartitions(_));
            if *stateful && is_resized || change.loses_topic() && (*stateful || 1 < topics.len()) {
                let help = "only a stateless group can follow a topic that grows, or its only topic being deleted";
                return refuse("would stop for good at a change of its topic", help);
            }
        }
    }
    Ok(())
}
