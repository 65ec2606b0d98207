//! AlterPartitionReassignments and ListPartitionReassignments: move partitions to other brokers (KIP-455).
//!
//! The active controller decides on reassignments. Any node lists those in its own metadata.

use host::Host;
use model::BrokerId;
use model::sorted::SortedMap;
use protocol::NO_ERROR;
use protocol::messages::alter_partition_reassignments_request::ReassignableTopic;
use protocol::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use protocol::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse, error_message, topic_name,
};
use roles::controller::{Command, Image, Reassign, Reassignment, Refusal, Reply, Topic};

use crate::api::forward::{ApiError, request_timeout, submit_or_forward, wait_until_applied};
use crate::api::{Handler, RequestContext, wire_ids};
use crate::cluster::errors::controller_code;

/// The version in which the request is forwarded.
const VERSION: i16 = 1;

impl Handler for AlterPartitionReassignmentsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, mut request: Self) -> AlterPartitionReassignmentsResponse {
        let (cluster, version) = (&context.services.cluster, context.version);
        // Version 0 always allows it.
        request.allow_replication_factor_change |= version == 0;
        let partitions = request.topics.iter().flat_map(reassignments).collect();
        let allows_other_factor = request.allow_replication_factor_change;
        let command = Command::Reassign(Reassign { partitions, allows_other_factor });
        let base = AlterPartitionReassignmentsResponse::default()
            .with_allow_replication_factor_change(allows_other_factor)
            .with_error_message(None);
        let result = submit_or_forward(context, VERSION, &request, command, |reply| {
            let Reply::Reassigned(results) = reply else { return None };
            let mut results = results.into_iter();
            let topics = request.topics.iter().map(|topic| {
                let outcomes =
                    topic.partitions.iter().map(|requested| Some(outcome(requested.partition_index, results.next()?)));
                let outcomes: Option<Vec<_>> = outcomes.collect();
                Some(ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(outcomes?))
            });
            Some(base.clone().with_responses(topics.collect::<Option<Vec<_>>>()?))
        })
        .await;
        let mut response = result.unwrap_or_else(|error| {
            base.with_error_code(error.code).with_error_message(Some(error_message(&error.message)))
        });
        if response.error_code == NO_ERROR {
            let requested = request.topics.iter().flat_map(reassignments).zip(accepted(&response));
            let last: SortedMap<_, _> = requested
                .filter(|(_, accepted)| *accepted)
                .map(|(one, _)| ((one.topic.clone(), one.index), one))
                .collect();
            wait_until_applied(cluster, request_timeout(request.timeout_ms), |image| {
                last.values().all(|requested| is_applied(image, requested))
            })
            .await;
        }
        if version == 0 {
            // Version 0 does not have this field.
            response.allow_replication_factor_change = true;
        }
        response
    }
}

/// As in Kafka, the error is repeated for each partition.
pub(in crate::api) fn refuse_all(
    request: &AlterPartitionReassignmentsRequest,
    error: &ApiError,
) -> AlterPartitionReassignmentsResponse {
    let message = Some(error_message(&error.message));
    let refused =
        ReassignablePartitionResponse::default().with_error_code(error.code).with_error_message(message.clone());
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|one| refused.clone().with_partition_index(one.partition_index));
        ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
    });
    AlterPartitionReassignmentsResponse::default()
        .with_error_code(error.code)
        .with_error_message(message)
        .with_responses(topics.collect())
}

fn reassignments(topic: &ReassignableTopic) -> impl Iterator<Item = Reassignment> {
    topic.partitions.iter().map(|requested| Reassignment {
        topic: topic.name.to_string(),
        index: requested.partition_index,
        replicas: requested.replicas.as_ref().map(|ids| ids.iter().map(|id| BrokerId(id.0)).collect()),
    })
}

/// For each partition, whether its reassignment was accepted.
fn accepted(response: &AlterPartitionReassignmentsResponse) -> impl Iterator<Item = bool> {
    response.responses.iter().flat_map(|topic| &topic.partitions).map(|partition| partition.error_code == NO_ERROR)
}

/// True once this node's metadata reflects the reassignment.
fn is_applied(image: &Image, requested: &Reassignment) -> bool {
    let index = usize::try_from(requested.index).unwrap_or(usize::MAX);
    let partition = image.topic_by_name(&requested.topic).and_then(|topic| topic.partitions.get(index));
    partition.is_none_or(|partition| match &requested.replicas {
        Some(target) => partition.replicas.starts_with(target),
        None => !partition.is_moving(),
    })
}

fn outcome(index: i32, result: Result<(), Refusal>) -> ReassignablePartitionResponse {
    let outcome = ReassignablePartitionResponse::default().with_partition_index(index).with_error_message(None);
    match result {
        Ok(()) => outcome,
        Err(refusal) => outcome
            .with_error_code(controller_code(&refusal))
            .with_error_message(Some(error_message(&refusal.to_string()))),
    }
}

impl Handler for ListPartitionReassignmentsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ListPartitionReassignmentsResponse {
        let cluster = &context.services.cluster;
        let image = cluster.image();
        let topics = match &request.topics {
            None => image.topics.values().filter_map(|topic| ongoing(topic, |_index| true)).collect(),
            Some(requested) => {
                let ongoing = requested.iter().filter_map(|requested| {
                    let topic = image.topic_by_name(&requested.name)?;
                    ongoing(topic, |index| requested.partition_indexes.contains(&index))
                });
                ongoing.collect()
            }
        };
        ListPartitionReassignmentsResponse::default().with_error_message(None).with_topics(topics)
    }
}

/// As in Kafka, the response repeats the requested partitions.
pub(in crate::api) fn refuse_listing(
    request: &ListPartitionReassignmentsRequest,
    code: i16,
) -> ListPartitionReassignmentsResponse {
    let topics = request.topics.iter().flatten().map(|topic| {
        let partitions = topic
            .partition_indexes
            .iter()
            .map(|&index| OngoingPartitionReassignment::default().with_partition_index(index));
        OngoingTopicReassignment::default().with_name(topic.name.clone()).with_partitions(partitions.collect())
    });
    ListPartitionReassignmentsResponse::default().with_error_code(code).with_topics(topics.collect())
}

/// The requested partitions of a topic that are being reassigned, if there are any.
fn ongoing(topic: &Topic, is_requested: impl Fn(i32) -> bool) -> Option<OngoingTopicReassignment> {
    let moving =
        (0..).zip(&topic.partitions).filter(|(index, partition)| is_requested(*index) && partition.is_moving());
    let partitions: Vec<_> = moving
        .map(|(index, partition)| {
            OngoingPartitionReassignment::default()
                .with_partition_index(index)
                .with_replicas(wire_ids(&partition.replicas))
                .with_adding_replicas(wire_ids(&partition.adding))
                .with_removing_replicas(wire_ids(&partition.removing))
        })
        .collect();
    let is_moving = !partitions.is_empty();
    is_moving
        .then(|| OngoingTopicReassignment::default().with_name(topic_name(&topic.name)).with_partitions(partitions))
}
