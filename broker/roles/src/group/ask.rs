//! What is asked of a coordinator.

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
    /// Offsets that count once a producer's transaction does.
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
    /// Of every group: how many are in it, and how far it has read.
    Readers,
    Share {
        group: Name,
        request: ShareRequest,
    },
}

impl Ask {
    /// May its answer need a record? Without one it can be given at any time.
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

/// A member of a classic group as it names itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// Empty: it has not been given one.
    pub member: Name,
    /// `group.instance.id`: who it is through all its lives (KIP-345).
    pub instance: Option<Name>,
}

/// One way of assigning partitions that a member knows, and what it says with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    pub name: Name,
    pub metadata: Bytes,
    /// The topics that it wants; none: nobody can tell.
    pub topics: Option<Vec<Name>>,
    /// What it keeps while the group meets.
    pub owned: NamedPartitions,
}

#[derive(Clone, Debug)]
pub struct JoinGroup {
    pub group: Name,
    /// Empty: it is new.
    pub member: Name,
    pub instance: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub session_timeout: Duration,
    /// How long the others may wait for this member when they meet.
    pub rebalance_timeout: Duration,
    pub protocol_type: Name,
    /// By falling preference.
    pub protocols: Vec<Protocol>,
    /// It knows that it must come again with the identity that it is given first (KIP-394).
    pub takes_identity_first: bool,
    /// As a leader it knows that there may be nothing to assign (KIP-814).
    pub may_skip_assignment: bool,
}

#[derive(Clone, Debug)]
pub struct SyncGroup {
    pub group: Name,
    pub member: Name,
    pub instance: Option<Name>,
    pub generation: i32,
    /// What it takes the group's to be, if it says so.
    pub protocol_type: Option<Name>,
    pub protocol: Option<Name>,
    /// The leader's word: what each member gets.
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
    /// Below zero: of nobody in the group.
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
    /// The next to be read.
    pub offset: i64,
    /// Of the last record that was read, if it is known.
    pub leader_epoch: LeaderEpoch,
    pub metadata: Name,
}

#[derive(Clone, Debug)]
pub struct OffsetFetch {
    pub group: Name,
    /// A member of a consumer group says who it is, and at which epoch.
    pub by: Option<(Name, i32)>,
    /// An offset that a transaction may yet change is refused (KIP-447).
    pub only_stable: bool,
    /// None: all that there are.
    pub partitions: Option<Vec<(Name, i32)>>,
}

/// A member of a consumer group lives. What it leaves unsaid is as before.
#[derive(Clone, Debug)]
pub struct ConsumerHeartbeat {
    pub group: Name,
    /// Chosen by itself.
    pub member: Name,
    /// Zero: it comes; -1: it goes; -2: its next process will come soon.
    pub epoch: i32,
    pub instance: Option<Name>,
    pub rack: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    /// How long it may take to give up partitions.
    pub rebalance_timeout: Option<Duration>,
    pub topics: Option<BTreeSet<Name>>,
    /// Empty: no more.
    pub pattern: Option<Name>,
    pub assignor: Option<Name>,
    /// What it has.
    pub owned: Option<Partitions>,
}
