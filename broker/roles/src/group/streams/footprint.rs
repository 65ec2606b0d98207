//! The memory that a streams group takes, and what a heartbeat would add to it.

use model::streams::{CopartitionGroup, InternalTopic, KeyValue, Subtopology, TaskSet, Tasks, Topology};

use super::topics::{self, Configured};
use super::{CurrentTasks, Logged, Session, StreamsGroup, StreamsHeartbeat, StreamsMember, StreamsRequest};
use crate::controller::Image;
use crate::footprint::StateKind::{Groups as OfGroups, Members};
use crate::footprint::{Footprint, Growth, buffer_bytes, entry_bytes, names_bytes, tree_bytes};
use crate::group::footprint::group_bytes;
use crate::group::{Group, Groups, Name};
use crate::limits::GROUP_BYTES_MAX;

impl StreamsGroup {
    pub(in crate::group) fn footprint(&self) -> Footprint {
        let Logged { topology, members, targets, current, .. } = &self.logged;
        let mut total = Footprint::default();
        total[OfGroups] = size_of::<StreamsGroup>() + topology.as_ref().map_or(0, topology_bytes);
        let assignments = current.values().flat_map(|current| [&current.assigned, &current.revoking]);
        total[Members] = trees_bytes(members.len())
            + members.iter().map(|(id, member)| member_bytes(id, member)).sum::<usize>()
            + assignments.chain(targets.values()).map(tasks_bytes).sum::<usize>()
            + current
                .values()
                .map(|current| tree_bytes::<((Name, i32), i32)>(current.task_epochs.len()))
                .sum::<usize>()
            + self.holders.values().map(|holders| tree_bytes::<(i32, Name)>(holders.len().max(1))).sum::<usize>();
        total
    }

    /// The bytes of the tasks that are not in the target assignment yet.
    fn unassigned_bytes(&self, topology: &Topology, cluster: &Image, standby_replicas: usize) -> usize {
        let count = |configured: &Configured| configured.tasks.values().map(|&count| count as usize).sum::<usize>();
        let tasks = match &self.configured {
            Some((hash, configured)) if *hash == topics::hash(topology, cluster) => count(configured),
            _ => topics::configure(topology, cluster).as_ref().map_or(0, count),
        };
        let assigned: usize = self.logged.targets.values().map(|target| target.active.len()).sum();
        let copy = 2 * entry_bytes::<i32>() + entry_bytes::<(i32, Name)>();
        tasks.saturating_sub(assigned)
            * (entry_bytes::<((Name, i32), i32)>() + (1 + standby_replicas.min(self.size())) * copy)
    }
}

impl Groups {
    pub(in crate::group) fn streams_growth(&self, cluster: &Image, request: &StreamsRequest) -> Growth {
        let (mut growth, nothing) = (Growth::default(), StreamsGroup::default());
        let StreamsRequest::Heartbeat(heartbeat) = request else { return growth };
        let StreamsHeartbeat { group: name, member: id, epoch, .. } = &**heartbeat;
        let group = self.groups.get(name);
        let streams = group.and_then(Group::streams).unwrap_or(&nothing);
        let known = streams.logged.members.get(id);
        // A request that is too large for the log gets an error that says so.
        if *epoch < 0 || known.is_none() && *epoch != 0 || GROUP_BYTES_MAX < heartbeat.bytes() {
            return growth;
        }
        let Some(topology) = streams.logged.topology.as_ref().or(heartbeat.topology.as_ref()) else { return growth };
        if streams.logged.topology.is_none() {
            growth.new[OfGroups] =
                size_of::<StreamsGroup>() + topology_bytes(topology) + group.map_or(group_bytes(name), |_| 0);
        }
        let standby_replicas = self.streams_settings.of_group(cluster, name).standby_replicas;
        let bytes = member_bytes(id, &heartbeat.over(known.cloned().unwrap_or_default()))
            + streams.unassigned_bytes(topology, cluster, standby_replicas);
        match known {
            Some(known) => growth.existing[Members] = bytes.saturating_sub(member_bytes(id, known)),
            None => growth.new[Members] = trees_bytes(1) + bytes,
        }
        growth
    }
}

impl StreamsHeartbeat {
    /// An upper bound for the size of the records that it brings.
    pub(super) fn bytes(&self) -> usize {
        self.topology.as_ref().map_or(0, topology_bytes) + self.tags.as_deref().map_or(0, pairs_bytes)
    }
}

/// The maps that have an entry for each member.
fn trees_bytes(members: usize) -> usize {
    tree_bytes::<([Name; 4], StreamsMember, Tasks, CurrentTasks, Session)>(members)
}

/// After a replay, each of a member's three records has its own copy of the id.
fn member_bytes(id: &Name, member: &StreamsMember) -> usize {
    let StreamsMember { rack, client_id, client_host, process, endpoint, tags, .. } = member;
    names_bytes([id, id, id, client_id, client_host, process])
        + names_bytes(rack.iter().chain(endpoint.iter().map(|endpoint| &endpoint.host)))
        + pairs_bytes(tags)
}

fn tasks_bytes(Tasks { active, standby }: &Tasks) -> usize {
    let of_set = |TaskSet(tasks): &TaskSet| {
        let each = tasks.iter().map(|(id, partitions)| buffer_bytes(id.len()) + tree_bytes::<i32>(partitions.len()));
        tree_bytes::<(Name, std::collections::BTreeSet<i32>)>(tasks.len()) + each.sum::<usize>()
    };
    of_set(active) + of_set(standby)
}

/// With its [`Configured`] form.
fn topology_bytes(topology: &Topology) -> usize {
    let internal =
        |topic: &InternalTopic| size_of::<InternalTopic>() + entry_bytes::<(Name, i32)>() + pairs_bytes(&topic.configs);
    let copartitioned =
        |CopartitionGroup { source_topics, source_patterns, repartition_sources }: &CopartitionGroup| {
            let indexes =
                [source_topics, source_patterns, repartition_sources].map(|list| buffer_bytes(2 * list.len()));
            size_of::<CopartitionGroup>() + indexes.iter().sum::<usize>()
        };
    let subtopology = |one: &Subtopology| {
        size_of::<Subtopology>()
            + entry_bytes::<(Name, i32)>()
            + 4 * buffer_bytes(0)
            + buffer_bytes(one.id.len())
            + one.internal_topics().map(internal).sum::<usize>()
            + one.copartition_groups.iter().map(copartitioned).sum::<usize>()
    };
    2 * tree_bytes::<(Name, i32)>(1)
        + topology.subtopologies.iter().map(subtopology).sum::<usize>()
        + topology.topics().map(|name| size_of::<Name>() + buffer_bytes(name.len())).sum::<usize>()
}

fn pairs_bytes(pairs: &[KeyValue]) -> usize {
    pairs.iter().map(|KeyValue { key, value }| size_of::<KeyValue>() + names_bytes([key, value])).sum()
}
