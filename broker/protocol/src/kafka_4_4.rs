//! The codecs of the versions that Kafka 4.4 has added.
//!
//! As in [`share`](crate::share), a field that `proto-kafka` lacks is kept among the unknown tagged fields of its
//! structure, under a negative tag that is never written.

use std::collections::BTreeMap;

use bytes::Bytes;
use proto_kafka::ProtoError;
use proto_kafka::protocol::{Decodable, Encodable, StrBytes};
use uuid::Uuid;

use crate::bounded::Bounded;
use crate::flexible::{Field, NO_TAGS, get, list, put_length, put_tags, skip_tags, tags};
use crate::messages::delete_groups_response::DeletableGroupResult;
use crate::messages::describe_log_dirs_response::DescribeLogDirsResult;
use crate::messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use crate::messages::txn_offset_commit_response::TxnOffsetCommitResponseTopic;
use crate::messages::{
    ApiVersionsRequest, DeleteGroupsResponse, DescribeLogDirsResponse, GroupId, StreamsGroupHeartbeatResponse,
    TransactionalId, TxnOffsetCommitRequest, TxnOffsetCommitResponse, WireProducerId,
};

type Tags = BTreeMap<i32, Bytes>;

/// The first version of TxnOffsetCommit that identifies topics by id (KIP-1319).
pub const TXN_TOPIC_IDS_SINCE: i16 = 6;
const TOPIC_ID_TAG: i32 = -1;
const CLUSTER_ID_TAG: i32 = -1;
const NODE_ID_TAG: i32 = -2;

/// The id in a topic of TxnOffsetCommit. Nil if it has a name.
pub fn topic_id(fields: &Tags) -> Uuid {
    fields.get(&TOPIC_ID_TAG).and_then(|bytes| Uuid::from_slice(bytes).ok()).unwrap_or_default()
}

/// The fields of a topic of TxnOffsetCommit with this id.
pub fn with_topic_id(id: Uuid) -> Tags {
    (!id.is_nil()).then(|| (TOPIC_ID_TAG, Bytes::copy_from_slice(id.as_bytes()))).into_iter().collect()
}

/// The cluster and the node that a client expects to have connected to (KIP-1242).
pub fn expected_node(request: &ApiVersionsRequest) -> (Option<&[u8]>, Option<i32>) {
    let field = |tag| request.unknown_tagged_fields.get(&tag).map(|bytes| &bytes[..]);
    (field(CLUSTER_ID_TAG), field(NODE_ID_TAG).and_then(|bytes| Some(i32::from_be_bytes(bytes.try_into().ok()?))))
}

fn nested<T: Decodable>(body: &mut Bounded, version: i16) -> Result<Vec<T>, String> {
    Ok(list(body, |body| T::decode(body, version).map_err(|error| error.to_string()))?.unwrap_or_default())
}

fn put_nested<T: Encodable>(items: &[T], version: i16, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    put_length(out, items.len());
    items.iter().try_for_each(|item| item.encode(out, version))
}

pub(crate) fn api_versions(body: &mut Bounded) -> Result<ApiVersionsRequest, String> {
    let mut request =
        ApiVersionsRequest::default().with_client_software_name(get(body)?).with_client_software_version(get(body)?);
    let (cluster, node) = (get::<Option<StrBytes>>(body)?, get::<i32>(body)?);
    request.unknown_tagged_fields.extend(cluster.map(|cluster| (CLUSTER_ID_TAG, cluster.into_bytes())));
    request.unknown_tagged_fields.extend((node != -1).then(|| (NODE_ID_TAG, node.to_be_bytes().to_vec().into())));
    skip_tags(body).map(|()| request)
}

pub(crate) fn put_api_versions(request: &ApiVersionsRequest, out: &mut Vec<u8>) {
    let (cluster, node) = expected_node(request);
    request.client_software_name.put(out);
    request.client_software_version.put(out);
    cluster.map(Bytes::copy_from_slice).put(out);
    node.unwrap_or(-1).put(out);
    out.push(NO_TAGS);
}

pub(crate) fn txn_commit(body: &mut Bounded) -> Result<TxnOffsetCommitRequest, String> {
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(TransactionalId(get(body)?))
        .with_group_id(GroupId(get(body)?))
        .with_producer_id(WireProducerId(get(body)?))
        .with_producer_epoch(get::<i16>(body)?)
        .with_generation_id(get::<i32>(body)?)
        .with_member_id(get(body)?)
        .with_group_instance_id(get(body)?);
    let topic = |body: &mut Bounded| {
        let topic = TxnOffsetCommitRequestTopic::default().with_unknown_tagged_fields(with_topic_id(get(body)?));
        let topic = topic.with_partitions(nested(body, 5)?);
        skip_tags(body).map(|()| topic)
    };
    let request = request.with_topics(list(body, topic)?.unwrap_or_default());
    skip_tags(body).map(|()| request)
}

pub(crate) fn put_txn_commit(request: &TxnOffsetCommitRequest, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    request.transactional_id.put(out);
    request.group_id.put(out);
    request.producer_id.0.put(out);
    request.producer_epoch.put(out);
    request.generation_id.put(out);
    request.member_id.put(out);
    request.group_instance_id.put(out);
    put_length(out, request.topics.len());
    for topic in &request.topics {
        topic_id(&topic.unknown_tagged_fields).put(out);
        put_nested(&topic.partitions, 5, out)?;
        out.push(NO_TAGS);
    }
    out.push(NO_TAGS);
    Ok(())
}

pub(crate) fn txn_commit_response(body: &mut Bounded) -> Result<TxnOffsetCommitResponse, String> {
    let response = TxnOffsetCommitResponse::default().with_throttle_time_ms(get::<i32>(body)?);
    let topic = |body: &mut Bounded| {
        let topic = TxnOffsetCommitResponseTopic::default().with_unknown_tagged_fields(with_topic_id(get(body)?));
        let topic = topic.with_partitions(nested(body, 5)?);
        skip_tags(body).map(|()| topic)
    };
    let response = response.with_topics(list(body, topic)?.unwrap_or_default());
    skip_tags(body).map(|()| response)
}

pub(crate) fn put_txn_commit_response(response: &TxnOffsetCommitResponse, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    response.throttle_time_ms.put(out);
    put_length(out, response.topics.len());
    for topic in &response.topics {
        topic_id(&topic.unknown_tagged_fields).put(out);
        put_nested(&topic.partitions, 5, out)?;
        out.push(NO_TAGS);
    }
    out.push(NO_TAGS);
    Ok(())
}

/// The error message of each group is dropped.
pub(crate) fn delete_groups_response(body: &mut Bounded) -> Result<DeleteGroupsResponse, String> {
    let response = DeleteGroupsResponse::default().with_throttle_time_ms(get::<i32>(body)?);
    let result = |body: &mut Bounded| {
        let result =
            DeletableGroupResult::default().with_group_id(GroupId(get(body)?)).with_error_code(get::<i16>(body)?);
        get::<Option<StrBytes>>(body).and_then(|_message| skip_tags(body)).map(|()| result)
    };
    let response = response.with_results(list(body, result)?.unwrap_or_default());
    skip_tags(body).map(|()| response)
}

pub(crate) fn put_delete_groups_response(response: &DeleteGroupsResponse, out: &mut Vec<u8>) {
    response.throttle_time_ms.put(out);
    put_length(out, response.results.len());
    for result in &response.results {
        result.group_id.put(out);
        result.error_code.put(out);
        None::<StrBytes>.put(out);
        out.push(NO_TAGS);
    }
    out.push(NO_TAGS);
}

pub(crate) fn log_dirs_response(body: &mut Bounded) -> Result<DescribeLogDirsResponse, String> {
    let response =
        DescribeLogDirsResponse::default().with_throttle_time_ms(get::<i32>(body)?).with_error_code(get::<i16>(body)?);
    let result = |body: &mut Bounded| {
        let result = DescribeLogDirsResult::default()
            .with_error_code(get::<i16>(body)?)
            .with_log_dir(get(body)?)
            .with_topics(nested(body, 4)?)
            .with_total_bytes(get::<i64>(body)?)
            .with_usable_bytes(get::<i64>(body)?);
        get::<bool>(body).and_then(|_is_cordoned| skip_tags(body)).map(|()| result)
    };
    let response = response.with_results(list(body, result)?.unwrap_or_default());
    Ok(response.with_unknown_tagged_fields(tags(body)?.into_iter().map(|(tag, field)| (tag as i32, field)).collect()))
}

/// No directory is cordoned, because `cordoned.log.dirs` is refused.
pub(crate) fn put_log_dirs_response(response: &DescribeLogDirsResponse, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    response.throttle_time_ms.put(out);
    response.error_code.put(out);
    put_length(out, response.results.len());
    for result in &response.results {
        result.error_code.put(out);
        result.log_dir.put(out);
        put_nested(&result.topics, 4, out)?;
        result.total_bytes.put(out);
        result.usable_bytes.put(out);
        out.extend([u8::from(false), NO_TAGS]);
    }
    let fields = response.unknown_tagged_fields.iter().map(|(tag, field)| (*tag as u32, field.to_vec()));
    put_tags(out, &fields.collect::<Vec<_>>());
    Ok(())
}

pub(crate) fn streams_heartbeat_response(body: &mut Bounded) -> Result<StreamsGroupHeartbeatResponse, String> {
    let response = StreamsGroupHeartbeatResponse {
        throttle_time_ms: get(body)?,
        error_code: get(body)?,
        error_message: get(body)?,
        member_id: get(body)?,
        member_epoch: get(body)?,
        heartbeat_interval_ms: get(body)?,
        task_offset_interval_ms: get(body)?,
        acceptable_recovery_lag: i32::try_from(get::<i64>(body)?.max(0)).unwrap_or(i32::MAX),
        status: get(body)?,
        active_tasks: get(body)?,
        standby_tasks: get(body)?,
        warmup_tasks: get(body)?,
        endpoint_information_epoch: get::<bool>(body).and_then(|_wants_topology_description| get(body))?,
        partitions_by_user_endpoint: get(body)?,
    };
    skip_tags(body).map(|()| response)
}

/// It never asks for a topology description, which in Kafka only a plug-in stores.
pub(crate) fn put_streams_heartbeat_response(response: &StreamsGroupHeartbeatResponse, out: &mut Vec<u8>) {
    response.throttle_time_ms.put(out);
    response.error_code.put(out);
    response.error_message.put(out);
    response.member_id.put(out);
    response.member_epoch.put(out);
    response.heartbeat_interval_ms.put(out);
    response.task_offset_interval_ms.put(out);
    // Zero stands for the default of each version.
    Some(i64::from(response.acceptable_recovery_lag)).filter(|lag| *lag != 0).unwrap_or(-1).put(out);
    response.status.put(out);
    response.active_tasks.put(out);
    response.standby_tasks.put(out);
    response.warmup_tasks.put(out);
    false.put(out);
    response.endpoint_information_epoch.put(out);
    response.partitions_by_user_endpoint.put(out);
    out.push(NO_TAGS);
}
