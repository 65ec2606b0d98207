//! Metadata: the live brokers, and the leader and replicas of each partition.

use std::time::Duration;

use host::Host;
use model::sorted::SortedSet;
use model::{BrokerId, Bug};
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic};
use protocol::messages::{MetadataRequest, MetadataResponse, TopicName, Uuid, string, topic_id, topic_name, uuid};
use protocol::{ErrorCode, NO_ERROR, Operation, Resource};
use roles::controller::{Image, Partition, Topic, check_topic_name};

use crate::api::admin::auto_create;
use crate::api::authorization::OMITTED;
use crate::api::{Access, Handler, RequestContext, Services, wire_id, wire_ids};
use crate::cluster::Cluster;
use crate::coordinator::is_internal;

/// How long a request waits while the cluster or this broker is starting. After a response without brokers a client
/// would not retry for a long time, and metadata from before the restart would give it stale leaders and topics.
const START_WAIT_MAX: Duration = Duration::from_secs(5);

/// First version in which a request can name topics by id.
const TOPIC_IDS_SINCE: i16 = 12;

impl Handler for MetadataRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> MetadataResponse {
        let (services, version) = (&context.services, context.version);
        let requested = request.topics.as_deref().unwrap_or_default();
        if !is_valid(version, requested) {
            let refused = requested.iter().map(|topic| {
                MetadataResponseTopic::default()
                    .with_error_code(ErrorCode::InvalidRequest.code())
                    .with_name(Some(topic.name.clone().unwrap_or_default()))
                    .with_topic_id(topic.topic_id)
            });
            let response = MetadataResponse::default().with_error_code(ErrorCode::InvalidRequest.code());
            return response.with_topics(refused.collect());
        }
        let is_ready = |image: &Image| has_live_broker(image) && services.cluster.is_caught_up(image);
        if !is_ready(&services.cluster.image()) {
            model::reached!("a client asked a broker that did not know the cluster yet");
            let mut applied = services.cluster.applied.subscribe();
            let started = applied.wait_for(|image| is_ready(image));
            let _in_time = host::timeout(&services.host, START_WAIT_MAX, started).await.is_ok();
        }
        build_response(context, request)
    }
}

fn is_valid(version: i16, requested: &[MetadataRequestTopic]) -> bool {
    if requested.iter().any(|topic| !topic.topic_id.is_nil()) {
        TOPIC_IDS_SINCE <= version
    } else {
        requested.iter().all(|topic| topic.name.is_some())
    }
}

fn has_live_broker(image: &Image) -> bool {
    image.brokers.values().any(|registration| !registration.fenced)
}

/// The cluster as the clients of one listener see it.
struct View<'a> {
    image: &'a Image,
    listener: &'a str,
    version: i16,
    access: &'a Access,
    includes_operations: bool,
}

fn build_response<H: Host>(context: &RequestContext<H>, request: MetadataRequest) -> MetadataResponse {
    let (RequestContext { services, access, .. }, version) = (context, context.version);
    let (image, listener) = (services.cluster.image(), &*context.session.listener.name);
    let includes_operations = request.include_topic_authorized_operations;
    let view = View { image: &image, listener, version, access, includes_operations };
    // Version 0 has no null list: an empty one requests all topics (KIP-4).
    let all = request.topics.is_none() || (version == 0 && request.topics.as_ref().is_some_and(Vec::is_empty));
    let requested = request.topics.unwrap_or_default();
    let mut ids = SortedSet::new();
    let by_id = requested.iter().map(|topic| topic.topic_id).filter(|id| !id.is_nil() && ids.insert(*id));
    let by_id: Vec<_> = by_id.map(|id| view.topic_by_id(id)).collect();
    let topics = if all {
        let lists_all = services.host.planted().has(Bug::HiddenTopicsListed);
        let visible = image
            .topics
            .values()
            .filter(|topic| lists_all || access.permits(Operation::Describe, Resource::Topic, &topic.name));
        visible.map(|topic| view.topic(topic)).collect()
    } else if !by_id.is_empty() {
        // With any id in the request Kafka ignores all names. The Java client sends an empty name with each id.
        by_id
    } else {
        let may_create = services.config.auto_create_topics && (version < 4 || request.allow_auto_topic_creation);
        let (mut to_create, mut seen) = (Vec::new(), SortedSet::new());
        let names = requested.into_iter().filter_map(|topic| topic.name).filter(|name| seen.insert(name.clone()));
        let topics = names.map(|name| by_name(services, &view, name, may_create.then_some(&mut to_create))).collect();
        auto_create::create_for(context, to_create);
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
        .with_cluster_authorized_operations(if request.include_cluster_authorized_operations {
            access.cluster_operations()
        } else {
            OMITTED
        })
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
    let (access, topic) = (view.access, view.image.topic_by_name(&name));
    let needs_create = topic.is_none() && to_create.is_some() && !access.permits_on_cluster(Operation::Create);
    let of_creation = || needs_create.then(|| access.denial_of(Operation::Create, Resource::Topic, &name))?;
    if let Some(code) = access.denial(Resource::Topic, &name).or_else(of_creation) {
        return MetadataResponseTopic::default().with_error_code(code).with_name(Some(name));
    }
    if let Some(topic) = topic {
        return view.topic(topic);
    }
    let error = if check_topic_name(&name).is_err() {
        ErrorCode::InvalidTopicException
    } else if !services.cluster.is_caught_up(view.image) {
        ErrorCode::LeaderNotAvailable
    } else {
        if let Some(to_create) = to_create {
            to_create.push(name.clone());
        }
        ErrorCode::UnknownTopicOrPartition
    };
    MetadataResponseTopic::default()
        .with_error_code(error.code())
        .with_is_internal(is_internal(&name))
        .with_topic_authorized_operations(view.operations(&name))
        .with_name(Some(name))
}

impl View<'_> {
    fn operations(&self, topic: &str) -> i32 {
        if self.includes_operations { self.access.operations(Resource::Topic, topic) } else { OMITTED }
    }

    fn topic_by_id(&self, id: Uuid) -> MetadataResponseTopic {
        let code = match self
            .image
            .topics
            .get(&topic_id(id))
            .map(|topic| (topic, self.access.denial(Resource::Topic, &topic.name)))
        {
            Some((topic, None)) => return self.topic(topic),
            Some((_, Some(code))) => code,
            None => ErrorCode::UnknownTopicId.code(),
        };
        MetadataResponseTopic::default().with_error_code(code).with_name(None).with_topic_id(id)
    }

    fn topic(&self, topic: &Topic) -> MetadataResponseTopic {
        let partitions = (0..).zip(&topic.partitions).map(|(index, partition)| self.partition(index, partition));
        MetadataResponseTopic::default()
            .with_name(Some(topic_name(&topic.name)))
            .with_topic_id(uuid(topic.id))
            .with_is_internal(is_internal(&topic.name))
            .with_partitions(partitions.collect())
            .with_topic_authorized_operations(self.operations(&topic.name))
    }

    fn partition(&self, index: i32, partition: &Partition) -> MetadataResponsePartition {
        let lacks_listener = |leader: &BrokerId| {
            self.image.brokers.get(leader).is_some_and(|known| known.endpoint_by(self.listener).is_none())
        };
        // Clients of version 0 look up the address of every replica, so they only get those that have one.
        let is_listed = |id: &BrokerId| {
            0 < self.version || self.image.brokers.get(id).is_some_and(|known| !known.fenced) && !lacks_listener(id)
        };
        let listed = |ids: &[BrokerId]| ids.iter().filter(|id| is_listed(id)).map(|id| wire_id(Some(*id))).collect();
        // Older clients do not know LISTENER_NOT_FOUND.
        let unreachable = if self.version < 6 { ErrorCode::LeaderNotAvailable } else { ErrorCode::ListenerNotFound };
        let (leader, error) = match partition.leader {
            None => (None, ErrorCode::LeaderNotAvailable.code()),
            Some(leader) if lacks_listener(&leader) => (None, unreachable.code()),
            leader if !partition.replicas.iter().all(is_listed) => (leader, ErrorCode::ReplicaNotAvailable.code()),
            leader => (leader, NO_ERROR),
        };
        MetadataResponsePartition::default()
            .with_error_code(error)
            .with_partition_index(index)
            .with_leader_id(wire_id(leader))
            .with_leader_epoch(partition.leader_epoch.0)
            .with_replica_nodes(listed(&partition.replicas))
            .with_isr_nodes(listed(&partition.in_sync))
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
