//! Faults of disks.
//!
//! ```text
//! full_disk           no byte more can be written
//! disk_quota          the same, while free space is reported
//! no_inodes           no more files or directories can be created
//! disk_error          reads, writes or syncs fail: the next one, or some for a while
//! dead_disk           nothing works: no read, write or sync, no name; what was stored is there when the fault ends
//! stalled_disk        no sync ends
//! slow_disk           every sync takes so many times longer, and nothing else shows it
//! bit_rot             bits flip in what was stored, be it synced
//! unreadable_sectors  sectors cannot be read until they are written again
//! lost_writes         some of what the disk calls written is not there; seen when the fault ends, or the power goes
//! misdirected_writes  the same, and it overwrites something else
//! wiped_disk          the machine goes dark, and comes back with an empty disk
//! ```
//! With several log directories, `log_dir` selects one: by number, or by a partition in it. A broker that took one
//! offline continues without it until it restarts: when a dead disk returns, or the faults are healed.
//!
//! The last five destroy what was stored. They strike only where the *atlas* allows it, so that whatever is lost after
//! all is the broker's doing; `atlas = "off"` lifts that, for lessons about losing too many copies. Its rules:
//!
//! 1. Only logs of partitions are hurt, and a log only while another of its replicas is up, in sync and unhurt.
//! 2. What is hurt counts as no copy: a node that is down starts on a hurt log only once it is out of the partition's
//!    in-sync set. If it is the last one in there, the harm is undone first.
//! 3. A voter's metadata log and vote are never damaged. Of three or more voters, one (always the same) may return with
//!    an empty disk, and counts again once caught up. Of fewer, none does: its promises would be unknown.
//! 4. Metadata knows what lay in each log directory (KIP-858). So a broker may come back with an empty one, or with
//!    nothing at all, though it is in sync, if another one is that has the records, once nobody leads any more.
//! 5. When the world is healed, so is every disk.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Named;
use crate::words::{Chance, LogDir, Selector};

/// What befalls a disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// `full_disk`: the disk is full.
    Full(Selector),
    /// `disk_quota`: writes fail as on a full disk, but free space is still reported.
    Quota(Selector),
    /// `no_inodes`: no more files or directories can be created.
    NoInodes(Selector),
    /// `disk_error`: disk operations fail.
    Error(DiskError),
    /// `dead_disk`: every disk operation fails.
    Dead(DeadDisk),
    /// `stalled_disk`: syncs never complete.
    Stalled(Selector),
    /// `slow_disk`: syncs take longer.
    Slow(SlowDisk),
    /// `bit_rot`: bits flip in stored data.
    Rot(Sectors),
    /// `unreadable_sectors`: sectors cannot be read until they are written again.
    Unreadable(Sectors),
    /// `lost_writes`: the disk reports writes as successful, but loses them.
    LostWrites(Lies),
    /// `misdirected_writes`: the disk reports writes as successful, but puts them in the wrong place.
    MisdirectedWrites(Lies),
    /// `wiped_disk`: the machine loses power, and comes back with an empty disk.
    Wiped(Wiped),
}

/// Disk operations that fail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DiskError {
    /// The nodes whose disks are affected.
    pub of: Selector,
    /// Only for files in this log directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_dir: Option<LogDir>,
    /// The operation that fails.
    pub on: Operation,
    /// The probability that an operation fails while the fault lasts. Without it, only the next operation fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chance: Option<Chance>,
}

/// A disk on which every operation fails.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeadDisk {
    /// The nodes whose disks are affected.
    pub of: Selector,
    /// Only the disk with this log directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_dir: Option<LogDir>,
}

/// A disk on which every operation waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct FrozenDisk {
    /// The nodes whose disks are affected.
    pub of: Selector,
    /// Only the disk with this log directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_dir: Option<LogDir>,
}

/// A disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Reading from a file.
    Read,
    /// Writing to a file.
    Write,
    /// Making writes durable (fsync).
    Sync,
}

/// A slow disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SlowDisk {
    /// The nodes whose disks are affected.
    pub of: Selector,
    /// How many times longer a sync takes.
    #[schemars(range(min = 2, max = 100_000))]
    pub times: u32,
}

/// Stored sectors that are damaged once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Sectors {
    /// The nodes whose disks are affected.
    pub of: Selector,
    /// Only in the logs of this topic, which may be an internal one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The number of 512-byte sectors.
    #[serde(default = "crate::cluster::one")]
    #[schemars(range(min = 1, max = 1000))]
    pub sectors: u32,
    /// Whether the fault leaves enough replicas intact for the data to survive.
    #[serde(default, skip_serializing_if = "Atlas::is_on")]
    pub atlas: Atlas,
}

/// A disk that reports success for writes that it loses or misplaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Lies {
    /// The nodes whose disks are affected.
    pub of: Selector,
    /// The probability for each 512-byte sector.
    pub chance: Chance,
    /// Whether the fault leaves enough replicas intact for the data to survive.
    #[serde(default, skip_serializing_if = "Atlas::is_on")]
    pub atlas: Atlas,
}

/// A disk that is replaced by an empty one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Wiped {
    /// The nodes whose disks are affected.
    pub of: Selector,
    /// Only the disk with this log directory, which cannot be the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_dir: Option<LogDir>,
    /// Whether the fault leaves enough replicas intact for the data to survive.
    #[serde(default, skip_serializing_if = "Atlas::is_on")]
    pub atlas: Atlas,
}

/// Whether the fault leaves enough replicas intact for the data to survive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Atlas {
    /// Enough replicas stay intact.
    #[default]
    On,
    /// Anything may be destroyed.
    Off,
}

impl Atlas {
    pub(super) fn is_on(&self) -> bool {
        *self == Atlas::On
    }
}

impl DiskFault {
    /// The nodes whose disks are affected.
    pub fn of(&self) -> &Selector {
        match self {
            DiskFault::Full(of) | DiskFault::Quota(of) | DiskFault::NoInodes(of) | DiskFault::Stalled(of) => of,
            DiskFault::Error(error) => &error.of,
            DiskFault::Dead(dead) => &dead.of,
            DiskFault::Slow(slow) => &slow.of,
            DiskFault::Rot(sectors) | DiskFault::Unreadable(sectors) => &sectors.of,
            DiskFault::LostWrites(lies) | DiskFault::MisdirectedWrites(lies) => &lies.of,
            DiskFault::Wiped(wiped) => &wiped.of,
        }
    }

    /// Which log directory, where it is not the whole of the disk.
    pub fn log_dir(&self) -> Option<&LogDir> {
        match self {
            DiskFault::Error(DiskError { log_dir, .. })
            | DiskFault::Dead(DeadDisk { log_dir, .. })
            | DiskFault::Wiped(Wiped { log_dir, .. }) => log_dir.as_ref(),
            DiskFault::Full(_)
            | DiskFault::Quota(_)
            | DiskFault::NoInodes(_)
            | DiskFault::Stalled(_)
            | DiskFault::Slow(_)
            | DiskFault::Rot(_)
            | DiskFault::Unreadable(_)
            | DiskFault::LostWrites(_)
            | DiskFault::MisdirectedWrites(_) => None,
        }
    }

    /// True if a broker may give up because of it.
    pub fn may_stop_a_node(&self) -> bool {
        !matches!(self, DiskFault::Stalled(_) | DiskFault::Slow(_))
    }

    pub(super) fn selectors(&self) -> Named<'_> {
        let key = match self {
            DiskFault::Full(_) | DiskFault::Quota(_) | DiskFault::NoInodes(_) | DiskFault::Stalled(_) => None,
            DiskFault::Error(_)
            | DiskFault::Dead(_)
            | DiskFault::Slow(_)
            | DiskFault::Rot(_)
            | DiskFault::Unreadable(_)
            | DiskFault::LostWrites(_)
            | DiskFault::MisdirectedWrites(_)
            | DiskFault::Wiped(_) => Some("of"),
        };
        vec![(key, self.of())]
    }
}

impl fmt::Display for DiskFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of =
            self.log_dir().map_or_else(|| self.of().to_string(), |log_dir| format!("{}, log_dir {log_dir}", self.of()));
        match self {
            DiskFault::Full(_) => write!(f, "full disk of {of}"),
            DiskFault::Quota(_) => write!(f, "exhausted disk quota of {of}"),
            DiskFault::NoInodes(_) => write!(f, "no free inodes on the disk of {of}"),
            DiskFault::Error(DiskError { on, chance, .. }) => {
                let operation = match on {
                    Operation::Read => "read",
                    Operation::Write => "write",
                    Operation::Sync => "sync",
                };
                match chance {
                    Some(chance) => write!(f, "{chance} of {operation}s fail on the disk of {of}"),
                    None => write!(f, "the next {operation} fails on the disk of {of}"),
                }
            }
            DiskFault::Dead(_) => write!(f, "dead disk of {of}"),
            DiskFault::Stalled(_) => write!(f, "stalled disk of {of}"),
            DiskFault::Slow(slow) => write!(f, "disk of {of} slower by {} times", slow.times),
            DiskFault::Rot(rot) => write!(f, "rot in {} sectors of {of}", rot.sectors),
            DiskFault::Unreadable(latent) => write!(f, "{} unreadable sectors of {of}", latent.sectors),
            DiskFault::LostWrites(lies) => write!(f, "{} of writes lost on the disk of {of}", lies.chance),
            DiskFault::MisdirectedWrites(lies) => {
                write!(f, "{} of writes misdirected on the disk of {of}", lies.chance)
            }
            DiskFault::Wiped(_) => write!(f, "wiped disk of {of}"),
        }
    }
}
