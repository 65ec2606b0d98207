//! The quick integration tests of `trial`, in one binary so that they are linked once and share the CPUs.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod dependencies;
mod driver;
mod features;
mod forks;
mod links;
mod new;
mod response_fields;
mod sources;
mod traffic;
mod triggers;

use allocator as _;
