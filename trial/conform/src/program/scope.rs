//! What a request may touch. Anything that is not known to stay within the program's own names is cluster-wide.

use serde_json::Value;

use super::Step;
use super::symbols::UNKNOWN_UUID;
use crate::wire::ZERO_UUID;
use crate::wire::schema::{self, Entity, Field, Kind};

/// Resource types of the configuration APIs.
pub(crate) const TOPIC_RESOURCE: i64 = 2;
pub(crate) const BROKER_RESOURCE: i64 = 4;
pub(crate) const GROUP_RESOURCE: i64 = 32;

/// These change nothing, whatever they name.
const HARMLESS: &[&str] = &[
    "ApiVersions",
    "DescribeAcls",
    "DescribeClientQuotas",
    "DescribeCluster",
    "DescribeConfigs",
    "DescribeQuorum",
    "DescribeUserScramCredentials",
    "ListConfigResources",
    "ListGroups",
    "ListTransactions",
];

/// These change at most what they name.
const CONFINED: &[&str] = &[
    "AddOffsetsToTxn",
    "AddPartitionsToTxn",
    "AlterConfigs",
    "AlterPartitionReassignments",
    "AlterReplicaLogDirs",
    "AlterShareGroupOffsets",
    "ConsumerGroupDescribe",
    "ConsumerGroupHeartbeat",
    "CreatePartitions",
    "CreateTopics",
    "DeleteGroups",
    "DeleteRecords",
    "DeleteShareGroupOffsets",
    "DeleteTopics",
    "DescribeGroups",
    "DescribeLogDirs",
    "DescribeProducers",
    "DescribeShareGroupOffsets",
    "DescribeTopicPartitions",
    "DescribeTransactions",
    "ElectLeaders",
    "EndTxn",
    "Fetch",
    "FindCoordinator",
    "Heartbeat",
    "IncrementalAlterConfigs",
    "InitProducerId",
    "JoinGroup",
    "LeaveGroup",
    "ListOffsets",
    "ListPartitionReassignments",
    "Metadata",
    "OffsetCommit",
    "OffsetDelete",
    "OffsetFetch",
    "OffsetForLeaderEpoch",
    "Produce",
    "ShareAcknowledge",
    "ShareFetch",
    "ShareGroupDescribe",
    "ShareGroupHeartbeat",
    "StreamsGroupDescribe",
    "StreamsGroupHeartbeat",
    "SyncGroup",
    "TxnOffsetCommit",
    "WriteTxnMarkers",
];

pub(crate) fn is_cluster_wide(step: &Step) -> bool {
    if HARMLESS.contains(&step.api.name) || has_only_own_principals(step) {
        return false;
    }
    let mut is_confined = CONFINED.contains(&step.api.name);
    each_field(step, &step.request, &mut |field, value, object| {
        is_confined &= match (field.name, entity(field, object)) {
            // No topic or transactional id can be empty, but a group id can.
            (_, Some(Entity::Topic | Entity::TransactionalId)) => is_own(value) || value.is_null() || value == "",
            (_, Some(Entity::Group)) => is_own(value),
            ("resource_name", _) => false,
            ("topic_id", _) => is_bound(value) || value == ZERO_UUID || value == UNKNOWN_UUID,
            ("session_id", _) => value == 0 || is_bound(value) && value.as_str().is_some_and(|id| id.ends_with("id")),
            // The coordinator of a share group needs an internal topic of its own.
            ("key_type", _) => value != 2,
            // Null means every partition.
            ("topic_partitions", _) => step.api.name != "ElectLeaders" || !value.is_null(),
            _ => true,
        };
    });
    !is_confined
}

/// Whether it is a request about ACLs, and these can only concern the program's own users.
pub(crate) fn has_only_own_principals(step: &Step) -> bool {
    let mut are_own = Vec::new();
    if step.api.name.ends_with("Acls") {
        each_field(step, &step.request, &mut |field, value, _| {
            are_own.extend(
                field
                    .name
                    .starts_with("principal")
                    .then(|| value.as_str().is_some_and(|name| name.starts_with("User:$"))),
            );
        });
    }
    !are_own.is_empty() && !are_own.contains(&false)
}

/// The topics, groups and transactional ids in `request`, which is the request of `step`, resolved or not.
pub(crate) fn names(step: &Step, request: &Value) -> Vec<(Entity, String)> {
    let mut names = Vec::new();
    each_field(step, request, &mut |field, value, object| {
        names.extend(entity(field, object).zip(value.as_str().map(str::to_owned)));
    });
    names
}

/// Calls `visitor` with each field of a request, or each element of an array of plain values, and the struct around it.
pub(crate) fn each_field(step: &Step, request: &Value, visitor: &mut dyn FnMut(&Field, &Value, &Value)) {
    schema::visit(&step.api.request, &mut request.clone(), &mut |fields, object| {
        for field in schema::of_version(fields, step.layout()) {
            match field.value_in(object) {
                Value::Array(items) if field.kind != Kind::Struct => {
                    items.iter().for_each(|item| visitor(field, item, object));
                }
                Value::Null if field.is_array && field.kind != Kind::Struct => {}
                value => visitor(field, value, object),
            }
        }
    });
}

/// What a field of `object` names.
pub(crate) fn entity(field: &Field, object: &Value) -> Option<Entity> {
    match (field.name, object["resource_type"].as_i64()) {
        ("resource_name", Some(TOPIC_RESOURCE)) => Some(Entity::Topic),
        ("resource_name", Some(GROUP_RESOURCE)) => Some(Entity::Group),
        _ => field.entity,
    }
}

fn is_own(name: &Value) -> bool {
    name.get("pad").unwrap_or(name).as_str().is_some_and(|name| name.starts_with('$'))
}

fn is_bound(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.starts_with('@') && text.contains('.'))
}
