//! Version 10 of the OffsetCommit and OffsetFetch requests, which names topics by id. `proto-kafka` has a field for the
//! id, and the responses, but codes these requests only up to version 9.

use bytes::BufMut;
use proto_kafka::ProtoError;
use proto_kafka::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use proto_kafka::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use proto_kafka::messages::{GroupId, OffsetCommitRequest, OffsetFetchRequest};
use proto_kafka::protocol::{Decodable, Encodable};

use crate::bounded::Bounded;
use crate::flexible::{Field, NO_TAGS, get, list, put_length, skip_tags};

/// Partitions have the layout of this version.
const LAST: i16 = 9;

pub(crate) fn commit(body: &mut Bounded) -> Result<OffsetCommitRequest, String> {
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(get(body)?))
        .with_generation_id_or_member_epoch(get::<i32>(body)?)
        .with_member_id(get(body)?)
        .with_group_instance_id(get(body)?);
    let topic = |body: &mut Bounded| {
        let id = get(body)?;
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
        let id = get(body)?;
        let partitions = list(body, get)?.unwrap_or_default();
        skip_tags(body)?;
        Ok(OffsetFetchRequestTopics::default().with_topic_id(id).with_partition_indexes(partitions))
    };
    let group = |body: &mut Bounded| {
        let group = OffsetFetchRequestGroup::default()
            .with_group_id(GroupId(get(body)?))
            .with_member_id(get(body)?)
            .with_member_epoch(get::<i32>(body)?)
            .with_topics(list(body, topic)?);
        skip_tags(body)?;
        Ok(group)
    };
    let groups = list(body, group)?.unwrap_or_default();
    let request = OffsetFetchRequest::default().with_groups(groups);
    let request = request.with_require_stable(get::<bool>(body)?);
    skip_tags(body)?;
    Ok(request)
}

pub(crate) fn put_commit(request: &OffsetCommitRequest, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    request.group_id.put(out);
    out.put_i32(request.generation_id_or_member_epoch);
    request.member_id.put(out);
    request.group_instance_id.put(out);
    put_length(out, request.topics.len());
    for topic in &request.topics {
        topic.topic_id.put(out);
        put_length(out, topic.partitions.len());
        topic.partitions.iter().try_for_each(|partition| partition.encode(out, LAST))?;
        out.put_u8(NO_TAGS);
    }
    out.put_u8(NO_TAGS);
    Ok(())
}

pub(crate) fn put_fetch(request: &OffsetFetchRequest, out: &mut Vec<u8>) {
    put_length(out, request.groups.len());
    for group in &request.groups {
        group.group_id.put(out);
        group.member_id.put(out);
        out.put_i32(group.member_epoch);
        match &group.topics {
            Some(topics) => put_length(out, topics.len()),
            None => out.put_u8(0),
        }
        for topic in group.topics.iter().flatten() {
            topic.topic_id.put(out);
            topic.partition_indexes.put(out);
            out.put_u8(NO_TAGS);
        }
        out.put_u8(NO_TAGS);
    }
    out.put_slice(&[u8::from(request.require_stable), NO_TAGS]);
}
