//! Protobuf messages to JSON and back.
//!
//! This is not Protobuf's own JSON mapping: names stay as the schema has them, 64-bit integers are numbers, and
//! default values are shown, so that a field looks as it does in the other formats.

use prost_reflect::prost::Message;
use prost_reflect::prost::encoding::{WireType, encode_key, encode_varint};
use prost_reflect::{Cardinality, DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, ReflectMessage};
use serde_json::{Map, Value};

use super::Protobuf;
use super::text::{oneof, type_name};
use crate::formats::walk::{Budget, Misfit, from_bytes, from_double, from_float, to_bytes, to_double, to_float};

type Reflected = prost_reflect::Value;

/// Has the bytes of the fields that the schema lacks, so that a comparison does not overlook them.
const UNKNOWN_FIELD: &str = "@unknown";

impl Protobuf {
    pub(in crate::formats) fn decode(&self, indexes: &[usize], bytes: &[u8]) -> Result<(Value, String), String> {
        let of = self.message(indexes)?;
        let name = of.full_name().to_owned();
        let message = DynamicMessage::decode(of, bytes).map_err(|error| {
            let cause = error.to_string().replace("failed to decode Protobuf message: ", "");
            format!("no valid {name}: {}", cause.replace("buffer underflow", "the data ends too early"))
        })?;
        Ok((read_message(&message, &mut Budget::default(), 0).map_err(Misfit::message)?, name))
    }

    pub(in crate::formats) fn encode(&self, indexes: &[usize], json: &Value) -> Result<Vec<u8>, String> {
        write_message(&self.message(indexes)?, json, &mut Budget::default(), 0).map_err(Misfit::message)
    }
}

/// `google.protobuf.StringValue` and the like stand for their one field.
fn wrapped(of: &MessageDescriptor) -> Option<FieldDescriptor> {
    of.get_field(1).filter(|_| of.parent_file().name() == "google/protobuf/wrappers.proto")
}

fn read_message(message: &DynamicMessage, budget: &mut Budget, depth: usize) -> Result<Value, Misfit> {
    let of = message.descriptor();
    if let Some(field) = wrapped(&of) {
        return read(&field.kind(), &message.get_field(&field), budget, depth);
    }
    let mut object = Map::new();
    for field in of.fields() {
        budget.visit(depth)?;
        budget.spend(field.name().len())?;
        let value = match message.has_field(&field) || !field.supports_presence() {
            true => read(&field.kind(), &message.get_field(&field), budget, depth + 1),
            false if field.cardinality() == Cardinality::Required => Err("it is required, and missing".into()),
            false if oneof(&field).is_some() => continue,
            false if field.field_descriptor_proto().default_value.is_some() => {
                read(&field.kind(), &message.get_field(&field), budget, depth + 1)
            }
            false => Ok(Value::Null),
        };
        object.insert(field.name().into(), value.map_err(|misfit| misfit.within(field.name()))?);
    }
    for (extension, value) in message.extensions() {
        object.insert(extension.full_name().into(), read(&extension.kind(), value, budget, depth + 1)?);
    }
    let mut unknown = Vec::new();
    message.unknown_fields().for_each(|field| field.encode(&mut unknown));
    if !unknown.is_empty() {
        object.insert(UNKNOWN_FIELD.into(), from_bytes(&unknown));
    }
    Ok(object.into())
}

fn read(kind: &Kind, value: &Reflected, budget: &mut Budget, depth: usize) -> Result<Value, Misfit> {
    budget.visit(depth)?;
    let json = match value {
        Reflected::Bool(truth) => (*truth).into(),
        Reflected::I32(number) => (*number).into(),
        Reflected::I64(number) => (*number).into(),
        Reflected::U32(number) => (*number).into(),
        Reflected::U64(number) => (*number).into(),
        Reflected::F32(number) => from_float(*number),
        Reflected::F64(number) => from_double(*number),
        Reflected::String(text) => text.as_str().into(),
        Reflected::Bytes(bytes) => from_bytes(bytes),
        Reflected::EnumNumber(number) => {
            kind.as_enum().and_then(|of| of.get_value(*number)).map_or((*number).into(), |one| one.name().into())
        }
        Reflected::Message(message) => return read_message(message, budget, depth),
        Reflected::List(items) => {
            let item = |(index, item)| read(kind, item, budget, depth + 1).map_err(|misfit| misfit.within(index));
            items.iter().enumerate().map(item).collect::<Result<_, _>>()?
        }
        Reflected::Map(entries) => {
            let kind = kind.as_message().ok_or("a map has no entry type")?.map_entry_value_field().kind();
            let mut entries: Vec<_> = entries.iter().map(|(key, value)| (key_text(key), value)).collect();
            entries.sort_by(|one, other| one.0.cmp(&other.0));
            let mut object = Map::new();
            for (key, value) in entries {
                let value = read(&kind, value, budget, depth + 1).map_err(|misfit| misfit.within(&key))?;
                object.insert(key, value);
            }
            object.into()
        }
    };
    budget.spend(json.as_str().map_or(0, str::len))?;
    Ok(json)
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(truth) => truth.to_string(),
        MapKey::I32(number) => number.to_string(),
        MapKey::I64(number) => number.to_string(),
        MapKey::U32(number) => number.to_string(),
        MapKey::U64(number) => number.to_string(),
        MapKey::String(text) => text.clone(),
    }
}

/// Field by field, because a `DynamicMessage` would write a map in the order of its hashes.
fn write_message(of: &MessageDescriptor, json: &Value, budget: &mut Budget, depth: usize) -> Result<Vec<u8>, Misfit> {
    let mut out = Vec::new();
    if let Some(field) = wrapped(of) {
        return write_field(&field, json, &mut out, budget, depth).map(|()| out);
    }
    let object = json.as_object().ok_or_else(|| Misfit::expected(&format!("a message {}", of.full_name()), json))?;
    if let Some(key) = object.keys().find(|key| of.get_field_by_name(key).is_none()) {
        return Err(Misfit::from(format!("{} has no such field", of.full_name())).within(key));
    }
    let given = |field: &FieldDescriptor| object.get(field.name()).filter(|json| !json.is_null());
    if let Some(group) = of.oneofs().find(|group| group.fields().filter(|one| given(one).is_some()).count() > 1) {
        return Err(format!("only one field of the oneof {} may be set", group.name()).into());
    }
    for field in of.fields() {
        let written = match given(&field) {
            Some(json) => write_field(&field, json, &mut out, budget, depth + 1),
            None if field.cardinality() == Cardinality::Required => Err("it is required, and missing".into()),
            None => Ok(()),
        };
        written.map_err(|misfit| misfit.within(field.name()))?;
    }
    Ok(out)
}

fn write_field(
    field: &FieldDescriptor,
    json: &Value,
    out: &mut Vec<u8>,
    budget: &mut Budget,
    depth: usize,
) -> Result<(), Misfit> {
    budget.visit(depth)?;
    let mut nested = |of: &MessageDescriptor, json: &Value, depth| {
        let bytes = write_message(of, json, budget, depth)?;
        encode_key(field.number(), WireType::LengthDelimited, out);
        encode_varint(bytes.len() as u64, out);
        out.extend(bytes);
        Ok(())
    };
    let value = match (field.kind(), json) {
        _ if field.is_group() => return Err("groups are not supported".into()),
        (Kind::Message(entry), Value::Object(entries)) if field.is_map() => {
            let (key_field, value_field) = (entry.map_entry_key_field(), entry.map_entry_value_field());
            return entries.iter().try_for_each(|(key, value)| {
                let typed = serde_json::from_str(key).ok().filter(|_| key_field.kind() != Kind::String);
                let typed: Value = typed.unwrap_or_else(|| key.as_str().into());
                let json = serde_json::json!({key_field.name(): typed, value_field.name(): value});
                nested(&entry, &json, depth).map_err(|misfit: Misfit| misfit.within(key))
            });
        }
        _ if field.is_map() => return Err(Misfit::expected("an object", json)),
        (Kind::Message(of), Value::Array(items)) if field.is_list() => {
            let item = |(index, item)| nested(&of, item, depth + 1).map_err(|misfit: Misfit| misfit.within(index));
            return items.iter().enumerate().try_for_each(item);
        }
        (kind, Value::Array(items)) if field.is_list() => {
            let item = |(index, item)| scalar(&kind, item).map_err(|misfit| misfit.within(index));
            Reflected::List(items.iter().enumerate().map(item).collect::<Result<_, _>>()?)
        }
        _ if field.is_list() => return Err(Misfit::expected("an array", json)),
        (Kind::Message(of), _) => return nested(&of, json, depth),
        (kind, _) => scalar(&kind, json)?,
    };
    let mut message = DynamicMessage::new(field.parent_message().clone());
    message.try_set_field(field, value).map_err(|error| error.to_string())?;
    out.extend(message.encode_to_vec());
    Ok(())
}

fn scalar(kind: &Kind, json: &Value) -> Result<Reflected, Misfit> {
    // Protobuf's own JSON has 64-bit integers as strings.
    let signed = json.as_i64().or_else(|| json.as_str()?.parse().ok());
    let unsigned = json.as_u64().or_else(|| json.as_str()?.parse().ok());
    let small = json.as_i64().and_then(|number| i32::try_from(number).ok());
    let value = match kind {
        Kind::Double => Some(Reflected::F64(to_double(json)?)),
        Kind::Float => Some(Reflected::F32(to_float(json)?)),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => small.map(Reflected::I32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => signed.map(Reflected::I64),
        Kind::Uint32 | Kind::Fixed32 => json.as_u64().and_then(|number| number.try_into().ok()).map(Reflected::U32),
        Kind::Uint64 | Kind::Fixed64 => unsigned.map(Reflected::U64),
        Kind::Bool => json.as_bool().map(Reflected::Bool),
        Kind::String => json.as_str().map(|text| Reflected::String(text.into())),
        Kind::Bytes => Some(Reflected::Bytes(to_bytes(json)?.into())),
        Kind::Enum(of) => {
            let named = json.as_str().and_then(|name| of.get_value_by_name(name));
            named.map(|value| value.number()).or(small).map(Reflected::EnumNumber)
        }
        Kind::Message(_) => None,
    };
    value.ok_or_else(|| Misfit::expected(type_name(kind).trim_start_matches('.'), json))
}
