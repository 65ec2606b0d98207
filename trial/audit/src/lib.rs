//! Judges an application by the requests and responses of its Kafka clients.
//!
//! ```text
//!   frames ──▶ Tap ──▶ Traffic ──┬──▶ history    for the invariants about the cluster
//!               │                ├──▶ progress   whether the application has recovered, or finished its work
//!               ▼                └──▶ Audit      findings, by the user's Checks and the cluster's final Logs
//!   Trigger, refuse: faults that are tied to requests
//! ```
//! Nothing here does I/O or reads a clock, so a replay gives the same findings.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

/// The conversions for `#[serde(try_from = "String", into = "String")]`.
macro_rules! stored_as_text {
    ($($type:ty),*) => {$(
        impl TryFrom<String> for $type {
            type Error = String;

            fn try_from(text: String) -> Result<$type, String> {
                text.parse()
            }
        }

        impl From<$type> for String {
            fn from(value: $type) -> String {
                value.to_string()
            }
        }
    )*};
}

mod acceptance;
mod causes;
mod checks;
mod comparison;
mod cycle;
mod decoding;
mod exact_json;
mod expectation;
mod external;
mod findings;
mod history;
pub mod json_lines;
mod labels;
mod logs;
mod names;
mod new_topics;
mod positions;
mod progress;
mod refusal;
mod released;
pub mod report;
mod shares;
mod state_topics;
mod tap;
mod traffic;
mod trail;
mod trigger;

pub use acceptance::Acceptance;
pub use checks::Checks;
pub use comparison::Comparison;
pub use cycle::{Cycle, Step};
pub use decoding::{Framing, Part, Schemas};
pub use expectation::{Expectation, Guarantee, Matching, Pipeline, topic_name};
pub use external::{CallOutcome, Calls, DependencyUsage, External, Medium};
pub use findings::{Accepted, Audit, Finding, Kind};
pub use history::history;
pub use logs::{Log, Logs};
pub use names::{error_by_name, error_name};
pub use progress::{
    Mark, Usage, has_duplicate, is_complete, is_drained, is_idle, is_quiet, last_progress, timeouts_end,
};
pub use protocol::wire::Key;
pub use refusal::{REFUSABLE, batch_identities, refuse};
pub use released::*;
pub use tap::{Observed, Origin, Tap};
pub use traffic::{InjectedFault, Partition, Traffic};
pub use trigger::Trigger;

/// What only the runner needs.
#[doc(hidden)]
pub mod internal {
    pub use crate::history::{Alias, FINAL_READ, history_with_aliases};
}
