//! OffsetDelete: deletes committed offsets of a group.

use host::Host;
use protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::{Answer, Ask, Groups};

use super::name;
use crate::api::{Handler, RequestContext};
use crate::coordinator::errors::group_code;

impl Handler for OffsetDeleteRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> OffsetDeleteResponse {
        let services = &context.services;
        let partitions = request.topics.iter().flat_map(|topic| {
            let name = name(&topic.name);
            topic.partitions.iter().map(move |partition| (name.clone(), partition.partition_index))
        });
        let delete = Ask::DeleteOffsets { group: name(&request.group_id), partitions: partitions.collect() };
        let response = OffsetDeleteResponse::default();
        match services.coordinators.send::<Groups>(delete).await {
            Ok(Answer::OffsetsDeleted(results)) => {
                let mut codes = results.iter().map(|one| one.as_ref().map_or_else(group_code, |()| NO_ERROR));
                let mut topics = Vec::new();
                for topic in request.topics {
                    let partitions = topic.partitions.iter().map(|partition| {
                        OffsetDeleteResponsePartition::default()
                            .with_partition_index(partition.partition_index)
                            .with_error_code(codes.next().unwrap_or(ErrorCode::UnknownServerError.code()))
                    });
                    let partitions = partitions.collect();
                    topics.push(OffsetDeleteResponseTopic::default().with_name(topic.name).with_partitions(partitions));
                }
                response.with_topics(topics)
            }
            Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(error) => response.with_error_code(error.code()),
        }
    }
}
