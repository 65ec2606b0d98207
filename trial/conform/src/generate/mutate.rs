//! Changes one field of a request to a value that is stale, empty, oversized or duplicated, guided by its type.

use serde_json::{Value, json};

use super::draft::{Draft, padded};
use crate::program::symbols::{UNKNOWN_PRODUCER_ID, UNKNOWN_UUID, split_offset};
use crate::program::{Step, scope};
use crate::wire::schema::{self, Entity, Field, Kind};
use crate::wire::{ZERO_UUID, find};

/// Another value would make the response depend on timing or on other programs, or cost the broker dearly. The episodes
/// vary these themselves.
const FIXED: &[&str] = &[
    "max_wait_ms",
    "retention_time_ms",
    "duration_filter",
    "num_partitions",
    "count",
    "response_partition_limit",
    "resource_type",
    "records",
];
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// None if the request has no field to change, or the change would reach beyond the program's own names.
pub(super) fn mutated(draft: &mut Draft, original: &Step) -> Option<Step> {
    let mut step = original.clone();
    let (fields, version) = (&step.api.request, step.layout());
    if draft.chance(4) {
        let longest = padded("client", STRING_BYTES_MAX);
        step.client_id = draft.pick(&[Value::Null, json!(""), longest.clone(), json!("a b/é")]);
        // Kafka derives a member id from it that fits in no request, so the member cannot be removed afterwards.
        let leaves_a_group = step.api.name == "JoinGroup" && step.client_id == longest;
        return (draft.options.is_disposable || !leaves_a_group).then_some(step);
    }
    schema::complete(fields, version, &mut step.request);
    let is_candidate = |field: &&Field| !FIXED.contains(&field.name) && !field.name.ends_with("timeout_ms");
    let mut count = 0;
    schema::visit(fields, &mut step.request, &mut |fields, _| {
        count += schema::of_version(fields, version).filter(is_candidate).count();
    });
    let mut skipped = 0..draft.below(count);
    let mut is_done = false;
    schema::visit(fields, &mut step.request, &mut |fields, object| {
        for field in schema::of_version(fields, version).filter(is_candidate) {
            if !is_done && skipped.next().is_none() {
                is_done = true;
                object[field.name] = other_value(draft, field, version, field.value_in(object));
            }
        }
    });
    schema::minimize(fields, version, &mut step.request);
    (is_comparable(original, &step) && !scope::is_cluster_wide(&step)).then_some(step)
}

fn is_comparable(original: &Step, step: &Step) -> bool {
    let keeps =
        |field: &str| find(&step.request, &|name| name == field) == find(&original.request, &|name| name == field);
    match step.api.name {
        // Without topics it pages through those of all programs.
        "DescribeTopicPartitions" => step.request.get("topics").is_some(),
        // If a member names a protocol twice, Kafka fails to choose one and never responds.
        "JoinGroup" => {
            let names = find(&step.request["protocols"], &|field| field == "name");
            names.iter().enumerate().all(|(index, name)| !names[..index].contains(name))
        }
        // If a member rejoins with another instance id, Kafka keeps it under both.
        "ConsumerGroupHeartbeat" if step.request.get("member_epoch").is_none() => {
            keeps("instance_id") && (keeps("member_id") || step.request["instance_id"].is_null())
        }
        // Brokers count epochs differently, and assign partitions to a second member as they like.
        "ShareGroupHeartbeat" => {
            keeps("member_epoch")
                && keeps("member_id")
                && (keeps("group_id") || step.request.get("member_epoch").is_some())
        }
        // A broker may serve several partitions in any order.
        "ShareFetch" => keeps("topic_id") && keeps("partition_index"),
        // Kafka never responds about a partition that does not exist.
        "DescribeShareGroupOffsets" => keeps("partitions"),
        _ => true,
    }
}

fn other_value(draft: &mut Draft, field: &Field, version: i16, value: &Value) -> Value {
    if field.nullable.contains(&version) && !value.is_null() && draft.chance(25) {
        return Value::Null;
    }
    match value {
        Value::Array(items) if field.is_array && !items.is_empty() => {
            let (mut items, at) = (items.clone(), draft.below(items.len()));
            match draft.below(4) {
                0 => items.clear(),
                1 | 2 if field.kind != Kind::Struct => items[at] = other_element(draft, field, &items[at]),
                _ => items.push(items[at].clone()),
            }
            items.into()
        }
        Value::Array(_) if field.is_array && field.kind != Kind::Struct => {
            json!([other_element(draft, field, &Value::Null)])
        }
        _ if field.is_array => json!([]),
        _ => other_element(draft, field, value),
    }
}

fn other_element(draft: &mut Draft, field: &Field, value: &Value) -> Value {
    let symbol = value.as_str().filter(|text| text.starts_with('@')).map(|text| split_offset(text).0);
    // The same property of the other topic, member or producer, or its own earlier id.
    if let Some((owner, property)) = symbol.and_then(|symbol| symbol.split_once('.')).filter(|_| draft.chance(70)) {
        let other = if owner.ends_with('0') { owner.replace('0', "1") } else { owner.replace(['1', '2'], "0") };
        return json!(match property {
            "epoch" => format!("{owner}.epoch{}", draft.pick(&["-1", "-1", "+1", "-2"])),
            "id" if draft.chance(50) => format!("{owner}.old_id"),
            _ => format!("{other}.{property}"),
        });
    }
    match field.kind {
        Kind::Bool => json!(value != true),
        // Not one that a broker may have given to another program.
        Kind::Integer { .. } if field.entity == Some(Entity::ProducerId) => {
            json!(draft.pick(&[-1, -2, UNKNOWN_PRODUCER_ID]))
        }
        Kind::Integer { .. } if field.entity == Some(Entity::BrokerId) => {
            draft.pick(&[json!(-1), json!(-2), json!(1_000_000), json!("@broker")])
        }
        Kind::Integer { bytes, is_signed } => {
            let (max, near) = (i64::MAX >> (64 - 8 * bytes), value.as_i64().unwrap_or(0));
            let choices = [-1, 0, 1, 2, -2, max, -max - 1, near.saturating_add(1), near.saturating_sub(1)];
            json!(draft.pick(&choices).clamp(if is_signed { -max - 1 } else { 0 }, max))
        }
        Kind::Uuid => json!(draft.pick(&[ZERO_UUID, UNKNOWN_UUID])),
        Kind::String => other_string(draft, field, value),
        Kind::Bytes => json!(draft.pick(&["", "not a consumer's"])),
        Kind::Float | Kind::Records | Kind::Struct => value.clone(),
    }
}

fn other_string(draft: &mut Draft, field: &Field, value: &Value) -> Value {
    let own = value.as_str().filter(|name| name.starts_with('$')).or(field.entity.map(|_| "$name"));
    let Some(name) = own else {
        return draft.pick(&[json!(""), json!(""), json!("other"), json!(" "), padded("long", STRING_BYTES_MAX)]);
    };
    let other = if name.ends_with('0') { name.replace('0', "1") } else { name.replace(['1', '2'], "0") };
    let long = [249, 250, 1_000, STRING_BYTES_MAX].map(|length| padded(name, length));
    let usual = [json!(""), json!(other), json!(other), json!("$unused"), json!(format!("{name} é!"))];
    if draft.chance(25) { draft.pick(&long) } else { draft.pick(&usual) }
}
