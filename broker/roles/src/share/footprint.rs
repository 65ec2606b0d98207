//! The memory that a share coordinator takes, and what an operation would add to it.

use model::StateBatch;

use super::{Operation, ShareCoordinator, ShareKey, StoredState};
use crate::footprint::StateKind::SharePartitions;
use crate::footprint::{Footprint, Growth, buffer_bytes, entry_bytes};

impl ShareCoordinator {
    /// Takes time in proportion to the number of share-partitions.
    pub fn footprint(&self) -> Footprint {
        let mut total = Footprint::default();
        for (key, state) in &self.states {
            let batches = state.progress.batches.capacity() * size_of::<StateBatch>();
            total[SharePartitions] += share_partition_bytes(&key.group) + batches;
        }
        total
    }

    /// A write does not count: the lock limit bounds its ranges, and only further writes can remove them.
    pub fn growth(&self, key: &ShareKey, operation: &Operation) -> Growth {
        let mut growth = Growth::default();
        if matches!(operation, Operation::Initialize { .. }) && !self.states.contains_key(key) {
            growth.existing[SharePartitions] = share_partition_bytes(&key.group);
        }
        growth
    }
}

/// A share-partition without ranges.
pub(crate) fn share_partition_bytes(group: &str) -> usize {
    entry_bytes::<(ShareKey, StoredState)>() + buffer_bytes(group.len())
}
