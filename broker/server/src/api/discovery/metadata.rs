//! Metadata: the live brokers, and the leader and replicas of each partition.

use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::BrokerId;
use protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic};
use protocol::messages::{MetadataRequest, MetadataResponse, TopicName, string, topic_id, topic_name, uuid};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{Image, Partition, Topic, check_topic_name};

use crate::api::admin::auto_create;
use crate::api::{Handler, RequestContext, Services, wire_id, wire_ids};
use crate::cluster::Cluster;
use crate::coordinator::is_internal;

/// How long a request waits while the cluster or this broker is starting. After a response without brokers a client
/// would not retry for a long time, and metadata from before the restart would give it stale leaders and topics.
const START_WAIT_MAX: Duration = Duration::from_secs(5);

impl Handler for MetadataRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> MetadataResponse {
        let (services, version, listener) =
            (&context.services, context.version, &*context.session.listener.advertised_name);
        let is_ready = |image: &Image| has_live_broker(image) && services.cluster.is_caught_up(image);
        if !is_ready(&services.cluster.image()) {
            model::reached!("a client asked a broker that did not know the cluster yet");
            let mut applied = services.cluster.applied.subscribe();
            let started = applied.wait_for(|image| is_ready(image));
            let _in_time = host::timeout(&services.host, START_WAIT_MAX, started).await.is_ok();
        }
        build_response(services, version, listener, request)
    }
}

fn has_live_broker(image: &Image) -> bool {
    image.brokers.values().any(|registration| !registration.fenced)
}

/// The cluster as the clients of one listener see it.
struct View<'a> {
    image: &'a Image,
    listener: &'a str,
    /// The error for a leader that lacks this listener. Older clients do not know LISTENER_NOT_FOUND.
    unreachable: ErrorCode,
}

fn build_response<H: Host>(
    services: &Arc<Services<H>>,
    version: i16,
    listener: &str,
    request: MetadataRequest,
) -> MetadataResponse {
    let image = services.cluster.image();
    let unreachable = if version < 6 { ErrorCode::LeaderNotAvailable } else { ErrorCode::ListenerNotFound };
    let view = View { image: &image, listener, unreachable };
    // Version 0 has no null list: an empty one requests all topics (KIP-4).
    let all = request.topics.is_none() || (version == 0 && request.topics.as_ref().is_some_and(Vec::is_empty));
    let topics = if all {
        image.topics.values().map(|topic| view.topic(topic)).collect()
    } else {
        let requested = request.topics.unwrap_or_default();
        let may_create = services.config.auto_create_topics && (version < 4 || request.allow_auto_topic_creation);
        let mut to_create = Vec::new();
        let topics = requested
            .into_iter()
            .map(|topic| match topic.name {
                Some(name) => by_name(services, &view, name, may_create.then_some(&mut to_create)),
                None => match image.topics.get(&topic_id(topic.topic_id)) {
                    Some(known) => view.topic(known),
                    None => MetadataResponseTopic::default()
                        .with_error_code(ErrorCode::UnknownTopicId.code())
                        .with_topic_id(topic.topic_id),
                },
            })
            .collect();
        auto_create::create(services, to_create);
        topics
    };
    let live = image.brokers.iter().filter(|(_, registration)| !registration.fenced);
    let brokers = live.filter_map(|(id, registration)| {
        let endpoint = registration.endpoint_by(listener)?;
        let broker = MetadataResponseBroker::default()
            .with_node_id(wire_id(Some(*id)))
            .with_host(string(&endpoint.host))
            .with_port(i32::from(endpoint.port))
            .with_rack(registration.rack.as_deref().map(string));
        Some(broker)
    });
    MetadataResponse::default()
        .with_brokers(brokers.collect())
        .with_cluster_id(Some(string(&services.cluster.id.0)))
        .with_controller_id(wire_id(some_live_broker(&services.cluster, &image)))
        .with_topics(topics)
}

/// The broker that clients should send admin requests to. Any live broker forwards them, but the controller saves a
/// hop.
pub(super) fn some_live_broker<H: Host>(cluster: &Cluster<H>, image: &Image) -> Option<BrokerId> {
    let controller = cluster.metadata.leader().map(|(id, _)| id);
    let is_live = |id: &BrokerId| image.brokers.get(id).is_some_and(|registration| !registration.fenced);
    controller.filter(is_live).or_else(|| image.brokers.keys().copied().find(is_live))
}

/// A missing topic is added to `to_create`, which is `None` if auto-creation is not allowed.
fn by_name<H: Host>(
    services: &Services<H>,
    view: &View<'_>,
    name: TopicName,
    to_create: Option<&mut Vec<TopicName>>,
) -> MetadataResponseTopic {
    if let Some(topic) = view.image.topic_by_name(&name) {
        return view.topic(topic);
    }
    let error = if check_topic_name(&name).is_err() {
        ErrorCode::InvalidTopicException
    } else if !services.cluster.is_caught_up(view.image) {
        ErrorCode::LeaderNotAvailable
    } else if let Some(to_create) = to_create {
        to_create.push(name.clone());
        ErrorCode::LeaderNotAvailable
    } else {
        ErrorCode::UnknownTopicOrPartition
    };
    MetadataResponseTopic::default().with_error_code(error.code()).with_name(Some(name))
}

impl View<'_> {
    fn topic(&self, topic: &Topic) -> MetadataResponseTopic {
        let partitions = (0..).zip(&topic.partitions).map(|(index, partition)| self.partition(index, partition));
        MetadataResponseTopic::default()
            .with_name(Some(topic_name(&topic.name)))
            .with_topic_id(uuid(topic.id))
            .with_is_internal(is_internal(&topic.name))
            .with_partitions(partitions.collect())
    }

    fn partition(&self, index: i32, partition: &Partition) -> MetadataResponsePartition {
        let lacks_listener = |leader: &BrokerId| {
            self.image.brokers.get(leader).is_some_and(|known| known.endpoint_by(self.listener).is_none())
        };
        let (leader, error) = match partition.leader {
            None => (None, ErrorCode::LeaderNotAvailable.code()),
            Some(leader) if lacks_listener(&leader) => (None, self.unreachable.code()),
            leader => (leader, NO_ERROR),
        };
        MetadataResponsePartition::default()
            .with_error_code(error)
            .with_partition_index(index)
            .with_leader_id(wire_id(leader))
            .with_leader_epoch(partition.leader_epoch.0)
            .with_replica_nodes(wire_ids(&partition.replicas))
            .with_isr_nodes(wire_ids(&partition.in_sync))
            .with_offline_replicas(wire_ids(&offline_replicas(self.image, partition)))
    }
}

/// The replicas whose broker is fenced or unregistered, or whose log directory is offline.
pub(super) fn offline_replicas(image: &Image, partition: &Partition) -> Vec<BrokerId> {
    let is_offline = |id: &BrokerId| {
        let is_down = image.brokers.get(id).is_none_or(|registration| registration.fenced);
        is_down || image.is_in_lost_directory(partition, *id)
    };
    partition.replicas.iter().copied().filter(is_offline).collect()
}
