//! Simulations from `cargo test`: assertions, your own code, fuzzing, shrinking, exploring and explaining.
//!
//! `trial` re-exports all of this, and adds the gateway for real processes. A crate that needs no gateway builds faster
//! with `trial = { package = "campaigns", … }`. The hidden modules serve the `trial` binary, and are no API.

mod assert;
#[doc(hidden)]
pub mod exit;
#[doc(hidden)]
pub mod explore;
#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod fuzz;
mod guided_search;
#[doc(hidden)]
pub mod hunt;
#[doc(hidden)]
pub mod points;
mod released;
#[doc(hidden)]
pub mod replay;
#[doc(hidden)]
pub mod saved;
#[doc(hidden)]
pub mod shard;
mod shrink;
mod simulation;
#[doc(hidden)]
pub mod twice;
#[doc(hidden)]
pub mod why;
#[doc(hidden)]
pub mod workers;

pub use assert::{assert_random, assert_scenario, assert_scenario_seeds, assert_scenario_with};
pub use model::Bug;
pub use released::*;
pub use runner::workload::application::{ApplicationResult, Context, Emitted, Observed};
pub use runner::{Finished, StepFault};
pub use shrink::{Failure, Seen, ShrinkLimits, Shrunk, shrink_spec};
pub use simulation::{Explore, FailedRun, Simulation};
pub use {client, scenarios};

/// The types and traits behind a [`Context`].
pub mod machine {
    pub use host::{Disk, File, Host};
    pub use runner::workload::application::{TcpListener, TcpStream};
    pub use sim::{SimDisk, SimFile, SimHost};
}
