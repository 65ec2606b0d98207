//! What the simulator has done to each node. Nothing here is taken from a broker.

use std::ops::Range;
use std::time::Duration;

use evidence::{Annotation, Effect, Entry, Harm, What};
use model::sorted::{SortedMap, SortedSet};
use model::{PartitionId, Time};

use super::{NodeId, World};

/// A broker may report a fault of its disk this long after the fault has ended, as when a call has waited in a queue.
const NOTICING_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default)]
pub(crate) struct Faults {
    active: SortedMap<u32, Vec<(Effect, NodeId)>>,
    /// When each effect first hit each node.
    first: SortedMap<(Effect, NodeId), Time>,
    /// Since when a node's disk has failed, if it did so during the node's present or last process.
    failed_disks: SortedMap<NodeId, Time>,
    /// Since when a disk has damaged bytes.
    damaged_disks: SortedMap<NodeId, Time>,
    /// The nodes whose clocks each fault has changed, and for which time.
    clocks: SortedMap<(u32, NodeId), Range<Time>>,
    /// When a fault that can delay calls to a node's disk last ended.
    disks_resumed: SortedMap<NodeId, Time>,
    /// Servers that are stopped or paused.
    down: SortedSet<NodeId>,
    /// When a server last stopped or started, or a fault that can hold servers up began or ended.
    pub(crate) changed_at: Option<Time>,
    /// The same for what concerned only one server.
    changed: SortedMap<NodeId, Time>,
    /// The same for a fault or a step of the operator that may concern any server.
    all_changed_at: Time,
    /// Those of `down` that are paused.
    paused: SortedSet<NodeId>,
    /// The index and the time of the last entry that may have changed any of this.
    pub(crate) last_entry: (u64, Time),
    /// Servers that are in a controlled shutdown.
    stopping: SortedSet<NodeId>,
    has_lost_power: bool,
    /// When the brokers stopped taking rare paths.
    pub(crate) healed_at: Option<Time>,
}

impl Faults {
    pub(crate) fn is_active(&self, effect: Effect, node: NodeId) -> bool {
        self.active.values().flatten().any(|hit| *hit == (effect, node))
    }

    /// True while a fault makes a disk of this node slow, full or fail.
    pub(crate) fn has_ailing_disk(&self, node: NodeId) -> bool {
        [Effect::Disk, Effect::DiskFailure, Effect::FrozenMetadata].into_iter().any(|one| self.is_active(one, node))
    }

    pub(crate) fn effects(&self) -> impl Iterator<Item = Effect> {
        self.active.values().flatten().map(|(effect, _)| *effect)
    }

    /// True if each active fault only takes some servers, or their disks, out of the cluster.
    pub(crate) fn are_clear_cut(&self) -> bool {
        self.active.values().all(|effects| {
            effects.iter().any(|(effect, _)| *effect == Effect::HungSyncs)
                || effects
                    .iter()
                    .all(|(effect, _)| matches!(effect, Effect::Process | Effect::Isolation | Effect::DiskFailure))
        })
    }

    /// True if no active fault can hold a server up.
    pub(crate) fn are_over(&self) -> bool {
        self.active.is_empty()
    }

    /// Since when no fault has concerned any of these servers. None while one does.
    pub(crate) fn undisturbed_since(&self, nodes: impl IntoIterator<Item = NodeId>) -> Option<Time> {
        let start = self.effects().all(|effect| effect != Effect::Unknown).then_some(self.all_changed_at)?;
        nodes.into_iter().try_fold(start, |since, node| {
            let is_disturbed = !self.is_up(node)
                || self.stopping.contains(&node)
                || self.disk_failed_at(node).is_some()
                || self.active.values().flatten().any(|(_, of)| *of == node);
            (!is_disturbed).then(|| since.max(self.changed.get(&node).copied().unwrap_or_default()))
        })
    }

    /// True if a fault may have killed an idle connection unnoticed. Its next request then waits for a timeout.
    pub(crate) fn may_have_killed_connections(&self) -> bool {
        self.has_lost_power
            || Time::ZERO < self.all_changed_at
            || self.first.keys().any(|(effect, _)| *effect == Effect::Isolation)
    }

    /// When this server last started or resumed, or a fault of it ended.
    pub(crate) fn last_change(&self, node: NodeId) -> Option<Time> {
        self.changed.get(&node).copied()
    }

    pub(crate) fn is_paused(&self, node: NodeId) -> bool {
        self.paused.contains(&node)
    }

    /// True if its process has ended, and no other has started.
    pub(crate) fn has_ended(&self, node: NodeId) -> bool {
        !self.is_up(node) && !self.is_paused(node)
    }

    pub(crate) fn is_stopping(&self, node: NodeId) -> bool {
        self.stopping.contains(&node)
    }

    pub(crate) fn first(&self, effect: Effect, node: NodeId) -> Option<Time> {
        self.first.get(&(effect, node)).copied()
    }

    pub(crate) fn has_had_wrong_clock(&self, node: NodeId, since: Time) -> bool {
        self.clocks.iter().any(|((_, of), period)| *of == node && since <= period.end)
    }

    pub(crate) fn wrong_clocks(&self) -> Vec<Range<Time>> {
        self.clocks.values().cloned().collect()
    }

    /// True if its broker may still act on a sync that has hung.
    pub(super) fn has_hung_lately(&self, node: NodeId, now: Time) -> bool {
        let is_recent = || self.disk_resumed_at(node).is_some_and(|at| now.since(at) < NOTICING_MAX);
        self.first(Effect::HungSyncs, node).is_some() && (self.has_ailing_disk(node) || is_recent())
    }

    pub(crate) fn disk_resumed_at(&self, node: NodeId) -> Option<Time> {
        self.disks_resumed.get(&node).copied()
    }

    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        !self.down.contains(&node)
    }

    /// Since when the node's disk gives it a reason to stop.
    pub(crate) fn disk_failed_at(&self, node: NodeId) -> Option<Time> {
        self.failed_disks.get(&node).or(self.damaged_disks.get(&node)).copied()
    }

    pub(crate) fn fail_disk(&mut self, node: NodeId, now: Time) {
        self.failed_disks.entry(node).or_insert(now);
    }
}

impl World {
    pub(super) fn apply_fault(&mut self, entry: &Entry, node: NodeId) {
        // Only the annotation that follows `FaultBegan` says what the fault does.
        if self.audit().is_none() && !matches!(entry.what, What::FaultBegan { .. }) {
            self.faults.last_entry = (entry.index, entry.time);
        }
        if let Some(Annotation::Fault { id, ref effects }) = self.annotation {
            let effects = effects.clone().iter().map(|(effect, name)| (*effect, self.node(name))).collect();
            return self.begin_fault(id, effects);
        }
        let is_server = self.broker(node).is_some();
        let faults = &mut self.faults;
        faults.has_lost_power |= is_server && entry.what == What::PowerLost;
        match entry.what {
            What::Operator(_) => faults.all_changed_at = entry.time,
            What::QuietBegan { .. } => _ = faults.healed_at.get_or_insert(entry.time),
            What::NodeStarted => _ = faults.stopping.remove(&node),
            What::NodePaused => _ = faults.paused.insert(node),
            What::NodeResumed | What::NodeCrashed | What::PowerLost => _ = faults.paused.remove(&node),
            _ if self.annotation == Some(Annotation::ShutdownRequested) => _ = faults.stopping.insert(node),
            _ => {}
        }
        let has_changed = match entry.what {
            What::FaultBegan { id, .. } => {
                faults.active.insert(id, vec![(Effect::Unknown, node)]);
                false
            }
            What::FaultEnded { id } => {
                faults
                    .clocks
                    .iter_mut()
                    .filter(|((of, _), _)| *of == id)
                    .for_each(|(_, period)| period.end = entry.time);
                let ended = faults.active.remove(&id);
                let is_of_disk =
                    |(effect, _): &&(Effect, NodeId)| matches!(effect, Effect::Disk | Effect::FrozenMetadata);
                faults
                    .disks_resumed
                    .extend(ended.iter().flatten().filter(is_of_disk).map(|(_, node)| (*node, entry.time)));
                for &(effect, node) in ended.iter().flatten() {
                    match effect {
                        Effect::Unknown => faults.all_changed_at = entry.time,
                        _ => _ = faults.changed.insert(node, entry.time),
                    }
                }
                ended.is_some()
            }
            What::NodeCrashed | What::PowerLost | What::NodePaused | What::NodeStopped { .. } => {
                is_server && faults.down.insert(node)
            }
            What::NodeStarted if !faults.is_active(Effect::DiskFailure, node) => {
                faults.failed_disks.remove(&node);
                faults.down.remove(&node)
            }
            What::NodeStarted | What::NodeResumed => faults.down.remove(&node),
            What::DiskHurt { harm: Harm::Wiped, .. } | What::DiskMended => {
                // The running process may already have read the damage.
                let damaged_at = faults.damaged_disks.remove(&node);
                faults.failed_disks.extend(damaged_at.map(|at| (node, at)));
                damaged_at.is_some()
            }
            What::DiskHurt { .. } => {
                faults.damaged_disks.entry(node).or_insert(entry.time);
                true
            }
            _ => false,
        };
        if has_changed {
            faults.changed_at = Some(entry.time);
            faults.changed.insert(node, entry.time);
        }
    }

    /// A broker has reported that a replica failed. That excuses something only if a fault can have caused it.
    pub(super) fn note_trouble(&mut self, partition: PartitionId, node: NodeId) {
        if self.has_disk_fault(partition, node) {
            self.troubled.entry((partition, node)).or_insert(self.now);
        }
    }

    pub(crate) fn has_disk_fault(&self, partition: PartitionId, node: NodeId) -> bool {
        let faults = &self.faults;
        faults.disk_failed_at(node).is_some()
            || faults.has_ailing_disk(node)
            || faults.disk_resumed_at(node).is_some_and(|at| self.now.since(at) < NOTICING_MAX)
            || self.replica(partition, node).is_some_and(|log| log.damaged_at.or(log.rolled_back_at).is_some())
    }

    fn begin_fault(&mut self, id: u32, mut effects: Vec<(Effect, NodeId)>) {
        for &(effect, node) in &effects {
            self.faults.first.entry((effect, node)).or_insert(self.now);
            if effect == Effect::Clock {
                self.faults.clocks.insert((id, node), self.now..Time(u64::MAX));
            }
            if effect == Effect::DiskFailure {
                self.faults.fail_disk(node, self.now);
            }
        }
        effects.retain(|&(effect, node)| {
            effect == Effect::Unknown || effect != Effect::Clock && self.broker(node).is_some()
        });
        if effects.is_empty() {
            self.faults.active.remove(&id);
        } else {
            self.faults.active.insert(id, effects);
            self.faults.changed_at = Some(self.now);
        }
    }
}
