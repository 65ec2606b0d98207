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

use bytes::{BufMut, Bytes};
use model::streams::{KeyValue, TaskSet, Tasks};
use protocol::internal::{Field, NO_TAGS, get, put_length, put_tags, tags};
use roles::group::streams::{CurrentTasks, StreamsEpoch, StreamsMember, StreamsRecord};
use roles::group::{GroupRecord, Name, Progress};

use super::records::{put_key, text as key_text};
use crate::coordinator::record_fields::{VERSION, check_version, count, name, text};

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
            return topology.as_ref().map(|topology| topology.put(out));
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
    out.push(NO_TAGS);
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
        TARGET_EPOCH => StreamsRecord::TargetEpoch(value.map(get::<i32>).transpose()?),
        TARGET => StreamsRecord::Target(key_text(&mut key)?, value.map(target).transpose()?),
        CURRENT => StreamsRecord::Current(key_text(&mut key)?, value.map(current).transpose()?),
        _ => StreamsRecord::Topology(value.map(get).transpose()?),
    };
    Ok(GroupRecord::Streams { group, record })
}

fn put_epoch(out: &mut Vec<u8>, epoch: &StreamsEpoch) {
    let mut configs = Vec::new();
    vec![KeyValue { key: STANDBY_REPLICAS.into(), value: epoch.standby_replicas.to_string().into() }].put(&mut configs);
    let validated = epoch.validated_topology.unwrap_or(-1).to_be_bytes();
    out.put_i32(epoch.epoch);
    out.put_u64(epoch.topics_hash);
    put_tags(out, &[(VALIDATED_TOPOLOGY_TAG, validated.into()), (ASSIGNMENT_CONFIGS_TAG, configs)]);
}

fn epoch(value: &mut Bytes) -> Result<StreamsEpoch, String> {
    let (epoch, topics_hash) = (get::<i32>(value)?, get::<u64>(value)?);
    let mut tags = tags(value)?;
    let validated = tags.get_mut(&VALIDATED_TOPOLOGY_TAG).map(get).transpose()?;
    let configs: Option<Vec<KeyValue>> = tags.get_mut(&ASSIGNMENT_CONFIGS_TAG).map(get).transpose()?;
    let replicas = configs.iter().flatten().find(|config| *config.key == *STANDBY_REPLICAS);
    let standby_replicas = replicas.and_then(|config| config.value.parse().ok()).unwrap_or(0);
    Ok(StreamsEpoch { epoch, topics_hash, validated_topology: validated.filter(|epoch| 0 <= *epoch), standby_replicas })
}

fn put_member(out: &mut Vec<u8>, member: &StreamsMember) {
    let StreamsMember { rack, client_id, client_host, rebalance_timeout, topology_epoch, process, endpoint, tags } =
        member;
    // The first is the instance id.
    [&None, rack].into_iter().for_each(|text| text.put(out));
    [client_id, client_host].into_iter().for_each(|text| text.put(out));
    rebalance_timeout.put(out);
    out.put_i32(*topology_epoch);
    process.put(out);
    endpoint.put(out);
    tags.put(out);
}

fn member(value: &mut Bytes) -> Result<StreamsMember, String> {
    let (_instance, rack, client_id, client_host) = (text(value)?, text(value)?, name(value)?, name(value)?);
    let (rebalance_timeout, topology_epoch, process) = (get(value)?, get(value)?, name(value)?);
    let (endpoint, tags) = (get(value)?, get(value)?);
    Ok(StreamsMember { rack, client_id, client_host, rebalance_timeout, topology_epoch, process, endpoint, tags })
}

fn current(value: &mut Bytes) -> Result<CurrentTasks, String> {
    let (epoch, previous_epoch, state) = (get::<i32>(value)?, get::<i32>(value)?, get::<i8>(value)?);
    let known = STATES.into_iter().find(|(_, code)| *code == state);
    let (progress, _) = known.ok_or_else(|| format!("unknown member state {state}"))?;
    let mut task_epochs = TaskEpochs::new();
    let (assigned, revoking) = (tasks(value, &mut task_epochs)?, tasks(value, &mut task_epochs)?);
    Ok(CurrentTasks { epoch, previous_epoch, progress, assigned, revoking, task_epochs })
}

/// The lists of active, standby and warm-up tasks. The last is always empty.
fn put_tasks(out: &mut Vec<u8>, tasks: &Tasks, epochs: Option<&TaskEpochs>) {
    for (TaskSet(tasks), epochs) in [(&tasks.active, epochs), (&tasks.standby, None)] {
        put_length(out, tasks.len());
        for (id, partitions) in tasks {
            id.put(out);
            put_ints(out, partitions.iter().copied());
            let Some(epochs) = epochs else {
                out.push(NO_TAGS);
                continue;
            };
            let mut field = Vec::new();
            put_ints(&mut field, partitions.iter().map(|&at| epochs.get(&(id.clone(), at)).copied().unwrap_or(0)));
            put_tags(out, &[(TASK_EPOCHS_TAG, field)]);
        }
    }
    put_length(out, 0);
}

fn tasks(value: &mut Bytes, epochs: &mut TaskEpochs) -> Result<Tasks, String> {
    let mut list = || {
        let mut tasks = TaskSet::default();
        for _ in 0..count(value)? {
            let (id, partitions) = (name(value)?, get::<Vec<i32>>(value)?);
            let own: Option<Vec<i32>> = tags(value)?.get_mut(&TASK_EPOCHS_TAG).map(get).transpose()?;
            epochs.extend(partitions.iter().map(|&partition| (id.clone(), partition)).zip(own.into_iter().flatten()));
            tasks.0.insert(id, partitions.into_iter().collect());
        }
        Ok::<_, String>(tasks)
    };
    let (active, standby, _warm_up) = (list()?, list()?, list()?);
    Ok(Tasks { active, standby })
}

fn put_ints(out: &mut Vec<u8>, numbers: impl ExactSizeIterator<Item = i32>) {
    put_length(out, numbers.len());
    numbers.for_each(|number| out.put_i32(number));
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::streams::UserEndpoint;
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
