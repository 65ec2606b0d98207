//! The requests, responses and records of share groups.

use std::collections::{BTreeMap, BTreeSet};

use model::{Offset, PartitionId, TopicId};

use crate::group::{Name, Partitions, State};

#[derive(Clone, Debug)]
pub enum ShareRequest {
    Heartbeat(ShareHeartbeat),
    Describe,
    /// Sets start offsets. Creates the group if it does not exist.
    ResetOffsets(BTreeMap<PartitionId, Offset>),
    DeleteOffsets(BTreeSet<TopicId>),
}

/// A field that is `None` has not changed.
#[derive(Clone, Debug)]
pub struct ShareHeartbeat {
    pub member: Name,
    /// 0 to join, -1 to leave.
    pub epoch: i32,
    pub rack: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub topics: Option<BTreeSet<Name>>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ShareResponse {
    Heartbeat {
        epoch: i32,
        /// `None` if the member already has it.
        assignment: Option<Partitions>,
        /// More partitions are about to be assigned.
        is_initializing: bool,
    },
    Described(ShareDescription),
    /// Those of the requested topics that had offsets.
    OffsetsDeleted(BTreeSet<TopicId>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct ShareDescription {
    pub group: Name,
    pub state: State,
    pub epoch: i32,
    pub members: Vec<(Name, ShareMember, ShareAssignment)>,
    pub initialized: Partitions,
}

/// `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum ShareRecord {
    Epoch(Option<i32>),
    Member(Name, Option<ShareMember>),
    Assignment(Name, Option<ShareAssignment>),
    Topics(Option<ShareTopics>),
    /// The coordinator's last state epoch. Its key has no group.
    StateEpoch(i32),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ShareMember {
    pub rack: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub topics: BTreeSet<Name>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ShareAssignment {
    pub epoch: i32,
    /// The member still has this epoch if it missed the last response.
    pub previous_epoch: i32,
    pub partitions: Partitions,
}

/// The partitions for which a group has state.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ShareTopics {
    pub initialized: Partitions,
    pub pending: Option<StateChange>,
    /// The names of the topics in both.
    pub names: BTreeMap<TopicId, Name>,
    /// They were all created before this offset of the metadata log. Older metadata cannot show that one is deleted.
    pub metadata_end: Offset,
}

/// Work for the share coordinators.
#[derive(Clone, Debug, PartialEq)]
pub struct StateChange {
    pub kind: ChangeKind,
    pub state_epoch: i32,
    /// With the new start offset, for a reset.
    pub partitions: BTreeMap<PartitionId, Option<Offset>>,
}

/// The numbers are those of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    Initialize = 0,
    Delete = 1,
    /// Deletes the state and then the group.
    DeleteGroup = 2,
}
