//! The records of `__transaction_state`, in Kafka's formats.
//!
//! ```text
//!   key    version 0, transactional id
//!   value  version 1: producer id and epoch, timeout, status, partitions by topic, last update time, start time
//!          tagged fields: 0 previous producer id, 1 next producer id, 2 the client's transaction version,
//!          10000 the last producer epoch (not in Kafka; readers that do not know a tag skip it)
//!          version 0 is the same without tagged fields, and with lengths of two and four bytes
//! ```

use std::collections::{BTreeMap, BTreeSet};

use bytes::{Buf, BufMut, Bytes};
use model::sorted::SortedMap;
use model::{ProducerId, Timestamp};
use protocol::internal::{Field, NO_TAGS, get, length, put_length, put_tags, tags};
use protocol::records::Record;
use roles::group::Name;
use roles::transaction::{self, State, Status};

const KEY: i16 = 0;
const VALUE: i16 = 1;
const PREVIOUS: u32 = 0;
const NEXT: u32 = 1;
const TRANSACTION_VERSION: u32 = 2;
/// Without it, a producer would be fenced if its InitProducerId is retried at the next coordinator.
const LAST_EPOCH: u32 = 10_000;
/// The transaction version of clients whose epoch is bumped with every transaction (KIP-890).
const BUMPS_EPOCH: i16 = 2;

pub(super) fn encode(record: &transaction::Record, clock: Timestamp) -> Record {
    let mut key = Vec::new();
    key.put_i16(KEY);
    key.put_i16(
        i16::try_from(record.id.len())
            .unwrap_or_else(|_| panic!("a transactional id comes from a request, so its length fits in 16 bits")),
    );
    key.put_slice(record.id.as_bytes());
    let value = record.state.as_ref().map(|state| Bytes::from(put_state(state)));
    Record { timestamp: clock, key: Some(key.into()), value, headers: Vec::new() }
}

fn put_state(state: &State) -> Vec<u8> {
    let mut out = Vec::new();
    out.put_i16(VALUE);
    out.put_i64(state.producer.0);
    out.put_i16(state.epoch);
    state.timeout.put(&mut out);
    out.put_i8(state.status as i8);
    let mut topics: SortedMap<&Name, Vec<i32>> = SortedMap::new();
    state.partitions.iter().for_each(|(topic, partition)| topics.entry(topic).or_default().push(*partition));
    put_length(&mut out, topics.len());
    for (topic, partitions) in topics {
        topic.put(&mut out);
        partitions.put(&mut out);
        out.push(NO_TAGS);
    }
    out.put_i64(state.updated.0);
    out.put_i64(state.began.map_or(-1, |began| began.0));
    let mut tags: Vec<(u32, Vec<u8>)> = Vec::new();
    tags.extend(state.previous.map(|id| (PREVIOUS, id.0.to_be_bytes().to_vec())));
    tags.extend(state.next.map(|id| (NEXT, id.0.to_be_bytes().to_vec())));
    if state.bumps_epoch {
        tags.push((TRANSACTION_VERSION, BUMPS_EPOCH.to_be_bytes().to_vec()));
    }
    tags.extend(state.last_epoch.map(|epoch| (LAST_EPOCH, epoch.to_be_bytes().to_vec())));
    put_tags(&mut out, &tags);
    out
}

/// Returns `None` for a record type that this broker does not use.
pub(super) fn decode(record: &Record) -> Result<Option<transaction::Record>, String> {
    let mut key = record.key.clone().unwrap_or_default();
    if get::<i16>(&mut key)? != KEY {
        return Ok(None);
    }
    let length = get::<i16>(&mut key)?;
    let id = text(&mut key, usize::try_from(length).unwrap_or(0))?;
    let state = record.value.clone().map(state).transpose()?;
    Ok(Some(transaction::Record { id, state }))
}

fn state(mut value: Bytes) -> Result<State, String> {
    let version = get::<i16>(&mut value)?;
    if !(0..=VALUE).contains(&version) {
        return Err(format!("unsupported transaction record version {version}"));
    }
    let is_flexible = version == VALUE;
    let (producer, epoch) = (ProducerId(get::<i64>(&mut value)?), get::<i16>(&mut value)?);
    let timeout = get(&mut value)?;
    let status = get::<i8>(&mut value)?;
    let status = Status::ALL.into_iter().find(|known| *known as i8 == status).ok_or("unknown transaction status")?;
    let mut partitions = BTreeSet::new();
    for _ in 0..count(&mut value, is_flexible, 4)? {
        let length = count(&mut value, is_flexible, 2)?;
        let topic = text(&mut value, length)?;
        for _ in 0..count(&mut value, is_flexible, 4)? {
            partitions.insert((topic.clone(), get::<i32>(&mut value)?));
        }
        if is_flexible {
            tags(&mut value)?;
        }
    }
    let updated = Timestamp(get::<i64>(&mut value)?);
    let began = Some(get::<i64>(&mut value)?).filter(|began| 0 <= *began).map(Timestamp);
    let tags = if is_flexible { tags(&mut value)? } else { BTreeMap::new() };
    let id = |tag| Some(ProducerId(tags.get(&tag)?.clone().try_get_i64().ok()?)).filter(|id| 0 <= id.0);
    let short = |tag| tags.get(&tag)?.clone().try_get_i16().ok();
    let transaction_version = short(TRANSACTION_VERSION).unwrap_or(0);
    Ok(State {
        producer,
        previous: id(PREVIOUS),
        next: id(NEXT),
        epoch,
        last_epoch: short(LAST_EPOCH),
        timeout,
        status,
        partitions,
        began,
        updated,
        bumps_epoch: BUMPS_EPOCH <= transaction_version,
    })
}

/// Decodes a length. Null counts as zero.
fn count(from: &mut Bytes, is_flexible: bool, width: usize) -> Result<usize, String> {
    let count = match (is_flexible, width) {
        (true, _) => return length(from).map(Option::unwrap_or_default),
        (false, 2) => i64::from(get::<i16>(from)?),
        (false, _) => i64::from(get::<i32>(from)?),
    };
    Ok(usize::try_from(count).unwrap_or(0))
}

fn text(from: &mut Bytes, length: usize) -> Result<Name, String> {
    if from.len() < length {
        return Err("a string extends past the end of the record".into());
    }
    let text = from.split_to(length);
    Ok(std::str::from_utf8(&text).map_err(|error| error.to_string())?.into())
}

#[cfg(test)]
mod tests {

    use std::time::Duration;

    use super::*;

    fn state() -> State {
        State {
            producer: ProducerId(4_000),
            previous: None,
            next: None,
            epoch: 3,
            last_epoch: None,
            timeout: Duration::from_secs(60),
            status: Status::Ongoing,
            partitions: [("orders".into(), 0), ("orders".into(), 300), ("sums".into(), 1)].into(),
            began: Some(Timestamp(1_700_000_000_000)),
            updated: Timestamp(1_700_000_000_500),
            bumps_epoch: true,
        }
    }

    #[test]
    fn records_round_trip() {
        let rotated =
            State { previous: Some(ProducerId(7)), next: Some(ProducerId(9)), last_epoch: Some(2), ..state() };
        let empty = State { partitions: BTreeSet::new(), began: None, bumps_epoch: false, ..state() };
        for state in [Some(state()), Some(rotated), Some(empty), None] {
            let record = transaction::Record { id: "billing".into(), state };
            assert_eq!(decode(&encode(&record, Timestamp(5))), Ok(Some(record)));
        }
    }

    #[test]
    fn a_record_has_the_bytes_that_kafka_writes() {
        let one = State { partitions: [("a".into(), 2)].into(), previous: Some(ProducerId(1)), ..state() };
        let record = encode(&transaction::Record { id: "b".into(), state: Some(one) }, Timestamp(0));
        assert_eq!(record.key.unwrap()[..], [0, 0, 0, 1, b'b']);
        let mut expected =
            vec![0, 1, 0, 0, 0, 0, 0, 0, 0x0f, 0xa0, 0, 3, 0, 0, 0xea, 0x60, 1, 2, 2, b'a', 2, 0, 0, 0, 2, 0];
        expected.extend(1_700_000_000_500_i64.to_be_bytes());
        expected.extend(1_700_000_000_000_i64.to_be_bytes());
        expected.extend([2, 0, 8, 0, 0, 0, 0, 0, 0, 0, 1, 2, 2, 0, 2]);
        assert_eq!(record.value.unwrap()[..], expected);
    }

    #[test]
    fn a_truncated_value_is_an_error() {
        let record = encode(&transaction::Record { id: "billing".into(), state: Some(state()) }, Timestamp(0));
        let whole = record.value.clone().unwrap();
        for end in 0..whole.len() {
            let cut = Record { value: Some(whole.slice(..end)), ..record.clone() };
            assert!(decode(&cut).is_err(), "{end}");
        }
    }
}
