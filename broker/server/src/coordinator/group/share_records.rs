//! The records of share groups in `__consumer_offsets`. Earlier releases and Kafka's tools skip what they do not know.
//!
//! ```text
//!   type                         key fields      value, version 0
//!   10 member                    group, member   Kafka's
//!   11 group epoch               group           Kafka's
//!   14 current assignment        group, member   Kafka's
//!   15 initialized partitions    group           Kafka's, with every topic in its list of initialized ones, and
//!                                                tag 10000: metadata offset i64; then a pending change's kind
//!                                                i8, state epoch i32 and a list of topic id, partition, start offset
//!   10000 last state epoch       none            i32
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BufMut, Bytes};
use model::{Offset, PartitionId};
use protocol::internal::{Field, NO_TAGS, get, put_length, put_tags, skip_tags, tags};
use roles::group::share::{ChangeKind, ShareAssignment, ShareMember, ShareRecord, ShareTopics, StateChange};
use roles::group::{Name, Record};

use super::records::{put_key, text as key_text};
use crate::coordinator::record_fields::{
    VERSION, check_version, count, name, partitions, put_partitions, text, topic_id,
};

const MEMBER: i16 = 10;
const EPOCH: i16 = 11;
const ASSIGNMENT: i16 = 14;
const TOPICS: i16 = 15;
const STATE_EPOCH: i16 = 10_000;
const OWN_TAG: u32 = 10_000;
const STABLE: i8 = 0;

/// Returns `None` for a tombstone.
pub(super) fn encode(group: &Name, record: &ShareRecord, key: &mut Vec<u8>, out: &mut Vec<u8>) -> Option<()> {
    out.put_i16(VERSION);
    match record {
        ShareRecord::Epoch(epoch) => {
            put_key(key, EPOCH, &[group]);
            out.put_i32((*epoch)?);
            // The metadata hash, which this coordinator does not need.
            out.put_i64(0);
        }
        ShareRecord::Member(id, member) => {
            put_key(key, MEMBER, &[group, id]);
            let ShareMember { rack, client_id, client_host, topics } = member.as_ref()?;
            rack.put(out);
            client_id.put(out);
            client_host.put(out);
            put_length(out, topics.len());
            topics.iter().for_each(|topic| topic.put(out));
        }
        ShareRecord::Assignment(id, assignment) => {
            put_key(key, ASSIGNMENT, &[group, id]);
            let ShareAssignment { epoch, previous_epoch, partitions } = assignment.as_ref()?;
            out.put_i32(*epoch);
            out.put_i32(*previous_epoch);
            out.put_i8(STABLE);
            put_partitions(out, partitions);
        }
        ShareRecord::Topics(topics) => {
            put_key(key, TOPICS, &[group]);
            return topics.as_ref().map(|topics| put_topics(out, topics));
        }
        ShareRecord::StateEpoch(epoch) => {
            put_key(key, STATE_EPOCH, &[]);
            out.put_i32(*epoch);
        }
    }
    out.push(NO_TAGS);
    Some(())
}

/// Returns `None` for another record type.
pub(super) fn decode(kind: i16, mut key: Bytes, mut value: Option<Bytes>) -> Result<Option<Record>, String> {
    let group = match kind {
        MEMBER | EPOCH | ASSIGNMENT | TOPICS => key_text(&mut key)?,
        STATE_EPOCH => Name::default(),
        _ => return Ok(None),
    };
    value.as_mut().map(check_version).transpose()?;
    let value = value.as_mut();
    let record = match kind {
        MEMBER => ShareRecord::Member(key_text(&mut key)?, value.map(member).transpose()?),
        EPOCH => ShareRecord::Epoch(value.map(get::<i32>).transpose()?),
        ASSIGNMENT => ShareRecord::Assignment(key_text(&mut key)?, value.map(assignment).transpose()?),
        TOPICS => ShareRecord::Topics(value.map(topics).transpose()?),
        _ => ShareRecord::StateEpoch(value.map_or(Ok(0), get::<i32>)?),
    };
    Ok(Some(Record::Share { group, record }))
}

fn member(value: &mut Bytes) -> Result<ShareMember, String> {
    let (rack, client_id, client_host) = (text(value)?, name(value)?, name(value)?);
    let topics = (0..count(value)?).map(|_| name(value)).collect::<Result<_, _>>()?;
    Ok(ShareMember { rack, client_id, client_host, topics })
}

fn assignment(value: &mut Bytes) -> Result<ShareAssignment, String> {
    let (epoch, previous_epoch, _state) = (get::<i32>(value)?, get::<i32>(value)?, get::<i8>(value)?);
    Ok(ShareAssignment { epoch, previous_epoch, partitions: partitions(value)? })
}

fn put_topics(out: &mut Vec<u8>, topics: &ShareTopics) {
    put_length(out, 0);
    put_length(out, topics.names.len());
    for (topic, name) in &topics.names {
        out.put_u128(topic.0);
        name.put(out);
        let partitions = topics.initialized.get(topic);
        put_length(out, partitions.map_or(0, BTreeSet::len));
        partitions.into_iter().flatten().for_each(|index| out.put_i32(*index));
        out.push(NO_TAGS);
    }
    put_length(out, 0);
    let mut own = topics.metadata_end.0.to_be_bytes().to_vec();
    if let Some(StateChange { kind, state_epoch, partitions }) = &topics.pending {
        own.put_i8(*kind as i8);
        own.put_i32(*state_epoch);
        put_length(&mut own, partitions.len());
        for (partition, start) in partitions {
            own.put_u128(partition.topic.0);
            own.put_i32(partition.index);
            own.put_i64(start.map_or(-1, |start| start.0));
        }
    }
    put_tags(out, &[(OWN_TAG, own)]);
}

fn topics(value: &mut Bytes) -> Result<ShareTopics, String> {
    let mut topics = ShareTopics::default();
    empty_list(value)?;
    for _ in 0..count(value)? {
        let topic = topic_id(value)?;
        topics.names.insert(topic, name(value)?);
        for _ in 0..count(value)? {
            topics.initialized.entry(topic).or_default().insert(get::<i32>(value)?);
        }
        skip_tags(value)?;
    }
    empty_list(value)?;
    let mut own = tags(value)?.remove(&OWN_TAG).ok_or("the record has no metadata offset")?;
    topics.metadata_end = Offset(get::<i64>(&mut own)?);
    topics.pending = own.has_remaining().then(|| change(&mut own)).transpose()?;
    Ok(topics)
}

fn empty_list(value: &mut Bytes) -> Result<(), String> {
    if count(value)? == 0 { Ok(()) } else { Err("the record lists initializing or deleting topics".into()) }
}

fn change(value: &mut Bytes) -> Result<StateChange, String> {
    let code = get::<i8>(value)?;
    let kinds = [ChangeKind::Initialize, ChangeKind::Delete, ChangeKind::DeleteGroup];
    let kind = kinds.into_iter().find(|kind| *kind as i8 == code).ok_or_else(|| format!("unknown change {code}"))?;
    let (state_epoch, mut partitions) = (get::<i32>(value)?, BTreeMap::new());
    for _ in 0..count(value)? {
        let partition = PartitionId { topic: topic_id(value)?, index: get::<i32>(value)? };
        let start = get::<i64>(value)?;
        partitions.insert(partition, (0 <= start).then_some(Offset(start)));
    }
    Ok(StateChange { kind, state_epoch, partitions })
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::TopicId;

    use super::super::records;
    use super::*;

    #[test]
    fn a_pending_reset_is_read_back_and_a_truncated_one_is_refused() {
        let (topic, kind) = (TopicId(7), ChangeKind::Initialize);
        let partitions = [(PartitionId { topic, index: 1 }, Some(Offset(5)))].into();
        let topics = ShareTopics {
            initialized: [(topic, [0, 2].into())].into(),
            pending: Some(StateChange { kind, state_epoch: 3, partitions }),
            names: [(topic, "jobs".into())].into(),
            metadata_end: Offset(40),
        };
        let record = roles::group::GroupRecord::Base(Record::Share {
            group: "workers".into(),
            record: ShareRecord::Topics(Some(topics)),
        });
        let mut encoded = records::encode(&record, Timestamp(0));
        assert_eq!(records::decode(&encoded, &mut Default::default()), Ok(Some(record)));
        while let Some(value) = encoded.value.as_mut().filter(|value| !value.is_empty()) {
            value.truncate(value.len() - 1);
            assert!(records::decode(&encoded, &mut Default::default()).is_err());
        }
    }
}
