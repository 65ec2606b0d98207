//! After recovery, a log's indexes match a scan of its batches.
//!
//! Violated if a newly opened log has an index or leader epoch entry that a scan does not produce, or a batch with a
//! bad checksum: a torn tail must be truncated before the log is used. Not checked if a fault has damaged the log on
//! this node.

use evidence::{Entry, Excuse, What};
use model::Event;

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct IndexesEqualAScan {
    judged: u64,
}

impl Invariant for IndexesEqualAScan {
    fn name(&self) -> &'static str {
        "indexes equal a scan"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            // A recovery counts as evidence even if no indexes were compared.
            What::Witnessed(Event::Recovered { .. }) => {
                self.judged += 1;
                Ok(())
            }
            What::Witnessed(Event::IndexesCompared { partition, are_equal }) => {
                self.judged += 1;
                if are_equal || before.excuses(Excuse::DamagedLog, node, partition) {
                    return Ok(());
                }
                Err(format!(
                    "{partition}: after {} opened its log, an index or the leader epochs differ from the batches, or \
                     a batch is torn",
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
