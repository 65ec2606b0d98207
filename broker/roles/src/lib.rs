//! The broker's decision logic: state machines that take one input and push outputs.
//!
//! This crate uses no sockets, files, clocks, tasks, randomness or wire formats. A role never waits.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod added_settings;
pub mod controller;
pub mod footprint;
pub mod group;
pub mod limits;
pub mod quorum;
pub mod replica;
pub mod share;
pub mod transaction;

pub use added_settings::{AddedSettings, TieringSettings};
