//! What goes wrong: when, to whom, and for how long.
//!
//! Without `for` a fault lasts to the end of the run; the run then heals the world before it asks for its service back.
//!
//! ```text
//! node.rs     crash  power_loss  restart  reconfigure  pause
//! network.rs  partition  bridge  ring  swizzle  flap  hold  slow  lossy  bandwidth
//!             refuse  ignore  reset  half_open  strand
//! disk.rs     full_disk  disk_quota  no_inodes  disk_error  dead_disk  stalled_disk  slow_disk
//!             bit_rot  unreadable_sectors  lost_writes  misdirected_writes  wiped_disk
//! clock.rs    clock
//! operator.rs roll  grow  retire  replace_disk  change_address  restore_backup  lose_voters
//!             damaged_metadata  old_disk  unmounted  duplicate  misconfigure
//! file.rs     how a fault is written, and which key means which kind
//! ```
//! A new kind is a variant of [`FaultAction`] and a line at the end of the list in `file.rs`.

mod aimed;
mod clock;
mod damaged_file;
mod disk;
mod file;
mod late_requests;
mod network;
mod node;
mod object_store;
mod operator;
mod scale;
mod spec;
mod trigger;

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use aimed::Aimed;
pub use clock::{Clock, ClockFault};
pub use damaged_file::{DamagedFile, FileDamage, StopKind};
pub use disk::{Atlas, DeadDisk, DiskError, DiskFault, FrozenDisk, Lies, Operation, Sectors, SlowDisk, Wiped};
use file::FaultFile;
pub use late_requests::{Api, LateRequests};
pub use network::{
    Bandwidth, Clients, Connections, Cut, Direction, Flap, Lossy, NetworkFault, Requests, Slow, Swizzle,
};
pub use node::{NodeFault, Reconfigure};
pub use object_store::StoreFault;
pub use operator::{Backup, LostVoters, Misconfigure, OldDisk, OperatorFault, Roll, Taken, Unmounted};
pub use scale::Scale;
pub use spec::{FaultAction, FaultSpec};
pub use trigger::{Condition, Trigger};

use crate::words::{Range, Selector};

/// A fault that occurs once or repeatedly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "FaultFile", into = "FaultFile")]
#[schemars(with = "FaultFile")]
pub struct Fault {
    /// When it is due: `at` or `every` in a file.
    pub when: When,
    /// What to wait for when it is time.
    pub moment: Option<Moment>,
    /// What it does, and to which nodes.
    pub kind: FaultKind,
    /// How long until it is undone; none: to the end of its phase, or of the run.
    pub lasts: Option<Range>,
    /// The phase from whose begin its times count.
    pub during: Option<String>,
}

/// When a fault begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum When {
    /// Once, at this time from the start of its phase or of the run.
    At(Range),
    /// Repeats this long after each start, from `between.from` to `between.to`; without bounds, for the whole run.
    Every { every: Range, between: Option<Range> },
}

/// A moment at which a fault does the most damage. The fault waits a few seconds for it at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Moment {
    /// The target has written data that is not synced yet.
    #[serde(rename = "writes in flight")]
    WritesInFlight,
    /// A partition has just changed its leader, which has written little or nothing yet.
    #[serde(rename = "a leader is new")]
    LeaderIsNew,
    /// A target that was down has begun to recover its files.
    #[serde(rename = "a node is starting")]
    NodeIsStarting,
}

/// What is done, and to whom.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// Stops, restarts or pauses a node.
    Node(NodeFault),
    /// Disturbs links or connections.
    Network(NetworkFault),
    /// Makes a disk fail, slow down or lose data.
    Disk(DiskFault),
    /// Makes a wall clock wrong.
    Clock(ClockFault),
    /// An operator's procedure or mistake.
    Operator(OperatorFault),
}

/// Whom a fault names: each with its key inside the fault's own value (none: the value itself).
pub(crate) type Named<'a> = Vec<(Option<&'static str>, &'a Selector)>;

impl FaultKind {
    /// Whom it names, each with the key inside the fault's own value (none: the value itself).
    pub fn selectors(&self) -> Vec<(Option<&'static str>, &Selector)> {
        match self {
            FaultKind::Node(fault) => fault.selectors(),
            FaultKind::Network(fault) => fault.selectors(),
            FaultKind::Disk(fault) => fault.selectors(),
            FaultKind::Clock(fault) => fault.selectors(),
            FaultKind::Operator(fault) => fault.selectors(),
        }
    }

    /// It is over as soon as it is done: nothing is to be undone.
    pub fn is_instant(&self) -> bool {
        matches!(self, FaultKind::Network(fault) if fault.is_instant())
    }
}

/// A sentence for traces and reports: `partition of random minority`.
impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultKind::Node(fault) => fault.fmt(f),
            FaultKind::Network(fault) => fault.fmt(f),
            FaultKind::Disk(fault) => fault.fmt(f),
            FaultKind::Clock(fault) => fault.fmt(f),
            FaultKind::Operator(fault) => fault.fmt(f),
        }
    }
}
