//! OffsetDelete: deletes committed offsets of a group.

use host::Host;
use protocol::ErrorCode;
use protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use protocol::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use roles::group::{Answer, Ask};

use super::{OffsetPartitions, TopicKey, name};
use crate::api::{Handler, RequestContext};

impl Handler for OffsetDeleteRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> OffsetDeleteResponse {
        let services = &context.services;
        let image = services.cluster.image();
        let (mut requested, mut partitions) = (OffsetPartitions::default(), Vec::new());
        for topic in request.topics {
            let key = TopicKey::Name(topic.name);
            let existing =
                requested.add((&services.cluster, &image), key, &topic.partitions, |one| one.partition_index);
            partitions.extend(existing.into_iter().map(|(topic, one)| (topic, one.partition_index)));
        }
        let delete = Ask::DeleteOffsets { group: name(&request.group_id), partitions };
        let response = OffsetDeleteResponse::default();
        let results = match services.coordinators.ask_group(delete).await {
            Ok(Answer::OffsetsDeleted(results)) => results,
            Ok(_) => return response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(error) => return response.with_error_code(error.code()),
        };
        let partition =
            |(index, code)| OffsetDeleteResponsePartition::default().with_partition_index(index).with_error_code(code);
        let topics = requested.finish(Ok(results)).into_iter().map(|(key, codes)| {
            let partitions = codes.into_iter().map(partition).collect();
            OffsetDeleteResponseTopic::default().with_name(key.name()).with_partitions(partitions)
        });
        response.with_topics(topics.collect())
    }
}
