//! Guesses the responses to requests that change something, other than Produce.

use protocol::messages::*;
use protocol::wire::{Request, Response, encode_response};
use protocol::{ErrorCode, Header, NO_ERROR};
use xxhash_rust::xxh3::xxh3_64;

use crate::serve::recording::Sent;

/// Above the highest error code of the releases that kept recordings.
const CODES_END: i16 = 135;
/// Since version 5, CreateTopics lists a new topic's settings. That is longer than this; error messages are shorter.
const SETTINGS_BYTES_MIN: usize = 700;

/// What became of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The checksum or the length proves success.
    Succeeded,
    /// A response was sent, and nothing shows that it was a refusal.
    Answered,
    /// With the error code, if it is known.
    Refused(Option<i16>),
    Unanswered,
}

/// The response if every part of the request has the error `code`; none if the request changes nothing. Ids that the
/// broker chose are unknown, so with those only the length is right.
pub(super) fn encode(header: &Header, request: &Request, code: i16) -> Option<Vec<u8>> {
    Some(encode_response(header, &response(header.version, request, code)?).ok()?.concat())
}

pub(super) fn fits(guess: &[u8], sent: Sent) -> bool {
    guess.len() == sent.length as usize && xxh3_64(guess) == sent.checksum
}

/// The error code with which `sent` refuses the whole request, if it does.
pub(super) fn refusal(header: &Header, request: &Request, sent: Sent) -> Option<i16> {
    (-1..CODES_END)
        .find(|code| *code != NO_ERROR && encode(header, request, *code).is_some_and(|guess| fits(&guess, sent)))
}

/// The verdict on a response that is `excess` bytes longer than a plain success.
pub(super) fn by_length(request: &Request, excess: usize) -> Verdict {
    let parts = match request {
        Request::CreateTopics(request) if SETTINGS_BYTES_MIN <= excess => {
            return if request.topics.len() == 1 { Verdict::Succeeded } else { Verdict::Answered };
        }
        Request::CreateTopics(request) => request.topics.len(),
        Request::DeleteTopics(request) if request.topics.iter().any(|topic| topic.name.is_none()) => {
            return Verdict::Answered;
        }
        Request::DeleteTopics(request) => request.topics.len() + request.topic_names.len(),
        Request::CreatePartitions(request) => request.topics.len(),
        Request::AlterConfigs(request) => request.resources.len(),
        Request::IncrementalAlterConfigs(request) => request.resources.len(),
        _ => 1,
    };
    if parts == 1 { Verdict::Refused(None) } else { Verdict::Answered }
}

/// Maps each element of a list.
fn each<A, B>(list: &[A], map: impl Fn(&A) -> B) -> Vec<B> {
    list.iter().map(map).collect()
}

fn response(version: i16, request: &Request, code: i16) -> Option<Response> {
    Some(match request {
        Request::CreateTopics(request) => {
            let topics = each(&request.topics, |topic| created(version, topic, code));
            Response::CreateTopics(CreateTopicsResponse::default().with_topics(topics))
        }
        Request::DeleteTopics(request) => {
            let result = || delete_topics_response::DeletableTopicResult::default().with_error_code(code);
            let mut topics = each(&request.topic_names, |name| result().with_name(Some(name.clone())));
            topics.extend(each(&request.topics, |topic| {
                result().with_name(topic.name.clone()).with_topic_id(topic.topic_id)
            }));
            Response::DeleteTopics(DeleteTopicsResponse::default().with_responses(topics))
        }
        Request::CreatePartitions(request) => {
            let result = || create_partitions_response::CreatePartitionsTopicResult::default().with_error_code(code);
            let results = each(&request.topics, |topic| result().with_name(topic.name.clone()));
            Response::CreatePartitions(CreatePartitionsResponse::default().with_results(results))
        }
        Request::AlterConfigs(request) => {
            let results = each(&request.resources, |resource| {
                alter_configs_response::AlterConfigsResourceResponse::default()
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name.clone())
                    .with_error_code(code)
                    .with_error_message(None)
            });
            Response::AlterConfigs(AlterConfigsResponse::default().with_responses(results))
        }
        Request::IncrementalAlterConfigs(request) => {
            let results = each(&request.resources, |resource| {
                incremental_alter_configs_response::AlterConfigsResourceResponse::default()
                    .with_resource_type(resource.resource_type)
                    .with_resource_name(resource.resource_name.clone())
                    .with_error_code(code)
                    .with_error_message(None)
            });
            Response::IncrementalAlterConfigs(IncrementalAlterConfigsResponse::default().with_responses(results))
        }
        Request::AlterPartitionReassignments(request) => {
            use alter_partition_reassignments_response::*;
            let topics = each(&request.topics, |topic| {
                let result = || ReassignablePartitionResponse::default().with_error_message(None);
                let partitions =
                    each(&topic.partitions, |requested| result().with_partition_index(requested.partition_index));
                ReassignableTopicResponse::default().with_name(topic.name.clone()).with_partitions(partitions)
            });
            let response =
                AlterPartitionReassignmentsResponse::default().with_error_code(code).with_error_message(None);
            Response::AlterPartitionReassignments(response.with_responses(topics))
        }
        Request::DeleteRecords(request) => {
            use delete_records_response::*;
            let topics = each(&request.topics, |topic| {
                let partitions = each(&topic.partitions, |requested| {
                    DeleteRecordsPartitionResult::default()
                        .with_partition_index(requested.partition_index)
                        .with_low_watermark(if code == NO_ERROR { requested.offset } else { -1 })
                        .with_error_code(code)
                });
                DeleteRecordsTopicResult::default().with_name(topic.name.clone()).with_partitions(partitions)
            });
            Response::DeleteRecords(DeleteRecordsResponse::default().with_topics(topics))
        }
        Request::OffsetCommit(request) => {
            use offset_commit_response::*;
            let topics = each(&request.topics, |topic| {
                let result = || OffsetCommitResponsePartition::default().with_error_code(code);
                OffsetCommitResponseTopic::default()
                    .with_name(topic.name.clone())
                    .with_topic_id(topic.topic_id)
                    .with_partitions(each(&topic.partitions, |requested| {
                        result().with_partition_index(requested.partition_index)
                    }))
            });
            Response::OffsetCommit(OffsetCommitResponse::default().with_topics(topics))
        }
        Request::TxnOffsetCommit(request) => {
            use txn_offset_commit_response::*;
            let topics = each(&request.topics, |topic| {
                let result = || TxnOffsetCommitResponsePartition::default().with_error_code(code);
                let partitions =
                    each(&topic.partitions, |requested| result().with_partition_index(requested.partition_index));
                TxnOffsetCommitResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions)
            });
            Response::TxnOffsetCommit(TxnOffsetCommitResponse::default().with_topics(topics))
        }
        Request::OffsetDelete(_) if code != NO_ERROR => {
            Response::OffsetDelete(OffsetDeleteResponse::default().with_error_code(code))
        }
        Request::OffsetDelete(request) => {
            use offset_delete_response::*;
            let topics = each(&request.topics, |topic| {
                let result = OffsetDeleteResponsePartition::default;
                let partitions =
                    each(&topic.partitions, |requested| result().with_partition_index(requested.partition_index));
                OffsetDeleteResponseTopic::default().with_name(topic.name.clone()).with_partitions(partitions)
            });
            Response::OffsetDelete(OffsetDeleteResponse::default().with_topics(topics))
        }
        Request::DeleteGroups(request) => {
            let result = || delete_groups_response::DeletableGroupResult::default().with_error_code(code);
            let results = each(&request.groups_names, |group| result().with_group_id(group.clone()));
            Response::DeleteGroups(DeleteGroupsResponse::default().with_results(results))
        }
        Request::InitProducerId(_) => {
            let response = InitProducerIdResponse::default().with_producer_id(WireProducerId(-1));
            Response::InitProducerId(response.with_producer_epoch(-1).with_error_code(code))
        }
        Request::AddPartitionsToTxn(request) if version < 4 => {
            use add_partitions_to_txn_response::*;
            let topics = each(&request.v3_and_below_topics, |topic| {
                let result = || AddPartitionsToTxnPartitionResult::default().with_partition_error_code(code);
                let partitions = each(&topic.partitions, |index| result().with_partition_index(*index));
                AddPartitionsToTxnTopicResult::default()
                    .with_name(topic.name.clone())
                    .with_results_by_partition(partitions)
            });
            Response::AddPartitionsToTxn(
                AddPartitionsToTxnResponse::default().with_results_by_topic_v3_and_below(topics),
            )
        }
        Request::EndTxn(request) if code == NO_ERROR && 5 <= version => {
            let response = EndTxnResponse::default().with_producer_id(request.producer_id);
            Response::EndTxn(response.with_producer_epoch(request.producer_epoch.wrapping_add(1)))
        }
        Request::EndTxn(_) => Response::EndTxn(EndTxnResponse::default().with_error_code(code)),
        _ => return None,
    })
}

fn created(
    version: i16,
    topic: &create_topics_request::CreatableTopic,
    code: i16,
) -> create_topics_response::CreatableTopicResult {
    let result =
        create_topics_response::CreatableTopicResult::default().with_name(topic.name.clone()).with_error_code(code);
    if code == ErrorCode::TopicAlreadyExists.code() {
        return result.with_error_message(Some(string(&format!("topic \"{}\" exists", topic.name.as_str()))));
    }
    if version < 5 {
        result
    } else {
        result.with_num_partitions(topic.num_partitions).with_replication_factor(topic.replication_factor)
    }
}
