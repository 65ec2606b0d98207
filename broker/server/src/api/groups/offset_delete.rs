//! OffsetDelete: a group forgets how far it has read.

use std::sync::Arc;

use host::Host;
use protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use protocol::{ErrorCode, NO_ERROR, Response};
use roles::group::{Answer as Decided, Ask, Groups};

use super::name;
use crate::api::Services;
use crate::api::dispatch::Answer;
use crate::coordinator::errors::group_code;

pub(crate) fn handle<H: Host>(services: &Arc<Services<H>>, request: OffsetDeleteRequest) -> Answer {
    let partitions = request.topics.iter().flat_map(|topic| {
        let name = name(&topic.name);
        topic.partitions.iter().map(move |partition| (name.clone(), partition.partition_index))
    });
    let delete = Ask::DeleteOffsets { group: name(&request.group_id), partitions: partitions.collect() };
    let answer = services.coordinators.send::<Groups>(delete);
    Answer::later(async move {
        let response = OffsetDeleteResponse::default();
        Response::OffsetDelete(match answer.await {
            Ok(Decided::OffsetsDeleted(results)) => {
                let mut codes = results.iter().map(|one| one.as_ref().map_or_else(group_code, |()| NO_ERROR));
                let mut topics = Vec::new();
                for topic in request.topics {
                    let partitions = topic.partitions.iter().map(|partition| {
                        OffsetDeleteResponsePartition::default()
                            .with_partition_index(partition.partition_index)
                            .with_error_code(codes.next().unwrap_or(NO_ERROR))
                    });
                    let partitions = partitions.collect();
                    topics.push(OffsetDeleteResponseTopic::default().with_name(topic.name).with_partitions(partitions));
                }
                response.with_topics(topics)
            }
            Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(why) => response.with_error_code(why.code()),
        })
    })
}
