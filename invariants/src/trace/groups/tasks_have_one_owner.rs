//! An active task of a streams group has one owner, and a process has a task only once.
//!
//! A removed member runs its tasks until it learns of that. So two members that run a task at once are a violation only
//! if the coordinator accepts a later heartbeat of each, without a join in between. A deposed coordinator may still
//! accept heartbeats, so those count only while every partition of the offsets topic has at most one leader.

use evidence::{Annotation, Entry, Excuse, OperatorStep, What};
use model::sorted::SortedMap;
use model::{Event, PartitionId, Time};

use crate::ledger::partition_of_id;
use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct TasksHaveOneOwner {
    members: SortedMap<NodeId, Member>,
    /// By the two members, the lower one first.
    overlaps: SortedMap<[NodeId; 2], Overlap>,
    restored_at: Option<Time>,
    judged: u64,
}

/// A member at its last heartbeat.
#[derive(Clone)]
struct Member {
    group: String,
    process: String,
    active: Vec<String>,
    standby: Vec<String>,
    /// The trace index of that heartbeat; none if a deposed coordinator may get it.
    sent: Option<u64>,
}

#[derive(Clone)]
struct Overlap {
    what: String,
    /// The trace index at which both ran the task.
    index: u64,
    /// The one that is known to have been a member then.
    confirmed: Option<NodeId>,
}

impl Member {
    fn overlap(&self, other: &Member) -> Option<String> {
        if self.group != other.group {
            return None;
        }
        if let Some(task) = self.active.iter().find(|task| other.active.contains(task)) {
            return Some(format!("both ran the active task {task}"));
        }
        let is_shared = |task: &&String| other.active.contains(task) || other.standby.contains(task);
        let task = self.active.iter().chain(&self.standby).find(is_shared).filter(|_| self.process == other.process)?;
        Some(format!("are threads of one process, and both had task {task}"))
    }
}

fn offsets_partitions(world: &World) -> impl Iterator<Item = PartitionId> {
    world.partitions().filter(|id| world.is_internal(*id) && world.words(*id).starts_with("__consumer_offsets/"))
}

impl TasksHaveOneOwner {
    fn on_heartbeat(&mut self, index: u64, node: NodeId, member: Member) {
        for (&other_node, other) in self.members.iter().filter(|(other, _)| **other != node) {
            if let Some(what) = member.overlap(other) {
                let pair = [node.min(other_node), node.max(other_node)];
                self.overlaps.entry(pair).or_insert(Overlap { what, index, confirmed: None });
            }
        }
        self.members.insert(node, member);
    }

    fn on_accepted(&mut self, node: NodeId, world: &World) -> Result<(), String> {
        let Some(Member { group, sent: Some(sent), .. }) = self.members.get(&node) else { return Ok(()) };
        self.judged += 1;
        let mut own = self.overlaps.iter_mut().filter(|(pair, overlap)| pair.contains(&node) && overlap.index <= *sent);
        let violation = own.find_map(|(pair, overlap)| {
            let [one, other] = pair.map(|node| world.name(node));
            (*overlap.confirmed.get_or_insert(node) != node)
                .then(|| format!("{one} and {other} {} while they were members of streams group {group}", overlap.what))
        });
        violation.filter(|_| !self.has_lost_state(group, node, world)).map_or(Ok(()), Err)
    }

    /// A coordinator that lost the end of its log may take a member back that it had removed.
    fn has_lost_state(&self, group: &str, client: NodeId, world: &World) -> bool {
        offsets_partitions(world).any(|id| {
            partition_of_id(group, offsets_partitions(world).count() as u32) == Some(id.index as u32)
                && world.excuses_loss(client, id, |_| true)
                || world.replicas(id).any(|(node, replica)| {
                    let excuses = |excuse, since| world.excuses_since(excuse, Some(node), Some(id), since);
                    excuses(Excuse::DamagedLog, replica.damaged_at)
                        || excuses(Excuse::RolledBackDisk, replica.rolled_back_at.or(self.restored_at))
                })
        })
    }
}

impl Invariant for TasksHaveOneOwner {
    fn name(&self) -> &'static str {
        "an active task has one owner"
    }

    fn is_rolled_back_by_restore(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Operator(OperatorStep::BackupRestored) => self.restored_at = Some(entry.time),

            What::Witnessed(Event::BecameLeader { partition, .. }) if before.is_internal(*partition) => {
                self.members.values_mut().for_each(|member| member.sent = None);
            }
            _ => match before.annotation.clone() {
                Some(Annotation::StreamsHeartbeat { group, process, epoch, active, standby }) => {
                    if epoch <= 0 {
                        self.overlaps.retain(|pair, _| !pair.contains(&node));
                    }
                    let leaders = |id| before.replicas(id).filter(|(_, replica)| replica.leading.is_some()).count();
                    let sent = offsets_partitions(before).all(|id| leaders(id) <= 1).then_some(entry.index);
                    self.on_heartbeat(entry.index, node, Member { group, process, active, standby, sent });
                }
                Some(Annotation::StreamsHeartbeatAccepted) => return self.on_accepted(node, before),
                _ => {}
            },
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
