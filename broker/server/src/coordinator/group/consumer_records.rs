//! The values of a consumer group's records (KIP-848), in Kafka's formats.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use roles::group::{ClassicProtocols, ConsumerMember, Current, GroupEpoch, Partitions, Progress};

use crate::coordinator::flexible::{
    VERSION, check_version, count, partitions, put_count, put_partitions, put_text, put_varint, skip_tags, take, text,
    truncated, varint,
};

/// The tag of the metadata hash in a group epoch record.
const TOPICS_HASH: u32 = 0;
/// The tag of the metadata of a member that uses the classic protocol.
const CLASSIC_PROTOCOLS: u32 = 0;
/// The first byte of a nullable structure that is not null.
const NOT_NULL: u8 = 1;

pub(super) fn put_epoch(out: &mut Vec<u8>, known: GroupEpoch) {
    out.put_i16(VERSION);
    out.put_i32(known.epoch);
    for number in [1, TOPICS_HASH, 8] {
        put_varint(out, number);
    }
    out.put_u64(known.topics_hash);
}

pub(super) fn epoch(mut value: Bytes) -> Result<GroupEpoch, String> {
    check_version(&mut value)?;
    let epoch = value.try_get_i32().map_err(truncated)?;
    let mut topics_hash = 0;
    for _ in 0..varint(&mut value)? {
        let (tag, size) = (varint(&mut value)?, varint(&mut value)? as usize);
        let mut field = take(&mut value, size)?;
        if tag == TOPICS_HASH {
            topics_hash = field.try_get_u64().map_err(truncated)?;
        }
    }
    Ok(GroupEpoch { epoch, topics_hash })
}

pub(super) fn put_target_epoch(out: &mut Vec<u8>, epoch: i32) {
    out.put_i16(VERSION);
    out.put_i32(epoch);
    put_varint(out, 0);
}

pub(super) fn target_epoch(mut value: Bytes) -> Result<i32, String> {
    check_version(&mut value)?;
    value.try_get_i32().map_err(truncated)
}

pub(super) fn put_member(out: &mut Vec<u8>, consumer: &ConsumerMember) {
    out.put_i16(VERSION);
    put_text(out, consumer.instance.as_deref());
    put_text(out, consumer.rack.as_deref());
    put_text(out, Some(&consumer.client_id));
    put_text(out, Some(&consumer.client_host));
    put_count(out, consumer.topics.len());
    consumer.topics.iter().for_each(|topic| put_text(out, Some(topic)));
    put_text(out, consumer.pattern.as_deref());
    out.put_i32(i32::try_from(consumer.rebalance_timeout.as_millis()).unwrap_or(i32::MAX));
    put_text(out, consumer.assignor.as_deref());
    let Some(classic) = &consumer.classic else { return put_varint(out, 0) };
    let mut field = vec![NOT_NULL];
    field.put_i32(i32::try_from(classic.session_timeout.as_millis()).unwrap_or(i32::MAX));
    put_count(&mut field, classic.protocols.len());
    for (name, metadata) in &classic.protocols {
        put_text(&mut field, Some(name));
        put_count(&mut field, metadata.len());
        field.put_slice(metadata);
        put_varint(&mut field, 0);
    }
    put_varint(&mut field, 0);
    put_varint(out, 1);
    put_varint(out, CLASSIC_PROTOCOLS);
    put_varint(out, u32::try_from(field.len()).unwrap_or_else(|_| panic!("the metadata comes from one request")));
    out.put_slice(&field);
}

fn classic_protocols(mut field: Bytes) -> Result<Option<ClassicProtocols>, String> {
    if field.try_get_u8().map_err(truncated)? != NOT_NULL {
        return Ok(None);
    }
    let session_timeout = u64::try_from(field.try_get_i32().map_err(truncated)?).unwrap_or(0);
    let mut protocols = Vec::new();
    for _ in 0..count(&mut field)? {
        let name = text(&mut field)?.unwrap_or_default();
        let size = count(&mut field)? as usize;
        // Copied, so that it does not keep its batch in memory.
        protocols.push((name, Bytes::copy_from_slice(&take(&mut field, size)?)));
        skip_tags(&mut field)?;
    }
    Ok(Some(ClassicProtocols { session_timeout: Duration::from_millis(session_timeout), protocols }))
}

pub(super) fn member(mut value: Bytes) -> Result<ConsumerMember, String> {
    check_version(&mut value)?;
    let (instance, rack) = (text(&mut value)?, text(&mut value)?);
    let (client_id, client_host) = (text(&mut value)?.unwrap_or_default(), text(&mut value)?.unwrap_or_default());
    let mut topics = BTreeSet::new();
    for _ in 0..count(&mut value)? {
        topics.extend(text(&mut value)?);
    }
    let pattern = text(&mut value)?;
    let rebalance_timeout = u64::try_from(value.try_get_i32().map_err(truncated)?).unwrap_or(0);
    let assignor = text(&mut value)?;
    let rebalance_timeout = Duration::from_millis(rebalance_timeout);
    let mut classic = None;
    for _ in 0..varint(&mut value)? {
        let (tag, size) = (varint(&mut value)?, varint(&mut value)? as usize);
        let field = take(&mut value, size)?;
        if tag == CLASSIC_PROTOCOLS {
            classic = classic_protocols(field)?;
        }
    }
    Ok(ConsumerMember { instance, rack, client_id, client_host, topics, pattern, assignor, rebalance_timeout, classic })
}

pub(super) fn put_target(out: &mut Vec<u8>, partitions: &Partitions) {
    out.put_i16(VERSION);
    put_partitions(out, partitions);
    put_varint(out, 0);
}

pub(super) fn target(mut value: Bytes) -> Result<Partitions, String> {
    check_version(&mut value)?;
    partitions(&mut value)
}

pub(super) fn put_current(out: &mut Vec<u8>, current: &Current) {
    out.put_i16(VERSION);
    out.put_i32(current.epoch);
    out.put_i32(current.previous_epoch);
    out.put_i8(match current.progress {
        Progress::Stable => 0,
        Progress::Unrevoked => 1,
        Progress::Unreleased => 2,
    });
    put_partitions(out, &current.assigned);
    put_partitions(out, &current.revoking);
    put_varint(out, 0);
}

pub(super) fn current(mut value: Bytes) -> Result<Current, String> {
    check_version(&mut value)?;
    let (epoch, previous_epoch) = (value.try_get_i32().map_err(truncated)?, value.try_get_i32().map_err(truncated)?);
    let progress = match value.try_get_i8().map_err(truncated)? {
        0 => Progress::Stable,
        1 => Progress::Unrevoked,
        2 => Progress::Unreleased,
        other => return Err(format!("unknown member state {other}")),
    };
    let (assigned, revoking) = (partitions(&mut value)?, partitions(&mut value)?);
    Ok(Current { epoch, previous_epoch, progress, assigned, revoking })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_classic_protocol_member_is_encoded_as_in_kafka() {
        let consumer = ConsumerMember {
            client_id: "c".into(),
            client_host: "h".into(),
            topics: ["t".into()].into(),
            rebalance_timeout: Duration::from_millis(7),
            classic: Some(ClassicProtocols {
                session_timeout: Duration::from_millis(9),
                protocols: vec![("range".into(), Bytes::from_static(&[1, 2]))],
            }),
            ..ConsumerMember::default()
        };
        let mut written = Vec::new();
        put_member(&mut written, &consumer);
        // ConsumerGroupMemberMetadataValue of Apache Kafka 4.2.
        let expected =
            b"\0\0\0\0\x02c\x02h\x02\x02t\0\0\0\0\x07\0\x01\0\x11\x01\0\0\0\x09\x02\x06range\x03\x01\x02\0\0";
        assert_eq!(written, expected);
        assert_eq!(member(written.into()), Ok(consumer));
    }
}
