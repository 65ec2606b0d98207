//! The group coordinator's responses.

use bytes::Bytes;
use thiserror::Error;

use super::share::ShareResponse;
use super::{Committed, ConsumerMember, Name, Partitions};

#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// Success, without data.
    Done,
    Joined(Joined),
    Synced(Synced),
    /// One result per member, in request order.
    Left(Vec<Result<(), Refusal>>),
    /// One result per partition, in request order.
    Committed(Vec<Result<(), Refusal>>),
    /// Includes partitions without an offset only if the request named them.
    Offsets(Vec<(Name, i32, Result<Option<Committed>, Refusal>)>),
    TransactionEnded,
    OffsetsDeleted(Vec<Result<(), Refusal>>),
    Listed(Vec<Listed>),
    Described(Described),
    Guided(Guided),
    DescribedConsumers(DescribedConsumers),
    Readers(Vec<Reader>),
    Share(ShareResponse),
}

/// A group's size and committed offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reader {
    pub group: Name,
    pub members: usize,
    /// Topic, partition, and the next offset to be read.
    pub offsets: Vec<(Name, i32, i64)>,
}

/// A JoinGroup response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Joined {
    pub member: Name,
    pub generation: i32,
    pub protocol_type: Name,
    pub protocol: Name,
    pub leader: Name,
    /// Tells the leader to keep the current assignment.
    pub skips_assignment: bool,
    /// Empty except for the leader.
    pub members: Vec<JoinedMember>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedMember {
    pub member: Name,
    pub instance: Option<Name>,
    pub metadata: Bytes,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Synced {
    pub protocol_type: Name,
    pub protocol: Name,
    pub assignment: Bytes,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Classic,
    Consumer,
    Share,
}

/// A group's state, with Kafka's names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Empty,
    PreparingRebalance,
    CompletingRebalance,
    Assigning,
    Reconciling,
    Stable,
    Dead,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    pub group: Name,
    pub kind: Kind,
    pub state: State,
    pub protocol_type: Name,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Described {
    pub state: State,
    pub protocol_type: Name,
    pub protocol: Name,
    pub members: Vec<DescribedMember>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedMember {
    pub member: Name,
    pub instance: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub metadata: Bytes,
    pub assignment: Bytes,
}

/// A ConsumerGroupHeartbeat response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Guided {
    pub member: Name,
    pub epoch: i32,
    /// None if unchanged.
    pub assigned: Option<Partitions>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DescribedConsumers {
    pub state: State,
    pub epoch: i32,
    pub target_epoch: i32,
    pub assignor: &'static str,
    pub members: Vec<ConsumerDescribed>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerDescribed {
    pub member: Name,
    pub said: ConsumerMember,
    pub epoch: i32,
    pub assigned: Partitions,
    pub target: Partitions,
}

/// Why a request is rejected. The names are Kafka's.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    #[error("the group id must not be empty")]
    InvalidGroupId,
    #[error(
        "the session timeout is not within the range allowed by group.min.session.timeout.ms and \
         group.max.session.timeout.ms"
    )]
    InvalidSessionTimeout,
    #[error("the coordinator is not aware of this member: rejoin the group")]
    UnknownMemberId,
    #[error("a member id is required: rejoin with the id in this response")]
    MemberIdRequired(Name),
    #[error("the member is fenced: another member has joined with the same group.instance.id")]
    FencedInstanceId,
    #[error("the member's protocols are incompatible with those of the existing members")]
    InconsistentGroupProtocol,
    #[error("the group has reached group.max.size")]
    GroupMaxSizeReached,
    #[error("the generation id is not the group's current one")]
    IllegalGeneration,
    #[error("the group is rebalancing: rejoin the group")]
    RebalanceInProgress,
    #[error("the offset metadata is larger than offset.metadata.max.bytes")]
    OffsetMetadataTooLarge,
    #[error("a member that uses the consumer protocol must send version 9 of OffsetCommit or a later one")]
    UnsupportedVersion,
    #[error("a pending transaction may change the offset: retry")]
    UnstableOffset,
    #[error("the group id does not exist")]
    GroupIdNotFound,
    #[error("the group is not empty")]
    NonEmptyGroup,
    #[error("the group is still subscribed to the topic")]
    GroupSubscribedToTopic,
    #[error("the member epoch is fenced: abandon all partitions and rejoin")]
    FencedMemberEpoch,
    #[error("the member epoch is stale: retry with the epoch from the next heartbeat response")]
    StaleMemberEpoch,
    #[error("the group.instance.id is still used by another member, which must leave first")]
    UnreleasedInstanceId,
    #[error("the regular expression is not valid: {0}")]
    InvalidRegularExpression(String),
    #[error("the assignor is not supported: use uniform or range")]
    UnsupportedAssignor,
    #[error("{0}")]
    InvalidRequest(&'static str),
    #[error("the group is not a share group, or the request is not for one: use another group id")]
    WrongGroupType,
    #[error("the group has reached group.share.max.size")]
    ShareGroupFull,
    #[error("the group's offsets are being created, reset or deleted: retry")]
    ShareStateChanging,
}
