//! The partitions of a request that commits or deletes offsets. Only those that exist go to the coordinator.

use host::Host;
use model::sorted::SortedSet;
use model::{PartitionId, TopicId};
use protocol::messages::{TopicName, Uuid, topic_id};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::Image;
use roles::group::{Name, Refusal};

use super::unknown_topic_code;
use crate::cluster::Cluster;
use crate::coordinator::errors::group_code;

/// A topic as the request identifies it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::api) enum TopicKey {
    Name(TopicName),
    Id(Uuid),
}

/// The index and the error code of each partition of a topic.
type Codes = Vec<(i32, i16)>;

#[derive(Default)]
pub(in crate::api) struct OffsetPartitions {
    topics: Vec<(TopicKey, Codes)>,
    known: SortedSet<TopicId>,
    has_unknown: bool,
}

impl OffsetPartitions {
    /// Adds a topic of the request. Returns its partitions that exist, each with the topic's name.
    pub(in crate::api) fn add<'a, H: Host, P>(
        &mut self,
        (cluster, image): (&Cluster<H>, &Image),
        key: TopicKey,
        partitions: &'a [P],
        index: impl Fn(&P) -> i32,
    ) -> Vec<(Name, &'a P)> {
        let (topic, missing) = match &key {
            TopicKey::Name(name) => (image.topic_by_name(name), ErrorCode::UnknownTopicOrPartition),
            TopicKey::Id(id) => (image.topics.get(&topic_id(*id)), ErrorCode::UnknownTopicId),
        };
        let error = if topic.is_some() { ErrorCode::UnknownTopicOrPartition } else { missing };
        let name: Name = topic.map_or("", |topic| &topic.name).into();
        let (mut codes, mut existing) = (Vec::new(), Vec::new());
        for partition in partitions {
            let index = index(partition);
            if topic.is_some_and(|topic| image.partition(PartitionId { topic: topic.id, index }).is_some()) {
                codes.push((index, NO_ERROR));
                existing.push((name.clone(), partition));
            } else {
                codes.push((index, unknown_topic_code(cluster, image, error)));
            }
        }
        self.known.extend(topic.map(|topic| topic.id));
        self.has_unknown |= topic.is_none() || existing.len() < codes.len();
        if topic.is_none() || !codes.is_empty() {
            self.topics.push((key, codes));
        }
        existing
    }

    /// The precondition that none of the topics has been deleted since. The coordinator may already have removed that
    /// topic's offsets, and a later one would then apply to the next topic of that name.
    pub(in crate::api) fn topics_remain<H: Host>(&self, cluster: &Cluster<H>) -> impl FnOnce() -> bool + Send + use<H> {
        // Coordinators learn of a deletion before the applied metadata has it.
        let (ids, committed) = (self.known.clone(), cluster.metadata.images());
        move || ids.iter().all(|id| committed.borrow().topics.contains_key(id))
    }

    /// The codes for the response, given the coordinator's result for each partition that exists, or its error code.
    pub(in crate::api) fn finish(mut self, results: Result<Vec<Result<(), Refusal>>, i16>) -> Vec<(TopicKey, Codes)> {
        let existing = self.topics.iter_mut().flat_map(|(_, codes)| codes).filter(|(_, code)| *code == NO_ERROR);
        for (number, (_, code)) in existing.enumerate() {
            *code = match results.as_ref().map(|results| results.get(number)) {
                Ok(Some(result)) => result.as_ref().map_or_else(group_code, |()| NO_ERROR),
                Ok(None) => ErrorCode::UnknownServerError.code(),
                Err(code) => *code,
            };
        }
        // Only then does Kafka merge the entries of a topic that the request repeats.
        if self.has_unknown {
            self.topics.sort_by(|left, right| left.0.cmp(&right.0));
            self.topics.dedup_by(|later, kept| {
                let is_repeat = later.0 == kept.0;
                if is_repeat {
                    kept.1.append(&mut later.1);
                }
                is_repeat
            });
        }
        self.topics
    }
}

impl TopicKey {
    /// Empty if the request has an id.
    pub(in crate::api) fn name(&self) -> TopicName {
        if let TopicKey::Name(name) = self { name.clone() } else { TopicName::default() }
    }

    /// Nil if the request has a name.
    pub(in crate::api) fn id(&self) -> Uuid {
        if let TopicKey::Id(id) = self { *id } else { Uuid::nil() }
    }
}
