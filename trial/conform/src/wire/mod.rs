//! Kafka's wire protocol, driven by a description of its messages. A message is a JSON object with a key per field.

mod batches;
mod connection;
mod decode;
mod encode;
pub(crate) mod schema;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

pub(crate) use batches::{BATCH_BYTES, FLAWS};
pub(crate) use connection::{Connection, Received};
pub(crate) use decode::decode_as_a_client;
pub use decode::decode_response;
pub use encode::encode_for_version;
pub(crate) use encode::encode_request;
use serde_json::Value;

/// The name of error code 0.
pub(crate) const NO_ERROR: &str = "NONE";
pub(crate) const ZERO_UUID: &str = "00000000-0000-0000-0000-000000000000";

/// The versions of each API that a broker serves, by the API's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versions(BTreeMap<&'static str, RangeInclusive<i16>>);

impl Versions {
    /// Every API and version of the described protocol.
    pub fn all() -> Versions {
        Versions(schema::apis().map(|api| (api.name, api.versions.clone())).collect())
    }

    /// Those of an ApiVersions response, as far as the described protocol has them.
    pub(crate) fn advertised(response: &Value) -> Versions {
        let ranges = items(&response["api_keys"]).iter().filter_map(|row| {
            let number = |field: &str| i16::try_from(row[field].as_i64()?).ok();
            Some((schema::api_by_key(number("api_key")?)?.name, number("min_version")?..=number("max_version")?))
        });
        Versions(ranges.collect()).shared_with(&Versions::all())
    }

    pub fn shared_with(&self, other: &Versions) -> Versions {
        let shared = self.0.iter().filter_map(|(name, own)| {
            let range = overlap(own, other.0.get(name)?)?;
            Some((*name, range))
        });
        Versions(shared.collect())
    }

    /// The APIs that `other` has and these lack.
    pub fn lacks(&self, other: &Versions) -> Vec<&'static str> {
        let shared = self.shared_with(other);
        other.0.keys().copied().filter(|api| shared.of(api).is_none()).collect()
    }

    pub(crate) fn remove_share_groups(&mut self) {
        self.0.retain(|name, _| !name.contains("Share"));
    }

    pub fn of(&self, api: &str) -> Option<RangeInclusive<i16>> {
        self.0.get(api).cloned()
    }
}

pub(crate) fn overlap(one: &RangeInclusive<i16>, other: &RangeInclusive<i16>) -> Option<RangeInclusive<i16>> {
    Some(*one.start().max(other.start())..=*one.end().min(other.end())).filter(|range| !range.is_empty())
}

/// The elements of an array; none for any other value.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn is_error_field(name: &str) -> bool {
    name.ends_with("error_code")
}

/// Every value of a field whose name satisfies `is_wanted`, at any depth.
pub(crate) fn find<'a>(value: &'a Value, is_wanted: &dyn Fn(&str) -> bool) -> Vec<&'a Value> {
    match value {
        Value::Array(items) => items.iter().flat_map(|item| find(item, is_wanted)).collect(),
        Value::Object(fields) => {
            fields.iter().flat_map(|(name, of)| if is_wanted(name) { vec![of] } else { find(of, is_wanted) }).collect()
        }
        _ => Vec::new(),
    }
}

/// The names of the error codes in a response, at any depth.
pub(crate) fn error_codes(response: &Value) -> Vec<&str> {
    find(response, &is_error_field).into_iter().filter_map(Value::as_str).collect()
}

pub(crate) fn has_no_error(response: &Value) -> bool {
    error_codes(response).iter().all(|code| *code == NO_ERROR)
}

/// The acquired records of a ShareFetch response, with adjacent ranges joined. A broker may split them anywhere.
pub(crate) fn acquired_ranges(ranges: &Value) -> Vec<Value> {
    let number = |range: &Value, field: &str| range[field].as_i64().unwrap_or(0);
    let continues = |one: &Value, next: &Value| {
        number(one, "last_offset").checked_add(1) == Some(number(next, "first_offset"))
            && one["delivery_count"] == next["delivery_count"]
    };
    let joined = items(ranges).chunk_by(continues).map(|run| {
        let mut range = run[0].clone();
        if let [_, .., last] = run {
            range["last_offset"] = number(last, "last_offset").into();
        }
        range
    });
    joined.collect()
}
