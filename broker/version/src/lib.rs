//! The version and the commit of this build. Only the binaries depend on it, so a commit rebuilds little.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

/// The whole hash, or empty if it is unknown.
pub const COMMIT: &str = env!("COMMIT");

/// What `--version` shows.
pub const WITH_COMMIT: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("SHOWN_COMMIT"), ")");
