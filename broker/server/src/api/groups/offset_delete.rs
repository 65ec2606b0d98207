//! OffsetDelete: deletes committed offsets of a group.

use host::Host;
use model::PartitionId;
use protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::{Answer, Ask, Groups};

use super::{name, unknown_topic_code};
use crate::api::{Handler, RequestContext};
use crate::coordinator::errors::group_code;

impl Handler for OffsetDeleteRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> OffsetDeleteResponse {
        let services = &context.services;
        let image = services.cluster.image();
        let unknown = unknown_topic_code(&services.cluster, &image, ErrorCode::UnknownTopicOrPartition);
        let (mut partitions, mut topics) = (Vec::new(), Vec::new());
        for topic in request.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            let (id, name) = (image.topic_ids.get(topic.name.as_str()).copied(), name(&topic.name));
            let responses = topic.partitions.iter().map(|requested| {
                let index = requested.partition_index;
                let response = OffsetDeleteResponsePartition::default().with_partition_index(index);
                if id.and_then(|topic| image.partition(PartitionId { topic, index })).is_none() {
                    return response.with_error_code(unknown);
                }
                partitions.push((name.clone(), index));
                response
            });
            let responses = responses.collect();
            topics.push(OffsetDeleteResponseTopic::default().with_name(topic.name).with_partitions(responses));
        }
        let delete = Ask::DeleteOffsets { group: name(&request.group_id), partitions };
        let response = OffsetDeleteResponse::default();
        match services.coordinators.send::<Groups>(delete).await {
            Ok(Answer::OffsetsDeleted(results)) => {
                let known =
                    topics.iter_mut().flat_map(|topic| &mut topic.partitions).filter(|one| one.error_code == NO_ERROR);
                for (partition, result) in known.zip(results) {
                    partition.error_code = result.as_ref().map_or_else(group_code, |()| NO_ERROR);
                }
                response.with_topics(topics)
            }
            Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(error) => response.with_error_code(error.code()),
        }
    }
}
