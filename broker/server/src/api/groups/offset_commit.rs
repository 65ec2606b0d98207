//! OffsetCommit: stores a group's offsets.

use std::time::Duration;

use host::Host;
use model::PartitionId;
use protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, topic_id};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::{Answer, Ask, Groups, Name, OffsetCommit, Refusal};

use super::{committed, name, name_or_none, unknown};
use crate::api::{EagerHandler, Handled, RequestContext};
use crate::coordinator::CoordinatorError;
use crate::coordinator::errors::group_code;

/// First version with GROUP_ID_NOT_FOUND.
const KNOWS_MISSING_GROUPS: i16 = 9;
/// First version that identifies topics by id.
const BY_ID: i16 = 10;

impl EagerHandler for OffsetCommitRequest {
    fn start<H: Host>(context: RequestContext<H>, request: Self) -> Handled<Self> {
        let (services, version) = (&context.services, context.version);
        let image = services.cluster.image();
        let (mut partitions, mut topics) = (Vec::new(), Vec::new());
        for topic in request.topics {
            let by_id = BY_ID <= version;
            let id =
                if by_id { Some(topic_id(topic.topic_id)) } else { image.topic_ids.get(topic.name.as_str()).copied() };
            let known = id.and_then(|id| image.topics.get(&id));
            let topic_name: Name = known.map_or("", |topic| &topic.name).into();
            let missing = if by_id { ErrorCode::UnknownTopicId } else { ErrorCode::UnknownTopicOrPartition };
            let answers = topic.partitions.iter().map(|asked| {
                let index = asked.partition_index;
                let answer = OffsetCommitResponsePartition::default().with_partition_index(index);
                if known.is_none() {
                    return answer.with_error_code(unknown(&services.cluster, &image, missing));
                }
                if id.and_then(|topic| image.partition(PartitionId { topic, index })).is_none() {
                    return answer.with_error_code(unknown(
                        &services.cluster,
                        &image,
                        ErrorCode::UnknownTopicOrPartition,
                    ));
                }
                let metadata = asked.committed_metadata.as_ref();
                let (offset, epoch) = (asked.committed_offset, asked.committed_leader_epoch);
                partitions.push(committed(&topic_name, index, offset, epoch, metadata));
                answer
            });
            let answers = answers.collect();
            let answer = OffsetCommitResponseTopic::default().with_name(topic.name).with_topic_id(topic.topic_id);
            topics.push(answer.with_partitions(answers));
        }
        let commit = OffsetCommit {
            group: name(&request.group_id),
            member: name(&request.member_id),
            instance: name_or_none(request.group_instance_id.as_ref()),
            generation: request.generation_id_or_member_epoch,
            retention: u64::try_from(request.retention_time_ms).ok().map(Duration::from_millis),
            partitions,
        };
        let answer = services.coordinators.send::<Groups>(Ask::Commit(commit));
        Handled::later(async move {
            let mut codes: Box<dyn Iterator<Item = i16> + Send> = match answer.await {
                Ok(Answer::Committed(results)) => {
                    Box::new(results.into_iter().map(|one| one.map_or_else(|why| group_code(&why), |()| NO_ERROR)))
                }
                Ok(_) => Box::new(std::iter::repeat(ErrorCode::UnknownServerError.code())),
                Err(CoordinatorError::Refused(Refusal::GroupIdNotFound)) if version < KNOWS_MISSING_GROUPS => {
                    Box::new(std::iter::repeat(ErrorCode::IllegalGeneration.code()))
                }
                Err(why) => Box::new(std::iter::repeat(why.code())),
            };
            let asked =
                topics.iter_mut().flat_map(|topic| &mut topic.partitions).filter(|one| one.error_code == NO_ERROR);
            for partition in asked {
                partition.error_code = codes.next().unwrap_or(ErrorCode::UnknownServerError.code());
            }
            OffsetCommitResponse::default().with_topics(topics)
        })
    }
}
