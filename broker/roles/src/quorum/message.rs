//! Quorum requests and responses. The shell converts them to Kafka's wire messages.

use bytes::Bytes;
use model::{BrokerId, DirectoryId, LeaderEpoch, Offset, SnapshotId};

use super::voters::VoterSet;

/// Pairs a request with its response. A node never reuses one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId(pub u64);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    Vote(VoteRequest),
    BeginEpoch(BeginEpochRequest),
    EndEpoch(EndEpochRequest),
    Fetch(FetchRequest),
    FetchSnapshot(FetchSnapshotRequest),
}

/// Asks for a vote, or (KIP-996) whether one would be given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteRequest {
    /// The epoch of the election; for a pre-vote, the sender's current epoch.
    pub epoch: LeaderEpoch,
    pub candidate: BrokerId,
    /// The voter's expected directory; None matches any.
    pub voter: Option<DirectoryId>,
    /// The epoch of the last record of the candidate's log; NONE if it is empty.
    pub last_epoch: LeaderEpoch,
    pub log_end: Offset,
    pub pre_vote: bool,
}

/// Announces a new leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BeginEpochRequest {
    pub epoch: LeaderEpoch,
    pub leader: BrokerId,
}

/// Announces the leader's resignation and its preferred successors, best first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndEpochRequest {
    pub epoch: LeaderEpoch,
    pub leader: BrokerId,
    pub successors: Vec<BrokerId>,
}

/// Requests records from `offset`. The sender has synced everything below it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchRequest {
    pub epoch: LeaderEpoch,
    pub replica: BrokerId,
    /// The directory that holds the sender's log.
    pub directory: Option<DirectoryId>,
    pub offset: Offset,
    /// The epoch of the record before `offset`; NONE at the start.
    pub last_epoch: LeaderEpoch,
}

/// Asks for the bytes of a snapshot from `position` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchSnapshotRequest {
    pub epoch: LeaderEpoch,
    pub replica: BrokerId,
    pub directory: Option<DirectoryId>,
    pub snapshot: SnapshotId,
    pub position: u64,
}

/// A response, with the epoch and leader known to its sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Response {
    pub epoch: LeaderEpoch,
    pub leader: Option<BrokerId>,
    pub body: Body,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    Vote {
        granted: bool,
    },
    /// Acknowledges `BeginEpoch` or `EndEpoch`.
    Noted,
    /// Batches, one after the other in `records`, each with its span; perhaps none.
    Records {
        high_watermark: Offset,
        spans: Vec<Span>,
        records: Bytes,
    },
    /// The logs diverge. Gives the leader's largest epoch at or below the requested one, and its end offset.
    Diverging {
        epoch: LeaderEpoch,
        end: Offset,
    },
    /// The leader has deleted the requested records. This snapshot replaces them.
    Snapshot(SnapshotId),
    /// Bytes of a snapshot of `size` bytes, from `position` on.
    Piece(Piece),
    Refused(Refusal),
}

/// A part of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Piece {
    pub snapshot: SnapshotId,
    pub size: u64,
    pub position: u64,
    pub bytes: Bytes,
}

impl Request {
    /// The sender's epoch.
    pub fn epoch(&self) -> LeaderEpoch {
        match self {
            Request::Vote(vote) => vote.epoch,
            Request::BeginEpoch(begin) => begin.epoch,
            Request::EndEpoch(end) => end.epoch,
            Request::Fetch(fetch) => fetch.epoch,
            Request::FetchSnapshot(fetch) => fetch.epoch,
        }
    }
}

/// A batch's epoch and offset range, from its verified header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    pub epoch: LeaderEpoch,
    pub start: Offset,
    pub end: Offset,
    /// The new voter set, if the batch has a voters record.
    pub voters: Option<VoterSet>,
}

/// Why a request is rejected. The names are those of Kafka's errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The request's epoch is older than the responder's.
    FencedLeaderEpoch,
    /// The request's epoch is newer than the responder's.
    UnknownLeaderEpoch,
    NotLeader,
    /// The responder's disk is not the intended voter's. From a leader to a node with an empty log: it is not a voter.
    InvalidVoter,
    /// A node with an empty log uses the id of a voter that is running.
    DuplicateVoter,
    /// The leader lacks metadata that the fetching node knows to be committed.
    OtherHistory,
    InvalidRequest,
    /// A newer snapshot has replaced the requested one.
    SnapshotNotFound,
    /// The position is outside the snapshot.
    PositionOutOfRange,
}
