//! What a coordinator keeps in its log: the last record of each key holds, and one that says nothing deletes.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use model::{LeaderEpoch, Timestamp};

use super::share::ShareRecord;
use super::{Name, Partitions};

#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// How far a group has read a partition.
    Offset {
        group: Name,
        topic: Name,
        partition: i32,
        committed: Option<Committed>,
    },
    /// A classic group, once its members have what they are to read.
    Classic {
        group: Name,
        state: Option<ClassicState>,
    },
    /// A consumer group's epoch, which rises with its members, and with the topics that they want.
    Epoch {
        group: Name,
        epoch: Option<GroupEpoch>,
    },
    Member {
        group: Name,
        member: Name,
        said: Option<ConsumerMember>,
    },
    /// The epoch for which all have a target.
    TargetEpoch {
        group: Name,
        epoch: Option<i32>,
    },
    Target {
        group: Name,
        member: Name,
        partitions: Option<Partitions>,
    },
    /// How far a member is on its way there.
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
    /// The next to be read.
    pub offset: i64,
    pub leader_epoch: LeaderEpoch,
    /// Whatever the reader wants to find with it.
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
    /// When it came to be as it is.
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
    /// What it said with the group's protocol, and the topics in that.
    pub subscription: Bytes,
    pub topics: Option<Vec<Name>>,
    pub assignment: Bytes,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupEpoch {
    pub epoch: i32,
    /// Of the topics that its members wanted.
    pub topics_hash: u64,
}

/// What a member of a consumer group has said of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConsumerMember {
    pub instance: Option<Name>,
    pub rack: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub topics: BTreeSet<Name>,
    /// Topics whose whole names it fits.
    pub pattern: Option<Name>,
    pub assignor: Option<Name>,
    pub rebalance_timeout: Duration,
    /// None: it speaks the consumer protocol.
    pub classic: Option<ClassicProtocols>,
}

/// What a member of a consumer group has said that speaks the classic protocol.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClassicProtocols {
    pub session_timeout: Duration,
    /// Each way of assigning partitions that it knows, and what it says with it.
    pub protocols: Vec<(Name, Bytes)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Current {
    pub epoch: i32,
    pub previous_epoch: i32,
    pub progress: Progress,
    pub assigned: Partitions,
    /// It may still have them.
    pub revoking: Partitions,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Progress {
    #[default]
    Stable,
    /// It has to give up partitions before it goes on.
    Unrevoked,
    /// Others have not given up all that it is to get.
    Unreleased,
}
