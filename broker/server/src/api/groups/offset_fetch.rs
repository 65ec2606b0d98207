//! OffsetFetch: the committed offsets of groups.

use std::sync::Arc;

use futures_util::future::join_all;
use host::Host;
use model::sorted::SortedMap;
use protocol::ErrorCode;
use protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use protocol::messages::{OffsetFetchRequest, OffsetFetchResponse, string, topic_id, topic_name, uuid};
use roles::controller::Image;
use roles::group::{Answer, Ask, Committed, Name, OffsetFetch, Refusal};

use super::{name, wire};
use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::errors::group_code;

/// First version with several groups in one request.
pub(in crate::api) const BATCHED_SINCE: i16 = 8;
/// First version with a top-level error code. Earlier ones report the error for each partition.
pub(in crate::api) const TOP_LEVEL_ERROR_SINCE: i16 = 2;
const LEADER_EPOCH_SINCE: i16 = 5;
/// First version that identifies topics by id.
pub(in crate::api) const TOPIC_IDS_SINCE: i16 = 10;

impl Handler for OffsetFetchRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> OffsetFetchResponse {
        let (services, version) = (&context.services, context.version);
        let only_stable = request.require_stable;
        if BATCHED_SINCE <= version {
            let groups: Vec<_> =
                request.groups.into_iter().map(|group| fetch_group(services, version, only_stable, group)).collect();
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
            version,
            only_stable,
            OffsetFetchRequestGroup::default().with_group_id(request.group_id).with_topics(topics),
        );
        for_version(version, group.await)
    }
}

fn fetch_group<H: Host>(
    services: &Arc<Services<H>>,
    version: i16,
    only_stable: bool,
    mut group: OffsetFetchRequestGroup,
) -> impl Future<Output = OffsetFetchResponseGroup> + Send + use<H> {
    let (image, by_id) = (services.cluster.image(), TOPIC_IDS_SINCE <= version);
    let is_unknown = |topic: &mut OffsetFetchRequestTopics| by_id && name_of(topic, &image).is_none();
    let unknown_topics: Vec<_> = group.topics.iter_mut().flat_map(|topics| topics.extract_if(.., is_unknown)).collect();
    let partitions = group.topics.as_ref().map(|topics| {
        let of_topic = |topic: &OffsetFetchRequestTopics| {
            let name = name_of(topic, &image).unwrap_or_else(|| name(&topic.name));
            topic.partition_indexes.iter().map(move |&index| (name.clone(), index)).collect::<Vec<_>>()
        };
        topics.iter().flat_map(of_topic).collect()
    });
    let is_member = group.member_id.is_some() || 0 <= group.member_epoch;
    let by = is_member.then(|| (group.member_id.as_ref().map(name).unwrap_or_default(), group.member_epoch));
    let fetch = OffsetFetch { group: name(&group.group_id), by, only_stable, partitions };
    let result = services.coordinators.ask_group(Ask::Fetch(fetch));
    async move {
        let response = OffsetFetchResponseGroup::default().with_group_id(group.group_id);
        match (result.await, group.topics) {
            (Ok(Answer::Offsets(offsets)), Some(topics)) => {
                let mut found = offsets.into_iter().map(|(_, index, committed)| partition(index, committed));
                let known = topics.into_iter().map(|topic| {
                    let partitions = found.by_ref().take(topic.partition_indexes.len()).collect();
                    respond_to(topic, partitions)
                });
                let unknown = unknown_topics.into_iter().map(|topic| refuse(topic, ErrorCode::UnknownTopicId.code()));
                response.with_topics(known.chain(unknown).collect())
            }
            (Ok(Answer::Offsets(offsets)), None) if by_id => {
                response.with_topics(by_topic(offsets).filter_map(|topic| with_id(topic, &image)).collect())
            }
            (Ok(Answer::Offsets(offsets)), None) => response.with_topics(by_topic(offsets).collect()),
            (Ok(_), _) => response.with_error_code(ErrorCode::UnknownServerError.code()),
            (Err(error), topics) if version < TOP_LEVEL_ERROR_SINCE => {
                response.with_topics(topics.into_iter().flatten().map(|topic| refuse(topic, error.code())).collect())
            }
            (Err(error), _) => response.with_error_code(error.code()),
        }
    }
}

/// The name of a topic that the request identifies by its id.
fn name_of(topic: &OffsetFetchRequestTopics, image: &Image) -> Option<Name> {
    image.topics.get(&topic_id(topic.topic_id)).map(|known| known.name.as_str().into())
}

/// Replaces a topic's name by its id; none if it has been deleted.
fn with_id(topic: OffsetFetchResponseTopics, image: &Image) -> Option<OffsetFetchResponseTopics> {
    let id = *image.topic_ids.get(topic.name.as_str())?;
    Some(topic.with_name(topic_name("")).with_topic_id(uuid(id)))
}

fn respond_to(
    topic: OffsetFetchRequestTopics,
    partitions: Vec<OffsetFetchResponsePartitions>,
) -> OffsetFetchResponseTopics {
    OffsetFetchResponseTopics::default().with_name(topic.name).with_topic_id(topic.topic_id).with_partitions(partitions)
}

fn refuse(topic: OffsetFetchRequestTopics, code: i16) -> OffsetFetchResponseTopics {
    let partitions = topic.partition_indexes.iter().map(|&index| partition(index, Ok(None)).with_error_code(code));
    let partitions = partitions.collect();
    respond_to(topic, partitions)
}

fn by_topic(
    offsets: Vec<(Name, i32, Result<Option<Committed>, Refusal>)>,
) -> impl Iterator<Item = OffsetFetchResponseTopics> {
    let mut topics: SortedMap<Name, Vec<OffsetFetchResponsePartitions>> = SortedMap::new();
    for (topic, index, committed) in offsets {
        topics.entry(topic).or_default().push(partition(index, committed));
    }
    let topic = |(topic, partitions): (Name, Vec<_>)| {
        OffsetFetchResponseTopics::default().with_name(topic_name(&topic)).with_partitions(partitions)
    };
    topics.into_iter().map(topic)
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
    let topics = group.topics.into_iter().map(topic).collect();
    OffsetFetchResponse::default().with_topics(topics).with_error_code(group.error_code)
}
