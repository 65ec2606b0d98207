//! Decisions: what a broker does about what it hears. Machines that take one input and push outputs.
//!
//! Absent from here: sockets, files, clocks, tasks, randomness, wire formats. A role never waits.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

pub mod controller;
pub mod footprint;
pub mod group;
pub mod limits;
pub mod quorum;
pub mod replica;
pub mod share;
pub mod transaction;
