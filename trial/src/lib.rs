//! The trial: the whole broker, run in a simulated world, judged by invariants.
//!
//! ```text
//!  Scenario, seed ─▶ run ─▶ Finished: digest, verdicts, what was reached, trace, history
//!                     │
//!     cluster.rs   the nodes and their configuration      workload/  clients, and what they are told
//!     faults.rs    what goes wrong, and when              scene.rs   who leads what, for faults that are aimed
//!     selection.rs whom a selector means                  reach.rs   what a run must have seen to prove anything
//!     records.rs   what became of the records              lesson.rs  what a lesson's runs must show
//!     quiet.rs     after the faults: who is left broken, and what the rest must come to
//!     operator/    procedures and mistakes of an operator
//!     serve/       the same cluster for real clients, whose traffic is recorded
//!     assert.rs    scenarios in `cargo test`              shrink.rs  a failing scenario made small
//! ```
//! Absent from here: what an invariant is, how a record travels, how a world is simulated. This room ties the others together.

mod assert;
mod cluster;
mod faults;
mod nodes;
mod results;
mod run;
pub mod serve;
mod shrink;
mod view;
mod workload;

pub use assert::{assert_random, assert_scenario, assert_scenario_seeds, assert_scenario_with};
pub use results::Finished;
pub use results::lesson::{is_green, shows_surprise};
pub use results::reason::Reason;
pub use results::records::Records;
pub use run::{Options, quoted, run};
pub use shrink::{Failure, Seen, ShrinkLimits, Small, shrink};
