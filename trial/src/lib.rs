//! Runs the whole broker in a deterministic simulation and checks invariants.
//!
//! [`run()`] takes a scenario and a seed, and returns [`Finished`]: verdicts, trace, history and digest.
//! [`run_extended`] does so for a [`scenarios::ExtendedScenario`], which holds the newer keys of scenario files too.
//! [`assert_scenario`] does the same from `cargo test`, [`shrink()`] reduces a failing scenario, and [`serve`] opens a
//! simulated cluster to external clients. [`with_cluster`] does that for one test, and judges its clients.
//! [`assert_application`] runs the user's own programs under faults, as `trial test` does.
//!
//! ```text
//! application             `trial test`: the user's processes against a served cluster
//! assert, shrink, serve   the entry points above
//! subject                 one node, for the comparison with Apache Kafka
//! run                     one run: setup, drive, recover, judge
//! results                 what is computed from a finished run
//! faults                  node, network, disk and clock faults, and the operator
//! old                     the past of a cluster that starts old
//! workload                producers, consumers, pipelines and administrators
//! nodes                   the simulated machines, and what can be done to them
//! fork                    changes in the middle of a run
//! view                    leaders and in-sync sets, according to the trace
//! cluster                 the configuration of each server
//! files                   reading and writing the user's files
//! ```
//! A module imports only from those below it; `tests/dependencies.rs` checks that. The `trial` binary (`main.rs` and
//! `commands/`, feature `cli`) uses this library by its public names.

pub mod application;
mod assert;
mod cluster;
mod faults;
#[doc(hidden)]
pub mod files;
mod fork;
mod nodes;
mod old;
mod results;
mod run;
pub mod serve;
mod shrink;
mod subject;
mod view;
mod workload;

pub use application::assert_application;
pub use assert::{assert_random, assert_scenario, assert_scenario_seeds, assert_scenario_with};
pub use audit;
pub use fork::{Branch, Fork, StepFault};
#[doc(hidden)]
pub use nodes::start_server;
pub use results::Finished;
pub use results::branch::{BranchResults, Placements};
pub use results::lesson::{is_green, shows_surprise};
pub use results::reason::Reason;
pub use results::records::Records;
pub use run::goals::reach_goals;
pub use run::{Options, quoted, run, run_branch, run_extended, run_extended_branch};
pub use serve::{with_cluster, with_recorded_cluster};
pub use shrink::{Failure, Seen, ShrinkLimits, Shrunk, Small, shrink, shrink_extended};
pub use subject::SimulatedBroker;

model::links_all_points!();
