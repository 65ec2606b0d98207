//! What the symbols of a program stand for in one run.
//!
//! ```text
//! $topic0  User:$user0        a name with this run's prefix
//! {"pad": TEXT, "to": 249}    TEXT, filled up to that length
//! @topic0.id  @member1.id  @member1.epoch  @member1.assignment  @producer0.id  @producer0.epoch  @session0.id
//!                             the value from the latest successful response that had one
//! @member1.active  @member1.standby  @member1.endpoints      the same for a streams group's tasks and endpoint epoch
//! @topic0.old_id  @member1.old_id  @producer0.old_id      the id before that
//! @session0.first  @session0.last      the first range of offsets that its latest ShareFetch with records acquired
//! @broker                     the broker's id
//! @log_dir                    the first log directory in the latest DescribeLogDirs response
//! @time                       ten minutes before the run started
//! @sequence                   in a batch: the next sequence number of its producer and epoch in its partition
//! @last_sequence              the first sequence number of the batch before
//! @producer0.epoch-1          any number, plus or minus a constant
//! ```

use model::sorted::SortedMap;
use serde_json::{Value, json};

use super::Step;
use crate::wire::{NO_ERROR, ZERO_UUID, acquired_ranges, items};

/// The id of a topic that has never existed.
pub(crate) const UNKNOWN_UUID: &str = "7e570000-0000-4000-8000-000000000000";
/// Higher than any producer id that a broker has given out.
pub(crate) const UNKNOWN_PRODUCER_ID: i64 = 1 << 50;
/// Keeps the timestamps that a program chooses apart from those that a broker takes from its clock.
const TIME_BEFORE_START_MS: i64 = 600_000;
const PADDED_BYTES_MAX: u64 = 16 << 20;

#[derive(Default)]
pub(crate) struct Symbols {
    pub(crate) prefix: String,
    pub(crate) broker_id: i64,
    pub(crate) start_ms: i64,
    values: SortedMap<String, Value>,
    /// The ids that each symbol was the first to have, oldest first.
    pub(crate) ids: SortedMap<String, Vec<Value>>,
    /// The first sequence number of the last batch, and the next one, by `sequence_key`.
    sequences: SortedMap<String, (i64, i64)>,
}

impl Symbols {
    pub(crate) fn new(prefix: String, broker_id: i64, start_ms: i64) -> Symbols {
        Symbols { prefix, broker_id, start_ms, ..Symbols::default() }
    }

    pub(crate) fn time_ms(&self) -> i64 {
        self.start_ms - TIME_BEFORE_START_MS
    }

    /// The request of `step`, with values in place of symbols.
    pub(crate) fn request(&self, step: &Step) -> Result<Value, String> {
        let mut request = self.resolve(&step.request)?;
        for topic in children(&mut request, "topic_data") {
            let topic_id = self.topic_id(topic);
            for partition in children(topic, "partition_data") {
                let index = partition["index"].as_i64().unwrap_or(0);
                for batch in children(partition, "records") {
                    let key = sequence_key(&topic_id, index, batch);
                    let (last, next) = self.sequences.get(&key).copied().unwrap_or_default();
                    batch["base_sequence"] = match batch["base_sequence"].as_str().map(split_offset) {
                        Some(("@sequence", offset)) => json!(next.saturating_add(offset) % (1 << 31)),
                        Some(("@last_sequence", offset)) => json!(last.saturating_add(offset) % (1 << 31)),
                        _ => continue,
                    };
                }
            }
        }
        Ok(request)
    }

    pub(crate) fn resolve(&self, value: &Value) -> Result<Value, String> {
        Ok(match value {
            Value::String(text) if text.starts_with('$') => json!(format!("{}{}", self.prefix, &text[1..])),
            Value::String(text) if text.starts_with("User:$") => json!(text.replacen('$', &self.prefix, 1)),
            Value::String(text) if text.starts_with('@') => self.look_up(text)?,
            Value::Array(items) => items.iter().map(|item| self.resolve(item)).collect::<Result<_, _>>()?,
            Value::Object(fields) if fields.contains_key("pad") => {
                let length = value["to"].as_u64().filter(|length| *length <= PADDED_BYTES_MAX);
                let (Value::String(text), Some(length)) = (self.resolve(&value["pad"])?, length) else {
                    return Err(format!("\"pad\" needs a string, and \"to\" a length up to {PADDED_BYTES_MAX}"));
                };
                json!(format!("{text}{}", "x".repeat((length as usize).saturating_sub(text.len()))))
            }
            Value::Object(fields) => {
                let fields = fields.iter().map(|(name, of)| Ok((name.clone(), self.resolve(of)?)));
                Value::Object(fields.collect::<Result<_, String>>()?)
            }
            _ => value.clone(),
        })
    }

    fn look_up(&self, text: &str) -> Result<Value, String> {
        let (symbol, offset) = split_offset(text);
        let (owner, property) = symbol[1..].rsplit_once('.').unwrap_or((&symbol[1..], ""));
        let kind = owner.trim_end_matches(|c: char| c.is_ascii_digit());
        let unbound = match (kind, property) {
            ("sequence" | "last_sequence", "") => return Ok(json!(text)),
            ("broker", "") => json!(self.broker_id),
            ("log_dir", "") => json!("/no/such/directory"),
            ("time", "") => json!(self.time_ms()),
            ("topic", "id" | "old_id") => json!(UNKNOWN_UUID),
            ("member", "id") => json!(""),
            ("member", "old_id") => json!("unknown-member"),
            ("member", "assignment" | "active" | "standby") => json!([]),
            ("member", "endpoints") => json!(0),
            ("member" | "session" | "producer", "epoch") | ("session", "id" | "old_id" | "first" | "last") => json!(0),
            ("producer", "id" | "old_id") => json!(UNKNOWN_PRODUCER_ID),
            _ => return Err(format!("unknown symbol {text}")),
        };
        let value = self.values.get(symbol).unwrap_or(&unbound);
        Ok(value.as_i64().map_or_else(|| value.clone(), |number| json!(number.saturating_add(offset))))
    }

    /// Takes the values of symbols from the response to `request`, which is the resolved request of `step`.
    pub(crate) fn bind(&mut self, step: &Step, request: &Value, response: &Value) {
        self.bind_topics(response);
        if step.api.name == "Produce" {
            return self.bind_sequences(request, response);
        }
        if let Some(path) = response["results"][0].get("log_dir") {
            self.values.insert("@log_dir".into(), path.clone());
        }
        let Some(actor) = step.actor.as_deref() else { return };
        let (id, epoch) = match (step.api.name, response["error_code"].as_str()) {
            ("JoinGroup", Some("MEMBER_ID_REQUIRED")) => (&response["member_id"], &Value::Null),
            ("JoinGroup", Some(NO_ERROR)) => (&response["member_id"], &response["generation_id"]),
            ("ConsumerGroupHeartbeat" | "ShareGroupHeartbeat" | "StreamsGroupHeartbeat", Some(NO_ERROR)) => {
                (&response["member_id"], &response["member_epoch"])
            }
            ("InitProducerId" | "EndTxn", Some(NO_ERROR)) => (&response["producer_id"], &response["producer_epoch"]),
            ("Fetch", Some(NO_ERROR)) if response["session_id"] != 0 => {
                (&response["session_id"], &json!(request["session_epoch"].as_i64().unwrap_or(0) + 1))
            }
            ("ShareFetch" | "ShareAcknowledge", Some(NO_ERROR)) => {
                (&Value::Null, &json!(request["share_session_epoch"].as_i64().unwrap_or(0) + 1))
            }
            ("ShareFetch" | "ShareAcknowledge", Some("SHARE_SESSION_NOT_FOUND")) => (&Value::Null, &json!(0)),
            _ => return,
        };
        if !id.is_null() && id != -1 && id != "" {
            self.set_id(actor, id);
        }
        // A member that has left keeps its last epoch, which is now stale.
        if epoch.as_i64().is_some_and(|epoch| epoch >= 0) {
            self.values.insert(format!("@{actor}.epoch"), epoch.clone());
        }
        if let Some(range) = acquired_ranges(&response["responses"][0]["partitions"][0]["acquired_records"]).first() {
            self.values.insert(format!("@{actor}.first"), range["first_offset"].clone());
            self.values.insert(format!("@{actor}.last"), range["last_offset"].clone());
        }
        if let Some(assignment) = response["assignment"].get("topic_partitions") {
            self.values.insert(format!("@{actor}.assignment"), assignment.clone());
        }
        let of_streams =
            [("active", "active_tasks"), ("standby", "standby_tasks"), ("endpoints", "endpoint_information_epoch")];
        for (symbol, field) in of_streams.into_iter().filter(|(_, field)| !response[field].is_null()) {
            self.values.insert(format!("@{actor}.{symbol}"), response[field].clone());
        }
    }

    /// Takes the ids of this run's topics from any response that lists topics with name and id.
    pub(crate) fn bind_topics(&mut self, response: &Value) {
        for topic in items(&response["topics"]).iter().filter(|topic| topic["error_code"] == NO_ERROR) {
            let name = topic["name"].as_str().and_then(|name| name.strip_prefix(&self.prefix));
            if let (Some(name), Some(id)) = (name, topic.get("topic_id").filter(|id| *id != ZERO_UUID)) {
                self.set_id(name, id);
            }
        }
    }

    fn set_id(&mut self, owner: &str, id: &Value) {
        if let Some(old) = self.values.insert(format!("@{owner}.id"), id.clone()).filter(|old| old != id) {
            self.values.insert(format!("@{owner}.old_id"), old);
        }
        // An id keeps its first owner, so that a later request does not change how an earlier response is shown.
        let mut of_kind = self.ids.iter().filter(|(other, _)| kind_of(other) == kind_of(owner));
        if !of_kind.any(|(_, ids)| ids.contains(id)) {
            self.ids.entry(owner.to_owned()).or_default().push(id.clone());
        }
    }

    fn bind_sequences(&mut self, request: &Value, response: &Value) {
        for topic in items(&request["topic_data"]) {
            let topic_id = self.topic_id(topic);
            for partition in items(&topic["partition_data"]) {
                let index = partition["index"].as_i64().unwrap_or(0);
                let is_appended = items(&response["responses"])
                    .iter()
                    .filter(|result| self.topic_id(result) == topic_id)
                    .flat_map(|result| items(&result["partition_responses"]))
                    .any(|result| result["index"] == index && result["error_code"] == NO_ERROR);
                for batch in items(&partition["records"]).iter().filter(|_| is_appended) {
                    let Some(first) = batch["base_sequence"].as_i64() else { continue };
                    let next = first + items(&batch["records"]).len() as i64;
                    let known = self.sequences.entry(sequence_key(&topic_id, index, batch)).or_default();
                    // Otherwise the batch was a duplicate.
                    if next > known.1 || known.1 >= 1 << 31 {
                        *known = (first, next);
                    }
                }
            }
        }
    }

    /// Of a topic in a Produce request or response, which has either a name or an id.
    fn topic_id(&self, topic: &Value) -> Value {
        let name = topic["name"].as_str().and_then(|name| name.strip_prefix(&self.prefix));
        name.and_then(|name| self.values.get(&format!("@{name}.id"))).unwrap_or(&topic["topic_id"]).clone()
    }
}

/// The kind of id that the owner of a symbol has.
pub(crate) fn kind_of(owner: &str) -> &'static str {
    ["member", "producer", "session"].into_iter().find(|kind| owner.starts_with(kind)).unwrap_or("topic")
}

fn sequence_key(topic_id: &Value, partition: i64, batch: &Value) -> String {
    format!("{topic_id} {partition} {} {}", batch["producer_id"], batch["producer_epoch"])
}

/// The objects in the array `field` of `object`.
fn children<'a>(object: &'a mut Value, field: &str) -> impl Iterator<Item = &'a mut Value> {
    object.get_mut(field).and_then(Value::as_array_mut).into_iter().flatten().filter(|item| item.is_object())
}

/// `@member0.epoch-1` is `@member0.epoch` and -1.
pub(crate) fn split_offset(text: &str) -> (&str, i64) {
    let split = text.rfind(['+', '-']).and_then(|at| Some((&text[..at], text[at..].parse().ok()?)));
    split.unwrap_or((text, 0))
}
