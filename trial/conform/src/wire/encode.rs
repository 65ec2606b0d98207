//! Requests to bytes.

use bytes::{BufMut, Bytes};
use serde_json::Value;
use uuid::Uuid;

use super::batches;
use super::schema::{self, Api, Field, Kind, of_version};

/// One frame, with its length. A missing field has its default value.
///
/// # Errors
/// Names the field that does not exist in this version, or whose value has the wrong type.
pub(crate) fn encode_request(
    api: &Api,
    version: i16,
    correlation_id: i32,
    client_id: Option<&str>,
    request: &Value,
) -> Result<Bytes, String> {
    let layout = api.layout(version);
    let mut writer = Writer { out: vec![0; 4], version: layout, is_flexible: false };
    writer.out.put_i16(api.key);
    writer.out.put_i16(version);
    writer.out.put_i32(correlation_id);
    // The client id is never compact.
    writer.string(client_id).map_err(|error| format!("client_id: {error}"))?;
    writer.is_flexible = api.flexible.contains(&layout);
    writer.object(&[], &Value::Object(Default::default()))?;
    writer.object(&api.request, request)?;
    let length = i32::try_from(writer.out.len() - 4).map_err(|_| "the request exceeds 2 GB")?;
    writer.out[..4].copy_from_slice(&length.to_be_bytes());
    Ok(writer.out.into())
}

/// One frame, from a request that may also have the fields of other versions.
///
/// # Errors
/// Names the API or the field that does not exist, or whose value has the wrong type.
pub fn encode_for_version(api: &str, version: i16, correlation_id: i32, mut request: Value) -> Result<Bytes, String> {
    let api = schema::api(api).ok_or_else(|| format!("there is no API {api}"))?;
    schema::visit(&api.request, &mut request, &mut |fields, object| {
        for absent in fields.iter().filter(|field| !field.versions.contains(&api.layout(version))) {
            object.as_object_mut().map(|object| object.remove(absent.name));
        }
    });
    encode_request(api, version, correlation_id, None, &request)
}

struct Writer {
    out: Vec<u8>,
    version: i16,
    is_flexible: bool,
}

impl Writer {
    fn object(&mut self, fields: &[Field], object: &Value) -> Result<(), String> {
        let version = self.version;
        let mut names = object.as_object().ok_or_else(|| format!("expected an object, found {object}"))?.keys();
        if let Some(unknown) = names.find(|name| of_version(fields, version).all(|field| field.name != *name)) {
            let known: Vec<&str> = of_version(fields, version).map(|field| field.name).collect();
            return Err(format!("version {version} has no field {unknown}, only {}", known.join(", ")));
        }
        let mut tagged = Vec::new();
        for field in of_version(fields, version) {
            let value = field.value_in(object);
            let in_field = |error| format!("{}: {error}", field.name);
            match field.tag {
                None => self.field(field, value).map_err(in_field)?,
                Some(_) if *value == field.default => {}
                Some(tag) => {
                    let mut inner = Writer { out: Vec::new(), ..*self };
                    inner.field(field, value).map_err(in_field)?;
                    tagged.push((tag, inner.out));
                }
            }
        }
        if self.is_flexible {
            tagged.sort();
            put_unsigned_varint(&mut self.out, tagged.len() as u64);
            for (tag, bytes) in tagged {
                put_unsigned_varint(&mut self.out, tag.into());
                put_unsigned_varint(&mut self.out, bytes.len() as u64);
                self.out.put_slice(&bytes);
            }
        }
        Ok(())
    }

    fn field(&mut self, field: &Field, value: &Value) -> Result<(), String> {
        match value {
            Value::Null if field.is_array => self.length(None, 4),
            Value::Array(items) if field.is_array => {
                self.length(Some(items.len()), 4)?;
                items.iter().try_for_each(|item| self.element(field, item))
            }
            _ if field.is_array => Err(format!("expected an array, found {value}")),
            _ if field.kind == Kind::Struct && field.nullable.contains(&self.version) => {
                self.out.put_i8(if value.is_null() { -1 } else { 1 });
                if value.is_null() { Ok(()) } else { self.element(field, value) }
            }
            _ => self.element(field, value),
        }
    }

    fn element(&mut self, field: &Field, value: &Value) -> Result<(), String> {
        let expected = |what: &str| format!("expected {what}, found {value}");
        match (field.kind, value) {
            (Kind::Bool, _) => self.out.put_u8(value.as_bool().ok_or_else(|| expected("true or false"))?.into()),
            (Kind::Integer { bytes, is_signed }, _) => {
                let (min, count) = (if is_signed { -1i128 << (8 * bytes - 1) } else { 0 }, 1i128 << (8 * bytes));
                let number = value.as_i64().filter(|number| (min..min + count).contains(&i128::from(*number)));
                self.out.put_int(number.ok_or_else(|| expected(&format!("an integer of {} bits", 8 * bytes)))?, bytes);
            }
            (Kind::Float, _) => self.out.put_f64(value.as_f64().ok_or_else(|| expected("a number"))?),
            (Kind::Uuid, _) => {
                let uuid = value.as_str().and_then(|text| Uuid::try_parse(text).ok());
                self.out.put_slice(uuid.ok_or_else(|| expected("a UUID"))?.as_bytes());
            }
            (Kind::String, Value::Null | Value::String(_)) => self.string(value.as_str())?,
            // A broker id is the name of a configuration resource.
            (Kind::String, Value::Number(number)) => self.string(Some(&number.to_string()))?,
            (Kind::String, _) => return Err(expected("a string")),
            (Kind::Bytes | Kind::Records, Value::Null) => self.length(None, 4)?,
            (Kind::Bytes | Kind::Records, Value::String(text)) => self.bytes(text.as_bytes())?,
            (Kind::Bytes, _) => self.bytes(&embedded(value)?)?,
            (Kind::Records, _) => self.bytes(&batches::encode(value)?)?,
            (Kind::Struct, _) => self.object(&field.fields, value)?,
        }
        Ok(())
    }

    fn string(&mut self, text: Option<&str>) -> Result<(), String> {
        self.length(text.map(str::len), 2)?;
        self.out.put_slice(text.unwrap_or_default().as_bytes());
        Ok(())
    }

    fn bytes(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.length(Some(bytes.len()), 4)?;
        self.out.put_slice(bytes);
        Ok(())
    }

    /// `width` is the size of the length in a version that is not flexible.
    fn length(&mut self, length: Option<usize>, width: usize) -> Result<(), String> {
        let length = length.map_or(-1, |length| length as i64);
        if self.is_flexible {
            put_unsigned_varint(&mut self.out, (length + 1) as u64);
        } else if length < 1 << (8 * width - 1) {
            self.out.put_int(length, width);
        } else {
            return Err(format!("a length of {length} does not fit in {width} bytes"));
        }
        Ok(())
    }
}

/// `{"subscription": {...}, "version": 3}`, or the same with `assignment`.
fn embedded(value: &Value) -> Result<Vec<u8>, String> {
    let parts = value.as_object().into_iter().flatten().find_map(|(name, of)| Some((schema::embedded(name)?, of)));
    let version = value["version"].as_i64().and_then(|version| i16::try_from(version).ok());
    let (Some((fields, message)), Some(version)) = (parts, version) else {
        return Err(format!("expected a string, or a subscription or an assignment with its version, found {value}"));
    };
    let mut writer = Writer { out: version.to_be_bytes().into(), version, is_flexible: false };
    writer.object(fields, message)?;
    Ok(writer.out)
}

pub(super) fn put_unsigned_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}
