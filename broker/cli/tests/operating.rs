//! The procedures of docs/operating.md, and the mistakes that they guard against, on real processes and real files.
#![allow(clippy::disallowed_methods, reason = "these tests run real processes on real files")]
#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test may fail anywhere")]
#![allow(dead_code, reason = "each test binary uses its part of the support")]

#[path = "operating/directories.rs"]
mod directories;
#[path = "operating/nodes.rs"]
mod nodes;
#[path = "operating/quorum.rs"]
mod quorum;
mod support;
