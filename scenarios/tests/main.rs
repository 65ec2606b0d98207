//! The integration tests of `scenarios`, in one binary so that they are linked once and share the CPUs.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod configuration;
mod docs;
mod files;
#[cfg(feature = "import")]
mod import;
mod language;
mod properties;
mod schema_check;
