//! Lets consumers and pipelines join their group as threads of a Kafka Streams application.

use std::sync::Arc;

use client::{ConsumerConfig, GroupConfig, GroupConsumer, StreamsEvent, StreamsThread};
use evidence::Annotation;
use model::streams::{InternalTopic, Subtopology, TaskSet, Topology};
use parking_lot::Mutex;
use scenarios::{Spec, StreamsGroup};

use super::ClientHost;

/// The streams groups of a run, each with its members in the order in which they first joined.
#[derive(Clone, Default)]
pub(crate) struct StreamsGroups(Arc<[(StreamsGroup, Mutex<Vec<String>>)]>);

impl StreamsGroups {
    pub(crate) fn new(scenario: &Spec) -> StreamsGroups {
        StreamsGroups(scenario.streams_groups.iter().map(|group| (group.clone(), Mutex::default())).collect())
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(group, _)| group.name == name)
    }

    /// Joins any group: a streams group if the scenario says so, and otherwise as `config` says.
    pub(super) fn join<H: ClientHost>(
        &self,
        host: &H,
        reading: ConsumerConfig,
        config: GroupConfig,
        topics: &[String],
    ) -> GroupConsumer<H> {
        let Some((group, members)) = self.0.iter().find(|(group, _)| group.name == config.group) else {
            return GroupConsumer::new(host.clone(), reading, config, topics);
        };
        let mut members = members.lock();
        let place = members.iter().position(|name| name == host.name()).unwrap_or_else(|| {
            members.push(host.name().into());
            members.len() - 1
        });
        let process = format!("process-{}", 1 + place / group.threads as usize);
        let thread = StreamsThread {
            topology: topology(group, topics),
            process: process.as_str().into(),
            observer: Box::new(observer(host.clone(), group.name.clone(), process)),
        };
        GroupConsumer::streams(host.clone(), reading, config, thread)
    }
}

fn topology(group: &StreamsGroup, topics: &[String]) -> Topology {
    let internal =
        |suffix: &str| InternalTopic { name: format!("{}-{suffix}", group.name).into(), ..Default::default() };
    let subtopology = |id: usize| Subtopology {
        id: id.to_string().into(),
        changelog_topics: group.stateful.then(|| internal(&format!("{id}-changelog"))).into_iter().collect(),
        ..Default::default()
    };
    let reader =
        |(id, topic): (usize, &String)| Subtopology { source_topics: vec![topic.as_str().into()], ..subtopology(id) };
    let mut subtopologies: Vec<Subtopology> = topics.iter().enumerate().map(reader).collect();
    if let Some(first) = subtopologies.first_mut().filter(|_| group.stateful) {
        let repartition = internal("repartition");
        first.repartition_sinks.push(repartition.name.clone());
        subtopologies.push(Subtopology { repartition_sources: vec![repartition], ..subtopology(topics.len()) });
    }
    Topology { epoch: 0, subtopologies }
}

/// Adds a member's heartbeats to the trace.
fn observer(host: impl ClientHost, group: String, process: String) -> impl Fn(StreamsEvent<'_>) + Send + Sync {
    let names = |tasks: &TaskSet| tasks.iter().map(|(id, partition)| format!("{id}_{partition}")).collect();
    move |event| {
        let annotation = match event {
            StreamsEvent::Heartbeat { epoch, tasks } => Annotation::StreamsHeartbeat {
                group: group.clone(),
                process: process.clone(),
                epoch,
                active: names(&tasks.active),
                standby: names(&tasks.standby),
            },
            StreamsEvent::Accepted => Annotation::StreamsHeartbeatAccepted,
        };
        host.note(annotation.into());
    }
}
