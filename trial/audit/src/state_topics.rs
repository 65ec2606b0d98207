//! Tells a topic in which an application keeps its state from one that carries work.
//!
//! The application writes both, and may subscribe to both. But it reads its state only up to where the topic ended
//! when it was assigned, and commits no further. A retry or repartition topic at which it hangs can look the same. So
//! a topic whose records contain their input, or are fetched as they arrive, counts as work, unless it is compacted or
//! every input has its outputs. If it is never fetched, the wire may not tell.

use std::sync::Arc;

use model::Time;
use model::sorted::SortedSet;

use crate::checks::Checks;
use crate::findings::pipelines::Matched;
use crate::logs::Logs;
use crate::positions::{COMMIT_INTERVAL_MAX, Reader};
use crate::traffic::{Partition, Send, Traffic};

/// The first sends to a topic decide whether it carries input. Each is compared with all earlier records.
const SAMPLES_MAX: usize = 8;
/// A shorter value may be part of another by chance.
const CONTAINED_BYTES_MIN: usize = 8;
/// Kafka Streams and Quix Streams put the group id into these names.
const STATE_SUFFIXES: [&str; 4] =
    ["-changelog", "-repartition", "-subscription-registration-topic", "-subscription-response-topic"];
const STATE_PREFIXES: [&str; 2] = ["changelog__", "repartition__"];

/// What the application has written to a topic.
#[derive(Debug)]
pub(crate) struct OwnTopic {
    pub(crate) since: Time,
    writers: SortedSet<u32>,
    samples: usize,
    /// Each sample has the value of a record of a topic that the application reads.
    carries_input: bool,
}

impl Traffic {
    /// Call it before the send is added.
    pub(crate) fn note_own_topic(&mut self, send: &Send) {
        let topic = &send.partition.topic;
        let is_sample =
            self.positions.own_topics.get(topic).is_none_or(|own| own.samples < SAMPLES_MAX && own.carries_input);
        let carries_input = is_sample.then(|| self.contains_input(send));
        let new = OwnTopic { since: send.sent, writers: Default::default(), samples: 0, carries_input: true };
        let own = self.positions.own_topics.entry(topic.clone()).or_insert(new);
        own.writers.insert(self.clients[send.client].process);
        own.samples += 1;
        own.carries_input &= carries_input.unwrap_or(true);
    }

    fn contains_input(&self, send: &Send) -> bool {
        let Some(value) = send.records.first().and_then(|one| one.raw().value.as_ref()) else { return false };
        let is_read = |other: &&Send| {
            other.partition.topic != send.partition.topic && self.positions.fetched.contains_key(&other.partition)
        };
        let inputs = self.sends.iter().rev().filter(is_read).flat_map(|other| &other.records);
        inputs.filter_map(|one| one.raw().value.as_ref()).any(|input| {
            input == value || CONTAINED_BYTES_MIN <= input.len() && value.windows(input.len()).any(|part| part == input)
        })
    }

    /// Whether a running test need not wait for the group to commit this topic. A first retry may take a while.
    pub(crate) fn looks_like_state(&self, group: &str, topic: &str, now: Time) -> bool {
        let is_old = |own: &OwnTopic| !own.carries_input && own.since + COMMIT_INTERVAL_MAX <= now;
        self.positions.own_topics.get(topic).is_some_and(is_old)
            && !self.fetches_new_records(group, topic)
            && self.only_restores(group, topic)
    }

    /// The final decision, for the verdict.
    pub(crate) fn is_state(&self, group: &str, topic: &str, logs: &Logs, checks: &Checks) -> bool {
        let are_pipelines_complete = || {
            let is_complete = |pipeline| {
                let matched = Matched::new(pipeline, self, &|topic| logs.committed_records(self, topic));
                matched.is_ok_and(|all| all.missing().next().is_none())
            };
            checks.pipelines.iter().any(|one| 0 < *one.times.start()) && checks.pipelines.iter().all(is_complete)
        };
        let Some(own) = self.positions.own_topics.get(topic) else { return false };
        let may_be_work = own.carries_input || self.fetches_new_records(group, topic);
        checks.pipelines.iter().all(|pipeline| pipeline.input != topic)
            && self.only_restores(group, topic)
            && (!may_be_work || logs.of_topic(topic).any(|(_, log)| log.is_compacted) || are_pipelines_complete())
    }

    /// Whether a topic that [`Traffic::is_state`] could also be a retry topic that has been paused all the time, and no
    /// check would miss its records.
    pub(crate) fn may_be_paused_work(&self, topic: &str, logs: &Logs, checks: &Checks) -> bool {
        let is_restored = |partition| 0 < self.fetched_by(partition, |_| true);
        !(checks.has_command
            || checks.pipelines.iter().any(|one| 0 < *one.times.start())
            || topic.contains("changelog")
            || logs.of_topic(topic).any(|(partition, log)| log.is_compacted || is_restored(partition)))
    }

    fn fetches_new_records(&self, group: &str, topic: &str) -> bool {
        let mut partitions = self.positions.readers.iter().filter(|(partition, _)| *partition.topic == *topic);
        partitions.any(|(partition, all)| {
            all.get(group)
                .is_some_and(|own| own.assigned_end < self.fetched_by(partition, |one| own.processes.contains(&one)))
        })
    }

    /// Whether the group's own processes write the topic, and it has never worked on what they wrote meanwhile.
    fn only_restores(&self, group: &str, topic: &str) -> bool {
        let positions = &self.positions;
        let of_group = positions.readers.iter().filter_map(|(partition, all)| Some((partition, all.get(group)?)));
        let (readers, others): (Vec<_>, Vec<_>) = of_group.partition(|(partition, _)| *partition.topic == *topic);
        let is_writer = |(_, reader): &(&Partition, &Reader)| {
            positions.own_topics.get(topic).is_some_and(|own| !own.writers.is_disjoint(&reader.processes))
        };
        if !readers.iter().any(is_writer) || readers.iter().any(|(one, own)| own.follows || positions.fed.contains(one))
        {
            return false;
        }
        if !positions.committing.contains(group) {
            return others.is_empty() && !self.fetches_new_records(group, topic);
        }
        // A member that hangs commits nothing, so the same member must have worked on another topic.
        let is_worked_on =
            |partition: &Partition| others.iter().any(|(other, own)| *other == partition && Some(0) < own.committed);
        self.assignments.iter().filter(|one| *one.group == *group).any(|one| {
            one.partitions.iter().any(|partition| *partition.topic == *topic) && one.partitions.iter().any(is_worked_on)
        })
    }

    /// Whether a process reads back what it writes to the topic, as it does with its state and its retries. A framework
    /// may not fetch an empty changelog, so the names that they derive from the group id count too.
    pub(crate) fn is_internal(&self, topic: &str) -> bool {
        let Some(own) = self.positions.own_topics.get(topic) else { return false };
        let fetched = self.positions.fetched.iter().filter(|(partition, _)| *partition.topic == *topic);
        let assigned = self.positions.readers.iter().filter(|(partition, _)| *partition.topic == *topic);
        let assigned = assigned.flat_map(|(_, all)| all.values()).flat_map(|reader| &reader.processes);
        let is_named_after = |group: &Arc<str>| {
            STATE_PREFIXES.iter().any(|prefix| topic.starts_with(&format!("{prefix}{group}--")))
                || topic.starts_with(&format!("{group}-")) && has_state_name(topic)
        };
        fetched.flat_map(|(_, by_process)| by_process.keys()).chain(assigned).any(|one| own.writers.contains(one))
            || self.reading_groups().iter().any(is_named_after)
    }
}

/// A guess for as long as no run has shown what the topic is.
pub(crate) fn has_state_name(topic: &str) -> bool {
    STATE_SUFFIXES.iter().any(|suffix| topic.ends_with(suffix))
        || STATE_PREFIXES.iter().any(|prefix| topic.starts_with(prefix))
}
