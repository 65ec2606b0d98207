//! Version 10 of the OffsetCommit and OffsetFetch requests, which names topics by id. `proto-kafka` has a field for the
//! id, and the responses, but codes these requests only up to version 9.

use bytes::{Buf, BufMut, TryGetError};
use proto_kafka::ProtoError;
use proto_kafka::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use proto_kafka::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use proto_kafka::messages::{GroupId, OffsetCommitRequest, OffsetFetchRequest};
use proto_kafka::protocol::buf::ByteBuf;
use proto_kafka::protocol::{Decodable, Encodable, StrBytes};
use uuid::Uuid;

use crate::bounded::Bounded;

/// Partitions have the layout of this version.
const LAST: i16 = 9;
const NO_TAGS: u8 = 0;

pub(crate) fn commit(body: &mut Bounded) -> Result<OffsetCommitRequest, String> {
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(body)?))
        .with_generation_id_or_member_epoch(body.try_get_i32().map_err(short)?)
        .with_member_id(text(body)?)
        .with_group_instance_id(text_or_null(body)?);
    let topic = |body: &mut Bounded| {
        let id = id(body)?;
        let partition =
            |body: &mut Bounded| OffsetCommitRequestPartition::decode(body, LAST).map_err(|error| error.to_string());
        let partitions = list(body, partition)?.unwrap_or_default();
        skip_tags(body)?;
        Ok(OffsetCommitRequestTopic::default().with_topic_id(id).with_partitions(partitions))
    };
    let topics = list(body, topic)?.unwrap_or_default();
    skip_tags(body)?;
    Ok(request.with_topics(topics))
}

pub(crate) fn fetch(body: &mut Bounded) -> Result<OffsetFetchRequest, String> {
    let topic = |body: &mut Bounded| {
        let id = id(body)?;
        let partitions = list(body, |body| body.try_get_i32().map_err(short))?.unwrap_or_default();
        skip_tags(body)?;
        Ok(OffsetFetchRequestTopics::default().with_topic_id(id).with_partition_indexes(partitions))
    };
    let group = |body: &mut Bounded| {
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(GroupId(text(body)?))
            .with_member_id(text_or_null(body)?)
            .with_member_epoch(body.try_get_i32().map_err(short)?)
            .with_topics(list(body, topic)?);
        skip_tags(body)?;
        Ok(group)
    };
    let groups = list(body, group)?.unwrap_or_default();
    let request = OffsetFetchRequest::default().with_groups(groups);
    let request = request.with_require_stable(body.try_get_u8().map_err(short)? != 0);
    skip_tags(body)?;
    Ok(request)
}

pub(crate) fn put_commit(request: &OffsetCommitRequest, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    put_text(out, Some(&request.group_id));
    out.put_i32(request.generation_id_or_member_epoch);
    put_text(out, Some(&request.member_id));
    put_text(out, request.group_instance_id.as_ref());
    put_length(out, Some(request.topics.len()));
    for topic in &request.topics {
        out.put_slice(topic.topic_id.as_bytes());
        put_length(out, Some(topic.partitions.len()));
        topic.partitions.iter().try_for_each(|partition| partition.encode(out, LAST))?;
        out.put_u8(NO_TAGS);
    }
    out.put_u8(NO_TAGS);
    Ok(())
}

pub(crate) fn put_fetch(request: &OffsetFetchRequest, out: &mut Vec<u8>) {
    put_length(out, Some(request.groups.len()));
    for group in &request.groups {
        put_text(out, Some(&group.group_id));
        put_text(out, group.member_id.as_ref());
        out.put_i32(group.member_epoch);
        put_length(out, group.topics.as_ref().map(Vec::len));
        for topic in group.topics.iter().flatten() {
            out.put_slice(topic.topic_id.as_bytes());
            put_length(out, Some(topic.partition_indexes.len()));
            topic.partition_indexes.iter().for_each(|&index| out.put_i32(index));
            out.put_u8(NO_TAGS);
        }
        out.put_u8(NO_TAGS);
    }
    out.put_slice(&[u8::from(request.require_stable), NO_TAGS]);
}

pub(crate) fn put_text(out: &mut Vec<u8>, text: Option<&StrBytes>) {
    put_length(out, text.map(|text| text.len()));
    out.put_slice(text.map_or(&[], |text| text.as_bytes()));
}

pub(crate) fn put_length(out: &mut Vec<u8>, length: Option<usize>) {
    match length {
        Some(length) => crate::fetch_plain::put_length(out, length),
        None => out.put_u8(0),
    }
}

pub(crate) fn id(body: &mut Bounded) -> Result<Uuid, String> {
    let [high, low] = [body.try_get_u64().map_err(short)?, body.try_get_u64().map_err(short)?];
    Ok(Uuid::from_u64_pair(high, low))
}

/// A number of variable size.
fn number(body: &mut Bounded) -> Result<u32, String> {
    model::varint::take_unsigned(body).ok_or_else(|| "a varint is truncated or too long".into())
}

pub(crate) fn text(body: &mut Bounded) -> Result<StrBytes, String> {
    text_or_null(body)?.ok_or_else(|| "a text is missing".into())
}

pub(crate) fn text_or_null(body: &mut Bounded) -> Result<Option<StrBytes>, String> {
    let Some(length) = number(body)?.checked_sub(1) else { return Ok(None) };
    let bytes = body.try_get_bytes(length as usize).map_err(|_| "a text goes past the end")?;
    StrBytes::try_from(bytes).map(Some).map_err(|error| error.to_string())
}

/// None where there is no list. No room is made for what has not come.
pub(crate) fn list<T>(
    body: &mut Bounded,
    item: impl Fn(&mut Bounded) -> Result<T, String>,
) -> Result<Option<Vec<T>>, String> {
    let Some(count) = number(body)?.checked_sub(1) else { return Ok(None) };
    let mut items = Vec::new();
    for _ in 0..count {
        items.push(item(body)?);
    }
    Ok(Some(items))
}

pub(crate) fn skip_tags(body: &mut Bounded) -> Result<(), String> {
    for _ in 0..number(body)? {
        let (_tag, size) = (number(body)?, number(body)?);
        body.try_get_bytes(size as usize).map_err(|_| "a field goes past the end")?;
    }
    Ok(())
}

pub(crate) fn short(error: TryGetError) -> String {
    error.to_string()
}
