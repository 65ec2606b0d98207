//! The cluster state derived from the trace: each replica's log, and each partition's committed prefix and in-sync set.
//!
//! A partition's *true high watermark* is the highest of any of its leaders, and the *canonical log* is what those
//! leaders held below it. A follower's high watermark lags, and may decrease after a restart or election (KIP-207;
//! Vanlightly, "Kafka replication protocol", 6.4). Only an allowed unclean election, seen in the metadata as a leader
//! from outside the in-sync set, truncates the canonical log. Once that leader starts, commits by unaware earlier
//! leaders are not canonical, and no replica needs to have them.
//!
//! ```text
//! replica     one node's copy of one partition
//! partition   its cluster-wide state
//! remote      its records in the object store
//! apply       how each entry of the trace changes the world
//! orders      admin requests
//! faults      what the simulator has done to each node
//! deadlines   the timeouts of the scenario, and from when a deadline counts
//! losses      the committed records that were allowed to be lost
//! electable   the replicas that a correct controller can elect
//! elections   whether a new leader may lack committed records
//! excuses     which excuse covers a failed check
//! kept        the logs on disk at the end
//! ```

mod apply;
mod clues;
mod deadlines;
mod electable;
mod elections;
mod excuses;
mod faults;
mod kept;
mod losses;
mod lost_decisions;
mod orders;
mod partition;
mod remote;
mod replica;
mod transactions;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use evidence::audit::Audit;
use evidence::{Annotation, Excused, NodeName};
use model::remote::RemoteEvent;
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerEpoch, BrokerId, LeaderEpoch, MetadataVersion, Offset, PartitionId, Time, TopicId};

pub(crate) use self::deadlines::Punctual;
pub use self::deadlines::Timeouts;
pub(crate) use self::excuses::Excusable;
use self::faults::Faults;
pub(crate) use self::kept::{Doomed, Kept};
pub(crate) use self::orders::Orders;
pub(crate) use self::partition::{Cut, CutWhy, InSyncState, Partition};
pub(crate) use self::replica::Replica;
pub(crate) use self::transactions::Visibility;
use super::shadow::Batch;
use crate::Expectations;

/// The topics that coordinators keep their state in.
const INTERNAL_TOPICS: [&str; 3] = ["__consumer_offsets", "__transaction_state", "__share_group_state"];

/// A node of the trace, numbered in order of appearance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeId(usize);

impl NodeId {
    pub(crate) fn number(self) -> usize {
        self.0
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct World {
    /// That of the entry that is being observed, decoded once for all invariants.
    pub(crate) annotation: Option<Annotation>,
    /// The partitions of `__transaction_state` that may have each producer's state.
    transaction_logs: SortedMap<model::ProducerId, SortedSet<PartitionId>>,
    pub(crate) unclean_election: bool,
    pub(crate) flush_on_commit: bool,
    /// A stated claim: so many replicas have each record that is acknowledged with `acks=all`.
    pub(crate) claimed_in_sync: usize,
    /// Without it: how many power losses of servers no committed record may be lost in. None for any number.
    power_losses_max: Option<u32>,
    pub(crate) power_losses: u32,
    /// Clients that emit no trace events may change any topic.
    pub(crate) has_external_clients: bool,
    /// The same, but only topics of their own.
    pub(crate) has_programs: bool,
    /// Brokers take rare paths (`buggify`).
    pub(crate) has_rare_paths: bool,
    /// Without them no deadline is judged.
    pub(crate) timeouts: Option<Timeouts>,
    /// The scenario has `expect.quorum_may_roll_back`.
    pub(crate) quorum_may_roll_back: bool,
    /// The scenario has `expect.end_txn_may_be_late`.
    pub(crate) end_txn_may_be_late: bool,
    /// An excuse that ends the run has applied.
    pub(crate) must_end: Cell<bool>,
    /// The voters that the simulator has configured, for as long as nothing may have changed them.
    pub(crate) fixed_voters: Option<BTreeSet<BrokerId>>,
    /// The lowest `metadata.version` that the cluster has had.
    lowest_level: Option<MetadataVersion>,
    /// The nodes that have stopped uncleanly with `flush.policy = os`, and their newest registration since.
    unclean_stops: SortedMap<NodeId, Option<BrokerEpoch>>,
    registrations: SortedMap<NodeId, electable::Registrations>,
    pub(crate) faults: Faults,
    /// The excuses that the running check has used.
    excused: RefCell<Vec<Excused>>,
    nodes: SortedMap<NodeName, NodeId>,
    names: Vec<NodeName>,
    /// Whether each node's first entry was its start, so that it is fully traced. `None` before its first entry.
    seen_from_start: Vec<Option<bool>>,
    brokers: SortedMap<BrokerId, NodeId>,
    /// Each partition's index in `known`.
    places: SortedMap<PartitionId, usize>,
    known: Vec<Known>,
    /// Caches the last index looked up, which is nearly always the next one too.
    recent: Cell<usize>,
    /// Topic ids by log directory name. A reused name maps to its latest topic.
    directories: BTreeMap<String, TopicId>,
    /// Includes deleted topics.
    topic_names: SortedMap<TopicId, String>,
    /// When each deleted topic was deleted.
    removed: SortedMap<TopicId, Time>,
    /// The voters reported by the last node to join the quorum.
    joined: BTreeSet<BrokerId>,
    /// The voters in each node's metadata log.
    voters: BTreeMap<NodeId, BTreeSet<BrokerId>>,
    /// The latest quorum leader.
    controller: Option<NodeId>,
    /// When each node last started.
    started: SortedMap<NodeId, Time>,
    /// The nodes whose latest process has not joined the quorum yet.
    starting: SortedSet<NodeId>,
    /// Logs that have had a failed disk, a full disk or damaged files.
    pub(crate) troubled: SortedMap<(PartitionId, NodeId), Time>,
    /// The replicas on each node's disk when the operator last saved it.
    saved: SortedMap<NodeId, (Time, SortedMap<PartitionId, Replica>)>,
    /// The start and end offsets of the old logs that the run began with, by topic name and partition.
    imported: SortedMap<(String, i32), (Offset, Offset)>,
    pub(crate) orders: Orders,
    pub(crate) kept: Vec<Kept>,
    pub(crate) doomed: Vec<Doomed>,
    /// The time of the entry that is being observed, or of the last one.
    pub(crate) now: Time,
}

/// One partition, and each node's copy of it, by the node's number.
#[derive(Clone, Debug)]
struct Known {
    id: PartitionId,
    partition: Partition,
    replicas: Vec<Option<Replica>>,
}

impl World {
    pub(crate) fn new(Expectations { claims, flush_on_commit, .. }: &Expectations) -> World {
        World {
            unclean_election: claims.unclean_election,
            flush_on_commit: *flush_on_commit,
            power_losses_max: claims.crash_budget.filter(|_| !flush_on_commit),
            ..World::default()
        }
    }

    /// The id of a node, assigned on first use.
    pub(crate) fn node(&mut self, name: &NodeName) -> NodeId {
        // The pointer nearly always matches, which saves comparing strings.
        if let Some(known) = self.names.iter().position(|known| Arc::ptr_eq(&known.0, &name.0)) {
            return NodeId(known);
        }
        if let Some(&id) = self.nodes.get(name) {
            return id;
        }
        let id = NodeId(self.names.len());
        self.nodes.insert(name.clone(), id);
        self.names.push(name.clone());
        self.seen_from_start.push(None);
        if let Some(broker) = NodeName::node_id(&name.0) {
            self.brokers.insert(broker, id);
        }
        id
    }

    pub(crate) fn audit(&self) -> Option<&Audit> {
        if let Some(Annotation::Audit(audit)) = &self.annotation { Some(audit) } else { None }
    }

    pub(crate) fn remote_event(&self) -> Option<RemoteEvent> {
        if let Some(Annotation::Remote(event)) = &self.annotation { Some(event.clone()) } else { None }
    }

    /// True if this topic was deleted. A node that was down then drops its log at startup, without a trace event.
    pub(crate) fn is_removed(&self, topic: TopicId) -> bool {
        self.removed.contains_key(&topic)
    }

    pub(crate) fn is_internal(&self, partition: PartitionId) -> bool {
        self.topic_names.get(&partition.topic).is_some_and(|name| INTERNAL_TOPICS.contains(&name.as_str()))
    }

    /// True if the run began with a log of this partition that had these offsets.
    pub(crate) fn is_imported(&self, partition: PartitionId, start: Offset, end: Offset) -> bool {
        let name = self.topic_names.get(&partition.topic);
        name.is_some_and(|name| self.imported.get(&(name.clone(), partition.index)) == Some(&(start, end)))
    }

    /// True if all that this node ever did is in the trace.
    pub(crate) fn is_seen_from_start(&self, node: NodeId) -> bool {
        self.seen_from_start[node.0] == Some(true)
    }

    pub(crate) fn name(&self, node: NodeId) -> &NodeName {
        &self.names[node.0]
    }

    /// The broker id in a node's name.
    pub(crate) fn broker(&self, node: NodeId) -> Option<BrokerId> {
        NodeName::node_id(&self.name(node).0)
    }

    pub(crate) fn node_of(&self, broker: BrokerId) -> Option<NodeId> {
        self.brokers.get(&broker).copied()
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        (0..self.names.len()).map(NodeId)
    }

    /// Every broker and controller seen so far.
    pub(crate) fn servers(&self) -> impl Iterator<Item = NodeId> {
        self.brokers.values().copied()
    }

    pub(crate) fn known_node(&self, name: &NodeName) -> Option<NodeId> {
        self.nodes.get(name).copied()
    }

    /// The voters: the fixed set, or that of the latest quorum leader's log. Failing both, the dedicated controllers if
    /// there are any, else all brokers.
    pub(crate) fn voters(&self) -> Vec<NodeId> {
        let reported = self.controller.and_then(|controller| self.voters.get(&controller));
        if let Some(reported) = self.fixed_voters.as_ref().or(reported) {
            return reported.iter().filter_map(|voter| self.node_of(*voter)).collect();
        }
        let has_controllers = self.nodes.keys().any(|name| name.0.starts_with("controller"));
        let role = if has_controllers { "controller" } else { "broker" };
        self.nodes.iter().filter(|(name, _)| name.0.starts_with(role)).map(|(_, &node)| node).collect()
    }

    /// The voters in the metadata log of `node`.
    pub(crate) fn voters_by(&self, node: NodeId) -> &BTreeSet<BrokerId> {
        self.voters.get(&node).unwrap_or(&self.joined)
    }

    /// Whether this node's latest process had started by `time`.
    pub(crate) fn runs_since(&self, node: NodeId, time: Time) -> bool {
        self.started.get(&node).is_none_or(|started| *started <= time)
    }

    /// When this node's process began.
    pub(crate) fn started_at(&self, node: NodeId) -> Time {
        self.started.get(&node).copied().unwrap_or(Time::ZERO)
    }

    /// A partition's name as in scenarios, if its topic name is known.
    pub(crate) fn words(&self, partition: PartitionId) -> String {
        match self.topic_names.get(&partition.topic) {
            Some(name) => format!("{name}/{}", partition.index),
            None if partition == PartitionId::METADATA => "__cluster_metadata/0".into(),
            None => partition.to_string(),
        }
    }

    /// The same partition of every topic that ever had the name of this one.
    pub(crate) fn namesakes(&self, partition: PartitionId) -> impl Iterator<Item = PartitionId> {
        let name = self.topic_names.get(&partition.topic);
        let others = self.topic_names.iter().filter(move |(_, other)| Some(*other) == name);
        others.map(move |(&topic, _)| PartitionId { topic, index: partition.index })
    }

    pub(crate) fn replica(&self, partition: PartitionId, node: NodeId) -> Option<&Replica> {
        self.known[self.place(partition)?].replicas.get(node.0)?.as_ref()
    }

    pub(crate) fn replica_of(&self, partition: PartitionId, broker: BrokerId) -> Option<&Replica> {
        self.replica(partition, *self.brokers.get(&broker)?)
    }

    /// True if this broker has removed a replica that is no longer assigned to it, or has discarded a damaged log and
    /// is out of the in-sync set.
    pub(crate) fn has_let_go(&self, partition: PartitionId, broker: BrokerId) -> bool {
        let (Some(node), Some(state)) = (self.brokers.get(&broker), self.partition(partition)) else { return false };
        let is_counted_on = || state.newest().is_none_or(|newest| newest.members.contains(&broker));
        state.let_go.contains(node) || state.discarded.contains(node) && !is_counted_on()
    }

    /// The logs that `broker` has removed since `leader` was elected, if that leader has been deposed. It may still
    /// count on them, even if the broker has been given a new, shorter replica.
    pub(crate) fn logs_removed_behind(
        &self,
        leader: &Replica,
        partition: PartitionId,
        broker: BrokerId,
    ) -> impl Iterator<Item = &partition::RemovedLog> {
        let is_deposed = |state: &&Partition| leader.leading < state.newest().map(|newest| newest.leader_epoch);
        let logs = self.partition(partition).filter(is_deposed).into_iter().flat_map(|state| &state.removed_logs);
        let (node, elected_at) = (self.node_of(broker), leader.role_changed_at);
        logs.filter(move |log| Some(log.node) == node && elected_at <= log.at)
    }

    /// The replica that leads this epoch, if known.
    pub(crate) fn leader_of(&self, partition: PartitionId, epoch: LeaderEpoch) -> Option<(NodeId, &Replica)> {
        self.replicas(partition).find(|(_, replica)| replica.leading == Some(epoch))
    }

    pub(crate) fn partitions_of(&self, node: NodeId) -> impl Iterator<Item = (PartitionId, &Replica)> {
        self.places
            .iter()
            .filter_map(move |(&id, &place)| Some((id, self.known[place].replicas.get(node.0)?.as_ref()?)))
    }

    pub(crate) fn knows_broker(&self, broker: BrokerId) -> bool {
        self.brokers.contains_key(&broker)
    }

    pub(crate) fn replicas(&self, partition: PartitionId) -> impl Iterator<Item = (NodeId, &Replica)> {
        let replicas = self.place(partition).map_or(&[][..], |place| &self.known[place].replicas);
        (0..).map(NodeId).zip(replicas).filter_map(|(node, replica)| Some((node, replica.as_ref()?)))
    }

    /// Offset ranges that compaction removed from some replica. Clients may miss them.
    pub(crate) fn compacted_away(&self, partition: PartitionId) -> Vec<(Offset, Offset)> {
        let gone = self.partition(partition).into_iter().flat_map(|partition| partition.gone.iter());
        gone.map(|stretch| (stretch.start, stretch.end)).collect()
    }

    /// A batch that was appended: as it was sent, or as compaction left it.
    pub(crate) fn batch(
        &self,
        partition: PartitionId,
        base: Offset,
        end: Offset,
        epoch: LeaderEpoch,
        crc: u32,
    ) -> Batch {
        let batch = Batch { base, end, epoch, crc };
        match self.partition(partition) {
            Some(state) if state.compacted.contains(&crc) => Batch::compacted(base, end, epoch),
            Some(state) if batch.is_compacted() && state.has_destroyed(base, end) => Batch::repaired(base, end, epoch),
            _ => batch,
        }
    }

    pub(crate) fn partition(&self, partition: PartitionId) -> Option<&Partition> {
        Some(&self.known[self.place(partition)?].partition)
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.places.keys().copied()
    }

    fn place(&self, partition: PartitionId) -> Option<usize> {
        let recent = self.recent.get();
        if self.known.get(recent).is_some_and(|known| known.id == partition) {
            return Some(recent);
        }
        let place = *self.places.get(&partition)?;
        self.recent.set(place);
        Some(place)
    }

    /// When the true high watermark last advanced.
    pub(crate) fn committed_last(&self, partition: PartitionId) -> Time {
        self.partition(partition).and_then(|state| state.advances.last()).map_or(Time::ZERO, |(at, _)| *at)
    }

    /// The true high watermark.
    pub(crate) fn high_watermark(&self, partition: PartitionId) -> Offset {
        self.partition(partition).map_or(Offset::ZERO, |partition| partition.high_watermark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_metadata_log_has_a_name() {
        assert_eq!(World::default().words(PartitionId::METADATA), "__cluster_metadata/0");
    }
}
