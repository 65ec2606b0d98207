//! A coordinator responds only with committed state: no group learns of a decision that may be undone.
//!
//! Violated if a response depends on records above the true high watermark. As with acknowledgements, a leader deposed
//! by an unclean election is excused.

use evidence::{Entry, What};
use model::Event;

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct CoordinatorsTellWhatIsCommitted {
    judged: u64,
}

impl Invariant for CoordinatorsTellWhatIsCommitted {
    fn name(&self) -> &'static str {
        "a coordinator tells what is committed"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let What::Witnessed(Event::CoordinatorAnswered { partition, epoch, end }) = entry.what else { return Ok(()) };
        self.judged += 1;
        let high_watermark = before.high_watermark(partition);
        if end <= high_watermark || before.excuses_epoch(epoch, node, partition) {
            return Ok(());
        }
        Err(format!(
            "{partition}: the coordinator on {} sent a response that depends on records up to {end}, but the high \
             watermark is {high_watermark}",
            before.name(node)
        ))
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
