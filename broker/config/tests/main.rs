//! The integration tests of `config`, in one binary.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod environment;
mod kafka_files;
mod properties;
mod secured;
mod support;
mod toml_files;
