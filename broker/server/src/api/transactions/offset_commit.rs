//! TxnOffsetCommit: stores a group's offsets, which take effect when the producer's transaction commits.

use host::Host;
use model::{PartitionId, ProducerId};
use protocol::messages::txn_offset_commit_response::{TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic};
use protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::{Answer, Ask, CommittedPartition, Groups, Name, OffsetCommit, Refusal};

use super::{verify_partition, writer};
use crate::api::groups::{committed, name, name_or_none, unknown_topic_code};
use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::errors::group_code;
use crate::coordinator::{CoordinatorError, GROUPS_TOPIC, partition_of};

/// First version in which the producer does not send AddOffsetsToTxn first (KIP-890).
const ADDS_PARTITION_SINCE: i16 = 5;

impl Handler for TxnOffsetCommitRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> TxnOffsetCommitResponse {
        let (services, version) = (&context.services, context.version);
        let image = services.cluster.image();
        let (mut partitions, mut topics) = (Vec::new(), Vec::new());
        for topic in &request.topics {
            let id = image.topic_ids.get(topic.name.as_str()).copied();
            let topic_name: Name = topic.name.as_str().into();
            let responses = topic.partitions.iter().map(|requested| {
                let index = requested.partition_index;
                let response = TxnOffsetCommitResponsePartition::default().with_partition_index(index);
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
            topics
                .push(TxnOffsetCommitResponseTopic::default().with_name(topic.name.clone()).with_partitions(responses));
        }
        let codes = match stage(services, version, &request, partitions).await {
            Ok(results) => results,
            Err(code) => vec![code; topics.iter().map(|topic| topic.partitions.len()).sum()],
        };
        let requested =
            topics.iter_mut().flat_map(|topic| &mut topic.partitions).filter(|one| one.error_code == NO_ERROR);
        requested.zip(codes).for_each(|(partition, code)| partition.error_code = code);
        TxnOffsetCommitResponse::default().with_topics(topics)
    }
}

/// Stages the offsets in the group coordinator. Returns the error code of each partition.
async fn stage<H: Host>(
    services: &Services<H>,
    version: i16,
    request: &TxnOffsetCommitRequest,
    partitions: Vec<CommittedPartition>,
) -> Result<Vec<i16>, i16> {
    let not_coordinator = ErrorCode::NotCoordinator.code();
    let of_group = partition_of(&services.cluster.image(), GROUPS_TOPIC, &request.group_id).ok_or(not_coordinator)?;
    let (producer, epoch) = (ProducerId(request.producer_id.0), request.producer_epoch);
    // Verified every time: an open transaction may belong to a newer instance that has fenced this producer.
    let writer = writer(&request.transactional_id, request.producer_id, epoch);
    verify_partition(services, &writer, (GROUPS_TOPIC.into(), of_group.index), ADDS_PARTITION_SINCE <= version)
        .await
        .map_err(commit_error_code)?;
    let commit = OffsetCommit {
        group: name(&request.group_id),
        member: name(&request.member_id),
        instance: name_or_none(request.group_instance_id.as_ref()),
        generation: request.generation_id,
        retention: None,
        partitions,
    };
    match services.coordinators.send::<Groups>(Ask::Stage { commit, producer, epoch }).await {
        Ok(Answer::Committed(results)) => {
            Ok(results.into_iter().map(|one| one.map_or_else(|error| group_code(&error), |()| NO_ERROR)).collect())
        }
        Ok(_) => Err(ErrorCode::UnknownServerError.code()),
        // Producers do not handle GROUP_ID_NOT_FOUND.
        Err(CoordinatorError::Refused(Refusal::GroupIdNotFound)) => Err(ErrorCode::IllegalGeneration.code()),
        Err(error) => Err(error.code()),
    }
}

/// Converts an error code for Produce to the equivalent for TxnOffsetCommit.
fn commit_error_code(code: i16) -> i16 {
    if code == ErrorCode::NotEnoughReplicas.code() { ErrorCode::CoordinatorLoadInProgress.code() } else { code }
}
