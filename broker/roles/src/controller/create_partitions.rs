//! CreatePartitions: adds partitions to a topic without changing the existing ones.

use model::BrokerId;

use super::chance::Chance;
use super::create_topics::{check_replicas, partition_record};
use super::draft::Draft;
use super::internal_topics::is_internal;
use super::repeated::repeated;
use super::{Controller, CreatePartitions, Decision, MorePartitions, Record, Refusal, Reply, placement};
use crate::limits::PARTITIONS_CREATED_AT_ONCE_MAX;

impl Controller {
    pub(super) fn create_partitions(&self, chance: u64, request: &CreatePartitions) -> Decision {
        let mut chance = Chance::new(chance);
        let mut draft = self.draft();
        let (mut results, mut made) = (Vec::new(), 0);
        let twice = repeated(request.topics.iter().map(|topic| &topic.name));
        for topic in &request.topics {
            results.push(if twice.contains(&topic.name) {
                Err(Refusal::InvalidRequest(format!("duplicate topic name \"{}\" in the request", topic.name)))
            } else {
                add(&mut draft, &mut chance, topic, made).map(|more| made += more)
            });
        }
        let records = if request.validate_only { Vec::new() } else { draft.records };
        Decision { records, reply: Reply::PartitionsCreated(results) }
    }
}

/// Returns the number of partitions added. `made` counts those that the request has already added.
fn add(draft: &mut Draft, chance: &mut Chance, asked: &MorePartitions, made: usize) -> Result<usize, Refusal> {
    let topic = draft.image.topic_by_name(&asked.name).ok_or(Refusal::UnknownTopicOrPartition)?;
    if is_internal(&topic.name) {
        return Err(Refusal::InvalidTopic(format!(
            "cannot add partitions to {}: groups and transactional ids would map to partitions that do not have their \
             state",
            topic.name
        )));
    }
    let (id, has) = (topic.id, topic.partitions.len());
    let factor = topic.partitions.first().map_or(1, |partition| partition.replicas.len() - partition.adding.len());
    let more = usize::try_from(asked.count).unwrap_or(0).saturating_sub(has);
    if more == 0 {
        return Err(Refusal::NoMorePartitions { has, asked: asked.count });
    }
    if PARTITIONS_CREATED_AT_ONCE_MAX < made + more {
        return Err(Refusal::PolicyViolation { asked: more, max: PARTITIONS_CREATED_AT_ONCE_MAX });
    }
    let assignments = match &asked.assignments {
        Some(assignments) => {
            check(draft, assignments, has, more, factor)?;
            assignments.clone()
        }
        None => placement::assign(draft, &[], more, i16::try_from(factor).unwrap_or(i16::MAX), chance)?,
    };
    for (index, replicas) in (has as i32..).zip(assignments) {
        let record = partition_record(draft, id, index, replicas);
        draft.push(Record::Partition(record));
    }
    Ok(more)
}

fn check(draft: &Draft, assignments: &[Vec<BrokerId>], has: usize, more: usize, factor: usize) -> Result<(), Refusal> {
    if assignments.len() != more {
        let given = assignments.len();
        let why = format!(
            "attempted to add {more} partition(s) to the existing {has}, but {given} assignment(s) were specified"
        );
        return Err(Refusal::InvalidReplicaAssignment(why));
    }
    (has as i32..).zip(assignments).try_for_each(|(index, replicas)| check_replicas(draft, index, replicas, factor))
}
