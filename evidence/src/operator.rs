//! What an operator does to machines and disks, as traced. Requests to the cluster are [orders](crate::Order).

use std::fmt;

use model::{LeaderEpoch, Offset, PartitionId};
use serde::{Deserialize, Serialize};

use crate::NodeName;

/// One step of an operator. Steps that concern one node are entries of that node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "step", rename_all = "snake_case")]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum OperatorStep {
    /// The node's disk was copied or unmounted, to be put back later.
    DiskSaved,
    /// These directories of the node are again as they were at its last [`OperatorStep::DiskSaved`].
    DiskPutBack { directories: Vec<String> },
    /// The disks of all nodes were copied at this moment.
    BackupTaken,
    /// All nodes are stopped, and have the disks of the last [`OperatorStep::BackupTaken`] again.
    BackupRestored,
    /// A mistake begins. Until it is corrected, nodes may stop with an error to protect their data.
    MistakeMade,
    /// Ends the last [`OperatorStep::MistakeMade`].
    MistakeCorrected,
    /// The processes of this node run on a disk that will be discarded, and are no members of the cluster: what they
    /// report is not evidence about it.
    LeftCluster,
    /// The node has its real disk again.
    ReturnedToCluster,
    /// A start or a request was refused, as it had to be.
    Refused,
    /// The procedure is complete.
    Done,
    /// The operator has read all disks.
    DisksInspected { logs: Vec<FoundLog> },
}

/// The records of a partition in one directory, in use or set aside.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FoundLog {
    /// The node whose disk has the directory.
    pub node: NodeName,
    /// The partition that the log belongs to.
    pub partition: PartitionId,
    /// Offsets `from..to` with the leader epoch that wrote them, in order. None if the files cannot be read now.
    pub ranges: Option<Vec<(Offset, Offset, LeaderEpoch)>>,
}

impl fmt::Display for OperatorStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            OperatorStep::DiskSaved => f.write_str("the operator saves its disk"),
            OperatorStep::DiskPutBack { .. } => f.write_str("the operator puts the saved disk back"),
            OperatorStep::BackupTaken => f.write_str("the operator takes a backup of all nodes"),
            OperatorStep::BackupRestored => f.write_str("the operator restores the backup on all nodes"),
            OperatorStep::MistakeMade => f.write_str("the operator makes a mistake"),
            OperatorStep::MistakeCorrected => f.write_str("the operator corrects the mistake"),
            OperatorStep::LeftCluster => f.write_str("runs without the cluster's metadata"),
            OperatorStep::ReturnedToCluster => f.write_str("is a member of the cluster again"),
            OperatorStep::Refused => f.write_str("is refused, as expected"),
            OperatorStep::Done => f.write_str("the operator is done"),
            OperatorStep::DisksInspected { logs } => write!(f, "the operator finds {} logs on the disks", logs.len()),
        }
    }
}
