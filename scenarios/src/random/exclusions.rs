//! Counts what the generator leaves out of a scenario. Each kind of exclusion is an [`Excuse`].

use std::cell::RefCell;
use std::collections::BTreeSet;

use evidence::Excuse;

use crate::scenario::Scenario;

thread_local! {
    /// Strategies return only a scenario, so this is how exclusions reach their caller.
    static USED: RefCell<BTreeSet<Excuse>> = const { RefCell::new(BTreeSet::new()) };
}

/// Calls `generate`, and also returns what was left out of the random scenarios that it drew.
pub fn with_exclusions<T>(generate: impl FnOnce() -> T) -> (T, BTreeSet<Excuse>) {
    USED.take();
    (generate(), USED.take())
}

/// Returns `applies`, and counts the exclusion if it does.
pub(super) fn excluded(excuse: Excuse, applies: bool) -> bool {
    USED.with_borrow_mut(|used| used.extend(applies.then_some(excuse)));
    applies
}

/// Drops all but the first `count` faults.
pub(super) fn keep_faults(scenario: &mut Scenario, count: usize) {
    excluded(Excuse::FewerFaults, count < scenario.faults.len());
    scenario.faults.truncate(count);
}
