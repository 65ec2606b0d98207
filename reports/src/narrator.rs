//! Describes the entries of a trace in order. A partition change matters only at the first node that applies it.

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{Event, PartitionEpoch, PartitionId};

use crate::describe::{Description, Importance, describe};
use crate::names::Names;

#[derive(Clone, Debug, Default)]
pub(crate) struct Narrator {
    /// The newest epoch of each partition that any node has applied.
    learned: SortedMap<PartitionId, PartitionEpoch>,
}

impl Narrator {
    pub(crate) fn describe(&mut self, entry: &Entry, names: &Names) -> Description {
        let mut description = describe(entry, names);
        if let What::Witnessed(Event::PartitionChanged { partition, partition_epoch, .. }) = &entry.what {
            if self.learned.get(partition).is_some_and(|newest| partition_epoch <= newest) {
                description.weight = Importance::Flow;
            } else {
                self.learned.insert(*partition, *partition_epoch);
            }
        }
        description
    }
}
