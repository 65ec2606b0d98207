//! Error responses that the gateway sends instead of forwarding a request.

use bytes::Bytes;
use model::{BatchHeader, MetadataVersion};
use protocol::ExtendedKey;
use protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use protocol::messages::offset_fetch_response::OffsetFetchResponseGroup;
use protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use protocol::messages::txn_offset_commit_response::{TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic};
use protocol::messages::{
    AddOffsetsToTxnResponse, AddPartitionsToTxnResponse, ConsumerGroupHeartbeatResponse, EndTxnResponse, FetchResponse,
    HeartbeatResponse, InitProducerIdResponse, JoinGroupResponse, OffsetCommitResponse, OffsetFetchResponse,
    ProduceResponse, ShareAcknowledgeResponse, ShareFetchResponse, ShareGroupHeartbeatResponse,
    StreamsGroupHeartbeatResponse, SyncGroupResponse, TxnOffsetCommitResponse,
};
use protocol::records::decode_batches;
use protocol::{ExtendedRequest, ExtendedResponse, decode_extended_request, encode_extended_response};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::traffic::Hashed;

/// The APIs that [`refuse`] has a response for.
pub const REFUSABLE: &[ExtendedKey] = &[
    ExtendedKey::Produce,
    ExtendedKey::Fetch,
    ExtendedKey::OffsetCommit,
    ExtendedKey::OffsetFetch,
    ExtendedKey::JoinGroup,
    ExtendedKey::SyncGroup,
    ExtendedKey::Heartbeat,
    ExtendedKey::ConsumerGroupHeartbeat,
    ExtendedKey::InitProducerId,
    ExtendedKey::AddPartitionsToTxn,
    ExtendedKey::AddOffsetsToTxn,
    ExtendedKey::TxnOffsetCommit,
    ExtendedKey::EndTxn,
    ExtendedKey::ShareGroupHeartbeat,
    ExtendedKey::ShareFetch,
    ExtendedKey::ShareAcknowledge,
    ExtendedKey::StreamsGroupHeartbeat,
];

/// The frame, with its length, of a response in which everything that the request names has failed with `code`. None if
/// the request's version has no place for the error.
pub fn refuse(request: Bytes, code: i16) -> Option<Bytes> {
    let (header, request) = decode_extended_request(MetadataVersion::NEWEST, request).ok()?;
    let parts = encode_extended_response(&header, &response(request, header.version, code)?).ok()?;
    Some(parts.concat().into())
}

/// A number for each batch of a Produce request, which a retry of that batch has too: it stands for the producer and the
/// first record. A client may add records to a batch that it retries, and give them new timestamps.
pub fn batch_identities(request: Bytes) -> Vec<u64> {
    let Ok((_, ExtendedRequest::Produce(request))) = decode_extended_request(MetadataVersion::NEWEST, request) else {
        return Vec::new();
    };
    let batches = request.topic_data.into_iter().flat_map(|topic| topic.partition_data).filter_map(|data| data.records);
    let identity = |batch: Bytes| {
        let header = BatchHeader::parse(&batch).ok()?;
        let first = Hashed::new(decode_batches(batch).ok()?.into_iter().next()?.record);
        let producer = [header.producer_id.to_le_bytes(), i64::from(header.producer_epoch).to_le_bytes()];
        Some(xxh3_64_with_seed(producer.as_flattened(), first.hash))
    };
    batches.filter_map(identity).collect()
}

fn response(request: ExtendedRequest, version: i16, code: i16) -> Option<ExtendedResponse> {
    Some(match request {
        ExtendedRequest::Produce(request) if request.acks != 0 => {
            let topics = request.topic_data.into_iter().map(|topic| {
                let failed = PartitionProduceResponse::default().with_error_code(code).with_base_offset(-1);
                let partitions = topic.partition_data.iter().map(|data| failed.clone().with_index(data.index));
                let response = TopicProduceResponse::default().with_partition_responses(partitions.collect());
                response.with_name(topic.name).with_topic_id(topic.topic_id)
            });
            ExtendedResponse::Produce(ProduceResponse::default().with_responses(topics.collect()))
        }
        // An incremental fetch may name no partition.
        ExtendedRequest::Fetch(request) if !request.topics.is_empty() => {
            let topics = request.topics.into_iter().map(|topic| {
                let failed = PartitionData::default().with_error_code(code).with_high_watermark(-1);
                let partitions = topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition));
                let response = FetchableTopicResponse::default().with_partitions(partitions.collect());
                response.with_topic(topic.topic).with_topic_id(topic.topic_id)
            });
            ExtendedResponse::Fetch(FetchResponse::default().with_responses(topics.collect()))
        }
        ExtendedRequest::OffsetCommit(request) => {
            let topics = request.topics.into_iter().map(|topic| {
                let failed = OffsetCommitResponsePartition::default().with_error_code(code);
                let partitions =
                    topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
                let response = OffsetCommitResponseTopic::default().with_partitions(partitions.collect());
                response.with_name(topic.name).with_topic_id(topic.topic_id)
            });
            ExtendedResponse::OffsetCommit(OffsetCommitResponse::default().with_topics(topics.collect()))
        }
        ExtendedRequest::TxnOffsetCommit(request) => {
            let topics = request.topics.into_iter().map(|topic| {
                let failed = TxnOffsetCommitResponsePartition::default().with_error_code(code);
                let partitions =
                    topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
                TxnOffsetCommitResponseTopic::default().with_partitions(partitions.collect()).with_name(topic.name)
            });
            ExtendedResponse::TxnOffsetCommit(TxnOffsetCommitResponse::default().with_topics(topics.collect()))
        }
        ExtendedRequest::AddPartitionsToTxn(request) if version < 4 => {
            let topics = request.v3_and_below_topics.into_iter().map(|topic| {
                let failed = AddPartitionsToTxnPartitionResult::default().with_partition_error_code(code);
                let partitions = topic.partitions.iter().map(|index| failed.clone().with_partition_index(*index));
                AddPartitionsToTxnTopicResult::default()
                    .with_results_by_partition(partitions.collect())
                    .with_name(topic.name)
            });
            ExtendedResponse::AddPartitionsToTxn(
                AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(topics.collect()),
            )
        }
        ExtendedRequest::OffsetFetch(request) if version >= 8 => {
            let failed = OffsetFetchResponseGroup::default().with_error_code(code);
            let groups = request.groups.into_iter().map(|group| failed.clone().with_group_id(group.group_id));
            ExtendedResponse::OffsetFetch(OffsetFetchResponse::default().with_groups(groups.collect()))
        }
        ExtendedRequest::OffsetFetch(_) if version >= 2 => {
            ExtendedResponse::OffsetFetch(OffsetFetchResponse::default().with_error_code(code))
        }
        ExtendedRequest::JoinGroup(request) => ExtendedResponse::JoinGroup(
            JoinGroupResponse::default().with_error_code(code).with_member_id(request.member_id),
        ),
        ExtendedRequest::SyncGroup(_) => {
            ExtendedResponse::SyncGroup(SyncGroupResponse::default().with_error_code(code))
        }
        ExtendedRequest::Heartbeat(_) => {
            ExtendedResponse::Heartbeat(HeartbeatResponse::default().with_error_code(code))
        }
        ExtendedRequest::ConsumerGroupHeartbeat(_) => {
            ExtendedResponse::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse::default().with_error_code(code))
        }
        ExtendedRequest::ShareGroupHeartbeat(_) => {
            ExtendedResponse::ShareGroupHeartbeat(ShareGroupHeartbeatResponse::default().with_error_code(code))
        }
        ExtendedRequest::StreamsGroupHeartbeat(_) => {
            ExtendedResponse::StreamsGroupHeartbeat(StreamsGroupHeartbeatResponse {
                error_code: code,
                ..Default::default()
            })
        }
        ExtendedRequest::ShareFetch(_) => {
            ExtendedResponse::ShareFetch(ShareFetchResponse::default().with_error_code(code))
        }
        ExtendedRequest::ShareAcknowledge(_) => {
            ExtendedResponse::ShareAcknowledge(ShareAcknowledgeResponse::default().with_error_code(code))
        }
        ExtendedRequest::InitProducerId(_) => {
            ExtendedResponse::InitProducerId(InitProducerIdResponse::default().with_error_code(code))
        }
        ExtendedRequest::AddOffsetsToTxn(_) => {
            ExtendedResponse::AddOffsetsToTxn(AddOffsetsToTxnResponse::default().with_error_code(code))
        }
        ExtendedRequest::EndTxn(_) => ExtendedResponse::EndTxn(EndTxnResponse::default().with_error_code(code)),
        _ => return None,
    })
}
