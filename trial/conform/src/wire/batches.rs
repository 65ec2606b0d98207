//! Record batches (KIP-98), to and from JSON. A batch can be written with a flaw that a broker should notice.

use bytes::{BufMut, Bytes};
use compression::{Compression, Level};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::decode::Input;
use super::encode::put_unsigned_varint;

/// In the order of their numbers in a batch's attributes.
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
const LOG_APPEND_TIME: i16 = 1 << 3;
const TRANSACTIONAL: i16 = 1 << 4;
const CONTROL: i16 = 1 << 5;
const DELETE_HORIZON: i16 = 1 << 6;
/// The base offset and the length, which the length does not count.
const LENGTH_END: usize = 12;
/// Far more than a program produces.
const DECOMPRESSED_BYTES_MAX: usize = 64 << 20;
/// Longer keys and values are shown as their length and checksum.
const SHOWN_BYTES_MAX: usize = 32;

/// The field of a decoded batch that has its size on the wire.
pub(crate) const BATCH_BYTES: &str = "bytes";

pub(crate) const FLAWS: [&str; 22] = [
    "wrong checksum",
    "magic 1",
    "magic 3",
    "base offset not 0",
    "count too high",
    "count too low",
    "last offset delta too high",
    "count and last offset delta too high",
    "offset deltas repeat",
    "max timestamp too low",
    "max timestamp too high",
    "log append time flag",
    "control flag",
    "delete horizon flag",
    "unknown codec",
    "not compressed",
    "record length too high",
    "negative header count",
    "null header key",
    "bytes after the records",
    "bytes after the batch",
    "truncated",
];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Batch {
    compression: Option<String>,
    producer_id: Option<i64>,
    producer_epoch: Option<i16>,
    base_sequence: Option<i32>,
    #[serde(default)]
    transactional: bool,
    flaw: Option<String>,
    records: Vec<Record>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    timestamp: i64,
    key: Option<String>,
    value: Option<String>,
    #[serde(default)]
    headers: Vec<(String, Option<String>)>,
}

pub(super) fn encode(batches: &Value) -> Result<Vec<u8>, String> {
    let batches = Vec::<Batch>::deserialize(batches).map_err(|error| error.to_string())?;
    Ok(batches.iter().map(Batch::encode).collect::<Result<Vec<_>, _>>()?.concat())
}

impl Batch {
    fn has(&self, flaw: &str) -> bool {
        assert!(FLAWS.contains(&flaw));
        self.flaw.as_deref() == Some(flaw)
    }

    /// `amount` if the batch has this flaw, and otherwise zero.
    fn by<T: Default>(&self, flaw: &str, amount: T) -> T {
        if self.has(flaw) { amount } else { T::default() }
    }

    fn encode(&self) -> Result<Vec<u8>, String> {
        if let Some(flaw) = self.flaw.as_deref().filter(|flaw| !FLAWS.contains(flaw)) {
            return Err(format!("unknown flaw \"{flaw}\"; choose from: {}", FLAWS.join(", ")));
        }
        let codec = self.compression.as_deref().unwrap_or("none");
        let codec = CODECS.iter().zip(Compression::ALL).find(|(name, _)| **name == codec);
        let (_, codec) = codec.ok_or_else(|| format!("unknown compression; choose from: {}", CODECS.join(", ")))?;
        let attributes = codec as i16
            | if self.transactional { TRANSACTIONAL } else { 0 }
            | self.by("unknown codec", 7)
            | self.by("log append time flag", LOG_APPEND_TIME)
            | self.by("control flag", CONTROL)
            | self.by("delete horizon flag", DELETE_HORIZON);
        let count = self.records.len() as i32 + self.by("count and last offset delta too high", 1);
        let base_timestamp = self.records.first().map_or(-1, |record| record.timestamp);
        let max_timestamp = self.records.iter().map(|record| record.timestamp).max().unwrap_or(-1);
        let error_ms = self.by("max timestamp too high", 500) - self.by("max timestamp too low", 500);

        let mut checked = Vec::new();
        checked.put_i16(attributes);
        checked.put_i32(count - 1 + self.by("last offset delta too high", 1));
        checked.put_i64(base_timestamp);
        checked.put_i64(max_timestamp.saturating_add(error_ms));
        checked.put_i64(self.producer_id.unwrap_or(-1));
        checked.put_i16(self.producer_epoch.unwrap_or(-1));
        checked.put_i32(self.base_sequence.unwrap_or(-1));
        checked.put_i32(count + self.by("count too high", 1) - self.by("count too low", 1));
        let codec = if self.has("not compressed") { Compression::None } else { codec };
        compression::compress(codec, Level::Usual, &self.encode_records(base_timestamp), &mut checked);

        let mut out = Vec::new();
        out.put_i64(self.by("base offset not 0", 5));
        out.put_i32(checked.len() as i32 + 9);
        out.put_i32(-1);
        out.put_i8(2 + self.by("magic 3", 1) - self.by("magic 1", 1));
        out.put_u32(crc32c::crc32c(&checked) ^ self.by("wrong checksum", 1));
        out.put_slice(&checked);
        out.resize(out.len() + self.by("bytes after the batch", 3) - self.by("truncated", 3), 0);
        Ok(out)
    }

    fn encode_records(&self, base_timestamp: i64) -> Vec<u8> {
        let mut out = Vec::new();
        for (index, record) in (0..).zip(&self.records) {
            let mut body = vec![0];
            put_varint(&mut body, record.timestamp.wrapping_sub(base_timestamp));
            put_varint(&mut body, if self.has("offset deltas repeat") { 0 } else { index });
            put_bytes(&mut body, record.key.as_deref());
            put_bytes(&mut body, record.value.as_deref());
            let headers = record.headers.len() as i64 + self.by("null header key", 1);
            put_varint(&mut body, if self.has("negative header count") { -1 } else { headers });
            let headers = record.headers.iter().map(|(key, value)| (Some(key.as_str()), value.as_deref()));
            for (key, value) in headers.chain(self.has("null header key").then_some((None, None))) {
                put_bytes(&mut body, key);
                put_bytes(&mut body, value);
            }
            put_varint(&mut out, body.len() as i64 + self.by("record length too high", 1));
            out.put_slice(&body);
        }
        out.put_bytes(0, self.by("bytes after the records", 3));
        out
    }
}

fn put_varint(out: &mut Vec<u8>, number: i64) {
    put_unsigned_varint(out, (number << 1 ^ number >> 63) as u64);
}

fn put_bytes(out: &mut Vec<u8>, text: Option<&str>) {
    put_varint(out, text.map_or(-1, |text| text.len() as i64));
    out.put_slice(text.unwrap_or_default().as_bytes());
}

/// The whole batches in `bytes`. A fetch may end in the middle of one.
pub(super) fn decode(bytes: &[u8]) -> Result<Value, String> {
    let mut input = Input(bytes);
    let mut batches = Vec::new();
    while input.0.len() >= LENGTH_END {
        let (base_offset, length) = (input.integer(8)?, input.integer(4)?);
        let Ok(batch) = input.take(usize::try_from(length).map_err(|_| "a batch has a negative length")?) else {
            break;
        };
        let mut decoded = decode_batch(base_offset, Input(batch))?;
        decoded[BATCH_BYTES] = json!(LENGTH_END + batch.len());
        batches.push(decoded);
    }
    Ok(batches.into())
}

fn decode_batch(base_offset: i64, mut input: Input) -> Result<Value, String> {
    let (leader_epoch, magic, checksum) = (input.integer(4)?, input.integer(1)?, input.integer(4)? as u32);
    if magic != 2 || checksum != crc32c::crc32c(input.0) {
        return Err(format!("the batch at offset {base_offset} has a wrong magic or checksum"));
    }
    let attributes = input.integer(2)? as i16;
    let last_offset = base_offset.wrapping_add(input.integer(4)?);
    let (base_timestamp, max_timestamp) = (input.integer(8)?, input.integer(8)?);
    let mut batch = json!({ "base_offset": base_offset, "last_offset": last_offset, "leader_epoch": leader_epoch });
    batch["max_timestamp"] = json!(max_timestamp);
    for (name, bytes) in [("producer_id", 8), ("producer_epoch", 2), ("base_sequence", 4)] {
        let number = input.integer(bytes)?;
        if number != -1 {
            batch[name] = json!(number);
        }
    }
    let flags = [("log_append_time", LOG_APPEND_TIME), ("transactional", TRANSACTIONAL), ("control", CONTROL)];
    for (name, _) in flags.into_iter().filter(|(_, bit)| attributes & bit != 0) {
        batch[name] = json!(true);
    }
    let count = input.integer(4)?;
    let codec = Compression::from_number(attributes & 7).ok_or("a batch has an unknown codec")?;
    if codec != Compression::None {
        batch["compression"] = json!(CODECS[codec as usize]);
    }
    let plain = compression::decompress(codec, Bytes::copy_from_slice(input.0), DECOMPRESSED_BYTES_MAX);
    let plain = plain.map_err(|error| error.to_string())?;
    let mut input = Input(&plain);
    let mut records = Vec::new();
    for _ in 0..count {
        let mut body = Input(bytes(&mut input)?.ok_or("a record has a negative length")?);
        body.take(1)?;
        let (timestamp, offset) = (base_timestamp.wrapping_add(varint(&mut body)?), varint(&mut body)?);
        let mut record = decode_content(body, attributes)?;
        record.insert("offset".into(), json!(base_offset.wrapping_add(offset)));
        // What a consumer sees.
        record.insert(
            "timestamp".into(),
            json!(if attributes & LOG_APPEND_TIME != 0 { max_timestamp } else { timestamp }),
        );
        records.push(record);
    }
    batch["records"] = json!(records);
    Ok(batch)
}

/// The key, the value and the headers of a record.
fn decode_content(mut body: Input, attributes: i16) -> Result<Map<String, Value>, String> {
    let (key, value) = (bytes(&mut body)?, bytes(&mut body)?);
    let mut headers = Vec::new();
    for _ in 0..varint(&mut body)? {
        headers.push([bytes(&mut body)?.map(shown), bytes(&mut body)?.map(shown)]);
    }
    let fields = match key {
        // The value of a marker is the coordinator's epoch, which depends on the broker's past.
        Some([0, 0, 0, 0]) if attributes & CONTROL != 0 => vec![("marker", json!("abort"))],
        Some([0, 0, 0, 1]) if attributes & CONTROL != 0 => vec![("marker", json!("commit"))],
        _ => vec![("key", json!(key.map(shown))), ("value", json!(value.map(shown))), ("headers", json!(headers))],
    };
    let is_set = |value: &Value| !value.is_null() && *value != json!([]);
    Ok(fields.into_iter().filter(|(_, value)| is_set(value)).map(|(name, value)| (name.to_owned(), value)).collect())
}

fn shown(bytes: &[u8]) -> String {
    match bytes.len() {
        ..=SHOWN_BYTES_MAX => bytes.escape_ascii().to_string(),
        length => format!("{length} bytes, checksum {:08x}", crc32c::crc32c(bytes)),
    }
}

fn varint(input: &mut Input) -> Result<i64, String> {
    input.unsigned_varint().map(|zigzag| (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64))
}

fn bytes<'a>(input: &mut Input<'a>) -> Result<Option<&'a [u8]>, String> {
    usize::try_from(varint(input)?).ok().map(|length| input.take(length)).transpose()
}
