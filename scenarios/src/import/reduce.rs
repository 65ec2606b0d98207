//! Reduces a cluster to a size that runs in seconds, in as few of these steps as it takes:
//!
//! 1. One partition of each placement in each topic. A placement is a leader and a set of followers.
//! 2. One topic for all that have the same replication factor and durability settings.
//! 3. Fewer brokers in each rack. Every replica stays in its rack.
//! 4. One partition for each leader and racks of the followers.

use model::sorted::{SortedMap, SortedSet};
use model::text::counted;

use super::topology::Topology;
use super::{ImportError, Input, some_of};
use crate::check::BROKERS_MAX;
use crate::cluster::ConfigValue;
use crate::nested::ConfigTable;

const PARTITIONS_WANTED: usize = 120;
const TOPICS_WANTED: usize = 12;
const BROKERS_WANTED: usize = 6;

/// Topics that differ only in these are merged, because a run is too short to tell them apart, unless their
/// `retention.ms` is below [`SHORT_RETENTION_MS`].
const RETENTION: [&str; 3] = ["retention.ms", "retention.bytes", "segment.ms"];
const SHORT_RETENTION_MS: i64 = 3_600_000;

pub(super) const INTERNAL: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

pub(super) struct Reduced {
    pub(super) topology: Topology,
    pub(super) topics: Vec<Topic>,
    /// The number of brokers before the reduction.
    pub(super) brokers: usize,
}

pub(super) struct Topic {
    /// Those that it stands for, its own first.
    pub(super) names: Vec<String>,
    /// How many they have.
    pub(super) partitions: usize,
    pub(super) settings: ConfigTable,
    pub(super) assignment: Vec<Vec<u32>>,
}

pub(super) fn reduce(input: &mut Input<'_>, topology: Topology) -> Result<Reduced, ImportError> {
    let mut cluster = Reduced { topics: topics(input), brokers: topology.brokers.len(), topology };
    let before = cluster.size();
    let mut how = "one partition of each placement (leader and followers)";
    if cluster.is_large() {
        cluster.keep_one_of_each(|_, follower| follower);
    }
    if cluster.is_large() || TOPICS_WANTED < cluster.topics.len() {
        cluster.merge_topics();
        cluster.keep_one_of_each(|_, follower| follower);
    }
    if cluster.is_large() || BROKERS_MAX < cluster.topology.brokers.len() as u32 {
        cluster.fold_brokers()?;
        cluster.keep_one_of_each(|_, follower| follower);
    }
    if cluster.is_large() {
        how = "one partition of each placement (leader, and racks of the followers)";
        cluster.keep_one_of_each(|topology, follower| topology.racks.get(&follower).cloned());
    }
    if cluster.size() != before {
        input
            .notes
            .insert(0, format!("Reduced from {before} to {}: {how}. Every replica keeps its rack.", cluster.size()));
    }
    Ok(cluster)
}

/// The topics of applications. One whose partitions differ in their number of replicas becomes several.
fn topics(input: &mut Input<'_>) -> Vec<Topic> {
    let behind = some_of(input.topics.iter().filter(|(_, topic)| 0 < topic.under_replicated).map(|(name, _)| name), 3);
    input.notes.extend((!behind.is_empty()).then(|| {
        format!(
            "CHECK: the scenario starts with every replica in sync, but these topics are under-replicated: {behind}."
        )
    }));
    let mut topics = Vec::new();
    for (name, described) in input.topics.extract_if(.., |name, _| !INTERNAL.contains(&name.as_str())) {
        let mut by_factor: SortedMap<usize, Vec<Vec<u32>>> = SortedMap::new();
        described
            .partitions
            .into_values()
            .for_each(|replicas| by_factor.entry(replicas.len()).or_default().push(replicas));
        let is_split = 1 < by_factor.len();
        topics.extend(by_factor.into_iter().map(|(factor, assignment)| Topic {
            names: vec![if is_split { format!("{name:.230}.replicas-{factor}") } else { name.clone() }],
            partitions: assignment.len(),
            settings: described.settings.clone(),
            assignment,
        }));
    }
    topics
}

impl Reduced {
    pub(super) fn partitions(&self) -> usize {
        self.topics.iter().map(|topic| topic.assignment.len()).sum()
    }

    fn is_large(&self) -> bool {
        PARTITIONS_WANTED < self.partitions()
    }

    fn size(&self) -> String {
        let (brokers, topics) = (counted(self.topology.brokers.len(), "broker"), counted(self.topics.len(), "topic"));
        format!("{brokers}, {topics} and {}", counted(self.partitions(), "partition"))
    }

    /// Followers with the same `kind` count as the same.
    fn keep_one_of_each<K: Ord>(&mut self, kind: impl Fn(&Topology, u32) -> K) {
        for topic in &mut self.topics {
            let mut seen = SortedSet::new();
            topic.assignment.retain(|replicas| {
                let mut followers: Vec<K> =
                    replicas[1..].iter().map(|follower| kind(&self.topology, *follower)).collect();
                followers.sort();
                seen.insert((replicas[0], followers))
            });
        }
    }

    /// The topic with the shortest retention gives its name and its settings. Topics that are spread over the racks
    /// stay apart from those that are not, so that a result names the right ones.
    fn merge_topics(&mut self) {
        self.topics.sort_by_key(|topic| match topic.settings.get("retention.ms") {
            Some(ConfigValue::Number(milliseconds @ 0..)) => *milliseconds,
            _ => i64::MAX,
        });
        let mut merged: SortedMap<_, Topic> = SortedMap::new();
        for topic in std::mem::take(&mut self.topics) {
            let settings = topic.settings.iter().filter(|(name, _)| !RETENTION.contains(&name.as_str()));
            let settings: Vec<String> = settings.map(|(name, value)| format!("{name}={value}")).collect();
            let crowded = topic.assignment.iter().flat_map(|replicas| self.per_rack(replicas).into_values()).max();
            let is_short =
                matches!(topic.settings.get("retention.ms"), Some(ConfigValue::Number(0..SHORT_RETENTION_MS)));
            let class = (topic.assignment[0].len(), settings, crowded, is_short);
            let Some(first) = merged.get_mut(&class) else {
                merged.insert(class, topic);
                continue;
            };
            first.names.extend(topic.names);
            first.partitions += topic.partitions;
            first.assignment.extend(topic.assignment);
        }
        self.topics = merged.into_values().collect();
    }

    fn per_rack(&self, brokers: &[u32]) -> SortedMap<Option<&str>, usize> {
        let mut counts = SortedMap::new();
        brokers.iter().for_each(|broker| *counts.entry(self.topology.rack(*broker)).or_default() += 1);
        counts
    }

    /// Keeps the first brokers of each rack, which take the replicas of the others.
    fn fold_brokers(&mut self) -> Result<(), ImportError> {
        let topology = &self.topology;
        let mut needed = self.per_rack(&topology.brokers);
        let share = (BROKERS_WANTED / needed.len()).max(1);
        needed.values_mut().for_each(|count| *count = share.min(*count));
        let together = self.topics.iter().flat_map(|topic| &topic.assignment).map(Vec::as_slice);
        for (rack, count) in together.chain([&topology.brokers[..topology.combined]]).flat_map(|all| self.per_rack(all))
        {
            needed.entry(rack).and_modify(|most| *most = count.max(*most));
        }
        if BROKERS_MAX < needed.values().sum::<usize>() as u32 {
            let message = format!("the replicas in these {} racks do not fit on {BROKERS_MAX} brokers", needed.len());
            return Err(ImportError::new(
                message,
                "put the brokers into fewer racks with --rack, or describe fewer topics",
            ));
        }
        let mut racks: SortedMap<Option<&str>, Vec<u32>> = SortedMap::new();
        topology.brokers.iter().for_each(|broker| racks.entry(topology.rack(*broker)).or_default().push(*broker));
        // Each broker's substitutes, in the order in which they are tried.
        let mut substitutes: SortedMap<u32, Vec<u32>> = SortedMap::new();
        for (rack, brokers) in racks {
            let mut kept = brokers[..needed[&rack]].to_vec();
            for broker in brokers {
                substitutes.insert(broker, kept.clone());
                kept.rotate_left(1);
            }
        }
        for replicas in self.topics.iter_mut().flat_map(|topic| &mut topic.assignment) {
            for broker in std::mem::take(replicas) {
                replicas.extend(substitutes[&broker].iter().find(|other| !replicas.contains(other)));
            }
        }
        self.topology.brokers.retain(|broker| substitutes[broker][0] == *broker);
        Ok(())
    }
}
