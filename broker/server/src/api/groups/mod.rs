//! The requests about groups: each goes to the coordinator of its group, which is here or says where else to ask.

pub(crate) mod consumer_group_describe;
pub(crate) mod consumer_group_heartbeat;
pub(crate) mod delete_groups;
pub(crate) mod describe_groups;
pub(crate) mod find_coordinator;
pub(crate) mod heartbeat;
pub(crate) mod join_group;
pub(crate) mod leave_group;
pub(crate) mod list_groups;
pub(crate) mod offset_commit;
pub(crate) mod offset_delete;
pub(crate) mod offset_fetch;
pub(crate) mod sync_group;

use host::Host;
use model::LeaderEpoch;
use protocol::ErrorCode;
use protocol::messages::{StrBytes, string};
use roles::controller::Image;
use roles::group::{CommittedPartition, Name};

use crate::cluster::Cluster;

/// What whoever commits offsets is told of a topic that the metadata does not have. A node that cannot know is no coordinator yet.
pub(crate) fn unknown<H: Host>(cluster: &Cluster<H>, image: &Image, error: ErrorCode) -> i16 {
    if cluster.is_caught_up(image) { error.code() } else { ErrorCode::NotCoordinator.code() }
}

/// An offset of the wire as the coordinator has it.
pub(crate) fn committed(
    topic: &Name,
    partition: i32,
    offset: i64,
    leader_epoch: i32,
    metadata: Option<&StrBytes>,
) -> CommittedPartition {
    let (leader_epoch, metadata) = (LeaderEpoch(leader_epoch), name_or_none(metadata).unwrap_or_default());
    CommittedPartition { topic: topic.clone(), partition, offset, leader_epoch, metadata }
}

/// A name of the wire as roles have it: a copy, since it stays when its request is gone.
pub(crate) fn name(text: &StrBytes) -> Name {
    text.as_str().into()
}

pub(crate) fn name_or_none(text: Option<&StrBytes>) -> Option<Name> {
    text.map(name)
}

fn wire(name: &Name) -> StrBytes {
    string(name)
}
