//! The messages between the metadata task and the rest of the node.

use std::io;

use model::{BrokerId, Endpoint, LeaderEpoch, Offset, Time};
use roles::controller::Command;
use roles::quorum::{ChangeRefusal, Description, Request, VoterChange};
use storage::StorageError;
use thiserror::Error;
use tokio::sync::oneshot;

use super::active::Submitter;
use super::log::ReadError;
use super::mark::CommitMark;
use super::wire::QuorumResponse;

/// A call to the metadata task.
pub(super) enum Call {
    Request {
        request: Request,
        /// Where the leader listens that asks, if it says so.
        leader_at: Option<Endpoint>,
        /// What the sender of a fetch knows to be committed.
        mark: CommitMark,
        respond_to: oneshot::Sender<QuorumResponse>,
    },
    Contains {
        mark: CommitMark,
        respond_to: oneshot::Sender<bool>,
    },
    Describe {
        respond_to: oneshot::Sender<Option<(Description, Time)>>,
    },
    Submit {
        command: Command,
        settings: roles::controller::RegisteredSettings,
        submitter: Submitter,
    },
    /// Answered when it is committed, or will not be for a reason.
    ChangeVoters {
        change: VoterChange,
        respond_to: oneshot::Sender<Result<(), ChangeRefusal>>,
    },
    /// Answered when the other voters have heard, or cannot.
    Resign {
        done: oneshot::Sender<()>,
    },
    Close {
        done: oneshot::Sender<()>,
    },
}

/// Who leads the quorum, as far as this node knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Leadership {
    pub(crate) leader: Option<BrokerId>,
    /// Where it listens, as far as this node knows.
    pub(crate) leader_at: Option<Endpoint>,
    pub(crate) epoch: LeaderEpoch,
}

/// Why the task ended: the node cannot go on.
#[derive(Debug, Error)]
pub(super) enum TaskFailure {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("cannot write the quorum state: {0}")]
    State(#[from] io::Error),
    #[error("cannot apply the metadata log: {0}")]
    Read(#[from] ReadError),
    #[error("cannot read the leader's metadata snapshot: {0}")]
    SnapshotTooNew(String),
    #[error(
        "the quorum's metadata lacks records that this node knows to be committed (up to offset {0}). Most voters have \
         lost their disks or were restored from an older backup, or this node once ran as a cluster of its own. \
         Nothing was deleted. To keep this node's metadata, stop all nodes, run `broker quorum recover` here and \
         `broker quorum reset` on the nodes that disagree. To join the others instead, list them in \
         controller.quorum.voters and run `broker quorum reset` here"
    )]
    OtherHistory(Offset),
}

impl TaskFailure {
    /// True if the metadata is intact, but this release cannot read it.
    pub(super) fn is_from_newer_release(&self) -> bool {
        matches!(self, TaskFailure::Read(ReadError::Record(_)) | TaskFailure::SnapshotTooNew(_))
    }
}
