//! The topics of the recorded cluster, and what administrative requests did to them.

use std::collections::BTreeMap;
use std::ops::{Index, IndexMut};

use protocol::ErrorCode;
use protocol::messages::create_topics_request::CreatableTopic;
use protocol::messages::incremental_alter_configs_request::AlterableConfig;
use protocol::messages::{DeleteTopicsRequest, topic_name};
use scenarios::Scenario;

use super::Settings;
use super::log::{Entry, Evidence, Log};
use super::responses::Verdict;
use runner::workload::changes::new_topic;

/// The releases that kept recordings created no more partitions by one request.
const PARTITIONS_MAX: i32 = 10_000;
/// Combinations of names that are tried for a request that deletes topics by id.
const NAMINGS_MAX: usize = 10_000;

const TOPIC_RESOURCE: i8 = 2;
const BROKER_RESOURCE: i8 = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    /// An index of [`Topics::all`]. A topic that is deleted and created again gets another.
    pub(super) topic: usize,
    pub(super) partition: i32,
}

#[derive(Default)]
pub(super) struct Topic {
    pub(super) name: String,
    /// Zero while it is not known to exist.
    pub(super) partitions: i32,
    pub(super) replicas: i16,
    pub(super) settings: Settings,
    pub(super) logs: BTreeMap<i32, Log>,
}

pub(super) struct Topics {
    pub(super) all: Vec<Topic>,
    /// The topics that were not deleted.
    names: BTreeMap<String, usize>,
    /// Defaults that clients set for the whole cluster.
    pub(super) settings: Settings,
    brokers: i16,
    default_partitions: i32,
    default_replicas: i16,
    stamps_by_default: bool,
}

impl Topics {
    pub(super) fn new(scenario: &Scenario) -> Topics {
        let config = |key: &str| scenario.cluster.config.get(key).map(ToString::to_string).unwrap_or_default();
        let mut topics = Topics {
            all: Vec::new(),
            names: BTreeMap::new(),
            settings: Settings::new(),
            brokers: i16::try_from(scenario.cluster.brokers).unwrap_or(i16::MAX),
            default_partitions: config("num.partitions").parse().unwrap_or(1),
            default_replicas: config("default.replication.factor").parse().unwrap_or(1),
            stamps_by_default: config("log.message.timestamp.type").contains("LogAppendTime"),
        };
        for new in scenario.topics.iter().map(new_topic) {
            topics.define(&new.name, new.partitions, new.replication_factor, new.settings);
        }
        topics
    }

    /// The topics that exist, with their indexes. The new cluster creates its own internal topics.
    pub(super) fn existing(&self) -> impl Iterator<Item = (usize, &Topic)> {
        let topics = self.names.values().map(|index| (*index, &self.all[*index]));
        let is_internal = |name: &str| [server::GROUPS_TOPIC, server::TRANSACTIONS_TOPIC].contains(&name);
        topics.filter(move |(_, topic)| 0 < topic.partitions && !is_internal(&topic.name))
    }

    pub(super) fn find(&self, name: &str) -> Option<usize> {
        self.names.get(name).copied().filter(|index| 0 < self.all[*index].partitions)
    }

    /// The log of a partition, whether it exists or not: a response may still prove that it does.
    pub(super) fn place(&mut self, name: &str, partition: i32) -> Place {
        let topic = self.index_of(name);
        self.all[topic].logs.entry(partition).or_default();
        Place { topic, partition }
    }

    pub(super) fn exists(&self, place: Place) -> bool {
        (0..self.all[place.topic].partitions).contains(&place.partition)
    }

    /// A batch was appended there.
    pub(super) fn prove(&mut self, place: Place) {
        let topic = &mut self.all[place.topic];
        if topic.partitions == 0 {
            topic.replicas = self.default_replicas.min(self.brokers);
        }
        topic.partitions = topic.partitions.max(place.partition.min(PARTITIONS_MAX) + 1);
    }

    pub(super) fn stamps_append_time(&self, place: Place) -> bool {
        let own = self.all[place.topic].settings.get("message.timestamp.type");
        let set = own.or(self.settings.get("log.message.timestamp.type"));
        set.map_or(self.stamps_by_default, |set| set == "LogAppendTime")
    }

    /// A Metadata request named it and allowed its creation.
    pub(super) fn create_by_default(&mut self, name: &str) {
        if self.find(name).is_none() {
            self.define(name, -1, -1, Settings::new());
        }
    }

    /// The request arrived at `tick`.
    pub(super) fn create(&mut self, new: &CreatableTopic, verdict: Verdict, tick: u64) {
        match (verdict, self.find(&new.name)) {
            (Verdict::Succeeded, Some(known)) => {
                // It was deleted unnoticed, or a Metadata request lost the race to create it.
                let is_older = |entry: &Entry| entry.evidence == Evidence::Confirmed && entry.latest < tick;
                if self.all[known].logs.values().flat_map(Log::present).any(is_older) {
                    self.delete(&new.name);
                }
            }
            // An earlier attempt has created it, and was refused with a timeout.
            (Verdict::Refused(Some(code)), None) if code == ErrorCode::TopicAlreadyExists.code() => {}
            (Verdict::Refused(_), _) | (_, Some(_)) => return,
            (_, None) => {}
        }
        let (partitions, replicas) = match new.assignments.first() {
            Some(first) => (new.assignments.len() as i32, first.broker_ids.len() as i16),
            None => (new.num_partitions, new.replication_factor),
        };
        let settings =
            new.configs.iter().filter_map(|one| Some((one.name.to_string(), one.value.as_ref()?.to_string())));
        self.define(&new.name, partitions, replicas, settings.collect());
    }

    pub(super) fn delete(&mut self, name: &str) {
        self.names.remove(name);
    }

    /// The request with each combination of existing names filled in for its ids.
    pub(super) fn namings(&self, request: &DeleteTopicsRequest) -> impl Iterator<Item = DeleteTopicsRequest> {
        let names: Vec<&str> = self.existing().map(|(_, topic)| topic.name.as_str()).collect();
        let unnamed = request.topics.iter().filter(|topic| topic.name.is_none()).count();
        let count = names.len().saturating_pow(u32::try_from(unnamed).unwrap_or(u32::MAX));
        (0..count.min(NAMINGS_MAX)).map(move |mut digits| {
            let mut named = request.clone();
            for topic in named.topics.iter_mut().filter(|topic| topic.name.is_none()) {
                topic.name = Some(topic_name(names[digits % names.len()]));
                digits /= names.len();
            }
            named
        })
    }

    pub(super) fn grow(&mut self, name: &str, count: i32) {
        if let Some(topic) = self.find(name).map(|index| &mut self.all[index])
            && count.saturating_sub(topic.partitions) <= PARTITIONS_MAX
        {
            topic.partitions = topic.partitions.max(count);
        }
    }

    /// The new cluster has one replication factor for each topic: that of its last reassignment.
    pub(super) fn reassign(&mut self, name: &str, replicas: usize) {
        if let Some(index) = self.find(name) {
            self.all[index].replicas = i16::try_from(replicas).unwrap_or(i16::MAX).clamp(1, self.brokers);
        }
    }

    /// The settings of a topic or of the cluster. Those of a single broker are not carried over.
    pub(super) fn settings_of(&mut self, resource_type: i8, name: &str) -> Option<&mut Settings> {
        match resource_type {
            TOPIC_RESOURCE => self.find(name).map(|index| &mut self.all[index].settings),
            BROKER_RESOURCE if name.is_empty() => Some(&mut self.settings),
            _ => None,
        }
    }

    /// Does nothing where the controller would have refused. -1 stands for the default.
    fn define(&mut self, name: &str, partitions: i32, replicas: i16, settings: Settings) {
        let partitions = if partitions == -1 { self.default_partitions } else { partitions };
        let replicas = if replicas == -1 { self.default_replicas } else { replicas };
        let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let is_name =
            name.len() < 250 && !["", ".", "..", "__cluster_metadata"].contains(&name) && name.bytes().all(is_legal);
        if is_name && (1..=PARTITIONS_MAX).contains(&partitions) && (1..=self.brokers).contains(&replicas) {
            let index = self.index_of(name);
            let topic = &mut self.all[index];
            (topic.partitions, topic.replicas, topic.settings) = (partitions, replicas, settings);
        }
    }

    fn index_of(&mut self, name: &str) -> usize {
        self.names.get(name).copied().unwrap_or_else(|| {
            self.names.insert(name.to_owned(), self.all.len());
            self.all.push(Topic { name: name.to_owned(), ..Topic::default() });
            self.all.len() - 1
        })
    }
}

/// Applies one operation of IncrementalAlterConfigs: set, delete, append or subtract.
pub(super) fn alter(settings: &mut Settings, change: &AlterableConfig) {
    let (key, value) = (change.name.to_string(), change.value.as_deref().unwrap_or_default());
    let before =
        settings.remove(&key).unwrap_or_else(|| if key.ends_with("cleanup.policy") { "delete" } else { "" }.into());
    let items =
        |list: &str| list.split(',').map(|item| item.trim().to_owned()).filter(|item| !item.is_empty()).collect();
    let (mut list, given): (Vec<String>, Vec<String>) = (items(&before), items(value));
    match change.config_operation {
        0 => list = vec![value.to_owned()],
        2 => list.extend(given.into_iter().filter(|item| !list.contains(item)).collect::<Vec<_>>()),
        3 => list.retain(|item| !given.contains(item)),
        _ => return,
    }
    settings.insert(key, list.join(","));
}

impl Index<Place> for Topics {
    type Output = Log;

    fn index(&self, place: Place) -> &Log {
        &self.all[place.topic].logs[&place.partition]
    }
}

impl IndexMut<Place> for Topics {
    fn index_mut(&mut self, place: Place) -> &mut Log {
        self.all[place.topic].logs.entry(place.partition).or_default()
    }
}
