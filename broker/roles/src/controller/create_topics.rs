//! CreateTopics: each topic is validated separately, and is either rejected or created in full.

use model::sorted::SortedSet;
use model::{BrokerId, LeaderEpoch, PartitionEpoch, TopicId};

use super::chance::Chance;
use super::draft::Draft;
use super::record::{PartitionRecord, TopicConfig, TopicRecord};
use super::repeated::repeated;
use super::{
    Controller, CreateTopics, CreatedTopic, Decision, NewTopic, Record, Refusal, Reply, placement, topic_settings,
};
use crate::limits::{PARTITIONS_CREATED_AT_ONCE_MAX, TOPIC_NAME_LENGTH_MAX};

impl Controller {
    pub(super) fn create_topics(&self, chance: u64, request: &CreateTopics) -> Result<Decision, Refusal> {
        let asked: usize = request.topics.iter().map(|topic| self.partition_count(topic)).sum();
        if PARTITIONS_CREATED_AT_ONCE_MAX < asked {
            return Err(Refusal::PolicyViolation { asked, max: PARTITIONS_CREATED_AT_ONCE_MAX });
        }
        let mut chance = Chance::new(chance);
        let mut draft = self.draft();
        let twice = repeated(request.topics.iter().map(|topic| &topic.name));
        let created: Vec<_> = request
            .topics
            .iter()
            .map(|topic| {
                let result = if twice.contains(&topic.name) {
                    Err(Refusal::InvalidRequest(format!("duplicate topic name \"{}\" in the request", topic.name)))
                } else {
                    self.create_topic(&mut draft, &mut chance, topic)
                };
                (topic.name.clone(), result)
            })
            .collect();
        if !request.validate_only {
            return Ok(Decision { records: draft.records, reply: Reply::TopicsCreated(created) });
        }
        let validated = created
            .into_iter()
            .map(|(name, result)| (name, result.map(|created| CreatedTopic { id: None, ..created })));
        Ok(Decision { records: Vec::new(), reply: Reply::TopicsCreated(validated.collect()) })
    }

    fn partition_count(&self, topic: &NewTopic) -> usize {
        let asked = if topic.partitions == -1 { self.settings.default_partitions } else { topic.partitions };
        usize::try_from(asked).unwrap_or(0).max(topic.assignments.len())
    }

    fn create_topic(&self, draft: &mut Draft, chance: &mut Chance, topic: &NewTopic) -> Result<CreatedTopic, Refusal> {
        check_name(draft, &topic.name)?;
        let configs = topic_settings::parse(&topic.configs)?;
        topic_settings::check_together(&configs, &draft.image, &self.settings.topic_defaults)?;
        let assignments = if topic.assignments.is_empty() {
            self.place(draft, chance, topic)?
        } else {
            check_assignments(draft, topic)?
        };
        let id = fresh_id(draft, chance);
        let created = CreatedTopic {
            id: Some(id),
            partitions: i32::try_from(assignments.len()).unwrap_or(i32::MAX),
            replication_factor: assignments.first().map_or(0, |replicas| replicas.len() as i16),
        };
        draft.push(Record::Topic(TopicRecord { id, name: topic.name.clone() }));
        for (name, value) in configs {
            draft.push(Record::TopicConfig(TopicConfig { topic: id, name, value: Some(value) }));
        }
        for (index, replicas) in (0..).zip(assignments) {
            let record = partition_record(draft, id, index, replicas);
            draft.push(Record::Partition(record));
        }
        self.settle_new_topic(draft, id, topic);
        Ok(created)
    }

    fn place(&self, draft: &Draft, chance: &mut Chance, topic: &NewTopic) -> Result<Vec<Vec<BrokerId>>, Refusal> {
        if topic.replication_factor == 0 || topic.replication_factor < -1 {
            let available = draft.image.brokers.len();
            return Err(Refusal::InvalidReplicationFactor { asked: topic.replication_factor, available });
        }
        if topic.partitions == 0 || topic.partitions < -1 {
            return Err(Refusal::InvalidPartitions(topic.partitions));
        }
        let factor = match topic.replication_factor {
            -1 => self.default_factor(draft, &topic.name),
            factor => factor,
        };
        // While a new cluster forms, a broker that is starting is not down. The first topic waits for it, or the
        // fastest broker would be the preferred leader of all its partitions.
        let awaited: Vec<BrokerId> = self.starting.iter().copied().filter(|_| self.image.topics.is_empty()).collect();
        placement::assign(draft, &awaited, self.partition_count(topic), factor, chance)
    }
}

/// A partition that begins on these replicas, led by the first that is live.
pub(super) fn partition_record(draft: &Draft, topic: TopicId, index: i32, replicas: Vec<BrokerId>) -> PartitionRecord {
    let in_sync: Vec<BrokerId> = replicas.iter().copied().filter(|&replica| draft.image.is_active(replica)).collect();
    PartitionRecord {
        topic,
        index,
        leader: in_sync.first().copied(),
        replicas,
        in_sync,
        leader_epoch: LeaderEpoch(0),
        partition_epoch: PartitionEpoch(0),
    }
}

/// Applies Kafka's naming rules, which keep topic names valid as directory names.
pub fn check_topic_name(name: &str) -> Result<(), Refusal> {
    let invalid = |why: &str| Err(invalid_name(name, why));
    if name.is_empty() || name == "." || name == ".." {
        return invalid("it cannot be empty, \".\" or \"..\"");
    }
    if TOPIC_NAME_LENGTH_MAX < name.len() {
        return invalid("it is longer than 249 characters");
    }
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte)) {
        return invalid("it contains characters other than ASCII alphanumerics, \".\", \"_\" and \"-\"");
    }
    Ok(())
}

fn invalid_name(name: &str, why: &str) -> Refusal {
    Refusal::InvalidTopic(format!("topic name \"{name}\" is invalid: {why}"))
}

/// Checks that the name is valid, unused, and distinct from other topics in metric names.
fn check_name(draft: &Draft, name: &str) -> Result<(), Refusal> {
    check_topic_name(name)?;
    if name == METADATA_TOPIC {
        return Err(Refusal::InvalidRequest(format!("topic name \"{name}\" is reserved for the metadata log")));
    }
    if draft.image.topic_ids.contains_key(name) {
        return Err(Refusal::TopicAlreadyExists(name.into()));
    }
    let alike = |other: &&String| other.len() == name.len() && other.replace('.', "_") == name.replace('.', "_");
    if name.contains(['.', '_'])
        && let Some(other) = draft.image.topic_ids.keys().find(alike)
    {
        return Err(invalid_name(
            name,
            &format!("it collides with existing topic \"{other}\", because metric names treat \".\" and \"_\" alike"),
        ));
    }
    Ok(())
}

const METADATA_TOPIC: &str = "__cluster_metadata";

fn check_assignments(draft: &Draft, topic: &NewTopic) -> Result<Vec<Vec<BrokerId>>, Refusal> {
    if topic.partitions != -1 || topic.replication_factor != -1 {
        return Err(Refusal::InvalidRequest(
            "with a manual partition assignment, the number of partitions and the replication factor must be -1".into(),
        ));
    }
    let invalid = |why: String| Err(Refusal::InvalidReplicaAssignment(why));
    let factor = topic.assignments.values().next().map_or(0, Vec::len);
    for ((index, replicas), expected) in topic.assignments.iter().zip(0..) {
        if *index != expected {
            return invalid(format!(
                "partition {expected} has no assignment: partitions must be a consecutive 0-based sequence"
            ));
        }
        check_replicas(draft, *index, replicas, factor)?;
    }
    Ok(topic.assignments.values().cloned().collect())
}

/// Validates a manual replica assignment.
pub(super) fn check_replicas(draft: &Draft, index: i32, replicas: &[BrokerId], factor: usize) -> Result<(), Refusal> {
    let invalid = |why: String| Err(Refusal::InvalidReplicaAssignment(why));
    if replicas.is_empty() || replicas.len() != factor {
        return invalid(format!(
            "partition {index} has {} replicas: all partitions must have the same number (here {factor}), and at \
             least one",
            replicas.len()
        ));
    }
    if replicas.iter().collect::<SortedSet<_>>().len() != replicas.len() {
        return invalid(format!("the assignment of partition {index} includes a broker more than once"));
    }
    if let Some(unregistered) = replicas.iter().find(|replica| !draft.image.brokers.contains_key(replica)) {
        return invalid(format!(
            "the assignment of partition {index} includes broker {unregistered}, which is not registered"
        ));
    }
    if !replicas.iter().any(|&replica| draft.image.is_active(replica)) {
        return invalid(format!("all brokers in the assignment of partition {index} are fenced or shutting down"));
    }
    Ok(())
}

/// A topic id that is neither in use nor reserved.
fn fresh_id(draft: &Draft, chance: &mut Chance) -> TopicId {
    loop {
        let id = TopicId((u128::from(chance.draw()) << 64) | u128::from(chance.draw()));
        if TopicId::METADATA < id && !draft.image.topics.contains_key(&id) {
            return id;
        }
    }
}
