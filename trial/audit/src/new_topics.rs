//! A consumer that subscribes to a topic before it exists finds it only with its next periodic Metadata request. An
//! application that creates its retry topic by writing to it is therefore idle for minutes, with work left.

use std::sync::Arc;
use std::time::Duration;

use model::Time;
use model::sorted::SortedSet;
use protocol::ErrorCode;
use protocol::consumer_protocol::Subscription;
use protocol::messages::{JoinGroupRequest, MetadataRequest, MetadataResponse};

use crate::traffic::Traffic;

/// The default of `metadata.max.age.ms` and its like in the common clients, and time for a rebalance.
const DISCOVERY_MAX: Duration = Duration::from_secs(315);

/// What a client has asked about topics. A subscription does not show which ones it misses: librdkafka leaves them out,
/// and clients resolve patterns themselves.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    named: SortedSet<Arc<str>>,
    /// It has asked for these by name, and they did not exist.
    missing: SortedSet<Arc<str>>,
    /// The topics that existed when it first asked for all.
    listed: Option<SortedSet<Arc<str>>>,
    /// It has subscribed to a topic that it knows only from that list.
    has_pattern: bool,
}

impl Lookups {
    pub(crate) fn note_metadata(&mut self, request: &MetadataRequest, response: &MetadataResponse) {
        let names = response.topics.iter().filter_map(|one| Some((one.name.as_ref()?.as_str(), one.error_code)));
        if request.topics.is_none() {
            self.listed.get_or_insert_with(|| names.map(|(name, _)| name.into()).collect());
            return;
        }
        for (name, error) in names {
            self.named.insert(name.into());
            if error == ErrorCode::UnknownTopicOrPartition.code() && !request.allow_auto_topic_creation {
                self.missing.insert(name.into());
            }
        }
    }

    pub(crate) fn note_join(&mut self, request: &JoinGroupRequest) {
        let subscription = request.protocols.first().and_then(|protocol| Subscription::decode(&protocol.metadata));
        let mut topics = subscription.into_iter().flat_map(|subscription| subscription.topics);
        self.has_pattern |= topics.any(|topic| !self.named.contains(topic.as_str()));
    }

    fn misses(&self, topic: &str) -> bool {
        self.missing.contains(topic) || self.has_pattern && self.listed.as_ref().is_some_and(|all| !all.contains(topic))
    }
}

impl Traffic {
    /// The time until which a running group member may still find a topic that the application first wrote before
    /// `before`, and that nothing reads yet.
    pub(crate) fn discovery_end(&self, before: Time) -> Option<Time> {
        let positions = &self.positions;
        let is_missed = |topic: &str| {
            positions.lookups.iter().any(|(client, lookups)| {
                let client = &self.clients[*client];
                client.session_timeout.is_some() && self.gone_since(client.process).is_none() && lookups.misses(topic)
            })
        };
        let is_read = |topic: &str| positions.fetched.keys().any(|partition| *partition.topic == *topic);
        let own = positions.own_topics.iter().filter(|(_, own)| own.since < before);
        own.filter(|(topic, _)| is_missed(topic) && !is_read(topic)).map(|(_, own)| own.since + DISCOVERY_MAX).max()
    }
}
