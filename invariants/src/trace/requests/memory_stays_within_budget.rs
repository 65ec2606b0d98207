//! Accounted memory stays within its budget (`memory.budget.bytes`), however many or slow the clients are.
//!
//! Violated if the highest use that a node reports is above its budget. The one oversized request that a node serves
//! beside its budget is not part of that figure. A replica cannot refuse the producer state of its log, nor take memory
//! back from requests, so a new peak may exceed the budget by what that state has just grown.

use std::time::Duration;

use evidence::{Entry, Excuse, What};
use model::sorted::SortedMap;
use model::{Event, Time};

use crate::trace::{Invariant, NodeId, World};

/// Until the report after the one that follows a measurement of the state.
const GROWTH_COUNTS_FOR: Duration = Duration::from_millis(750);

#[derive(Clone, Default)]
pub(crate) struct MemoryStaysWithinBudget {
    processes: SortedMap<NodeId, Process>,
    judged: u64,
}

#[derive(Clone, Default)]
struct Process {
    state_bytes: u64,
    /// When the state last grew, and by how much.
    growth: Option<(Time, u64)>,
    /// Each report repeats the highest use so far.
    judged_peak: u64,
}

impl Invariant for MemoryStaysWithinBudget {
    fn name(&self) -> &'static str {
        "accounted memory stays within its budget"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::NodeStarted => _ = self.processes.remove(&node),
            What::Witnessed(Event::StateMeasured { bytes }) => {
                let process = self.processes.entry(node).or_default();
                let earlier = std::mem::replace(&mut process.state_bytes, bytes);
                if earlier < bytes {
                    process.growth = Some((entry.time, bytes - earlier));
                }
            }
            What::Witnessed(Event::MemoryUsed { peak, budget, .. }) => {
                self.judged += 1;
                let process = self.processes.entry(node).or_default();
                let growth = process.growth.filter(|(at, _)| entry.time.since(*at) <= GROWTH_COUNTS_FOR);
                // At most half of the budget is charged for state.
                let allowed = budget + growth.map_or(0, |(_, bytes)| bytes.min(budget / 2));
                if allowed.max(process.judged_peak) < peak {
                    return Err(format!(
                        "{} used {peak} bytes of memory, but its budget is {budget}",
                        before.name(node)
                    ));
                }
                if budget.max(process.judged_peak) < peak {
                    before.excuses_since(Excuse::ProducerState, Some(node), None, growth.map(|(at, _)| at));
                }
                process.judged_peak = peak;
            }
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
