//! AlterShareGroupOffsets and DeleteShareGroupOffsets, for a share group without members.

use std::collections::BTreeMap;

use host::Host;
use model::{Offset, PartitionId, TopicId};
use protocol::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition as AlteredPartition, AlterShareGroupOffsetsResponseTopic as AlteredTopic,
};
use protocol::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as DeletedTopic;
use protocol::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, string, uuid,
};
use protocol::{ErrorCode, Resource};
use roles::controller::Image;
use roles::group::share::{ShareRequest, ShareResponse};
use roles::group::{Answer, Ask};

use super::ensure_state_topic;
use crate::api::groups::{name, send_to_named_group};
use crate::api::{Handler, RequestContext};
use crate::coordinator::CoordinatorError;

const UNKNOWN: i16 = ErrorCode::UnknownTopicOrPartition.code();

impl Handler for AlterShareGroupOffsetsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AlterShareGroupOffsetsResponse {
        let (image, mut offsets, mut results) = (context.services.cluster.image(), BTreeMap::new(), Vec::new());
        for topic in request.topics {
            let id = find_topic(context, &image, &topic.topic_name);
            if id.is_err() && topic.partitions.is_empty() {
                continue;
            }
            let partitions = topic.partitions.iter().map(|one| {
                let result = AlteredPartition::default().with_partition_index(one.partition_index);
                match id.map(|topic| PartitionId { topic, index: one.partition_index }) {
                    Err(code) => result.with_error_code(code),
                    Ok(id) if image.partition(id).is_none() => result.with_error_code(UNKNOWN),
                    Ok(_) if one.start_offset < 0 => result
                        .with_error_code(ErrorCode::InvalidRequest.code())
                        .with_error_message(Some(string("a start offset must not be negative"))),
                    Ok(id) => {
                        offsets.insert(id, Offset(one.start_offset));
                        result
                    }
                }
            });
            let result = AlteredTopic::default().with_partitions(partitions.collect());
            results.push(result.with_topic_name(topic.topic_name).with_topic_id(id.map(uuid).unwrap_or_default()));
        }
        if !offsets.is_empty() {
            ensure_state_topic(context);
        }
        let reset = Ask::Share { group: name(&request.group_id), request: ShareRequest::ResetOffsets(offsets) };
        let response = AlterShareGroupOffsetsResponse::default();
        match send(context, &image, reset).await {
            Ok(_) => response.with_responses(results),
            Err(error) => response.with_error_code(error.code()).with_error_message(error.message()),
        }
    }
}

impl Handler for DeleteShareGroupOffsetsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DeleteShareGroupOffsetsResponse {
        let (image, response) = (context.services.cluster.image(), DeleteShareGroupOffsetsResponse::default());
        let ids: Vec<_> = request.topics.iter().map(|topic| find_topic(context, &image, &topic.topic_name)).collect();
        let delete = ShareRequest::DeleteOffsets(ids.iter().flatten().copied().collect());
        let deleted = match send(context, &image, Ask::Share { group: name(&request.group_id), request: delete }).await
        {
            Ok(Answer::Share(ShareResponse::OffsetsDeleted(deleted))) => deleted,
            Ok(_) => return response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(error) => return response.with_error_code(error.code()).with_error_message(error.message()),
        };
        let results = request.topics.into_iter().zip(ids).map(|(topic, id)| {
            let result = DeletedTopic::default().with_topic_name(topic.topic_name);
            match id {
                Ok(id) if deleted.contains(&id) => result.with_topic_id(uuid(id)),
                Ok(_) => {
                    result.with_error_code(UNKNOWN).with_error_message(Some(string("the group has no offsets for it")))
                }
                Err(code) => result.with_error_code(code),
            }
        });
        response.with_responses(results.collect())
    }
}

fn find_topic<H: Host>(context: &RequestContext<H>, image: &Image, name: &str) -> Result<TopicId, i16> {
    context.access.denial(Resource::Topic, name).map_or(Ok(()), Err)?;
    image.topic_by_name(name).map(|topic| topic.id).ok_or(UNKNOWN)
}

/// A broker that has not caught up with the metadata would report existing topics as unknown.
async fn send<H: Host>(context: &RequestContext<H>, image: &Image, ask: Ask) -> Result<Answer, CoordinatorError> {
    if !context.services.cluster.is_caught_up(image) {
        return Err(CoordinatorError::NotCoordinator);
    }
    send_to_named_group(&context.services, ask).await
}
