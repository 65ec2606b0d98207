//! OffsetForLeaderEpoch: the end offset of an epoch in the leader's log.
//!
//! After a leader change, a consumer uses it to detect whether records that it has read were truncated (KIP-320).

use host::Host;
use model::{LeaderEpoch, PartitionId, TopicId};
use protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use protocol::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};

use crate::api::{Handler, RequestContext, Services};
use crate::replication::errors::refusal_code;

impl Handler for OffsetForLeaderEpochRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> OffsetForLeaderEpochResponse {
        let services = &context.services;
        let topics = request.topics.into_iter().map(|topic| {
            let id = services.cluster.applied.borrow().topic_ids.get(topic.topic.as_str()).copied();
            let partitions = topic.partitions.iter().map(|request| end_offset(services, id, request)).collect();
            OffsetForLeaderTopicResult::default().with_topic(topic.topic).with_partitions(partitions)
        });
        OffsetForLeaderEpochResponse::default().with_topics(topics.collect())
    }
}

fn end_offset<H: Host>(
    services: &Services<H>,
    topic: Option<TopicId>,
    request: &OffsetForLeaderPartition,
) -> EpochEndOffset {
    let response =
        EpochEndOffset::default().with_partition(request.partition).with_leader_epoch(-1).with_end_offset(-1);
    let id = topic.map(|topic| PartitionId { topic, index: request.partition });
    let found = match services.replicas.local_partition(id) {
        Ok(partition) => partition
            .end_of_epoch(LeaderEpoch(request.current_leader_epoch), LeaderEpoch(request.leader_epoch))
            .map_err(refusal_code),
        Err(code) => Err(code.code()),
    };
    match found {
        Ok(Some((epoch, end))) => response.with_leader_epoch(epoch.0).with_end_offset(end.0),
        // An undefined epoch and offset are not an error.
        Ok(None) => response,
        Err(code) => response.with_error_code(code),
    }
}
