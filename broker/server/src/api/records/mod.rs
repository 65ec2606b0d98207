//! Requests that write, read or describe the records of partitions.

pub(super) mod append_order;
mod delete_records;
mod describe_producers;
pub(crate) mod fetch;
pub(super) mod fetch_sessions;
pub(super) mod leader_hints;
mod list_offsets;
mod offset_for_leader_epoch;
pub(super) mod produce;
pub(super) mod repeats;
mod timeouts;
