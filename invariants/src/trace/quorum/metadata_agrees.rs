//! Metadata agrees: equal offsets, equal images (Kafka's metadata log is replicated state; TLA+ `MetadataLogMatching`).
//!
//! Violated if (a) two nodes, or two processes of one node, have different images at the same metadata offset, from
//! records or a snapshot; (b) one partition epoch has two different states; (c) a process's applied offset decreases. A
//! node may lag by any amount, and starts over after a restart.

use std::fmt;

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, LeaderEpoch, Offset, PartitionEpoch, PartitionId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct MetadataAgrees {
    images: SortedMap<Offset, (u64, NodeId)>,
    states: SortedMap<(PartitionId, PartitionEpoch), State>,
    applied: SortedMap<NodeId, Offset>,
    judged: u64,
}

#[derive(Clone)]
struct State {
    leader: Option<BrokerId>,
    leader_epoch: LeaderEpoch,
    in_sync: Vec<BrokerId>,
    reporter: NodeId,
}

impl MetadataAgrees {
    fn applied(&mut self, node: NodeId, end: Offset, digest: u64, before: &World) -> Result<(), String> {
        self.judged += 1;
        if let Some(last) = self.applied.insert(node, end)
            && end < last
        {
            return Err(format!("the applied metadata offset of {} went back from {last} to {end}", before.name(node)));
        }
        self.image(node, end, digest, before)
    }

    fn image(&mut self, node: NodeId, end: Offset, digest: u64, before: &World) -> Result<(), String> {
        let (first, owner) = *self.images.entry(end).or_insert((digest, node));
        if first == digest {
            return Ok(());
        }
        Err(format!(
            "metadata images differ at offset {end}: {} has {digest:016x}, {} had {first:016x}",
            before.name(node),
            before.name(owner)
        ))
    }

    fn state(
        &mut self,
        partition: PartitionId,
        epoch: PartitionEpoch,
        reported: State,
        before: &World,
    ) -> Result<(), String> {
        self.judged += 1;
        let reporter = reported.reporter;
        let first = self.states.entry((partition, epoch)).or_insert_with(|| reported.clone());
        if first.agrees_with(&reported) {
            return Ok(());
        }
        Err(format!(
            "{partition}: partition epoch {epoch} is \"{reported}\" on {}, but was \"{first}\" on {}",
            before.name(reporter),
            before.name(first.reporter)
        ))
    }
}

impl State {
    /// Equality, ignoring the reporting node.
    fn agrees_with(&self, other: &State) -> bool {
        (self.leader, self.leader_epoch) == (other.leader, other.leader_epoch) && self.in_sync == other.in_sync
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let leader = self.leader.map_or("none".into(), |leader| leader.to_string());
        let members: Vec<_> = self.in_sync.iter().map(ToString::to_string).collect();
        write!(f, "leader {leader}, epoch {}, in sync {}", self.leader_epoch, members.join(" "))
    }
}

impl Invariant for MetadataAgrees {
    fn name(&self) -> &'static str {
        "metadata agrees"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::NodeStarted | What::NodeCrashed | What::PowerLost | What::NodeStopped { .. } => {
                self.applied.remove(&node);
                Ok(())
            }
            What::Witnessed(Event::MetadataApplied { end, digest }) => self.applied(node, *end, *digest, before),
            What::Witnessed(Event::SnapshotTaken { end, digest, .. } | Event::SnapshotLoaded { end, digest, .. }) => {
                self.image(node, *end, *digest, before)
            }
            What::Witnessed(Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch, in_sync }) => {
                let mut in_sync = in_sync.clone();
                in_sync.sort_unstable();
                let reported = State { leader: *leader, leader_epoch: *leader_epoch, in_sync, reporter: node };
                self.state(*partition, *partition_epoch, reported, before)
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
