//! The records of `__share_group_state`. A snapshot is Kafka's ShareSnapshot. An update has the same value, and a
//! key type of our own: Kafka's ShareUpdate has one key for all updates, of which compaction would keep only the last.
//!
//! ```text
//!   key    snapshot: type 0, group, topic id, partition
//!          update: type 10000, group, topic id, partition, number
//!   value  version 0: snapshot epoch (always 0), state epoch, leader epoch, start offset, creation and write time,
//!          batches of first offset, last offset, delivery state and delivery count; tag 0: the finished offsets
//! ```

use bytes::{BufMut, Bytes};
use model::{LeaderEpoch, PartitionId, ShareProgress, Timestamp};
use protocol::internal::{NO_TAGS, get, list, put_length, put_tags, skip_tags};
use protocol::records::Record;
use roles::share::{LogRecord, ShareKey, StateRecord, StoredState};

use super::wire::{start_of, state_batch, wire_start};
use crate::coordinator::group::records::{put_key, text};
use crate::coordinator::record_fields::{VERSION, check_version, topic_id};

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
    put_length(&mut out, progress.batches.len());
    for batch in &progress.batches {
        out.put_i64(batch.offsets.start.0);
        out.put_i64(batch.offsets.end.0 - 1);
        out.put_i8(batch.state as i8);
        out.put_i16(batch.delivery_count);
        out.push(NO_TAGS);
    }
    let finished = i32::try_from(progress.finished_count()).unwrap_or(i32::MAX);
    put_tags(&mut out, &[(FINISHED_COUNT, finished.to_be_bytes().into())]);
    out
}

pub(super) fn decode(record: &Record) -> Result<LogRecord, String> {
    let mut key = record.key.clone().unwrap_or_default();
    let kind = get::<i16>(&mut key)?;
    if kind != SNAPSHOT && kind != UPDATE {
        return Err(format!("unsupported share state record type {kind}"));
    }
    let (group, topic) = (text(&mut key)?, topic_id(&mut key)?);
    let partition = PartitionId { topic, index: get::<i32>(&mut key)? };
    let update = (kind == UPDATE).then(|| get::<u16>(&mut key)).transpose()?;
    let state = record.value.clone().as_mut().map(state).transpose()?;
    Ok(LogRecord::new(update, StateRecord { key: ShareKey { group, partition }, state }))
}

fn state(value: &mut Bytes) -> Result<StoredState, String> {
    check_version(value)?;
    let (_snapshot_epoch, state_epoch, leader_epoch) = (get::<i32>(value)?, get(value)?, LeaderEpoch(get(value)?));
    let (start, _created, _written) = (start_of(get::<i64>(value)?), get::<i64>(value)?, get::<i64>(value)?);
    let batches = list(value, |value| {
        let batch = state_batch(get::<i64>(value)?, get::<i64>(value)?, get::<i8>(value)?, get::<i16>(value)?);
        skip_tags(value)?;
        Ok(batch.ok_or("a state batch is malformed")?)
    });
    Ok(StoredState {
        state_epoch,
        leader_epoch,
        progress: ShareProgress { start, batches: batches?.unwrap_or_default() },
    })
}
