//! Compares the subject's replies with the reference's, field by field.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use model::sorted::{SortedMap, SortedSet};
use serde_json::{Value, json};

use crate::intended::Intended;
use crate::program::{Program, Reply, Step};
use crate::report::printable;
use crate::session::{broken_rules, identity, is_rule, partition_count};
use crate::wire::schema::{Field, Kind};
use crate::wire::{NO_ERROR, error_codes, is_error_field, items};

/// The place of a difference in the whole response, such as a closed connection.
pub(crate) const RESPONSE: &str = "(response)";
/// The place of a difference in how long a response was held back.
pub(crate) const WAITED: &str = "(requests sent while it waited)";
pub(crate) const ABSENT: &str = "(absent)";
pub(crate) const KEPT: &str = "(kept)";
const PRESENT: &str = "(present)";
const UNEXPECTED_ERROR: &str = "UNKNOWN_SERVER_ERROR";
/// The error codes of requests that may have changed a broker.
const MAY_CHANGE_STATE: &[&str] = &[NO_ERROR, "MEMBER_ID_REQUIRED", UNEXPECTED_ERROR];

#[derive(Clone, Debug, PartialEq)]
pub struct Difference {
    /// The index of the request.
    pub step: usize,
    pub api: &'static str,
    /// Such as `topics[$topic0].partitions[1].error_code`.
    pub path: String,
    pub reference: Value,
    pub subject: Value,
    /// The error that both report for the struct around the field, if any.
    pub beside_error: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Comparison {
    /// Those that are not intended.
    pub differences: Vec<Difference>,
    /// The indexes of the intended differences that occurred.
    pub intended: BTreeSet<usize>,
    /// The indexes of the requests that were judged. Left out are those whose response varies between runs of the
    /// reference, and all that follow a difference in state.
    pub judged: Vec<usize>,
}

pub fn compare(program: &Program, expected: &[Reply], actual: &[Reply], intended: &Intended) -> Comparison {
    let mut comparison = Comparison::default();
    let mut steps: Vec<_> = program.steps.iter().zip(expected.iter().zip(actual)).enumerate().collect();
    // A response that was held back is judged after the request that first released it, which may be the cause.
    steps.sort_by_key(|(index, (_, (expected, actual)))| {
        let waited = [expected, actual].into_iter().filter(|reply| reply.body != Reply::NO_RESPONSE);
        (index.saturating_add(waited.map(|reply| reply.waited).min().unwrap_or(0)), Reverse(*index))
    });
    for (index, (step, (expected, actual))) in steps {
        if expected.body == Reply::VARIES {
            continue;
        }
        comparison.judged.push(index);
        let differences = differences(index, step, expected, actual);
        // It creates the topics where CreateTopics is not served. A broker may do so before or after its response.
        let is_first_metadata = index == 0 && step.api.name == "Metadata" && actual.body.is_object();
        let mut has_diverged = actual.body == Reply::UNREACHABLE
            || !step.is_read_only() && !is_first_metadata && differences.iter().any(Difference::implies_other_state);
        for difference in differences {
            match intended.entry_for(program, &difference) {
                Some(entry) => {
                    has_diverged |= intended.is_about_state(entry);
                    comparison.intended.insert(entry);
                }
                None => comparison.differences.push(difference),
            }
        }
        if has_diverged {
            break;
        }
    }
    comparison
}

impl Difference {
    /// The same for differences that probably have the same cause.
    pub fn signature(&self) -> String {
        if is_rule(&self.path) {
            return printable(&format!("{} {}: kept / broken", self.api, self.path));
        }
        let field = self.field();
        let is_exact = is_error_field(field) || field == RESPONSE;
        let class = |value: &Value| match value {
            Value::String(text) if is_exact || [ABSENT, PRESENT].contains(&text.as_str()) => text.clone(),
            Value::Null => "null".to_owned(),
            _ => "a value".to_owned(),
        };
        let beside = self.beside_error.as_ref().map_or(String::new(), |error| format!(" beside {error}"));
        let (path, reference, subject) = (self.general_path(), class(&self.reference), class(&self.subject));
        printable(&format!("{} {path}{beside}: {reference} / {subject}", self.api))
    }

    /// The path without what identifies a topic, a partition or a member. Names of settings and APIs stay.
    fn general_path(&self) -> String {
        let mut parts = self.path.split('[');
        let first = parts.next().unwrap_or_default().to_owned();
        parts.fold(first, |path, part| {
            let is_fixed = ["configs", "api_keys", "features"].iter().any(|list| path.ends_with(list));
            format!("{path}[{}", if is_fixed { part } else { part.find(']').map_or(part, |end| &part[end..]) })
        })
    }

    /// The last name in the path.
    pub fn field(&self) -> &str {
        let last = self.path.rsplit(']').find(|part| !part.is_empty()).unwrap_or_default();
        last.split('[').next().and_then(|names| names.rsplit('.').next()).unwrap_or_default()
    }

    fn implies_other_state(&self) -> bool {
        match self.field() {
            RESPONSE | WAITED => true,
            field if is_rule(field) => false,
            field if is_error_field(field) => [&self.reference, &self.subject]
                .into_iter()
                .any(|code| MAY_CHANGE_STATE.iter().any(|known| code == known)),
            _ if self.path.contains("configs") || self.beside_error.is_some() => false,
            field => !["error_message", "heartbeat_interval_ms", "protocol_type", "protocol_name"].contains(&field),
        }
    }
}

fn differences(index: usize, step: &Step, expected: &Reply, actual: &Reply) -> Vec<Difference> {
    let mut walk = Walk { step: index, api: step.api.name, found: Vec::new() };
    if !expected.body.is_object() || !actual.body.is_object() {
        let summary = |body: &Value| match error_codes(body).into_iter().find(|code| *code != NO_ERROR) {
            _ if !body.is_object() => body.clone(),
            code => json!(code.unwrap_or(NO_ERROR)),
        };
        walk.values(RESPONSE, &summary(&expected.body), &summary(&actual.body), None);
    } else if expected.waited != actual.waited {
        walk.values(WAITED, &json!(expected.waited), &json!(actual.waited), None);
    } else {
        walk.structs("", &step.api.response, &expected.body, &actual.body, None);
        for (rule, how) in broken_rules(&actual.body).filter(|(rule, _)| expected.body.get(rule).is_none()) {
            walk.values(rule, &json!(KEPT), how, None);
        }
    }
    // After an exception the reference builds its whole response in another way.
    if walk.found.iter().any(|difference| difference.reference == UNEXPECTED_ERROR) {
        walk.found.retain(|difference| difference.reference == UNEXPECTED_ERROR);
    }
    walk.found
}

struct Walk {
    step: usize,
    api: &'static str,
    found: Vec<Difference>,
}

impl Walk {
    fn structs(&mut self, path: &str, fields: &[Field], expected: &Value, actual: &Value, error: Option<&str>) {
        let path_of = |field: &Field| join(path, field.name);
        let mut error = error;
        if let Some(field) = fields.iter().find(|field| matches!(field.name, "error_code" | "partition_error_code")) {
            let (expected, actual) = (field.value_in(expected), field.value_in(actual));
            // Whatever else differs here follows from that.
            if expected != actual {
                return self.values(&path_of(field), expected, actual, None);
            }
            error = expected.as_str().filter(|code| *code != NO_ERROR).or(error);
        }
        let stable_end = expected["last_stable_offset"].as_i64();
        let fetched_last = |partition: &Value| items(&partition["records"]).last()?["last_offset"].as_i64();
        let shared_last = fetched_last(expected).min(fetched_last(actual));
        for field in fields {
            let (expected, actual) = (field.value_in(expected), field.value_in(actual));
            match (field.kind, expected, actual) {
                _ if expected == actual => {}
                // A fetch may end after any batch, such as at the end of a segment, but may not go on for too long.
                (Kind::Records, Value::Array(expected), Value::Array(actual))
                    if !expected.is_empty()
                        && !actual.is_empty()
                        && actual
                            .iter()
                            .skip(expected.len())
                            .all(|batch| batch["last_offset"].as_i64() < stable_end) =>
                {
                    let shared = expected.len().min(actual.len());
                    self.values(&path_of(field), &json!(expected[..shared]), &json!(actual[..shared]), error);
                }
                // It may also list aborted transactions that begin after its last record.
                (Kind::Struct, Value::Array(expected), Value::Array(actual))
                    if field.name == "aborted_transactions" =>
                {
                    let is_fetched =
                        |aborted: &&Value| Some(aborted["first_offset"].as_i64().unwrap_or(0)) <= shared_last;
                    let [expected, actual] =
                        [expected, actual].map(|all| all.iter().filter(is_fetched).cloned().collect());
                    self.lists(&path_of(field), &field.fields, [&expected, &actual], error);
                }
                (Kind::Struct, Value::Array(expected), Value::Array(actual)) => {
                    self.lists(&path_of(field), &field.fields, [expected, actual], error);
                }
                (Kind::Struct, Value::Object(_), Value::Object(_)) => {
                    self.structs(&path_of(field), &field.fields, expected, actual, error);
                }
                _ => self.values(&path_of(field), expected, actual, error),
            }
        }
    }

    /// Pairs the elements by their identity.
    fn lists(&mut self, path: &str, fields: &[Field], lists: [&Vec<Value>; 2], error: Option<&str>) {
        let mut by_identity: SortedMap<String, [Vec<&Value>; 2]> = SortedMap::new();
        for (side, list) in lists.into_iter().enumerate() {
            list.iter().for_each(|item| by_identity.entry(identity(fields, item)).or_default()[side].push(item));
        }
        for (identity, [expected, actual]) in by_identity {
            let path = format!("{path}[{}]", identity.replace(['[', ']'], "_"));
            if expected.len() == actual.len() {
                expected.iter().zip(actual).for_each(|(one, other)| self.structs(&path, fields, one, other, error));
                continue;
            }
            // A fetch session leaves out a partition without news, so only the reference's exception is in a response.
            if let ([only], []) = (&expected[..], &actual[..])
                && error_codes(only).into_iter().filter(|code| *code != NO_ERROR).eq([UNEXPECTED_ERROR])
            {
                self.values(&join(&path, "error_code"), &json!(UNEXPECTED_ERROR), &json!(ABSENT), None);
                continue;
            }
            let [expected, actual] = [expected, actual].map(|items| match items.len() {
                0 => json!(ABSENT),
                1 => json!(PRESENT),
                count => json!(format!("({count} times)")),
            });
            self.values(&path, &expected, &actual, error);
        }
    }

    /// Values without a schema, such as batches.
    fn values(&mut self, path: &str, expected: &Value, actual: &Value, error: Option<&str>) {
        let absent = json!(ABSENT);
        match (expected, actual) {
            _ if expected == actual || expected == Reply::VARIES => {}
            // Files of earlier releases lack the host of an ACL.
            _ if expected == "(set)" && path.ends_with(".host") && self.api.ends_with("Acls") => {}
            // Assignments are only counted on a broker that had several members, which a later request can decide.
            (count @ Value::String(_), topics @ Value::Array(_))
            | (topics @ Value::Array(_), count @ Value::String(_))
                if partition_count(topics) == *count => {}
            (Value::Object(one), Value::Object(other)) => {
                for name in one.keys().chain(other.keys()).collect::<SortedSet<_>>() {
                    let [expected, actual] = [one, other].map(|object| object.get(name).unwrap_or(&absent));
                    self.values(&join(path, name), expected, actual, error);
                }
            }
            (Value::Array(one), Value::Array(other)) if one.len() == other.len() && one[0].is_object() => {
                for (index, (expected, actual)) in one.iter().zip(other).enumerate() {
                    self.values(&format!("{path}[{index}]"), expected, actual, error);
                }
            }
            _ => self.found.push(Difference {
                step: self.step,
                api: self.api,
                path: path.to_owned(),
                reference: expected.clone(),
                subject: actual.clone(),
                beside_error: error.map(str::to_owned),
            }),
        }
    }
}

pub(crate) fn join(path: &str, name: &str) -> String {
    if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") }
}
