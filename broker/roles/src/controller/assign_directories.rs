//! Assigns replicas to log directories (KIP-858), so that the controller knows which ones a failed disk held.
//!
//! An unassigned replica counts as online while its broker is. A replica that moves off a lost directory starts empty,
//! so it leaves the in-sync set first. The last in-sync replica stays assigned to the lost disk until the disk returns
//! or an unclean election is requested.

use model::{BrokerId, Bug, DirectoryId, PartitionId};

use super::draft::{Draft, changed};
use super::{AssignDirectories, Controller, Decision, Partition, ROLLED_BACK, Record, Refusal, Reply};

impl Controller {
    pub(super) fn assign_directories(&self, request: &AssignDirectories) -> Result<Decision, Refusal> {
        self.registration(request.broker, request.broker_epoch)?;
        let mut draft = self.draft();
        let assigned =
            request.replicas.iter().map(|&(id, directory)| assign(&mut draft, request.broker, id, directory));
        let reply = Reply::DirectoriesAssigned(assigned.collect());
        Ok(Decision { records: draft.records, reply })
    }
}

fn assign(draft: &mut Draft, broker: BrokerId, id: PartitionId, directory: DirectoryId) -> Result<(), Refusal> {
    let partition = draft.image.partition(id).ok_or(Refusal::UnknownTopicOrPartition)?;
    if !partition.replicas.contains(&broker) {
        return Err(Refusal::NotReplica(broker));
    }
    if partition.directories.get(&broker) == Some(&directory) {
        return Ok(());
    }
    // Until there is a leader to copy from, an unclean election must be able to tell which replicas were rolled back.
    let is_rolled_back = partition.directories.get(&broker) == Some(&ROLLED_BACK);
    if is_rolled_back && partition.leader.is_none() && !draft.elects_unclean(id) {
        return Err(Refusal::IneligibleReplica(broker));
    }
    let mut next = partition.clone();
    let is_empty = draft.image.is_in_lost_directory(partition, broker);
    if is_empty && partition.in_sync.contains(&broker) && !draft.planted.has(Bug::ReplacedDiskStaysInSync) {
        next.in_sync.retain(|member| *member != broker);
        if next.in_sync.is_empty() {
            model::reached!("the last replica in sync lay on a disk that was replaced");
            return Err(Refusal::IneligibleReplica(broker));
        }
    }
    next.directories.insert(broker, directory);
    let change = settled(draft, id, partition, &next);
    draft.push(Record::PartitionChange(change));
    Ok(())
}

/// The change that applies the in-sync set and directories of `next`, electing an online leader if needed.
fn settled(draft: &Draft, id: PartitionId, before: &Partition, next: &Partition) -> super::PartitionChange {
    let directories = next.directories.iter().map(|(&replica, &directory)| (replica, directory)).collect();
    let change = draft.settled(id, next).unwrap_or_else(|| {
        let leader = next.leader.filter(|leader| next.in_sync.contains(leader));
        changed(id, before, leader, next.in_sync.clone(), false)
    });
    super::PartitionChange { directories: Some(directories), ..change }
}
