//! ShareGroupHeartbeat: a member joins, leaves or renews its session, and gets its partitions.

use std::time::Duration;

use host::Host;
use protocol::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse, uuid};
use roles::controller::{GROUP_SETTINGS, SHARE_HEARTBEAT_INTERVAL};
use roles::group::share::{ShareHeartbeat, ShareRequest, ShareResponse};
use roles::group::{Answer, Ask, Partitions, Refusal};

use super::{INVALID_MEMBER_ID, ensure_state_topic, is_member_id};
use crate::api::groups::{name, name_or_none};
use crate::api::{Handler, RequestContext};
use crate::coordinator::CoordinatorError;

/// The interval while partitions initialize, so that a new group need not wait seconds for its first records.
const INITIALIZING_INTERVAL: Duration = Duration::from_millis(200);

impl Handler for ShareGroupHeartbeatRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ShareGroupHeartbeatResponse {
        heartbeat(context, request).await.unwrap_or_else(|error| {
            ShareGroupHeartbeatResponse::default().with_error_code(error.code()).with_error_message(error.message())
        })
    }
}

async fn heartbeat<H: Host>(
    context: &RequestContext<H>,
    request: ShareGroupHeartbeatRequest,
) -> Result<ShareGroupHeartbeatResponse, CoordinatorError> {
    check(&request).map_err(|why| CoordinatorError::Refused(Refusal::InvalidRequest(why)))?;
    ensure_state_topic(context);
    let (services, group) = (&context.services, name(&request.group_id));
    let own = GROUP_SETTINGS.duration(&services.cluster.image(), &group, SHARE_HEARTBEAT_INTERVAL);
    let heartbeat = ShareRequest::Heartbeat(ShareHeartbeat {
        member: name(&request.member_id),
        epoch: request.member_epoch,
        rack: name_or_none(request.rack_id.as_ref()),
        client_id: name_or_none(context.client_id.as_ref()).unwrap_or_default(),
        client_host: context.session.client_host.clone(),
        topics: request.subscribed_topic_names.map(|topics| topics.iter().map(|topic| name(topic)).collect()),
    });
    let answer = services.coordinators.ask_group(Ask::Share { group, request: heartbeat }).await?;
    let Answer::Share(ShareResponse::Heartbeat { epoch, assignment, is_initializing }) = answer else {
        return Err(CoordinatorError::Unavailable);
    };
    let interval = match own.unwrap_or(services.config.shares.heartbeat_interval) {
        _ if epoch < 0 => Duration::ZERO,
        usual if is_initializing => usual.min(INITIALIZING_INTERVAL),
        usual => usual,
    };
    Ok(ShareGroupHeartbeatResponse::default()
        .with_member_id(Some(request.member_id))
        .with_member_epoch(epoch)
        .with_heartbeat_interval_ms(i32::try_from(interval.as_millis()).unwrap_or(i32::MAX))
        .with_assignment(assignment.map(wire_assignment)))
}

fn wire_assignment(partitions: Partitions) -> Assignment {
    let topics = partitions.into_iter().map(|(topic, partitions)| {
        TopicPartitions::default().with_topic_id(uuid(topic)).with_partitions(partitions.into_iter().collect())
    });
    Assignment::default().with_topic_partitions(topics.collect())
}

fn check(request: &ShareGroupHeartbeatRequest) -> Result<(), &'static str> {
    if !is_member_id(&request.member_id) || request.member_id.trim().is_empty() {
        Err(INVALID_MEMBER_ID)
    } else if request.group_id.trim().is_empty() || request.rack_id.as_ref().is_some_and(|id| id.trim().is_empty()) {
        Err("the group id and the rack id must not be empty")
    } else if request.member_epoch < -1 {
        Err("the member epoch must be at least -1")
    } else if request.member_epoch == 0 && request.subscribed_topic_names.as_ref().is_none_or(Vec::is_empty) {
        Err("a member that joins must subscribe to a topic")
    } else {
        Ok(())
    }
}
