//! Converts between JSON and the bytes of one schema.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::formats::Parsed;
use crate::framing;
use crate::schema::{Format, Schema};

/// Converts between JSON and the bytes of one schema. It is serialized as that schema.
#[derive(Clone, Serialize, Deserialize)]
#[serde(try_from = "Schema", into = "Schema")]
pub struct Codec {
    schema: Arc<Schema>,
    parsed: Arc<Parsed>,
    /// Where the Protobuf message is in its file.
    indexes: Vec<usize>,
}

/// A key or a value as JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decoded {
    /// The plain text of a string, and JSON with sorted fields for any other value.
    pub text: String,
    /// The full name of the Avro record or the Protobuf message, and otherwise empty. Two types can have equal JSON.
    pub type_name: String,
}

impl Codec {
    /// # Errors
    /// Why the schema is invalid, or which limit it exceeds.
    pub fn new(schema: &Schema) -> Result<Codec, String> {
        let parsed = Codec::parse(schema)?;
        Ok(Codec { schema: schema.clone().into(), indexes: parsed.message_indexes(schema.message.as_deref())?, parsed })
    }

    pub(crate) fn parse(schema: &Schema) -> Result<Arc<Parsed>, String> {
        schema.check_size()?;
        Parsed::new(schema.format, &schema.imported, &schema.root).map(Arc::new)
    }

    /// Decodes a value without the registry's framing. Avro's single-object encoding is recognized by its header.
    ///
    /// # Errors
    /// The field at which the bytes do not fit the schema, and why.
    pub fn decode(&self, bytes: &[u8]) -> Result<Decoded, String> {
        let datum = self.parsed.single_object_header().and_then(|header| bytes.strip_prefix(&header));
        Decoded::new(&self.parsed, &self.indexes, datum.unwrap_or(bytes))
    }

    /// Encodes JSON, or the plain text of a string.
    ///
    /// # Errors
    /// The field that does not fit the schema, and why.
    pub fn encode(&self, text: &[u8]) -> Result<Vec<u8>, String> {
        let text = str::from_utf8(text).map_err(|_| "expected JSON, found binary data")?;
        let as_string = || self.parsed.encode(&self.indexes, &text.into());
        match serde_json::from_str(text) {
            Ok(Value::String(_)) | Err(_) => as_string(),
            Ok(json @ Value::Object(_)) => self.parsed.encode(&self.indexes, &json),
            // The key 7 of a schema of strings is "7".
            Ok(json) => self.parsed.encode(&self.indexes, &json).or_else(|error| as_string().map_err(|_| error)),
        }
    }

    /// What precedes an encoded value if the registry has this schema under `id`.
    pub fn registry_header(&self, id: u32) -> Vec<u8> {
        framing::header(id, (self.schema.format == Format::Protobuf).then_some(&self.indexes))
    }

    /// What precedes an encoded value in Avro's single-object encoding. None for other formats.
    pub fn single_object_header(&self) -> Option<[u8; 10]> {
        self.parsed.single_object_header()
    }
}

impl Decoded {
    pub(crate) fn new(parsed: &Parsed, indexes: &[usize], bytes: &[u8]) -> Result<Decoded, String> {
        let (mut json, type_name) = parsed.decode(indexes, bytes)?;
        json.sort_all_objects();
        Ok(Decoded { text: if let Value::String(text) = json { text } else { json.to_string() }, type_name })
    }
}

impl TryFrom<Schema> for Codec {
    type Error = String;

    fn try_from(schema: Schema) -> Result<Codec, String> {
        Codec::new(&schema)
    }
}

impl From<Codec> for Schema {
    fn from(codec: Codec) -> Schema {
        Arc::unwrap_or_clone(codec.schema)
    }
}

impl PartialEq for Codec {
    fn eq(&self, other: &Codec) -> bool {
        self.schema == other.schema
    }
}

impl Eq for Codec {}

impl fmt::Debug for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.schema.fmt(f)
    }
}
