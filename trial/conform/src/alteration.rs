//! Changes one field in a broker's responses, to measure which differences the comparison notices.

use std::fmt;

use serde_json::{Value, json};

use crate::program::Step;
use crate::program::file::Case;
use crate::program::symbols::UNKNOWN_UUID;
use crate::wire::schema::{self, Api, Field, Kind};
use crate::wire::{NO_ERROR, is_error_field};

/// A small change of one field, wherever a response of its API has it.
#[derive(Clone, Debug)]
pub struct Alteration {
    api: &'static Api,
    /// The structs around the field, outermost first.
    parents: Vec<&'static Field>,
    field: &'static Field,
}

impl Alteration {
    /// One for each field in the responses of `api`. A list counts as a field, and so does each field of its elements.
    pub fn all(api: &str) -> Vec<Alteration> {
        let Some(api) = schema::api(api) else { return Vec::new() };
        let (mut all, mut structs) = (Vec::new(), vec![(Vec::new(), &api.response)]);
        while let Some((parents, fields)) = structs.pop() {
            let exists = |field: &&Field| api.versions.clone().any(|version| field.versions.contains(&version));
            for field in fields.iter().filter(exists) {
                if field.kind == Kind::Struct {
                    structs.push(([&parents[..], &[field]].concat(), &field.fields));
                }
                if field.kind != Kind::Struct || field.is_array {
                    all.push(Alteration { api, parents: parents.clone(), field });
                }
            }
        }
        all
    }

    /// Whether one of the saved responses has the struct that the field is in.
    pub fn applies_to(&self, case: &Case) -> bool {
        case.program
            .steps
            .iter()
            .zip(case.expected.iter().flatten())
            .any(|(step, reply)| self.is_in(step) && !holders(&self.parents, &mut reply.body.clone()).is_empty())
    }

    pub(crate) fn apply(&self, step: &Step, response: &mut Value) {
        for object in holders(&self.parents, response).into_iter().filter(|_| self.is_in(step)) {
            let mut value = altered(self.field, self.field.value_in(object));
            // On the wire, a new element of a list has all its fields.
            if self.field.kind == Kind::Struct && value == json!([{}]) {
                schema::complete(&self.field.fields, step.layout(), &mut value[0]);
            }
            object[self.field.name] = value;
        }
    }

    fn is_in(&self, step: &Step) -> bool {
        let has_version = |field: &&Field| field.versions.contains(&step.layout());
        step.api.key == self.api.key && self.parents.iter().chain([&self.field]).all(has_version)
    }
}

/// The structs at the end of `path`.
fn holders<'a>(path: &[&Field], value: &'a mut Value) -> Vec<&'a mut Value> {
    match (path, value) {
        (_, Value::Array(items)) => items.iter_mut().flat_map(|item| holders(path, item)).collect(),
        ([], object @ Value::Object(_)) => vec![object],
        // A tagged struct is absent while all its fields have their default.
        ([field, rest @ ..], Value::Object(object)) => {
            holders(rest, object.entry(field.name).or_insert_with(|| field.default.clone()))
        }
        _ => Vec::new(),
    }
}

fn altered(field: &Field, value: &Value) -> Value {
    match value {
        Value::Array(items) if !items.is_empty() => json!(items[1..]),
        _ if field.is_array => json!([altered_element(field, &Value::Null)]),
        _ => altered_element(field, value),
    }
}

fn altered_element(field: &Field, value: &Value) -> Value {
    match field.kind {
        _ if is_error_field(field.name) => json!(if value == NO_ERROR { "INVALID_REQUEST" } else { NO_ERROR }),
        Kind::Bool => json!(value != true),
        Kind::Integer { .. } => json!(value.as_i64().unwrap_or(0).wrapping_add(1)),
        Kind::Float => json!(value.as_f64().unwrap_or(0.0) + 1.0),
        Kind::String | Kind::Bytes => json!(format!("{}x", value.as_str().unwrap_or_default())),
        Kind::Uuid => json!(UNKNOWN_UUID),
        Kind::Records => value.clone(),
        Kind::Struct => json!({}),
    }
}

impl fmt::Display for Alteration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path: Vec<&str> = self.parents.iter().chain([&self.field]).map(|field| field.name).collect();
        write!(f, "{} {}", self.api.name, path.join("."))
    }
}
