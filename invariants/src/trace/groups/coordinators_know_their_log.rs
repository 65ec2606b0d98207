//! A coordinator's state equals the state rebuilt from its log.
//!
//! Violated if a coordinator with no writes in flight differs from a full replay of its log, which is what its
//! successor will load. Excused if a fault has damaged more than the indexes of the log on this node.

use evidence::{Entry, What};
use model::Event;

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct CoordinatorsKnowTheirLog {
    /// What the comparison that is about to be reported has found.
    difference: Option<String>,
    judged: u64,
}

impl Invariant for CoordinatorsKnowTheirLog {
    fn name(&self) -> &'static str {
        "a coordinator's state equals its rebuild"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let What::Witnessed(Event::StateDiffers { difference, .. }) = &entry.what {
            self.difference = Some(format!(" ({difference})"));
        }
        let What::Witnessed(Event::DecisionsCompared { partition, are_equal }) = entry.what else { return Ok(()) };
        let difference = self.difference.take().unwrap_or_default();
        self.judged += 1;
        if are_equal || before.excuses_records(node, partition) {
            return Ok(());
        }
        Err(format!(
            "{partition}: the state of the coordinator on {} differs from its log{difference}",
            before.name(node)
        ))
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
