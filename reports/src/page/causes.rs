//! The causes of events: for each trace entry, the earlier entry that it depends on, as far as the trace shows.
//!
//! A crash leads to a fenced broker, that to a new leader in the metadata, that to a follower which learns where its
//! log parts, and that to a truncation. Each link is the nearest one; the page follows them one after the other.

use evidence::{Entry, NodeName, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, LeaderEpoch, LogStartReason, Offset, PartitionId};

use crate::names::Names;

/// The newest entries of each kind that may have led to another.
pub(super) struct Causes<'a> {
    names: &'a Names,
    fault: Option<u64>,
    faults: SortedMap<u32, u64>,
    /// The last thing that befell a node's process.
    lives: SortedMap<NodeName, u64>,
    /// Registered, fenced or unfenced.
    standing: SortedMap<BrokerId, u64>,
    last_standing: Option<u64>,
    proposed: SortedMap<PartitionId, u64>,
    changed: SortedMap<(PartitionId, LeaderEpoch), u64>,
    in_sync: SortedMap<PartitionId, Vec<BrokerId>>,
    leader: SortedMap<PartitionId, (u64, Option<BrokerId>)>,
    /// Batches as the first replica, the leader, appended them.
    appended: SortedMap<(PartitionId, Offset), u64>,
    /// The last of its kind on a node, of a partition.
    last: SortedMap<(Step, NodeName, PartitionId), u64>,
    quorum: SortedMap<LeaderEpoch, u64>,
    vote: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Appended,
    Synced,
    Counted,
    Committed,
    Follows,
    Parted,
    Started,
    Asked,
}

impl<'a> Causes<'a> {
    pub(super) fn new(names: &'a Names) -> Causes<'a> {
        Causes {
            names,
            fault: None,
            faults: SortedMap::new(),
            lives: SortedMap::new(),
            standing: SortedMap::new(),
            last_standing: None,
            proposed: SortedMap::new(),
            changed: SortedMap::new(),
            in_sync: SortedMap::new(),
            leader: SortedMap::new(),
            appended: SortedMap::new(),
            last: SortedMap::new(),
            quorum: SortedMap::new(),
            vote: None,
        }
    }

    /// The entry that led to this one, and takes note of this one for those that follow.
    pub(super) fn of(&mut self, entry: &Entry) -> Option<u64> {
        let index = entry.index;
        match &entry.what {
            What::FaultBegan { id, .. } => {
                self.fault = Some(index);
                self.faults.insert(*id, index);
                None
            }
            What::FaultEnded { id } => self.faults.get(id).copied(),
            What::NodeStarted | What::NodeResumed => self.lives.insert(entry.node.clone(), index),
            What::NodeCrashed | What::PowerLost | What::NodePaused | What::NodeStopped { .. } => {
                self.lives.insert(entry.node.clone(), index);
                self.fault
            }
            What::DiskHurt { .. } => self.fault,
            What::Witnessed(event) => self.witnessed(entry, event),
            _ => None,
        }
    }

    fn witnessed(&mut self, entry: &Entry, event: &Event) -> Option<u64> {
        let (index, node) = (entry.index, &entry.node);
        match event {
            Event::BrokerRegistered { broker, .. }
            | Event::BrokerFenced { broker }
            | Event::BrokerUnfenced { broker } => {
                let before = self.life(*broker).max(self.standing.insert(*broker, index));
                self.last_standing = Some(index);
                before
            }
            Event::PartitionChanged { partition, leader, leader_epoch, in_sync, .. } => {
                let known = self.changed.get(&(*partition, *leader_epoch)).copied();
                let is_same = self.in_sync.get(partition) == Some(in_sync);
                if let Some(known) = known.filter(|_| is_same) {
                    return Some(known);
                }
                let lost =
                    self.leader.get(partition).and_then(|(_, before)| *before).filter(|one| Some(*one) != *leader);
                let cause = match lost {
                    Some(lost) => self.standing.get(&lost).copied().or(self.last_standing),
                    None => self.proposed.get(partition).copied().or(self.last_standing),
                };
                self.changed.insert((*partition, *leader_epoch), index);
                self.in_sync.insert(*partition, in_sync.clone());
                self.leader.insert(*partition, (index, *leader));
                cause
            }
            Event::InSyncProposed { partition, members, .. } => {
                self.proposed.insert(*partition, index);
                let known = self.in_sync.get(partition).cloned().unwrap_or_default();
                let gone = known.iter().find(|one| !members.iter().any(|(member, _)| member == *one));
                match gone {
                    Some(gone) => self.life(*gone).max(self.fault),
                    None => self.before(Step::Counted, node, *partition),
                }
            }
            Event::BecameLeader { partition, epoch, .. } => self.changed.get(&(*partition, *epoch)).copied(),
            Event::BecameFollower { partition, epoch, .. } => {
                self.note(Step::Follows, entry, *partition);
                self.changed.get(&(*partition, *epoch)).copied()
            }
            Event::LogsParted { partition, .. } => {
                self.note(Step::Parted, entry, *partition);
                self.before(Step::Follows, node, *partition)
            }
            Event::Truncated { partition, .. }
            | Event::LogGivenUp { partition, .. }
            | Event::LogBegunAnew { partition, .. } => {
                self.before(Step::Parted, node, *partition).max(self.before(Step::Follows, node, *partition))
            }
            Event::Recovered { .. } => self.lives.get(node).copied(),
            Event::Appended { partition, base, .. } => {
                self.note(Step::Appended, entry, *partition);
                let first = *self.appended.entry((*partition, *base)).or_insert(index);
                Some(first).filter(|first| *first != index)
            }
            Event::Synced { partition, .. } => {
                self.note(Step::Synced, entry, *partition);
                self.before(Step::Appended, node, *partition)
            }
            Event::FollowerCounted { partition, follower, .. } => {
                self.note(Step::Counted, entry, *partition);
                let follower = NodeName(self.names.node(*follower).into());
                self.before(Step::Synced, &follower, *partition)
            }
            Event::HighWatermarkAdvanced { partition, .. } => {
                self.note(Step::Committed, entry, *partition);
                self.before(Step::Counted, node, *partition).max(self.before(Step::Synced, node, *partition))
            }
            Event::Acked { partition, acks, .. } => {
                let condition = if *acks == -1 { Step::Committed } else { Step::Synced };
                self.before(condition, node, *partition)
            }
            Event::LogStartAdvanced { partition, reason, .. } => {
                self.note(Step::Started, entry, *partition);
                match reason {
                    LogStartReason::Asked => self.before(Step::Asked, node, *partition),
                    LogStartReason::Leader | LogStartReason::BehindLeader => {
                        let leader = self.leader.get(partition).and_then(|(_, leader)| *leader)?;
                        self.before(Step::Started, &NodeName(self.names.node(leader).into()), *partition)
                    }
                    LogStartReason::Age { .. } | LogStartReason::Size { .. } | LogStartReason::Snapshot => None,
                }
            }
            Event::DeletionAsked { partition, .. } => {
                self.note(Step::Asked, entry, *partition);
                None
            }
            Event::VoteCast { .. } | Event::VoteGranted { .. } => {
                self.vote = Some(index);
                self.lives.values().max().copied()
            }
            Event::QuorumLeader { epoch, .. } => {
                self.quorum.insert(*epoch, index);
                self.vote
            }
            Event::QuorumFollower { epoch, .. } => self.quorum.get(epoch).copied(),
            // Of the others the trace does not show what led to them.
            _ => None,
        }
    }

    fn life(&self, broker: BrokerId) -> Option<u64> {
        self.lives.get(&NodeName(self.names.node(broker).into())).copied()
    }

    fn note(&mut self, step: Step, entry: &Entry, partition: PartitionId) {
        self.last.insert((step, entry.node.clone(), partition), entry.index);
    }

    fn before(&self, step: Step, node: &NodeName, partition: PartitionId) -> Option<u64> {
        self.last.get(&(step, node.clone(), partition)).copied()
    }
}
