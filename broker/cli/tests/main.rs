//! The quick integration tests of `broker`, in one binary so that they are linked once and share the CPUs.
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests run real processes on real files")]

mod admin_requests;
mod bench;
mod cluster;
mod configuration;
mod deploy;
mod dynamic_settings;
mod features;
mod journal;
mod kafka_keys;
mod listeners;
mod log_dir_moves;
mod log_dump;
mod lost_directory;
mod metrics;
mod not_ready;
mod operating;
mod quotas;
mod records;
mod replay;
mod requests;
mod revocation;
mod security;
mod share_groups;
mod single;
mod start_and_stop;
mod support;
mod transaction_requests;
mod transactions;
mod unsimulated;
mod voters;
