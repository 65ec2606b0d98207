//! ListOffsets: the earliest and latest offsets of a partition, and the offset for a timestamp.

use host::{Host, buggify};
use model::{LeaderEpoch, Offset, PartitionId, Timestamp, TopicId};
use protocol::ErrorCode;
use protocol::messages::list_offsets_request::ListOffsetsPartition;
use protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use protocol::messages::{ApiKey, ListOffsetsRequest, ListOffsetsResponse};

use super::repeats::merge_repeats;
use crate::api::older_codes::code_for_version;
use crate::api::{Handler, RequestContext, Services};
use crate::replication::errors::error_code;
use crate::replication::partition::{Isolation, Lookup, Requester};

/// The negative timestamps that have a meaning, and the first version that may use each.
const SPECIAL_TIMESTAMPS: [(i64, i16, Lookup); 6] = [
    (-1, 1, Lookup::Latest),
    (-2, 1, Lookup::Earliest),
    (-3, 7, Lookup::MaxTimestamp),
    // The earliest local offset (KIP-405).
    (-4, 8, Lookup::Earliest),
    // The latest tiered offset (KIP-1005), and the earliest that waits for its upload (KIP-1023).
    (-5, 9, Lookup::Tiered),
    (-6, 11, Lookup::Tiered),
];

/// First version whose response has leader epochs.
const LEADER_EPOCHS_SINCE: i16 = 4;
const CONSUMER_REPLICA_ID: i32 = -1;
const DEBUGGING_REPLICA_ID: i32 = -2;

impl Handler for ListOffsetsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ListOffsetsResponse {
        let (services, version) = (&context.services, context.version);
        let requester = Isolation::of_wire(request.isolation_level).map(|isolation| match request.replica_id.0 {
            CONSUMER_REPLICA_ID => Requester::Consumer(isolation),
            DEBUGGING_REPLICA_ID => Requester::Debugger,
            _ => Requester::Replica,
        });
        let entry = |request: ListOffsetsPartition| (request.partition_index, Ok(request));
        let topics = request.topics.into_iter();
        let topics = topics.map(|topic| (topic.name, topic.partitions.into_iter().map(entry).collect()));
        let topics = merge_repeats(topics, |entry| entry.0, |kept, _| kept.1 = Err(ErrorCode::InvalidRequest.code()));
        let topics = topics.into_iter().map(|(name, partitions)| {
            let id = services.cluster.applied.borrow().topic_ids.get(name.as_str()).copied();
            let partitions = partitions.into_iter().map(|(index, request)| {
                respond(version, index, request.and_then(|request| look_up(services, version, requester, id, &request)))
            });
            ListOffsetsTopicResponse::default().with_name(name).with_partitions(partitions.collect())
        });
        ListOffsetsResponse::default().with_topics(topics.collect())
    }
}

/// An offset with its timestamp and leader epoch, no such offset, or an error code.
type Found = Result<Option<(Offset, Timestamp, LeaderEpoch)>, i16>;

fn look_up<H: Host>(
    services: &Services<H>,
    version: i16,
    requester: Option<Requester>,
    topic: Option<TopicId>,
    request: &ListOffsetsPartition,
) -> Found {
    let requester = requester.ok_or(ErrorCode::InvalidRequest.code())?;
    let special = SPECIAL_TIMESTAMPS.iter().find(|(time, since, _)| *time == request.timestamp && *since <= version);
    let lookup = match special {
        Some(&(_, _, lookup)) => lookup,
        None if request.timestamp < 0 => return Err(ErrorCode::UnsupportedVersion.code()),
        None => Lookup::Time(Timestamp(request.timestamp)),
    };
    let id = topic.map(|topic| PartitionId { topic, index: request.partition_index });
    let partition = services.replicas.local_partition(id).map_err(|error| error.code())?;
    if buggify!(services.host, "a leader did not say yet where its partition ends") {
        return Err(ErrorCode::OffsetNotAvailable.code());
    }
    partition.look_up(lookup, requester, LeaderEpoch(request.current_leader_epoch)).map_err(|error| {
        services.replicas.handle_error(partition.id, &error);
        error_code(&error)
    })
}

fn respond(version: i16, index: i32, found: Found) -> ListOffsetsPartitionResponse {
    let response = ListOffsetsPartitionResponse::default().with_partition_index(index);
    let response = response.with_offset(-1).with_timestamp(-1);
    match found {
        Ok(Some((offset, timestamp, leader_epoch))) => {
            let response = response.with_offset(offset.0).with_timestamp(timestamp.0);
            if version < LEADER_EPOCHS_SINCE { response } else { response.with_leader_epoch(leader_epoch.0) }
        }
        Ok(None) => response,
        Err(code) => response.with_error_code(code_for_version(ApiKey::ListOffsets, version, code)),
    }
}
