//! A crate with its own scenario: a warehouse whose orders go through the log, and one invariant of its own.
//!
//! `tests/warehouse.rs` shows the three ways to put it on trial from `cargo test`: a scenario file, a promise of one's
//! own over the history, and random scenarios. The environment says how much:
//!
//! ```sh
//! cargo test -p own-tale                       # a seed or a few each
//! TRIAL_SEEDS=200 cargo test -p own-tale       # so many seeds
//! TRIAL_BUDGET=10min cargo test -p own-tale    # as many as fit into ten minutes, for each test
//! TRIAL_SEED=17 cargo test -p own-tale         # the one that a failure named
//! ```

use std::collections::{BTreeMap, BTreeSet};

use evidence::{Action, History, MicroOperation, Outcome, Value};

/// Orders that were confirmed and that nobody picked up: acknowledged sends that no poll brought.
///
/// Orders below a log start offset that a client has seen have expired, and do not count.
pub fn forgotten(history: &History) -> BTreeSet<Value> {
    let answered = || history.operations.iter().filter(|line| line.outcome == Outcome::Ok);
    let mut log_starts = BTreeMap::new();
    for line in answered() {
        if let Action::End(ranges) = &line.action {
            for (key, &(start, _)) in ranges {
                let highest = log_starts.entry(key).or_insert(start);
                *highest = start.max(*highest);
            }
        }
    }
    let mut forgotten = BTreeSet::new();
    for line in answered().filter(|line| matches!(line.action, Action::Send(_))) {
        for sent in line.action.micro_operations() {
            if let MicroOperation::Send { key, value, offset } = sent
                && offset.zip(log_starts.get(key)).is_none_or(|(offset, &start)| start <= offset)
            {
                forgotten.insert(value.clone());
            }
        }
    }
    for line in answered().filter(|line| matches!(line.action, Action::Poll(_))) {
        for polled in line.action.micro_operations() {
            if let MicroOperation::Polled(records) = polled {
                for (_, value) in records.values().flatten() {
                    forgotten.remove(value);
                }
            }
        }
    }
    forgotten
}
