//! Group requests. Each goes to the group's coordinator, or fails with NOT_COORDINATOR if that is another broker.

mod consumer_group_describe;
mod consumer_group_heartbeat;
mod delete_groups;
mod describe_groups;
pub(super) mod find_coordinator;
mod heartbeat;
pub(super) mod join_group;
mod leave_group;
pub(super) mod list_groups;
pub(super) mod offset_commit;
mod offset_delete;
pub(super) mod offset_fetch;
mod offset_partitions;
mod sync_group;

use host::Host;
use model::LeaderEpoch;
use protocol::ErrorCode;
use protocol::messages::{StrBytes, string};
use roles::controller::Image;
use roles::group::{Answer, Ask, CommittedPartition, Name, Refusal};

pub(super) use self::offset_partitions::{OffsetPartitions, TopicKey};
use crate::api::Services;
use crate::cluster::Cluster;
use crate::coordinator::CoordinatorError;

/// Sends a request that needs a group id. Every broker refuses an empty one, not only its coordinator.
pub(super) async fn send_to_named_group<H: Host>(services: &Services<H>, ask: Ask) -> Result<Answer, CoordinatorError> {
    if ask.group().is_some_and(|group| group.is_empty()) {
        return Err(CoordinatorError::Refused(Refusal::InvalidGroupId));
    }
    services.coordinators.ask_group(ask).await
}

/// The error code for an offset commit to a topic or partition that is not in the metadata. A node that has not caught
/// up cannot be sure of that, so it returns NOT_COORDINATOR.
pub(super) fn unknown_topic_code<H: Host>(cluster: &Cluster<H>, image: &Image, error: ErrorCode) -> i16 {
    if cluster.is_caught_up(image) { error.code() } else { ErrorCode::NotCoordinator.code() }
}

/// Converts an offset in a request to the coordinator's type.
pub(super) fn committed(
    topic: &Name,
    partition: i32,
    offset: i64,
    leader_epoch: i32,
    metadata: Option<&StrBytes>,
) -> CommittedPartition {
    let (leader_epoch, metadata) = (LeaderEpoch(leader_epoch), name_or_none(metadata).unwrap_or_default());
    CommittedPartition { topic: topic.clone(), partition, offset, leader_epoch, metadata }
}

/// Copies a name out of a request, because the coordinator keeps it longer than the request.
pub(super) fn name(text: &StrBytes) -> Name {
    text.as_str().into()
}

pub(super) fn name_or_none(text: Option<&StrBytes>) -> Option<Name> {
    text.map(name)
}

fn wire(name: &Name) -> StrBytes {
    string(name)
}
