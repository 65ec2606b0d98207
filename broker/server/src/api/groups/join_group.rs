//! JoinGroup: the response is sent when the join phase of the rebalance completes.

use std::time::Duration;

use host::Host;
use protocol::ErrorCode;
use protocol::messages::join_group_response::JoinGroupResponseMember;
use protocol::messages::{JoinGroupRequest, JoinGroupResponse, StrBytes, string};
use roles::group::{Answer, Ask, JoinGroup, Joined, JoinedMember, Name, Protocol, Refusal};

use super::{name, name_or_none, send_to_named_group, wire};
use crate::api::{Handler, RequestContext};
use crate::coordinator::CoordinatorError;
use crate::coordinator::group::records::subscription;

/// First version in which a client handles MEMBER_ID_REQUIRED by rejoining with the given id.
const MEMBER_ID_REQUIRED_SINCE: i16 = 4;
const SKIP_ASSIGNMENT_SINCE: i16 = 9;
/// First version with a nullable protocol name. Earlier ones need a name even in an error response.
const NULL_PROTOCOL_SINCE: i16 = 7;

impl Handler for JoinGroupRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> JoinGroupResponse {
        let (services, version) = (&context.services, context.version);
        let member = request.member_id.clone();
        let session_timeout = duration(request.session_timeout_ms);
        let protocol_type = name(&request.protocol_type);
        let protocols = request.protocols.iter().map(|protocol| {
            let decoded = subscription(&protocol_type, &protocol.metadata);
            let (topics, owned) = decoded.map(|decoded| (decoded.topics, decoded.owned)).unzip();
            Protocol {
                name: name(&protocol.name),
                // Copied, because it outlives the request.
                metadata: protocol.metadata.to_vec().into(),
                topics: topics.map(|topics| topics.into_iter().map(Name::from).collect()),
                owned: owned.unwrap_or_default(),
            }
        });
        let join = JoinGroup {
            group: name(&request.group_id),
            member: name(&member),
            instance: name_or_none(request.group_instance_id.as_ref()),
            client_id: context.client_id.as_ref().map_or("", StrBytes::as_str).into(),
            client_host: context.session.client_host.clone(),
            session_timeout,
            rebalance_timeout: if version == 0 { session_timeout } else { duration(request.rebalance_timeout_ms) },
            protocols: protocols.collect(),
            protocol_type,
            takes_identity_first: MEMBER_ID_REQUIRED_SINCE <= version,
            may_skip_assignment: SKIP_ASSIGNMENT_SINCE <= version,
        };
        match send_to_named_group(services, Ask::Join(join)).await {
            Ok(Answer::Joined(joined)) => joined_response(version, joined),
            Ok(_) => refused(version, member, ErrorCode::UnknownServerError.code()),
            Err(CoordinatorError::Refused(Refusal::MemberIdRequired(given))) => {
                refused(version, wire(&given), ErrorCode::MemberIdRequired.code())
            }
            Err(error @ CoordinatorError::Refused(Refusal::GroupMaxSizeReached)) => {
                refused(version, StrBytes::default(), error.code())
            }
            Err(error) => refused(version, member, error.code()),
        }
    }
}

fn joined_response(version: i16, joined: Joined) -> JoinGroupResponse {
    let member = |member: JoinedMember| {
        JoinGroupResponseMember::default()
            .with_member_id(wire(&member.member))
            .with_group_instance_id(member.instance.as_ref().map(wire))
            .with_metadata(member.metadata)
    };
    JoinGroupResponse::default()
        .with_generation_id(joined.generation)
        .with_protocol_type(Some(wire(&joined.protocol_type)))
        .with_protocol_name(
            Some(wire(&joined.protocol)).filter(|name| version < NULL_PROTOCOL_SINCE || !name.is_empty()),
        )
        .with_leader(wire(&joined.leader))
        .with_skip_assignment(SKIP_ASSIGNMENT_SINCE <= version && joined.skips_assignment)
        .with_member_id(wire(&joined.member))
        .with_members(joined.members.into_iter().map(member).collect())
}

pub(in crate::api) fn refused(version: i16, member: StrBytes, code: i16) -> JoinGroupResponse {
    JoinGroupResponse::default()
        .with_error_code(code)
        .with_generation_id(-1)
        .with_protocol_name((version < NULL_PROTOCOL_SINCE).then(|| string("")))
        .with_member_id(member)
}

/// A negative time counts as zero.
pub(in crate::api) fn duration(milliseconds: i32) -> Duration {
    Duration::from_millis(u64::try_from(milliseconds).unwrap_or(0))
}
