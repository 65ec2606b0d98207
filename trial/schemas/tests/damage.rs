//! Damaged values and extreme schemas end in an error: no panic, no overflow of the stack, no unbounded work.

use std::sync::LazyLock;

use proptest::prelude::*;
use schemas::Format::{Avro, Json, Protobuf};
use schemas::limits::{SCHEMA_DEPTH_MAX, STACK_BYTES_MAX, VALUE_DEPTH_MAX};
use schemas::{Codec, Format, Registry, Schema};
use serde_json::{Value, json};

use crate::{avro, call, codec, encode, protobuf, refusal};

const SCHEMAS: [(Format, &str); 3] = [(Avro, avro::ORDER), (Protobuf, protobuf::ORDER), (Json, crate::json::ORDER)];

/// A codec and a valid value for each format.
static SAMPLES: LazyLock<Vec<(Codec, Vec<u8>)>> = LazyLock::new(|| {
    let order = json!({"id": "a", "parts": [{"id": "b"}]});
    let values = [order.clone(), json!({"lines": {"1": {}}, "codes": [1], "parent": {"note": "n"}}), order];
    let sample = |((format, text), value)| {
        let codec = codec(format, text);
        (codec.clone(), encode(&codec, value).unwrap())
    };
    SCHEMAS.into_iter().zip(values).map(sample).collect()
});

fn damaged(bytes: &[u8], changes: &[(usize, u8)]) -> Vec<u8> {
    let mut damaged = bytes.to_vec();
    changes.iter().for_each(|(position, byte)| damaged[position % bytes.len()] = *byte);
    damaged
}

proptest! {
    #[test]
    fn what_decodes_from_damaged_bytes_encodes_to_the_same_json(
        changes in prop::collection::vec(any::<(usize, u8)>(), 1..4),
    ) {
        for (codec, bytes) in &*SAMPLES {
            let Ok(decoded) = codec.decode(&damaged(bytes, &changes)) else { continue };
            // Unknown fields and decimals past their precision are only read.
            if let Ok(bytes) = codec.encode(decoded.text.as_bytes()) {
                prop_assert_eq!(codec.decode(&bytes), Ok(decoded));
            }
        }
    }

    #[test]
    fn a_damaged_schema_works_or_has_a_cause(format in 0..3usize, change in (any::<usize>(), 32..127u8)) {
        let text = String::from_utf8_lossy(&damaged(SCHEMAS[format].1.as_bytes(), &[change])).into_owned();
        let result = Codec::new(&Schema::new(SCHEMAS[format].0, &text)).and_then(|one| one.decode(&SAMPLES[format].1));
        prop_assert_ne!(result, Err(String::new()));
    }
}

fn on_a_limited_stack(test: fn()) {
    std::thread::Builder::new().stack_size(STACK_BYTES_MAX).spawn(test).unwrap().join().unwrap();
}

fn nested(before: &str, middle: &str, after: &str, depth: usize) -> String {
    [before.repeat(depth), middle.into(), after.repeat(depth)].concat()
}

#[test]
fn a_schema_may_be_as_deep_as_the_limit_and_no_deeper() {
    on_a_limited_stack(parse_deep_schemas);
}

fn parse_deep_schemas() {
    for draft in ["http://json-schema.org/draft-04/schema#", "https://json-schema.org/draft/2020-12/schema"] {
        let items = nested(r#"{"items": "#, "{}", "}", SCHEMA_DEPTH_MAX - 2);
        codec(Json, &format!(r#"{{"$schema": "{draft}", "items": {items}}}"#));
    }
    for (format, before, middle, after) in
        [(Avro, r#"{"type": "array", "items": "#, r#""int""#, "}"), (Json, r#"{"items": "#, "true", "}")]
    {
        codec(format, &nested(before, middle, after, SCHEMA_DEPTH_MAX));
        for depth in [SCHEMA_DEPTH_MAX + 1, 10_000] {
            assert!(refusal(format, &nested(before, middle, after, depth)).contains("at most 64 levels"));
        }
    }
    let option = |depth| {
        let declarations = "import 'google/protobuf/descriptor.proto'; message M { optional M m = 1; }
            extend google.protobuf.FileOptions { optional M m = 5000; } // it's {";
        format!("{declarations}\noption (m) = {};", nested("{ m ", "{}", "}", depth))
    };
    codec(Protobuf, &option(SCHEMA_DEPTH_MAX - 1));
    assert!(refusal(Protobuf, &option(10_000)).contains("at most 64 levels"));
    assert!(refusal(Protobuf, &nested("message M {", "", "}", 60)).contains("recursion limit"));
}

#[test]
fn recursive_values_end_at_the_limit() {
    on_a_limited_stack(convert_deep_values);
}

fn convert_deep_values() {
    let list = codec(Avro, r#"{"type": "record", "name": "R", "fields": [{"name": "r", "type": ["null", "R"]}]}"#);
    let deepest = nested(r#"{"r":"#, "null", "}", VALUE_DEPTH_MAX);
    assert_eq!(list.decode(&list.encode(deepest.as_bytes()).unwrap()).unwrap().text, deepest);
    assert!(list.decode(&[2; 100_000]).unwrap_err().contains("at most 100 levels"));
    let endless =
        codec(Avro, r#"{"type": "record", "name": "R", "fields": [{"name": "r", "type": "R", "default": {}}]}"#);
    assert!(endless.decode(&[]).unwrap_err().contains("at most 100 levels"));
    assert!(endless.encode(b"{}").unwrap_err().contains("at most 100 levels"));

    let list = codec(Protobuf, "message R { optional R r = 1; }");
    let bytes = list.encode(deepest.as_bytes()).unwrap();
    assert_eq!(list.decode(&bytes).unwrap().text, deepest);
    let wrap = |inner: Vec<u8>, _| [&[10, inner.len() as u8 | 0x80, (inner.len() >> 7) as u8], &inner[..]].concat();
    assert!(list.decode(&(0..5000).fold(bytes, wrap)).unwrap_err().contains("recursion limit"));

    let list = codec(Json, r##"{"properties": {"r": {"$ref": "#"}}}"##);
    assert!(list.decode(nested(r#"{"r":"#, "null", "}", 99).as_bytes()).is_ok());
    assert!(list.decode(deepest.as_bytes()).unwrap_err().contains("at most 99 levels"));
}

#[test]
fn a_few_bytes_cannot_stand_for_unbounded_work() {
    let nulls = codec(Avro, r#"{"type": "array", "items": "null"}"#);
    assert!(nulls.decode(&[0xfe, 0xff, 0xff, 0xff, 0xff, 0x7f, 0]).unwrap_err().contains("at most 64 MiB"));
    let chain = |length: usize, width: usize| {
        let link = |next: usize| json!({"allOf": vec![json!({"$ref": format!("#/definitions/{next}")}); width]});
        let links: Value = (0..length).map(|index| (index.to_string(), link(index + 1))).collect();
        json!({"definitions": links, "$ref": "#/definitions/0"}).to_string()
    };
    assert!(refusal(Json, &chain(5000, 1)).contains("at most 64 levels"));
    assert!(refusal(Json, &chain(25, 2)).contains("at most 10000 schemas"));
}

#[test]
fn references_end_at_the_limit() {
    let registry = &mut Registry::default();
    let statuses = (0..=SCHEMA_DEPTH_MAX + 1).map(|index| {
        let previous =
            index.checked_sub(1).map(|it| json!({"name": it.to_string(), "subject": it.to_string(), "version": 1}));
        let body = json!({"schema": r#""int""#, "references": Vec::from_iter(previous)});
        call(registry, &format!("POST /subjects/{index}/versions"), body).0
    });
    assert_eq!(statuses.collect::<Vec<_>>(), [vec![200; SCHEMA_DEPTH_MAX + 1], vec![422]].concat());
}
