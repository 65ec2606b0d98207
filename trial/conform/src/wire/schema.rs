//! The layout of each message, parsed from `protocol.txt`.
//!
//! ```text
//! error CODE NAME
//! api NAME KEY VERSIONS FLEXIBLE_VERSIONS
//! request | response | embedded NAME
//!   FIELD TYPE VERSIONS [nullable=VERSIONS] [tag=N] [default=VALUE] [entity=KIND]
//!     the fields of a struct, indented further
//! ```

use std::iter::Peekable;
use std::ops::RangeInclusive;
use std::str::Lines;
use std::sync::LazyLock;

use model::sorted::SortedMap;
use serde_json::{Value, json};

use super::{NO_ERROR, ZERO_UUID, is_error_field};

static PROTOCOL: LazyLock<Protocol> = LazyLock::new(|| parse(include_str!("protocol.txt")));

#[derive(Default)]
struct Protocol {
    errors: SortedMap<i64, &'static str>,
    apis: SortedMap<&'static str, Api>,
    embedded: SortedMap<&'static str, Vec<Field>>,
}

#[derive(Debug)]
pub(crate) struct Api {
    pub(crate) name: &'static str,
    pub(crate) key: i16,
    pub(crate) versions: RangeInclusive<i16>,
    /// The versions with compact lengths and tagged fields (KIP-482).
    pub(crate) flexible: RangeInclusive<i16>,
    pub(crate) request: Vec<Field>,
    pub(crate) response: Vec<Field>,
}

#[derive(Debug)]
pub(crate) struct Field {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) is_array: bool,
    pub(crate) versions: RangeInclusive<i16>,
    pub(crate) nullable: RangeInclusive<i16>,
    pub(crate) tag: Option<u32>,
    pub(crate) default: Value,
    pub(crate) entity: Option<Entity>,
    /// The fields of a struct.
    pub(crate) fields: Vec<Field>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Bool,
    Integer { bytes: usize, is_signed: bool },
    Float,
    String,
    Bytes,
    Records,
    Uuid,
    Struct,
}

/// What a field names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Entity {
    Topic,
    Group,
    TransactionalId,
    ProducerId,
    BrokerId,
}

pub(crate) fn apis() -> impl Iterator<Item = &'static Api> {
    PROTOCOL.apis.values()
}

pub(crate) fn api(name: &str) -> Option<&'static Api> {
    PROTOCOL.apis.get(name)
}

pub(crate) fn api_by_key(key: i16) -> Option<&'static Api> {
    apis().find(|api| api.key == key)
}

/// The fields of a `subscription` or an `assignment` of the classic consumer protocol.
pub(crate) fn embedded(name: &str) -> Option<&'static [Field]> {
    let message = match name {
        "subscription" => "ConsumerProtocolSubscription",
        "assignment" => "ConsumerProtocolAssignment",
        _ => return None,
    };
    PROTOCOL.embedded.get(message).map(Vec::as_slice)
}

pub(crate) fn error_name(code: i64) -> String {
    PROTOCOL.errors.get(&code).map_or_else(|| format!("ERROR_{code}"), |name| (*name).to_owned())
}

impl Api {
    /// The version in which a request of `version` is written: the nearest that exists.
    pub(crate) fn layout(&self, version: i16) -> i16 {
        version.clamp(*self.versions.start(), *self.versions.end())
    }
}

impl Field {
    /// The value of this field in `object`.
    pub(crate) fn value_in<'a>(&'a self, object: &'a Value) -> &'a Value {
        object.get(self.name).unwrap_or(&self.default)
    }
}

pub(crate) fn of_version(fields: &[Field], version: i16) -> impl Iterator<Item = &Field> {
    fields.iter().filter(move |field| field.versions.contains(&version))
}

/// Calls `visitor` with `object` and with each struct inside it, innermost first.
pub(crate) fn visit(fields: &[Field], object: &mut Value, visitor: &mut dyn FnMut(&[Field], &mut Value)) {
    if !object.is_object() {
        return;
    }
    for field in fields.iter().filter(|field| field.kind == Kind::Struct) {
        match object.get_mut(field.name) {
            Some(Value::Array(items)) => items.iter_mut().for_each(|item| visit(&field.fields, item, visitor)),
            Some(value) => visit(&field.fields, value, visitor),
            None => {}
        }
    }
    visitor(fields, object);
}

/// Removes the fields that `version` lacks, and those that have their default value.
pub(crate) fn minimize(fields: &[Field], version: i16, message: &mut Value) {
    visit(fields, message, &mut |fields, object| {
        let Value::Object(object) = object else { return };
        for field in fields {
            if !field.versions.contains(&version) || object.get(field.name) == Some(&field.default) {
                object.remove(field.name);
            }
        }
    });
}

/// Adds the default value of each missing field of `version`.
pub(crate) fn complete(fields: &[Field], version: i16, message: &mut Value) {
    visit(fields, message, &mut |fields, object| {
        let Value::Object(object) = object else { return };
        for field in of_version(fields, version) {
            object.entry(field.name).or_insert_with(|| field.default.clone());
        }
    });
}

fn parse(text: &'static str) -> Protocol {
    let mut protocol = Protocol::default();
    let mut lines = text.lines().peekable();
    while let Some(line) = lines.next() {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["error", code, name] => _ = protocol.errors.insert(number(code), name),
            ["api", name, key, versions, flexible] => {
                let [request, response] = ["request", "response"].map(|heading| {
                    assert_eq!(lines.next(), Some(heading), "protocol.txt: {name}");
                    parse_fields(&mut lines, 1)
                });
                let (key, versions, flexible) = (number(key), range(versions), range(flexible));
                protocol.apis.insert(name, Api { name, key, versions, flexible, request, response });
            }
            ["embedded", name] => _ = protocol.embedded.insert(name, parse_fields(&mut lines, 1)),
            _ => assert!(line.starts_with('#'), "protocol.txt: {line}"),
        }
    }
    protocol
}

fn parse_fields(lines: &mut Peekable<Lines<'static>>, depth: usize) -> Vec<Field> {
    let mut fields = Vec::new();
    while let Some(line) = lines.next_if(|line| line.len() - line.trim_start().len() == 2 * depth) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let option = |key: &str| words.iter().find_map(|word| word.strip_prefix(key)?.strip_prefix('='));
        let (name, is_array, kind) = (words[0], words[1].starts_with("[]"), kind(words[1].trim_start_matches("[]")));
        let default = match (option("default"), kind) {
            _ if is_error_field(name) => json!(NO_ERROR),
            (Some("null"), _) | (None, Kind::Records) => Value::Null,
            _ if is_array => json!([]),
            (default, Kind::Bool) => json!(default == Some("true")),
            (Some("0x7fffffff"), _) => json!(i32::MAX),
            (default, Kind::Integer { .. } | Kind::Float) => json!(default.map_or(0, number::<i64>)),
            (_, Kind::Uuid) => json!(ZERO_UUID),
            (_, Kind::Struct) => json!({}),
            (default, _) => json!(default.unwrap_or_default()),
        };
        fields.push(Field {
            name,
            kind,
            is_array,
            versions: range(words[2]),
            nullable: range(option("nullable").unwrap_or("none")),
            tag: option("tag").map(number),
            default,
            entity: option("entity").map(entity),
            fields: parse_fields(lines, depth + 1),
        });
    }
    fields
}

fn kind(text: &str) -> Kind {
    match text {
        "bool" => Kind::Bool,
        "float64" => Kind::Float,
        "string" => Kind::String,
        "bytes" => Kind::Bytes,
        "records" => Kind::Records,
        "uuid" => Kind::Uuid,
        "struct" => Kind::Struct,
        integer => {
            let bits: usize = number(integer.trim_start_matches('u').trim_start_matches("int"));
            Kind::Integer { bytes: bits / 8, is_signed: !integer.starts_with('u') }
        }
    }
}

fn entity(text: &str) -> Entity {
    match text {
        "topicname" => Entity::Topic,
        "groupid" => Entity::Group,
        "transactionalid" => Entity::TransactionalId,
        "producerid" => Entity::ProducerId,
        "brokerid" => Entity::BrokerId,
        _ => panic!("protocol.txt: unknown entity {text}"),
    }
}

fn range(text: &str) -> RangeInclusive<i16> {
    match (text.strip_suffix('+'), text.split_once('-')) {
        _ if text == "none" => RangeInclusive::new(0, -1),
        (Some(oldest), _) => number(oldest)..=i16::MAX,
        (_, Some((oldest, newest))) => number(oldest)..=number(newest),
        _ => number(text)..=number(text),
    }
}

fn number<T: std::str::FromStr>(text: &str) -> T {
    text.parse().unwrap_or_else(|_| panic!("protocol.txt: {text} is not a number"))
}
