//! Runs the whole broker in a deterministic simulation and checks invariants.
//!
//! [`run()`] takes a scenario and a seed, and returns [`Finished`]: verdicts, trace, history and digest.
//! [`run_extended`] does so for a [`scenarios::ExtendedScenario`], which holds the newer keys of scenario files too.
//! [`assert_scenario`] does the same from `cargo test`, [`shrink()`] reduces a failing scenario, and [`serve`] opens a
//! simulated cluster to external clients. [`with_cluster`] does that for one test, and judges its clients.
//! [`Simulation`] runs your own Rust code inside the simulation.
//! [`assert_application`] runs the user's own programs under faults, as `trial test` does. [`real`] runs a scenario on
//! real broker processes.
//!
//! This crate only re-exports from `runner`, `campaigns` and `gateway`. Its binary (feature `cli`) has the commands.

pub use audit;
pub use campaigns::{
    ApplicationResult, Context, Emitted, Explore, FailedRun, Failure, Observed, Seen, ShrinkLimits, Shrunk, Simulation,
    Small, assert_random, assert_scenario, assert_scenario_seeds, assert_scenario_with, client, machine, scenarios,
    shrink, shrink_extended,
};
pub use gateway::{application, assert_application, real, serve, with_cluster, with_recorded_cluster};
pub use runner::{
    Branch, BranchResults, Finished, Fork, Options, Placements, Reason, Records, SimulatedBroker, StepFault, is_green,
    quoted, reach_goals, run, run_branch, run_extended, run_extended_branch, shows_surprise,
};
