//! DescribeTopicPartitions: topics in pages, so that the size of a response does not grow with the cluster (KIP-966).

use host::Host;
use model::{PartitionId, TopicId};
use protocol::messages::describe_topic_partitions_response::{
    Cursor, DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
};
use protocol::messages::{DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse, topic_name, uuid};
use protocol::{ErrorCode, Operation, Resource};
use roles::controller::{Image, Partition, check_topic_name};

use super::metadata::offline_replicas;
use crate::api::{Handler, RequestContext, wire_id, wire_ids};
use crate::coordinator::is_internal;

impl Handler for DescribeTopicPartitionsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeTopicPartitionsResponse {
        if !has_valid_cursor(&request) {
            let refused = request.topics.into_iter().map(|topic| {
                let result = DescribeTopicPartitionsResponseTopic::default().with_name(Some(topic.name));
                result.with_error_code(ErrorCode::InvalidRequest.code())
            });
            return DescribeTopicPartitionsResponse::default().with_topics(refused.collect());
        }
        let (cluster, access) = (&context.services.cluster, &context.access);
        let image = cluster.image();
        let page_max = cluster.config.added().described_partitions_max;
        let mut remaining = usize::try_from(request.response_partition_limit).unwrap_or(0).clamp(1, page_max);
        let mut names: Vec<&str> = match request.topics.as_slice() {
            [] => image
                .topic_ids
                .keys()
                .map(String::as_str)
                .filter(|name| access.permits(Operation::Describe, Resource::Topic, name))
                .collect(),
            requested => requested.iter().map(|topic| topic.name.as_str()).collect(),
        };
        names.sort_unstable();
        names.dedup();
        let (from, mut first) = match &request.cursor {
            Some(cursor) => (cursor.topic_name.as_str(), usize::try_from(cursor.partition_index).unwrap_or(0)),
            None => ("", 0),
        };
        let mut response = DescribeTopicPartitionsResponse::default();
        for name in names.into_iter().filter(|name| from <= *name) {
            if name != from {
                first = 0;
            }
            if remaining == 0 {
                return response.with_next_cursor(Some(cursor(name, first)));
            }
            let result = DescribeTopicPartitionsResponseTopic::default().with_name(Some(topic_name(name)));
            if let Some(code) = access.denial(Resource::Topic, name) {
                response.topics.push(result.with_error_code(code));
                continue;
            }
            let result = result
                .with_is_internal(is_internal(name))
                .with_topic_authorized_operations(access.operations(Resource::Topic, name));
            let Some(topic) = image.topic_by_name(name) else {
                let is_name = check_topic_name(name).is_ok();
                let error = if is_name { ErrorCode::UnknownTopicOrPartition } else { ErrorCode::InvalidTopicException };
                response.topics.push(result.with_error_code(error.code()));
                continue;
            };
            let page = topic.partitions.iter().enumerate().skip(first).take(remaining);
            let described: Vec<_> =
                page.map(|(index, partition)| describe(&image, topic.id, index, partition)).collect();
            let end = first + described.len();
            remaining -= described.len();
            response.topics.push(result.with_topic_id(uuid(topic.id)).with_partitions(described));
            if end < topic.partitions.len() {
                return response.with_next_cursor(Some(cursor(name, end)));
            }
        }
        response
    }
}

fn has_valid_cursor(request: &DescribeTopicPartitionsRequest) -> bool {
    request.cursor.as_ref().is_none_or(|cursor| {
        let is_requested = request.topics.is_empty() || request.topics.iter().any(|one| one.name == cursor.topic_name);
        is_requested && 0 <= cursor.partition_index
    })
}

fn cursor(topic: &str, partition: usize) -> Cursor {
    Cursor::default()
        .with_topic_name(topic_name(topic))
        .with_partition_index(i32::try_from(partition).unwrap_or(i32::MAX))
}

fn describe(
    image: &Image,
    topic: TopicId,
    index: usize,
    partition: &Partition,
) -> DescribeTopicPartitionsResponsePartition {
    let index = i32::try_from(index).unwrap_or(i32::MAX);
    DescribeTopicPartitionsResponsePartition::default()
        .with_partition_index(index)
        .with_leader_id(wire_id(partition.leader))
        .with_leader_epoch(partition.leader_epoch.0)
        .with_replica_nodes(wire_ids(&partition.replicas))
        .with_isr_nodes(wire_ids(&partition.in_sync))
        .with_eligible_leader_replicas(Some(wire_ids(image.eligible_replicas(PartitionId { topic, index }))))
        .with_last_known_elr(Some(Vec::new()))
        .with_offline_replicas(wire_ids(&offline_replicas(image, partition)))
}
