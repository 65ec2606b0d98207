//! The state of a cluster after one event of a run, for `trial inspect`.
//!
//! Nodes and partitions are rebuilt from the trace. Groups and transactions are what their coordinators had in memory.

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use evidence::{Entry, NodeName, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, LeaderEpoch, Offset, PartitionEpoch, PartitionId, ProducerId, StateFields};
use serde::Serialize;

use crate::describe::sentence;
use crate::names::Names;
use crate::run::Run;
use crate::terminal::seconds;

/// What each node's coordinators have published, by their partition.
pub type CoordinatorStates = BTreeMap<(NodeName, PartitionId), StateFields>;

/// The state after one event.
#[derive(Clone, Debug, Serialize)]
pub struct Snapshot {
    pub event: u64,
    pub seconds: f64,
    /// The event in words.
    pub description: String,
    pub subjects: Vec<Subject>,
}

/// A node, partition, group or transaction, or the active faults.
#[derive(Clone, Debug, Serialize)]
pub struct Subject {
    pub name: String,
    /// Names and values.
    pub fields: Vec<(String, String)>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Life {
    Up,
    Paused,
    Down,
}

/// The nodes and replicas after the entries so far.
#[derive(Default)]
pub(crate) struct Cluster {
    faults: SortedMap<u32, String>,
    /// Each node's last change, such as `down since event 12`.
    processes: SortedMap<NodeName, (Life, String)>,
    is_fenced: SortedMap<BrokerId, bool>,
    /// By the newest metadata that any node has applied.
    partitions: SortedMap<PartitionId, Partition>,
    replicas: SortedMap<(PartitionId, NodeName), Replica>,
}

#[derive(Default)]
struct Partition {
    epoch: PartitionEpoch,
    leader: Option<BrokerId>,
    leader_epoch: LeaderEpoch,
    in_sync: Vec<BrokerId>,
    replicas: (PartitionEpoch, Vec<BrokerId>),
}

#[derive(Default)]
struct Replica {
    start: Offset,
    end: Offset,
    synced: Offset,
    /// None while its process is down or has not opened it.
    memory: Option<Memory>,
}

/// What a replica loses with its process.
#[derive(Default)]
pub(crate) struct Memory {
    /// Its epoch and its leader; no leader if it leads itself.
    pub(crate) role: Option<(LeaderEpoch, Option<BrokerId>)>,
    pub(crate) high_watermark: Option<Offset>,
    followers: SortedMap<BrokerId, Offset>,
    open_transactions: SortedMap<ProducerId, Offset>,
}

impl Snapshot {
    /// None if the run has no such event.
    pub fn of(run: &Run, event: u64, coordinators: &CoordinatorStates) -> Option<Snapshot> {
        let (entry, names) = (run.entry(event)?, Names::of(&run.entries, run.topics.clone()));
        let mut cluster = Cluster::default();
        run.entries.iter().take_while(|earlier| earlier.index <= event).for_each(|entry| cluster.apply(entry));
        let faults = cluster.faults.iter().map(|(id, text)| (format!("fault {id}"), text.clone())).collect();
        let mut subjects = vec![Subject { name: "faults".into(), fields: faults }];
        // Without a number it is one of the run's own short-lived clients.
        let nodes = names.nodes.iter().filter(|node| node.ends_with(|last: char| last.is_ascii_digit()));
        subjects.extend(nodes.filter_map(|node| cluster.node(node, &names)));
        let mut ids: Vec<PartitionId> = cluster.partitions.keys().copied().chain([PartitionId::METADATA]).collect();
        ids.sort_by_cached_key(|id| (names.partition(*id).starts_with("__"), names.partition(*id)));
        subjects.extend(ids.into_iter().map(|id| cluster.partition(id, &names)));
        subjects.extend(cluster.coordinated(coordinators, &names));
        Some(Snapshot { event, seconds: entry.time.seconds(), description: sentence(entry, &names), subjects })
    }
}

impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "after event {} at {:.6} s: {}", self.event, self.seconds, self.description)?;
        for Subject { name, fields } in self.subjects.iter().filter(|subject| !subject.fields.is_empty()) {
            writeln!(f, "\n{name}")?;
            let width = fields.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
            fields.iter().try_for_each(|(name, value)| writeln!(f, "  {name:width$}  {value}"))?;
        }
        Ok(())
    }
}

impl Cluster {
    pub(crate) fn life(&self, node: &NodeName) -> Life {
        self.processes.get(node).map_or(Life::Down, |(life, _)| *life)
    }

    /// The log end offset and the state of a replica that a running process has opened.
    pub(crate) fn open_replica(&self, node: &NodeName, partition: PartitionId) -> Option<(Offset, &Memory)> {
        let replica = self.replicas.get(&(partition, node.clone()))?;
        Some((replica.end, replica.memory.as_ref()?))
    }

    pub(crate) fn apply(&mut self, entry: &Entry) {
        let (process, life) = match &entry.what {
            What::Witnessed(event) => return self.witness(&entry.node, event),
            What::FaultBegan { id, text } => return self.faults.extend([(*id, text.clone())]),
            What::FaultEnded { id } => return self.faults.retain(|active, _| active != id),
            What::NodeStarted | What::NodeResumed => ("running".into(), Life::Up),
            What::NodePaused => ("paused".into(), Life::Paused),
            What::NodeCrashed => ("crashed".into(), Life::Down),
            What::PowerLost => ("without power".into(), Life::Down),
            What::NodeStopped { error: None } => ("stopped".into(), Life::Down),
            What::NodeStopped { error: Some(error) } => (format!("failed ({error})"), Life::Down),
            _ => return,
        };
        let since = format!("{process} since event {} at {} s", entry.index, seconds(entry.time));
        self.processes.insert(entry.node.clone(), (life, since));
        let own = self.replicas.iter_mut().filter(|((_, node), _)| life == Life::Down && *node == entry.node);
        own.for_each(|(_, replica)| replica.memory = None);
    }

    fn witness(&mut self, node: &NodeName, event: &Event) {
        match event {
            Event::BrokerRegistered { broker, .. } | Event::BrokerFenced { broker } => {
                self.is_fenced.insert(*broker, true);
            }
            Event::BrokerUnfenced { broker } => _ = self.is_fenced.insert(*broker, false),
            Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch, in_sync } => {
                let known = self.partitions.entry(*partition).or_default();
                if known.epoch <= *partition_epoch {
                    (known.epoch, known.leader, known.leader_epoch) = (*partition_epoch, *leader, *leader_epoch);
                    known.in_sync.clone_from(in_sync);
                }
            }
            Event::ReplicasChanged { partition, partition_epoch, replicas, .. } => {
                let known = &mut self.partitions.entry(*partition).or_default().replicas;
                if known.0 <= *partition_epoch {
                    *known = (*partition_epoch, replicas.clone());
                }
            }
            Event::TopicRemoved { topic } => self.partitions.retain(|id, _| id.topic != *topic),
            Event::ReplicaRemoved { partition } => _ = self.replicas.remove(&(*partition, node.clone())),
            _ => {
                if let Some(partition) = replica_of(event) {
                    self.replicas.entry((partition, node.clone())).or_default().witness(event);
                }
            }
        }
    }

    fn node(&self, name: &str, names: &Names) -> Option<Subject> {
        let node = NodeName(name.into());
        let mut fields = vec![("process".to_owned(), self.processes.get(&node)?.1.clone())];
        let registration = self.is_fenced.iter().find(|(broker, _)| names.node(**broker) == name);
        fields.extend(registration.map(|(_, is_fenced)| ("fenced".into(), is_fenced.to_string())));
        let own = self.replicas.iter().filter(|((_, owner), _)| *owner == node);
        fields.extend(own.map(|((id, _), replica)| (names.partition(*id), replica.describe(names))));
        Some(Subject { name: name.to_owned(), fields })
    }

    fn partition(&self, id: PartitionId, names: &Names) -> Subject {
        let list = |brokers: &[BrokerId]| brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        let mut fields = Vec::new();
        if let Some(Partition { epoch, leader, leader_epoch, in_sync, replicas }) = self.partitions.get(&id) {
            let leader = leader.map_or("none".into(), |leader| names.node(leader));
            fields.push(("leader".into(), format!("{leader}, leader epoch {leader_epoch}, partition epoch {epoch}")));
            fields.extend([("replicas".into(), list(&replicas.1)), ("in sync".into(), list(in_sync))]);
        }
        let replicas = self.replicas.iter().filter(|((of, _), _)| *of == id);
        fields.extend(replicas.map(|((_, node), replica)| (format!("on {node}"), replica.describe(names))));
        Subject { name: names.partition(id), fields }
    }

    /// A subject appears twice if a deposed coordinator still serves it.
    fn coordinated(&self, coordinators: &CoordinatorStates, names: &Names) -> Vec<Subject> {
        let mut subjects: SortedMap<(&str, &NodeName), Vec<(String, String)>> = SortedMap::new();
        for ((node, partition), state) in coordinators {
            let memory = self.replicas.get(&(*partition, node.clone())).and_then(|replica| replica.memory.as_ref());
            let Some((epoch, None)) = memory.and_then(|memory| memory.role) else { continue };
            let coordinator = || format!("{node} ({}, epoch {epoch})", names.partition(*partition));
            for (field, value) in state {
                let named =
                    names.topics.iter().fold(value.clone(), |text, (id, name)| text.replace(&id.to_string(), name));
                let fields = subjects.entry((&field.subject, node));
                let owner = if *partition == PartitionId::METADATA { "controller" } else { "coordinator" };
                fields.or_insert_with(|| vec![(owner.into(), coordinator())]).push((field.name.clone(), named));
            }
        }
        subjects.into_iter().map(|((name, _), fields)| Subject { name: name.to_owned(), fields }).collect()
    }
}

/// The partition, if the event changes a [`Replica`].
fn replica_of(event: &Event) -> Option<PartitionId> {
    match *event {
        Event::QuorumLeader { .. }
        | Event::QuorumFollower { .. }
        | Event::QuorumUnattached { .. }
        | Event::MetadataApplied { .. }
        | Event::SnapshotInstalled { .. } => Some(PartitionId::METADATA),
        Event::BecameLeader { partition, .. }
        | Event::BecameFollower { partition, .. }
        | Event::Recovered { partition, .. }
        | Event::Appended { partition, .. }
        | Event::Synced { partition, .. }
        | Event::Truncated { partition, .. }
        | Event::LogStartAdvanced { partition, .. }
        | Event::LogBegunAnew { partition, .. }
        | Event::HighWatermarkAdvanced { partition, .. }
        | Event::FollowerCounted { partition, .. }
        | Event::TransactionsKnown { partition, .. }
        | Event::TransactionAppended { partition, .. }
        | Event::TransactionMarked { partition, .. } => Some(partition),
        _ => None,
    }
}

impl Replica {
    fn witness(&mut self, event: &Event) {
        let memory = self.memory.get_or_insert_default();
        let mut take_role = |role| {
            memory.role = role;
            memory.followers.clear();
        };
        match *event {
            Event::QuorumLeader { epoch, log_end } | Event::BecameLeader { epoch, log_end, .. } => {
                take_role(Some((epoch, None)));
                self.end = log_end;
            }
            Event::QuorumFollower { epoch, leader } | Event::BecameFollower { epoch, leader, .. } => {
                take_role(Some((epoch, Some(leader))));
            }
            Event::QuorumUnattached { .. } => take_role(None),
            Event::Recovered { log_start, log_end, .. } => {
                (self.start, self.end, self.synced) = (log_start, log_end, self.synced.min(log_end));
            }
            Event::Appended { end, .. } => self.end = end,
            Event::Synced { end, .. } => self.synced = end,
            Event::Truncated { to, .. } => (self.end, self.synced) = (to, self.synced.min(to)),
            Event::LogStartAdvanced { to, .. } => (self.start, self.end) = (to, self.end.max(to)),
            Event::LogBegunAnew { to, .. } | Event::SnapshotInstalled { end: to, .. } => {
                (self.start, self.end, self.synced) = (to, to, to);
            }
            Event::HighWatermarkAdvanced { to, .. } => memory.high_watermark = Some(to),
            // A node applies what is committed batch by batch.
            Event::MetadataApplied { end, .. } => memory.high_watermark = memory.high_watermark.max(Some(end)),
            Event::FollowerCounted { follower, end, .. } => _ = memory.followers.insert(follower, end),
            Event::TransactionsKnown { ref open, .. } => memory.open_transactions = open.iter().copied().collect(),
            Event::TransactionAppended { producer, base, .. } => {
                memory.open_transactions.entry(producer).or_insert(base);
            }
            Event::TransactionMarked { producer, .. } => _ = memory.open_transactions.remove(&producer),
            _ => {}
        }
        if let Event::BecameLeader { high_watermark, .. } = *event {
            memory.high_watermark = Some(high_watermark);
        }
    }

    fn describe(&self, names: &Names) -> String {
        let log = format!("log {}..{}, synced to {}", self.start, self.end, self.synced);
        let Some(memory) = &self.memory else { return format!("not open; {log} when it last was") };
        let mut text = match memory.role {
            None => format!("no role reported, {log}"),
            Some((epoch, None)) => format!("leader in epoch {epoch}, {log}"),
            Some((epoch, Some(leader))) => format!("follower of {} in epoch {epoch}, {log}", names.node(leader)),
        };
        if let Some(high_watermark) = memory.high_watermark {
            let _ = write!(text, ", high watermark {high_watermark}");
        }
        for (follower, end) in &memory.followers {
            let _ = write!(text, ", {} has fetched to {end}", names.node(*follower));
        }
        for (producer, first) in &memory.open_transactions {
            let _ = write!(text, ", transaction of producer {producer} open since {first}");
        }
        text
    }
}
