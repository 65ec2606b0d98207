//! ConsumerGroupHeartbeat: a member renews its session, reports its partitions and gets its next assignment (KIP-848).

use std::time::Duration;

use host::Host;
use protocol::ErrorCode;
use protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use protocol::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, StrBytes, topic_id, uuid};
use roles::controller::{CONSUMER_HEARTBEAT_INTERVAL, GROUP_SETTINGS};
use roles::group::{Answer, Ask, Assignor, ConsumerHeartbeat, GroupRequest, Groups, Name, Partitions, Refusal};

use super::join_group::duration;
use super::{name, name_or_none, wire};
use crate::api::{Handler, RequestContext};
use crate::coordinator::CoordinatorError;
use crate::coordinator::group::base;

/// First version in which the client must generate its member id (KIP-1082).
const OWN_MEMBER_ID_SINCE: i16 = 1;

impl Handler for ConsumerGroupHeartbeatRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ConsumerGroupHeartbeatResponse {
        let services = &context.services;
        let settings = services.config.added();
        if !settings.has_consumer_protocol {
            return ConsumerGroupHeartbeatResponse::default().with_error_code(ErrorCode::UnsupportedVersion.code());
        }
        if let Err(refusal) = check(context.version, &request, &settings.consumer_assignors) {
            return refused(&CoordinatorError::Refused(refusal));
        }
        let needs_partitions = model::planted!(
            services.host.planted(),
            "short-heartbeat-fenced",
            missing: "A heartbeat may leave out the member's partitions if they have not changed.",
            had: "a risk of KIP-848's optional fields",
            breaks: "members are fenced and rejoin again and again",
        );
        if needs_partitions && 0 < request.member_epoch && request.topic_partitions.is_none() {
            return refused(&CoordinatorError::Refused(Refusal::FencedMemberEpoch));
        }
        let owned = request.topic_partitions.map(|topics| {
            let mut owned = Partitions::new();
            for topic in topics {
                owned.entry(topic_id(topic.topic_id)).or_default().extend(topic.partitions);
            }
            owned
        });
        // In version 0 the broker generates the member id if the client sends none.
        let member = match request.member_id.as_str() {
            "" => format!("{:016x}{:016x}", services.host.entropy(), services.host.entropy()).into(),
            member => Name::from(member),
        };
        let heartbeat = ConsumerHeartbeat {
            group: name(&request.group_id),
            member,
            epoch: request.member_epoch,
            instance: name_or_none(request.instance_id.as_ref()),
            rack: name_or_none(request.rack_id.as_ref()),
            client_id: context.client_id.as_ref().map_or("", StrBytes::as_str).into(),
            client_host: context.session.client_host.clone(),
            rebalance_timeout: (request.rebalance_timeout_ms != -1).then(|| duration(request.rebalance_timeout_ms)),
            topics: request.subscribed_topic_names.map(|topics| topics.iter().map(|topic| name(topic)).collect()),
            pattern: name_or_none(request.subscribed_topic_regex.as_ref()),
            assignor: name_or_none(request.server_assignor.as_ref()),
            owned,
        };
        let own = GROUP_SETTINGS.duration(&services.cluster.image(), &heartbeat.group, CONSUMER_HEARTBEAT_INTERVAL);
        let is_leaving = heartbeat.epoch < 0;
        let interval =
            if is_leaving { Duration::ZERO } else { own.unwrap_or(services.config.groups.consumer_heartbeat_interval) };
        let request = GroupRequest::Base(Ask::Guide(heartbeat), context.access.viewer());
        match base(services.coordinators.send::<Groups>(request).await) {
            Ok(Answer::Guided(guided)) => ConsumerGroupHeartbeatResponse::default()
                .with_member_id(Some(wire(&guided.member)))
                .with_member_epoch(guided.epoch)
                .with_heartbeat_interval_ms(i32::try_from(interval.as_millis()).unwrap_or(i32::MAX))
                .with_assignment(guided.assigned.map(assignment)),
            Ok(_) => refused(&CoordinatorError::Unavailable),
            Err(error) => refused(&error),
        }
    }
}

fn assignment(assigned: Partitions) -> Assignment {
    let topic = |(topic, partitions): (model::TopicId, std::collections::BTreeSet<i32>)| {
        TopicPartitions::default().with_topic_id(uuid(topic)).with_partitions(partitions.into_iter().collect())
    };
    Assignment::default().with_topic_partitions(assigned.into_iter().map(topic).collect())
}

fn refused(error: &CoordinatorError) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse::default().with_error_code(error.code()).with_error_message(error.message())
}

/// The checks that Kafka makes before it looks up the group.
fn check(version: i16, request: &ConsumerGroupHeartbeatRequest, assignors: &[Assignor]) -> Result<(), Refusal> {
    let is_blank = |text: Option<&StrBytes>| text.is_some_and(|text| text.trim().is_empty());
    let invalid = |error| Err(Refusal::InvalidRequest(error));
    let epoch = request.member_epoch;
    if request.group_id.trim().is_empty() {
        return invalid("GroupId can't be empty.");
    }
    if is_blank(request.instance_id.as_ref()) || is_blank(request.rack_id.as_ref()) {
        return invalid("InstanceId and RackId can't be empty.");
    }
    if epoch < -2 {
        return invalid("MemberEpoch is invalid.");
    }
    if (OWN_MEMBER_ID_SINCE <= version || !matches!(epoch, 0 | -2)) && is_blank(Some(&request.member_id)) {
        return invalid("MemberId can't be empty.");
    }
    if epoch == -2 && request.instance_id.is_none() {
        return invalid("InstanceId can't be null.");
    }
    if epoch == 0 {
        if request.rebalance_timeout_ms == -1 {
            return invalid("RebalanceTimeoutMs must be provided in first request.");
        }
        if request.topic_partitions.as_ref().is_none_or(|owned| !owned.is_empty()) {
            return invalid("TopicPartitions must be empty when (re-)joining.");
        }
        if request.subscribed_topic_names.is_none() && request.subscribed_topic_regex.is_none() {
            return invalid("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.");
        }
    }
    match &request.server_assignor {
        Some(name) if assignors.iter().all(|assignor| assignor.name() != name.as_str()) => {
            Err(Refusal::UnsupportedAssignor)
        }
        _ => Ok(()),
    }
}
