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
mod bounds;
mod changes;
mod clients;
mod cluster;
mod faults;
mod happened;
mod lesson;
mod operator;
mod orders;
mod phases;
mod quiet;
mod reach;
mod reason;
mod records;
mod run;
mod scene;
mod selection;
pub mod serve;
mod shrink;
mod stage;
mod stock;
mod workload;

pub use assert::{assert_random, assert_scenario, assert_scenario_seeds, assert_scenario_with};
pub use lesson::{is_green, shows_surprise};
pub use reason::Reason;
pub use records::Records;
pub use run::{Finished, Options, quoted, run};
pub use shrink::{Failure, Seen, ShrinkLimits, Small, shrink};
