//! The integration tests of `trial`, in one binary so that they are linked once and share the CPUs.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod campaign;
mod conform;
mod course;
mod coverage;
mod damage;
mod debugging;
mod dependencies;
mod determinism;
mod early_output;
mod excuses;
mod forks;
mod ledger;
mod links;
mod liveness;
mod misuse;
mod new;
mod one_screen;
mod own_code;
mod permissions;
mod planted;
mod random;
mod real;
mod releases;
mod saved_runs;
mod scenario_files;
mod serve;
mod sources;
mod throttle;
mod traffic;
mod triggers;
mod verdicts;
mod write_cost;

use allocator as _;
