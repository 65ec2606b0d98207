//! How long each log has waited for retention or compaction, by the simulator's samples of the disks.
//!
//! A wait starts again when the log is truncated or loses its start, when its topic's settings change, and when its own
//! node restarts, pauses or has a fault of its disk or clock. Appends and the faults of other nodes do not matter.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use evidence::audit::{Audit, LogSample};
use evidence::{Annotation, Effect, Entry, Excuse, Order, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Offset, PartitionId, Time, Timestamp};

use crate::trace::world::Replica;
use crate::trace::{NodeId, World};

const LOCAL_EFFECTS: [Effect; 5] =
    [Effect::FrozenMetadata, Effect::Process, Effect::Disk, Effect::DiskFailure, Effect::Clock];

#[derive(Clone, Default)]
pub(super) struct Backlog {
    /// The end of the segments that are due in each log, and since when.
    due: SortedMap<(NodeId, PartitionId), (Offset, Time)>,
    /// The nodes that each active fault holds up.
    faults: SortedMap<u32, Vec<NodeId>>,
    /// Replicas that have reported a failure, and have not been opened again or got space since.
    failed: SortedMap<(NodeId, PartitionId), Time>,
    /// How far each node has applied the metadata.
    applied: SortedMap<NodeId, Offset>,
    /// How far a node must have applied it to know each topic's settings.
    needed: SortedMap<String, Offset>,
    /// Each node's configuration at its first sample, when the workload began.
    defaults: BTreeMap<NodeId, BTreeMap<String, String>>,
}

/// A broker at the moment of a sample.
pub(super) struct Sample {
    pub(super) node: NodeId,
    pub(super) time: Time,
    pub(super) clock: Timestamp,
    pub(super) logs: Vec<LogSample>,
    config: BTreeMap<String, String>,
    /// The settings whose default has changed since the node's first sample.
    reconfigured: SortedSet<String>,
}

impl Sample {
    pub(super) fn configured<T: FromStr>(&self, key: &str) -> Option<T> {
        self.config.get(key)?.parse().ok()
    }

    pub(super) fn duration(&self, key: &str) -> Option<Duration> {
        self.configured(key).map(Duration::from_millis)
    }

    /// Every value that a setting of this log may have. None if one of them is no `T`, as -1 is no size.
    pub(super) fn setting<T: FromStr>(&self, log: &LogSample, name: &str, world: &World) -> Option<Vec<T>> {
        let (topic, default) = (world.topic_names().get(&log.partition.topic)?, self.config.get(name)?);
        if world.is_internal(log.partition) {
            return Some(vec![if name == "cleanup.policy" { "compact" } else { default }.parse().ok()?]);
        }
        let orders = world.orders.in_force(|order| match order {
            Order::MakeTopic { topic: of, settings, .. } if of == topic => {
                // Its settings include the defaults with which the cluster was started.
                let created = settings.get(name).unwrap_or(default);
                Some([created, if self.reconfigured.contains(name) { default } else { created }])
            }
            Order::SetTopic { topic: of, settings } if of == topic => Some([settings.get(name)?; 2]),
            _ => None,
        });
        let values = orders.iter().flat_map(|(_, values)| values).map(|value| value.parse().ok());
        world.orders.creates(topic).then(|| values.collect())?
    }

    pub(super) fn has_policy(&self, log: &LogSample, policy: &str, world: &World) -> bool {
        self.setting::<String>(log, "cleanup.policy", world)
            .is_some_and(|all| all.iter().all(|one| one.contains(policy)))
    }
}

impl Backlog {
    /// Returns the sample in this entry, unless a fault holds its node up.
    pub(super) fn observe(&mut self, entry: &Entry, node: NodeId, world: &World) -> Option<Sample> {
        match &entry.what {
            What::Witnessed(event) => self.on_event(event, node, entry.time),
            What::NodeStarted | What::NodeResumed | What::DiskMended => self.due.retain(|(of, _), _| *of != node),
            What::FaultEnded { id } => _ = self.faults.remove(id),
            What::OrderDone { id } => {
                if let Order::MakeTopic { topic, .. } | Order::SetTopic { topic, .. } = &world.orders.get(*id)?.order {
                    self.needed.insert(topic.clone(), self.applied.values().copied().max().unwrap_or_default());
                    self.due.retain(|(_, id), _| world.topic_names().get(&id.topic) != Some(topic));
                }
            }
            _ => {}
        }
        match world.annotation.clone()? {
            Annotation::Fault { id, effects } => {
                let local = effects.iter().filter(|(effect, _)| LOCAL_EFFECTS.contains(effect));
                let nodes: Vec<NodeId> = local.filter_map(|(_, name)| world.known_node(name)).collect();
                self.due.retain(|(of, _), _| !nodes.contains(of));
                self.faults.insert(id, nodes);
                None
            }
            Annotation::Audit(Audit::LogsSampled { clock, config, logs }) => {
                let first = self.defaults.entry(node).or_insert_with(|| config.clone());
                let reconfigured = config.keys().filter(|key| first.get(*key) != config.get(*key)).cloned().collect();
                let is_free = !self.faults.values().any(|nodes| nodes.contains(&node));
                is_free.then_some(Sample { node, time: entry.time, clock, logs, config, reconfigured })
            }
            _ => None,
        }
    }

    fn on_event(&mut self, event: &Event, node: NodeId, now: Time) {
        match *event {
            Event::MetadataApplied { end, .. } | Event::SnapshotLoaded { end, .. } => {
                _ = self.applied.insert(node, end)
            }
            Event::StorageFailed { partition } | Event::LogDamaged { partition } | Event::NoRoom { partition } => {
                self.failed.entry((node, partition)).or_insert(now);
            }
            Event::LogDirectoryFailed { ref replicas, .. } => {
                self.failed.extend(replicas.iter().map(|id| ((node, *id), now)))
            }
            Event::Recovered { partition, .. } | Event::RoomAgain { partition } => {
                self.failed.remove(&(node, partition));
                self.start_again(node, partition);
            }
            Event::Truncated { partition, from, to } if to < from => self.start_again(node, partition),
            Event::LogStartAdvanced { partition, .. }
            | Event::LogBegunAnew { partition, .. }
            | Event::Compacted { partition, .. } => self.start_again(node, partition),
            _ => {}
        }
    }

    pub(super) fn start_again(&mut self, node: NodeId, partition: PartitionId) {
        self.due.remove(&(node, partition));
    }

    /// The replica of a log, if its broker has opened it and knows its settings.
    pub(super) fn replica<'a>(&self, node: NodeId, partition: PartitionId, world: &'a World) -> Option<&'a Replica> {
        let is_informed = self.needed.get(world.topic_names().get(&partition.topic)?) <= self.applied.get(&node);
        let replica = world.replica(partition, node).filter(|one| one.leading.or(one.following).is_some());
        replica.filter(|_| is_informed && !world.is_removed(partition.topic))
    }

    /// Notes that the segment which ends at `end` is due. Returns since when.
    pub(super) fn due_since(&mut self, sample: &Sample, partition: PartitionId, end: Offset) -> Time {
        let due = self.due.entry((sample.node, partition)).or_insert((end, sample.time));
        if due.0 != end {
            *due = (end, sample.time);
        }
        due.1
    }

    /// True if the replica is still failed or damaged.
    pub(super) fn excuses(&self, node: NodeId, partition: PartitionId, world: &World) -> bool {
        let failed_at = self.failed.get(&(node, partition)).copied();
        world.excuses(Excuse::DamagedLog, node, partition)
            || world.excuses_since(Excuse::DiskFault, Some(node), Some(partition), failed_at)
    }
}
