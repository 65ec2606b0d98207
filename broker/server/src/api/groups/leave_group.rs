//! LeaveGroup: members leave a group, or an operator removes them.

use host::Host;
use protocol::messages::leave_group_request::MemberIdentity;
use protocol::messages::leave_group_response::MemberResponse;
use protocol::messages::{LeaveGroupRequest, LeaveGroupResponse};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::{Answer, Ask, Identity};

use super::{name, name_or_none, send_to_named_group};
use crate::api::{Handler, RequestContext};
use crate::coordinator::errors::group_code;

/// First version with several members in one request.
const BATCHED_SINCE: i16 = 3;

impl Handler for LeaveGroupRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> LeaveGroupResponse {
        let (services, version) = (&context.services, context.version);
        let members = if version < BATCHED_SINCE {
            vec![MemberIdentity::default().with_member_id(request.member_id)]
        } else {
            request.members
        };
        let identity = |member: &MemberIdentity| Identity {
            member: name(&member.member_id),
            instance: name_or_none(member.group_instance_id.as_ref()),
        };
        let leave = Ask::Leave { group: name(&request.group_id), members: members.iter().map(identity).collect() };
        let response = LeaveGroupResponse::default();
        match send_to_named_group(services, leave).await {
            Ok(Answer::Left(left)) => {
                let codes = left.iter().map(|one| one.as_ref().map_or_else(group_code, |()| NO_ERROR));
                if version < BATCHED_SINCE {
                    response.with_error_code(codes.sum())
                } else {
                    let one = |(member, code): (MemberIdentity, i16)| {
                        MemberResponse::default()
                            .with_member_id(member.member_id)
                            .with_group_instance_id(member.group_instance_id)
                            .with_error_code(code)
                    };
                    response.with_members(members.into_iter().zip(codes).map(one).collect())
                }
            }
            Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(error) => response.with_error_code(error.code()),
        }
    }
}
