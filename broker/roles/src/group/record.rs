//! The group coordinator's log records. The last record of each key wins, and `None` is a tombstone.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use model::{LeaderEpoch, Timestamp};

use super::share::ShareRecord;
use super::{Name, Partitions};

#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// A committed offset.
    Offset {
        group: Name,
        topic: Name,
        partition: i32,
        committed: Option<Committed>,
    },
    /// A classic group, written once its assignment is complete.
    Classic {
        group: Name,
        state: Option<ClassicState>,
    },
    /// A consumer group's epoch, bumped when its members or subscribed topics change.
    Epoch {
        group: Name,
        epoch: Option<GroupEpoch>,
    },
    Member {
        group: Name,
        member: Name,
        said: Option<ConsumerMember>,
    },
    /// The group epoch of the target assignment.
    TargetEpoch {
        group: Name,
        epoch: Option<i32>,
    },
    Target {
        group: Name,
        member: Name,
        partitions: Option<Partitions>,
    },
    /// A member's progress towards its target.
    Current {
        group: Name,
        member: Name,
        current: Option<Current>,
    },
    Share {
        group: Name,
        record: ShareRecord,
    },
}

impl Record {
    pub fn group(&self) -> &Name {
        match self {
            Record::Offset { group, .. }
            | Record::Classic { group, .. }
            | Record::Epoch { group, .. }
            | Record::Member { group, .. }
            | Record::TargetEpoch { group, .. }
            | Record::Target { group, .. }
            | Record::Share { group, .. }
            | Record::Current { group, .. } => group,
        }
    }
}

/// An offset as it was committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Committed {
    /// The next offset to read.
    pub offset: i64,
    pub leader_epoch: LeaderEpoch,
    /// Opaque client data.
    pub metadata: Name,
    pub at: Timestamp,
    /// Set by an old client: it expires then, unless the group is subscribed to its topic.
    pub expires_at: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicState {
    pub protocol_type: Name,
    pub generation: i32,
    pub protocol: Option<Name>,
    pub leader: Option<Name>,
    /// When the state last changed.
    pub since: Timestamp,
    pub members: Vec<ClassicMember>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicMember {
    pub member: Name,
    pub instance: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub rebalance_timeout: Duration,
    pub session_timeout: Duration,
    /// The member's metadata for the selected protocol. `topics` is parsed from it.
    pub subscription: Bytes,
    pub topics: Option<Vec<Name>>,
    pub assignment: Bytes,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupEpoch {
    pub epoch: i32,
    /// The hash of the subscribed topics.
    pub topics_hash: u64,
}

/// The metadata and subscription of a consumer group member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerMember {
    pub instance: Option<Name>,
    pub rack: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub topics: BTreeSet<Name>,
    /// A regular expression that must match the whole topic name.
    pub pattern: Option<Name>,
    pub assignor: Option<Name>,
    pub rebalance_timeout: Duration,
    /// None: it speaks the consumer protocol.
    pub classic: Option<ClassicProtocols>,
}

/// The extra metadata of a member that uses the classic protocol.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClassicProtocols {
    pub session_timeout: Duration,
    /// The supported assignment protocols, with their metadata.
    pub protocols: Vec<(Name, Bytes)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Current {
    pub epoch: i32,
    pub previous_epoch: i32,
    pub progress: Progress,
    pub assigned: Partitions,
    /// Partitions whose revocation the member has not confirmed.
    pub revoking: Partitions,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Progress {
    #[default]
    Stable,
    /// The member must revoke partitions before it can advance.
    Unrevoked,
    /// Other members still own some of its target partitions.
    Unreleased,
}
