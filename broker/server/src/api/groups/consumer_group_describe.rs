//! ConsumerGroupDescribe: consumer groups, their members, and each member's current and target assignment.

use futures_util::future::join_all;
use host::Host;
use protocol::messages::consumer_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use protocol::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, GroupId, string, topic_name, uuid,
};
use protocol::{ErrorCode, Resource};
use roles::controller::Image;
use roles::group::{Answer, Ask, ConsumerDescribed, Partitions};

use super::list_groups::state;
use super::{name, send_to_named_group, wire};
use crate::api::authorization::OMITTED;
use crate::api::{Handler, RequestContext};

/// First version whose response says which protocol a member uses.
const MEMBER_TYPE_SINCE: i16 = 1;
const CLASSIC_MEMBER: i8 = 0;
const CONSUMER_MEMBER: i8 = 1;

impl Handler for ConsumerGroupDescribeRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ConsumerGroupDescribeResponse {
        let (services, version) = (&context.services, context.version);
        if !services.config.added().has_consumer_protocol {
            let disabled = DescribedGroup::default().with_error_code(ErrorCode::UnsupportedVersion.code());
            let groups = request.group_ids.into_iter().map(|group| disabled.clone().with_group_id(group));
            return ConsumerGroupDescribeResponse::default().with_groups(groups.collect());
        }
        let image = services.cluster.image();
        let describe = |group: GroupId| {
            let operations = if request.include_authorized_operations {
                context.access.operations(Resource::Group, &group)
            } else {
                OMITTED
            };
            let image = &image;
            let reply = send_to_named_group(services, Ask::DescribeConsumers { group: name(&group) });
            async move {
                let response = DescribedGroup::default().with_group_id(group);
                match reply.await {
                    Ok(Answer::DescribedConsumers(group)) => response
                        .with_group_state(string(state(group.state)))
                        .with_authorized_operations(operations)
                        .with_group_epoch(group.epoch)
                        .with_assignment_epoch(group.target_epoch)
                        .with_assignor_name(string(group.assignor))
                        .with_members(group.members.into_iter().map(|one| member(image, version, one)).collect()),
                    Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
                    Err(error) => response.with_error_code(error.code()).with_error_message(error.message()),
                }
            }
        };
        let groups: Vec<_> = request.group_ids.into_iter().map(describe).collect();
        let groups = join_all(groups).await;
        ConsumerGroupDescribeResponse::default().with_groups(groups)
    }
}

fn member(image: &Image, version: i16, member: ConsumerDescribed) -> Member {
    let ConsumerDescribed { member: id, said: metadata, epoch, assigned, target } = member;
    let described = Member::default()
        .with_member_id(wire(&id))
        .with_instance_id(metadata.instance.as_ref().map(wire))
        .with_rack_id(metadata.rack.as_ref().map(wire))
        .with_member_epoch(epoch)
        .with_client_id(wire(&metadata.client_id))
        .with_client_host(wire(&metadata.client_host))
        .with_subscribed_topic_names(metadata.topics.iter().map(|topic| topic_name(topic)).collect())
        .with_subscribed_topic_regex(Some(metadata.pattern.as_ref().map(wire).unwrap_or_default()))
        .with_assignment(assignment(image, &assigned))
        .with_target_assignment(assignment(image, &target));
    let kind = if metadata.classic.is_some() { CLASSIC_MEMBER } else { CONSUMER_MEMBER };
    if version < MEMBER_TYPE_SINCE { described } else { described.with_member_type(kind) }
}

fn assignment(image: &Image, partitions: &Partitions) -> Assignment {
    let topic = |(topic, partitions): (&model::TopicId, &std::collections::BTreeSet<i32>)| {
        let known = image.topics.get(topic)?;
        let partitions = partitions.iter().copied().collect();
        let described = TopicPartitions::default().with_topic_id(uuid(*topic)).with_topic_name(topic_name(&known.name));
        Some(described.with_partitions(partitions))
    };
    Assignment::default().with_topic_partitions(partitions.iter().filter_map(topic).collect())
}
