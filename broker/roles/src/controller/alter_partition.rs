//! AlterPartition: a leader changes its in-sync set (KIP-497). Members are verified by broker epoch (KIP-903).
//!
//! A replica, even the leader, leaves the set by proposing it without itself, when its log is damaged or its disk is
//! full. Kafka rejects such a request. The leader epoch is bumped so that no earlier fetch can add the replica back,
//! since it may discard its log.
//!
//! A leader that proposes the unchanged set releases the [eligible replicas](super::eligible).
//!
//! An empty set with a leader epoch that the partition has not reached comes from a replica whose log has that epoch:
//! the metadata is older than the replica's disk. The partition continues in a higher epoch.

use model::{BrokerId, Bug, LeaderEpoch, Planted};

use super::draft::{Draft, changed};
use super::reassign::{completed, difference};
use super::{
    AlterPartition, Controller, Decision, Image, InSyncChange, Partition, PartitionChange, PartitionState, Refusal,
    Reply,
};
use crate::limits::{LEADER_EPOCH_RAISE_MARGIN, LEADER_EPOCH_RAISED_MAX};

impl Controller {
    pub(super) fn alter_partition(&self, request: &AlterPartition) -> Result<Decision, Refusal> {
        self.registration(request.broker, request.broker_epoch)?;
        let mut draft = self.draft();
        let altered =
            request.partitions.iter().map(|change| (change.partition, alter(&mut draft, request.broker, change)));
        let reply = Reply::PartitionsAltered(altered.collect());
        Ok(Decision { records: draft.records, reply })
    }
}

fn alter(draft: &mut Draft, broker: BrokerId, change: &InSyncChange) -> Result<PartitionState, Refusal> {
    let has_eligible = !draft.image.eligible_replicas(change.partition).is_empty();
    let leaves =
        (has_eligible || !change.in_sync.is_empty()) && change.in_sync.iter().all(|&(member, _)| member != broker);
    let change_made = match raise_epoch(draft, broker, change) {
        Some(raised) => raised,
        None if leaves => leave(draft, broker, change)?,
        None => propose(draft, broker, change)?,
    };
    let state = PartitionState {
        leader: change_made.leader,
        leader_epoch: change_made.leader_epoch,
        in_sync: change_made.in_sync.clone(),
        partition_epoch: change_made.partition_epoch,
    };
    let is_unchanged = draft.image.partition(change.partition).is_some_and(|before| {
        before.in_sync.len() == change.in_sync.len()
            && change.in_sync.iter().all(|(one, _)| before.in_sync.contains(one))
    });
    let released = match leaves {
        true => vec![broker],
        false if is_unchanged => draft.image.eligible_replicas(change.partition).to_vec(),
        false => Vec::new(),
    };
    draft.push_change(change_made, &released);
    Ok(state)
}

/// None unless `change` asks for a higher leader epoch.
fn raise_epoch(draft: &Draft, broker: BrokerId, change: &InSyncChange) -> Option<PartitionChange> {
    let partition = draft.image.partition(change.partition).filter(|partition| partition.replicas.contains(&broker))?;
    let is_ahead = partition.leader_epoch < change.leader_epoch && change.leader_epoch <= LEADER_EPOCH_RAISED_MAX;
    (change.in_sync.is_empty() && is_ahead).then(|| PartitionChange {
        leader_epoch: LeaderEpoch(change.leader_epoch.0 + LEADER_EPOCH_RAISE_MARGIN),
        ..changed(change.partition, partition, partition.leader, partition.in_sync.clone(), true)
    })
}

fn propose(draft: &Draft, broker: BrokerId, change: &InSyncChange) -> Result<PartitionChange, Refusal> {
    let partition = check(&draft.image, broker, change, draft.planted)?;
    let in_sync: Vec<BrokerId> = change.in_sync.iter().map(|&(member, _)| member).collect();
    // Even an unchanged set bumps the partition epoch, which fences proposals still in flight.
    let next = Partition { in_sync, ..partition.clone() };
    Ok(match completed(draft, &next) {
        Some(next) => difference(draft, change.partition, partition, next),
        None => changed(change.partition, partition, partition.leader, next.in_sync, false),
    })
}

/// Removes `broker` from the in-sync set and from leadership. Another member or an eligible replica must be online.
fn leave(draft: &Draft, broker: BrokerId, change: &InSyncChange) -> Result<PartitionChange, Refusal> {
    let partition = find(&draft.image, change)?;
    if !partition.replicas.contains(&broker) {
        return Err(Refusal::NotReplica(broker));
    }
    if change.partition_epoch < partition.partition_epoch {
        return Err(Refusal::InvalidUpdateVersion);
    }
    let others: Vec<BrokerId> = partition.in_sync.iter().copied().filter(|&member| member != broker).collect();
    if !change.in_sync.iter().map(|(member, _)| member).eq(&others) {
        return Err(Refusal::InvalidRequest("a follower can only remove itself from the in-sync set".into()));
    }
    let can_lead = |&replica: &BrokerId| replica != broker && draft.image.is_online(partition, replica);
    if !others.iter().any(can_lead) {
        if !draft.image.eligible_replicas(change.partition).iter().any(can_lead) {
            return Err(Refusal::IneligibleReplica(broker));
        }
        model::reached!("the last in-sync replica made way for an eligible one");
        // Without a leader, the eligible replicas return to the set and one of them is elected.
        return Ok(changed(change.partition, partition, None, others, false));
    }
    model::reached!("a replica left the in-sync set by its own word");
    let next = Partition { in_sync: others, ..partition.clone() };
    let settled = draft.settled(change.partition, &next);
    let change = settled.unwrap_or_else(|| changed(change.partition, &next, next.leader, next.in_sync.clone(), false));
    Ok(PartitionChange { leader_epoch: partition.leader_epoch.next(), ..change })
}

/// Looks up the partition and checks the request's epochs.
fn find<'a>(image: &'a Image, change: &InSyncChange) -> Result<&'a Partition, Refusal> {
    if !image.topics.contains_key(&change.partition.topic) {
        return Err(Refusal::UnknownTopicId);
    }
    let partition = image.partition(change.partition).ok_or(Refusal::UnknownTopicOrPartition)?;
    if change.leader_epoch < partition.leader_epoch {
        return Err(Refusal::FencedLeaderEpoch);
    }
    if partition.leader_epoch < change.leader_epoch || partition.partition_epoch < change.partition_epoch {
        return Err(Refusal::NotController);
    }
    Ok(partition)
}

fn check<'a>(
    image: &'a Image,
    broker: BrokerId,
    change: &InSyncChange,
    planted: Planted,
) -> Result<&'a Partition, Refusal> {
    let partition = find(image, change)?;
    if partition.leader != Some(broker) {
        return Err(Refusal::InvalidRequest("only the leader can change the in-sync set".into()));
    }
    if change.partition_epoch < partition.partition_epoch && !planted.has(Bug::StaleAlterPartition) {
        model::reached!("an in-sync set was proposed over an older one");
        return Err(Refusal::InvalidUpdateVersion);
    }
    let mut members: Vec<BrokerId> = change.in_sync.iter().map(|&(member, _)| member).collect();
    if !members.contains(&broker) {
        return Err(Refusal::InvalidRequest("the in-sync set must include the leader".into()));
    }
    if let Some(non_replica) = members.iter().find(|member| !partition.replicas.contains(member)) {
        return Err(Refusal::InvalidRequest(format!("broker {non_replica} is not a replica of the partition")));
    }
    members.sort_unstable();
    if members.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(Refusal::InvalidRequest("the in-sync set contains a duplicate broker".into()));
    }
    for &(member, epoch) in &change.in_sync {
        let eligible = image.brokers.get(&member).is_some_and(|registration| {
            let is_same = |epoch| epoch == registration.epoch || planted.has(Bug::BrokerEpochUnchecked);
            registration.is_active() && epoch.is_none_or(is_same)
        });
        let eligible = eligible && !image.is_in_lost_directory(partition, member);
        if !eligible {
            model::reached!("a replica was kept out of the in-sync set, since it is another process or fenced");
            return Err(Refusal::IneligibleReplica(member));
        }
    }
    Ok(partition)
}
