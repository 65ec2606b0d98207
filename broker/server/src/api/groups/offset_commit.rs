//! OffsetCommit: stores a group's offsets.

use std::time::Duration;

use futures_util::FutureExt;
use host::Host;
use protocol::ErrorCode;
use protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use protocol::messages::{OffsetCommitRequest, OffsetCommitResponse};
use roles::group::{Answer, Ask, Groups, OffsetCommit, Refusal};

use super::{OffsetPartitions, TopicKey, committed, name, name_or_none};
use crate::api::{EagerHandler, Handled, RequestContext};
use crate::coordinator::CoordinatorError;
use crate::coordinator::group::base;

/// First version with member epochs and GROUP_ID_NOT_FOUND (KIP-848).
const MEMBER_EPOCHS_SINCE: i16 = 9;
/// First version that identifies topics by id.
pub(in crate::api) const TOPIC_IDS_SINCE: i16 = 10;

impl EagerHandler for OffsetCommitRequest {
    fn start<H: Host>(context: RequestContext<H>, request: Self) -> Handled<Self> {
        let (services, version) = (&context.services, context.version);
        let image = services.cluster.image();
        let (mut requested, mut partitions) = (OffsetPartitions::default(), Vec::new());
        for topic in request.topics {
            let key = if version < TOPIC_IDS_SINCE { TopicKey::Name(topic.name) } else { TopicKey::Id(topic.topic_id) };
            let existing =
                requested.add((&services.cluster, &image), key, &topic.partitions, |one| one.partition_index);
            partitions.extend(existing.into_iter().map(|(topic, one)| {
                let metadata = one.committed_metadata.as_ref();
                committed(&topic, one.partition_index, one.committed_offset, one.committed_leader_epoch, metadata)
            }));
        }
        if partitions.is_empty() {
            return Handled::now(response(requested.finish(Ok(Vec::new()))));
        }
        let commit = OffsetCommit {
            group: name(&request.group_id),
            member: name(&request.member_id),
            instance: name_or_none(request.group_instance_id.as_ref()),
            generation: request.generation_id_or_member_epoch,
            retention: u64::try_from(request.retention_time_ms).ok().map(Duration::from_millis),
            knows_member_epochs: MEMBER_EPOCHS_SINCE <= version,
            partitions,
        };
        let topics_remain = Box::new(requested.topics_remain(&services.cluster));
        let reply = services.coordinators.send_if::<Groups>(Ask::Commit(commit).into(), topics_remain).map(base);
        Handled::later(async move {
            response(requested.finish(match reply.await {
                Ok(Answer::Committed(results)) => Ok(results),
                Ok(_) => Err(ErrorCode::UnknownServerError.code()),
                Err(CoordinatorError::Refused(Refusal::GroupIdNotFound)) if version < MEMBER_EPOCHS_SINCE => {
                    Err(ErrorCode::IllegalGeneration.code())
                }
                Err(error) => Err(error.code()),
            }))
        })
    }
}

fn response(topics: Vec<(TopicKey, Vec<(i32, i16)>)>) -> OffsetCommitResponse {
    let partition =
        |(index, code)| OffsetCommitResponsePartition::default().with_partition_index(index).with_error_code(code);
    let topics = topics.into_iter().map(|(key, codes)| {
        let topic = OffsetCommitResponseTopic::default().with_name(key.name()).with_topic_id(key.id());
        topic.with_partitions(codes.into_iter().map(partition).collect())
    });
    OffsetCommitResponse::default().with_topics(topics.collect())
}
