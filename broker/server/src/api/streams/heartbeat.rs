//! StreamsGroupHeartbeat: a member renews its session, reports its tasks and gets its next assignment.

use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::streams::{TaskSet, Tasks, Topology};
use protocol::ErrorCode;
use protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse, error_message};
use roles::controller::check_topic_name;
use roles::group::streams::{StreamsAssignment, StreamsHeartbeat, StreamsRequest, StreamsResponse};

use super::{internal_topics, message, send};
use crate::api::groups::join_group::duration;
use crate::api::{Handler, RequestContext};
use crate::coordinator::{CoordinatorError, is_internal};

/// Kafka's defaults. Members use them only for warm-up tasks, which they never get here.
const TASK_OFFSET_INTERVAL_MS: i32 = 60_000;
const ACCEPTABLE_RECOVERY_LAG: i32 = 10_000;

impl Handler for StreamsGroupHeartbeatRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> StreamsGroupHeartbeatResponse {
        if !context.services.config.added().has_streams_protocol {
            return failed(
                ErrorCode::UnsupportedVersion,
                "group.coordinator.rebalance.protocols does not have streams",
            );
        }
        if let Err((code, why)) = check(&request) {
            return failed(code, &why);
        }
        let services = &context.services;
        let interval =
            services.config.added().streams.of_group(&services.cluster.image(), &request.group_id).heartbeat_interval;
        let (member_id, member_epoch) = (request.member_id.clone(), request.member_epoch);
        match send(services, StreamsRequest::Heartbeat(Box::new(heartbeat(context, request)))).await {
            Ok(StreamsResponse::Assignment(mut assignment)) => {
                internal_topics::create(context, &mut assignment, interval).await;
                let acceptable_recovery_lag = if context.version == 0 { 0 } else { ACCEPTABLE_RECOVERY_LAG };
                StreamsGroupHeartbeatResponse { acceptable_recovery_lag, ..assigned(member_id, *assignment, interval) }
            }
            Ok(StreamsResponse::Left) => {
                StreamsGroupHeartbeatResponse { member_id, member_epoch, ..Default::default() }
            }
            Ok(StreamsResponse::InvalidTopology(why)) => failed(ErrorCode::StreamsInvalidTopology, &why),
            Ok(_) => refused(&CoordinatorError::Unavailable),
            Err(error) => refused(&error),
        }
    }
}

fn heartbeat<H: Host>(context: &RequestContext<H>, request: StreamsGroupHeartbeatRequest) -> StreamsHeartbeat {
    StreamsHeartbeat {
        group: request.group_id,
        member: request.member_id,
        epoch: request.member_epoch,
        rack: request.rack_id,
        client_id: context.client_id.as_deref().unwrap_or("").into(),
        client_host: context.session.client_host.clone(),
        rebalance_timeout: (request.rebalance_timeout_ms != -1).then(|| duration(request.rebalance_timeout_ms)),
        topology: request.topology,
        owned: request.active_tasks.zip(request.standby_tasks).map(|(active, standby)| Tasks { active, standby }),
        process: request.process_id,
        endpoint: request.user_endpoint,
        tags: request.client_tags,
        endpoints_epoch: request.endpoint_information_epoch,
        shuts_down: request.shutdown_application,
    }
}

fn assigned(member_id: Arc<str>, assignment: StreamsAssignment, interval: Duration) -> StreamsGroupHeartbeatResponse {
    let warmup_tasks = assignment.tasks.as_ref().map(|_| TaskSet::default());
    let (active_tasks, standby_tasks) = assignment.tasks.map(|tasks| (tasks.active, tasks.standby)).unzip();
    StreamsGroupHeartbeatResponse {
        member_id,
        member_epoch: assignment.epoch,
        heartbeat_interval_ms: i32::try_from(interval.as_millis()).unwrap_or(i32::MAX),
        task_offset_interval_ms: TASK_OFFSET_INTERVAL_MS,
        status: Some(assignment.statuses),
        active_tasks,
        standby_tasks,
        warmup_tasks,
        endpoint_information_epoch: assignment.endpoints_epoch,
        partitions_by_user_endpoint: assignment.endpoints,
        ..Default::default()
    }
}

fn refused(error: &CoordinatorError) -> StreamsGroupHeartbeatResponse {
    StreamsGroupHeartbeatResponse { error_code: error.code(), error_message: message(error), ..Default::default() }
}

fn failed(code: ErrorCode, why: &str) -> StreamsGroupHeartbeatResponse {
    let error_message = Some(error_message(why).as_str().into());
    StreamsGroupHeartbeatResponse { error_code: code.code(), error_message, ..Default::default() }
}

/// Why a topology may not use one of its topics, whatever the client's permissions.
pub(in crate::api) fn forbidden_topic(topology: &Topology) -> Option<String> {
    topology.topics().find_map(|topic| match check_topic_name(topic) {
        Err(refusal) => Some(refusal.to_string()),
        Ok(()) => is_internal(topic).then(|| format!("a topology cannot use the internal topic {topic}")),
    })
}

/// The checks that Kafka makes before it looks up the group, in its order.
fn check(request: &StreamsGroupHeartbeatRequest) -> Result<(), (ErrorCode, String)> {
    let StreamsGroupHeartbeatRequest { member_epoch: epoch, topology, .. } = request;
    if let Some(why) = topology.as_ref().and_then(forbidden_topic) {
        return Err((ErrorCode::StreamsInvalidTopology, why));
    }
    let subtopologies = || topology.iter().flat_map(|topology| &topology.subtopologies);
    let tasks = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks].map(Option::as_ref);
    let (is_blank, joins) = (|text: &str| text.trim().is_empty(), *epoch == 0);
    let require = |is_kept: bool, rule: &str| is_kept.then_some(()).ok_or((ErrorCode::InvalidRequest, rule.to_owned()));
    require(request.instance_id.is_none(), "streams groups have no static members: remove group.instance.id")?;
    require(
        subtopologies().all(|one| one.source_patterns.is_empty()),
        "streams groups cannot subscribe by pattern: name the topics, or use group.protocol=classic",
    )?;
    require(!is_blank(&request.member_id) && !is_blank(&request.group_id), "the group id or member id is empty")?;
    require(!request.rack_id.as_deref().is_some_and(is_blank), "the rack id is empty")?;
    require(-1 <= *epoch, "the member epoch must be at least -1")?;
    require(joins == topology.is_some(), "a member must send its topology when it joins, and only then")?;
    require(!joins || request.rebalance_timeout_ms != -1, "a member that joins must send its rebalance timeout")?;
    require(
        !joins || tasks.iter().all(|tasks| tasks.is_some_and(|tasks| tasks.0.is_empty())),
        "a member that joins must send empty lists of tasks",
    )?;
    require(
        tasks.iter().all(|one| one.is_some() == tasks[0].is_some()),
        "a member must send all lists of tasks, or none",
    )?;
    match subtopologies().flat_map(|one| &one.changelog_topics).find(|topic| topic.partitions != 0) {
        Some(topic) => Err((
            ErrorCode::StreamsInvalidTopology,
            format!("changelog topic {} cannot have a partition count", topic.name),
        )),
        None => Ok(()),
    }
}
