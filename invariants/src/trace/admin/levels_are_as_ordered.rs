//! The metadata has the requested version (KIP-584).
//!
//! Violated if an update is confirmed, but the version was neither in force before nor applied by any node since the
//! request.

use evidence::{Entry, Order, What};
use model::{Event, MetadataVersion, Time};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct LevelsAreAsOrdered {
    /// Each version that a node applied, in order.
    applied: Vec<(Time, MetadataVersion)>,
    judged: u64,
}

impl Invariant for LevelsAreAsOrdered {
    fn name(&self) -> &'static str {
        "the metadata have the version that was ordered"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, _: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::LevelFinalized { level }) => self.applied.push((entry.time, *level)),
            What::OrderDone { id } => {
                let Some(given) = before.orders.get(*id) else { return Ok(()) };
                let Order::Level { level } = given.order else { return Ok(()) };
                self.judged += 1;
                let since = self.applied.partition_point(|(at, _)| *at < given.asked);
                let last = self.applied[..since].last().map(|(_, level)| *level);
                if last != Some(level) && !self.applied[since..].iter().any(|(_, applied)| *applied == level) {
                    return Err(format!(
                        "the update to metadata version {level} was reported as done, but no node has applied it"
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
