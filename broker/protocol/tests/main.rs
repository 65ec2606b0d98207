//! The integration tests of `protocol`, in one binary so that they are linked once and share the CPUs.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod docs;
mod records;
mod requests;
mod responses;
mod samples;
