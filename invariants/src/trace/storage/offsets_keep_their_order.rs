//! Offsets keep their order: log start, high watermark, log end (Kafka's UnifiedLog), without a gap.
//!
//! Violated if (a) a log's start offset is beyond its end, or decreases across a restart; (b) a batch is appended
//! anywhere but at the log end; (c) a node commits or syncs beyond its own log end. A follower's high watermark may lag
//! and decrease. The start offset may decrease if a removed replica is reassigned, or a log is reset after an unclean
//! election.

use evidence::{Entry, Harm, What};
use model::sorted::SortedMap;
use model::{Event, Offset, PartitionId};

use crate::trace::{Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct OffsetsKeepTheirOrder {
    starts: SortedMap<(PartitionId, NodeId), Offset>,
    judged: u64,
}

impl Invariant for OffsetsKeepTheirOrder {
    fn name(&self) -> &'static str {
        "offsets keep their order"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::Appended, Frequent::Synced, Frequent::HighWatermarkAdvanced]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let event = match &entry.what {
            What::Witnessed(event) => event,
            What::DiskHurt { harm: Harm::Wiped, .. } => {
                self.starts.retain(|(_, owner), _| *owner != node);
                return Ok(());
            }
            What::DiskHurt { harm: Harm::MovedAway, file, .. } => {
                before.partition_of(file).map(|partition| self.starts.remove(&(partition, node)));
                return Ok(());
            }
            _ => return Ok(()),
        };
        let end = |partition| before.replica(partition, node).map(|replica| replica.end);
        let name = before.name(node);
        match *event {
            Event::Recovered { partition, log_start, log_end, .. } => {
                self.judged += 1;
                let last = self.starts.insert((partition, node), log_start);
                if log_end < log_start {
                    return Err(format!(
                        "{partition}: the log of {name} starts at {log_start}, after its end at {log_end}"
                    ));
                }
                match last.filter(|&last| log_start < last) {
                    None => Ok(()),
                    Some(last) => {
                        Err(format!("{partition}: the log start offset of {name} went back from {last} to {log_start}"))
                    }
                }
            }
            // Other invariants check whether the reset is legal.
            Event::LogBegunAnew { partition, to } => {
                self.starts.insert((partition, node), to);
                Ok(())
            }
            Event::ReplicaRemoved { partition } | Event::ReplicaSetAside { partition } => {
                self.starts.remove(&(partition, node));
                Ok(())
            }
            Event::Appended { partition, base, end: batch_end, .. } => {
                self.judged += 1;
                // An empty log may begin in the middle of its first batch.
                let start = before.replica(partition, node).map_or(Offset::ZERO, |replica| replica.start);
                let is_first = |end: Offset| end == start && base < end && end < batch_end;
                match end(partition).filter(|&end| end != base && !is_first(end)) {
                    None => Ok(()),
                    Some(end) => Err(format!("{partition}: {name} appends at {base} to a log that ends at {end}")),
                }
            }
            Event::HighWatermarkAdvanced { partition, to, .. } => {
                self.judged += 1;
                match end(partition).filter(|&end| end < to) {
                    None => Ok(()),
                    Some(end) => Err(format!(
                        "{partition}: {name} moves the high watermark to {to}, past the end of its own log at {end}"
                    )),
                }
            }
            Event::Synced { partition, end: synced } => match end(partition).filter(|&end| end < synced) {
                None => Ok(()),
                Some(end) => Err(format!("{partition}: {name} has synced up to {synced}, but its log ends at {end}")),
            },
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
