//! The tests of `broker` that need an optimized build. CONTRIBUTING.md has the command.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests run real processes on real files")]

mod logins;
#[allow(dead_code, reason = "shared with the quick tests")]
#[path = "../support/mod.rs"]
mod support;
