//! The records of sinks: the requests that an HTTP sink has received, and the rows that a command has printed.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use compression::Compression;
use model::{Time, Timestamp};
use protocol::records::{Record, RecordHeader};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sim::SimHost;

use super::http::{Handler, Request, Response};
use crate::serve::traffic::wire::Wire;

/// What a compressed body may grow to.
const BODY_BYTES_MAX: usize = 64 << 20;

/// What an HTTP sink counts, and how it responds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HttpSink {
    /// It counts only the requests whose path begins with this.
    pub(crate) path: Option<String>,
    /// The field of a JSON body that has the records. Dots separate the names of nested objects.
    pub(crate) field: Option<String>,
    pub(crate) status: u16,
    pub(crate) body: String,
}

pub(super) struct Sink {
    host: SimHost,
    wire: Wire,
    name: Arc<str>,
    settings: HttpSink,
}

impl Sink {
    pub(super) fn new(host: &SimHost, wire: &Wire, name: &str, settings: &HttpSink) -> Sink {
        Sink { host: host.clone(), wire: wire.clone(), name: name.into(), settings: settings.clone() }
    }
}

impl Handler for Sink {
    fn handle(&mut self, request: &Request) -> Response {
        let HttpSink { path, field, status, body } = &self.settings;
        let response = Response { status: *status, content_type: "application/json", body: body.clone() };
        let is_elsewhere = path.as_ref().is_some_and(|path| !request.target.starts_with(path));
        if is_elsewhere || ["GET", "HEAD", "OPTIONS"].contains(&&*request.method) {
            return response;
        }
        let Some(body) = decompressed(request) else {
            return Response { status: 415, content_type: "text/plain", body: "send it plain, or with gzip\n".into() };
        };
        let body = field.as_ref().and_then(|field| inner(&body, field)).unwrap_or(body);
        let (wire, key) = (&mut *self.wire.lock(), request.header("idempotency-key"));
        let is_repeat = key.is_some_and(|key| !wire.edges.idempotency_keys.insert((self.name.clone(), key.clone())));
        let path = request.target.split('?').next().unwrap_or_default().trim_end_matches('/');
        let key = path.rsplit('/').next().map(percent_decoded);
        let headers = request.headers.iter().cloned();
        let headers: Vec<_> =
            headers.map(|(name, value)| RecordHeader { key: name.into(), value: Some(value) }).collect();
        for (traffic, values) in wire.tap.traffic_mut().into_iter().zip([values(&body)]) {
            for value in values {
                let record =
                    Record { timestamp: Timestamp(0), key: key.clone(), value: Some(value), headers: headers.clone() };
                match is_repeat {
                    true => traffic.external.ignore(&self.name, record, self.host.world_time()),
                    false => _ = traffic.external.append(&self.name, record, self.host.world_time()),
                }
            }
        }
        response
    }
}

fn decompressed(request: &Request) -> Option<Bytes> {
    match request.header("content-encoding").map(|encoding| &encoding[..]) {
        None | Some(b"identity") => Some(request.body.clone()),
        Some(b"gzip") => compression::decompress(Compression::Gzip, request.body.clone(), BODY_BYTES_MAX).ok(),
        Some(_) => None,
    }
}

/// None unless the body is a JSON object with this field.
fn inner(body: &Bytes, path: &str) -> Option<Bytes> {
    let value = path.split('.').try_fold(&body[..], |json, name| {
        let fields: BTreeMap<String, &RawValue> = serde_json::from_slice(json).ok()?;
        fields.get(name).map(|value| value.get().as_bytes())
    });
    Some(body.slice_ref(value?))
}

/// The elements of a JSON array, the values of JSON Lines, or else the whole body.
fn values(body: &Bytes) -> Vec<Bytes> {
    let lines = || serde_json::Deserializer::from_slice(body).into_iter().collect::<Result<Vec<&RawValue>, _>>();
    match serde_json::from_slice::<Vec<&RawValue>>(body).or_else(|_| lines()) {
        Ok(all) if !body.trim_ascii().is_empty() => {
            all.iter().map(|one| body.slice_ref(one.get().as_bytes())).collect()
        }
        _ => vec![body.clone()],
    }
}

fn percent_decoded(text: &str) -> Bytes {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        match part.split_at_checked(2).and_then(|(code, rest)| Some((u8::from_str_radix(code, 16).ok()?, rest))) {
            Some((byte, rest)) => bytes.extend([byte].into_iter().chain(rest.bytes())),
            None => bytes.extend(b"%".iter().copied().chain(part.bytes())),
        }
    }
    bytes.into()
}

/// `text` is what the command of a table has printed, or why it has failed.
pub(super) fn note_rows(wire: &Wire, sink: &str, is_last: bool, text: Result<String, String>, now: Time) {
    let wire = &mut *wire.lock();
    wire.edges.unread_tables = wire.edges.unread_tables.saturating_sub(1);
    let Some(traffic) = wire.tap.traffic_mut() else { return };
    let read = text.map(|text| traffic.external.set_rows(sink, rows(text.into()), now));
    if is_last {
        traffic.external.conclude_table(sink, read);
    }
}

fn rows(text: Bytes) -> Vec<Record> {
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).filter(|line| !line.is_empty());
    let row = |line: &[u8]| {
        let first = line.split(|byte| b"|\t".contains(byte)).next().unwrap_or_default().trim_ascii();
        let (key, value) = (Some(text.slice_ref(first)), Some(text.slice_ref(line)));
        Record { timestamp: Timestamp(0), key, value, headers: Vec::new() }
    };
    lines.map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_one_record_for_each_element() {
        for (body, expected) in [
            (r#"[{"id":1}, {"id":2}]"#, &[r#"{"id":1}"#, r#"{"id":2}"#][..]),
            ("{\"id\":1}\n{\"id\":2}\n", &[r#"{"id":1}"#, r#"{"id":2}"#]),
            ("id=1&amount=2", &["id=1&amount=2"]),
            ("[]", &[]),
            ("", &[""]),
        ] {
            assert_eq!(values(&Bytes::from(body)), expected);
        }
    }

    #[test]
    fn a_batch_may_be_in_a_nested_field() {
        let body = Bytes::from(r#"{"batch": {"records": [1, 2]}}"#);
        assert_eq!(values(&inner(&body, "batch.records").unwrap()), ["1", "2"]);
        assert_eq!(inner(&body, "records"), None);
    }

    #[test]
    fn the_key_of_a_row_is_its_first_column() {
        let keys: Vec<_> = rows("a|1\r\n\n b \t2\nc\n".into()).into_iter().filter_map(|row| row.key).collect();
        assert_eq!(keys, ["a", "b", "c"]);
    }
}
