//! What a broker counts as durable can be recovered from synced bytes and synced directory entries alone.
//!
//! The simulator compares each reported sync with its disk (`runner/nodes/durability`), so no power loss is needed. The
//! run continues after a violation, to show whether a power loss then takes the records.
//!
//! `damaged_file` excuses nothing: it changes the files of a stopped node durably, so it leaves no byte unsynced.

use evidence::audit::Audit;
use evidence::{Entry, Excuse, OperatorStep, What};
use model::sorted::SortedMap;
use model::{Event, PartitionId, Time};

use crate::Clue;
use crate::trace::{Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct DurableIsSynced {
    first: Option<(String, Clue)>,
    /// When another fault first damaged each log.
    damaged: SortedMap<(NodeId, PartitionId), Time>,
    judged: u64,
}

impl DurableIsSynced {
    /// A journal entry cannot be replayed into a bad sector, so the log does not open. While a repair writes those
    /// bytes again, the broker counts nothing as durable. The log is checked again when it opens.
    fn is_excused(&self, node: NodeId, partition: PartitionId, world: &World) -> bool {
        let is_closed = world.replica(partition, node).is_some_and(|replica| !replica.is_open);
        self.damaged.contains_key(&(node, partition))
            && (world.excuses(Excuse::DamagedLog, node, partition)
                || is_closed && world.excuses(Excuse::DiskFault, node, partition))
    }
}

impl Invariant for DurableIsSynced {
    fn name(&self) -> &'static str {
        "what counts as durable is synced"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::Synced]
    }

    fn is_rolled_back_by_restore(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let What::Witnessed(Event::Synced { .. }) = entry.what {
            self.judged += 1;
        } else if let What::DiskHurt { file, .. } = &entry.what {
            if let Some(partition) = before.partition_of(file) {
                self.damaged.entry((node, partition)).or_insert(entry.time);
            }
        } else if let What::Operator(OperatorStep::DisksInspected { .. }) = entry.what {
            // `damaged_file` inspects the disks at once, as the damaged node.
            self.damaged.retain(|(of, _), at| (*of, *at) != (node, entry.time));
        } else if self.first.is_none()
            && let Some(&Audit::NotDurable { partition, ref reason }) = before.audit()
            && !self.is_excused(node, partition, before)
        {
            let (words, name, at) = (before.words(partition), before.name(node), entry.time.seconds());
            self.first = Some((format!("{words}: at {at:.3} s {name} {reason}"), Clue::Event(entry.index)));
        }
        Ok(())
    }

    fn at_end(&self, _: &World) -> Result<(), (String, Clue)> {
        self.first.clone().map_or(Ok(()), Err)
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
