//! Tests an unchanged Kafka service, or a scenario file, from `cargo test`.
//!
//! This crate only drives the `trial` binary, so it compiles in seconds and needs no compiler flag. Depend on it as
//! `trial = { package = "driver", … }`.
//!
//! ```no_run
//! # use driver as trial;
//! # let billing = "billing";
//! // let billing = trial::bin!("billing");
//! trial::Test::new(billing).feed("orders: 20/s").expect("orders -> invoices: at-least-once").seeds(1..=3).run();
//! trial::Scenario::new("scenarios/first.toml").seeds(1..=5).run();
//! ```
//!
//! Environment variables override what a test asks for:
//!
//! | variable | effect |
//! |---|---|
//! | `TRIAL_SEED=17` | run only this seed |
//! | `TRIAL_SEEDS=200` | run this many seeds |
//! | `TRIAL_BUDGET=10min` | run as many seeds as fit into this time, and at least one |
//! | `TRIAL_SHRINK=1min` | shrink a failure for this long; `0s` turns shrinking off |
//! | `TRIAL_RUNS=runs` | write results below this folder, instead of `target/trial` |
//! | `TRIAL_BINARY=path/to/trial` | use this binary |
//!
//! Without `TRIAL_BINARY`, the crate looks for `trial` in the `PATH`. If there is none, it builds one from its own
//! source into the user's cache folder, once for each version.
#![warn(missing_docs)]
#![allow(clippy::disallowed_methods, reason = "this crate runs real processes, outside of any simulation")]

mod application;
mod binary;
mod folder;
mod install;
mod outcome;
mod overrides;
mod process;
mod scenario;
mod service;
mod syntax;

use std::path::PathBuf;

pub use self::application::{Faults, Test};
pub use self::outcome::{Failure, Passed};
pub use self::scenario::{Scenario, assert_scenario, assert_scenario_seeds};
pub use self::service::Service;

/// The path of one of the package's binaries, such as `trial::bin!("billing")`.
///
/// Cargo builds the binaries for the tests in the folder `tests`, so this does not compile in a unit test, or with a
/// wrong name.
#[macro_export]
macro_rules! bin {
    ($name:expr) => {
        $crate::internal::package_binary($name, env!(concat!("CARGO_BIN_EXE_", $name)))
    };
}

#[doc(hidden)]
pub mod internal {
    use super::PathBuf;

    /// The variables of the test runner come first, because nextest may run an archived build on another machine.
    pub fn package_binary(name: &str, compiled: &str) -> PathBuf {
        let variables = [
            format!("NEXTEST_BIN_EXE_{}", name.replace('-', "_")),
            format!("NEXTEST_BIN_EXE_{name}"),
            format!("CARGO_BIN_EXE_{name}"),
        ];
        // `a-b` and `a_b` share the first variable.
        let is_meant = |path: &PathBuf| path.file_name() == std::path::Path::new(compiled).file_name();
        variables.iter().filter_map(std::env::var_os).map(PathBuf::from).find(is_meant).unwrap_or(compiled.into())
    }
}
