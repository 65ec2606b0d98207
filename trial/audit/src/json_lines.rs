//! Records as JSON: what a feed reads, and what a check command is given. `docs/test.md` describes the format.

use std::collections::BTreeMap;
use std::io::{self, Write};

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use protocol::records::RecordHeader;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};

use crate::decoding::Part;
use crate::logs::Logs;

const BASE64: &str = "_base64";
/// The last four are ignored, so that a topic's file can be fed as it was written.
const FIELDS: [&str; 12] = [
    "key",
    "key_base64",
    "value",
    "value_base64",
    "headers",
    "headers_base64",
    "partition",
    "timestamp",
    "topic",
    "offset",
    "key_decoded",
    "value_decoded",
];

type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// A record to produce, read from JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InputRecord {
    /// `None` is a null key.
    pub key: Option<Bytes>,
    /// `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Empty if the input has none.
    pub headers: Vec<RecordHeader>,
    /// The target partition, if specified.
    pub partition: Option<i32>,
    /// Milliseconds since 1970.
    pub timestamp: Option<i64>,
    /// Whether the key, and the value, were given in base64, so that no schema encodes them.
    pub(crate) is_binary: [bool; 2],
}

/// Reads a sequence of JSON values, usually one on each line, or one array of them.
///
/// # Errors
/// The line and the cause of the first mistake.
pub fn read(text: &str) -> Result<Vec<InputRecord>, String> {
    let text = text.trim_start_matches('\u{feff}');
    let malformed = |error: serde_json::Error| {
        let cause = error.to_string();
        let cause = cause.rsplit_once(" at line ").map_or(&*cause, |(cause, _)| cause);
        format!("line {}, column {}: {cause}; write one JSON value on each line", error.line(), error.column())
    };
    let values = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>();
    let mut values = values.collect::<Result<Vec<_>, _>>().map_err(malformed)?;
    if let [array] = values[..]
        && array.get().starts_with('[')
    {
        values = serde_json::from_str(array.get()).map_err(malformed)?;
    }
    let placed = |value: &RawValue| {
        record(value).map_err(|cause| {
            let position = value.get().as_ptr().addr() - text.as_ptr().addr();
            format!("line {}: {cause}", 1 + text[..position].matches('\n').count())
        })
    };
    values.into_iter().map(placed).collect()
}

/// An object with a key or a value describes a record. Any other JSON value is the value of a record without a key.
fn record(json: &RawValue) -> Result<InputRecord, String> {
    let fields: Fields<'_> = serde_json::from_str(json.get()).unwrap_or_default();
    if !FIELDS[..4].iter().any(|name| fields.contains_key(*name)) {
        return Ok(InputRecord { value: bytes(json)?, ..InputRecord::default() });
    }
    if let Some(other) = fields.keys().find(|name| !FIELDS.contains(&name.as_str())) {
        return Err(format!(
            "a record has key, value, headers, partition and timestamp, but no {other:?}; if the whole object is the \
             value, write {{\"value\": {{...}}}}"
        ));
    }
    let number = |name: &str| {
        let number = fields.get(name).map_or(Ok(None), |json| serde_json::from_str::<Option<i64>>(json.get()));
        number
            .ok()
            .filter(|number| number.is_none_or(|number| 0 <= number))
            .ok_or(format!("{name} must be a whole number from 0"))
    };
    let mut headers = Vec::new();
    for (name, decode) in [("headers", bytes as fn(&RawValue) -> _), ("headers_base64", decoded)] {
        let all = fields.get(name).map_or(Ok(None), |json| serde_json::from_str::<Option<Fields<'_>>>(json.get()));
        let all = all.map_err(|_| format!("{name} must be an object, such as {{\"source\": \"web\"}}"))?;
        for (key, value) in all.into_iter().flatten() {
            headers.push(RecordHeader { key: key.into(), value: decode(value)? });
        }
    }
    let partition = number("partition")?.map(|index| i32::try_from(index).unwrap_or(i32::MAX));
    let (key, value) = (part(&fields, "key")?, part(&fields, "value")?);
    let is_binary = ["key", "value"].map(|name| !fields.contains_key(name));
    Ok(InputRecord { key, value, headers, partition, timestamp: number("timestamp")?, is_binary })
}

fn part(fields: &Fields<'_>, name: &str) -> Result<Option<Bytes>, String> {
    match (fields.get(name), fields.get(&format!("{name}{BASE64}"))) {
        (Some(_), Some(_)) => Err(format!("give either {name} or {name}{BASE64}")),
        (Some(json), None) => bytes(json),
        (None, Some(json)) => decoded(json),
        (None, None) => Ok(None),
    }
}

/// The text of a string, and any other JSON value as it is written.
fn bytes(json: &RawValue) -> Result<Option<Bytes>, String> {
    match json.get() {
        "null" => Ok(None),
        text if text.starts_with('"') => match serde_json::from_str::<String>(text) {
            Ok(text) => Ok(Some(text.into())),
            Err(_) => Err("a string is not valid Unicode; give binary data in base64".into()),
        },
        text => Ok(Some(text.to_owned().into())),
    }
}

fn decoded(json: &RawValue) -> Result<Option<Bytes>, String> {
    let decode = |text: Bytes| BASE64_STANDARD.decode(text).map_err(|error| format!("invalid base64: {error}"));
    Ok(bytes(json)?.map(decode).transpose()?.map(Bytes::from))
}

/// Writes the committed records of a topic, one on each line, by partition and offset.
///
/// # Errors
/// Those of `out`.
pub fn write(logs: &Logs, topic: &str, out: &mut impl Write) -> io::Result<()> {
    let as_json = |bytes: &Option<Bytes>| match bytes.as_deref().map(|bytes| (bytes, str::from_utf8(bytes))) {
        Some((bytes, Err(_))) => (BASE64, json!(BASE64_STANDARD.encode(bytes))),
        other => ("", json!(other.and_then(|(_, text)| text.ok()))),
    };
    let records = logs.of_topic(topic).flat_map(|(partition, log)| log.records.iter().map(move |one| (partition, one)));
    for (partition, (offset, hashed)) in records {
        let record = hashed.raw();
        let mut line = json!({
            "topic": topic, "partition": partition.index, "offset": offset, "timestamp": record.timestamp.0,
            "headers": Map::new(),
        });
        for (name, (suffix, value)) in [("key", as_json(&record.key)), ("value", as_json(&record.value))] {
            line[format!("{name}{suffix}")] = value;
        }
        for part in Part::ALL.into_iter().filter(|part| matches!(hashed.decoded(*part), Some(Ok(_)))) {
            line[format!("{}_decoded", part.name())] =
                json!(part.of(&hashed.record).map(|text| String::from_utf8_lossy(text)));
        }
        for header in &record.headers {
            let (suffix, value): (_, Value) = as_json(&header.value);
            line[format!("headers{suffix}")][&*String::from_utf8_lossy(&header.key)] = value;
        }
        writeln!(out, "{line}")?;
    }
    Ok(())
}
