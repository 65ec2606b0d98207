//! The records of `__share_group_state`. A snapshot is Kafka's ShareSnapshot. An update has the same value, and a
//! key type of our own: Kafka's ShareUpdate has one key for all updates, of which compaction would keep only the last.
//!
//! ```text
//!   key    snapshot: type 0, group, topic id, partition
//!          update: type 10000, group, topic id, partition, number
//!   value  version 0: snapshot epoch (always 0), state epoch, leader epoch, start offset, creation and write time,
//!          batches of first offset, last offset, delivery state and delivery count; tag 0: the finished offsets
//! ```

use bytes::{Buf, BufMut, Bytes, TryGetError};
use model::{LeaderEpoch, PartitionId, ShareProgress, Timestamp, TopicId};
use protocol::records::Record;
use roles::share::{LogRecord, ShareKey, StateRecord, StoredState};

use super::wire::{start_of, state_batch, wire_start};
use crate::coordinator::flexible::{
    VERSION, check_version, count, put_count, put_tagged, put_varint, skip_tags, truncated,
};
use crate::coordinator::group::records::{put_key, text};

const SNAPSHOT: i16 = 0;
const UPDATE: i16 = 10_000;
const FINISHED_COUNT: u32 = 0;

pub(super) fn encode(LogRecord { update, record, .. }: &LogRecord, clock: Timestamp) -> Record {
    let mut key = Vec::new();
    put_key(&mut key, if update.is_some() { UPDATE } else { SNAPSHOT }, &[&record.key.group]);
    key.put_u128(record.key.partition.topic.0);
    key.put_i32(record.key.partition.index);
    key.extend(update.iter().flat_map(|number| number.to_be_bytes()));
    let value = record.state.as_ref().map(|state| put_state(state, clock).into());
    Record { timestamp: clock, key: Some(key.into()), value, headers: Vec::new() }
}

fn put_state(StoredState { state_epoch, leader_epoch, progress }: &StoredState, clock: Timestamp) -> Vec<u8> {
    let mut out = VERSION.to_be_bytes().to_vec();
    [0, *state_epoch, leader_epoch.0].into_iter().for_each(|epoch| out.put_i32(epoch));
    [wire_start(progress.start), clock.0, clock.0].into_iter().for_each(|number| out.put_i64(number));
    put_count(&mut out, progress.batches.len());
    for batch in &progress.batches {
        out.put_i64(batch.offsets.start.0);
        out.put_i64(batch.offsets.end.0 - 1);
        out.put_i8(batch.state as i8);
        out.put_i16(batch.delivery_count);
        put_varint(&mut out, 0);
    }
    put_tagged(&mut out, FINISHED_COUNT, &i32::try_from(progress.finished_count()).unwrap_or(i32::MAX).to_be_bytes());
    out
}

pub(super) fn decode(record: &Record) -> Result<LogRecord, String> {
    let mut key = record.key.clone().unwrap_or_default();
    let kind = key.try_get_i16().map_err(truncated)?;
    if kind != SNAPSHOT && kind != UPDATE {
        return Err(format!("unsupported share state record type {kind}"));
    }
    let (group, topic) = (text(&mut key)?, TopicId(key.try_get_u128().map_err(truncated)?));
    let partition = PartitionId { topic, index: key.try_get_i32().map_err(truncated)? };
    let update = (kind == UPDATE).then(|| key.try_get_u16()).transpose().map_err(truncated)?;
    let state = record.value.clone().map(state).transpose()?;
    Ok(LogRecord::new(update, StateRecord { key: ShareKey { group, partition }, state }))
}

fn state(mut value: Bytes) -> Result<StoredState, String> {
    check_version(&mut value)?;
    let mut state = header(&mut value).map_err(truncated)?;
    for _ in 0..count(&mut value)? {
        let mut batch =
            || Ok(state_batch(value.try_get_i64()?, value.try_get_i64()?, value.try_get_i8()?, value.try_get_i16()?));
        state.progress.batches.push(batch().map_err(truncated)?.ok_or("a state batch is malformed")?);
        skip_tags(&mut value)?;
    }
    Ok(state)
}

fn header(value: &mut Bytes) -> Result<StoredState, TryGetError> {
    let (_snapshot_epoch, state_epoch) = (value.try_get_i32()?, value.try_get_i32()?);
    let (leader_epoch, start) = (LeaderEpoch(value.try_get_i32()?), start_of(value.try_get_i64()?));
    let _times = (value.try_get_i64()?, value.try_get_i64()?);
    Ok(StoredState { state_epoch, leader_epoch, progress: ShareProgress { start, batches: Vec::new() } })
}
