//! Reads which records are on which disk, from the files alone.

use evidence::{FoundLog, NodeName, OperatorStep};
use host::Disk;
use model::sorted::SortedMap;
use model::{BatchHeader, LeaderEpoch, Offset, PartitionId, batches};
use sim::SimDisk;
use storage::journal;
use storage::stocktaking::{Stock, take_stock};

use super::session::Session;
use crate::nodes::stored_logs::{DELETE_SUFFIX, owner};

type Journaled = SortedMap<String, SortedMap<Offset, BatchHeader>>;

impl Session {
    /// Records the logs on every server's disk in the trace, whether the node runs or not.
    pub(super) fn inspect(&self) {
        if self.nodes.real.is_some() {
            return;
        }
        let mut logs = Vec::new();
        for member in self.nodes.servers() {
            for root in self.nodes.log_dirs(member).into_iter().rev() {
                // A copy, because a disk that fails its reads for a while still has its records.
                let Some(disk) = self.nodes.node(member).disk().detached_copy(&root, u64::MAX) else { continue };
                let journaled = journaled_batches(&disk, &root);
                let mut pending = vec![root];
                while let Some(directory) = pending.pop() {
                    if let Some(partition) = partition_of(&disk, &directory) {
                        let node = NodeName(self.name(member).into());
                        let ranges = journaled.as_ref().and_then(|journaled| ranges(&disk, &directory, journaled));
                        logs.push(FoundLog { node, partition, ranges });
                    } else {
                        // Logs that were set aside are in a subdirectory.
                        let names = disk.list(&directory).unwrap_or_default();
                        pending.extend(names.iter().map(|name| format!("{directory}/{name}")));
                    }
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

/// The batches in the journal of a log directory, by the directory of their log and their base offset. None if the
/// journal cannot be read.
fn journaled_batches(disk: &SimDisk, log_directory: &str) -> Option<Journaled> {
    let mut journaled = Journaled::new();
    let read = journal::for_each_entry(disk, log_directory, |segment, bytes| {
        let log = segment.rsplit_once('/').map_or("", |(log, _)| log);
        let headers = batches(bytes).map_while(Result::ok).map(|(header, _)| (header.base_offset, header));
        journaled.entry(log.to_owned()).or_default().extend(headers);
    });
    read.ok().map(|_| journaled)
}

fn ranges(disk: &SimDisk, directory: &str, journaled: &Journaled) -> Option<Vec<(Offset, Offset, LeaderEpoch)>> {
    let Stock { mut batches, mut end, .. } = take_stock(disk, directory).ok()??;
    // After a power loss, the end of a log is in the journal until the node starts.
    while let Some(next) = journaled.get(directory).and_then(|batches| batches.get(&end)) {
        batches.push(*next);
        end = next.end_offset();
    }
    let mut ranges: Vec<(Offset, Offset, LeaderEpoch)> = Vec::new();
    for batch in batches {
        match ranges.last_mut() {
            Some((_, to, epoch)) if *to == batch.base_offset && *epoch == batch.leader_epoch => {
                *to = batch.end_offset();
            }
            _ => ranges.push((batch.base_offset, batch.end_offset(), batch.leader_epoch)),
        }
    }
    Some(ranges)
}
