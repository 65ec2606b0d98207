//! DescribeShareGroupOffsets: the start offset and the lag of a share group in each partition.

use host::Host;
use model::PartitionId;
use model::sorted::SortedSet;
use protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup as GroupRequest;
use protocol::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponseGroup as Group, DescribeShareGroupOffsetsResponsePartition as Partition,
    DescribeShareGroupOffsetsResponseTopic as Topic,
};
use protocol::messages::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse, TopicName, topic_id, topic_name, uuid,
};
use protocol::share::LAG;
use protocol::{NO_ERROR, Operation, Resource};
use roles::controller::Image;
use roles::group::Name;
use roles::share::ShareKey;

use crate::api::groups::name;
use crate::api::{Handler, RequestContext};
use crate::coordinator::share::wire::wire_start;
use crate::coordinator::{CoordinatorError, SHARE_STATE_TOPIC};

impl Handler for DescribeShareGroupOffsetsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeShareGroupOffsetsResponse {
        let mut groups = Vec::new();
        for group in request.groups {
            let response = Group::default().with_group_id(group.group_id.clone());
            groups.push(match describe(context, group).await {
                Ok(topics) => response.with_topics(topics),
                Err(error) => response.with_error_code(error.code()),
            });
        }
        DescribeShareGroupOffsetsResponse::default().with_groups(groups)
    }
}

async fn describe<H: Host>(context: &RequestContext<H>, request: GroupRequest) -> Result<Vec<Topic>, CoordinatorError> {
    let (image, group) = (context.services.cluster.image(), name(&request.group_id));
    let wanted = match request.topics {
        Some(topics) => topics.into_iter().map(|topic| (topic.topic_name, topic.partitions)).collect(),
        None => initialized(context, &image, &group).await?,
    };
    let without_offsets = |(name, indexes): (TopicName, Vec<i32>)| {
        let denial = context.access.denial(Resource::Topic, &name);
        let id = image.topic_by_name(&name).filter(|_| denial.is_none()).map(|topic| uuid(topic.id));
        let partition = Partition::default().with_start_offset(-1).with_error_code(denial.unwrap_or(NO_ERROR));
        let partitions = indexes.into_iter().map(|index| partition.clone().with_partition_index(index)).collect();
        Topic::default().with_topic_name(name).with_topic_id(id.unwrap_or_default()).with_partitions(partitions)
    };
    let mut topics: Vec<Topic> = wanted.into_iter().map(without_offsets).collect();
    let mut existing = Vec::new();
    for topic in topics.iter_mut().filter(|_| image.topic_by_name(SHARE_STATE_TOPIC).is_some()) {
        for result in &mut topic.partitions {
            let partition = PartitionId { topic: topic_id(topic.topic_id), index: result.partition_index };
            existing.extend(image.partition(partition).map(|_| (ShareKey { group: group.clone(), partition }, result)));
        }
    }
    let keys: SortedSet<ShareKey> = existing.iter().map(|(key, _)| key.clone()).collect();
    let offsets = context.services.shares.offsets(keys).await;
    for (key, result) in existing {
        let offset = offsets.get(&key).ok_or(CoordinatorError::Unavailable)?;
        (result.start_offset, result.leader_epoch) = (wire_start(offset.start), offset.leader_epoch);
        LAG.set(&mut result.unknown_tagged_fields, offset.lag.unwrap_or(-1));
    }
    Ok(topics)
}

/// The partitions that have state and that the client may describe. As in Kafka, an unknown group has none.
async fn initialized<H: Host>(
    context: &RequestContext<H>,
    image: &Image,
    group: &Name,
) -> Result<Vec<(TopicName, Vec<i32>)>, CoordinatorError> {
    let description = match context.services.shares.describe(group.clone()).await {
        Err(CoordinatorError::Refused(_)) => return Ok(Vec::new()),
        description => description?,
    };
    let visible = description.initialized.into_iter().filter_map(|(id, partitions)| {
        let name = &image.topics.get(&id)?.name;
        let is_visible = context.access.permits(Operation::Describe, Resource::Topic, name);
        is_visible.then(|| (topic_name(name), partitions.into_iter().collect()))
    });
    Ok(visible.collect())
}
