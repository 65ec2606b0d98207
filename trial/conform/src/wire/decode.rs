//! Bytes to responses. Error codes become their names.

use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::schema::{self, Field, Kind, of_version};
use super::{batches, is_error_field};

/// Error code 35. An ApiVersions response that starts with it is written in version 0 (KIP-511).
const UNSUPPORTED_VERSION: [u8; 2] = [0, 35];
const BYTES_FOLLOW: &str = "bytes follow the last field";

/// Decodes a frame, without its length, as the response to a request of this API and version.
///
/// # Errors
/// Says where the frame is malformed.
pub fn decode_response(api: &str, version: i16, correlation_id: i32, frame: &[u8]) -> Result<Value, String> {
    match decode_as_a_client(api, version, correlation_id, frame)? {
        (response, 0) => Ok(response),
        _ => Err(BYTES_FOLLOW.into()),
    }
}

/// The same, but accepts bytes after the last field, as clients do. Returns their number too.
pub(crate) fn decode_as_a_client(
    api: &str,
    version: i16,
    correlation_id: i32,
    frame: &[u8],
) -> Result<(Value, usize), String> {
    let api = schema::api(api).ok_or_else(|| format!("unknown API {api}"))?;
    let mut input = Input(frame);
    if input.integer(4)? != i64::from(correlation_id) {
        return Err("wrong correlation id".into());
    }
    let is_api_versions = api.name == "ApiVersions";
    let version = if is_api_versions && input.0.starts_with(&UNSUPPORTED_VERSION) { 0 } else { api.layout(version) };
    let mut reader = Reader { input, version, is_flexible: api.flexible.contains(&version) };
    // The header of an ApiVersions response never has tagged fields.
    if !is_api_versions {
        reader.object(&[])?;
    }
    Ok((reader.object(&api.response)?, reader.input.0.len()))
}

/// The bytes that are still to be read.
pub(super) struct Input<'a>(pub(super) &'a [u8]);

impl<'a> Input<'a> {
    pub(super) fn take(&mut self, length: usize) -> Result<&'a [u8], String> {
        self.0.split_off(..length).ok_or_else(|| "the bytes end too early".into())
    }

    pub(super) fn integer(&mut self, bytes: usize) -> Result<i64, String> {
        let unsigned = self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | i64::from(*byte));
        let unused = 64 - 8 * bytes;
        Ok(unsigned << unused >> unused)
    }

    pub(super) fn unsigned_varint(&mut self) -> Result<u64, String> {
        let mut number = 0;
        for shift in (0..64).step_by(7) {
            let byte = self.take(1)?[0];
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err("a varint is too long".into())
    }
}

struct Reader<'a> {
    input: Input<'a>,
    version: i16,
    is_flexible: bool,
}

impl<'a> Reader<'a> {
    fn whole(&mut self, fields: &[Field]) -> Result<Value, String> {
        let object = self.object(fields)?;
        if self.input.0.is_empty() { Ok(object) } else { Err(BYTES_FOLLOW.into()) }
    }

    fn object(&mut self, fields: &[Field]) -> Result<Value, String> {
        let mut object = Map::new();
        let mut read = |reader: &mut Reader, field: &Field| {
            let value = reader.field(field).map_err(|error| format!("{}: {error}", field.name))?;
            object.insert(field.name.to_owned(), value);
            Ok::<(), String>(())
        };
        for field in of_version(fields, self.version).filter(|field| field.tag.is_none()) {
            read(self, field)?;
        }
        let tagged = if self.is_flexible { self.input.unsigned_varint()? } else { 0 };
        for _ in 0..tagged {
            let (tag, length) = (self.input.unsigned_varint()?, self.input.unsigned_varint()?);
            let input = Input(self.input.take(length as usize)?);
            if let Some(field) = of_version(fields, self.version).find(|field| field.tag.map(u64::from) == Some(tag)) {
                read(&mut Reader { input, ..*self }, field)?;
            }
        }
        Ok(object.into())
    }

    fn field(&mut self, field: &Field) -> Result<Value, String> {
        let is_nullable = field.nullable.contains(&self.version);
        let value = if field.is_array {
            match self.length(4)? {
                Some(length) => (0..length).map(|_| self.element(field)).collect::<Result<_, _>>()?,
                None => Value::Null,
            }
        } else if field.kind == Kind::Struct && is_nullable && self.input.integer(1)? < 0 {
            Value::Null
        } else {
            self.element(field)?
        };
        if value.is_null() && !is_nullable { Err("null is not allowed".into()) } else { Ok(value) }
    }

    fn element(&mut self, field: &Field) -> Result<Value, String> {
        Ok(match field.kind {
            Kind::Bool => json!(self.input.integer(1)? != 0),
            Kind::Integer { bytes, .. } if is_error_field(field.name) => {
                json!(schema::error_name(self.input.integer(bytes)?))
            }
            Kind::Integer { bytes, is_signed: true } => json!(self.input.integer(bytes)?),
            Kind::Integer { bytes, is_signed: false } => json!(self.input.integer(bytes)? & ((1 << (8 * bytes)) - 1)),
            Kind::Float => json!(f64::from_bits(self.input.integer(8)? as u64)),
            Kind::Uuid => json!(Uuid::from_slice(self.input.take(16)?).unwrap_or_default().to_string()),
            Kind::String => json!(self.bytes(2)?.map(String::from_utf8_lossy)),
            Kind::Bytes => self.bytes(4)?.map_or(Value::Null, |bytes| {
                embedded(field.name, bytes).unwrap_or_else(|| json!(bytes.escape_ascii().to_string()))
            }),
            Kind::Records => self.bytes(4)?.map_or(Ok(Value::Null), batches::decode)?,
            Kind::Struct => self.object(&field.fields)?,
        })
    }

    fn bytes(&mut self, width: usize) -> Result<Option<&'a [u8]>, String> {
        self.length(width)?.map(|length| self.input.take(length)).transpose()
    }

    /// `width` is the size of the length in a version that is not flexible.
    fn length(&mut self, width: usize) -> Result<Option<usize>, String> {
        let length = match self.is_flexible {
            true => self.input.unsigned_varint()?.checked_sub(1),
            false => u64::try_from(self.input.integer(width)?).ok(),
        };
        match length {
            Some(length) if length > self.input.0.len() as u64 => Err("a length exceeds the frame".into()),
            _ => Ok(length.map(|length| length as usize)),
        }
    }
}

/// The subscription or the assignment in a field of this name, if the bytes are one.
fn embedded(field: &str, bytes: &[u8]) -> Option<Value> {
    let name = match field.trim_start_matches("member_") {
        "metadata" => "subscription",
        other => other,
    };
    let fields = schema::embedded(name)?;
    let mut input = Input(bytes);
    let version = input.integer(2).ok()? as i16;
    let mut message = Reader { input, version, is_flexible: false }.whole(fields).ok()?;
    schema::minimize(fields, version, &mut message);
    Some(json!({ name: message, "version": version }))
}
