//! The records of streams groups in `__consumer_offsets`, in Kafka's formats. Earlier releases skip them.
//!
//! ```text
//!   type                         key fields
//!   17 group epoch               group
//!   19 member                    group, member
//!   20 target assignment epoch   group
//!   21 target assignment         group, member
//!   22 current assignment        group, member
//!   23 topology                  group
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes};
use model::streams::{KeyValue, TaskSet, Tasks, UserEndpoint};
use roles::group::streams::{CurrentTasks, StreamsEpoch, StreamsMember, StreamsRecord};
use roles::group::{GroupRecord, Name, Progress};

use super::records::{put_key, text as key_text};
use crate::coordinator::flexible::{
    VERSION, check_version, count, int, name, put_count, put_tagged, put_text, put_varint, skip_tags, tagged, text,
    truncated,
};

const EPOCH: i16 = 17;
const MEMBER: i16 = 19;
const TARGET_EPOCH: i16 = 20;
const TARGET: i16 = 21;
const CURRENT: i16 = 22;
const TOPOLOGY: i16 = 23;
pub(super) const KINDS: [i16; 6] = [EPOCH, MEMBER, TARGET_EPOCH, TARGET, CURRENT, TOPOLOGY];

const VALIDATED_TOPOLOGY_TAG: u32 = 0;
const ASSIGNMENT_CONFIGS_TAG: u32 = 1;
const TASK_EPOCHS_TAG: u32 = 0;
const STANDBY_REPLICAS: &str = "num.standby.replicas";
const STATES: [(Progress, i8); 3] = [(Progress::Stable, 1), (Progress::Unrevoked, 2), (Progress::Unreleased, 3)];

type TaskEpochs = BTreeMap<(Name, i32), i32>;

/// Returns `None` for a tombstone.
pub(super) fn encode(group: &Name, record: &StreamsRecord, key: &mut Vec<u8>, out: &mut Vec<u8>) -> Option<()> {
    out.put_i16(VERSION);
    match record {
        StreamsRecord::Epoch(epoch) => {
            put_key(key, EPOCH, &[group]);
            return epoch.as_ref().map(|epoch| put_epoch(out, epoch));
        }
        StreamsRecord::Topology(topology) => {
            put_key(key, TOPOLOGY, &[group]);
            return topology.as_ref().map(|topology| protocol::streams::put_topology(out, topology));
        }
        StreamsRecord::Member(id, member) => {
            put_key(key, MEMBER, &[group, id]);
            put_member(out, member.as_ref()?);
        }
        StreamsRecord::TargetEpoch(epoch) => {
            put_key(key, TARGET_EPOCH, &[group]);
            out.put_i32((*epoch)?);
        }
        StreamsRecord::Target(id, target) => {
            put_key(key, TARGET, &[group, id]);
            put_tasks(out, target.as_ref()?, None);
        }
        StreamsRecord::Current(id, current) => {
            put_key(key, CURRENT, &[group, id]);
            let CurrentTasks { epoch, previous_epoch, progress, assigned, revoking, task_epochs } = current.as_ref()?;
            out.put_i32(*epoch);
            out.put_i32(*previous_epoch);
            out.put_i8(STATES.iter().find(|(state, _)| state == progress).map_or(0, |(_, code)| *code));
            [assigned, revoking].into_iter().for_each(|tasks| put_tasks(out, tasks, Some(task_epochs)));
        }
    }
    put_varint(out, 0);
    Some(())
}

/// `kind` is one of [`KINDS`].
pub(super) fn decode(kind: i16, mut key: Bytes, mut value: Option<Bytes>) -> Result<GroupRecord, String> {
    let group = key_text(&mut key)?;
    value.as_mut().map(check_version).transpose()?;
    let value = value.as_mut();
    let target = |value| tasks(value, &mut TaskEpochs::new());
    let record = match kind {
        EPOCH => StreamsRecord::Epoch(value.map(epoch).transpose()?),
        MEMBER => StreamsRecord::Member(key_text(&mut key)?, value.map(member).transpose()?),
        TARGET_EPOCH => StreamsRecord::TargetEpoch(value.map(int).transpose()?),
        TARGET => StreamsRecord::Target(key_text(&mut key)?, value.map(target).transpose()?),
        CURRENT => StreamsRecord::Current(key_text(&mut key)?, value.map(current).transpose()?),
        _ => StreamsRecord::Topology(
            value.map(protocol::streams::topology).transpose().map_err(|error| error.to_string())?,
        ),
    };
    Ok(GroupRecord::Streams { group, record })
}

fn put_epoch(out: &mut Vec<u8>, epoch: &StreamsEpoch) {
    let mut configs = Vec::new();
    put_pairs(
        &mut configs,
        &[KeyValue { key: STANDBY_REPLICAS.into(), value: epoch.standby_replicas.to_string().into() }],
    );
    let validated = epoch.validated_topology.unwrap_or(-1).to_be_bytes();
    out.put_i32(epoch.epoch);
    out.put_u64(epoch.topics_hash);
    put_varint(out, 2);
    for (tag, field) in [(VALIDATED_TOPOLOGY_TAG, &validated[..]), (ASSIGNMENT_CONFIGS_TAG, &configs)] {
        [tag, field.len() as u32].into_iter().for_each(|number| put_varint(out, number));
        out.put_slice(field);
    }
}

fn epoch(value: &mut Bytes) -> Result<StreamsEpoch, String> {
    let (epoch, topics_hash) = (int(value)?, value.try_get_u64().map_err(truncated)?);
    let validated = tagged(&mut value.clone(), VALIDATED_TOPOLOGY_TAG)?.as_mut().map(int).transpose()?;
    let configs = tagged(value, ASSIGNMENT_CONFIGS_TAG)?.as_mut().map(pairs).transpose()?;
    let replicas = configs.iter().flatten().find(|config| *config.key == *STANDBY_REPLICAS);
    let standby_replicas = replicas.and_then(|config| config.value.parse().ok()).unwrap_or(0);
    Ok(StreamsEpoch { epoch, topics_hash, validated_topology: validated.filter(|epoch| 0 <= *epoch), standby_replicas })
}

fn put_member(out: &mut Vec<u8>, member: &StreamsMember) {
    let StreamsMember { rack, client_id, client_host, rebalance_timeout, topology_epoch, process, endpoint, tags } =
        member;
    // The first is the instance id.
    [None, rack.as_deref(), Some(client_id), Some(client_host)].into_iter().for_each(|text| put_text(out, text));
    out.put_i32(i32::try_from(rebalance_timeout.as_millis()).unwrap_or(i32::MAX));
    out.put_i32(*topology_epoch);
    put_text(out, Some(process));
    out.put_i8(if endpoint.is_some() { 1 } else { -1 });
    if let Some(UserEndpoint { host, port }) = endpoint {
        put_text(out, Some(host));
        out.put_u16(*port);
        put_varint(out, 0);
    }
    put_pairs(out, tags);
}

fn member(value: &mut Bytes) -> Result<StreamsMember, String> {
    let (_instance, rack, client_id, client_host) = (text(value)?, text(value)?, name(value)?, name(value)?);
    let rebalance_timeout = Duration::from_millis(u64::try_from(int(value)?).unwrap_or(0));
    let (topology_epoch, process, mut endpoint) = (int(value)?, name(value)?, None);
    if 0 <= value.try_get_i8().map_err(truncated)? {
        endpoint = Some(UserEndpoint { host: name(value)?, port: value.try_get_u16().map_err(truncated)? });
        skip_tags(value)?;
    }
    let tags = pairs(value)?;
    Ok(StreamsMember { rack, client_id, client_host, rebalance_timeout, topology_epoch, process, endpoint, tags })
}

fn current(value: &mut Bytes) -> Result<CurrentTasks, String> {
    let (epoch, previous_epoch, state) = (int(value)?, int(value)?, value.try_get_i8().map_err(truncated)?);
    let known = STATES.into_iter().find(|(_, code)| *code == state);
    let (progress, _) = known.ok_or_else(|| format!("unknown member state {state}"))?;
    let mut task_epochs = TaskEpochs::new();
    let (assigned, revoking) = (tasks(value, &mut task_epochs)?, tasks(value, &mut task_epochs)?);
    Ok(CurrentTasks { epoch, previous_epoch, progress, assigned, revoking, task_epochs })
}

/// The lists of active, standby and warm-up tasks. The last is always empty.
fn put_tasks(out: &mut Vec<u8>, tasks: &Tasks, epochs: Option<&TaskEpochs>) {
    for (TaskSet(tasks), epochs) in [(&tasks.active, epochs), (&tasks.standby, None)] {
        put_count(out, tasks.len());
        for (id, partitions) in tasks {
            put_text(out, Some(id));
            put_ints(out, partitions.iter().copied());
            let Some(epochs) = epochs else {
                put_varint(out, 0);
                continue;
            };
            let mut field = Vec::new();
            put_ints(&mut field, partitions.iter().map(|&at| epochs.get(&(id.clone(), at)).copied().unwrap_or(0)));
            put_tagged(out, TASK_EPOCHS_TAG, &field);
        }
    }
    put_count(out, 0);
}

fn tasks(value: &mut Bytes, epochs: &mut TaskEpochs) -> Result<Tasks, String> {
    let mut list = || {
        let mut tasks = TaskSet::default();
        for _ in 0..count(value)? {
            let (id, partitions) = (name(value)?, ints(value)?);
            let own = tagged(value, TASK_EPOCHS_TAG)?.as_mut().map(ints).transpose()?;
            epochs.extend(partitions.iter().map(|&partition| (id.clone(), partition)).zip(own.into_iter().flatten()));
            tasks.0.insert(id, partitions.into_iter().collect());
        }
        Ok::<_, String>(tasks)
    };
    let (active, standby, _warm_up) = (list()?, list()?, list()?);
    Ok(Tasks { active, standby })
}

fn put_ints(out: &mut Vec<u8>, numbers: impl ExactSizeIterator<Item = i32>) {
    put_count(out, numbers.len());
    numbers.for_each(|number| out.put_i32(number));
}

fn ints(value: &mut Bytes) -> Result<Vec<i32>, String> {
    (0..count(value)?).map(|_| int(value)).collect()
}

fn put_pairs(out: &mut Vec<u8>, pairs: &[KeyValue]) {
    put_count(out, pairs.len());
    for KeyValue { key, value } in pairs {
        [key, value].into_iter().for_each(|text| put_text(out, Some(text)));
        put_varint(out, 0);
    }
}

fn pairs(from: &mut Bytes) -> Result<Vec<KeyValue>, String> {
    let pair = |from: &mut Bytes| {
        let pair = KeyValue { key: name(from)?, value: name(from)? };
        skip_tags(from).map(|()| pair)
    };
    (0..count(from)?).map(|_| pair(from)).collect()
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::streams::{InternalTopic, Subtopology, Topology};

    use super::super::records;
    use super::*;

    #[test]
    fn every_record_is_read_back_and_a_truncated_one_is_refused() {
        let (id, member): (Name, Name) = ("0".into(), "m".into());
        let tasks = |active, standby| Tasks {
            active: [(&id, active)].into_iter().collect(),
            standby: [(&id, standby)].into_iter().collect(),
        };
        let tags = vec![KeyValue { key: "zone".into(), value: "a".into() }];
        let changelog = InternalTopic { name: "log".into(), configs: tags.clone(), ..Default::default() };
        let subtopologies =
            vec![Subtopology { id: id.clone(), changelog_topics: vec![changelog], ..Default::default() }];
        let endpoint = Some(UserEndpoint { host: "app".into(), port: 65_000 });
        let current = CurrentTasks {
            epoch: 5,
            previous_epoch: 4,
            progress: Progress::Unrevoked,
            assigned: tasks(0, 1),
            revoking: tasks(2, 3),
            task_epochs: [((id.clone(), 0), 2), ((id.clone(), 2), 3)].into(),
        };
        let epoch = StreamsEpoch { epoch: 5, topics_hash: u64::MAX, validated_topology: Some(1), standby_replicas: 2 };
        for record in [
            StreamsRecord::Epoch(Some(epoch)),
            StreamsRecord::Topology(Some(Topology { epoch: 1, subtopologies })),
            StreamsRecord::Member(member.clone(), Some(StreamsMember { endpoint, tags, ..Default::default() })),
            StreamsRecord::TargetEpoch(Some(5)),
            StreamsRecord::Target(member.clone(), Some(tasks(0, 1))),
            StreamsRecord::Current(member.clone(), Some(current)),
            StreamsRecord::Current(member, None),
        ] {
            let record = GroupRecord::Streams { group: "app".into(), record };
            let mut encoded = records::encode(&record, Timestamp(0));
            assert_eq!(records::decode(&encoded, &mut Default::default()), Ok(Some(record)));
            // The last byte counts tagged fields, which most values do not read.
            let mut value = encoded.value.take().unwrap_or_default();
            for length in (0..value.len().saturating_sub(1)).rev() {
                value.truncate(length);
                encoded.value = Some(value.clone());
                assert!(records::decode(&encoded, &mut Default::default()).is_err());
            }
        }
    }
}
