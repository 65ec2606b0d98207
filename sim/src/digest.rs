//! The digest: a hash of a whole run, and the recording that names the first event in which two runs differ.
//!
//! Every network, disk, timer, node and broker event is hashed. The same binary, scenario and seed give the same
//! digest.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::confined::Confined;
use model::Time;

use crate::clock::Clock;
use crate::tally::{Counts, Tally};

/// A node's index, in order of creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeIndex(pub u16);

macro_rules! kinds {
    ($($(#[doc = $doc:literal])+ $name:ident = $word:literal,)+) => {
        /// The kind of an event. Each variant documents the event's two numbers; unused ones are zero.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[repr(u8)]
        pub enum Kind { $($(#[doc = $doc])+ $name,)+ }

        impl Kind {
            pub(crate) const ALL: &'static [Kind] = &[$(Kind::$name,)+];

            fn name(self) -> &'static str {
                match self { $(Kind::$name => $word,)+ }
            }
        }
    };
}

kinds! {
    /// The node's start count.
    Started = "started",
    /// No numbers.
    Stopped = "stopped",
    /// No numbers.
    Crashed = "crashed",
    /// No numbers.
    PowerLost = "lost power",
    /// No numbers.
    Paused = "paused",
    /// No numbers.
    Resumed = "resumed",
    /// New wall-clock offset or epoch, in milliseconds.
    ClockSet = "set its clock",
    /// Wall-clock drift in ppm.
    ClockDrifts = "drifts",
    /// A node spawned a task. No numbers.
    Spawned = "spawned",
    /// Deadline in world time.
    Waited = "waits until",
    /// The random bits.
    Entropy = "drew",
    /// Hash of the event, its index in the trace.
    Witnessed = "witnessed",
    /// Hash of the entry, its index in the trace.
    Noted = "noted",

    /// Port.
    Listened = "listens on port",
    /// Target node, port.
    Connecting = "connects to node and port",
    /// Target node, port.
    Refused = "was refused by node and port",
    /// Connection, port.
    Connected = "connected",
    /// Connection.
    Accepted = "accepted",
    /// Connection, length.
    Sent = "sent (connection, bytes)",
    /// Arrival time of the last send.
    Arrives = "scheduled delivery at",
    /// Connection, length.
    Received = "received (connection, bytes)",
    /// Connection. The node will send nothing more.
    Finished = "finished",
    /// Connection.
    Closed = "closed",
    /// Connection. The peer will receive a reset.
    Reset = "reset",
    /// Links to this node are blocked: from node, identity of the fault.
    Blocked = "is cut off from node",
    /// Links to this node are free again: from node, identity of the fault.
    Unblocked = "is no longer cut off from node",
    /// A link to this node has new settings: source node.
    LinkSet = "has new link settings from node",

    /// Hash of the path.
    DiskOpened = "opened",
    /// Hash of the path.
    DiskCreated = "created",
    /// Position, length.
    DiskRead = "read (position, bytes)",
    /// Position, length.
    DiskWrote = "wrote (position, bytes)",
    /// File, new length.
    DiskLength = "set the length of",
    /// File, bytes made durable.
    DiskSynced = "synced",
    /// Hash of both paths.
    DiskRenamed = "renamed",
    /// Hash of the path.
    DiskRemoved = "removed",
    /// Hash of the path.
    DiskDirectory = "changed or synced directory",
    /// Hash of the path.
    DiskLocked = "locked",
    /// After a power loss: sectors kept, sectors lost.
    DiskTorn = "kept and lost sectors",
    /// An operation that a fault made fail: kind of fault, position.
    DiskFailed = "had a disk error",
    /// Stalled (1) or not (0), slowdown factor.
    DiskStalled = "stalls or is slow",
    /// Stored bytes were damaged: hash of the path, position. Zeros if the page cache was dropped.
    DiskHurt = "had its disk corrupted",

    /// New bandwidth of the network card, in bytes per second.
    CardSet = "has a bandwidth (bytes/s) of",
    /// Connection, kind of fault.
    Severed = "lost a connection to a fault",
    /// Connection. Its retransmissions timed out.
    GivenUp = "timed out on connection",
}

/// The running hash of all events. Cheap to clone.
#[derive(Clone)]
pub struct Digest {
    clock: Clock,
    roll: Arc<Confined<Roll>>,
}

struct Roll {
    state: u64,
    events: u64,
    counts: Counts,
    recording: Option<Vec<Record>>,
}

/// One event of a run, as recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record {
    pub time: Time,
    pub kind: Kind,
    pub node: NodeIndex,
    pub numbers: [u64; 2],
}

impl Digest {
    pub(crate) fn new(clock: Clock, record: bool) -> Digest {
        let (state, counts) = (0x9e37_79b9_7f4a_7c15, Counts::new());
        let roll = Roll { state, events: 0, counts, recording: record.then(Vec::new) };
        Digest { clock, roll: Arc::new(Confined::new(roll)) }
    }

    /// Adds an event at the current time.
    pub fn event(&self, kind: Kind, node: NodeIndex, a: u64, b: u64) {
        self.event_at(self.clock.now(), kind, node, a, b);
    }

    #[inline]
    pub(crate) fn event_at(&self, time: Time, kind: Kind, node: NodeIndex, a: u64, b: u64) {
        let roll = &mut *self.roll.lock();
        let tag = u64::from(node.0) << 8 | kind as u64;
        roll.state = fold(roll.state ^ time.0, 0xa076_1d64_78bd_642f ^ tag);
        roll.state = fold(roll.state ^ a, 0xe703_7ed1_a0b4_28db ^ b);
        roll.events += 1;
        roll.counts.add(kind, node);
        if let Some(recording) = &mut roll.recording {
            recording.push(Record { time, kind, node, numbers: [a, b] });
        }
    }

    /// The digest so far.
    pub fn value(&self) -> u64 {
        self.roll.lock().state
    }

    /// Events so far.
    pub fn events(&self) -> u64 {
        self.roll.lock().events
    }

    pub(crate) fn tally(&self, polls: u64, nodes: &[String]) -> Tally {
        self.roll.lock().counts.tally(polls, nodes)
    }

    pub(crate) fn take_recording(&self) -> Option<Vec<Record>> {
        self.roll.lock().recording.take()
    }
}

fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

/// A hash that is the same in every process that runs the same binary.
pub fn fingerprint(what: &(impl Hash + ?Sized)) -> u64 {
    struct Folding(u64);
    impl Hasher for Folding {
        fn finish(&self) -> u64 {
            self.0
        }

        fn write(&mut self, bytes: &[u8]) {
            self.0 = fold(self.0 ^ xxhash_rust::xxh3::xxh3_64(bytes), 0xe703_7ed1_a0b4_28db);
        }

        fn write_u64(&mut self, number: u64) {
            self.0 = fold(self.0 ^ number, 0x8ebc_6af0_9c88_c6e3);
        }

        fn write_u32(&mut self, number: u32) {
            self.write_u64(u64::from(number));
        }

        fn write_usize(&mut self, number: usize) {
            self.write_u64(number as u64);
        }

        fn write_u128(&mut self, number: u128) {
            self.write_u64(number as u64);
            self.write_u64((number >> 64) as u64);
        }
    }
    let mut hasher = Folding(0x2d35_8dcc_aa6c_78a5);
    what.hash(&mut hasher);
    hasher.finish()
}

/// Every event of a run, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recording {
    /// Names of the nodes, by index.
    pub nodes: Vec<String>,
    /// The simulator events, in order.
    pub records: Vec<Record>,
}

impl Recording {
    /// The first event in which two runs differ; none if they are the same.
    pub fn first_difference(&self, other: &Recording) -> Option<Difference> {
        let same = self.records.iter().zip(&other.records).take_while(|(one, two)| one == two).count();
        if same == self.records.len() && same == other.records.len() {
            return None;
        }
        let side = |of: &Recording| of.records.get(same).map(|record| of.line(record));
        Some(Difference { index: same as u64, one: side(self), other: side(other) })
    }

    fn line(&self, record: &Record) -> String {
        let node = self.nodes.get(usize::from(record.node.0)).map_or("?", String::as_str);
        let Record { time, kind, numbers: [a, b], .. } = record;
        format!("{}.{:09} {node} {} {a} {b}", time.0 / 1_000_000_000, time.0 % 1_000_000_000, kind.name())
    }

    /// Serializes it for comparison in another process. See [`Recording::from_bytes`].
    pub fn to_bytes(&self) -> Vec<u8> {
        let names = self.nodes.join("\n");
        let mut bytes = (names.len() as u64).to_le_bytes().to_vec();
        bytes.extend_from_slice(names.as_bytes());
        for Record { time, kind, node, numbers: [a, b] } in &self.records {
            let tag = u64::from(node.0) << 8 | *kind as u64;
            [time.0, tag, *a, *b].iter().for_each(|number| bytes.extend_from_slice(&number.to_le_bytes()));
        }
        bytes
    }

    /// Parses the output of [`Recording::to_bytes`]. `None` if malformed.
    pub fn from_bytes(bytes: &[u8]) -> Option<Recording> {
        let (length, rest) = bytes.split_first_chunk::<8>()?;
        let (names, rest) = rest.split_at_checked(usize::try_from(u64::from_le_bytes(*length)).ok()?)?;
        let nodes = std::str::from_utf8(names).ok()?.split('\n').map(str::to_owned).collect();
        let (records, []) = rest.as_chunks::<32>() else { return None };
        let record = |chunk: &[u8; 32]| {
            let (numbers, _) = chunk.as_chunks::<8>();
            let &[time, tag, a, b] = numbers else { return None };
            let [time, tag, a, b] = [time, tag, a, b].map(u64::from_le_bytes);
            let kind = *Kind::ALL.get((tag & 0xff) as usize)?;
            Some(Record { time: Time(time), kind, node: NodeIndex(u16::try_from(tag >> 8).ok()?), numbers: [a, b] })
        };
        Some(Recording { nodes, records: records.iter().map(record).collect::<Option<_>>()? })
    }
}

/// Where two runs diverge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// Events before it, the same in both.
    pub index: u64,
    /// The first run's event; `None` if that run has ended.
    pub one: Option<String>,
    pub other: Option<String>,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = |side: &Option<String>| side.clone().unwrap_or_else(|| "(the run has ended)".to_owned());
        write!(
            f,
            "the runs diverge at event {}:\n  one:   {}\n  other: {}",
            self.index,
            side(&self.one),
            side(&self.other)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(time: u64) -> Record {
        Record { time: Time(time), kind: Kind::Sent, node: NodeIndex(1), numbers: [3, time * 7] }
    }

    fn recording(times: &[u64]) -> Recording {
        let nodes = vec!["world".to_owned(), "broker-1".to_owned()];
        Recording { nodes, records: times.iter().map(|&time| record(time)).collect() }
    }

    #[test]
    fn the_first_differing_event_is_named() {
        let one = recording(&[1, 2, 3]);
        assert_eq!(one.first_difference(&one.clone()), None);
        let difference = one.first_difference(&recording(&[1, 5, 3])).unwrap();
        assert_eq!(difference.index, 1);
        assert_eq!(difference.other.as_deref(), Some("0.000000005 broker-1 sent (connection, bytes) 3 35"));
    }

    #[test]
    fn a_run_that_ends_early_differs() {
        let difference = recording(&[1, 2, 3]).first_difference(&recording(&[1, 2])).unwrap();
        assert_eq!((difference.index, difference.other), (2, None));
    }

    #[test]
    fn a_recording_round_trips_through_a_file() {
        let one = recording(&[1, 2, 3]);
        let mut bytes = one.to_bytes();
        assert_eq!(Recording::from_bytes(&bytes), Some(one));
        bytes.pop();
        assert_eq!(Recording::from_bytes(&bytes), None);
    }
}
