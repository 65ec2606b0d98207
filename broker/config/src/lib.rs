//! The configuration of a node, for the binary and for the simulator: one table of keys, one parser, one set of rules.
//!
//! ```text
//!  file, KAFKA_* variables, flags ── sources ──┐
//!                                              ├─▶ entries ─▶ kafka ─▶ values ─▶ rules ─▶ Config
//!  the keys of a scenario ─────────── apply ───┘
//! ```
//! `kafka` handles Kafka's keys that are not in the table. The table itself is in `node`, [`groups`],
//! [`shares`], [`transactions`] and [`security`]: one row defines a key, its field, default, range and description.
//!
//! This crate reads no file, variable or name server itself. Its caller passes them in as [`Sources`].
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

#[macro_use]
mod table;

mod added;
mod dynamic;
mod entries;
pub mod groups;
mod kafka;
pub mod keys;
mod listener_limits;
pub mod listeners;
mod node;
mod problem;
pub mod reference;
mod rules;
pub mod security;
pub mod shares;
mod sources;
mod text;
mod tiering;
pub mod transactions;
mod values;

pub use entries::Value;
pub use kafka::{canonical_name, derived_keys};
pub use node::{Config, FlushPolicy, LogFormat, LogLevel, ReplicaSelector, VOID, Voter};
pub use problem::{ConfigError, Problem, Severity};
pub use sources::{ENVIRONMENT_PREFIX, FILE_BYTES_MAX, Loaded, Sources, apply, decode, properties};
