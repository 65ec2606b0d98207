//! The invariants that a cluster must keep, one per file, as pure checks of a history or a trace.
//!
//! ```text
//!   trace ── Entry ──▶ Watch::observe ──▶ Violation at the first bad event
//!   history ─────────▶ Watch::finish ───▶ a Verdict for each invariant
//!   both ──────────── compare ─▶ what one side saw and the other missed
//!   history alone ───▶ check ───────────▶ Report: findings with their names, and verdicts
//!   a Clue ──────────▶ trace_back ──────▶ the events that led to a failure
//! ```
//! Invariants use only the types of `model` and `evidence`, never the broker's implementation.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod both_sides;
mod cause;
mod history;
mod ledger;
mod released;
mod trace;
mod verdict;
mod watch;

pub use both_sides::{Comparison, compare};
pub use cause::{Clue, Clues, Link, StateChange, trace_back};
pub use history::{Finding, Gravity, Impact, NEEDS_MORE_THAN_SENDS_AND_POLLS, Report, check, impact};
pub use trace::needs_broker_trace;
pub use verdict::{Outcome, Verdict, Violation};
pub use watch::{Expectations, Watch};

/// For the project's other crates. Not covered by `docs/compatibility.md`.
#[doc(hidden)]
pub mod internal {
    pub use crate::history::available_after_healing::{PAUSE, Waits, waits};
    pub use crate::history::case::DETAIL_MAX;
    pub use crate::history::{GROUPS_SETTLE, RECORDS_SURVIVE};
    pub use crate::ledger::{
        Failure, Figures, Loss, Reading, Service, Skip, Stall, Step, Unread, Wait, Writing, deleted_topic, story,
        totals,
    };
    pub use crate::trace::Timeouts;
}
