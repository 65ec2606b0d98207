//! An allowed unclean election excuses only the offsets that it has replaced.

use evidence::{Action, History, Key, MicroOperation, Operation, Process, Value};
use invariants::Outcome;

use crate::trace_builder::{P, TraceBuilder, outcome};

/// Offsets 0..4 are committed, and a leader that has only 0..2 takes over. The record acknowledged at `lost` is never read.
fn verdict_on_losing(lost: i64) -> Outcome {
    let old = TraceBuilder::unclean().state(1, 0, 1, 1, &[1]).leads(1, 1, 0).appends(1, 1, 0, 10).appends(2, 1, 0, 10);
    let mut trace = old.appends(1, 1, 2, 11).commits(1, 1, 4).state(2, 1, 2, 2, &[2]).leads(2, 2, 2);
    trace.watch.name_topic("orders", P.topic);

    let key = || Key::new("orders", P.index);
    let send =
        |value, offset| Action::Send(vec![MicroOperation::Send { key: key(), value: Value::Integer(value), offset }]);
    let read = (0..6).filter(|offset| *offset != lost).map(|offset| (offset, Value::Integer(offset))).collect();
    let poll =
        [MicroOperation::Poll, MicroOperation::Polled([(key(), read)].into())].map(|one| Action::Poll(vec![one]));
    let actions = (0..6).flat_map(|offset| [send(offset, None), send(offset, Some(offset))]).chain(poll);
    let mut history = History::new(trace.watch.claims());
    history.operations.extend((0..).zip(actions).map(|(index, action)| Operation {
        index,
        time: None,
        process: Process::Number(0),
        outcome: if index % 2 == 0 { evidence::Outcome::Invoke } else { evidence::Outcome::Ok },
        action,
        error: None,
        rebalance_log: None,
    }));
    outcome(&trace.watch.finish(&history).unwrap(), "acknowledged records survive")
}

#[test]
fn a_loss_before_or_after_the_replaced_offsets_is_a_violation() {
    use Outcome::{Allowed, Broken};
    assert_eq!([1, 2, 3, 4].map(verdict_on_losing), [Broken, Allowed, Allowed, Broken]);
}
