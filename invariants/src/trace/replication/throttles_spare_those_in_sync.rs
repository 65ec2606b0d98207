//! In-sync replicas are not throttled (KIP-73): producers wait for them, and a reassignment must not slow producers.
//!
//! Violated if a node throttles a replica that is in sync in the partition epoch that the node acted on.

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, PartitionEpoch, PartitionId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct ThrottlesSpareThoseInSync {
    /// The in-sync set of each partition epoch.
    in_sync: SortedMap<(PartitionId, PartitionEpoch), Vec<BrokerId>>,
    judged: u64,
}

impl Invariant for ThrottlesSpareThoseInSync {
    fn name(&self) -> &'static str {
        "throttles spare those in sync"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::PartitionChanged { partition, partition_epoch, in_sync, .. }) => {
                self.in_sync.entry((*partition, *partition_epoch)).or_insert_with(|| in_sync.clone());
                Ok(())
            }
            What::Witnessed(Event::HeldBack { partition, partition_epoch, replica }) => {
                self.judged += 1;
                let in_sync = self.in_sync.get(&(*partition, *partition_epoch));
                match in_sync.filter(|in_sync| in_sync.contains(replica)) {
                    None => Ok(()),
                    Some(_) => Err(format!(
                        "{}: {} throttles broker {replica}, which is in sync",
                        before.words(*partition),
                        before.name(node)
                    )),
                }
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
