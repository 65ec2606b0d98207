//! Faults of clocks, done and undone.

use scenarios::{Clock, ClockFault};
use sim::Stream;

use super::{FaultContext, Injected};
use crate::nodes::Nodes;

pub(super) enum Undo {
    Reset(Vec<usize>),
}

pub(super) fn begin(fault: &ClockFault, mut context: FaultContext<'_>) -> Injected {
    match fault {
        ClockFault::Wrong(Clock { of, offset, drift }) => {
            let members = context.choose_simulated(of);
            for &member in &members {
                if let Some(offset) = offset {
                    let offset = between(offset.from, offset.to, context.stream);
                    context.nodes.node(member).set_clock_offset(offset / 1_000_000);
                }
                if let Some(drift) = drift {
                    let drift = between(drift.from, drift.to, context.stream);
                    context.nodes.node(member).set_clock_drift(drift);
                }
            }
            Injected { targets: context.names(&members), undo: super::Undo::Clock(Undo::Reset(members)) }
        }
    }
}

/// A number between two bounds, both included.
fn between(from: i64, to: i64, stream: &mut Stream) -> i64 {
    from.saturating_add_unsigned(stream.between(0..to.abs_diff(from) + 1))
}

impl Undo {
    pub(super) fn undo(self, nodes: &Nodes) {
        match self {
            Undo::Reset(members) => members.iter().for_each(|&member| nodes.reset_clock(member)),
        }
    }
}
