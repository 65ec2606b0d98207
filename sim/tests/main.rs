//! The integration tests of `sim`, in one binary so that they are linked once and share the CPUs.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod common;
mod conformance;
mod determinism;
mod disk;
mod endings;
mod network;
mod nodes;
mod severed;
mod tasks;
