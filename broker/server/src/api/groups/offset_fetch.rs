//! OffsetFetch: the committed offsets of groups.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use host::{Host, timeout};
use model::PartitionId;
use protocol::ErrorCode;
use protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use protocol::messages::{OffsetFetchRequest, OffsetFetchResponse, string, topic_id, topic_name, uuid};
use roles::controller::Image;
use roles::group::{Answer, Ask, Committed, Groups, Name, OffsetFetch, Refusal};

use super::{name, wire};
use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::errors::group_code;
use crate::coordinator::{CoordinatorError, GROUPS_TOPIC, partition_of};

/// First version with several groups in one request.
const BATCHED_SINCE: i16 = 8;
/// First version with a top-level error code. Earlier ones report the error for each partition.
const TOP_LEVEL_ERROR_SINCE: i16 = 2;
const LEADER_EPOCH_SINCE: i16 = 5;
/// First version that identifies topics by id.
const TOPIC_IDS_SINCE: i16 = 10;

impl Handler for OffsetFetchRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> OffsetFetchResponse {
        let (services, version) = (&context.services, context.version);
        let only_stable = request.require_stable;
        if TOPIC_IDS_SINCE <= version {
            let image = services.cluster.image();
            let groups: Vec<_> = request
                .groups
                .into_iter()
                .map(|group| fetch_group(services, only_stable, with_names(group, &image)))
                .collect();
            let groups = join_all(groups).await.into_iter().map(|group| with_ids(group, &image)).collect();
            return OffsetFetchResponse::default().with_groups(groups);
        }
        if BATCHED_SINCE <= version {
            let groups: Vec<_> =
                request.groups.into_iter().map(|group| fetch_group(services, only_stable, group)).collect();
            return OffsetFetchResponse::default().with_groups(join_all(groups).await);
        }
        let topics = request.topics.map(|topics| {
            let topic = |topic: protocol::messages::offset_fetch_request::OffsetFetchRequestTopic| {
                OffsetFetchRequestTopics::default()
                    .with_name(topic.name)
                    .with_partition_indexes(topic.partition_indexes)
            };
            topics.into_iter().map(topic).collect()
        });
        let group = fetch_group(
            services,
            only_stable,
            OffsetFetchRequestGroup::default().with_group_id(request.group_id).with_topics(topics),
        );
        for_version(version, group.await)
    }
}

/// Resolves topic ids to names. An unknown topic keeps only its id.
fn with_names(mut group: OffsetFetchRequestGroup, image: &Image) -> OffsetFetchRequestGroup {
    for topic in group.topics.iter_mut().flatten() {
        if let Some(known) = image.topics.get(&topic_id(topic.topic_id)) {
            topic.name = topic_name(&known.name);
        }
    }
    group
}

/// Resolves topic names to ids. A deleted topic is left out unless the request named it.
fn with_ids(mut group: OffsetFetchResponseGroup, image: &Image) -> OffsetFetchResponseGroup {
    group.topics.retain_mut(|topic| {
        if !topic.topic_id.is_nil() {
            return true;
        }
        let known = image.topic_ids.get(topic.name.as_str());
        topic.topic_id = known.map(|id| uuid(*id)).unwrap_or_default();
        topic.name = topic_name("");
        known.is_some()
    });
    group
}

fn fetch_group<H: Host>(
    services: &Arc<Services<H>>,
    only_stable: bool,
    mut group: OffsetFetchRequestGroup,
) -> impl Future<Output = OffsetFetchResponseGroup> + Send + use<H> {
    let nameless = |topic: &mut OffsetFetchRequestTopics| topic.name.is_empty() && !topic.topic_id.is_nil();
    let unknown_topics: Vec<_> = group.topics.iter_mut().flat_map(|topics| topics.extract_if(.., nameless)).collect();
    let partitions = group.topics.as_ref().map(|topics| {
        let of_topic = |topic: &OffsetFetchRequestTopics| {
            let name = name(&topic.name);
            topic.partition_indexes.iter().map(move |&index| (name.clone(), index)).collect::<Vec<_>>()
        };
        topics.iter().flat_map(of_topic).collect()
    });
    let by =
        group.member_id.as_ref().filter(|_| 0 <= group.member_epoch).map(|member| (name(member), group.member_epoch));
    let fetch = OffsetFetch { group: name(&group.group_id), by, only_stable, partitions };
    let partition_of_group = partition_of(&services.cluster.image(), GROUPS_TOPIC, &fetch.group);
    let result = services.coordinators.send::<Groups>(Ask::Fetch(fetch));
    let services = services.clone();
    async move {
        let response = OffsetFetchResponseGroup::default().with_group_id(group.group_id);
        let refused = |topic: OffsetFetchRequestTopics, code: i16| {
            let partition = |&index: &i32| partition(index, Ok(None)).with_error_code(code);
            OffsetFetchResponseTopics::default()
                .with_name(topic.name)
                .with_topic_id(topic.topic_id)
                .with_partitions(topic.partition_indexes.iter().map(partition).collect())
        };
        let mut result = result.await;
        // Group members resume from these offsets, so they must not come from a stale coordinator.
        if only_stable && result.is_ok() && !is_still_coordinator(&services, partition_of_group).await {
            result = Err(CoordinatorError::NotCoordinator);
        }
        match result {
            Ok(Answer::Offsets(offsets)) => {
                let unknown_topics =
                    unknown_topics.into_iter().map(|topic| refused(topic, ErrorCode::UnknownTopicId.code()));
                response.with_topics(by_topic(offsets).into_iter().chain(unknown_topics).collect())
            }
            Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(error) => {
                // Older clients have no top-level error, so every partition has it too.
                let topics = group
                    .topics
                    .into_iter()
                    .flatten()
                    .chain(unknown_topics)
                    .map(|topic| refused(topic, error.code()))
                    .collect();
                response.with_error_code(error.code()).with_topics(topics)
            }
        }
    }
}

/// True if it is certain that no other broker had become the group's coordinator when the request arrived.
async fn is_still_coordinator<H: Host>(services: &Services<H>, partition: Option<PartitionId>) -> bool {
    let Ok(partition) = services.replicas.local_partition(partition) else { return false };
    let Ok(certain) = partition.confirm_leadership() else { return false };
    matches!(timeout(&services.host, services.config.request_timeout, certain).await, Ok(Ok(Ok(_))))
}

fn by_topic(offsets: Vec<(Name, i32, Result<Option<Committed>, Refusal>)>) -> Vec<OffsetFetchResponseTopics> {
    let mut topics: BTreeMap<Name, Vec<OffsetFetchResponsePartitions>> = BTreeMap::new();
    for (topic, index, committed) in offsets {
        topics.entry(topic).or_default().push(partition(index, committed));
    }
    let topic = |(topic, partitions): (Name, Vec<_>)| {
        OffsetFetchResponseTopics::default().with_name(topic_name(&topic)).with_partitions(partitions)
    };
    topics.into_iter().map(topic).collect()
}

/// The offset is -1 if none was committed.
fn partition(index: i32, committed: Result<Option<Committed>, Refusal>) -> OffsetFetchResponsePartitions {
    let response = OffsetFetchResponsePartitions::default().with_partition_index(index);
    match committed {
        Ok(Some(Committed { offset, leader_epoch, metadata, .. })) => response
            .with_committed_offset(offset)
            .with_committed_leader_epoch(leader_epoch.0)
            .with_metadata(Some(wire(&metadata))),
        Ok(None) => response.with_committed_offset(-1).with_committed_leader_epoch(-1).with_metadata(Some(string(""))),
        Err(error) => response
            .with_committed_offset(-1)
            .with_committed_leader_epoch(-1)
            .with_metadata(Some(string("")))
            .with_error_code(group_code(&error)),
    }
}

fn for_version(version: i16, group: OffsetFetchResponseGroup) -> OffsetFetchResponse {
    let partition = |one: OffsetFetchResponsePartitions| {
        let response = OffsetFetchResponsePartition::default()
            .with_partition_index(one.partition_index)
            .with_committed_offset(one.committed_offset)
            .with_metadata(one.metadata)
            .with_error_code(one.error_code);
        if version < LEADER_EPOCH_SINCE {
            response
        } else {
            response.with_committed_leader_epoch(one.committed_leader_epoch)
        }
    };
    let topic = |topic: OffsetFetchResponseTopics| {
        let partitions = topic.partitions.into_iter().map(partition).collect();
        OffsetFetchResponseTopic::default().with_name(topic.name).with_partitions(partitions)
    };
    let response = OffsetFetchResponse::default().with_topics(group.topics.into_iter().map(topic).collect());
    if version < TOP_LEVEL_ERROR_SINCE { response } else { response.with_error_code(group.error_code) }
}
