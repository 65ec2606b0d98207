//! No loss is silent: a node whose files were damaged reports a log before it uses it without records that were synced.
//!
//! Judged for the first start after a `damaged_file` fault, which inspects the disks as that node. Unlike random bit
//! rot, it always leaves evidence. `deletion_needs_an_order` judges from the same inspection that intact records stay.

use std::collections::{BTreeMap, BTreeSet};

use evidence::{Entry, OperatorStep, What};
use model::{Event, PartitionId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct NoLossIsSilent {
    /// For each damaged node, the logs that it has opened or reported since.
    settled: BTreeMap<NodeId, BTreeSet<PartitionId>>,
    judged: u64,
}

impl Invariant for NoLossIsSilent {
    fn name(&self) -> &'static str {
        "no loss is silent"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let What::Operator(OperatorStep::DisksInspected { .. }) = entry.what {
            self.settled.insert(node, BTreeSet::new());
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
                if let Some(synced) = synced.filter(|synced| log_end < *synced) {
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
