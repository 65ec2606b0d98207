//! ShareGroupDescribe: share groups, their members and their assignments.

use host::Host;
use protocol::messages::share_group_describe_response::{Assignment, DescribedGroup, Member, TopicPartitions};
use protocol::messages::{ShareGroupDescribeRequest, ShareGroupDescribeResponse, string, topic_name, uuid};
use protocol::{ErrorCode, Resource};
use roles::controller::Image;
use roles::group::Name;
use roles::group::share::{ShareAssignment, ShareMember};

use crate::api::authorization::OMITTED;
use crate::api::groups::list_groups::state;
use crate::api::groups::name;
use crate::api::{Handler, RequestContext};

impl Handler for ShareGroupDescribeRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ShareGroupDescribeResponse {
        let (image, mut groups) = (context.services.cluster.image(), Vec::new());
        for id in request.group_ids {
            let response = DescribedGroup::default().with_group_id(id.clone());
            let operations =
                request.include_authorized_operations.then(|| context.access.operations(Resource::Group, &id));
            groups.push(match context.services.shares.describe(name(&id)).await {
                Ok(group) => response
                    .with_group_state(string(state(group.state)))
                    .with_group_epoch(group.epoch)
                    .with_assignment_epoch(group.epoch)
                    .with_assignor_name(string("simple"))
                    .with_members(group.members.into_iter().map(|one| member(&image, one)).collect())
                    .with_authorized_operations(operations.unwrap_or(OMITTED)),
                Err(_) if id.is_empty() => response.with_error_code(ErrorCode::InvalidGroupId.code()),
                Err(error) => response.with_error_code(error.code()).with_error_message(error.message()),
            });
        }
        ShareGroupDescribeResponse::default().with_groups(groups)
    }
}

fn member(image: &Image, (id, member, assignment): (Name, ShareMember, ShareAssignment)) -> Member {
    let topics = assignment.partitions.into_iter().filter_map(|(topic, partitions)| {
        let named = TopicPartitions::default().with_topic_name(topic_name(&image.topics.get(&topic)?.name));
        Some(named.with_topic_id(uuid(topic)).with_partitions(partitions.into_iter().collect()))
    });
    Member::default()
        .with_member_id(string(&id))
        .with_rack_id(member.rack.as_deref().map(string))
        .with_member_epoch(assignment.epoch)
        .with_client_id(string(&member.client_id))
        .with_client_host(string(&member.client_host))
        .with_subscribed_topic_names(member.topics.iter().map(|topic| topic_name(topic)).collect())
        .with_assignment(Assignment::default().with_topic_partitions(topics.collect()))
}
