//! Runs the whole broker in a deterministic simulation and checks invariants.
//!
//! A [`Simulation`] runs a scenario, with your own Rust code if you add some. [`Finished`] has the verdicts, the trace,
//! the history and the digest.
//!
//! ```
//! use trial::{Bug, Simulation, scenarios::Spec};
//!
//! let text = r#"
//!     title = "Ten orders"
//!     teaches = "An acknowledgement has the record's offset."
//!     topics = [{ name = "orders" }]
//!     producers = [{ topic = "orders", rate = "10/s", for = "1s" }]
//! "#;
//! let simulation = Simulation::new(Spec::parse("orders.toml", text).unwrap());
//! assert!(simulation.run(1).is_ok());
//! assert!(simulation.plant(Bug::AckWrongOffset).run(1).is_err());
//! ```
//!
//! [`assert_scenario`] runs a file from `cargo test`, [`shrink_spec`] reduces a failing scenario, and [`serve`] opens a
//! simulated cluster to external clients. [`with_cluster`] does that for one test, and judges its clients.
//! [`assert_application`] runs the user's own programs under faults, as `trial test` does. [`real`] runs a scenario on
//! real broker processes.
//!
//! This crate only re-exports from `runner`, `campaigns` and `gateway`. Its binary (feature `cli`) has the commands.

mod released;

pub use audit;
pub use campaigns::{
    ApplicationResult, Bug, Context, Emitted, Explore, FailedRun, Failure, Marks, Observed, Offset, Seen, ShrinkLimits,
    Shrunk, Simulation, Time, Timestamp, assert_random, assert_scenario, assert_scenario_seeds, assert_scenario_with,
    client, evidence, lab, machine, results, scenarios, shrink_spec, sometimes,
};
pub use gateway::{application, assert_application, real, serve, with_cluster, with_recorded_cluster};
pub use released::*;
pub use runner::{
    Branch, BranchResults, Finished, Fork, Options, Placements, Reason, Records, SimulatedBroker, StepFault, is_green,
    quoted, reach_goals, shows_surprise,
};
