//! Invariants over the history. They use only clients' requests and responses, so they can check any cluster.
//!
//! ```text
//!   Table ─▶ Logs: records by offset ─▶ values    who sent it, and was it refused
//!                                    ─▶ sessions  each client from its first line to its last
//!                                    ─▶ loss      what was acknowledged and never read
//!                                    ─▶ results   what pipelines made of each input
//!                                    ─▶ real_time, deletions, commits, owners, cycles
//!                                    ─▶ impact    how much clients suffered, allowed or not
//! ```
//! Definitions and names are those of Jepsen's Kafka workload where it has one: docs/histories.md lists them all. The
//! [ledger](crate::ledger) decides whether an anomaly breaks an invariant or is allowed.

mod anomaly;
pub(crate) mod available_after_healing;
pub(crate) mod case;
mod clues;
mod commits;
pub(crate) mod consumers_keep_up;
mod cycles;
mod deletions;
pub(crate) mod groups_settle;
mod impact;
mod logs;
mod loss;
pub(crate) mod members_go_on;
mod owners;
mod real_time;
mod results;
mod sessions;
mod values;

use evidence::Table;

pub(crate) use anomaly::{Anomaly, Terms};
pub use anomaly::{Gravity, NEEDS_MORE_THAN_SENDS_AND_POLLS, RECORDS_SURVIVE};
pub(crate) use available_after_healing::Calm;
pub(crate) use case::Case;
pub use case::{Finding, Report};
pub use groups_settle::NAME as GROUPS_SETTLE;
pub use impact::{Impact, impact};
pub(crate) use results::input_of;

/// Judges a history by itself, by what it claims.
pub fn check(table: &Table) -> Report {
    judge(Case::new(table, &|_, _| None)).into_report()
}

pub(crate) fn judge(mut case: Case<'_>) -> Case<'_> {
    values::judge(&mut case);
    let session_results = sessions::judge(&mut case);
    loss::judge(&mut case, &session_results.rests);
    results::judge(&mut case, &session_results.rests);
    real_time::judge(&mut case, &session_results);
    cycles::judge(&mut case);
    commits::judge(&mut case);
    deletions::judge(&mut case);
    owners::judge(&mut case);
    case
}
