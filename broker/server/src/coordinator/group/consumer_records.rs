//! The values of a consumer group's records (KIP-848), in Kafka's formats.

use std::collections::BTreeSet;

use bytes::{BufMut, Bytes};
use protocol::internal::{Field, NO_TAGS, get, put_length, put_tags, skip_tags, tags};
use roles::group::{ClassicProtocols, ConsumerMember, Current, GroupEpoch, Partitions, Progress};

use crate::coordinator::record_fields::{VERSION, check_version, count, name, partitions, put_partitions, text};

/// The tag of the metadata hash in a group epoch record.
const TOPICS_HASH: u32 = 0;
/// The tag of the metadata of a member that uses the classic protocol.
const CLASSIC_PROTOCOLS: u32 = 0;
/// The first byte of a nullable structure that is not null.
const NOT_NULL: u8 = 1;

pub(super) fn put_epoch(out: &mut Vec<u8>, known: GroupEpoch) {
    out.put_i16(VERSION);
    out.put_i32(known.epoch);
    put_tags(out, &[(TOPICS_HASH, known.topics_hash.to_be_bytes().into())]);
}

pub(super) fn epoch(mut value: Bytes) -> Result<GroupEpoch, String> {
    check_version(&mut value)?;
    let epoch = get::<i32>(&mut value)?;
    let topics_hash = tags(&mut value)?.get_mut(&TOPICS_HASH).map_or(Ok(0), get)?;
    Ok(GroupEpoch { epoch, topics_hash })
}

pub(super) fn put_target_epoch(out: &mut Vec<u8>, epoch: i32) {
    out.put_i16(VERSION);
    out.put_i32(epoch);
    out.push(NO_TAGS);
}

pub(super) fn target_epoch(mut value: Bytes) -> Result<i32, String> {
    check_version(&mut value)?;
    get::<i32>(&mut value)
}

pub(super) fn put_member(out: &mut Vec<u8>, consumer: &ConsumerMember) {
    out.put_i16(VERSION);
    consumer.instance.put(out);
    consumer.rack.put(out);
    consumer.client_id.put(out);
    consumer.client_host.put(out);
    put_length(out, consumer.topics.len());
    consumer.topics.iter().for_each(|topic| topic.put(out));
    consumer.pattern.put(out);
    consumer.rebalance_timeout.put(out);
    consumer.assignor.put(out);
    let Some(classic) = &consumer.classic else { return out.push(NO_TAGS) };
    let mut field = vec![NOT_NULL];
    classic.session_timeout.put(&mut field);
    put_length(&mut field, classic.protocols.len());
    for (name, metadata) in &classic.protocols {
        name.put(&mut field);
        metadata.put(&mut field);
        field.push(NO_TAGS);
    }
    field.push(NO_TAGS);
    put_tags(out, &[(CLASSIC_PROTOCOLS, field)]);
}

fn classic_protocols(mut field: Bytes) -> Result<Option<ClassicProtocols>, String> {
    if get::<u8>(&mut field)? != NOT_NULL {
        return Ok(None);
    }
    let session_timeout = get(&mut field)?;
    let mut protocols = Vec::new();
    for _ in 0..count(&mut field)? {
        // Copied, so that it does not keep its batch in memory.
        protocols.push((name(&mut field)?, Bytes::copy_from_slice(&get::<Bytes>(&mut field)?)));
        skip_tags(&mut field)?;
    }
    Ok(Some(ClassicProtocols { session_timeout, protocols }))
}

pub(super) fn member(mut value: Bytes) -> Result<ConsumerMember, String> {
    check_version(&mut value)?;
    let (instance, rack) = (text(&mut value)?, text(&mut value)?);
    let (client_id, client_host) = (name(&mut value)?, name(&mut value)?);
    let mut topics = BTreeSet::new();
    for _ in 0..count(&mut value)? {
        topics.extend(text(&mut value)?);
    }
    let (pattern, rebalance_timeout, assignor) = (text(&mut value)?, get(&mut value)?, text(&mut value)?);
    let classic = tags(&mut value)?.remove(&CLASSIC_PROTOCOLS).map_or(Ok(None), classic_protocols)?;
    Ok(ConsumerMember { instance, rack, client_id, client_host, topics, pattern, assignor, rebalance_timeout, classic })
}

pub(super) fn put_target(out: &mut Vec<u8>, partitions: &Partitions) {
    out.put_i16(VERSION);
    put_partitions(out, partitions);
    out.push(NO_TAGS);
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
    out.push(NO_TAGS);
}

pub(super) fn current(mut value: Bytes) -> Result<Current, String> {
    check_version(&mut value)?;
    let (epoch, previous_epoch) = (get::<i32>(&mut value)?, get::<i32>(&mut value)?);
    let progress = match get::<i8>(&mut value)? {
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
    use std::time::Duration;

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
