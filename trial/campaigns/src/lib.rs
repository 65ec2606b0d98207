//! Simulations from `cargo test`: assertions, your own code, fuzzing, shrinking, exploring and explaining.
//!
//! `trial` re-exports all of this, and adds the gateway for real processes. A crate that needs no gateway builds faster
//! with `trial = { package = "campaigns", … }`. The hidden modules serve the `trial` binary, and are no API.
//!
//! Start with [`Simulation`]. Your code gets a [`Context`], talks to the brokers with [`client`], and may use tokio's
//! tasks and timers. [`assert_scenario`] runs a scenario file without code of your own. Build with
//! `--cfg madsim --cfg tokio_unstable`, as the test crate of `trial new --simulation` does. Keep these flags out of
//! your production build.

#![warn(missing_docs)]

mod assert;
#[doc(hidden)]
pub mod exit;
#[doc(hidden)]
pub mod explore;
#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod fuzz;
#[doc(hidden)]
pub mod hunt;
pub mod lab;
#[doc(hidden)]
pub mod play;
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
pub mod sweep;
#[doc(hidden)]
pub mod twice;
#[doc(hidden)]
pub mod why;
#[doc(hidden)]
pub mod workers;

pub use assert::{assert_random, assert_scenario, assert_scenario_seeds, assert_scenario_with};
pub use client::sometimes;
pub use model::{Bug, Offset, Time, Timestamp};
pub use released::*;
pub use runner::workload::application::{ApplicationResult, Context, Emitted, Observed};
pub use runner::{Finished, Reason, StepFault};
pub use shrink::{Failure, Seen, ShrinkLimits, Shrunk, shrink_spec};
pub use simulation::{Explore, FailedRun, Marks, Simulation};
pub use {client, evidence, scenarios};

/// The types and traits behind a [`Context`].
pub mod machine {
    pub use client::machine::*;
    pub use host::{Disk, File, Host};
    pub use runner::workload::application::{TcpListener, TcpStream};
    pub use sim::{SimConnection, SimDisk, SimFile, SimHost, SimListener, SimReader, SimWriter};
}

/// The parts of a [`Finished`] run. Its trace and history are in [`evidence`].
pub mod results {
    pub use invariants::{Clue, Clues, Outcome, StateChange, Verdict, Violation};
    pub use reports::{CoordinatorStates, Run, Stats};
    pub use runner::{BranchResults, Fork, Placements, Records};
    pub use sim::digest::{Difference, Kind, Record};
    pub use sim::{NodeIndex, Randomness, Recording, Tally};
}
