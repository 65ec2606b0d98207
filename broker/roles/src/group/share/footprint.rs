//! The memory that share groups take in the group coordinator.
//!
//! It also counts what their partitions take in the share coordinators. So the group coordinator, which can refuse a
//! request before anything is logged, reaches that limit first.

use std::collections::BTreeSet;

use model::{PartitionId, Time, TopicId};

use super::{Logged, ShareAssignment, ShareGroup, ShareGroups, ShareHeartbeat, ShareMember, ShareRequest};
use crate::controller::Image;
use crate::footprint::StateKind::{Groups, Members, SharePartitions};
use crate::footprint::{
    Footprint, Growth, buffer_bytes, entry_bytes, name_set_bytes, names_bytes, partitions_bytes, tree_bytes,
};
use crate::group::{Name, Partitions};
use crate::share::share_partition_bytes;

impl ShareGroups {
    pub(in crate::group) fn footprint(&self) -> Footprint {
        let mut total = Footprint::default();
        for (name, ShareGroup { logged: Logged { members, assignments, topics, .. }, .. }) in &self.groups {
            let names = tree_bytes::<(TopicId, Name)>(topics.names.len()) + names_bytes(topics.names.values());
            total[Groups] += group_bytes(name) + names + partitions_bytes(&topics.initialized);
            total[Members] += trees_bytes(members.len());
            for (id, ShareMember { rack, client_id, topics, .. }) in members {
                let assigned = assignments.get(id).map_or(0, |assignment| partitions_bytes(&assignment.partitions));
                total[Members] +=
                    names_bytes([name, id, id, client_id]) + names_bytes(rack) + name_set_bytes(topics) + 2 * assigned;
            }
            let initialized: usize = topics.initialized.values().map(BTreeSet::len).sum();
            let pending = topics.pending.as_ref().map_or(0, |change| change.partitions.len());
            total[SharePartitions] += initialized * share_partition_bytes(name) + new_partitions_bytes(name, pending);
        }
        total
    }

    pub(in crate::group) fn growth(&self, cluster: &Image, name: &Name, request: &ShareRequest) -> Growth {
        let (nothing, known) = (Logged::default(), self.groups.get(name));
        let logged = known.map_or(&nothing, |group| &group.logged);
        let mut growth = match request {
            ShareRequest::Heartbeat(heartbeat) => logged.growth_by_heartbeat(cluster, name, heartbeat),
            ShareRequest::ResetOffsets(offsets) => logged.growth_by_partitions(name, offsets.keys().copied()),
            ShareRequest::Describe | ShareRequest::DeleteOffsets(_) => Growth::default(),
        };
        if known.is_none() && growth != Growth::default() {
            growth.new[Groups] = group_bytes(name);
        }
        growth
    }
}

impl Logged {
    fn growth_by_heartbeat(&self, cluster: &Image, name: &Name, heartbeat: &ShareHeartbeat) -> Growth {
        let ShareHeartbeat { member: id, epoch, rack, client_id, topics, .. } = heartbeat;
        let known = self.members.get(id);
        let subscribes =
            |topics: &&BTreeSet<Name>| known.map_or(*epoch == 0, |known| 0 <= *epoch && known.topics != **topics);
        let Some(topics) = topics.as_ref().filter(subscribes) else { return Growth::default() };
        let partitions = topics.iter().filter_map(|name| cluster.topic_by_name(name)).flat_map(|topic| {
            (0..).take(topic.partitions.len()).map(move |index| PartitionId { topic: topic.id, index })
        });
        let (mut growth, subscription) = (self.growth_by_partitions(name, partitions), name_set_bytes(topics));
        match known {
            Some(known) => growth.existing[Members] = subscription.saturating_sub(name_set_bytes(&known.topics)),
            None => {
                growth.new[Members] =
                    trees_bytes(1) + names_bytes([name, id, id, client_id]) + names_bytes(rack) + subscription
            }
        }
        growth
    }

    fn growth_by_partitions(&self, name: &Name, partitions: impl Iterator<Item = PartitionId>) -> Growth {
        let is_new = |id: &PartitionId| {
            self.topics.initialized.get(&id.topic).is_none_or(|known| !known.contains(&id.index))
                && self.topics.pending.as_ref().is_none_or(|change| !change.partitions.contains_key(id))
        };
        let mut growth = Growth::default();
        growth.new[SharePartitions] = new_partitions_bytes(name, partitions.filter(is_new).count());
        growth
    }
}

fn group_bytes(name: &Name) -> usize {
    entry_bytes::<(Name, ShareGroup)>() + buffer_bytes(name.len())
}

/// The maps that have an entry for each member.
fn trees_bytes(members: usize) -> usize {
    tree_bytes::<([Name; 4], ShareMember, ShareAssignment, Partitions, Time)>(members)
        + members * entry_bytes::<(Time, Name, Name)>()
}

/// Twice their size, because the share coordinators do not count them yet.
fn new_partitions_bytes(name: &Name, count: usize) -> usize {
    2 * count * share_partition_bytes(name)
}
