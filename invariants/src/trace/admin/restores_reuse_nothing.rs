//! A restored cluster reuses no leader epoch or producer id: clients that kept running still have the old ones.
//!
//! Violated if, after a backup was restored, (a) a broker leads a partition in an epoch that is not above all epochs
//! from before the restore: consumers detect the loss of records by comparing epochs (KIP-320); (b) the first batch of
//! a producer id and epoch in a partition differs from the one between backup and restore: two producers share the id,
//! and one's records pass for duplicates.

use evidence::audit::{Audit, EdgeKind, EdgeRequest};
use evidence::{Entry, OperatorStep, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, LeaderEpoch, PartitionId, ProducerId};

use crate::Clue;
use crate::trace::{Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct RestoresReuseNothing {
    current: Used,
    before_restore: Used,
    has_backup: bool,
    /// The producer ids of the edge probe, which sends a sequence number again with other records.
    probes: SortedSet<ProducerId>,
    judged: u64,
}

#[derive(Clone, Default)]
struct Used {
    highest_epochs: SortedMap<PartitionId, LeaderEpoch>,
    /// The checksum of the batch with sequence 0, by producer id and producer epoch.
    first_batches: SortedMap<(PartitionId, ProducerId, i16), u32>,
}

impl Invariant for RestoresReuseNothing {
    fn name(&self) -> &'static str {
        "a restored cluster reuses no leader epoch or producer id"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::ProducerAppended]
    }

    fn is_rolled_back_by_restore(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let Some(Audit::EdgeRequested(EdgeRequest { kind: EdgeKind::Produce(stamp), .. })) = before.audit() {
            self.probes.insert(stamp.producer);
        }
        match entry.what {
            What::Operator(OperatorStep::BackupTaken) => self.has_backup = true,
            What::Operator(OperatorStep::BackupRestored) => self.before_restore = self.current.clone(),
            What::Witnessed(Event::BecameLeader { partition, epoch, .. }) => {
                let highest = self.current.highest_epochs.entry(partition).or_insert(epoch);
                *highest = (*highest).max(epoch);
                let Some(&used) = self.before_restore.highest_epochs.get(&partition) else { return Ok(()) };
                self.judged += 1;
                if epoch <= used {
                    return Err(format!(
                        "{}: {} leads in epoch {epoch} after a restore, but clients have seen epoch {used} before it",
                        before.words(partition),
                        before.name(node)
                    ));
                }
            }
            What::Witnessed(Event::ProducerAppended {
                partition,
                producer,
                producer_epoch,
                first_sequence: 0,
                base,
                ..
            }) if self.has_backup && !self.probes.contains(&producer) => {
                let batch = before.replica(partition, node).and_then(|replica| replica.log.starting_at(base));
                let Some(batch) = batch else { return Ok(()) };
                let id = (partition, producer, producer_epoch);
                self.current.first_batches.insert(id, batch.crc);
                if self.before_restore.first_batches.get(&id).is_some_and(|crc| *crc != batch.crc) {
                    let name = before.words(partition);
                    return Err(format!("{name}: producer id {producer} was reused after a restore"));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn clue(&self) -> Option<Clue> {
        Some(Clue::Restore)
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
