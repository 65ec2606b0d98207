//! ListOffsets: the earliest and latest offsets of a partition, and the offset for a timestamp.

use host::{Host, buggify};
use model::{LeaderEpoch, Offset, PartitionId, Timestamp, TopicId};
use protocol::ErrorCode;
use protocol::messages::list_offsets_request::ListOffsetsPartition;
use protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use protocol::messages::{ApiKey, ListOffsetsRequest, ListOffsetsResponse};

use crate::api::older_codes::code_for_version;
use crate::api::{Handler, RequestContext, Services};
use crate::replication::errors::error_code;
use crate::replication::partition::{Isolation, PartitionError};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
/// The record with the highest timestamp (KIP-734), from version 7.
const MAX_TIMESTAMP: i64 = -3;
/// The earliest local offset (KIP-405), from version 8. Without tiered storage it is the earliest offset.
const EARLIEST_LOCAL: i64 = -4;
/// The latest offset in tiered storage (KIP-1005), from version 9. There is none.
const LATEST_TIERED: i64 = -5;

impl Handler for ListOffsetsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ListOffsetsResponse {
        let (services, version) = (&context.services, context.version);
        let isolation = Isolation::of_wire(request.isolation_level);
        let topics = request.topics.into_iter().map(|topic| {
            let id = services.cluster.applied.borrow().topic_ids.get(topic.name.as_str()).copied();
            let partitions = topic
                .partitions
                .iter()
                .map(|request| list_partition(services, version, isolation, id, request))
                .collect();
            ListOffsetsTopicResponse::default().with_name(topic.name).with_partitions(partitions)
        });
        ListOffsetsResponse::default().with_topics(topics.collect())
    }
}

fn list_partition<H: Host>(
    services: &Services<H>,
    version: i16,
    isolation: Isolation,
    topic: Option<TopicId>,
    request: &ListOffsetsPartition,
) -> ListOffsetsPartitionResponse {
    let response = ListOffsetsPartitionResponse::default().with_partition_index(request.partition_index);
    let versioned = |code| code_for_version(ApiKey::ListOffsets, version, code);
    let refused = |code: i16| response.clone().with_error_code(versioned(code)).with_timestamp(-1).with_offset(-1);
    let partition = match services
        .replicas
        .local_partition(topic.map(|topic| PartitionId { topic, index: request.partition_index }))
    {
        Ok(partition) => partition,
        Err(code) => return refused(code.code()),
    };
    if buggify!(services.host, "a leader did not say yet where its partition ends") {
        return refused(ErrorCode::OffsetNotAvailable.code());
    }
    let epoch = LeaderEpoch(request.current_leader_epoch);
    let found: Result<Option<(Offset, Timestamp, LeaderEpoch)>, PartitionError> = match request.timestamp {
        LATEST => partition
            .committed_end(epoch, isolation)
            .map(|(end, leader_epoch)| Some((end, Timestamp(-1), leader_epoch)))
            .map_err(PartitionError::from),
        EARLIEST | EARLIEST_LOCAL => partition
            .start(epoch)
            .map(|(start, leader_epoch)| Some((start, Timestamp(-1), leader_epoch)))
            .map_err(PartitionError::from),
        MAX_TIMESTAMP => partition.offset_of_latest_time(epoch, isolation),
        LATEST_TIERED => Ok(None),
        time if time < 0 => return refused(ErrorCode::UnsupportedVersion.code()),
        time => partition.offset_for_time(epoch, isolation, Timestamp(time)),
    };
    match found {
        Ok(Some((offset, timestamp, leader_epoch))) => {
            let response = response.with_offset(offset.0).with_timestamp(timestamp.0);
            if version < 4 { response } else { response.with_leader_epoch(leader_epoch.0) }
        }
        Ok(None) => response.with_offset(-1).with_timestamp(-1),
        Err(error) => {
            services.replicas.handle_error(partition.id, &error);
            refused(error_code(&error))
        }
    }
}
