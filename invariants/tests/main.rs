//! The integration tests of `invariants`, in one binary so that they are linked once and share the CPUs.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod audits;
mod catalogue;
mod cluster;
mod compacted_transactions;
mod convergence;
mod deadlines;
mod fatal_errors;
mod ground_truth;
mod model;
mod obvious;
mod reference;
mod responses;
mod slow;
mod slow_cluster;
mod slow_trace;
mod trace;
mod trace_builder;
mod trace_log_contents;
mod twins;
mod unclean_elections;
mod watch;
