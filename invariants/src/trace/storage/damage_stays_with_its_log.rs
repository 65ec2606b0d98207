//! Damage stays with its log: a corrupt byte affects one replica, and its node keeps running.
//!
//! Violated if a process that has found a damaged partition log stops with an error, without any other disk failure.
//! The metadata log is exempt, because a node cannot run without it. A failed sync of the journal has no trace event,
//! so a disk fault that begins on the node after it has found the damage excuses the stop.

use evidence::{Annotation, Effect, Entry, Excuse, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, PartitionId, Time, TopicId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct DamageStaysWithItsLog {
    /// What each node found damaged since it started.
    damaged: SortedMap<NodeId, PartitionId>,
    /// The disk failures of each node since it started, by log or of a whole directory.
    failed: SortedMap<NodeId, SortedSet<Option<PartitionId>>>,
    /// When a disk fault began on a node after it had last found damage.
    later_faults: SortedMap<NodeId, Time>,
    judged: u64,
}

impl Invariant for DamageStaysWithItsLog {
    fn name(&self) -> &'static str {
        "damage stays with its log"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::NodeStarted => {
                self.damaged.remove(&node);
                self.failed.remove(&node);
            }
            What::Witnessed(Event::LogDamaged { partition }) if partition.topic != TopicId::METADATA => {
                self.judged += 1;
                self.damaged.entry(node).or_insert(*partition);
                self.later_faults.remove(&node);
                // A damaged journal takes a log offline before the broker opens it.
                self.failed.entry(node).or_default().remove(&Some(*partition));
            }
            What::Witnessed(Event::LogDamaged { partition } | Event::StorageFailed { partition }) => {
                self.failed.entry(node).or_default().insert(Some(*partition));
            }
            What::Witnessed(Event::LogDirectoryFailed { .. }) => _ = self.failed.entry(node).or_default().insert(None),
            What::NodeStopped { error: Some(error) } if self.failed.get(&node).is_none_or(SortedSet::is_empty) => {
                let later_fault = self.later_faults.get(&node).copied();
                if let Some(partition) = self.damaged.get(&node)
                    && !before.excuses_since(Excuse::DiskFault, Some(node), None, later_fault)
                {
                    let name = before.name(node);
                    return Err(format!("{partition}: {name} stopped although only this log was damaged: {error}"));
                }
            }
            _ if !self.damaged.is_empty() => {
                let Some(Annotation::Fault { effects, .. }) = &before.annotation else { return Ok(()) };
                let is_hit = |node: &&NodeId| effects.contains(&(Effect::DiskFailure, before.name(**node).clone()));
                self.later_faults.extend(self.damaged.keys().filter(is_hit).map(|node| (*node, entry.time)));
            }
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
