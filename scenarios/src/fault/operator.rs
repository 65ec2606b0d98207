//! What an operator does: the procedures of `docs/operating.md`, and ordinary mistakes.
//!
//! ```text
//! roll             restart nodes one at a time, waiting for /ready, perhaps with an edited configuration
//! grow             start brokers for the first time, and add them to the quorum
//! retire           move a broker's partitions away, and remove it for good
//! replace_disk     give a node an empty disk, and wait until it is in sync and votes again
//! change_address   restart nodes at other addresses
//! restore_backup   copy all disks, and later restore the whole cluster from the copies
//! lose_voters      wipe several voters, and recover the quorum from a survivor
//! damaged_metadata flip a bit in the metadata log of a stopped node, and start it
//! old_disk         mistake: one node comes back with an earlier snapshot of its disk
//! unmounted        mistake: a log directory is empty for one start
//! duplicate        mistake: a second process starts with the id of a running node
//! misconfigure     mistake: a node starts with a configuration that it must refuse
//! ```
//! Each is complete in itself: the operator also corrects the mistake, or finishes the procedure. So a scenario stays
//! valid when the shrinker removes one. There is one operator, who does one thing at a time.

use std::collections::BTreeMap;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Atlas, Named};
use crate::cluster::ConfigValue;
use crate::words::{Range, Selector};

/// A procedure, or a mistake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatorFault {
    /// `roll`: nodes are restarted one at a time; the operator waits for `/ready`.
    Roll(Roll),
    /// `grow`: these brokers start only now, and become voters if brokers vote.
    Grow(Selector),
    /// `retire`: these brokers hand over their partitions and their vote, and are removed permanently.
    Retire(Selector),
    /// `replace_disk`: nodes get an empty disk, one at a time; the operator waits until each is in sync and votes
    /// again.
    ReplaceDisk(Selector),
    /// `change_address`: nodes restart at other addresses.
    ChangeAddress(Selector),
    /// `restore_backup`: all disks are copied, and the cluster is later restored from the copies.
    RestoreBackup(Backup),
    /// `lose_voters`: several voters lose their disks, and the quorum is recovered from a survivor.
    LoseVoters(LostVoters),
    /// `damaged_metadata`: a bit flips in the metadata log of a stopped node, which must fetch the log again.
    DamagedMetadata(Selector),
    /// `old_disk`: a node comes back with an earlier snapshot of its disk.
    OldDisk(OldDisk),
    /// `unmounted`: a log directory is empty for one start.
    Unmounted(Unmounted),
    /// `duplicate`: a second process starts with the id of this node, on another machine.
    Duplicate(Selector),
    /// `misconfigure`: a node starts once with a configuration that it must refuse.
    Misconfigure(Misconfigure),
}

/// A rolling restart. The edits are permanent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Roll {
    /// The nodes that are restarted.
    pub of: Selector,
    /// Configuration keys, in quotes, and their new values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub with: BTreeMap<String, ConfigValue>,
    /// `controller.quorum.voters`, as node ids.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<Vec<u32>>,
    /// `log.dirs`, as numbers from 1. The metadata is in the first of the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_dirs: Option<Vec<u32>>,
}

/// One start with a wrong configuration, which the node must refuse.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Misconfigure {
    /// The nodes that get the wrong configuration.
    pub of: Selector,
    /// `node.id`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node_id: Option<u32>,
    /// `cluster.id`
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// `controller.quorum.voters`, as node ids.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<Vec<u32>>,
    /// `log.dirs`, as numbers from 1. The metadata is in the first of the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_dirs: Option<Vec<u32>>,
}

/// A backup of all nodes, and its restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Backup {
    /// The time from the backup to the restore.
    pub after: Range,
    /// The state of a node while its disk is copied.
    #[serde(default)]
    pub taken: Taken,
}

/// A node that comes back with an earlier snapshot of its disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OldDisk {
    /// The nodes whose disks are affected.
    pub of: Selector,
    /// The time from the snapshot to the power loss after which it is put back.
    pub after: Range,
    /// The state of a node while its disk is copied.
    #[serde(default)]
    pub taken: Taken,
    /// The power loss hits all nodes, and the brokers that kept their disks start last.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outage: bool,
    /// Whether the fault leaves enough replicas intact for the data to survive.
    #[serde(default, skip_serializing_if = "Atlas::is_on")]
    pub atlas: Atlas,
}

/// The state of a node while its disk is copied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Taken {
    /// After a clean stop. The node is started again at once.
    #[default]
    Stopped,
    /// As a snapshot of the file system.
    Running,
}

/// Voters that lose their disks at the same time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LostVoters {
    /// The voters that lose their disks.
    pub of: Selector,
    /// A mistake comes before the recovery: they start with empty disks while the other voters are down.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub start_empty: bool,
    /// A second mistake follows: the survivor joins their new cluster with `broker quorum reset`. It is undone with
    /// `broker set-aside restore`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reset_survivor: bool,
}

/// A log directory whose disk is not mounted for one start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Unmounted {
    /// The nodes whose disks are affected.
    pub of: Selector,
    /// Its number, from 1. The first one has the metadata.
    #[serde(default = "crate::cluster::one")]
    #[schemars(range(min = 1, max = 8))]
    pub log_dir: u32,
}

impl OperatorFault {
    /// Which nodes.
    pub fn of(&self) -> &Selector {
        match self {
            OperatorFault::Grow(of)
            | OperatorFault::Retire(of)
            | OperatorFault::ReplaceDisk(of)
            | OperatorFault::ChangeAddress(of)
            | OperatorFault::DamagedMetadata(of)
            | OperatorFault::Duplicate(of)
            | OperatorFault::Roll(Roll { of, .. })
            | OperatorFault::LoseVoters(LostVoters { of, .. })
            | OperatorFault::OldDisk(OldDisk { of, .. })
            | OperatorFault::Unmounted(Unmounted { of, .. })
            | OperatorFault::Misconfigure(Misconfigure { of, .. }) => of,
            OperatorFault::RestoreBackup(_) => &Selector::AllNodes,
        }
    }

    pub(super) fn selectors(&self) -> Named<'_> {
        match self {
            OperatorFault::RestoreBackup(_) => Vec::new(),
            OperatorFault::Grow(of)
            | OperatorFault::Retire(of)
            | OperatorFault::ReplaceDisk(of)
            | OperatorFault::ChangeAddress(of)
            | OperatorFault::DamagedMetadata(of)
            | OperatorFault::Duplicate(of) => vec![(None, of)],
            OperatorFault::Roll(_)
            | OperatorFault::LoseVoters(_)
            | OperatorFault::OldDisk(_)
            | OperatorFault::Unmounted(_)
            | OperatorFault::Misconfigure(_) => vec![(Some("of"), self.of())],
        }
    }
}

/// ` with node.id=7 log.dirs=2,1`, or nothing.
fn edits(mut keys: Vec<String>, voters: Option<&[u32]>, log_dirs: Option<&[u32]>) -> String {
    for (key, list) in [("controller.quorum.voters", voters), ("log.dirs", log_dirs)] {
        let numbers = list.map(|list| list.iter().map(ToString::to_string).collect::<Vec<_>>());
        keys.extend(numbers.map(|numbers| format!("{key}={}", numbers.join(","))));
    }
    if keys.is_empty() { String::new() } else { format!(" with {}", keys.join(" ")) }
}

impl fmt::Display for OperatorFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OperatorFault::Roll(Roll { of, with, voters, log_dirs }) => {
                let keys = with.iter().map(|(key, value)| format!("{key}={value}")).collect();
                write!(f, "rolling restart of {of}{}", edits(keys, voters.as_deref(), log_dirs.as_deref()))
            }
            OperatorFault::Grow(of) => write!(f, "growth of the cluster by {of}"),
            OperatorFault::Retire(of) => write!(f, "removal of {of}"),
            OperatorFault::ReplaceDisk(of) => write!(f, "disk replacement of {of}"),
            OperatorFault::ChangeAddress(of) => write!(f, "address change of {of}"),
            OperatorFault::RestoreBackup(_) => f.write_str("backup and restore of the cluster"),
            OperatorFault::LoseVoters(lost) => write!(f, "quorum recovery after the loss of {}", lost.of),
            OperatorFault::DamagedMetadata(of) => write!(f, "damaged metadata log of {of}"),
            OperatorFault::OldDisk(old) => write!(f, "old disk snapshot of {}", old.of),
            OperatorFault::Unmounted(Unmounted { of, log_dir }) => write!(f, "unmounted log_dir {log_dir} of {of}"),
            OperatorFault::Duplicate(of) => write!(f, "duplicate of {of}"),
            OperatorFault::Misconfigure(Misconfigure { of, node_id, cluster_id, voters, log_dirs }) => {
                let node_id = node_id.iter().map(|id| format!("node.id={id}"));
                let keys = node_id.chain(cluster_id.iter().map(|id| format!("cluster.id={id}"))).collect();
                write!(f, "start of {of}{}", edits(keys, voters.as_deref(), log_dirs.as_deref()))
            }
        }
    }
}
