//! Connects real processes to a simulated cluster. [`serve`] opens the cluster to external clients, and [`application`]
//! runs the user's programs against it for `trial test`. [`real`] replaces the simulated servers by real ones.
//!
//! This crate is internal. `trial` re-exports the part of it that is offered to users.
#![cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), allow(dead_code, reason = "for the tracer's users"))]

pub mod application;
pub mod real;
mod released;
pub mod serve;

pub use application::assert_application;
pub use serve::{with_cluster, with_recorded_cluster};
