//! The parts of a request to the registry: its path, its query and its JSON.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Definition, Reference, Refusal, Registry};
use crate::limits::{REFERENCES_MAX, SCHEMA_DEPTH_MAX};
use crate::schema::{Format, depth, too_many_imports};

pub(super) struct Request<'a> {
    pub(super) path: Vec<String>,
    query: Vec<(String, String)>,
    body: &'a [u8],
}

/// Clients send an absent field also as null, or as an empty value.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaBody {
    schema: String,
    schema_type: Option<String>,
    references: Option<Vec<ReferenceBody>>,
    metadata: Option<Value>,
    rule_set: Option<Value>,
    id: Option<i64>,
    version: Option<i64>,
    schema_tags_to_add: Option<Value>,
    schema_tags_to_remove: Option<Value>,
}

#[derive(Deserialize)]
struct ReferenceBody {
    name: String,
    subject: String,
    version: i64,
}

impl<'a> Request<'a> {
    pub(super) fn new(target: &str, body: &'a [u8]) -> Result<Request<'a>, Refusal> {
        let decode = |text: &str| percent_decoded(text).ok_or(Refusal::new(400, "the URL has an invalid escape"));
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let path = path.split('/').filter(|segment| !segment.is_empty()).map(decode).collect::<Result<_, _>>()?;
        let pair = |(name, value): (&str, &str)| Ok((decode(name)?, decode(&value.replace('+', " "))?));
        let query = query.split('&').filter_map(|one| one.split_once('=')).map(pair).collect::<Result<_, _>>()?;
        Ok(Request { path, query, body })
    }

    pub(super) fn parameters(&self, name: &'a str) -> impl Iterator<Item = &str> {
        self.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn parameter(&self, name: &'a str) -> &str {
        self.parameters(name).next().unwrap_or_default()
    }

    /// Python writes `True`.
    pub(super) fn flag(&self, name: &'a str) -> bool {
        self.parameter(name).eq_ignore_ascii_case("true")
    }

    /// The part of a list that `offset` and `limit` select.
    pub(super) fn page<T: Into<Value>>(&self, items: impl IntoIterator<Item = T>) -> Value {
        let number = |name| self.parameter(name).parse().ok();
        items.into_iter().skip(number("offset").unwrap_or(0)).take(number("limit").unwrap_or(usize::MAX)).collect()
    }

    pub(super) fn json<T: DeserializeOwned>(&self) -> Result<T, Refusal> {
        serde_json::from_slice(self.body).map_err(|error| {
            Refusal::new(if error.is_data() { 422 } else { 400 }, format!("the request's body is invalid: {error}"))
        })
    }

    pub(super) fn definition(&self, registry: &Registry) -> Result<Definition, Refusal> {
        let body: SchemaBody = self.json()?;
        if [body.rule_set, body.schema_tags_to_add, body.schema_tags_to_remove].iter().flatten().any(has_content) {
            return Err(Refusal::unsupported("rule sets and changes of tags"));
        }
        if body.id.max(body.version).is_some_and(|number| 0 < number) {
            return Err(Refusal::unsupported("a schema with an id or a version of the client's choice"));
        }
        let format = match body.schema_type.unwrap_or_default().as_str() {
            "" | "AVRO" => Format::Avro,
            "PROTOBUF" => Format::Protobuf,
            "JSON" => Format::Json,
            other => return Err(Refusal::invalid_schema(format!("{other:?} is not AVRO, PROTOBUF or JSON"))),
        };
        let references = body.references.unwrap_or_default();
        if references.len() > REFERENCES_MAX {
            return Err(Refusal::invalid_schema(too_many_imports()));
        }
        let resolve = |ReferenceBody { name, subject, version }| {
            let found = registry.version(&subject, &version.to_string(), false);
            let found = found.map_err(|one| Refusal::invalid_schema(format!("reference {name}: {}", one.message)))?;
            Ok(Reference { name, subject, version: found.version, id: found.id })
        };
        let references = references.into_iter().map(resolve).collect::<Result<_, _>>()?;
        let mut metadata = body.metadata.filter(has_content).unwrap_or_default();
        metadata.as_object_mut().into_iter().for_each(|parts| parts.retain(|_, part| has_content(part)));
        metadata.sort_all_objects();
        if depth(&metadata) > SCHEMA_DEPTH_MAX {
            return Err(Refusal::new(422, "the metadata is nested too deeply"));
        }
        Ok(Definition { format, text: body.schema, references, metadata })
    }
}

pub(super) fn has_content(json: &Value) -> bool {
    match json {
        Value::Null => false,
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => fields.values().any(has_content),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => true,
    }
}

pub(crate) fn percent_decoded(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next()?);
    for part in parts {
        let (hex, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(hex, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}
