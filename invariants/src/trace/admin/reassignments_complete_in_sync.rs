//! A reassignment completes only with its new replicas in sync, and all targets if the set shrinks (KAFKA-19975).
//!
//! Completing it earlier removes replicas that have every record in favour of some that do not. Nothing is lost until
//! the next failure, so this checks the margin itself.

use std::collections::{BTreeMap, BTreeSet};

use evidence::{Entry, What};
use model::{BrokerId, Event, PartitionEpoch, PartitionId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct ReassignmentsCompleteInSync {
    partitions: BTreeMap<PartitionId, Assignment>,
    judged: u64,
}

/// The newest assignment that any node has applied.
#[derive(Clone)]
struct Assignment {
    epoch: PartitionEpoch,
    /// Without those that are being added. Only a completed reassignment changes this set.
    replicas: BTreeSet<BrokerId>,
    /// Those that must be in the in-sync set of this epoch, which is the next event.
    awaited: BTreeSet<BrokerId>,
}

impl Invariant for ReassignmentsCompleteInSync {
    fn name(&self) -> &'static str {
        "a reassignment completes with its replicas in sync"
    }

    fn observe(&mut self, entry: &Entry, _: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::ReplicasChanged { partition, partition_epoch, replicas, adding }) => {
                let known = self.partitions.get(partition);
                if known.is_none_or(|known| known.epoch < *partition_epoch) {
                    let replicas: BTreeSet<_> = replicas.iter().copied().filter(|id| !adding.contains(id)).collect();
                    let awaited = match known {
                        None => BTreeSet::new(),
                        Some(known) if replicas.len() < known.replicas.len() => replicas.clone(),
                        Some(known) => &replicas - &known.replicas,
                    };
                    self.partitions.insert(*partition, Assignment { epoch: *partition_epoch, replicas, awaited });
                }
            }
            What::Witnessed(Event::PartitionChanged { partition, partition_epoch, in_sync, .. }) => {
                let assignment = self.partitions.get_mut(partition);
                let Some(new) = assignment.filter(|one| !one.awaited.is_empty() && one.epoch == *partition_epoch)
                else {
                    return Ok(());
                };
                self.judged += 1;
                if let Some(behind) =
                    std::mem::take(&mut new.awaited).into_iter().find(|replica| !in_sync.contains(replica))
                {
                    let partition = before.words(*partition);
                    return Err(format!(
                        "{partition}: a reassignment is completed, but broker {behind} is not in sync"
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
