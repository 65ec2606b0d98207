//! The fields of share group messages that `proto-kafka` lacks, and the codecs of the versions that have them.
//!
//! A [`Field`] is kept among the unknown tagged fields of its structure. A negative tag stands for a regular field of
//! Kafka 4.2, and is never written as a tag. A positive one is an addition of ours, which only brokers exchange.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes};
use proto_kafka::ProtoError;
use proto_kafka::protocol::{Decodable, Encodable};

use crate::bounded::Bounded;
use crate::flexible::{Field as _, NO_TAGS, get, list, put_length, skip_tags};
use crate::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as Group, DescribeShareGroupOffsetsResponsePartition as Partition,
    DescribeShareGroupOffsetsResponseTopic as Topic,
};
use crate::messages::{
    DescribeShareGroupOffsetsResponse, GroupId, ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest,
    TopicName,
};

/// The first version of ShareFetch and ShareAcknowledge with renewals and acquire modes.
pub const RENEWAL_SINCE: i16 = 2;
/// Their nested structures have the layout of this version.
const NESTED: i16 = 1;
const LAG_SINCE: i16 = 1;

/// The session epochs that open and close a share session.
pub const OPENING_EPOCH: i32 = 0;
pub const CLOSING_EPOCH: i32 = -1;

#[derive(Clone, Copy, Debug)]
pub struct Field {
    tag: i32,
    default: i64,
}

/// In a ShareFetch request: 0 is `batch_optimized`, 1 is `record_limit` (KIP-1206).
pub const ACQUIRE_MODE: Field = Field { tag: -1, default: 0 };
/// In a ShareFetch or ShareAcknowledge request: 1 if it renews locks (KIP-1222).
pub const IS_RENEWAL: Field = Field { tag: -2, default: 0 };
/// In a ShareAcknowledge response.
pub const LOCK_TIMEOUT_MS: Field = Field { tag: -3, default: 0 };
/// In a partition of a DescribeShareGroupOffsets response (KIP-1226).
pub const LAG: Field = Field { tag: -4, default: -1 };
/// In a partition of a DeleteShareGroupState request: state of a later epoch is not deleted.
pub const STATE_EPOCH: Field = Field { tag: 10_000, default: i32::MAX as i64 };
/// In a partition of a ReadShareGroupStateSummary response: the finished offsets above the start offset.
pub const FINISHED_COUNT: Field = Field { tag: 10_000, default: 0 };

impl Field {
    pub fn get(self, fields: &BTreeMap<i32, Bytes>) -> i64 {
        let bytes = fields.get(&self.tag).and_then(|bytes| bytes.first_chunk());
        bytes.map_or(self.default, |bytes| i64::from_be_bytes(*bytes))
    }

    pub fn set(self, fields: &mut BTreeMap<i32, Bytes>, value: i64) {
        if value == self.default {
            fields.remove(&self.tag);
        } else {
            fields.insert(self.tag, Bytes::copy_from_slice(&value.to_be_bytes()));
        }
    }
}

/// The epoch of the request that follows one with `epoch`.
pub fn next_session_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

pub(crate) fn fetch(body: &mut Bounded) -> Result<ShareFetchRequest, String> {
    let mut request = ShareFetchRequest::default()
        .with_group_id(get::<Option<_>>(body)?.map(GroupId))
        .with_member_id(get(body)?)
        .with_share_session_epoch(get::<i32>(body)?)
        .with_max_wait_ms(get::<i32>(body)?)
        .with_min_bytes(get::<i32>(body)?)
        .with_max_bytes(get::<i32>(body)?)
        .with_max_records(get::<i32>(body)?)
        .with_batch_size(get::<i32>(body)?);
    ACQUIRE_MODE.set(&mut request.unknown_tagged_fields, get::<i8>(body)?.into());
    IS_RENEWAL.set(&mut request.unknown_tagged_fields, get::<bool>(body)?.into());
    (request.topics, request.forgotten_topics_data) = (nested(body)?, nested(body)?);
    skip_tags(body).map(|()| request)
}

pub(crate) fn put_fetch(request: &ShareFetchRequest, version: i16, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    let &ShareFetchRequest { share_session_epoch, max_wait_ms, min_bytes, max_bytes, max_records, batch_size, .. } =
        request;
    request.group_id.as_deref().cloned().put(out);
    request.member_id.put(out);
    for number in [share_session_epoch, max_wait_ms, min_bytes, max_bytes, max_records, batch_size] {
        out.put_i32(number);
    }
    if RENEWAL_SINCE <= version {
        out.extend([ACQUIRE_MODE, IS_RENEWAL].map(|field| field.get(&request.unknown_tagged_fields) as u8));
    }
    put_nested(&request.topics, out)?;
    put_nested(&request.forgotten_topics_data, out).map(|()| out.put_u8(NO_TAGS))
}

pub(crate) fn acknowledge(body: &mut Bounded) -> Result<ShareAcknowledgeRequest, String> {
    let mut request = ShareAcknowledgeRequest::default()
        .with_group_id(get::<Option<_>>(body)?.map(GroupId))
        .with_member_id(get(body)?)
        .with_share_session_epoch(get::<i32>(body)?);
    IS_RENEWAL.set(&mut request.unknown_tagged_fields, get::<bool>(body)?.into());
    request.topics = nested(body)?;
    skip_tags(body).map(|()| request)
}

pub(crate) fn put_acknowledge(
    request: &ShareAcknowledgeRequest,
    version: i16,
    out: &mut Vec<u8>,
) -> Result<(), ProtoError> {
    request.group_id.as_deref().cloned().put(out);
    request.member_id.put(out);
    out.put_i32(request.share_session_epoch);
    if RENEWAL_SINCE <= version {
        out.put_u8(IS_RENEWAL.get(&request.unknown_tagged_fields) as u8);
    }
    put_nested(&request.topics, out).map(|()| out.put_u8(NO_TAGS))
}

pub(crate) fn acknowledge_response(body: &mut Bounded) -> Result<ShareAcknowledgeResponse, String> {
    let mut response = ShareAcknowledgeResponse::default()
        .with_throttle_time_ms(get::<i32>(body)?)
        .with_error_code(get::<i16>(body)?)
        .with_error_message(get(body)?);
    LOCK_TIMEOUT_MS.set(&mut response.unknown_tagged_fields, get::<i32>(body)?.into());
    (response.responses, response.node_endpoints) = (nested(body)?, nested(body)?);
    skip_tags(body).map(|()| response)
}

pub(crate) fn put_acknowledge_response(
    response: &ShareAcknowledgeResponse,
    version: i16,
    out: &mut Vec<u8>,
) -> Result<(), ProtoError> {
    out.put_i32(response.throttle_time_ms);
    out.put_i16(response.error_code);
    response.error_message.put(out);
    if RENEWAL_SINCE <= version {
        out.put_i32(LOCK_TIMEOUT_MS.get(&response.unknown_tagged_fields) as i32);
    }
    put_nested(&response.responses, out)?;
    put_nested(&response.node_endpoints, out).map(|()| out.put_u8(NO_TAGS))
}

pub(crate) fn offsets_response(body: &mut Bounded) -> Result<DescribeShareGroupOffsetsResponse, String> {
    let partition = |body: &mut Bounded| {
        let mut partition = Partition::default()
            .with_partition_index(get::<i32>(body)?)
            .with_start_offset(get::<i64>(body)?)
            .with_leader_epoch(get::<i32>(body)?);
        LAG.set(&mut partition.unknown_tagged_fields, get::<i64>(body)?);
        (partition.error_code, partition.error_message) = (get::<i16>(body)?, get(body)?);
        skip_tags(body).map(|()| partition)
    };
    let topic = |body: &mut Bounded| {
        let topic = Topic::default().with_topic_name(TopicName(get(body)?)).with_topic_id(get(body)?);
        let partitions = list(body, partition)?.unwrap_or_default();
        skip_tags(body).map(|()| topic.with_partitions(partitions))
    };
    let group = |body: &mut Bounded| {
        let group = Group::default()
            .with_group_id(GroupId(get(body)?))
            .with_topics(list(body, topic)?.unwrap_or_default())
            .with_error_code(get::<i16>(body)?)
            .with_error_message(get(body)?);
        skip_tags(body).map(|()| group)
    };
    let response = DescribeShareGroupOffsetsResponse::default().with_throttle_time_ms(get::<i32>(body)?);
    let groups = list(body, group)?.unwrap_or_default();
    skip_tags(body).map(|()| response.with_groups(groups))
}

pub(crate) fn put_offsets_response(response: &DescribeShareGroupOffsetsResponse, version: i16, out: &mut Vec<u8>) {
    out.put_i32(response.throttle_time_ms);
    put_length(out, response.groups.len());
    for group in &response.groups {
        group.group_id.put(out);
        put_length(out, group.topics.len());
        for topic in &group.topics {
            topic.topic_name.put(out);
            topic.topic_id.put(out);
            put_length(out, topic.partitions.len());
            topic.partitions.iter().for_each(|partition| put_partition(partition, version, out));
            out.put_u8(NO_TAGS);
        }
        out.put_i16(group.error_code);
        group.error_message.put(out);
        out.put_u8(NO_TAGS);
    }
    out.put_u8(NO_TAGS);
}

fn put_partition(partition: &Partition, version: i16, out: &mut Vec<u8>) {
    out.put_i32(partition.partition_index);
    out.put_i64(partition.start_offset);
    out.put_i32(partition.leader_epoch);
    if LAG_SINCE <= version {
        out.put_i64(LAG.get(&partition.unknown_tagged_fields));
    }
    out.put_i16(partition.error_code);
    partition.error_message.put(out);
    out.put_u8(NO_TAGS);
}

fn nested<T: Decodable>(body: &mut Bounded) -> Result<Vec<T>, String> {
    list(body, |body| T::decode(body, NESTED).map_err(|error| error.to_string()))?
        .ok_or_else(|| "a list is null".into())
}

fn put_nested<T: Encodable>(items: &[T], out: &mut Vec<u8>) -> Result<(), ProtoError> {
    put_length(out, items.len());
    items.iter().try_for_each(|item| item.encode(out, NESTED))
}
