//! Every batch comes from a client (as in TigerBeetle's state checker).
//!
//! Violated if a log appends a batch whose checksum matches none that a client sent to this partition: it was altered,
//! invented or misrouted. A retry may write a batch more than once. Before Produce version 13 (KIP-516), clients
//! address topics by name and may reach a recreated topic. A batch that the leader recompresses must have been sent,
//! and gets a new checksum; clients check its records. The metadata log is exempt. Without client events the outcome is
//! unknown.

use evidence::{Entry, Excuse, What};
use foldhash::fast::FixedState;
use indexmap::IndexSet;
use model::sorted::SortedMap;
use model::{Event, PartitionId};

use crate::trace::{Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct NothingComesFromNowhere {
    sent: SortedMap<PartitionId, IndexSet<u32, FixedState>>,
    judged: u64,
}

impl NothingComesFromNowhere {
    /// Did a client send a batch with this checksum to the partition, or to one of the same name?
    fn was_sent(&self, world: &World, partition: PartitionId, crc: u32) -> bool {
        let was_sent_to = |to| self.sent.get(&to).is_some_and(|sent| sent.contains(&crc));
        was_sent_to(partition) || world.namesakes(partition).any(was_sent_to)
    }
}

impl Invariant for NothingComesFromNowhere {
    fn name(&self) -> &'static str {
        "nothing comes from nowhere"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::BatchSent, Frequent::Appended]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::Witnessed(Event::BatchSent { partition, crc }) => {
                self.sent.entry(partition).or_default().insert(crc);
                Ok(())
            }
            What::Witnessed(Event::BatchRecompressed { partition, sent, crc }) => {
                if !self.was_sent(before, partition, sent) && !before.excuses(Excuse::ProgramTopic, node, partition) {
                    let node = before.name(node);
                    return Err(format!(
                        "{partition}: {node} recompresses a batch (crc {sent:08x}) that no client has sent"
                    ));
                }
                self.sent.entry(partition).or_default().insert(crc);
                Ok(())
            }
            What::Witnessed(Event::Appended { partition, epoch, base, end, crc })
                if partition != PartitionId::METADATA && !self.sent.is_empty() =>
            {
                self.judged += 1;
                // Compacted batches are checked when compaction writes them.
                let is_compacted = before.batch(partition, base, end, epoch, crc).is_compacted();
                if is_compacted
                    || self.was_sent(before, partition, crc)
                    || before.excuses(Excuse::ProgramTopic, node, partition)
                {
                    return Ok(());
                }
                Err(format!(
                    "{partition}: {} appends {base}..{end} of epoch {epoch} (crc {crc:08x}), which no client has sent",
                    before.name(node)
                ))
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
