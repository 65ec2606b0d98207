//! Protobuf values, descriptors and compatibility.

use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::prost::Message;
use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use protox::file::File;
use schemas::Format::Protobuf;
use schemas::Registry;
use serde_json::{Value, json};

use crate::{call, codec, decode, encode, evolve, refusal, round_trip};

pub(crate) const ORDER: &str = r#"syntax = "proto3"; package shop;
    import "google/protobuf/wrappers.proto"; import "google/type/money.proto"; import "confluent/meta.proto";
    message Order {
        string order_id = 1 [(confluent.field_meta) = { tags: "PII" }]; int64 total = 2; State state = 3;
        map<int32, Line> lines = 4; repeated sint32 codes = 5; optional bytes digest = 6;
        oneof payer { string card = 7; Order parent = 8; }
        google.protobuf.StringValue note = 9; google.type.Money price = 10;
        message Line { float weight = 1; }
    }
    enum State { NEW = 0; PAID = 1; }
    message Other { bool is_set = 1; }"#;

#[test]
fn values_have_their_own_names_numbers_and_defaults() {
    let order = codec(Protobuf, ORDER);
    assert_eq!(encode(&order, json!({"order_id": "a", "total": 150})).unwrap(), [10, 1, b'a', 16, 0x96, 1]);
    let empty = json!({"order_id": "", "total": 0, "state": "NEW", "lines": {}, "codes": [], "digest": null,
        "note": null, "price": null});
    assert_eq!(decode(&order, &[]), empty);
    let whole = json!({"order_id": "a", "total": i64::MAX, "state": "PAID", "codes": [-1, 2], "digest": "",
        "lines": {"1": {"weight": 0.1}, "-2": {"weight": "NaN"}}, "parent": empty, "note": "",
        "price": {"currency_code": "EUR", "units": 3, "nanos": 0}});
    assert_eq!(round_trip(&order, whole.clone()), whole);
    assert_eq!(decode(&order, &[0x78, 1])["@unknown"], "eAE=");
}

#[test]
fn a_map_is_written_in_one_order() {
    let map = codec(Protobuf, r#"syntax = "proto3"; message M { map<string, bool> m = 1; }"#);
    let entries: Value = ('a'..='z').map(|key| (key, false)).collect();
    let expected: Vec<u8> = (b'a'..=b'z').flat_map(|key| [10, 3, 10, 1, key]).collect();
    assert_eq!(encode(&map, json!({"m": entries})).unwrap(), expected);
}

#[test]
fn errors_name_the_field_and_the_cause() {
    let order = codec(Protobuf, ORDER);
    for (json, error) in [
        (json!({"orderId": "a"}), "field orderId: shop.Order has no such field"),
        (json!({"codes": [1, 1.5]}), "field codes.1: expected sint32, found 1.5"),
        (json!({"card": "c", "parent": {}}), "only one field of the oneof payer may be set"),
    ] {
        assert_eq!(encode(&order, json).unwrap_err(), error);
    }
    assert_eq!(order.decode(&[10, 5, b'a']).unwrap_err(), "no valid shop.Order: the data ends too early");
    let strict = codec(Protobuf, "message M { required int32 a = 1; }");
    assert_eq!(strict.decode(&[]).unwrap_err(), "field a: it is required, and missing");
    let error = refusal(Protobuf, "syntax = \"proto3\";\nmessage M { strng a = 1; }");
    assert_eq!(error, "invalid Protobuf schema: line 2:13: name 'strng' is not defined");
}

#[test]
fn text_and_descriptors_are_one_schema_and_each_is_served_as_the_other() {
    let proto2 = r#"option java_package = "a.b"; message M { required int32 a = 1; repeated int32 p = 2 [packed = true];
        optional string s = 3 [default = "é\"'"]; optional bytes b = 4 [default = "\001"]; }"#;
    for text in [ORDER, proto2] {
        let mut ids = Vec::new();
        let (mut text, mut shared) = (json!(text), Registry::default());
        for format in ["serialized", "", "serialized"] {
            let (body, mut own) = (json!({"schemaType": "PROTOBUF", "schema": text}), Registry::default());
            ids.push(call(&mut shared, "POST /subjects/s/versions", body.clone()).1["id"].take());
            call(&mut own, "POST /subjects/s/versions", body);
            text = call(&mut own, &format!("GET /schemas/ids/1?format={format}"), json!(null)).1["schema"].take();
            assert_eq!(text.as_str().unwrap().contains("message "), format.is_empty());
        }
        assert_eq!(ids, [1, 1, 1]);
    }
}

#[test]
fn descriptors_at_which_the_library_would_panic_are_refused() {
    let mut file = FileDescriptorProto::from(File::from_source("m", "message M { map<int32, int32> m = 1; }").unwrap());
    let refused = |file: &FileDescriptorProto| refusal(Protobuf, &BASE64_STANDARD.encode(file.encode_to_vec()));
    file.message_type[0].nested_type[0].field[0].set_type(Type::Float);
    assert_eq!(refused(&file), "M.MEntry is no valid entry of a map");
    file.syntax = Some("editions".into());
    assert_eq!(refused(&file), r#"the syntax "editions" is not supported; use proto2 or proto3"#);
}

#[test]
fn message_indexes_select_the_message() {
    let mut registry = Registry::default();
    call(&mut registry, "POST /subjects/s/versions", json!({"schemaType": "PROTOBUF", "schema": ORDER}));
    let name = |indexes: &[u8]| registry.decode(&[&[0, 0, 0, 0, 1], indexes].concat(), None).map(|one| one.type_name);
    assert_eq!(name(&[0]).unwrap(), "shop.Order");
    assert_eq!(name(&[2, 2]).unwrap(), "shop.Other");
    // KafkaJS writes no indexes before the first field.
    assert_eq!(name(&[10, 1, b'a']).unwrap(), "shop.Order");
    // With and without the map's entry.
    assert_eq!([name(&[4, 0, 2]).unwrap(), name(&[4, 0, 0]).unwrap()], ["shop.Order.Line"; 2]);
    assert_eq!(name(&[2, 4]).unwrap_err(), "with schema 1, the schema has no message with the indexes [2]");
}

#[test]
fn every_built_in_import_compiles() {
    let source = include_str!("../src/formats/protobuf/known.rs");
    let names: Vec<&str> = source.split('"').filter(|text| text.ends_with(".proto")).collect();
    assert!(names.len() >= 20);
    let imports: String = names.iter().map(|name| format!("import '{name}';")).collect();
    codec(Protobuf, &format!("{imports} message M {{ optional confluent.type.Decimal d = 1; }}"));
}

#[test]
fn compatibility_follows_the_language_guide() {
    let file = |fields: &str| format!("syntax = 'proto3'; message M {{ {fields} }}");
    for (old, new, status) in [
        ("int32 a = 1;", "int64 renamed = 1; string b = 2;", 200),
        ("int32 a = 1; string b = 2;", "repeated bytes b = 2;", 200),
        ("int32 a = 1;", "oneof o { int32 a = 1; int32 b = 2; }", 200),
        ("optional int32 a = 1;", "", 200),
        ("int32 a = 1;", "sint32 a = 1;", 409),
        ("repeated int32 a = 1;", "int32 a = 1;", 409),
        ("int32 a = 1; int32 b = 2;", "oneof o { int32 a = 1; int32 b = 2; }", 409),
        ("oneof o { int32 a = 1; int32 b = 2; }", "oneof o { int32 a = 1; }", 409),
        ("message N {}", "", 409),
        ("map<string, int32> m = 1;", "map<string, string> m = 1;", 409),
    ] {
        assert_eq!(evolve(Protobuf, &file(old), &file(new)), status, "{old} -> {new}");
    }
    assert_eq!(evolve(Protobuf, "message M {}", "message M { required int32 a = 1; }"), 409);
}
