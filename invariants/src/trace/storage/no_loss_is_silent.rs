//! No loss is silent: a node whose files were damaged reports a log before it uses it without records that were synced.
//!
//! Judged for the first start after a `damaged_file` fault, which inspects the disks as that node. Unlike random bit
//! rot, it always leaves evidence. `deletion_needs_an_order` judges from the same inspection that intact records stay.
//!
//! The exception is a log that the node has not opened since another fault's power loss. Its sync marker may lag, so
//! that damage at its end looks like a torn write.

use evidence::audit::Audit;
use evidence::{Entry, Excuse, OperatorStep, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, PartitionId, Time};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct NoLossIsSilent {
    /// For each damaged node, the logs that it has opened or reported since, and its last power loss before the damage.
    damaged: SortedMap<NodeId, (SortedSet<PartitionId>, Option<PowerLoss>)>,
    /// The nodes that are down with their directories synced, so that a power loss sets no sync marker back.
    synced: SortedSet<NodeId>,
    /// The last power loss of each node that could set one back.
    lost_power: SortedMap<NodeId, PowerLoss>,
    judged: u64,
}

#[derive(Clone)]
struct PowerLoss {
    at: Time,
    opened_since: SortedSet<PartitionId>,
}

impl Invariant for NoLossIsSilent {
    fn name(&self) -> &'static str {
        "no loss is silent"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::Operator(OperatorStep::DisksInspected { .. }) => {
                self.damaged.insert(node, (SortedSet::new(), self.lost_power.get(&node).cloned()));
            }
            What::Note { .. } if before.audit() == Some(&Audit::DirectoriesSynced) => _ = self.synced.insert(node),
            What::NodeStopped { error: None } => _ = self.synced.insert(node),
            What::NodeStarted => _ = self.synced.remove(&node),
            What::PowerLost if !self.synced.contains(&node) => {
                self.lost_power.insert(node, PowerLoss { at: entry.time, opened_since: SortedSet::new() });
            }
            What::Witnessed(Event::Recovered { partition, .. }) => {
                self.lost_power.entry(node).and_modify(|loss| _ = loss.opened_since.insert(partition));
            }
            _ => {}
        }
        let (What::Witnessed(event), Some((settled, lost_power))) = (&entry.what, self.damaged.get_mut(&node)) else {
            return Ok(());
        };
        match *event {
            Event::LogDamaged { partition }
            | Event::StorageFailed { partition }
            | Event::ReplicaSetAside { partition } => {
                self.judged += u64::from(settled.insert(partition));
            }
            Event::Recovered { partition, log_end, .. } if settled.insert(partition) => {
                self.judged += 1;
                let may_lag_since =
                    lost_power.as_ref().filter(|loss| !loss.opened_since.contains(&partition)).map(|loss| loss.at);
                let synced = before.replica(partition, node).and_then(|replica| replica.synced);
                if let Some(synced) = synced.filter(|synced| log_end < *synced)
                    && !before.excuses_since(Excuse::DamagedLog, Some(node), Some(partition), may_lag_since)
                {
                    let (log, name) = (before.words(partition), before.name(node));
                    return Err(format!(
                        "{log}: {name} lost the synced offsets {log_end}..{synced} and reported no damage"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
