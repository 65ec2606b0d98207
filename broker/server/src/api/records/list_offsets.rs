//! ListOffsets: the earliest and latest offsets of a partition, and the offset for a timestamp.

use std::time::Duration;

use futures_util::{StreamExt, stream};
use host::{Host, buggify, timeout};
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
    (-4, 8, Lookup::EarliestLocal),
    (-5, 9, Lookup::LatestTiered),
    (-6, 11, Lookup::EarliestPendingUpload),
];

/// First version whose response has leader epochs.
const LEADER_EPOCHS_SINCE: i16 = 4;
/// How long lookups in the object store may take if the request has no timeout, as in Kafka.
const REMOTE_WAIT: Duration = Duration::from_secs(30);
/// Each lookup in the object store holds a chunk in memory.
const LOOKUPS_AT_ONCE: usize = 8;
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
        let wait_max =
            u64::try_from(request.timeout_ms).ok().filter(|ms| 0 < *ms).map_or(REMOTE_WAIT, Duration::from_millis);
        let deadline = services.host.now() + wait_max;
        let mut responses = Vec::with_capacity(topics.len());
        for (name, partitions) in topics {
            let id = services.cluster.applied.borrow().topic_ids.get(name.as_str()).copied();
            let partitions = stream::iter(partitions).map(|(index, request): (_, Result<_, _>)| async move {
                let found = async { look_up(services, version, requester, id, &request?).await };
                let found = timeout(&services.host, deadline.since(services.host.now()), found).await;
                respond(version, index, found.unwrap_or(Err(ErrorCode::RequestTimedOut.code())))
            });
            let partitions = partitions.buffered(LOOKUPS_AT_ONCE).collect().await;
            responses.push(ListOffsetsTopicResponse::default().with_name(name).with_partitions(partitions));
        }
        ListOffsetsResponse::default().with_topics(responses)
    }
}

/// An offset with its timestamp and leader epoch, no such offset, or an error code.
type Found = Result<Option<(Offset, Timestamp, LeaderEpoch)>, i16>;

async fn look_up<H: Host>(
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
    partition.look_up(lookup, requester, LeaderEpoch(request.current_leader_epoch)).await.map_err(|error| {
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
