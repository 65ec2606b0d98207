//! Episodes about the cluster itself. Those that could change it are dropped unless it is disposable, and are never
//! mutated: they name only nodes and features that do not exist.

use serde_json::{Value, json};

use super::draft::{Draft, topic_name};
use super::{offsets, records};
use crate::program::Step;
use crate::program::symbols::UNKNOWN_UUID;
use crate::wire::schema;

const UNKNOWN_NODE: i32 = 1_000_000;
/// A listener for clients refuses these, and does not advertise them.
const CONTROLLER_APIS: [&str; 10] = [
    "Vote",
    "BeginQuorumEpoch",
    "EndQuorumEpoch",
    "AlterPartition",
    "FetchSnapshot",
    "BrokerRegistration",
    "BrokerHeartbeat",
    "AllocateProducerIds",
    "AssignReplicasToDirs",
    "UpdateRaftVoter",
];

fn unchanged(draft: &mut Draft, api: &str, request: Value) {
    let version = draft.version(api);
    draft.unmutated(api, version, request);
}

pub(super) fn find_coordinator(draft: &mut Draft) {
    let keys = draft.some(3, |draft| json!(draft.pick(&["$group0", "$transactional0", "$group1", ""])));
    let request = json!({ "key": keys[0], "coordinator_keys": keys, "key_type": draft.below(2) });
    draft.request("FindCoordinator", request);
}

pub(super) fn api_versions(draft: &mut Draft) {
    let name = draft.mostly("trial-conform", &[json!("a b"), json!("-a"), json!("")]);
    draft.request("ApiVersions", json!({ "client_software_name": name, "client_software_version": "1.0" }));
}

pub(super) fn describe_cluster(draft: &mut Draft) {
    let request = json!({
        "include_cluster_authorized_operations": draft.chance(30),
        "endpoint_type": draft.mostly(1, &[json!(2), json!(0)]),
        "include_fenced_brokers": draft.chance(30),
    });
    draft.request("DescribeCluster", request);
}

pub(super) fn describe_quorum(draft: &mut Draft) {
    let name = draft.mostly("__cluster_metadata", &[topic_name(0)]);
    draft.request("DescribeQuorum", json!({ "topics": [{ "topic_name": name, "partitions": [{}] }] }));
}

/// Allows everyone to read one of the program's topics.
pub(super) fn acls(draft: &mut Draft) {
    let filter = json!({
        "resource_type_filter": 2, "resource_name_filter": topic_name(0), "operation": 1, "permission_type": 1,
    });
    let acl = json!({
        "resource_type": 2, "resource_name": topic_name(0),
        "principal": "User:*", "host": "*", "operation": 3, "permission_type": 3,
    });
    match draft.below(3) {
        0 => draft.request("DescribeAcls", filter),
        1 => unchanged(draft, "CreateAcls", json!({ "creations": [acl] })),
        _ => unchanged(draft, "DeleteAcls", json!({ "filters": [filter] })),
    }
}

/// Of a user that does not exist.
pub(super) fn describe_user(draft: &mut Draft) {
    if draft.chance(50) {
        let components = [json!({ "entity_type": "user", "match": "$user0" })];
        unchanged(draft, "DescribeClientQuotas", json!({ "components": components }));
    } else {
        unchanged(draft, "DescribeUserScramCredentials", json!({ "users": [{ "name": "$user0" }] }));
    }
}

/// One that is far too new, or has been removed from the protocol.
pub(super) fn unsupported_version(draft: &mut Draft) {
    let name = draft.pick(&["ApiVersions", "ApiVersions", "Metadata", "Fetch", "ListOffsets", "CreateTopics"]);
    let oldest = schema::api(name).map_or(0, |api| *api.versions.start());
    let version = if draft.chance(50) { oldest - 1 } else { 999 };
    draft.unmutated(name, version, json!({}));
}

pub(super) fn controller_request(draft: &mut Draft) {
    let Some(api) = schema::api(draft.pick(&CONTROLLER_APIS)) else { return };
    let version = api.versions.start() + draft.below(api.versions.len()) as i16;
    let ids = api.request.iter().filter(|field| matches!(field.name, "broker_id" | "voter_id"));
    let mut request = Value::Object(ids.map(|field| (field.name.to_owned(), json!(UNKNOWN_NODE))).collect());
    schema::minimize(&api.request, version, &mut request);
    draft.push(Step::new(api, version, request));
}

pub(super) fn update_features(draft: &mut Draft) {
    let updates = draft.some(2, |draft| {
        let (feature, level) =
            draft.pick(&[("no.such.feature", 1), ("", 1), ("metadata.version", 9_999), ("metadata.version", -1)]);
        json!({ "feature": feature, "max_version_level": level, "upgrade_type": draft.pick(&[1, 1, 2, 0]) })
    });
    let request = json!({ "feature_updates": updates, "validate_only": draft.chance(50) });
    unchanged(draft, "UpdateFeatures", request);
}

pub(super) fn change_nodes(draft: &mut Draft) {
    let cluster_id = draft.pick(&[Value::Null, json!("another-cluster")]);
    let mut voter = json!({ "cluster_id": cluster_id, "voter_id": UNKNOWN_NODE, "voter_directory_id": UNKNOWN_UUID });
    match draft.below(3) {
        0 => unchanged(draft, "UnregisterBroker", json!({ "broker_id": UNKNOWN_NODE })),
        1 => unchanged(draft, "RemoveRaftVoter", voter),
        _ => {
            // Without listeners, so that the controller has no address to contact.
            voter["timeout_ms"] = json!(1_000);
            unchanged(draft, "AddRaftVoter", voter);
        }
    }
}

/// Old clients commit offsets for the group with the empty id. All programs share it, so none lists its offsets.
pub(super) fn use_nameless_group(draft: &mut Draft) {
    let topics = draft.topics_with("partition_indexes", |_, index| json!(index));
    let requests = [
        ("OffsetCommit", json!({ "topics": offsets::offsets(draft) })),
        ("OffsetFetch", json!({ "topics": topics, "groups": [{ "topics": topics }] })),
        ("OffsetDelete", json!({ "topics": draft.topics_with("partitions", |_, _| json!({})) })),
        ("DescribeGroups", json!({ "groups": [""] })),
        ("ConsumerGroupDescribe", json!({ "group_ids": [""] })),
        ("DeleteGroups", json!({ "groups_names": [""] })),
        ("Heartbeat", json!({ "member_id": "member" })),
        ("LeaveGroup", json!({ "member_id": "member", "members": [{ "member_id": "member" }] })),
        ("SyncGroup", json!({ "member_id": "member" })),
        ("JoinGroup", json!({ "session_timeout_ms": 60_000, "protocol_type": "consumer" })),
        ("ConsumerGroupHeartbeat", json!({ "member_id": "member", "member_epoch": 1 })),
    ];
    for _ in 0..1 + draft.below(3) {
        let (api, request) = draft.pick(&requests);
        unchanged(draft, api, request);
    }
}

pub(super) fn write_internal_topic(draft: &mut Draft) {
    let mut request = records::produce_request(0, 0, json!([records::batch(draft)]));
    request["topic_data"][0]["name"] = json!(draft.pick(&["__consumer_offsets", "__transaction_state"]));
    let version = draft.version_in("Produce", 0..=12);
    draft.unmutated("Produce", version, request);
}
