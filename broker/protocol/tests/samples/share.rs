//! The requests of share groups.

use bytes::Bytes;
use protocol::messages::*;

use super::frame;

/// A request with one element in each of these nested lists.
macro_rules! filled {
    ($request:ident: $($list:ident).+) => {{
        let mut request = $request::default();
        let _inner = &mut request;
        $(_inner.$list.push(Default::default());
        let _inner = &mut _inner.$list[0];)+
        request
    }};
}

pub(super) fn sample(key: ApiKey, version: i16) -> Option<Bytes> {
    Some(match key {
        ApiKey::ShareGroupHeartbeat => frame(
            version,
            &ShareGroupHeartbeatRequest::default().with_subscribed_topic_names(Some(vec![topic_name("jobs")])),
        ),
        ApiKey::ShareGroupDescribe => frame(version, &filled!(ShareGroupDescribeRequest: group_ids)),
        ApiKey::ShareFetch => frame(version, &filled!(ShareFetchRequest: topics.partitions.acknowledgement_batches)),
        ApiKey::ShareAcknowledge => {
            frame(version, &filled!(ShareAcknowledgeRequest: topics.partitions.acknowledgement_batches))
        }
        ApiKey::InitializeShareGroupState => {
            frame(version, &filled!(InitializeShareGroupStateRequest: topics.partitions))
        }
        ApiKey::ReadShareGroupState => frame(version, &filled!(ReadShareGroupStateRequest: topics.partitions)),
        ApiKey::WriteShareGroupState => {
            frame(version, &filled!(WriteShareGroupStateRequest: topics.partitions.state_batches))
        }
        ApiKey::DeleteShareGroupState => frame(version, &filled!(DeleteShareGroupStateRequest: topics.partitions)),
        ApiKey::ReadShareGroupStateSummary => {
            frame(version, &filled!(ReadShareGroupStateSummaryRequest: topics.partitions))
        }
        ApiKey::DescribeShareGroupOffsets => frame(version, &filled!(DescribeShareGroupOffsetsRequest: groups)),
        ApiKey::AlterShareGroupOffsets => frame(version, &filled!(AlterShareGroupOffsetsRequest: topics.partitions)),
        ApiKey::DeleteShareGroupOffsets => frame(version, &filled!(DeleteShareGroupOffsetsRequest: topics)),
        _ => return None,
    })
}
