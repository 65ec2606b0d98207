//! Runs one scenario with one seed, and judges it.
//!
//! ```text
//! subject    one node, for the comparison with Apache Kafka
//! run        one run: setup, drive, recover, judge
//! results    what is computed from a finished run
//! faults     node, network, disk and clock faults, and the operator
//! old        the past of a cluster that starts old
//! workload   clients and administrators
//! aimed      faults that are aimed at an application and its requests
//! nodes      the simulated machines, and what can be done to them
//! real       servers that are real processes
//! fork       changes in the middle of a run
//! view       leaders and in-sync sets, according to the trace
//! cluster    the configuration of each server
//! files      reading and writing the user's files
//! ```
//! A module imports only from those below it; `trial/tests/dependencies.rs` checks that.
//!
//! This crate is internal. `trial` re-exports the part of it that is offered to users.

pub mod aimed;
pub mod cluster;
pub mod driver;
pub mod faults;
pub mod files;
mod fork;
pub mod nodes;
mod old;
pub mod real;
mod released;
mod results;
mod size;
mod subject;
pub mod view;
pub mod workload;

pub use driver::goals::reach_goals;
pub use driver::{Options, Runner, quoted};
pub use fork::{Branch, Fork, StepFault};
pub use released::root::*;
pub use results::Finished;
pub use results::branch::{BranchResults, Placements};
pub use results::lesson::{is_green, shows, shows_surprise, violated};
pub use results::reason::Reason;
pub use results::records::Records;
pub use subject::SimulatedBroker;

model::links_all_points!();
