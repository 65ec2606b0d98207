//! Episodes of members of the classic protocol, and those that list and delete groups of any kind.

use serde_json::{Value, json};

use super::draft::{Draft, GroupProtocol, LONG_TIMEOUT_MS, MEMBERS, topic_name, with};
use super::offsets::member_identity;

/// From this version on, a new dynamic member is first given its id and must join again (KIP-394).
const MEMBER_ID_REQUIRED_FROM: i16 = 4;

fn actor(member: usize) -> Option<String> {
    Some(format!("member{member}"))
}

fn classic_members(draft: &Draft) -> Vec<usize> {
    (0..MEMBERS).filter(|member| draft.members[*member].protocol == Some(GroupProtocol::Classic)).collect()
}

/// Mostly one that has joined.
fn any_member(draft: &mut Draft) -> usize {
    let members = classic_members(draft);
    if members.is_empty() || draft.chance(5) { draft.below(MEMBERS) } else { draft.pick(&members) }
}

/// Preferably one that does not use the other protocol.
fn joining_member(draft: &mut Draft) -> usize {
    let member = draft.below(MEMBERS);
    if draft.members[member].protocol == Some(GroupProtocol::Consumer) { (member + 1) % MEMBERS } else { member }
}

/// A whole rebalance: a member joins, the other one follows, and both get their assignments.
pub(super) fn join(draft: &mut Draft) {
    let member = joining_member(draft);
    enter(draft, member);
    let mut members = classic_members(draft);
    for &other in members.iter().filter(|other| **other != member) {
        if draft.chance(40) {
            send_heartbeat(draft, other);
        }
        enter(draft, other);
    }
    if draft.chance(50) {
        members.reverse();
    }
    members.into_iter().for_each(|member| send_sync(draft, member));
}

/// Leaves the group in the middle of a rebalance.
pub(super) fn join_only(draft: &mut Draft) {
    let member = joining_member(draft);
    enter(draft, member);
}

/// A static member comes back without its member id, and its old id is used once more.
pub(super) fn restart(draft: &mut Draft) {
    let member = any_member(draft);
    if draft.members[member].is_static {
        draft.members[member].protocol = None;
        enter(draft, member);
        let request = with(membership(draft, member), json!({ "member_id": format!("@member{member}.old_id") }));
        draft.request("Heartbeat", request);
        send_sync(draft, member);
    }
}

fn enter(draft: &mut Draft, member: usize) {
    let is_static = draft.members[member].is_static;
    let version = draft.version_in("JoinGroup", if is_static { 5..=i16::MAX } else { 0..=i16::MAX });
    let topics = if draft.chance(85) { json!([topic_name(0)]) } else { json!([topic_name(0), topic_name(1)]) };
    let metadata = json!({ "subscription": { "topics": topics }, "version": draft.pick(&[0, 1, 3, 3, 3, 3, 3, 3]) });
    let names = draft.weighted(&[(20, &["range"][..]), (3, &["range", "sticky"]), (1, &["sticky"])]);
    let request = json!({
        "group_id": "$group0",
        "session_timeout_ms": if draft.chance(96) { LONG_TIMEOUT_MS } else { draft.pick(&[5_999, 1_800_001, -1]) },
        "rebalance_timeout_ms": LONG_TIMEOUT_MS,
        "protocol_type": if draft.chance(97) { "consumer" } else { "connect" },
        "protocols": names.iter().map(|name| json!({ "name": name, "metadata": metadata })).collect::<Value>(),
        "reason": draft.mostly(Value::Null, &[json!("a reason")]),
    });
    let request = with(request, member_identity(draft, member));
    let is_new = draft.members[member].protocol.replace(GroupProtocol::Classic) != Some(GroupProtocol::Classic);
    if is_new {
        draft.request_as(actor(member), "JoinGroup", version, with(request.clone(), json!({ "member_id": "" })));
    }
    if !is_new || !is_static && version >= MEMBER_ID_REQUIRED_FROM {
        draft.request_as(actor(member), "JoinGroup", version, request);
    }
}

fn membership(draft: &Draft, member: usize) -> Value {
    let request = json!({ "group_id": "$group0", "generation_id": format!("@member{member}.epoch") });
    with(request, member_identity(draft, member))
}

pub(super) fn sync(draft: &mut Draft) {
    let member = any_member(draft);
    send_sync(draft, member);
}

/// Every member sends assignments, as it is not known here which one leads. Only the leader's count.
fn send_sync(draft: &mut Draft, member: usize) {
    let assignments = classic_members(draft).into_iter().enumerate().map(|(partition, member)| {
        let partitions = json!({ "assigned_partitions": [{ "topic": topic_name(0), "partitions": [partition] }] });
        json!({ "member_id": format!("@member{member}.id"), "assignment": { "assignment": partitions, "version": 3 } })
    });
    let mut request = with(membership(draft, member), json!({ "assignments": assignments.collect::<Value>() }));
    if draft.chance(85) {
        request = with(request, json!({ "protocol_type": "consumer", "protocol_name": "range" }));
    }
    draft.request("SyncGroup", request);
}

pub(super) fn heartbeat(draft: &mut Draft) {
    let member = any_member(draft);
    send_heartbeat(draft, member);
}

fn send_heartbeat(draft: &mut Draft, member: usize) {
    draft.request("Heartbeat", membership(draft, member));
}

pub(super) fn leave(draft: &mut Draft) {
    let member = any_member(draft);
    let members = draft.some(2, |draft| {
        let leaving = if draft.chance(85) { member } else { draft.below(MEMBERS) };
        draft.members[leaving].protocol = None;
        // An administrator removes a static member by its instance id alone.
        let change =
            draft.weighted(&[(6, json!({})), (2, json!({ "member_id": "" })), (1, json!({ "reason": "done" }))]);
        with(member_identity(draft, leaving), change)
    });
    draft.request(
        "LeaveGroup",
        json!({ "group_id": "$group0", "member_id": format!("@member{member}.id"), "members": members }),
    );
}

pub(super) fn describe(draft: &mut Draft) {
    let request = json!({ "groups": draft.some(2, Draft::group), "include_authorized_operations": draft.chance(15) });
    draft.request("DescribeGroups", request);
}

pub(super) fn list(draft: &mut Draft) {
    let states = ["Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Reconciling", "stable", " EMPTY "];
    let states = draft.some(3, |draft| json!(draft.pick(&states)));
    let types = draft.some(2, |draft| json!(draft.pick(&["classic", "consumer", "Classic", "share"])));
    let [states, types] = [states, types].map(|filter| if draft.chance(35) { filter } else { Vec::new() });
    draft.request("ListGroups", json!({ "states_filter": states, "types_filter": types }));
}

pub(super) fn delete(draft: &mut Draft) {
    let request = json!({ "groups_names": draft.some(2, Draft::group) });
    draft.request("DeleteGroups", request);
}
