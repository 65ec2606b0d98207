//! The responses of which only the error matters.

use protocol::messages::*;
use protocol::wire::Key;

use super::{Received, first_error};

/// None for another API.
pub(super) fn first(response: &Received<'_>) -> Option<i16> {
    Some(match response.pending.observed.api {
        Key::AddOffsetsToTxn => response.decode::<AddOffsetsToTxnRequest>()?.error_code,
        Key::LeaveGroup => response.decode::<LeaveGroupRequest>()?.error_code,
        Key::ShareGroupHeartbeat => response.decode::<ShareGroupHeartbeatRequest>()?.error_code,
        Key::AddPartitionsToTxn => {
            let topics = response.decode::<AddPartitionsToTxnRequest>()?.results_by_topic_v3_and_below;
            first_error(topics.iter().flat_map(|topic| &topic.results_by_partition).map(|one| one.partition_error_code))
        }
        Key::FindCoordinator => {
            let found = response.decode::<FindCoordinatorRequest>()?;
            first_error(found.coordinators.iter().map(|one| one.error_code).chain([found.error_code]))
        }
        Key::ListOffsets => {
            let topics = response.decode::<ListOffsetsRequest>()?.topics;
            first_error(topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code))
        }
        Key::OffsetFetch => {
            let OffsetFetchResponse { error_code, topics, groups, .. } = response.decode::<OffsetFetchRequest>()?;
            let old = topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code);
            let new = groups.iter().flat_map(|group| &group.topics).flat_map(|topic| &topic.partitions);
            let whole = groups.iter().map(|group| group.error_code).chain([error_code]);
            first_error(whole.chain(old).chain(new.map(|one| one.error_code)))
        }
        _ => return None,
    })
}
