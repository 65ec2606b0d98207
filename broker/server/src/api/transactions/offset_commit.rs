//! TxnOffsetCommit: stores a group's offsets, which take effect when the producer's transaction commits.

use std::sync::Arc;

use host::Host;
use model::PartitionId;
use protocol::messages::txn_offset_commit_response::{TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic};
use protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::{Answer, Ask, CommittedPartition, Groups, Name, OffsetCommit};

use super::{ClientSupport, verify_partition, writer};
use crate::api::groups::{committed, name, name_or_none, topics_remain, unknown_topic_code};
use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::errors::group_code;
use crate::coordinator::{GROUPS_TOPIC, partition_of};
use crate::replication::partition::Transaction;

/// First version whose clients all handle COORDINATOR_LOAD_IN_PROGRESS (KAFKA-7296).
const LOADING_SINCE: i16 = 2;

impl Handler for TxnOffsetCommitRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> TxnOffsetCommitResponse {
        let (services, version) = (&context.services, context.version);
        let image = services.cluster.image();
        let (mut partitions, mut topics) = (Vec::new(), Vec::new());
        for topic in request.topics.iter().filter(|topic| !topic.partitions.is_empty()) {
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
        let remain = topics_remain(&services.cluster, &image, &partitions);
        let codes = match stage(services, version, &request, partitions, remain).await {
            Ok(results) => results,
            Err(code) => vec![code_for_version(version, code); topics.iter().map(|topic| topic.partitions.len()).sum()],
        };
        let requested =
            topics.iter_mut().flat_map(|topic| &mut topic.partitions).filter(|one| one.error_code == NO_ERROR);
        requested.zip(codes).for_each(|(partition, code)| partition.error_code = code);
        TxnOffsetCommitResponse::default().with_topics(topics)
    }
}

/// Stages the offsets in the group coordinator. Returns the error code of each partition.
async fn stage<H: Host>(
    services: &Arc<Services<H>>,
    version: i16,
    request: &TxnOffsetCommitRequest,
    partitions: Vec<CommittedPartition>,
    topics_remain: impl FnOnce() -> bool + Send + 'static,
) -> Result<Vec<i16>, i16> {
    if partitions.is_empty() {
        return Ok(Vec::new());
    }
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId.code());
    }
    let of_group = partition_of(&services.cluster.image(), GROUPS_TOPIC, &request.group_id);
    let log = services.replicas.local_partition(of_group).ok().filter(|log| log.leads().is_some());
    let log = log.ok_or(ErrorCode::NotCoordinator.code())?;
    let writer = writer(&request.transactional_id, request.producer_id, request.producer_epoch);
    let (producer, epoch) = (writer.producer, writer.epoch);
    let (partition, support) = ((GROUPS_TOPIC.into(), log.id.index), ClientSupport::of_offset_commit(version));
    let transaction = log.transaction_of_offsets(producer, epoch);
    let transaction = verify_partition(services, &writer, partition, transaction, support).await?;
    if transaction == Transaction::Fenced {
        return Err(ErrorCode::InvalidProducerEpoch.code());
    }
    // It fails if a marker came in between, or if this coordinator is deposed and lacks one. Kafka's INVALID_TXN_STATE
    // would be fatal for the producer. Here it retries, and is verified again.
    let precondition = move || log.accepts_offsets(transaction, producer, epoch) && topics_remain();
    let commit = OffsetCommit {
        group: name(&request.group_id),
        member: name(&request.member_id),
        instance: name_or_none(request.group_instance_id.as_ref()),
        generation: request.generation_id,
        retention: None,
        knows_member_epochs: true,
        partitions,
    };
    let stage = Ask::Stage { commit, producer, epoch };
    match services.coordinators.send_if::<Groups>(stage, Box::new(precondition)).await {
        Ok(Answer::Committed(results)) => {
            Ok(results.into_iter().map(|one| one.map_or_else(|error| group_code(&error), |()| NO_ERROR)).collect())
        }
        Ok(_) => Err(ErrorCode::UnknownServerError.code()),
        Err(error) => Err(error.code()),
    }
}

/// Replaces a retriable error that this version's clients may not expect.
fn code_for_version(version: i16, code: i16) -> i16 {
    match ErrorCode::try_from_code(code) {
        Some(ErrorCode::NotEnoughReplicas | ErrorCode::CoordinatorLoadInProgress) if version < LOADING_SINCE => {
            ErrorCode::CoordinatorNotAvailable.code()
        }
        Some(ErrorCode::NotEnoughReplicas) => ErrorCode::CoordinatorLoadInProgress.code(),
        _ => code,
    }
}
