//! Recovery keeps all synced data, and after a process crash all written data.
//!
//! Violated if a reopened log ends below (a) its last reported sync, unless it was truncated since; (b) its previous
//! end, without a power loss: the page cache outlives a process. A power loss may tear the tail. Also violated if (c)
//! synced data is found damaged on a disk that no fault has damaged, or a fully traced node recovers a log that it
//! never wrote; (d) after a clean shutdown it leads with a lower high watermark than it had.
//! Not checked if a fault has damaged the log on this node.

use evidence::{Effect, Entry, Excuse, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Offset, PartitionId};

use crate::trace::{Excusable, Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct RecoveryKeepsSynced {
    /// Nodes whose disks a fault has ever damaged.
    hurt: SortedSet<NodeId>,
    /// The high watermark of each replica when its broker last shut down cleanly.
    committed: SortedMap<(NodeId, PartitionId), Offset>,
    judged: u64,
}

impl Invariant for RecoveryKeepsSynced {
    fn name(&self) -> &'static str {
        "recovery keeps all that was synced"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::Appended, Frequent::Synced]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            // These count as evidence even in a run without restarts.
            What::Witnessed(Event::Synced { .. } | Event::Appended { .. }) => {
                self.judged += 1;
                Ok(())
            }
            What::NodeStopped { error: None } => {
                self.committed.extend(before.partitions_of(node).map(|(id, one)| ((node, id), one.high_watermark)));
                Ok(())
            }
            What::Operator(_) => {
                self.committed.clear();
                Ok(())
            }
            What::Witnessed(
                Event::Truncated { partition, .. }
                | Event::LogBegunAnew { partition, .. }
                | Event::ReplicaRemoved { partition },
            ) => {
                self.committed.remove(&(node, partition));
                Ok(())
            }
            What::Witnessed(Event::BecameLeader { partition, high_watermark, .. }) => {
                let had_fault =
                    [Effect::Disk, Effect::DiskFailure].map(|one| before.faults.first(one, node)) != [None; 2];
                match self.committed.remove(&(node, partition)).filter(|_| !had_fault && !self.hurt.contains(&node)) {
                    Some(committed) if high_watermark < committed => Err(format!(
                        "{partition}: {} leads with the high watermark {high_watermark}, but had {committed} before \
                         its clean shutdown",
                        before.name(node)
                    )),
                    _ => Ok(()),
                }
            }
            What::DiskHurt { .. } => {
                self.hurt.insert(node);
                Ok(())
            }
            What::Witnessed(Event::LogDamaged { partition }) => {
                self.judged += 1;
                if self.hurt.contains(&node) {
                    return Ok(());
                }
                Err(format!(
                    "{partition}: the log of {} is damaged, but no fault was injected into its disk",
                    before.name(node)
                ))
            }
            What::Witnessed(Event::Recovered { partition, log_start, log_end, .. }) => {
                self.judged += 1;
                let name = before.name(node);
                let Some(replica) = before.replica(partition, node) else {
                    let is_imported = before.is_imported(partition, log_start, log_end);
                    if log_end <= Offset::ZERO || is_imported || !before.is_seen_from_start(node) {
                        return Ok(());
                    }
                    return Err(format!(
                        "{partition}: {name} recovers a log that ends at {log_end}, but never wrote to it"
                    ));
                };
                match replica.synced {
                    _ if replica.second_log.as_ref().is_some_and(|second| second.end == log_end) => Ok(()),
                    Some(synced) if log_end < synced => Err(format!(
                        "{partition}: the log of {name} ends at {log_end} after recovery, but was synced up to {synced}"
                    )),
                    _ if log_end < replica.end && !replica.lost_power => Err(format!(
                        "{partition}: the log of {name} ends at {log_end} after recovery, but ended at {} when the \
                         process crashed, and there was no power loss",
                        replica.end
                    )),
                    _ => Ok(()),
                }
                .unless(|| before.excuses(Excuse::DamagedLog, node, partition))
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
