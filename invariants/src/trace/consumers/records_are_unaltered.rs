//! Keys, headers and timestamps are read as they were written, also after compaction and recompression.
//!
//! A history has only values, so simulated consumers compare the rest with what was sent, and report the result.

use evidence::{Entry, What};
use model::Event;

use crate::trace::{Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct RecordsAreUnaltered {
    judged: u64,
}

impl Invariant for RecordsAreUnaltered {
    fn name(&self) -> &'static str {
        "keys, headers and timestamps are read as written"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::RecordsCompared]
    }

    fn needs_brokers(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let What::Witnessed(Event::RecordsCompared { difference, .. }) = &entry.what else { return Ok(()) };
        self.judged += 1;
        difference.as_ref().map_or(Ok(()), |difference| Err(format!("{} reads {difference}", before.name(node))))
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
