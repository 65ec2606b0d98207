//! A consumer is told when its log diverges (KIP-320).
//!
//! Violated if a consumer continues with an epoch that began below its position. Its last record is then not in the
//! current log, and it has skipped its replacements. An unclean election excuses the loss, but not the silence.
//!
//! Once those records are deleted, the consumer misses nothing that it could have read, and no broker can tell: the
//! epoch then starts at the log start offset, as after Kafka's `LeaderEpochFileCache.truncateFromStart`.

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{Event, LeaderEpoch, Offset, PartitionId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct DivergenceIsReported {
    /// The first offset of each leader epoch that is not deleted.
    starts: SortedMap<(PartitionId, LeaderEpoch), Offset>,
    judged: u64,
}

impl Invariant for DivergenceIsReported {
    fn name(&self) -> &'static str {
        "a consumer is told when its log diverges"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::Witnessed(Event::BecameLeader { partition, epoch, log_end, .. }) => {
                self.starts.entry((partition, epoch)).or_insert(log_end);
            }
            What::Witnessed(Event::LogStartAdvanced { partition, to, reason, .. })
                if !before.drops_only_a_copy(partition, node, reason) =>
            {
                let epochs = self.starts.range_mut((partition, LeaderEpoch(0))..=(partition, LeaderEpoch(i32::MAX)));
                epochs.for_each(|(_, start)| *start = to.max(*start));
            }
            What::Witnessed(Event::ConsumerCrossedEpochs { partition, position, last_epoch, epoch }) => {
                let Some(&start) = self.starts.get(&(partition, epoch)) else { return Ok(()) };
                self.judged += 1;
                let is_tiered = before.remote(partition).is_some();
                if start.max(if is_tiered { before.furthest_start(partition) } else { start }) < position {
                    return Err(format!(
                        "{}: {} has read epoch {last_epoch} up to offset {position} and continues in epoch {epoch}, \
                         which replaced those records from offset {start} on",
                        before.words(partition),
                        before.name(node)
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
