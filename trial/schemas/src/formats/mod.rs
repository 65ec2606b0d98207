//! The three formats behind one type. `no_formats.rs` has the same signatures.

mod avro;
mod json;
mod protobuf;
mod walk;

use std::borrow::Cow;

use serde_json::Value;

use crate::limits::SCHEMA_DEPTH_MAX;
use crate::schema::{File, Format, depth};

pub(crate) enum Parsed {
    Avro(avro::Avro),
    Protobuf(protobuf::Protobuf),
    Json(json::JsonSchema),
}

/// The names of the files that a schema needs.
pub(crate) fn imports(format: Format, text: &str) -> Result<Vec<String>, String> {
    let mut imports = match format {
        Format::Avro => avro::imports(text),
        Format::Protobuf => protobuf::imports(text),
        Format::Json => json::imports(text),
    }?;
    imports.sort();
    imports.dedup();
    Ok(imports)
}

impl Parsed {
    pub(crate) fn new(format: Format, imported: &[File], root: &File) -> Result<Parsed, String> {
        match format {
            Format::Avro => avro::Avro::new(imported, root).map(Parsed::Avro),
            Format::Protobuf => protobuf::Protobuf::new(imported, root).map(Parsed::Protobuf),
            Format::Json => json::JsonSchema::new(imported, root).map(Parsed::Json),
        }
    }

    /// Equal for the spellings of one root file. Each client library writes a schema in its own way.
    pub(crate) fn identity(&self) -> Cow<'_, str> {
        match self {
            Parsed::Avro(avro) => (&avro.identity).into(),
            Parsed::Protobuf(protobuf) => protobuf.text().into(),
            Parsed::Json(json) => json.root.to_string().into(),
        }
    }

    /// Whether this is `other` with its references written out, as Avro's Java library does it.
    pub(crate) fn inlines(&self, other: &Parsed) -> bool {
        matches!((self, other), (Parsed::Avro(one), Parsed::Avro(other)) if one.has_types_of(other))
    }

    /// A Protobuf file as a descriptor in base64, or else as text. None if it was given in that form.
    pub(crate) fn rewritten(&self, is_descriptor_wanted: bool) -> Option<String> {
        let Parsed::Protobuf(protobuf) = self else { return None };
        match (protobuf.was_descriptor, is_descriptor_wanted) {
            (true, false) => Some(protobuf.text()),
            (false, true) => Some(protobuf.descriptor()),
            (true, true) | (false, false) => None,
        }
    }

    pub(crate) fn message_indexes(&self, message: Option<&str>) -> Result<Vec<usize>, String> {
        match (self, message) {
            (Parsed::Protobuf(protobuf), _) => protobuf.indexes(message),
            (_, Some(message)) => Err(format!("only a .proto file has messages to select; remove {message:?}")),
            (_, None) => Ok(Vec::new()),
        }
    }

    pub(crate) fn has_message(&self, indexes: &[usize]) -> bool {
        matches!(self, Parsed::Protobuf(protobuf) if protobuf.message(indexes).is_ok())
    }

    pub(crate) fn single_object_header(&self) -> Option<[u8; 10]> {
        if let Parsed::Avro(avro) = self { avro.single_object_header } else { None }
    }

    /// The value, and the name of its type.
    pub(crate) fn decode(&self, indexes: &[usize], bytes: &[u8]) -> Result<(Value, String), String> {
        match self {
            Parsed::Avro(avro) => avro.decode(bytes),
            Parsed::Protobuf(protobuf) => protobuf.decode(indexes, bytes),
            Parsed::Json(json) => Ok((json.decode(bytes)?, String::new())),
        }
    }

    pub(crate) fn encode(&self, indexes: &[usize], value: &Value) -> Result<Vec<u8>, String> {
        match self {
            Parsed::Avro(avro) => avro.encode(value),
            Parsed::Protobuf(protobuf) => protobuf.encode(indexes, value),
            Parsed::Json(json) => json.validate(value).map(|()| value.to_string().into()),
        }
    }

    /// Why this schema cannot read all data of `writer`. An error names a difference for which there is no rule.
    pub(crate) fn obstacle_to_reading(&self, writer: &Parsed) -> Result<Option<String>, String> {
        match (self, writer) {
            (Parsed::Avro(reader), Parsed::Avro(writer)) => Ok(avro::can_read(reader, writer).err()),
            (Parsed::Protobuf(reader), Parsed::Protobuf(writer)) => Ok(protobuf::can_read(reader, writer).err()),
            (Parsed::Json(reader), Parsed::Json(writer)) => json::obstacle_to_reading(reader, writer),
            _ => Ok(Some("the schemas have different formats".into())),
        }
    }
}

/// A schema that is written in JSON, with its objects sorted.
fn parse_json(text: &str) -> Result<Value, String> {
    let mut json = serde_json::from_str(text).map_err(|error| match error.to_string() {
        cause if cause.starts_with("recursion limit") => too_deep(),
        cause => format!("the schema is not JSON: {cause}"),
    })?;
    if depth(&json) > SCHEMA_DEPTH_MAX {
        return Err(too_deep());
    }
    json.sort_all_objects();
    Ok(json)
}

fn too_deep() -> String {
    format!("a schema may be nested at most {SCHEMA_DEPTH_MAX} levels deep")
}
