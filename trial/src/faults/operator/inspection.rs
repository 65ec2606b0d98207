//! Reads which records are on which disk, from the files alone.

use evidence::{FoundLog, NodeName, OperatorStep};
use host::Disk;
use model::{LeaderEpoch, Offset, PartitionId};
use sim::SimDisk;
use storage::stocktaking::take_stock;

use super::session::Session;
use crate::nodes::stored_logs::{DELETE_SUFFIX, owner};

impl Session {
    /// Records the logs on every server's disk in the trace, whether the node runs or not.
    pub(super) fn inspect(&self) {
        let mut logs = Vec::new();
        for member in self.nodes.servers() {
            let disk = self.nodes.node(member).disk().look();
            let mut pending = self.nodes.log_dirs(member);
            while let Some(directory) = pending.pop() {
                if let Some(partition) = partition_of(&disk, &directory) {
                    let node = NodeName(self.name(member).into());
                    logs.push(FoundLog { node, partition, ranges: ranges(&disk, &directory) });
                } else {
                    // Logs that were set aside are in a subdirectory.
                    let names = disk.list(&directory).unwrap_or_default();
                    pending.extend(names.iter().map(|name| format!("{directory}/{name}")));
                }
            }
        }
        self.note(OperatorStep::DisksInspected { logs });
    }
}

/// Whose log a directory holds: `orders-0`, perhaps with a suffix after a dot. None if it is marked for deletion.
pub(super) fn partition_of(disk: &SimDisk, directory: &str) -> Option<PartitionId> {
    if directory.ends_with(DELETE_SUFFIX) {
        return None;
    }
    let topic = owner(disk, directory)?;
    let index = directory.rsplit('.').find_map(|part| part.rsplit_once('-')?.1.parse().ok())?;
    Some(PartitionId { topic, index })
}

fn ranges(disk: &SimDisk, directory: &str) -> Option<Vec<(Offset, Offset, LeaderEpoch)>> {
    let mut ranges: Vec<(Offset, Offset, LeaderEpoch)> = Vec::new();
    for batch in take_stock(disk, directory).ok()??.batches {
        match ranges.last_mut() {
            Some((_, to, epoch)) if *to == batch.base_offset && *epoch == batch.leader_epoch => {
                *to = batch.end_offset();
            }
            _ => ranges.push((batch.base_offset, batch.end_offset(), batch.leader_epoch)),
        }
    }
    Some(ranges)
}
