//! The trace: who witnessed what, when, in the order in which it happened.
//!
//! Low in volume: the world's packets and disk operations go into the digest, not in here.

use std::fmt;
use std::sync::Arc;

use model::{BrokerId, Event, LeaderEpoch, Offset, ProducerId, Time, Timestamp, TopicId};
use serde::{Deserialize, Serialize};

use crate::{OperatorStep, Order, Probe};

/// A node's name in scenarios: `broker 1`, `client 3`. Every entry has one, so a copy costs nothing.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct NodeName(pub Arc<str>);

impl NodeName {
    /// Begins the name of a node that runs the user's own code.
    pub const APPLICATION: &str = "application ";

    /// True if the node with this name runs the user's own code.
    pub fn is_of_application(name: &str) -> bool {
        name.starts_with(NodeName::APPLICATION)
    }

    /// The id in a name such as `broker 2` or `controller 4`. Brokers and controllers are numbered together.
    pub fn node_id(name: &str) -> Option<BrokerId> {
        let (role, number) = name.rsplit_once(['-', ' '])?;
        matches!(role, "broker" | "controller").then(|| number.parse().ok().map(BrokerId))?
    }
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// `orders-0` for `orders-0.<topic id>.<destination's id>-moved`, the directory of a log that a move has replaced.
pub fn log_replaced_by_move(directory: &str) -> Option<&str> {
    directory.strip_suffix("-moved")?.rsplitn(3, '.').nth(2)
}

/// One line of the trace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Rises by one from line to line.
    pub index: u64,
    /// World time since the run began; no node's own clock.
    pub time: Time,
    /// Where it happened.
    pub node: NodeName,
    /// The event, as `kind` and `of` in JSON.
    #[serde(flatten)]
    pub what: What,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", content = "of", rename_all = "snake_case")]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum What {
    /// A broker's own witness.
    Witnessed(Event),
    /// The process started, for the first time or again.
    NodeStarted,
    /// The process died; its page cache and its machine live on.
    NodeCrashed,
    /// The machine went dark: what was not synced is lost or torn.
    PowerLost,
    /// The process is suspended, as by SIGSTOP.
    NodePaused,
    /// The suspended process continues.
    NodeResumed,
    /// A fault destroyed stored bytes of this node: data that it wrote or synced there may be gone.
    DiskHurt {
        harm: Harm,
        /// The path on its disk; empty if it is the whole of it.
        file: String,
        position: u64,
        length: u64,
    },
    /// Every byte of this node's disk is again what its owner wrote: the harm that was done to it is undone.
    DiskMended,
    /// The node ended by itself, in order or with an error.
    NodeStopped { error: Option<String> },
    /// A fault of the scenario begins; the text is for people, the id pairs it with its end.
    FaultBegan { id: u32, text: String },
    /// The fault that began with this `id` is over.
    FaultEnded { id: u32 },
    /// A client's operation, for time lines; the history has the whole of it.
    Client { operation: String },
    /// The faults are over: from now on these nodes, and no others, are whole and reach each other.
    QuietBegan { core: Vec<NodeName> },
    /// By now the core must have found itself.
    QuietEnded,
    /// The run is over: what the files of a log hold on this node's disk, whatever its broker says of it.
    LogStored {
        directory: String,
        start: Offset,
        end: Offset,
        /// The first ones may lie below the start, and one may span it.
        batches: Vec<StoredBatch>,
    },
    /// Something in these files contradicts the rest.
    LogFlawed {
        file: String,
        position: u64,
        reason: String,
        /// Of which producer a snapshot tells something else than the batches do.
        producer: Option<ProducerId>,
    },
    /// A log on this node's disk at the end of the run, assigned or not. `clock` is the node's wall clock.
    LogKept {
        directory: String,
        /// Which topic its directory says that it belongs to.
        topic: Option<TopicId>,
        clock: Timestamp,
        segments: Vec<StoredSegment>,
    },
    /// The replicas of this partition begin with an old log, whose batches are not in the trace.
    LogImported { topic: String, index: i32, start: Offset, end: Offset },
    /// The bytes in each directory on this node's disk. It is measured `remaining` more times, at equal intervals.
    DiskMeasured { directories: Vec<(String, u64)>, remaining: u32 },
    /// The cluster is asked for this, once or again.
    Ordered { id: u32, order: Order },
    /// The cluster said that it is done.
    OrderDone { id: u32 },
    /// An operator did something to machines or disks.
    Operator(OperatorStep),
    /// A client has tested a login, a permission or a quota.
    Probed(Box<Probe>),
    /// A note of the run itself: a phase begins, the workload is done.
    Note { text: String },
}

/// A batch in a file. `crc` is its checksum, or 0 if it has no records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoredBatch {
    /// Its first offset.
    pub base: Offset,
    /// The offset after its last one.
    pub end: Offset,
    /// The epoch of the leader that appended it.
    pub epoch: LeaderEpoch,
    /// Its CRC-32C, or 0 if it has no records.
    pub crc: u32,
    /// Kafka's number for its codec. None for a batch that is never compressed, such as a transaction marker.
    #[serde(default)]
    pub codec: Option<i16>,
}

/// A file of a log. `latest` is the latest time that its batches tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StoredSegment {
    /// Its base offset.
    pub base: Offset,
    /// The size of the segment.
    pub bytes: u64,
    /// The largest timestamp of its batches.
    pub latest: Timestamp,
}

/// What was done to stored bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Harm {
    /// A bit flipped.
    Rotted,
    /// A sector cannot be read.
    Unreadable,
    /// The device said that it wrote a sector, and left it as it was.
    Lost,
    /// The device put a sector where another one belongs.
    Misdirected,
    /// An operator moved a damaged log's directory away, so that the log is recreated.
    MovedAway,
    /// The disk came back empty.
    Wiped,
}
