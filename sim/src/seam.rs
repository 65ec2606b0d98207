//! The interface between a simulated disk and the rest of the simulation.
//!
//! A node calls `DiskState::new(DiskSeam)` once. Each process gets its own `SimDisk` from `DiskState::mount(Life)`; it
//! and its files stop working when the process ends. After an exit or crash the node calls `DiskState::crash()`, which
//! releases locks and keeps written bytes; after a power loss, `DiskState::power_loss()`. Both come after the `Life`
//! has ended and before the next mount.

use std::sync::Arc;

use evidence::NodeName;

use crate::clock::Clock;
use crate::digest::{Digest, NodeIndex};
use crate::hooks::Hooks;
use crate::streams::Stream;
use crate::trace::Trace;

/// The parts of the simulation that a disk uses.
#[derive(Clone)]
pub struct DiskSeam {
    pub node: NodeIndex,
    pub name: NodeName,
    /// For sync latency.
    pub clock: Clock,
    /// Records operations.
    pub digest: Digest,
    /// Records damage.
    pub(crate) trace: Arc<Trace>,
    pub(crate) hooks: Hooks,
    /// This disk's own randomness.
    pub stream: Stream,
}
