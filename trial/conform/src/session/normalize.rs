//! Removes from a response what may legally differ between brokers, and replaces names and ids with their symbols.

use model::sorted::{SortedMap, SortedSet};
use serde_json::{Value, json};

use crate::program::symbols::{Symbols, kind_of};
use crate::program::{Program, Step, scope};
use crate::wire::schema::{self, Entity, Field, Kind};
use crate::wire::{NO_ERROR, ZERO_UUID, acquired_ranges, find, items};

/// Describe the machine or its past, or are written for people.
const IGNORED: &[&str] = &[
    "throttle_time_ms",
    "rack",
    "client_host",
    "log_dir",
    "documentation",
    "acknowledge_error_message",
    "batch_index_error_message",
    "finalized_features_epoch",
    "replica_directory_id",
    "listeners",
    "endpoint_information_epoch",
];
/// Of these, only whether they are set is compared.
const SET_OR_NOT: &[&str] =
    &["host", "port", "cluster_id", "partition_size", "total_bytes", "usable_bytes", "status_detail"];
/// The same, for the state of the metadata log.
const QUORUM: &[&str] =
    &["leader_epoch", "high_watermark", "log_end_offset", "last_fetch_timestamp", "last_caught_up_timestamp"];
/// The same for share groups, whose epochs also count when partitions were initialized.
const SHARE_EPOCHS: &[&str] = &["member_epoch", "group_epoch", "assignment_epoch"];
/// The partitions or tasks of a member.
const ASSIGNED: &[&str] =
    &["topic_partitions", "active_tasks", "standby_tasks", "active_partitions", "standby_partitions"];
/// Arrays whose order has a meaning.
const ORDERED: &[&str] = &["replica_nodes", "replicas", "synonyms"];
/// The fields that identify an element of an array, best first.
const IDENTITY: &[&str] = &[
    "name",
    "topic",
    "topic_name",
    "topic_id",
    "group_id",
    "transactional_id",
    "member_id",
    "subtopology_id",
    "status_code",
    "key",
    "feature",
    "resource_name",
    "api_key",
    "producer_id",
    "partition_index",
    "partition",
    "partition_id",
    "index",
];
const MINUTE_MS: i64 = 60_000;
const MONTH_MS: u64 = 30 * 24 * 3_600_000;
/// Longer strings are shown as their beginning and their length.
const SHOWN_BYTES_MAX: usize = 200;

pub(super) struct Normalizer<'a> {
    symbols: &'a Symbols,
    /// The symbol of each id that a response has bound, by the kind of id and its JSON text.
    labels: SortedMap<(&'static str, String), String>,
    /// The JSON text of each id in the requests.
    sent_ids: SortedSet<String>,
    sent_names: SortedSet<(Entity, String)>,
    /// Which member gets which partition is up to the assignor.
    has_several_members: bool,
}

impl<'a> Normalizer<'a> {
    pub(super) fn new(program: &Program, requests: &[Value], symbols: &'a Symbols) -> Normalizer<'a> {
        let mut labels = SortedMap::new();
        for (owner, ids) in &symbols.ids {
            let kind = kind_of(owner);
            let owner = &owner[..owner.floor_char_boundary(20)];
            for (number, id) in (1..).zip(ids) {
                let label = if number == 1 { format!("@{owner}.id") } else { format!("@{owner}.id#{number}") };
                labels.insert((kind, id.to_string()), label);
            }
        }
        let (mut sent_ids, mut sent_names) = (SortedSet::new(), SortedSet::new());
        for (step, request) in program.steps.iter().zip(requests) {
            scope::each_field(step, request, &mut |field, value, _| {
                sent_ids.extend(id_kind(field).map(|_| value.to_string()));
            });
            // Those in batches.
            sent_ids.extend(find(request, &|name| name == "producer_id").iter().map(|id| id.to_string()));
            sent_names.extend(scope::names(step, request));
        }
        let members = symbols.ids.iter().filter(|(owner, _)| owner.starts_with("member"));
        let has_assignor = program
            .steps
            .iter()
            .any(|step| matches!(step.api.name, "ConsumerGroupHeartbeat" | "StreamsGroupHeartbeat"));
        let has_several_members = has_assignor && members.map(|(_, ids)| ids.len()).sum::<usize>() > 1;
        Normalizer { symbols, labels, sent_ids, sent_names, has_several_members }
    }

    pub(super) fn normalize(&self, step: &Step, response: &mut Value) {
        // Before any name is replaced, and to save the work for a long list.
        schema::visit(&step.api.response, response, &mut |fields, object| self.drop_foreign(fields, object));
        schema::visit(&step.api.response, response, &mut |fields, object| {
            drop_unacquired_batches(object);
            for field in fields {
                let is_ignored = is_ignored(field, object);
                let Some(value) = object.get_mut(field.name) else { continue };
                if !is_ignored && *value != field.default {
                    self.field(step, field, value);
                }
                if (is_ignored || *value == field.default)
                    && let Value::Object(object) = object
                {
                    object.remove(field.name);
                }
            }
        });
    }

    /// Removes the topics, groups and transactions of others from lists.
    fn drop_foreign(&self, fields: &[Field], object: &mut Value) {
        for list in fields.iter().filter(|field| field.is_array && field.kind == Kind::Struct) {
            let Some(Value::Array(items)) = object.get_mut(list.name) else { continue };
            items.retain(|item| {
                list.fields.iter().all(|field| match (scope::entity(field, item), item[field.name].as_str()) {
                    // The name of a topic that was asked for by its id may be empty.
                    (Some(Entity::Topic), Some("")) => true,
                    (Some(entity), Some(name)) => {
                        name.starts_with(&self.symbols.prefix) || self.sent_names.contains(&(entity, name.to_owned()))
                    }
                    _ => true,
                })
            });
        }
    }

    /// The structs within `value` have been normalized already.
    fn field(&self, step: &Step, field: &Field, value: &mut Value) {
        // The host of an ACL is the client's choice.
        let is_masked = SET_OR_NOT.contains(&field.name) && !step.api.name.ends_with("Acls")
            || field.name == "coordinator_epoch"
            || step.api.name.starts_with("ShareGroup") && SHARE_EPOCHS.contains(&field.name)
            || step.api.name == "DescribeQuorum" && QUORUM.contains(&field.name);
        match (field.name, &mut *value) {
            (_, Value::Null) => {}
            (_, Value::Number(number)) if is_masked && number.as_i64() == Some(-1) => {}
            ("coordinator_epoch", _) => *value = json!(0),
            _ if is_masked => *value = json!("(set)"),
            ("error_message", Value::String(text)) if !text.is_empty() => *value = json!("(set)"),
            ("api_key", Value::Number(key)) => {
                let api = key.as_i64().and_then(|key| schema::api_by_key(key as i16));
                *value = api.map_or(value.clone(), |api| json!(api.name));
            }
            ("acquired_records", _) => *value = acquired_ranges(value).into(),
            (name, _) if self.has_several_members && ASSIGNED.contains(&name) => *value = partition_count(value),
            ("assignment" | "member_assignment", Value::Object(_)) if field.kind == Kind::Bytes => {
                self.untyped("", value);
                if let Some(topics) = value["assignment"].get_mut("assigned_partitions") {
                    sort_assignment(topics);
                    if self.has_several_members {
                        *topics = partition_count(topics);
                    }
                }
            }
            (_, Value::Array(items)) if field.is_array => {
                if field.kind != Kind::Struct {
                    items.iter_mut().for_each(|item| self.scalar(field, item));
                }
                if !ORDERED.contains(&field.name) {
                    items.sort_by_cached_key(|item| (identity(&field.fields, item), item.to_string()));
                }
            }
            _ if field.kind == Kind::Struct => {}
            _ => self.scalar(field, value),
        }
    }

    fn scalar(&self, field: &Field, value: &mut Value) {
        let broker_id = self.symbols.broker_id;
        let is_broker_id = field.entity == Some(Entity::BrokerId) && *value == broker_id
            || field.name == "resource_name" && value.as_str().and_then(|name| name.parse().ok()) == Some(broker_id);
        match id_kind(field) {
            _ if is_broker_id => *value = json!("@broker"),
            Some(kind) => self.id(kind, value),
            None => self.untyped(field.name, value),
        }
    }

    fn id(&self, kind: &'static str, value: &mut Value) {
        let text = value.to_string();
        match self.labels.get(&(kind, text.clone())) {
            Some(label) => *value = json!(label),
            None if *value == -1 || *value == "" || *value == ZERO_UUID || self.sent_ids.contains(&text) => {
                self.untyped("", value);
            }
            None => *value = json!(format!("(another {kind} id)")),
        }
    }

    /// A value for which the schema says no more than its name, such as a batch.
    fn untyped(&self, name: &str, value: &mut Value) {
        match value {
            Value::Number(_) if name == "producer_id" => self.id("producer", value),
            Value::Number(number) if name.contains("timestamp") || name.ends_with("time_ms") => {
                let Some(time_ms) = number.as_i64() else { return };
                let (start_ms, base_ms) = (self.symbols.start_ms, self.symbols.time_ms());
                if (start_ms - 5 * MINUTE_MS..start_ms + 30 * MINUTE_MS).contains(&time_ms) {
                    *value = json!("(now)");
                } else if time_ms.abs_diff(base_ms) < MONTH_MS {
                    *value = json!(format!("@time{:+}", time_ms - base_ms));
                }
            }
            Value::String(text) => {
                let length = text.len();
                *text = text.replace(&self.symbols.prefix, "$");
                if length > SHOWN_BYTES_MAX {
                    *text = format!("{}... ({length} bytes)", &text[..text.floor_char_boundary(16)]);
                }
            }
            Value::Array(items) => items.iter_mut().for_each(|item| self.untyped(name, item)),
            Value::Object(fields) => fields.iter_mut().for_each(|(name, of)| self.untyped(name, of)),
            _ => {}
        }
    }
}

/// Whether this field of `object` is left out of the comparison.
pub(crate) fn is_ignored(field: &Field, object: &Value) -> bool {
    let has_failed = || object.get("error_code").is_some_and(|code| code != NO_ERROR);
    IGNORED.contains(&field.name) || field.name == "error_message" && has_failed()
}

/// Which kind of id a broker chooses for this field, if any.
fn id_kind(field: &Field) -> Option<&'static str> {
    match field.name {
        "topic_id" => Some("topic"),
        "member_id" | "leader" => Some("member"),
        "session_id" => Some("session"),
        _ => (field.entity == Some(Entity::ProducerId)).then_some("producer"),
    }
}

/// What identifies a normalized element of an array of structs with these fields: its name, id or number.
pub(crate) fn identity(fields: &[Field], element: &Value) -> String {
    let mut candidates = IDENTITY.iter().filter_map(|name| fields.iter().find(|field| field.name == *name));
    let found = candidates.find_map(|field| match field.value_in(element) {
        Value::String(text) if text.is_empty() || text == ZERO_UUID => None,
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    });
    found.unwrap_or_default()
}

pub(crate) fn partition_count(topics: &Value) -> Value {
    match items(topics).iter().map(|topic| items(&topic["partitions"]).len()).sum::<usize>() {
        0 => json!([]),
        count => json!(format!("({count} partitions)")),
    }
}

fn sort_assignment(topics: &mut Value) {
    let Value::Array(topics) = topics else { return };
    for partitions in topics.iter_mut().filter_map(|topic| topic.get_mut("partitions")?.as_array_mut()) {
        partitions.sort_by_key(Value::as_i64);
    }
    topics.sort_by_cached_key(Value::to_string);
}

/// A ShareFetch response may have batches between the acquired ones. Consumers skip them.
fn drop_unacquired_batches(partition: &mut Value) {
    let acquired = acquired_ranges(&partition["acquired_records"]);
    let offset = |of: &Value, field: &str| of[field].as_i64().unwrap_or(0);
    let overlaps = |batch: &Value, range: &Value| {
        offset(batch, "base_offset") <= offset(range, "last_offset")
            && offset(range, "first_offset") <= offset(batch, "last_offset")
    };
    if let Some(Value::Array(batches)) = partition.get_mut("records").filter(|_| !acquired.is_empty()) {
        batches.retain(|batch| acquired.iter().any(|range| overlaps(batch, range)));
    }
}
