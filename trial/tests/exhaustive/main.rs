//! The tests of `trial` that need an optimized build. CONTRIBUTING.md has the command.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod campaign;
mod combined_faults;
mod conclusions;
mod conform;
mod course;
mod coverage;
mod damage;
mod debugging;
mod determinism;
mod early_output;
mod excuses;
mod file_sequences;
mod found;
mod judging;
mod lab;
mod labs_in_rust;
mod ledger;
mod liveness;
mod misuse;
mod new;
mod one_screen;
mod outages;
mod own_aimed;
mod own_cluster;
mod own_code;
mod own_faults;
mod own_requests;
mod own_stop;
mod own_tokio;
mod permissions;
mod planted;
mod quoted_output;
mod random;
mod real;
#[path = "../releases/mod.rs"]
mod releases;
mod saved_runs;
mod scenario_files;
mod serve;
#[path = "../sources/mod.rs"]
mod sources;
mod summaries;
mod throttle;
mod verdicts;
mod weak_clusters;
mod write_cost;

use allocator as _;
