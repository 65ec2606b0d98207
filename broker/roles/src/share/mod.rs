//! The records of share groups (KIP-932). Their members are in [`crate::group`].
//!
//! ```text
//!   members ── fetch, acknowledge ──▶ SharePartition ── read, write ──▶ ShareCoordinator ──▶ __share_group_state
//!                                     (partition leader)                  ▲
//!                                                 group coordinator ──────┘ initialize, delete
//! ```

mod coordinator;
mod footprint;
mod offset_reset;
mod partition;
mod progress;
#[cfg(test)]
mod tests;
mod updates;
mod window;

pub use self::coordinator::{Operation, ShareCoordinator, ShareKey, StateError, StateRecord, StoredState};
pub(crate) use self::footprint::share_partition_bytes;
pub use self::offset_reset::OffsetReset;
pub use self::partition::{
    AcknowledgeError, Acknowledgement, Acquired, Demand, Limits, LogBatch, SharePartition, Version,
};
pub use self::progress::changes;
pub use self::updates::LogRecord;
