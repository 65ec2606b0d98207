//! No loss is silent: a node whose files were damaged reports a log before it uses it without records that were synced.
//!
//! Judged for the first start after a `damaged_file` fault, which inspects the disks as that node. Unlike random bit
//! rot, it always leaves evidence. `deletion_needs_an_order` judges from the same inspection that intact records stay.
//!
//! The exception is a log that the node has not opened since an earlier power loss. Its sync marker may lag, so that
//! damage at its end looks like a torn write.

use std::collections::{BTreeMap, BTreeSet};

use evidence::{Entry, Excuse, OperatorStep, What};
use model::{Event, PartitionId, Time};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct NoLossIsSilent {
    /// For each damaged node, the logs that it has opened or reported since.
    settled: BTreeMap<NodeId, BTreeSet<PartitionId>>,
    /// The last power loss of each node that is down, unless it belongs to the fault.
    lost_power: BTreeMap<NodeId, Time>,
    /// The last such power loss before a start, and the logs that the node has opened since.
    reopened: BTreeMap<NodeId, (Time, BTreeSet<PartitionId>)>,
    judged: u64,
}

impl Invariant for NoLossIsSilent {
    fn name(&self) -> &'static str {
        "no loss is silent"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let mut may_lag_since = None;
        match entry.what {
            What::Operator(OperatorStep::DisksInspected { .. }) => {
                self.settled.insert(node, BTreeSet::new());
                self.lost_power.remove(&node);
            }
            What::PowerLost => _ = self.lost_power.insert(node, entry.time),
            What::NodeStarted if !self.settled.contains_key(&node) => {
                self.reopened.extend(self.lost_power.remove(&node).map(|at| (node, (at, BTreeSet::new()))))
            }
            What::Witnessed(Event::Recovered { partition, .. }) => {
                may_lag_since =
                    self.reopened.get_mut(&node).and_then(|(at, logs)| logs.insert(partition).then_some(*at));
            }
            _ => {}
        }
        let (What::Witnessed(event), Some(settled)) = (&entry.what, self.settled.get_mut(&node)) else { return Ok(()) };
        match *event {
            Event::LogDamaged { partition }
            | Event::StorageFailed { partition }
            | Event::ReplicaSetAside { partition } => {
                self.judged += u64::from(settled.insert(partition));
            }
            Event::Recovered { partition, log_end, .. } if settled.insert(partition) => {
                self.judged += 1;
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
