//! Derives a topology's tasks, and the partition counts of its internal topics, from the topics that exist.
//!
//! The counts are those that Kafka Streams chooses under the classic protocol, so an application keeps its internal
//! topics when it changes protocol.

use model::sorted::{SortedMap, SortedSet};
use model::streams::{InternalTopic, Status, Subtopology, Topology};

use crate::controller::Image;
use crate::group::Name;
use crate::limits::{STREAMS_SUBTOPOLOGIES_MAX, STREAMS_TASKS_MAX, TOPIC_NAME_LENGTH_MAX};

/// A topology, for one state of its topics.
#[derive(Clone, Debug, Default)]
pub(super) struct Configured {
    /// The number of tasks of each subtopology. Empty unless the group is ready.
    pub(super) tasks: SortedMap<Name, i32>,
    /// Why it is not ready.
    pub(super) status: Option<Status>,
    /// The partition count of each internal topic.
    pub(super) partitions: SortedMap<Name, i32>,
}

enum Problem {
    /// No change of the topics would help.
    Invalid(String),
    NotReady(Status),
}

/// Changes when a topic of the topology is created, is deleted or gains partitions.
pub(super) fn hash(topology: &Topology, cluster: &Image) -> u64 {
    let topics = topology.topics().filter_map(|topic| cluster.topic_by_name(topic));
    crate::group::topics_hash::of(topics.map(|topic| (topic.id, topic.partitions.len())))
}

/// Sorts the subtopologies, so that equal topologies compare equal.
pub(super) fn sort(topology: &mut Topology) {
    // The ids of Kafka Streams are numbers.
    topology.subtopologies.sort_by(|one, other| (one.id.len(), &one.id).cmp(&(other.id.len(), &other.id)));
}

/// # Errors
/// Why the topology is invalid.
pub(super) fn configure(topology: &Topology, cluster: &Image) -> Result<Configured, String> {
    check_shape(topology)?;
    match (Counts { topology, cluster, decided: SortedMap::new() }).configure() {
        Ok(configured) => Ok(configured),
        Err(Problem::NotReady(status)) => Ok(Configured { status: Some(status), ..Configured::default() }),
        Err(Problem::Invalid(why)) => Err(why),
    }
}

/// The internal topics that do not exist, with their partition counts.
pub(super) fn missing(topology: &Topology, configured: &Configured, cluster: &Image) -> Vec<InternalTopic> {
    let all = topology.subtopologies.iter().flat_map(Subtopology::internal_topics);
    let absent: SortedMap<_, _> =
        all.filter(|topic| cluster.topic_by_name(&topic.name).is_none()).map(|topic| (&topic.name, topic)).collect();
    let sized = |topic: &InternalTopic| {
        configured.partitions.get(&topic.name).map(|&partitions| InternalTopic { partitions, ..topic.clone() })
    };
    absent.into_values().filter_map(sized).collect()
}

fn check_shape(Topology { epoch, subtopologies }: &Topology) -> Result<(), String> {
    if *epoch < 0 {
        return Err("the topology epoch is negative".into());
    }
    if STREAMS_SUBTOPOLOGIES_MAX < subtopologies.len() {
        return Err(format!("the topology has more than {STREAMS_SUBTOPOLOGIES_MAX} subtopologies: split it"));
    }
    if subtopologies.iter().any(|one| TOPIC_NAME_LENGTH_MAX < one.id.len()) {
        return Err(format!("a subtopology id is longer than {TOPIC_NAME_LENGTH_MAX} bytes"));
    }
    let mut ids = SortedSet::new();
    for Subtopology { id, source_topics, repartition_sources, copartition_groups, .. } in subtopologies {
        if !ids.insert(id) {
            return Err(format!("two subtopologies have the id {id}"));
        }
        let are_below = |indexes: &[i16], end: usize| indexes.iter().all(|&index| (index as usize) < end);
        for group in copartition_groups {
            if !are_below(&group.source_topics, source_topics.len())
                || !are_below(&group.repartition_sources, repartition_sources.len())
            {
                return Err(format!("a copartition group of subtopology {id} refers to a topic that it does not read"));
            }
        }
    }
    Ok(())
}

struct Counts<'a> {
    topology: &'a Topology,
    cluster: &'a Image,
    /// What each internal topic must have.
    decided: SortedMap<Name, i32>,
}

impl Counts<'_> {
    fn configure(mut self) -> Result<Configured, Problem> {
        let subtopologies = &self.topology.subtopologies;
        let sources = subtopologies.iter().flat_map(|one| &one.source_topics);
        if let Some(names) = summary(sources.filter(|topic| self.existing(topic).is_none())) {
            return Err(not_ready(Status::MISSING_SOURCE_TOPICS, &format!("Source topics {names} are missing.")));
        }
        self.decide_repartition_topics()?;
        self.copartition()?;
        let tasks = self.decide_tasks()?;
        let internal = || subtopologies.iter().flat_map(Subtopology::internal_topics).map(|topic| &topic.name);
        for name in internal() {
            if let Some((found, expected)) = self.existing(name).zip(self.decided.get(name))
                && found != *expected
            {
                return Err(mismatch(&format!(
                    "Existing topic {name} has different number of partitions: expected {expected}, found {found}. \
                     Reset the application with kafka-streams-application-reset, or delete the topic."
                )));
            }
        }
        let status = summary(internal().filter(|topic| self.existing(topic).is_none())).map(|names| {
            Status::new(Status::MISSING_INTERNAL_TOPICS, &format!("Internal topics are missing: {names}"))
        });
        Ok(Configured {
            tasks: if status.is_none() { tasks } else { SortedMap::new() },
            status,
            partitions: self.decided,
        })
    }

    fn existing(&self, topic: &str) -> Option<i32> {
        self.cluster.topic_by_name(topic).map(|topic| i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
    }

    fn count(&self, topic: &Name) -> i32 {
        self.existing(topic).or_else(|| self.decided.get(topic).copied()).unwrap_or(0)
    }

    fn fixed(&self) -> impl Iterator<Item = &InternalTopic> {
        let all = self.topology.subtopologies.iter().flat_map(|one| &one.repartition_sources);
        all.filter(|topic| topic.partitions != 0)
    }

    /// Without a count of its own, a repartition topic gets the largest among the inputs of its first writer.
    fn decide_repartition_topics(&mut self) -> Result<(), Problem> {
        self.decided = self.fixed().map(|topic| (topic.name.clone(), topic.partitions)).collect();
        let subtopologies = &self.topology.subtopologies;
        let mut readers: SortedMap<&Name, Vec<usize>> = SortedMap::new();
        for (index, one) in subtopologies.iter().enumerate() {
            one.repartition_sources.iter().for_each(|topic| readers.entry(&topic.name).or_default().push(index));
        }
        // In passes over the subtopologies, each is visited once one of its inputs has a count.
        let mut due: SortedSet<(usize, usize)> = (0..subtopologies.len()).map(|index| (0, index)).collect();
        let mut is_done = vec![false; subtopologies.len()];
        while let Some((pass, index)) = due.pop_first() {
            if is_done[index] {
                continue;
            }
            let Subtopology { source_topics, repartition_sources, repartition_sinks, .. } = &subtopologies[index];
            let upstream = repartition_sources.iter().filter_map(|topic| self.decided.get(&topic.name).copied());
            let Some(count) = upstream.chain(source_topics.iter().map(|topic| self.count(topic))).max() else {
                continue;
            };
            is_done[index] = true;
            for sink in repartition_sinks {
                self.decided.entry(sink.clone()).or_insert(count);
                let waiting = readers.remove(sink).into_iter().flatten();
                due.extend(waiting.map(|reader| (pass + usize::from(reader < index), reader)));
            }
        }
        let read = subtopologies.iter().flat_map(|one| &one.repartition_sources).map(|topic| &topic.name);
        let written = subtopologies.iter().flat_map(|one| &one.repartition_sinks);
        match summary(read.chain(written).filter(|topic| !self.decided.contains_key(*topic))) {
            Some(names) => Err(Problem::Invalid(format!(
                "cannot derive the partition count of repartition topics {names}: no source topic leads to them"
            ))),
            None => Ok(()),
        }
    }

    /// The repartition topics of a group follow its source topics, else one with a fixed count, else the largest.
    fn copartition(&mut self) -> Result<(), Problem> {
        let fixed: SortedSet<Name> = self.fixed().map(|topic| topic.name.clone()).collect();
        for one in &self.topology.subtopologies {
            for group in &one.copartition_groups {
                let sources = group.source_topics.iter().map(|&index| &one.source_topics[index as usize]);
                let internal = group.repartition_sources.iter().map(|&at| &one.repartition_sources[at as usize].name);
                let given = sources.chain(internal.clone().filter(|topic| fixed.contains(*topic)));
                let given: SortedMap<&Name, i32> = given.map(|topic| (topic, self.count(topic))).collect();
                let largest = || internal.clone().map(|topic| self.count(topic)).max();
                let Some(count) = given.values().next().copied().or_else(largest) else { continue };
                if given.values().any(|other| *other != count) {
                    let detail = format!("Following topics do not have the same number of partitions: {given:?}");
                    return Err(mismatch(&detail));
                }
                let flexible = internal.filter(|topic| !fixed.contains(*topic));
                self.decided.extend(flexible.map(|topic| (topic.clone(), count)));
            }
        }
        Ok(())
    }

    /// A subtopology has as many tasks, and its changelog topics as many partitions, as its largest input.
    fn decide_tasks(&mut self) -> Result<SortedMap<Name, i32>, Problem> {
        let mut tasks = SortedMap::new();
        for one in &self.topology.subtopologies {
            let count = one.inputs().map(|topic| self.count(topic)).max();
            let count = count.ok_or_else(|| Problem::Invalid(format!("subtopology {} has no source topic", one.id)))?;
            self.decided.extend(one.changelog_topics.iter().map(|topic| (topic.name.clone(), count)));
            tasks.insert(one.id.clone(), count);
        }
        if STREAMS_TASKS_MAX < tasks.values().map(|&count| i64::from(count.max(0))).sum() {
            let why =
                format!("the topology has more than {STREAMS_TASKS_MAX} tasks: split it, or use fewer partitions");
            return Err(Problem::Invalid(why));
        }
        Ok(tasks)
    }
}

fn not_ready(code: i8, detail: &str) -> Problem {
    Problem::NotReady(Status::new(code, detail))
}

fn mismatch(detail: &str) -> Problem {
    not_ready(Status::INCORRECTLY_PARTITIONED_TOPICS, detail)
}

/// The first few names, if there are any.
fn summary<'a>(names: impl Iterator<Item = &'a Name>) -> Option<String> {
    const SHOWN: usize = 3;
    let names: SortedSet<&str> = names.map(|name| &**name).collect();
    let shown = names.iter().copied().take(SHOWN).collect::<Vec<_>>().join(", ");
    match names.len() {
        0 => None,
        1..=SHOWN => Some(shown),
        count => Some(format!("{shown} and {} more", count - SHOWN)),
    }
}
