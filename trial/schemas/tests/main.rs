//! The codecs and the registry, through the crate's public API.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests write files of their own")]

mod avro;
mod damage;
mod files;
mod json;
mod protobuf;
mod registry;

use schemas::{Codec, Format, Registry, Schema};
use serde_json::{Value, json};

fn codec(format: Format, text: &str) -> Codec {
    Codec::new(&Schema::new(format, text)).unwrap()
}

fn refusal(format: Format, text: &str) -> String {
    Codec::new(&Schema::new(format, text)).unwrap_err()
}

fn encode(codec: &Codec, json: Value) -> Result<Vec<u8>, String> {
    codec.encode(json.to_string().as_bytes())
}

fn decode(codec: &Codec, bytes: &[u8]) -> Value {
    serde_json::from_str(&codec.decode(bytes).unwrap().text).unwrap()
}

fn round_trip(codec: &Codec, json: Value) -> Value {
    decode(codec, &encode(codec, json).unwrap())
}

/// Sends `"POST /subjects"`, and returns the status and the body.
fn call(registry: &mut Registry, line: &str, body: Value) -> (u16, Value) {
    let (method, target) = line.split_once(' ').unwrap();
    let response = registry.handle(method, target, body.to_string().as_bytes());
    (response.status, serde_json::from_str(&response.body).unwrap())
}

/// The status with which `new` is registered after `old`, at the default level.
fn evolve(format: Format, old: &str, new: &str) -> u16 {
    let mut registry = Registry::default();
    let mut register =
        |text| call(&mut registry, "POST /subjects/s/versions", json!({"schemaType": format, "schema": text}));
    assert_eq!(register(old).0, 200, "{old}");
    register(new).0
}
