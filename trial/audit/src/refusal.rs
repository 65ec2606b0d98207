//! Error responses that the gateway sends instead of forwarding a request.

use bytes::Bytes;
use model::BatchHeader;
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
use protocol::wire::Key;
use protocol::wire::{Request, Response, decode_request, encode_response};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::traffic::Hashed;

/// The APIs that [`refuse`] has a response for.
pub const REFUSABLE: &[Key] = &[
    Key::Produce,
    Key::Fetch,
    Key::OffsetCommit,
    Key::OffsetFetch,
    Key::JoinGroup,
    Key::SyncGroup,
    Key::Heartbeat,
    Key::ConsumerGroupHeartbeat,
    Key::InitProducerId,
    Key::AddPartitionsToTxn,
    Key::AddOffsetsToTxn,
    Key::TxnOffsetCommit,
    Key::EndTxn,
    Key::ShareGroupHeartbeat,
    Key::ShareFetch,
    Key::ShareAcknowledge,
    Key::StreamsGroupHeartbeat,
];

/// The frame, with its length, of a response in which everything that the request names has failed with `code`. None if
/// the request's version has no place for the error.
pub fn refuse(request: Bytes, code: i16) -> Option<Bytes> {
    let (header, request) = decode_request(request).ok()?;
    let parts = encode_response(&header, &response(request, header.version, code)?).ok()?;
    Some(parts.concat().into())
}

/// A number for each batch of a Produce request, which a retry of that batch has too: it stands for the producer and
/// the first record. A client may add records to a batch that it retries, and give them new timestamps.
pub fn batch_identities(request: Bytes) -> Vec<u64> {
    let Ok((_, Request::Produce(request))) = decode_request(request) else {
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

fn response(request: Request, version: i16, code: i16) -> Option<Response> {
    Some(match request {
        Request::Produce(request) if request.acks != 0 => {
            let topics = request.topic_data.into_iter().map(|topic| {
                let failed = PartitionProduceResponse::default().with_error_code(code).with_base_offset(-1);
                let partitions = topic.partition_data.iter().map(|data| failed.clone().with_index(data.index));
                let response = TopicProduceResponse::default().with_partition_responses(partitions.collect());
                response.with_name(topic.name).with_topic_id(topic.topic_id)
            });
            Response::Produce(ProduceResponse::default().with_responses(topics.collect()))
        }
        // An incremental fetch may name no partition.
        Request::Fetch(request) if !request.topics.is_empty() => {
            let topics = request.topics.into_iter().map(|topic| {
                let failed = PartitionData::default().with_error_code(code).with_high_watermark(-1);
                let partitions = topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition));
                let response = FetchableTopicResponse::default().with_partitions(partitions.collect());
                response.with_topic(topic.topic).with_topic_id(topic.topic_id)
            });
            Response::Fetch(FetchResponse::default().with_responses(topics.collect()))
        }
        Request::OffsetCommit(request) => {
            let topics = request.topics.into_iter().map(|topic| {
                let failed = OffsetCommitResponsePartition::default().with_error_code(code);
                let partitions =
                    topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
                let response = OffsetCommitResponseTopic::default().with_partitions(partitions.collect());
                response.with_name(topic.name).with_topic_id(topic.topic_id)
            });
            Response::OffsetCommit(OffsetCommitResponse::default().with_topics(topics.collect()))
        }
        Request::TxnOffsetCommit(request) => {
            let topics = request.topics.into_iter().map(|topic| {
                let failed = TxnOffsetCommitResponsePartition::default().with_error_code(code);
                let partitions =
                    topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
                let result = TxnOffsetCommitResponseTopic::default().with_partitions(partitions.collect());
                // These have the topic's id.
                result.with_name(topic.name).with_unknown_tagged_fields(topic.unknown_tagged_fields)
            });
            Response::TxnOffsetCommit(TxnOffsetCommitResponse::default().with_topics(topics.collect()))
        }
        Request::AddPartitionsToTxn(request) if version < 4 => {
            let topics = request.v3_and_below_topics.into_iter().map(|topic| {
                let failed = AddPartitionsToTxnPartitionResult::default().with_partition_error_code(code);
                let partitions = topic.partitions.iter().map(|index| failed.clone().with_partition_index(*index));
                AddPartitionsToTxnTopicResult::default()
                    .with_results_by_partition(partitions.collect())
                    .with_name(topic.name)
            });
            Response::AddPartitionsToTxn(
                AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(topics.collect()),
            )
        }
        Request::OffsetFetch(request) if version >= 8 => {
            let failed = OffsetFetchResponseGroup::default().with_error_code(code);
            let groups = request.groups.into_iter().map(|group| failed.clone().with_group_id(group.group_id));
            Response::OffsetFetch(OffsetFetchResponse::default().with_groups(groups.collect()))
        }
        Request::OffsetFetch(_) if version >= 2 => {
            Response::OffsetFetch(OffsetFetchResponse::default().with_error_code(code))
        }
        Request::JoinGroup(request) => {
            Response::JoinGroup(JoinGroupResponse::default().with_error_code(code).with_member_id(request.member_id))
        }
        Request::SyncGroup(_) => Response::SyncGroup(SyncGroupResponse::default().with_error_code(code)),
        Request::Heartbeat(_) => Response::Heartbeat(HeartbeatResponse::default().with_error_code(code)),
        Request::ConsumerGroupHeartbeat(_) => {
            Response::ConsumerGroupHeartbeat(ConsumerGroupHeartbeatResponse::default().with_error_code(code))
        }
        Request::ShareGroupHeartbeat(_) => {
            Response::ShareGroupHeartbeat(ShareGroupHeartbeatResponse::default().with_error_code(code))
        }
        Request::StreamsGroupHeartbeat(_) => {
            Response::StreamsGroupHeartbeat(StreamsGroupHeartbeatResponse { error_code: code, ..Default::default() })
        }
        Request::ShareFetch(_) => Response::ShareFetch(ShareFetchResponse::default().with_error_code(code)),
        Request::ShareAcknowledge(_) => {
            Response::ShareAcknowledge(ShareAcknowledgeResponse::default().with_error_code(code))
        }
        Request::InitProducerId(_) => Response::InitProducerId(InitProducerIdResponse::default().with_error_code(code)),
        Request::AddOffsetsToTxn(_) => {
            Response::AddOffsetsToTxn(AddOffsetsToTxnResponse::default().with_error_code(code))
        }
        Request::EndTxn(_) => Response::EndTxn(EndTxnResponse::default().with_error_code(code)),
        _ => return None,
    })
}
