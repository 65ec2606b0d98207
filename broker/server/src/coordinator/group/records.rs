//! The records of `__consumer_offsets`. They have Kafka's formats, because Kafka's tools and monitoring read them.
//!
//! A key is the record type (2 bytes) and the fields below. A value starts with its version (2 bytes), and a null value
//! is a tombstone.
//!
//! ```text
//!   type                         key fields                value version
//!   1 offset                     group, topic, partition   3, or 1 if the client set a retention time
//!   2 classic group              group                     3
//!   3 group epoch                group                     0: see `consumer_records.rs`
//!   5 member                     group, member             0
//!   6 target assignment epoch    group                     0
//!   7 target assignment          group, member             0
//!   8 current assignment         group, member             0
//!   10 to 15, and 10000          see `share_records.rs`
//!   17 to 23                     see `streams_records.rs`
//! ```

use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, TryGetError};
use model::{LeaderEpoch, Timestamp};
use protocol::consumer_protocol::Subscription;
use protocol::records::Record;
use roles::group::{self, ClassicMember, ClassicState, Committed, GroupRecord, Name};
use roles::limits::NAME_BYTES_MAX;

use super::{consumer_records, share_records, streams_records};

const OFFSET: i16 = 1;
const CLASSIC: i16 = 2;
const EPOCH: i16 = 3;
const MEMBER: i16 = 5;
const TARGET_EPOCH: i16 = 6;
const TARGET: i16 = 7;
const CURRENT: i16 = 8;

/// The only value version that has an expiration timestamp.
const OFFSET_WITH_EXPIRY: i16 = 1;
const OFFSET_VALUE: i16 = 3;
const CLASSIC_VALUE: i16 = 3;

pub(crate) fn encode(record: &GroupRecord, clock: Timestamp) -> Record {
    let (mut key, mut value) = (Vec::new(), Vec::new());
    let has_value = match record {
        GroupRecord::Base(record) => encode_base(record, &mut key, &mut value),
        GroupRecord::Streams { group, record } => streams_records::encode(group, record, &mut key, &mut value),
        _ => unreachable!("every record has a format"),
    };
    Record { timestamp: clock, key: Some(key.into()), value: has_value.map(|()| value.into()), headers: Vec::new() }
}

/// Returns `None` for a tombstone.
fn encode_base(record: &group::Record, key: &mut Vec<u8>, value: &mut Vec<u8>) -> Option<()> {
    match record {
        group::Record::Offset { group, topic, partition, committed } => {
            put_key(key, OFFSET, &[group, topic]);
            key.put_i32(*partition);
            committed.as_ref().map(|committed| put_committed(value, committed))
        }
        group::Record::Classic { group, state } => {
            put_key(key, CLASSIC, &[group]);
            state.as_ref().map(|state| put_classic(value, state))
        }
        group::Record::Epoch { group, epoch } => {
            put_key(key, EPOCH, &[group]);
            epoch.map(|epoch| consumer_records::put_epoch(value, epoch))
        }
        group::Record::Member { group, member, said: metadata } => {
            put_key(key, MEMBER, &[group, member]);
            metadata.as_ref().map(|metadata| consumer_records::put_member(value, metadata))
        }
        group::Record::TargetEpoch { group, epoch } => {
            put_key(key, TARGET_EPOCH, &[group]);
            epoch.map(|epoch| consumer_records::put_target_epoch(value, epoch))
        }
        group::Record::Target { group, member, partitions } => {
            put_key(key, TARGET, &[group, member]);
            partitions.as_ref().map(|partitions| consumer_records::put_target(value, partitions))
        }
        group::Record::Current { group, member, current } => {
            put_key(key, CURRENT, &[group, member]);
            current.as_ref().map(|current| consumer_records::put_current(value, current))
        }
        group::Record::Share { group, record } => share_records::encode(group, record, key, value),
    }
}

/// The last names that were decoded. Most records have the group and topic of the previous one, and share the strings.
#[derive(Default)]
pub(crate) struct Names {
    group: Name,
    topic: Name,
}

/// Decodes a name, and reuses `last` if it is equal.
fn name(from: &mut Bytes, last: &mut Name) -> Result<Name, String> {
    let text = string_bytes(from)?.ok_or("a name is null")?;
    let text = std::str::from_utf8(&text).map_err(|error| error.to_string())?;
    if **last != *text {
        *last = text.into();
    }
    Ok(last.clone())
}

/// Returns `None` for a record type that this broker does not use.
pub(crate) fn decode(record: &Record, names: &mut Names) -> Result<Option<GroupRecord>, String> {
    let (mut key, value) = (record.key.clone().unwrap_or_default(), record.value.clone());
    match key.try_get_i16().map_err(|error| error.to_string())? {
        kind if streams_records::KINDS.contains(&kind) => streams_records::decode(kind, key, value).map(Some),
        kind => Ok(decode_base(kind, key, value, names)?.map(GroupRecord::Base)),
    }
}

fn decode_base(
    kind: i16,
    mut key: Bytes,
    value: Option<Bytes>,
    names: &mut Names,
) -> Result<Option<group::Record>, String> {
    let read = |error: TryGetError| error.to_string();
    match kind {
        // Type 0 is Kafka's older key for an offset, with the same fields.
        0 | OFFSET => {
            let (group, topic) = (name(&mut key, &mut names.group)?, name(&mut key, &mut names.topic)?);
            let partition = key.try_get_i32().map_err(read)?;
            let committed = value.map(committed).transpose()?;
            Ok(Some(group::Record::Offset { group, topic, partition, committed }))
        }
        CLASSIC => {
            let group = name(&mut key, &mut names.group)?;
            let state = value.map(classic).transpose()?;
            Ok(Some(group::Record::Classic { group, state }))
        }
        kind @ (EPOCH | TARGET_EPOCH) => {
            let group = name(&mut key, &mut names.group)?;
            Ok(Some(if kind == EPOCH {
                group::Record::Epoch { group, epoch: value.map(consumer_records::epoch).transpose()? }
            } else {
                group::Record::TargetEpoch { group, epoch: value.map(consumer_records::target_epoch).transpose()? }
            }))
        }
        kind @ (MEMBER | TARGET | CURRENT) => {
            let (group, member) = (name(&mut key, &mut names.group)?, text(&mut key)?);
            Ok(Some(match kind {
                MEMBER => {
                    let said = value.map(consumer_records::member).transpose()?;
                    group::Record::Member { group, member, said }
                }
                TARGET => {
                    let partitions = value.map(consumer_records::target).transpose()?;
                    group::Record::Target { group, member, partitions }
                }
                _ => {
                    let current = value.map(consumer_records::current).transpose()?;
                    group::Record::Current { group, member, current }
                }
            }))
        }
        kind => share_records::decode(kind, key, value),
    }
}

pub(in crate::coordinator) fn put_key(out: &mut Vec<u8>, kind: i16, fields: &[&Name]) {
    out.put_i16(kind);
    fields.iter().for_each(|name| put_text(out, name));
}

fn put_committed(out: &mut Vec<u8>, committed: &Committed) {
    let Committed { offset, leader_epoch, metadata, at, expires_at } = committed;
    out.put_i16(if expires_at.is_some() { OFFSET_WITH_EXPIRY } else { OFFSET_VALUE });
    out.put_i64(*offset);
    if expires_at.is_none() {
        out.put_i32(leader_epoch.0);
    }
    put_text(out, metadata);
    out.put_i64(at.0);
    if let Some(expires_at) = expires_at {
        out.put_i64(expires_at.0);
    }
}

fn committed(mut value: Bytes) -> Result<Committed, String> {
    let read = |error: TryGetError| error.to_string();
    let version = value.try_get_i16().map_err(read)?;
    if !(0..=OFFSET_VALUE).contains(&version) {
        return Err(format!("unsupported offset record version {version}"));
    }
    let offset = value.try_get_i64().map_err(read)?;
    let epoch = if version < 3 { Ok(-1) } else { value.try_get_i32() };
    let leader_epoch = LeaderEpoch(epoch.map_err(read)?);
    let metadata = text(&mut value)?;
    let at = Timestamp(value.try_get_i64().map_err(read)?);
    let expires_at = if version == OFFSET_WITH_EXPIRY { Some(value.try_get_i64().map_err(read)?) } else { None };
    let expires_at = expires_at.filter(|at| 0 <= *at).map(Timestamp);
    Ok(Committed { offset, leader_epoch, metadata, at, expires_at })
}

fn put_classic(out: &mut Vec<u8>, state: &ClassicState) {
    out.put_i16(CLASSIC_VALUE);
    put_text(out, &state.protocol_type);
    out.put_i32(state.generation);
    put_text_or_null(out, state.protocol.as_ref());
    put_text_or_null(out, state.leader.as_ref());
    out.put_i64(state.since.0);
    out.put_i32(i32::try_from(state.members.len()).unwrap_or(i32::MAX));
    for member in &state.members {
        put_text(out, &member.member);
        put_text_or_null(out, member.instance.as_ref());
        put_text(out, &member.client_id);
        put_text(out, &member.client_host);
        out.put_i32(milliseconds(member.rebalance_timeout));
        out.put_i32(milliseconds(member.session_timeout));
        put_bytes(out, &member.subscription);
        put_bytes(out, &member.assignment);
    }
}

fn classic(mut value: Bytes) -> Result<ClassicState, String> {
    let read = |error: TryGetError| error.to_string();
    let version = value.try_get_i16().map_err(read)?;
    if !(0..=CLASSIC_VALUE).contains(&version) {
        return Err(format!("unsupported group record version {version}"));
    }
    let protocol_type = text(&mut value)?;
    let generation = value.try_get_i32().map_err(read)?;
    let (protocol, leader) = (text_or_null(&mut value)?, text_or_null(&mut value)?);
    let since = Timestamp(if version < 2 { -1 } else { value.try_get_i64().map_err(read)? });
    let count = value.try_get_i32().map_err(read)?;
    let mut members = Vec::new();
    for _ in 0..count {
        let member = text(&mut value)?;
        let instance = if version < 3 { None } else { text_or_null(&mut value)? };
        let (client_id, client_host) = (text(&mut value)?, text(&mut value)?);
        let rebalance = if version < 1 { None } else { Some(value.try_get_i32().map_err(read)?) };
        let session = value.try_get_i32().map_err(read)?;
        let (subscription, assignment) = (bytes(&mut value)?, bytes(&mut value)?);
        members.push(ClassicMember {
            member,
            instance,
            client_id,
            client_host,
            rebalance_timeout: duration(rebalance.unwrap_or(session)),
            session_timeout: duration(session),
            topics: self::subscription(&protocol_type, &subscription)
                .map(|decoded| decoded.topics.into_iter().map(Name::from).collect()),
            subscription,
            assignment,
        });
    }
    Ok(ClassicState { protocol_type, generation, protocol, leader, since, members })
}

/// Decodes the subscription of a classic group's member, if the group uses the consumer protocol.
pub(crate) fn subscription(protocol_type: &str, metadata: &Bytes) -> Option<Subscription> {
    (protocol_type == "consumer").then(|| Subscription::decode(metadata)).flatten()
}

fn milliseconds(duration: Duration) -> i32 {
    i32::try_from(duration.as_millis()).unwrap_or(i32::MAX)
}

fn duration(milliseconds: i32) -> Duration {
    Duration::from_millis(u64::try_from(milliseconds).unwrap_or(0))
}

/// No request has a longer name. One from a record that a client produced, as earlier releases allowed, is truncated.
fn put_text(out: &mut Vec<u8>, text: &str) {
    let text = &text[..text.floor_char_boundary(NAME_BYTES_MAX)];
    out.put_i16(text.len() as i16);
    out.put_slice(text.as_bytes());
}

fn put_text_or_null(out: &mut Vec<u8>, text: Option<&Name>) {
    match text {
        Some(text) => put_text(out, text),
        None => out.put_i16(-1),
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: &Bytes) {
    out.put_i32(
        i32::try_from(bytes.len())
            .unwrap_or_else(|_| panic!("the bytes come from a request, so their length fits in 32 bits")),
    );
    out.put_slice(bytes);
}

pub(in crate::coordinator) fn text(from: &mut Bytes) -> Result<Name, String> {
    text_or_null(from)?.ok_or_else(|| "a required string is null".into())
}

fn text_or_null(from: &mut Bytes) -> Result<Option<Name>, String> {
    let Some(text) = string_bytes(from)? else { return Ok(None) };
    let text = std::str::from_utf8(&text).map_err(|error| error.to_string())?;
    // The empty name needs no allocation.
    Ok(Some(if text.is_empty() { Name::default() } else { text.into() }))
}

/// The bytes of a nullable string.
fn string_bytes(from: &mut Bytes) -> Result<Option<Bytes>, String> {
    let length = from.try_get_i16().map_err(|error| error.to_string())?;
    let Ok(length) = usize::try_from(length) else { return Ok(None) };
    if from.len() < length {
        return Err("a string extends past the end of the record".into());
    }
    Ok(Some(from.split_to(length)))
}

fn bytes(from: &mut Bytes) -> Result<Bytes, String> {
    let length = from.try_get_i32().map_err(|error| error.to_string())?;
    let length = usize::try_from(length).unwrap_or(0);
    // Copied, so that it does not keep its batch in memory.
    if from.len() < length {
        Err("a byte array extends past the end of the record".into())
    } else {
        Ok(Bytes::copy_from_slice(&from.split_to(length)))
    }
}
