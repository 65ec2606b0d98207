//! OffsetCommit: stores a group's offsets.

use std::collections::BTreeSet;
use std::time::Duration;

use host::Host;
use model::{PartitionId, TopicId};
use protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use protocol::messages::{OffsetCommitRequest, OffsetCommitResponse, topic_id};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::Image;
use roles::group::{Answer, Ask, CommittedPartition, Groups, Name, OffsetCommit, Refusal};

use super::{committed, name, name_or_none, unknown_topic_code};
use crate::api::{EagerHandler, Handled, RequestContext};
use crate::cluster::Cluster;
use crate::coordinator::CoordinatorError;
use crate::coordinator::errors::group_code;

/// First version with member epochs and GROUP_ID_NOT_FOUND (KIP-848).
const MEMBER_EPOCHS_SINCE: i16 = 9;
/// First version that identifies topics by id.
const TOPIC_IDS_SINCE: i16 = 10;

impl EagerHandler for OffsetCommitRequest {
    fn start<H: Host>(context: RequestContext<H>, request: Self) -> Handled<Self> {
        let (services, version) = (&context.services, context.version);
        let image = services.cluster.image();
        let (mut partitions, mut topics) = (Vec::new(), Vec::new());
        for topic in request.topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            let by_id = TOPIC_IDS_SINCE <= version;
            let id =
                if by_id { Some(topic_id(topic.topic_id)) } else { image.topic_ids.get(topic.name.as_str()).copied() };
            let known = id.and_then(|id| image.topics.get(&id));
            let topic_name: Name = known.map_or("", |topic| &topic.name).into();
            let missing = if by_id { ErrorCode::UnknownTopicId } else { ErrorCode::UnknownTopicOrPartition };
            let responses = topic.partitions.iter().map(|requested| {
                let index = requested.partition_index;
                let response = OffsetCommitResponsePartition::default().with_partition_index(index);
                if known.is_none() {
                    return response.with_error_code(unknown_topic_code(&services.cluster, &image, missing));
                }
                if id.and_then(|topic| image.partition(PartitionId { topic, index })).is_none() {
                    return response.with_error_code(unknown_topic_code(
                        &services.cluster,
                        &image,
                        ErrorCode::UnknownTopicOrPartition,
                    ));
                }
                let metadata = requested.committed_metadata.as_ref();
                let (offset, epoch) = (requested.committed_offset, requested.committed_leader_epoch);
                partitions.push(committed(&topic_name, index, offset, epoch, metadata));
                response
            });
            let responses = responses.collect();
            let response = OffsetCommitResponseTopic::default().with_name(topic.name).with_topic_id(topic.topic_id);
            topics.push(response.with_partitions(responses));
        }
        if partitions.is_empty() {
            return Handled::now(OffsetCommitResponse::default().with_topics(topics));
        }
        let remain = topics_remain(&services.cluster, &image, &partitions);
        let commit = OffsetCommit {
            group: name(&request.group_id),
            member: name(&request.member_id),
            instance: name_or_none(request.group_instance_id.as_ref()),
            generation: request.generation_id_or_member_epoch,
            retention: u64::try_from(request.retention_time_ms).ok().map(Duration::from_millis),
            knows_member_epochs: MEMBER_EPOCHS_SINCE <= version,
            partitions,
        };
        let reply = services.coordinators.send_if::<Groups>(Ask::Commit(commit), Box::new(remain));
        Handled::later(async move {
            let mut codes: Box<dyn Iterator<Item = i16> + Send> = match reply.await {
                Ok(Answer::Committed(results)) => {
                    Box::new(results.into_iter().map(|one| one.map_or_else(|error| group_code(&error), |()| NO_ERROR)))
                }
                Ok(_) => Box::new(std::iter::repeat(ErrorCode::UnknownServerError.code())),
                Err(CoordinatorError::Refused(Refusal::GroupIdNotFound)) if version < MEMBER_EPOCHS_SINCE => {
                    Box::new(std::iter::repeat(ErrorCode::IllegalGeneration.code()))
                }
                Err(error) => Box::new(std::iter::repeat(error.code())),
            };
            let requested =
                topics.iter_mut().flat_map(|topic| &mut topic.partitions).filter(|one| one.error_code == NO_ERROR);
            for partition in requested {
                partition.error_code = codes.next().unwrap_or(ErrorCode::UnknownServerError.code());
            }
            OffsetCommitResponse::default().with_topics(topics)
        })
    }
}

/// The precondition that no topic of these partitions has been deleted since `image`. The coordinator may already have
/// removed that topic's offsets, and a later one would then apply to the next topic of that name.
pub(in crate::api) fn topics_remain<H: Host>(
    cluster: &Cluster<H>,
    image: &Image,
    partitions: &[CommittedPartition],
) -> impl FnOnce() -> bool + Send + use<H> {
    let ids: BTreeSet<TopicId> =
        partitions.iter().filter_map(|partition| image.topic_ids.get(&*partition.topic).copied()).collect();
    // Coordinators learn of a deletion before the applied metadata has it.
    let committed = cluster.metadata.images();
    move || ids.iter().all(|id| committed.borrow().topics.contains_key(id))
}
