//! Epochs never fall, on any one node.
//!
//! In the metadata quorum: a process's epoch never decreases, and after a restart it is at least that of the last vote
//! on disk (which may lag the epoch in memory). The epoch on disk never decreases. A node votes for one candidate per
//! epoch, even across restarts, and persists the vote before it responds (Raft, figure 2).
//! For partitions: neither the leader epoch nor the partition epoch decreases within a process. A restarted node
//! legally replays older epochs from its log or snapshot; `metadata agrees` checks their content. A node with a wiped
//! disk forgets its vote; `one leader an epoch` catches any resulting second leader.

use evidence::{Entry, Harm, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, LeaderEpoch, PartitionEpoch, PartitionId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct EpochsNeverFall {
    /// On each node's disk.
    votes: SortedMap<NodeId, (LeaderEpoch, BrokerId)>,
    kept: SortedMap<NodeId, LeaderEpoch>,
    /// In the node's current process.
    quorum: SortedMap<NodeId, LeaderEpoch>,
    roles: SortedMap<(NodeId, PartitionId), LeaderEpoch>,
    states: SortedMap<(NodeId, PartitionId), (LeaderEpoch, PartitionEpoch)>,
    judged: u64,
}

impl EpochsNeverFall {
    fn quorum_epoch(&mut self, node: NodeId, epoch: LeaderEpoch, before: &World) -> Result<(), String> {
        self.judged += 1;
        if let Some(&(voted, candidate)) = self.votes.get(&node)
            && epoch < voted
        {
            return Err(format!(
                "{} is in quorum epoch {epoch} after it voted for broker {candidate} in epoch {voted}",
                before.name(node)
            ));
        }
        match self.quorum.insert(node, epoch) {
            Some(last) if epoch < last => {
                Err(format!("the quorum epoch of {} went back from {last} to {epoch}", before.name(node)))
            }
            _ => Ok(()),
        }
    }

    fn vote(&mut self, node: NodeId, epoch: LeaderEpoch, candidate: BrokerId, before: &World) -> Result<(), String> {
        self.judged += 1;
        match self.votes.insert(node, (epoch, candidate)) {
            Some((last, other)) if epoch < last => Err(format!(
                "{} voted for broker {candidate} in epoch {epoch} after it voted for broker {other} in epoch {last}",
                before.name(node)
            )),
            Some((last, other)) if last == epoch && other != candidate => Err(format!(
                "{} voted for broker {other} and for broker {candidate}, both in epoch {epoch}",
                before.name(node)
            )),
            _ => Ok(()),
        }
    }

    /// Before a vote is granted, the disk must have it, or a later epoch that makes it irrelevant.
    fn granted(&self, node: NodeId, epoch: LeaderEpoch, candidate: BrokerId, before: &World) -> Result<(), String> {
        let is_over = self.kept.get(&node).is_some_and(|&kept| epoch < kept);
        match self.votes.get(&node) {
            _ if is_over => Ok(()),
            Some(&vote) if vote == (epoch, candidate) => Ok(()),
            _ => Err(format!(
                "{} granted broker {candidate} a vote in epoch {epoch} before it was on disk",
                before.name(node)
            )),
        }
    }

    fn kept(&mut self, node: NodeId, epoch: LeaderEpoch, before: &World) -> Result<(), String> {
        self.judged += 1;
        match self.kept.insert(node, epoch) {
            Some(last) if epoch < last => {
                Err(format!("the quorum epoch on the disk of {} went back from {last} to {epoch}", before.name(node)))
            }
            _ => Ok(()),
        }
    }

    fn role(&mut self, node: NodeId, partition: PartitionId, epoch: LeaderEpoch, before: &World) -> Result<(), String> {
        self.judged += 1;
        match self.roles.insert((node, partition), epoch) {
            Some(last) if epoch < last => Err(format!(
                "{partition}: {} became leader or follower in epoch {epoch} after epoch {last}",
                before.name(node)
            )),
            _ => Ok(()),
        }
    }

    fn life_ended(&mut self, node: NodeId) {
        self.quorum.remove(&node);
        self.roles.retain(|(owner, _), _| *owner != node);
        self.states.retain(|(owner, _), _| *owner != node);
    }
}

impl Invariant for EpochsNeverFall {
    fn name(&self) -> &'static str {
        "epochs never fall"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let event = match &entry.what {
            What::Witnessed(event) => event,
            // The quorum state is in the metadata log's directory, and is lost with it.
            What::DiskHurt { harm, file, .. }
                if *harm == Harm::Wiped
                    || matches!(harm, Harm::Rotted | Harm::Lost) && file.ends_with("/quorum-state")
                    || *harm == Harm::MovedAway && before.partition_of(file) == Some(PartitionId::METADATA) =>
            {
                self.votes.remove(&node);
                self.kept.remove(&node);
                return Ok(());
            }
            What::NodeStarted | What::NodeCrashed | What::PowerLost | What::NodeStopped { .. } => {
                self.life_ended(node);
                return Ok(());
            }
            _ => return Ok(()),
        };
        match *event {
            Event::VoteCast { epoch, candidate } => self.vote(node, epoch, candidate, before),
            Event::VoteGranted { epoch, candidate } => self.granted(node, epoch, candidate, before),
            Event::EpochKept { epoch } => self.kept(node, epoch, before),
            Event::QuorumLeader { epoch, .. }
            | Event::QuorumFollower { epoch, .. }
            | Event::QuorumUnattached { epoch } => self.quorum_epoch(node, epoch, before),
            Event::BecameLeader { partition, epoch, .. } | Event::BecameFollower { partition, epoch, .. } => {
                self.role(node, partition, epoch, before)
            }
            Event::PartitionChanged { partition, leader_epoch, partition_epoch, .. } => {
                self.judged += 1;
                let now = (leader_epoch, partition_epoch);
                match self.states.insert((node, partition), now) {
                    Some(last) if now.0 < last.0 || now.1 < last.1 => Err(format!(
                        "{partition}: the metadata of {} went back from leader epoch {}, partition epoch {} to leader \
                         epoch {}, partition epoch {}",
                        before.name(node),
                        last.0,
                        last.1,
                        now.0,
                        now.1
                    )),
                    _ => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
