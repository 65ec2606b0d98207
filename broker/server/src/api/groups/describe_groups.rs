//! DescribeGroups: classic groups with their members.

use futures_util::future::join_all;
use host::Host;
use protocol::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use protocol::messages::{DescribeGroupsRequest, DescribeGroupsResponse, GroupId, error_message, string};
use protocol::{ErrorCode, Resource};
use roles::group::{Answer, Ask, DescribedMember, Refusal, State};

use super::list_groups::state;
use super::{name, wire};
use crate::api::authorization::OMITTED;
use crate::api::{Handler, RequestContext};
use crate::coordinator::CoordinatorError;

/// First version with GROUP_ID_NOT_FOUND. Earlier ones describe a missing group as Dead (KIP-1043).
const GROUP_NOT_FOUND_SINCE: i16 = 6;

impl Handler for DescribeGroupsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeGroupsResponse {
        let (services, version) = (&context.services, context.version);
        let describe = |group: GroupId| {
            let operations = if request.include_authorized_operations {
                context.access.operations(Resource::Group, &group)
            } else {
                OMITTED
            };
            let reply = services.coordinators.ask_group(Ask::Describe { group: name(&group) });
            async move {
                let response = DescribedGroup::default().with_group_id(group);
                match reply.await {
                    Ok(Answer::Described(group)) => response
                        .with_group_state(string(state(group.state)))
                        .with_authorized_operations(operations)
                        .with_protocol_type(wire(&group.protocol_type))
                        .with_protocol_data(wire(&group.protocol))
                        .with_members(group.members.into_iter().map(member).collect()),
                    Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
                    Err(CoordinatorError::Refused(Refusal::GroupIdNotFound)) => {
                        let dead = response.with_group_state(string(state(State::Dead)));
                        if version < GROUP_NOT_FOUND_SINCE {
                            return dead.with_authorized_operations(operations);
                        }
                        dead.with_error_code(ErrorCode::GroupIdNotFound.code())
                            .with_error_message(Some(error_message(&Refusal::GroupIdNotFound.to_string())))
                    }
                    Err(error) => response.with_error_code(error.code()),
                }
            }
        };
        let groups: Vec<_> = request.groups.into_iter().map(describe).collect();
        DescribeGroupsResponse::default().with_groups(join_all(groups).await)
    }
}

fn member(member: DescribedMember) -> DescribedGroupMember {
    DescribedGroupMember::default()
        .with_member_id(wire(&member.member))
        .with_group_instance_id(member.instance.as_ref().map(wire))
        .with_client_id(wire(&member.client_id))
        .with_client_host(wire(&member.client_host))
        .with_member_metadata(member.metadata)
        .with_member_assignment(member.assignment)
}
