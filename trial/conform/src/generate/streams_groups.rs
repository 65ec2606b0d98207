//! Episodes of members of streams groups (KIP-1071).

use serde_json::{Value, json};

use super::draft::{Draft, GroupProtocol, LONG_TIMEOUT_MS, MEMBERS, topic_name, with};
use crate::program::scope::GROUP_RESOURCE;

const LEAVES: i32 = -1;

/// Chooses the group's topology, and turns off the initial delay or makes it outlast the program.
pub(super) fn prepare(draft: &mut Draft) {
    draft.members.iter_mut().for_each(|member| member.is_static = false);
    draft.topology = topology(draft);
    let delay_ms = if draft.chance(8) { LONG_TIMEOUT_MS } else { 0 };
    let settings =
        [("streams.initial.rebalance.delay.ms", delay_ms), ("streams.num.standby.replicas", draft.pick(&[0, 1]))];
    configure(draft, &settings);
    if draft.chance(75) {
        join(draft);
    }
}

fn configure(draft: &mut Draft, settings: &[(&str, i32)]) {
    let configs: Vec<Value> =
        settings.iter().map(|(name, value)| json!({ "name": name, "value": value.to_string() })).collect();
    let resource = json!({ "resource_type": GROUP_RESOURCE, "resource_name": "$group0", "configs": configs });
    let version = draft.version("IncrementalAlterConfigs");
    draft.unmutated("IncrementalAlterConfigs", version, json!({ "resources": [resource] }));
}

pub(super) fn change_standby_replicas(draft: &mut Draft) {
    let replicas = draft.pick(&[0, 1, 2, 3]);
    configure(draft, &[("streams.num.standby.replicas", replicas)]);
}

fn topology(draft: &mut Draft) -> Value {
    let compact = json!([{ "key": "cleanup.policy", "value": "compact" }]);
    let changelog = json!([{
        "name": "$changelog",
        "replication_factor": draft.mostly(0, &[json!(1), json!(3)]),
        "topic_configs": draft.mostly(compact, &[json!([]), json!([{ "key": "unknown", "value": "1" }])]),
    }]);
    let repartition = json!([{ "name": "$repartition", "partitions": draft.pick(&[0, 0, 0, 1, 2]) }]);
    let [first, second] = [0, 1].map(topic_name);
    let writer =
        json!({ "subtopology_id": "0", "source_topics": [first], "repartition_sink_topics": ["$repartition"] });
    let reader =
        json!({ "subtopology_id": "1", "repartition_source_topics": repartition, "state_changelog_topics": changelog });
    let joined = json!({
        "source_topics": [second], "copartition_groups": [{ "source_topics": [0], "repartition_source_topics": [0] }],
    });
    let subtopologies = draft.weighted(&[
        (4, json!([{ "subtopology_id": "0", "source_topics": [first] }])),
        (5, json!([{ "subtopology_id": "0", "source_topics": [first], "state_changelog_topics": changelog }])),
        (2, json!([{ "subtopology_id": "0", "source_topics": [first, second] }])),
        (
            2,
            json!([{
                "subtopology_id": "0",
                "source_topics": [first, second],
                "copartition_groups": [{ "source_topics": [0, 1] }],
            }]),
        ),
        (4, json!([writer, reader])),
        (3, json!([writer, with(reader.clone(), joined)])),
        (1, json!([reader])),
    ]);
    json!({ "epoch": draft.pick(&[0, 0, 1]), "subtopologies": subtopologies })
}

/// Mostly one that has joined.
fn any_member(draft: &mut Draft) -> usize {
    let has_joined = |member: &usize| draft.members[*member].protocol == Some(GroupProtocol::Streams);
    let members: Vec<usize> = (0..MEMBERS).filter(has_joined).collect();
    if members.is_empty() || draft.chance(5) { draft.below(MEMBERS) } else { draft.pick(&members) }
}

/// `fields` are added to a heartbeat that says nothing new.
fn send(draft: &mut Draft, member: usize, fields: Value) {
    let request = json!({
        "group_id": "$group0",
        "member_id": format!("$member{member}"),
        "member_epoch": format!("@member{member}.epoch"),
        "endpoint_information_epoch": format!("@member{member}.endpoints"),
    });
    let version = draft.version("StreamsGroupHeartbeat");
    draft.request_as(Some(format!("member{member}")), "StreamsGroupHeartbeat", version, with(request, fields));
}

fn owned(active: Value, standby: Value) -> Value {
    json!({ "active_tasks": active, "standby_tasks": standby, "warmup_tasks": [] })
}

fn acknowledge(draft: &mut Draft, member: usize) {
    send(draft, member, owned(json!(format!("@member{member}.active")), json!(format!("@member{member}.standby"))));
}

pub(super) fn join(draft: &mut Draft) {
    let member = draft.below(MEMBERS);
    draft.members[member].protocol = Some(GroupProtocol::Streams);
    let topology = match draft.below(20) {
        0 => topology(draft),
        1 => with(draft.topology.clone(), json!({ "epoch": draft.pick(&[0, 1, 2]) })),
        _ => draft.topology.clone(),
    };
    let fields = json!({
        "member_epoch": 0,
        "endpoint_information_epoch": -1,
        "rebalance_timeout_ms": LONG_TIMEOUT_MS,
        "topology": topology,
        "process_id": format!("process{}", if draft.chance(25) { 0 } else { member }),
        "user_endpoint": draft.chance(35).then(|| json!({ "host": "app", "port": 7_000 + member })),
        "client_tags": draft.mostly(json!([]), &[json!([{ "key": "zone", "value": "a" }])]),
        "rack_id": draft.mostly(Value::Null, &[json!("rack")]),
    });
    send(draft, member, with(fields, owned(json!([]), json!([]))));
    for _ in 0..draft.pick(&[0, 1, 2, 2]) {
        acknowledge(draft, member);
    }
}

/// Enough heartbeats, at times, for tasks to move from one member to the other.
pub(super) fn heartbeat(draft: &mut Draft) {
    for _ in 0..draft.pick(&[1, 1, 2, 4]) {
        let member = any_member(draft);
        let others = [
            json!({}),
            json!({ "member_epoch": format!("@member{member}.epoch-1") }),
            with(owned(json!([]), json!([])), json!({ "member_epoch": format!("@member{member}.epoch-1") })),
            owned(json!([]), json!([])),
            json!({ "rack_id": "b" }),
            json!({ "shutdown_application": true }),
        ];
        if draft.chance(25) {
            let fields = draft.pick(&others);
            send(draft, member, fields);
        } else {
            acknowledge(draft, member);
        }
    }
}

pub(super) fn leave(draft: &mut Draft) {
    let (member, shuts_down) = (any_member(draft), draft.chance(15));
    send(draft, member, json!({ "member_epoch": LEAVES, "shutdown_application": shuts_down }));
    draft.members[member].protocol = None;
}

pub(super) fn describe(draft: &mut Draft) {
    let request =
        json!({ "group_ids": draft.some(2, Draft::group), "include_authorized_operations": draft.chance(15) });
    draft.request("StreamsGroupDescribe", request);
}
