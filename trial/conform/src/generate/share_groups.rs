//! Episodes of share groups (KIP-932).
//!
//! Workers fetch only the first partition of the first topic, because a broker may serve several in any order. A fetch
//! does not release records, because whether it then gets them back is a matter of timing.

use serde_json::{Value, json};

use super::draft::{Draft, MEMBERS, topic_name, with};
use super::records;
use crate::program::scope::GROUP_RESOURCE;

const ACCEPT: i8 = 1;
const RELEASE: i8 = 2;
const REJECT: i8 = 3;
const RENEW: i8 = 4;
/// Enough for a broker to load the partition's state.
const WAIT_MS: i32 = 100;

/// A group that has state for the topic, and some records.
pub(super) fn prepare(draft: &mut Draft) {
    let mutation_percent = std::mem::take(&mut draft.mutation_percent);
    let configs = json!([{ "name": "share.auto.offset.reset", "value": "earliest" }]);
    let resource = json!({ "resource_type": GROUP_RESOURCE, "resource_name": "$group0", "configs": configs });
    draft.request("IncrementalAlterConfigs", json!({ "resources": [resource] }));
    join(draft);
    produce(draft);
    if draft.chance(30) {
        change_offsets(draft);
        join(draft);
    }
    draft.mutation_percent = mutation_percent;
}

pub(super) fn produce(draft: &mut Draft) {
    let batch = records::batch(draft);
    draft.request("Produce", records::produce_request(0, 0, json!([batch])));
}

/// A member id with the program's prefix would be longer than the 36 characters that are allowed.
fn identity(worker: usize) -> Value {
    json!({ "group_id": "$group0", "member_id": format!("worker{worker}") })
}

fn send_heartbeat(draft: &mut Draft, fields: Value) {
    draft.request_as(Some("member0".into()), "ShareGroupHeartbeat", 1, with(identity(0), fields));
}

pub(super) fn join(draft: &mut Draft) {
    let topics = draft.mostly(json!([topic_name(0)]), &[json!([topic_name(0), topic_name(1)])]);
    let rack = draft.mostly(Value::Null, &[json!("rack")]);
    send_heartbeat(draft, json!({ "member_epoch": 0, "subscribed_topic_names": topics, "rack_id": rack }));
    send_heartbeat(draft, json!({ "member_epoch": "@member0.epoch" }));
}

pub(super) fn heartbeat(draft: &mut Draft) {
    let epoch = draft.mostly("@member0.epoch", &[json!("@member0.epoch+50"), json!(-2), json!(0)]);
    let topics = draft.mostly(Value::Null, &[json!([]), json!([topic_name(0)])]);
    send_heartbeat(draft, json!({ "member_epoch": epoch, "subscribed_topic_names": topics }));
}

pub(super) fn leave(draft: &mut Draft) {
    send_heartbeat(draft, json!({ "member_epoch": -1 }));
}

fn send_in_session(draft: &mut Draft, worker: usize, api: &str, batches: Value, fields: Value) {
    let topics = json!([{ "topic_id": "@topic0.id", "partitions": [{ "acknowledgement_batches": batches }] }]);
    let usual = json!({ "share_session_epoch": format!("@session{worker}.epoch"), "topics": topics });
    let version = draft.version(api);
    draft.request_as(Some(format!("session{worker}")), api, version, with(with(identity(worker), usual), fields));
}

fn send_fetch(draft: &mut Draft, worker: usize, batches: Value) {
    let (records, mode) = draft.pick(&[(500, 0), (500, 0), (500, 1), (1, 1), (2, 1), (1, 0)]);
    let limits = json!({
        "max_wait_ms": WAIT_MS, "min_bytes": 1, "max_records": records, "batch_size": 500, "share_acquire_mode": mode,
    });
    send_in_session(draft, worker, "ShareFetch", batches, limits);
}

pub(super) fn fetch(draft: &mut Draft) {
    let worker = draft.below(MEMBERS);
    send_fetch(draft, worker, json!([]));
}

/// Mostly for the first range that the worker acquired last.
fn batches(draft: &mut Draft, worker: usize, kind: i8) -> Value {
    let batch = |first: &str, last: &str, types: &[i8]| {
        let [first, last] = [first, last].map(|offset| format!("@session{worker}.{offset}"));
        json!({ "first_offset": first, "last_offset": last, "acknowledge_types": types })
    };
    let all = batch("first", "last", &[kind]);
    draft.weighted(&[
        (12, json!([all])),
        (2, json!([batch("last", "last", &[kind])])),
        (3, json!([batch("first", "first+1", &[kind, ACCEPT])])),
        (1, json!([all, all])),
        (1, json!([batch("first", "last+100", &[kind])])),
        (1, json!([batch("last+1", "first", &[kind])])),
    ])
}

/// A fetch, and an acknowledgement from the same worker or, seldom, from the other one.
pub(super) fn work(draft: &mut Draft) {
    let (holder, kind) = (draft.below(MEMBERS), draft.pick(&[ACCEPT, ACCEPT, RELEASE, RELEASE, REJECT, RENEW]));
    send_fetch(draft, holder, json!([]));
    let (sender, batches) = (holder ^ usize::from(draft.chance(10)), batches(draft, holder, kind));
    match kind {
        RENEW if draft.chance(40) => {
            send_in_session(draft, sender, "ShareFetch", batches, json!({ "is_renew_ack": true, "max_bytes": 0 }));
        }
        ACCEPT | REJECT if draft.chance(40) => send_fetch(draft, sender, batches),
        _ => send_in_session(draft, sender, "ShareAcknowledge", batches, json!({ "is_renew_ack": kind == RENEW })),
    }
}

/// Drives records to their delivery limit.
pub(super) fn keep_releasing(draft: &mut Draft) {
    let all =
        json!([{ "first_offset": "@session0.first", "last_offset": "@session0.last", "acknowledge_types": [RELEASE] }]);
    for _ in 0..6 {
        send_fetch(draft, 0, json!([]));
        send_in_session(draft, 0, "ShareAcknowledge", all.clone(), json!({}));
    }
}

pub(super) fn close_session(draft: &mut Draft) {
    let worker = draft.below(MEMBERS);
    let api = draft.pick(&["ShareAcknowledge", "ShareFetch"]);
    send_in_session(draft, worker, api, json!([]), json!({ "share_session_epoch": -1 }));
}

pub(super) fn describe(draft: &mut Draft) {
    let request =
        json!({ "group_ids": draft.some(2, Draft::group), "include_authorized_operations": draft.chance(15) });
    draft.request("ShareGroupDescribe", request);
}

pub(super) fn describe_offsets(draft: &mut Draft) {
    let topic = draft.topic();
    let named = json!([{ "topic_name": topic_name(topic), "partitions": [0] }]);
    let group = json!({ "group_id": draft.group(), "topics": draft.pick(&[Value::Null, named]) });
    draft.request("DescribeShareGroupOffsets", json!({ "groups": [group] }));
}

/// Mostly after the member has left. It must not come between two fetches: Kafka serves the old offsets from its cache
/// until the workers' connections close.
pub(super) fn change_offsets(draft: &mut Draft) {
    if draft.chance(85) {
        leave(draft);
    }
    let (group, topic) = (draft.group(), draft.topic());
    let (name, partition) =
        (topic_name(topic), json!({ "partition_index": draft.partition(topic), "start_offset": draft.below(2) }));
    match draft.below(4) {
        0 => draft.request("DeleteGroups", json!({ "groups_names": [group] })),
        1 => draft.request("DeleteShareGroupOffsets", json!({ "group_id": group, "topics": [{ "topic_name": name }] })),
        _ => {
            let topics = json!([{ "topic_name": name, "partitions": [partition] }]);
            draft.request("AlterShareGroupOffsets", json!({ "group_id": group, "topics": topics }));
        }
    }
    describe_offsets(draft);
}

/// What brokers send to the share coordinator, for a group of its own.
pub(super) fn use_share_coordinator(draft: &mut Draft) {
    // Each request relies on those before it, which a user might be denied.
    if draft.options.has_users {
        return;
    }
    // The first member makes a broker create the coordinator's topic.
    join(draft);
    let (state_epoch, leader_epoch) = (draft.pick(&[5, 5, 4]), draft.pick(&[3, 3, 2]));
    let batches =
        json!([{ "first_offset": 4, "last_offset": 6, "delivery_state": draft.pick(&[0, 2, 4]), "delivery_count": 1 }]);
    let write = json!({
        "state_epoch": state_epoch, "leader_epoch": leader_epoch, "start_offset": 2, "state_batches": batches,
    });
    let read = ("ReadShareGroupState", json!({ "leader_epoch": 3 }));
    for (api, partition) in [
        ("InitializeShareGroupState", json!({ "state_epoch": 5, "start_offset": 1 })),
        read.clone(),
        ("WriteShareGroupState", write),
        read.clone(),
        ("ReadShareGroupStateSummary", json!({})),
        ("DeleteShareGroupState", json!({})),
        read,
    ] {
        let topics = json!([{ "topic_id": "@topic0.id", "partitions": [partition] }]);
        draft.unmutated(api, 0, json!({ "group_id": "$group2", "topics": topics }));
    }
}
