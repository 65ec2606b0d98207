//! Many runs of a scenario: assertions for `cargo test`, and shrinking.

mod assert;
mod shrink;

pub use assert::{assert_random, assert_scenario, assert_scenario_seeds, assert_scenario_with};
pub use shrink::{Failure, Seen, ShrinkLimits, Shrunk, Small, shrink, shrink_extended};
