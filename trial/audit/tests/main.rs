//! Traffic is played through the tap as frames, and judged.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod acceptance;
mod client_bugs;
mod consumers;
mod declared;
mod decoding;
mod explanations;
mod producers;
mod reports;
mod session;
mod share_consumers;
mod stalls;
mod state_topics;
mod transactions;
