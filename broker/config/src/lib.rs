//! The configuration of a node: its keys, how they are read, and the rules between them.

pub mod file;
pub mod groups;
pub mod keys;
pub mod listeners;
mod node;
pub mod transactions;

pub use node::{Config, FlushPolicy, LogFormat, LogLevel, ReplicaSelector, VOID, Voter};
