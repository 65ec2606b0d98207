//! TxnOffsetCommit: stores a group's offsets, which take effect when the producer's transaction commits.

use std::sync::Arc;

use host::Host;
use protocol::ErrorCode;
use protocol::kafka_4_4::{self, TXN_TOPIC_IDS_SINCE};
use protocol::messages::txn_offset_commit_response::{TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic};
use protocol::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use roles::group::{Answer, Ask, CommittedPartition, Groups, OffsetCommit, Refusal};

use super::{ClientSupport, verify_partition, writer};
use crate::api::groups::{OffsetPartitions, TopicKey, committed, name, name_or_none};
use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::group::base;
use crate::coordinator::{GROUPS_TOPIC, partition_of};
use crate::replication::partition::Transaction;

/// First version whose clients all handle COORDINATOR_LOAD_IN_PROGRESS (KAFKA-7296).
const LOADING_SINCE: i16 = 2;

impl Handler for TxnOffsetCommitRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> TxnOffsetCommitResponse {
        let (services, version) = (&context.services, context.version);
        let image = services.cluster.image();
        let (mut requested, mut partitions) = (OffsetPartitions::default(), Vec::new());
        for topic in &request.topics {
            let key = match version {
                ..TXN_TOPIC_IDS_SINCE => TopicKey::Name(topic.name.clone()),
                _ => TopicKey::Id(kafka_4_4::topic_id(&topic.unknown_tagged_fields)),
            };
            let existing =
                requested.add((&services.cluster, &image), key, &topic.partitions, |one| one.partition_index);
            partitions.extend(existing.into_iter().map(|(topic, one)| {
                let metadata = one.committed_metadata.as_ref();
                committed(&topic, one.partition_index, one.committed_offset, one.committed_leader_epoch, metadata)
            }));
        }
        let results = stage(services, version, &request, partitions, requested.topics_remain(&services.cluster)).await;
        let partition = |(index, code)| {
            TxnOffsetCommitResponsePartition::default().with_partition_index(index).with_error_code(code)
        };
        let topics = requested.finish(results.map_err(|code| code_for_version(version, code)));
        let topics = topics.into_iter().map(|(key, codes)| {
            let partitions = codes.into_iter().map(partition).collect();
            let topic = TxnOffsetCommitResponseTopic::default().with_name(key.name()).with_partitions(partitions);
            topic.with_unknown_tagged_fields(kafka_4_4::with_topic_id(key.id()))
        });
        TxnOffsetCommitResponse::default().with_topics(topics.collect())
    }
}

/// Stages the offsets in the group coordinator. Returns the result for each partition.
async fn stage<H: Host>(
    services: &Arc<Services<H>>,
    version: i16,
    request: &TxnOffsetCommitRequest,
    partitions: Vec<CommittedPartition>,
    topics_remain: impl FnOnce() -> bool + Send + 'static,
) -> Result<Vec<Result<(), Refusal>>, i16> {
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
    let is_checked = services.host.planted().has(model::Bug::OffsetsCheckedTooEarly);
    let precondition = move || (is_checked || log.accepts_offsets(transaction, producer, epoch)) && topics_remain();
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
    match base(services.coordinators.send_if::<Groups>(stage.into(), Box::new(precondition)).await) {
        Ok(Answer::Committed(results)) => Ok(results),
        Ok(_) => Err(ErrorCode::UnknownServerError.code()),
        Err(error) => Err(error.code()),
    }
}

/// Replaces an error that this version's clients may not expect.
fn code_for_version(version: i16, code: i16) -> i16 {
    match ErrorCode::try_from_code(code) {
        Some(ErrorCode::NotEnoughReplicas | ErrorCode::CoordinatorLoadInProgress) if version < LOADING_SINCE => {
            ErrorCode::CoordinatorNotAvailable.code()
        }
        Some(ErrorCode::NotEnoughReplicas) => ErrorCode::CoordinatorLoadInProgress.code(),
        Some(ErrorCode::StaleMemberEpoch | ErrorCode::GroupIdNotFound) if version < TXN_TOPIC_IDS_SINCE => {
            ErrorCode::IllegalGeneration.code()
        }
        _ => code,
    }
}
