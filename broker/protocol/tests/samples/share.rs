//! The requests of share groups.

use bytes::Bytes;
use protocol::messages::*;
use protocol::wire::Key;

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

pub(super) fn sample(key: Key, version: i16) -> Option<Bytes> {
    Some(match key {
        Key::ShareGroupHeartbeat => frame(
            version,
            &ShareGroupHeartbeatRequest::default().with_subscribed_topic_names(Some(vec![topic_name("jobs")])),
        ),
        Key::ShareGroupDescribe => frame(version, &filled!(ShareGroupDescribeRequest: group_ids)),
        Key::ShareFetch => frame(version, &filled!(ShareFetchRequest: topics.partitions.acknowledgement_batches)),
        Key::ShareAcknowledge => {
            frame(version, &filled!(ShareAcknowledgeRequest: topics.partitions.acknowledgement_batches))
        }
        Key::InitializeShareGroupState => frame(version, &filled!(InitializeShareGroupStateRequest: topics.partitions)),
        Key::ReadShareGroupState => frame(version, &filled!(ReadShareGroupStateRequest: topics.partitions)),
        Key::WriteShareGroupState => {
            frame(version, &filled!(WriteShareGroupStateRequest: topics.partitions.state_batches))
        }
        Key::DeleteShareGroupState => frame(version, &filled!(DeleteShareGroupStateRequest: topics.partitions)),
        Key::ReadShareGroupStateSummary => {
            frame(version, &filled!(ReadShareGroupStateSummaryRequest: topics.partitions))
        }
        Key::DescribeShareGroupOffsets => frame(version, &filled!(DescribeShareGroupOffsetsRequest: groups)),
        Key::AlterShareGroupOffsets => frame(version, &filled!(AlterShareGroupOffsetsRequest: topics.partitions)),
        Key::DeleteShareGroupOffsets => frame(version, &filled!(DeleteShareGroupOffsetsRequest: topics)),
        _ => return None,
    })
}
