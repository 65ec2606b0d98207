//! Online partition reassignment (KIP-455).
//!
//! ```text
//!   1,2,3 ── asked to be 4,5,3 ──▶ replicas 4,5,3,1,2 adding 4,5 removing 1,2 ── 4 and 5 are in sync ──▶ 4,5,3
//!                                             └───────── cancelled ─────────▶ 1,2,3
//! ```
//! No replica is removed until all new ones are in sync. Cancelling restores the original replicas.

use model::sorted::SortedMap;
use model::{BrokerId, Bug, PartitionId};

use super::draft::Draft;
use super::record::PartitionChange;
use super::repeated::repeated;
use super::{Controller, Decision, Partition, Reassign, Reassignment, Record, Refusal, Reply};

impl Controller {
    pub(super) fn reassign(&self, request: &Reassign) -> Decision {
        let mut draft = self.draft();
        // Of several valid entries for one partition the last counts, as in Kafka.
        let mut changes = SortedMap::new();
        let results = request.partitions.iter().map(|asked| {
            let change = change(&draft, request, asked)?;
            changes.insert(PartitionId { topic: change.topic, index: change.index }, change);
            Ok(())
        });
        let results = results.collect();
        for (id, change) in changes {
            draft.push(Record::PartitionChange(change));
            self.respect_reassignment(&mut draft, id);
        }
        Decision { records: draft.records, reply: Reply::Reassigned(results) }
    }
}

fn change(draft: &Draft, request: &Reassign, asked: &Reassignment) -> Result<PartitionChange, Refusal> {
    let topic = draft.image.topic_by_name(&asked.topic).ok_or(Refusal::UnknownTopicOrPartition)?;
    let id = PartitionId { topic: topic.id, index: asked.index };
    let partition = draft.image.partition(id).ok_or(Refusal::UnknownTopicOrPartition)?;
    let before = without(&partition.replicas, &partition.adding);
    let Some(target) = &asked.replicas else {
        if !partition.is_moving() {
            return Err(Refusal::NoReassignmentInProgress);
        }
        model::reached!("a move was cancelled");
        return moved(draft, id, partition, before, Vec::new(), Vec::new());
    };
    check(draft, target)?;
    if !request.allows_other_factor && target.len() != before.len() {
        return Err(Refusal::OtherReplicationFactor { has: before.len(), asked: target.len() });
    }
    let adding = without(target, &before);
    let removing = without(&before, target);
    let replicas = target.iter().chain(&removing).copied().collect();
    moved(draft, id, partition, replicas, adding, removing)
}

fn check(draft: &Draft, target: &[BrokerId]) -> Result<(), Refusal> {
    let invalid = |why: String| Err(Refusal::InvalidReplicaAssignment(why));
    if target.is_empty() {
        return invalid("the assignment must include at least one replica".into());
    }
    if let Some(twice) = repeated(target).first() {
        return invalid(format!("the assignment includes broker {twice} more than once"));
    }
    if let Some(unregistered) = target.iter().find(|id| !draft.image.brokers.contains_key(id)) {
        return invalid(format!("broker {unregistered} is not registered"));
    }
    Ok(())
}

/// The partition with these replicas from now on; the reassignment completes at once if it has nothing to wait for.
pub(super) fn moved(
    draft: &Draft,
    id: PartitionId,
    partition: &Partition,
    replicas: Vec<BrokerId>,
    adding: Vec<BrokerId>,
    removing: Vec<BrokerId>,
) -> Result<PartitionChange, Refusal> {
    let in_sync: Vec<BrokerId> = partition.in_sync.iter().copied().filter(|id| replicas.contains(id)).collect();
    if in_sync.is_empty() {
        let why = "no in-sync replica would remain: wait for a new replica to catch up first".into();
        return Err(Refusal::InvalidReplicaAssignment(why));
    }
    let next = Partition { replicas, adding, removing, in_sync, ..partition.clone() };
    let next = completed(draft, &next).unwrap_or(next);
    Ok(difference(draft, id, partition, next))
}

/// The partition after its reassignment, once the new replicas are in sync. If the replication factor falls, those that
/// stay must be in sync too, or the complete copies might be the ones that are removed (KAFKA-19975).
pub(super) fn completed(draft: &Draft, partition: &Partition) -> Option<Partition> {
    if !partition.is_moving() || draft.planted.has(Bug::MoveNeverEnds) {
        return None;
    }
    let replicas = without(&partition.replicas, &partition.removing);
    let in_sync = without(&partition.in_sync, &partition.removing);
    let shrinks = partition.adding.len() < partition.removing.len() && !draft.planted.has(Bug::ShrinkCompletesEarly);
    let awaited = if shrinks { &replicas } else { &partition.adding };
    if awaited.iter().any(|id| !in_sync.contains(id)) && !draft.planted.has(Bug::MoveCompletesEarly) {
        return None;
    }
    // One of them must be online, or the partition would have no leader.
    if !in_sync.iter().any(|&id| draft.image.is_online(partition, id)) {
        return None;
    }
    model::reached!("a move was completed");
    Some(Partition { replicas, adding: Vec::new(), removing: Vec::new(), in_sync, ..partition.clone() })
}

/// The change from one state to the next, with a leader of its in-sync set.
pub(super) fn difference(draft: &Draft, id: PartitionId, before: &Partition, next: Partition) -> PartitionChange {
    let may_lead = |broker: &BrokerId| next.in_sync.contains(broker) && draft.image.is_online(&next, *broker);
    let kept = before.leader.filter(may_lead);
    let leader = kept.or_else(|| next.replicas.iter().copied().find(may_lead));
    PartitionChange {
        topic: id.topic,
        index: id.index,
        leader,
        leader_epoch: if leader == before.leader { before.leader_epoch } else { before.leader_epoch.next() },
        partition_epoch: before.partition_epoch.next(),
        in_sync: next.in_sync,
        replicas: Some(next.replicas),
        adding: Some(next.adding),
        removing: Some(next.removing),
        last_leader: None,
        directories: None,
    }
}

fn without(all: &[BrokerId], some: &[BrokerId]) -> Vec<BrokerId> {
    all.iter().copied().filter(|id| !some.contains(id)).collect()
}
