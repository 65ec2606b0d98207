//! SyncGroup: a member's assignment, sent once the group leader has provided it.

use host::Host;
use protocol::ErrorCode;
use protocol::messages::{SyncGroupRequest, SyncGroupResponse};
use roles::group::{Answer, Ask, SyncGroup};

use super::{name, name_or_none, send_to_named_group, wire};
use crate::api::{Handler, RequestContext};

impl Handler for SyncGroupRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> SyncGroupResponse {
        let services = &context.services;
        let sync = SyncGroup {
            group: name(&request.group_id),
            member: name(&request.member_id),
            instance: name_or_none(request.group_instance_id.as_ref()),
            generation: request.generation_id,
            protocol_type: name_or_none(request.protocol_type.as_ref()),
            protocol: name_or_none(request.protocol_name.as_ref()),
            assignments: request
                .assignments
                .iter()
                .map(|one| (name(&one.member_id), one.assignment.to_vec().into()))
                .collect(),
        };
        let refused = |code| SyncGroupResponse::default().with_error_code(code);
        match send_to_named_group(services, Ask::Sync(sync)).await {
            Ok(Answer::Synced(synced)) => SyncGroupResponse::default()
                .with_protocol_type(Some(wire(&synced.protocol_type)))
                .with_protocol_name(Some(wire(&synced.protocol)))
                .with_assignment(synced.assignment),
            Ok(_) => refused(ErrorCode::UnknownServerError.code()),
            Err(error) => refused(error.code()),
        }
    }
}
