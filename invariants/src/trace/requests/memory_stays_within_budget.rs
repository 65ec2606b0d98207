//! Accounted memory stays within its budget (`memory.budget.bytes`), however many clients there are and however slow they are.
//!
//! Violated if the highest use that a node reports is above its budget. The one oversized request that a node serves
//! beside its budget is not part of that figure.

use evidence::{Entry, What};
use model::Event;

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct MemoryStaysWithinBudget {
    judged: u64,
}

impl Invariant for MemoryStaysWithinBudget {
    fn name(&self) -> &'static str {
        "accounted memory stays within its budget"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let What::Witnessed(Event::MemoryUsed { peak, budget, .. }) = entry.what else { return Ok(()) };
        self.judged += 1;
        if budget < peak {
            return Err(format!("{} used {peak} bytes of memory, but its budget is {budget}", before.name(node)));
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
