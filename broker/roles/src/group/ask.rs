//! The group coordinator's requests.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use model::{LeaderEpoch, Marker, ProducerId};

use super::share::ShareRequest;
use super::{Name, NamedPartitions, Partitions};

#[derive(Clone, Debug)]
pub enum Ask {
    Join(JoinGroup),
    Sync(SyncGroup),
    Heartbeat(Heartbeat),
    Leave {
        group: Name,
        members: Vec<Identity>,
    },
    Commit(OffsetCommit),
    /// TxnOffsetCommit: offsets that take effect when the producer's transaction commits.
    Stage {
        commit: OffsetCommit,
        producer: ProducerId,
        epoch: i16,
    },
    /// A producer's transaction is decided.
    EndTransaction(Marker),
    Fetch(OffsetFetch),
    DeleteOffsets {
        group: Name,
        partitions: Vec<(Name, i32)>,
    },
    Delete {
        group: Name,
    },
    List,
    Describe {
        group: Name,
    },
    Guide(ConsumerHeartbeat),
    DescribeConsumers {
        group: Name,
    },
    /// The size and committed offsets of every group.
    Readers,
    Share {
        group: Name,
        request: ShareRequest,
    },
}

impl Ask {
    /// True if the request may append a record. Other requests can be served at any time.
    pub fn may_write(&self) -> bool {
        match self {
            Ask::Join(_)
            | Ask::Sync(_)
            | Ask::Leave { .. }
            | Ask::Commit(_)
            | Ask::Stage { .. }
            | Ask::EndTransaction(_)
            | Ask::DeleteOffsets { .. }
            | Ask::Delete { .. }
            | Ask::Guide(_) => true,
            Ask::Share { request, .. } => !matches!(request, ShareRequest::Describe),
            Ask::Heartbeat(_)
            | Ask::Fetch(_)
            | Ask::List
            | Ask::Readers
            | Ask::Describe { .. }
            | Ask::DescribeConsumers { .. } => false,
        }
    }

    pub fn group(&self) -> Option<&Name> {
        match self {
            Ask::Join(JoinGroup { group, .. })
            | Ask::Sync(SyncGroup { group, .. })
            | Ask::Heartbeat(Heartbeat { group, .. })
            | Ask::Commit(OffsetCommit { group, .. })
            | Ask::Stage { commit: OffsetCommit { group, .. }, .. }
            | Ask::Fetch(OffsetFetch { group, .. })
            | Ask::Leave { group, .. }
            | Ask::DeleteOffsets { group, .. }
            | Ask::Delete { group }
            | Ask::Share { group, .. }
            | Ask::Describe { group }
            | Ask::Guide(ConsumerHeartbeat { group, .. })
            | Ask::DescribeConsumers { group } => Some(group),
            Ask::List | Ask::Readers | Ask::EndTransaction(_) => None,
        }
    }
}

/// Identifies a member of a classic group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Empty if not assigned.
    pub member: Name,
    /// `group.instance.id`, which is stable across restarts (KIP-345).
    pub instance: Option<Name>,
}

/// An assignment protocol that a member supports, with its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    pub name: Name,
    pub metadata: Bytes,
    /// The subscribed topics; None if unknown.
    pub topics: Option<Vec<Name>>,
    /// The partitions that the member keeps during the rebalance.
    pub owned: NamedPartitions,
}

#[derive(Clone, Debug)]
pub struct JoinGroup {
    pub group: Name,
    /// Empty for a new member.
    pub member: Name,
    pub instance: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub session_timeout: Duration,
    /// How long a rebalance waits for this member.
    pub rebalance_timeout: Duration,
    pub protocol_type: Name,
    /// Most preferred first.
    pub protocols: Vec<Protocol>,
    /// The client handles `MemberIdRequired` by rejoining with the given id (KIP-394).
    pub takes_identity_first: bool,
    /// The client, as leader, can be told to skip the assignment (KIP-814).
    pub may_skip_assignment: bool,
}

#[derive(Clone, Debug)]
pub struct SyncGroup {
    pub group: Name,
    pub member: Name,
    pub instance: Option<Name>,
    pub generation: i32,
    /// If given, must match the group's.
    pub protocol_type: Option<Name>,
    pub protocol: Option<Name>,
    /// Each member's assignment, sent by the leader.
    pub assignments: Vec<(Name, Bytes)>,
}

#[derive(Clone, Debug)]
pub struct Heartbeat {
    pub group: Name,
    pub member: Name,
    pub instance: Option<Name>,
    pub generation: i32,
}

#[derive(Clone, Debug)]
pub struct OffsetCommit {
    pub group: Name,
    pub member: Name,
    pub instance: Option<Name>,
    /// Negative for a commit from outside the group.
    pub generation: i32,
    /// Set by an old client, in place of `offsets.retention.minutes`.
    pub retention: Option<Duration>,
    /// The request's version has the errors that members of the consumer protocol need.
    pub knows_member_epochs: bool,
    pub partitions: Vec<CommittedPartition>,
}

#[derive(Clone, Debug)]
pub struct CommittedPartition {
    pub topic: Name,
    pub partition: i32,
    /// The next offset to read.
    pub offset: i64,
    /// Of the last record that was read, if it is known.
    pub leader_epoch: LeaderEpoch,
    pub metadata: Name,
}

#[derive(Clone, Debug)]
pub struct OffsetFetch {
    pub group: Name,
    /// The member id and epoch, if sent by a member of a consumer group.
    pub by: Option<(Name, i32)>,
    /// An offset that a transaction may yet change is refused (KIP-447).
    pub only_stable: bool,
    /// None means all partitions.
    pub partitions: Option<Vec<(Name, i32)>>,
}

/// A ConsumerGroupHeartbeat request. A field that is `None` has not changed.
#[derive(Clone, Debug)]
pub struct ConsumerHeartbeat {
    pub group: Name,
    /// Generated by the client.
    pub member: Name,
    /// 0 to join, -1 to leave, -2 for a static member to leave temporarily.
    pub epoch: i32,
    pub instance: Option<Name>,
    pub rack: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    /// How long the member may take to revoke partitions.
    pub rebalance_timeout: Option<Duration>,
    pub topics: Option<BTreeSet<Name>>,
    /// An empty pattern removes the subscription.
    pub pattern: Option<Name>,
    pub assignor: Option<Name>,
    pub owned: Option<Partitions>,
}
