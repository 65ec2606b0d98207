//! The cluster view: leaders, in-sync sets and node states according to the trace. Faults select their targets from it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use evidence::{Entry, Harm, NodeName, OperatorStep, What};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Event, LeaderEpoch, Offset, PartitionEpoch, PartitionId, Time, TopicId};
use scenarios::PartitionName;
use server::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, partition_of_group};

/// What the trace has shown of the cluster so far. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct ClusterView {
    topics: Arc<BTreeMap<String, TopicId>>,
    /// Deleted topics. A later topic may have the same name.
    removed: Arc<SortedSet<TopicId>>,
    partitions: Arc<SortedMap<PartitionId, PartitionState>>,
    controller: Option<(LeaderEpoch, BrokerId)>,
    /// The voter set has changed, or is about to.
    have_voters_changed: bool,
    /// Nodes that stopped with an error and have not been restarted.
    stopped_with_error: Arc<SortedSet<String>>,
    /// Nodes with a log directory that failed since their last start.
    lost_directory: Arc<SortedSet<String>>,
    /// Nodes that have had a disk replaced by an empty one, or have set a damaged metadata log aside.
    wiped: Arc<SortedSet<NodeName>>,
    /// When a node that was wiped had applied all metadata again. None until then.
    refetched_at: Arc<SortedMap<NodeName, Option<Time>>>,
    /// Logs that a process has opened and that still runs, by node.
    opened: Arc<SortedMap<String, SortedSet<PartitionId>>>,
    /// Logs that a node found damaged since it started, by node.
    damaged: Arc<SortedMap<String, SortedSet<PartitionId>>>,
    /// For each node whose disk has lost or misdirected a write, up to where it has synced its logs since.
    synced_after_bad_write: Arc<SortedMap<NodeName, SortedMap<PartitionId, Offset>>>,
    /// Nodes that have hosted a replica or led the quorum since they started.
    served: Arc<SortedSet<NodeName>>,
    /// Nodes that run outside the cluster: what they report about it is ignored.
    outsiders: Arc<SortedSet<NodeName>>,
    /// Where the metadata log ends that was last appended to by a leader, and up to where each node has synced its own.
    metadata_end: Offset,
    metadata_synced: Arc<SortedMap<NodeName, Offset>>,
    /// The view at the last backup.
    backup: Option<Arc<ClusterView>>,
}

/// A partition, according to the newest metadata that any node has applied.
#[derive(Clone, Debug, Default)]
pub struct PartitionState {
    version: (LeaderEpoch, PartitionEpoch),
    pub leader: Option<BrokerId>,
    pub in_sync: BTreeSet<BrokerId>,
    /// The in-sync set, and former members until a leader has stopped waiting for them.
    pub(crate) electable: SortedSet<BrokerId>,
    /// The brokers that the leader has proposed for the in-sync set, without a decision so far.
    pub(crate) proposed: SortedSet<BrokerId>,
    /// When each broker last left the in-sync set.
    left_at: SortedMap<BrokerId, Time>,
    /// When a leader last added each broker to the in-sync set, with its log open.
    pub(crate) caught_up_at: SortedMap<BrokerId, Time>,
    /// When each broker last reset its log.
    pub(crate) reset_at: SortedMap<BrokerId, Time>,
    /// When the current leader epoch began; none in the first.
    elected_at: Option<Time>,
    /// When it last got a leader after having none.
    online_at: Option<Time>,
    /// The partition epoch of `replicas`.
    placed: PartitionEpoch,
    /// During a reassignment the target replicas come first, then those that are being removed.
    pub replicas: Vec<BrokerId>,
    /// Replicas that a reassignment is adding.
    pub(crate) adding: SortedSet<BrokerId>,
}

/// What a trace event changed in the view.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    Leader,
    Offline,
    InSyncShrank,
    InSyncGrew,
    Controller,
}

impl ClusterView {
    pub(crate) fn name_topic(&mut self, name: &str, id: TopicId) {
        Arc::make_mut(&mut self.topics).insert(name.to_owned(), id);
    }

    /// Applies the next trace event, and returns what it changed.
    pub(crate) fn observe(&mut self, entry: &Entry) -> Vec<Transition> {
        let event = match &entry.what {
            What::Witnessed(event) => event,
            What::Operator(step) => {
                self.observe_operator(step, &entry.node);
                return Vec::new();
            }
            What::NodeStopped { error } => {
                Arc::make_mut(&mut self.opened).remove(&*entry.node.0);
                if error.is_some() {
                    Arc::make_mut(&mut self.stopped_with_error).insert(entry.node.0.to_string());
                }
                return Vec::new();
            }
            What::NodeCrashed | What::PowerLost => {
                Arc::make_mut(&mut self.opened).remove(&*entry.node.0);
                return Vec::new();
            }
            What::DiskHurt { harm: Harm::Wiped, .. } => {
                Arc::make_mut(&mut self.refetched_at).insert(entry.node.clone(), None);
                Arc::make_mut(&mut self.wiped).insert(entry.node.clone());
                return Vec::new();
            }
            What::DiskHurt { harm: Harm::Lost | Harm::Misdirected, .. } => {
                Arc::make_mut(&mut self.synced_after_bad_write).entry(entry.node.clone()).or_default();
                return Vec::new();
            }
            What::NodeStarted => {
                Arc::make_mut(&mut self.served).remove(&entry.node);
                Arc::make_mut(&mut self.opened).remove(&*entry.node.0);
                Arc::make_mut(&mut self.stopped_with_error).remove(&*entry.node.0);
                Arc::make_mut(&mut self.lost_directory).remove(&*entry.node.0);
                Arc::make_mut(&mut self.damaged).remove(&*entry.node.0);
                return Vec::new();
            }
            _ => return Vec::new(),
        };
        if matches!(event, Event::ReplicaPlaced { .. } | Event::QuorumLeader { .. }) {
            Arc::make_mut(&mut self.served).insert(entry.node.clone());
        }
        if self.outsiders.contains(&entry.node) {
            return Vec::new();
        }
        match event {
            Event::Appended { partition: PartitionId::METADATA, end, .. } => {
                if self.controller() == NodeName::node_id(&entry.node.0) {
                    self.metadata_end = *end;
                }
                Vec::new()
            }
            Event::Synced { partition: PartitionId::METADATA, end } => {
                Arc::make_mut(&mut self.metadata_synced).insert(entry.node.clone(), *end);
                Vec::new()
            }
            Event::Synced { partition, end } if self.synced_after_bad_write.contains_key(&entry.node) => {
                let logs = Arc::make_mut(&mut self.synced_after_bad_write).entry(entry.node.clone()).or_default();
                logs.insert(*partition, *end);
                Vec::new()
            }
            Event::MetadataApplied { end, .. } => {
                if *end == self.metadata_end && self.refetched_at.get(&entry.node) == Some(&None) {
                    Arc::make_mut(&mut self.refetched_at).insert(entry.node.clone(), Some(entry.time));
                }
                Vec::new()
            }
            Event::Recovered { partition, log_end, .. } => {
                let had_metadata = self.metadata_synced.get(&entry.node).is_some_and(|end| Offset::ZERO < *end);
                if *partition == PartitionId::METADATA && *log_end == Offset::ZERO && had_metadata {
                    Arc::make_mut(&mut self.wiped).insert(entry.node.clone());
                }
                Arc::make_mut(&mut self.opened).entry(entry.node.0.to_string()).or_default().insert(*partition);
                Vec::new()
            }
            Event::LogDamaged { partition } => {
                Arc::make_mut(&mut self.damaged).entry(entry.node.0.to_string()).or_default().insert(*partition);
                Vec::new()
            }
            Event::LogBegunAnew { partition, .. } => {
                if let Some(damaged) = Arc::make_mut(&mut self.damaged).get_mut(&*entry.node.0) {
                    damaged.remove(partition);
                }
                if let Some(state) = Arc::make_mut(&mut self.partitions).get_mut(partition) {
                    state.reset_at.extend(NodeName::node_id(&entry.node.0).map(|broker| (broker, entry.time)));
                }
                Vec::new()
            }
            Event::LogDirectoryFailed { replicas, .. } => {
                Arc::make_mut(&mut self.lost_directory).insert(entry.node.0.to_string());
                if let Some(opened) = Arc::make_mut(&mut self.opened).get_mut(&*entry.node.0) {
                    opened.retain(|partition| !replicas.contains(partition));
                }
                Vec::new()
            }
            Event::ReplicaRemoved { partition } => {
                if let Some(opened) = Arc::make_mut(&mut self.opened).get_mut(&*entry.node.0) {
                    opened.remove(partition);
                }
                Vec::new()
            }
            Event::TopicMade { topic, name } => {
                // A node that restarts replays the creation of deleted topics too.
                if !self.removed.contains(topic) {
                    Arc::make_mut(&mut self.topics).insert(name.clone(), *topic);
                }
                Vec::new()
            }
            Event::TopicRemoved { topic } => {
                Arc::make_mut(&mut self.removed).insert(*topic);
                Vec::new()
            }
            Event::VotersChanged { .. } => {
                self.have_voters_changed = true;
                Vec::new()
            }
            Event::QuorumLeader { epoch, .. } => self.controller_is(*epoch, NodeName::node_id(&entry.node.0)),
            Event::InSyncKnown { partition, epoch, partition_epoch, at_most, .. } => {
                let state = Arc::make_mut(&mut self.partitions).get_mut(partition);
                if let Some(state) = state.filter(|state| state.version == (*epoch, *partition_epoch)) {
                    state.electable = at_most.iter().copied().collect();
                    state.proposed.retain(|broker| at_most.contains(broker));
                }
                Vec::new()
            }
            Event::InSyncProposed { partition, epoch, partition_epoch, members } => {
                let state = Arc::make_mut(&mut self.partitions).get_mut(partition);
                if let Some(state) = state.filter(|state| state.version == (*epoch, *partition_epoch)) {
                    state.proposed.extend(members.iter().map(|(broker, _)| *broker));
                }
                Vec::new()
            }
            Event::ReplicasChanged { partition, partition_epoch, replicas, adding } => {
                let state = Arc::make_mut(&mut self.partitions).entry(*partition).or_default();
                state.place(*partition_epoch, replicas, adding);
                Vec::new()
            }
            Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch, in_sync } => {
                let state = Arc::make_mut(&mut self.partitions).entry(*partition).or_default();
                let (had_leader, before) = (state.leader.is_some(), state.in_sync.clone());
                let version = (*leader_epoch, *partition_epoch);
                let transitions = state.change(version, *leader, in_sync.iter().copied().collect(), entry.time);
                // A proposal can be committed after the process that caught up has died.
                let has_opened = |broker: &BrokerId| {
                    self.opened
                        .iter()
                        .any(|(node, logs)| NodeName::node_id(node) == Some(*broker) && logs.contains(partition))
                };
                let was_added = |broker: &BrokerId| had_leader && state.leader.is_some_and(|leader| leader != *broker);
                let joined = state.in_sync.difference(&before).copied();
                let caught_up = joined.filter(|broker| before.is_empty() || (was_added(broker) && has_opened(broker)));
                state.caught_up_at.extend(caught_up.map(|broker| (broker, entry.time)));
                transitions
            }
            _ => Vec::new(),
        }
    }

    fn observe_operator(&mut self, step: &OperatorStep, node: &NodeName) {
        match step {
            OperatorStep::LeftCluster => _ = Arc::make_mut(&mut self.outsiders).insert(node.clone()),
            OperatorStep::ReturnedToCluster => _ = Arc::make_mut(&mut self.outsiders).remove(node),
            OperatorStep::BackupTaken => self.backup = Some(Arc::new(self.clone())),
            OperatorStep::BackupRestored => {
                if let Some(backup) = self.backup.take() {
                    *self = ClusterView { opened: Arc::default(), ..Arc::unwrap_or_clone(backup) };
                }
            }
            OperatorStep::DiskSaved
            | OperatorStep::DiskPutBack { .. }
            | OperatorStep::MistakeMade
            | OperatorStep::MistakeCorrected
            | OperatorStep::Refused
            | OperatorStep::Done
            | OperatorStep::DisksInspected { .. } => {}
        }
    }

    /// Has the last process of this node hosted a replica, or led the quorum?
    pub(crate) fn has_served(&self, node: &str) -> bool {
        self.served.contains(&NodeName(node.into()))
    }

    pub(crate) fn has_seen_bad_write(&self) -> bool {
        !self.synced_after_bad_write.is_empty()
    }

    /// Up to where a node has synced this log since its disk first lost or misdirected a write.
    pub(crate) fn synced_after_bad_write(&self, node: &str, name: &PartitionName) -> Option<Offset> {
        self.synced_after_bad_write.get(&NodeName(node.into()))?.get(&self.id(name)?).copied()
    }

    /// Has this node synced everything that the controller has written?
    pub(crate) fn has_all_metadata(&self, node: &str) -> bool {
        self.metadata_synced.get(&NodeName(node.into())) == Some(&self.metadata_end)
    }

    pub(crate) fn refetched_metadata_at(&self, node: &str) -> Option<Time> {
        self.refetched_at.get(&NodeName(node.into())).copied().flatten()
    }

    /// A partition with a leader whose in-sync set this broker left before `time`, and has not rejoined. One that has
    /// been offline since does not count, because a broker does not wait long for a partition without a leader.
    pub(crate) fn out_of_sync_since(&self, broker: BrokerId, time: Time) -> Option<PartitionName> {
        let is_missing = |state: &PartitionState| {
            let was_online = state.leader.is_some() && state.online_at.is_none_or(|at| at <= time);
            let is_expected = was_online && state.replicas.contains(&broker) && !state.adding.contains(&broker);
            is_expected && !state.in_sync.contains(&broker) && state.left_at.get(&broker).is_some_and(|at| *at <= time)
        };
        self.partitions().find(|(_, state)| is_missing(state)).map(|(name, _)| name)
    }

    fn controller_is(&mut self, epoch: LeaderEpoch, node: Option<BrokerId>) -> Vec<Transition> {
        let Some(node) = node else { return Vec::new() };
        if self.controller.is_some_and(|(known, _)| epoch < known) {
            return Vec::new();
        }
        let before = self.controller.replace((epoch, node));
        if before.is_some_and(|(_, before)| before != node) { vec![Transition::Controller] } else { Vec::new() }
    }

    /// The coordinator of a group.
    pub fn coordinator(&self, group: &str) -> Option<BrokerId> {
        self.coordinator_in(GROUPS_TOPIC, group)
    }

    /// The coordinator of a transactional id.
    pub fn transaction_coordinator(&self, id: &str) -> Option<BrokerId> {
        self.coordinator_in(TRANSACTIONS_TOPIC, id)
    }

    /// The leader of the partition of the internal `topic` that `name` maps to.
    fn coordinator_in(&self, topic: &str, name: &str) -> Option<BrokerId> {
        let topic = *self.topics.get(topic)?;
        let partitions = self.partitions.keys().filter(|id| id.topic == topic).count();
        let index = partition_of_group(name, i32::try_from(partitions).ok()?)?;
        self.partitions.get(&PartitionId { topic, index })?.leader
    }

    pub(crate) fn was_wiped(&self, node: &str) -> bool {
        self.wiped.contains(&NodeName(node.into()))
    }

    /// The newest leader of the metadata quorum.
    pub(crate) fn controller(&self) -> Option<BrokerId> {
        self.controller.map(|(_, node)| node)
    }

    pub(crate) fn have_voters_changed(&self) -> bool {
        self.have_voters_changed
    }

    /// Did this node end by itself, with an error?
    pub(crate) fn stopped_with_error(&self, node: &str) -> bool {
        self.stopped_with_error.contains(node)
    }

    /// Does it go on without a log directory whose disk failed?
    pub(crate) fn has_lost_directory(&self, node: &str) -> bool {
        self.lost_directory.contains(node)
    }

    /// Has the process that runs on this node opened its log of the partition?
    pub(crate) fn has_opened(&self, node: &str, partition: &PartitionName) -> bool {
        self.is_among(&self.opened, node, partition)
    }

    /// Has it found that log damaged since it started?
    pub(crate) fn has_found_damaged(&self, node: &str, partition: &PartitionName) -> bool {
        self.is_among(&self.damaged, node, partition)
    }

    fn is_among(
        &self,
        logs: &SortedMap<String, SortedSet<PartitionId>>,
        node: &str,
        partition: &PartitionName,
    ) -> bool {
        let id = self.id(partition);
        id.is_some_and(|id| logs.get(node).is_some_and(|logs| logs.contains(&id)))
    }

    pub(crate) fn id(&self, name: &PartitionName) -> Option<PartitionId> {
        let topic = *self.topics.get(&name.topic)?;
        Some(PartitionId { topic, index: i32::try_from(name.index).ok()? })
    }

    pub(crate) fn name(&self, partition: PartitionId) -> Option<PartitionName> {
        let (topic, _) = self.topics.iter().find(|(_, id)| **id == partition.topic)?;
        Some(PartitionName { topic: topic.clone(), index: u32::try_from(partition.index).ok()? })
    }

    /// The partitions of the topics that are not deleted.
    pub(crate) fn live_partitions(&self) -> impl Iterator<Item = (PartitionName, &PartitionState)> {
        self.partitions().filter(|(name, _)| !self.removed.contains(&self.topics[&name.topic]))
    }

    /// Every partition, by its name.
    pub fn partitions(&self) -> impl Iterator<Item = (PartitionName, &PartitionState)> {
        self.topics.iter().flat_map(|(topic, id)| {
            let of_topic = self.partitions.iter().filter(move |(partition, _)| partition.topic == *id);
            of_topic.filter_map(move |(partition, state)| {
                Some((PartitionName { topic: topic.clone(), index: u32::try_from(partition.index).ok()? }, state))
            })
        })
    }

    /// True if a partition has another leader since then: this one, or any if none is named.
    pub(crate) fn has_elected(&self, name: Option<&PartitionName>, since: Time) -> bool {
        let is_new = |state: &PartitionState| state.elected_at.is_some_and(|at| since <= at);
        match name {
            Some(name) => self.partition(name).is_some_and(is_new),
            None => self.partitions().any(|(_, state)| is_new(state)),
        }
    }

    pub fn partition(&self, name: &PartitionName) -> Option<&PartitionState> {
        self.partitions.get(&self.id(name)?)
    }
}

impl PartitionState {
    fn place(&mut self, epoch: PartitionEpoch, replicas: &[BrokerId], adding: &[BrokerId]) {
        if self.replicas.is_empty() || self.placed < epoch {
            self.placed = epoch;
            self.replicas = replicas.to_vec();
            self.adding = adding.iter().copied().collect();
        }
    }

    fn change(
        &mut self,
        version: (LeaderEpoch, PartitionEpoch),
        leader: Option<BrokerId>,
        in_sync: BTreeSet<BrokerId>,
        now: Time,
    ) -> Vec<Transition> {
        let is_first = self.in_sync.is_empty();
        if !is_first && version <= self.version {
            return Vec::new();
        }
        if version.0 != self.version.0 && leader.is_some() && !is_first {
            self.elected_at = Some(now);
        }
        if self.leader.is_none() && leader.is_some() && !is_first {
            self.online_at = Some(now);
        }
        self.version = version;
        self.proposed.clear();
        self.electable.extend(&in_sync);
        self.left_at.extend(self.in_sync.difference(&in_sync).map(|broker| (*broker, now)));
        let before = (std::mem::replace(&mut self.leader, leader), std::mem::replace(&mut self.in_sync, in_sync));
        if is_first {
            return Vec::new();
        }
        let transitions = [
            (leader.is_some() && leader != before.0 && before.0.is_some(), Transition::Leader),
            (leader.is_none() && before.0.is_some(), Transition::Offline),
            (!before.1.is_subset(&self.in_sync), Transition::InSyncShrank),
            (!self.in_sync.is_subset(&before.1), Transition::InSyncGrew),
        ];
        transitions.into_iter().filter_map(|(is_so, change)| is_so.then_some(change)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(node: &str, event: Event) -> Entry {
        Entry { index: 0, time: Time(0), node: NodeName(node.into()), what: What::Witnessed(event) }
    }

    fn changed(leader: Option<i32>, epochs: (i32, i32), in_sync: &[i32]) -> Entry {
        entry(
            "broker 1",
            Event::PartitionChanged {
                partition: PartitionId { topic: TopicId(7), index: 0 },
                leader: leader.map(BrokerId),
                leader_epoch: LeaderEpoch(epochs.0),
                partition_epoch: PartitionEpoch(epochs.1),
                in_sync: in_sync.iter().copied().map(BrokerId).collect(),
            },
        )
    }

    fn placed(epoch: i32, replicas: &[i32], adding: &[i32]) -> Entry {
        let ids = |ids: &[i32]| ids.iter().copied().map(BrokerId).collect();
        entry(
            "broker 1",
            Event::ReplicasChanged {
                partition: PartitionId { topic: TopicId(7), index: 0 },
                partition_epoch: PartitionEpoch(epoch),
                replicas: ids(replicas),
                adding: ids(adding),
            },
        )
    }

    #[test]
    fn a_broker_that_was_reassigned_away_is_no_longer_a_replica() {
        let mut view = ClusterView::default();
        view.name_topic("payments", TopicId(7));
        let moves = [placed(0, &[5, 2, 3], &[]), placed(1, &[1, 2, 5, 3], &[1]), placed(2, &[1, 2, 5], &[])];
        // A node that restarts reports all of it again.
        for entry in moves.iter().chain(&moves) {
            assert_eq!(view.observe(entry), []);
        }
        let state = view.partition(&"payments/0".parse().unwrap()).unwrap();
        assert_eq!(state.replicas, [1, 2, 5].map(BrokerId));
        assert!(state.adding.is_empty());
    }

    #[test]
    fn the_newest_metadata_counts_and_stale_copies_of_it_do_not() {
        let mut view = ClusterView::default();
        view.name_topic("orders", TopicId(7));
        assert_eq!(view.observe(&changed(Some(1), (0, 0), &[1, 2, 3])), []);
        assert_eq!(view.observe(&changed(Some(2), (1, 1), &[2, 3])), [Transition::Leader, Transition::InSyncShrank]);
        assert_eq!(view.observe(&changed(Some(1), (0, 0), &[1, 2, 3])), []);
        let orders = "orders/0".parse().unwrap();
        assert!(view.has_elected(Some(&orders), Time(0)) && !view.has_elected(Some(&orders), Time(1)));
        assert!(view.has_elected(None, Time(0)) && !view.has_elected(Some(&"orders/1".parse().unwrap()), Time(0)));
        let state = view.partition(&orders).unwrap();
        assert_eq!((state.leader, state.in_sync.len()), (Some(BrokerId(2)), 2));
    }

    #[test]
    fn a_replica_has_caught_up_only_if_a_leader_adds_it_while_its_log_is_open() {
        let mut view = ClusterView::default();
        view.name_topic("orders", TopicId(7));
        let mut caught_up_at = |time, entry: Entry| {
            view.observe(&Entry { time: Time(time), ..entry });
            view.partition(&"orders/0".parse().unwrap()).unwrap().caught_up_at[&BrokerId(2)]
        };
        assert_eq!(caught_up_at(1, changed(Some(1), (0, 0), &[1, 2])), Time(1));
        caught_up_at(2, changed(Some(1), (0, 1), &[1]));
        assert_eq!(caught_up_at(3, changed(Some(1), (0, 2), &[1, 2])), Time(1), "its process had died");
        caught_up_at(4, changed(Some(1), (0, 3), &[1]));
        let partition = PartitionId { topic: TopicId(7), index: 0 };
        let opened = Event::Recovered { partition, log_start: Offset(0), log_end: Offset(0), cut_bytes: 0 };
        caught_up_at(5, entry("broker 2", opened));
        assert_eq!(caught_up_at(6, changed(None, (1, 4), &[1, 2])), Time(1), "it is only eligible");
        caught_up_at(7, changed(Some(1), (2, 5), &[1]));
        assert_eq!(caught_up_at(8, changed(Some(1), (2, 6), &[1, 2])), Time(8));
    }

    #[test]
    fn a_broker_is_not_expected_in_sync_for_a_partition_that_was_offline_meanwhile() {
        let mut view = ClusterView::default();
        view.name_topic("orders", TopicId(7));
        for entry in [placed(0, &[1, 2], &[]), changed(Some(1), (0, 0), &[1, 2]), changed(Some(1), (0, 1), &[1])] {
            view.observe(&entry);
        }
        let missing = |view: &ClusterView, time| view.out_of_sync_since(BrokerId(2), Time(time));
        assert_eq!(missing(&view, 10), Some("orders/0".parse().unwrap()));

        view.observe(&Entry { time: Time(20), ..changed(None, (1, 2), &[1]) });
        view.observe(&Entry { time: Time(30), ..changed(Some(1), (2, 3), &[1]) });
        assert_eq!(missing(&view, 10), None);
        assert_eq!(missing(&view, 30), Some("orders/0".parse().unwrap()));
    }

    #[test]
    fn a_new_quorum_leader_counts_as_a_controller_change() {
        let mut view = ClusterView::default();
        let leads = |node: &str, epoch| {
            entry(node, Event::QuorumLeader { epoch: LeaderEpoch(epoch), log_end: model::Offset(0) })
        };
        assert_eq!(view.observe(&leads("controller 4", 1)), []);
        assert_eq!(view.observe(&leads("controller 5", 2)), [Transition::Controller]);
        assert_eq!(view.observe(&leads("controller 4", 1)), []);
        assert_eq!(view.controller(), Some(BrokerId(5)));
    }
}
