//! Episodes of members of the consumer protocol (KIP-848).

use serde_json::{Value, json};

use super::draft::{Draft, GroupProtocol, LONG_TIMEOUT_MS, MEMBERS, topic_name, with};

const LEAVES: i32 = -1;
/// A static member that will come back.
const LEAVES_FOR_NOW: i32 = -2;

/// Mostly one that has joined.
fn any_member(draft: &mut Draft) -> usize {
    let has_joined = |member: &usize| draft.members[*member].protocol == Some(GroupProtocol::Consumer);
    let members: Vec<usize> = (0..MEMBERS).filter(has_joined).collect();
    if members.is_empty() || draft.chance(5) { draft.below(MEMBERS) } else { draft.pick(&members) }
}

fn subscription(draft: &mut Draft) -> Value {
    let pattern = draft.pick(&["$topic.*", "$topic0", "$topic[01]", "$topic", "$(", "$(?<=a)b"]);
    draft.weighted(&[
        (14, json!({ "subscribed_topic_names": [topic_name(0)] })),
        (3, json!({ "subscribed_topic_names": [topic_name(0), topic_name(1)] })),
        (1, json!({ "subscribed_topic_names": [topic_name(1)] })),
        (1, json!({ "subscribed_topic_names": [] })),
        (3, json!({ "subscribed_topic_names": [], "subscribed_topic_regex": pattern })),
    ])
}

/// `fields` are added to a heartbeat that says nothing new.
fn send(draft: &mut Draft, member: usize, version: i16, fields: Value) {
    let request = json!({
        "group_id": "$group0",
        "member_id": format!("@member{member}.id"),
        "member_epoch": format!("@member{member}.epoch"),
        "instance_id": draft.members[member].is_static.then(|| format!("$instance{member}")),
    });
    draft.request_as(Some(format!("member{member}")), "ConsumerGroupHeartbeat", version, with(request, fields));
}

fn acknowledge(draft: &mut Draft, member: usize) {
    let version = draft.version("ConsumerGroupHeartbeat");
    send(draft, member, version, json!({ "topic_partitions": format!("@member{member}.assignment") }));
}

pub(super) fn join(draft: &mut Draft) {
    let mut member = draft.below(MEMBERS);
    if draft.members[member].protocol == Some(GroupProtocol::Classic) && draft.chance(85) {
        member = (member + 1) % MEMBERS;
    }
    let version = draft.version("ConsumerGroupHeartbeat");
    let mut fields = json!({
        "member_epoch": 0,
        "rebalance_timeout_ms": LONG_TIMEOUT_MS,
        "topic_partitions": [],
        "server_assignor": draft.mostly(Value::Null, &[json!("uniform"), json!("range"), json!("sticky")]),
        "rack_id": draft.mostly(Value::Null, &[json!("rack")]),
    });
    // From version 1 on, the member chooses its id (KIP-1082). A static member that restarts has a new one.
    if draft.members[member].protocol.replace(GroupProtocol::Consumer).is_none() || draft.chance(10) {
        let chosen = format!("$member{member}{}", draft.pick(&["", "b"]));
        fields["member_id"] = json!(if version == 0 { String::new() } else { chosen });
    }
    let fields = with(fields, subscription(draft));
    send(draft, member, version, fields);
    if draft.chance(70) {
        acknowledge(draft, member);
    }
}

/// Enough heartbeats, at times, for partitions to move from one member to the other.
pub(super) fn heartbeat(draft: &mut Draft) {
    for _ in 0..draft.pick(&[1, 1, 2, 4]) {
        let member = any_member(draft);
        if draft.chance(30) {
            let version = draft.version("ConsumerGroupHeartbeat");
            // It may have missed the last response.
            let epoch = format!("@member{member}.epoch{}", draft.pick(&["", "", "", "-1"]));
            let owned = draft.pick(&[Value::Null, Value::Null, json!([])]);
            send(draft, member, version, json!({ "member_epoch": epoch, "topic_partitions": owned }));
        } else {
            acknowledge(draft, member);
        }
    }
}

pub(super) fn change_subscription(draft: &mut Draft) {
    let (member, version) = (any_member(draft), draft.version("ConsumerGroupHeartbeat"));
    let others =
        [json!({ "subscribed_topic_regex": "" }), json!({ "server_assignor": "range" }), json!({ "rack_id": "b" })];
    let fields = if draft.chance(80) { subscription(draft) } else { draft.pick(&others) };
    send(draft, member, version, fields);
}

pub(super) fn leave(draft: &mut Draft) {
    let (member, version) = (any_member(draft), draft.version("ConsumerGroupHeartbeat"));
    let comes_back = draft.chance(if draft.members[member].is_static { 65 } else { 5 });
    send(draft, member, version, json!({ "member_epoch": if comes_back { LEAVES_FOR_NOW } else { LEAVES } }));
    draft.members[member].protocol = None;
}

pub(super) fn describe(draft: &mut Draft) {
    let request =
        json!({ "group_ids": draft.some(2, Draft::group), "include_authorized_operations": draft.chance(15) });
    draft.request("ConsumerGroupDescribe", request);
}
