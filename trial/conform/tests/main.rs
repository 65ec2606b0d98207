//! The tests of `conform` that need no broker. `trial/tests/exhaustive/conform.rs` runs the recorded programs.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod comparing;
mod intended;
mod programs;

use conform::{Case, read_cases};

/// A program from the lines of its requests.
fn case(lines: &[&str]) -> Case {
    read_cases(&format!("{{\"program\":\"test\",\"format\":1}}\n{}", lines.join("\n"))).unwrap().remove(0)
}
