//! Judges an application by the requests and responses of its Kafka clients.
//!
//! ```text
//!   frames ──▶ Tap ──▶ Traffic ──┬──▶ history    for the invariants about the cluster
//!               │                ├──▶ progress   whether the application has finished its work
//!               ▼                └──▶ Audit      findings about the application, with the Logs that the cluster has in the end
//!   Trigger, refuse: faults that are tied to requests
//! ```
//! Nothing here does I/O or reads a clock, so a replay gives the same findings.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod expectation;
mod findings;
mod history;
mod logs;
mod names;
mod progress;
mod refusal;
pub mod report;
mod shares;
mod tap;
mod traffic;
mod trigger;

pub use expectation::{Expectation, Guarantee, Matching};
pub use findings::{Audit, Finding, Kind};
pub use history::history;
pub use logs::{Log, Logs};
pub use names::{error_by_name, error_name};
pub use progress::{is_drained, is_idle, last_progress};
pub use refusal::{REFUSABLE, refuse};
pub use tap::{Observed, Origin, Tap};
pub use traffic::{InjectedFault, Partition, Traffic};
pub use trigger::Trigger;
