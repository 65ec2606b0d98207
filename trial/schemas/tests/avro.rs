//! Avro values and compatibility.

use apache_avro::rabin::Rabin;
use apache_avro::types::Value as Datum;
use schemas::Format::Avro;
use serde_json::json;

use crate::{codec, decode, encode, evolve, refusal, round_trip};

pub(crate) const ORDER: &str = r#"{"type": "record", "name": "Order", "namespace": "shop", "fields": [
    {"name": "id", "type": "string"},
    {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}, "default": 5},
    {"name": "note", "type": ["null", "string"]},
    {"name": "state", "type": {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}, "default": "NEW"},
    {"name": "price", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
     "default": "\u00ff"},
    {"name": "weights", "type": {"type": "map", "values": "float"}, "default": {}},
    {"name": "digest", "type": {"type": "fixed", "name": "Digest", "size": 2}, "default": "ab"},
    {"name": "parts", "type": {"type": "array", "items": "Order"}, "default": []}]}"#;

fn record(fields: &str) -> String {
    format!(r#"{{"type": "record", "name": "R", "fields": [{fields}]}}"#)
}

fn with_type(of: &str) -> String {
    record(&format!(r#"{{"name": "a", "type": {of}}}"#))
}

#[test]
fn values_have_natural_json_and_the_bytes_that_the_reference_library_reads() {
    let order = codec(Avro, ORDER);
    let part = json!({"id": "b", "at": 5, "note": null, "state": "NEW", "price": "-0.01", "weights": {},
        "digest": "YWI=", "parts": []});
    let mut whole = json!({"id": "a", "at": i64::MIN, "note": "é", "state": "PAID", "price": "12.80",
        "weights": {"x": 0.1}, "digest": "AAE=", "parts": [{"id": "b"}]});
    let bytes = encode(&order, whole.clone()).unwrap();
    whole["parts"][0] = part;
    assert_eq!(decode(&order, &bytes), whole);

    let schema = apache_avro::Schema::parse_str(ORDER).unwrap();
    let reader = apache_avro::reader::datum::GenericDatumReader::builder(&schema).build().unwrap();
    let Datum::Record(fields) = reader.read_value(&mut &bytes[..]).unwrap() else { panic!("no record") };
    assert_eq!(fields[1].1, Datum::TimestampMillis(i64::MIN));
    assert_eq!(fields[2].1, Datum::Union(1, Datum::String("é".into()).into()));
    assert_eq!(fields[4].1, Datum::Decimal(apache_avro::Decimal::new(vec![5, 0]).unwrap()));
}

#[test]
fn a_string_is_its_plain_text() {
    let string = codec(Avro, r#""string""#);
    for text in ["order-7", "7", "null", "\"quoted\""] {
        assert_eq!(string.decode(&string.encode(text.as_bytes()).unwrap()).unwrap().text, text);
    }
    assert_eq!(codec(Avro, r#""long""#).encode(b"-64").unwrap(), [0x7f]);
}

#[test]
fn a_union_of_records_names_its_branch_and_a_number_keeps_its_digits() {
    let event =
        |name| format!(r#"{{"type": "record", "name": "{name}", "fields": [{{"name": "id", "type": "int"}}]}}"#);
    let events = codec(Avro, &format!("[{}, {}]", event("Paid"), event("Lost")));
    assert_eq!(round_trip(&events, json!({"id": 1})), json!({"id": 1, "@type": "Paid"}));
    assert_eq!(encode(&events, json!({"id": 1, "@type": "Lost"})).unwrap(), [2, 2]);
    assert_eq!(round_trip(&codec(Avro, r#"["float", "long"]"#), json!(16_777_217)), json!(16_777_217));
}

#[test]
fn blocks_with_sizes_and_single_objects_are_read() {
    assert_eq!(decode(&codec(Avro, r#"{"type": "array", "items": "int"}"#), &[3, 4, 2, 4, 2, 6, 0]), json!([1, 2, 3]));
    let text = with_type(r#"["null", "R", {"type": "enum", "name": "E", "symbols": ["A"], "doc": "d"}]"#);
    let fingerprint = apache_avro::Schema::parse_str(&text).unwrap().fingerprint::<Rabin>().bytes;
    let bytes = [&[0xc3, 1], &fingerprint[..], &[4, 0]].concat();
    assert_eq!(decode(&codec(Avro, &text), &bytes), json!({"a": "A"}));
}

#[test]
fn errors_name_the_field_and_the_cause() {
    let order = codec(Avro, ORDER);
    for (json, error) in [
        (json!({}), "field id: it is missing, and has no default"),
        (json!({"id": "a", "nate": 1}), "field nate: shop.Order has no such field"),
        (json!({"id": "a", "parts": [{"id": 7}]}), "field parts.0.id: expected string, found 7"),
        (json!({"id": "a", "note": 7}), "field note: expected null or string, found 7"),
        (
            json!({"id": "a", "price": 0.125}),
            "field price: expected a decimal of 9 digits, 2 after the point, found 0.125",
        ),
    ] {
        assert_eq!(encode(&order, json).unwrap_err(), error);
    }
    assert_eq!(order.decode(&[2, b'a', 0, 6]).unwrap_err(), "field note: no branch of the union has the index 3");
    assert_eq!(order.decode(&[20, b'a']).unwrap_err(), "field id: the data ends too early");
    assert_eq!(codec(Avro, r#""int""#).decode(&[2, 2]).unwrap_err(), "the int ends after 1 of 2 bytes");
    assert_eq!(refusal(Avro, &with_type(r#""strng""#)), "the type strng is not defined");
}

#[test]
fn compatibility_follows_schema_resolution() {
    let of = |symbols: &str| with_type(&format!(r#"{{"type": "enum", "name": "E", "symbols": {symbols}}}"#));
    let decimal = |scale| {
        with_type(&json!({"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": scale}).to_string())
    };
    let inner = r#"{"type": "record", "name": "I", "fields": []}"#;
    let int = with_type(r#""int""#);
    for (old, new, status) in [
        (&int, with_type(r#""long""#), 200),
        (&int, with_type(r#"["null", "double"]"#), 200),
        (&int, record(""), 200),
        (&int, record(r#"{"name": "b", "type": "int", "default": 0}"#), 200),
        (&int, record(r#"{"name": "b", "type": "int", "aliases": ["a"]}"#), 200),
        (&int, int.replace(r#""R""#, r#""S", "aliases": ["R"]"#), 200),
        (&int, int.replace(r#""R""#, r#""S""#), 409),
        (&int, record(r#"{"name": "b", "type": "int"}"#), 409),
        (&int, with_type(r#""string""#), 409),
        (&with_type(r#"["null", "int"]"#), int.clone(), 409),
        (&of(r#"["A", "B"]"#), of(r#"["A"]"#), 409),
        (&of(r#"["A", "B"]"#), of(r#"["A"], "default": "A""#), 200),
        (&decimal(2), decimal(3), 409),
        (&with_type(r#"["null", "R"]"#), with_type(r#"["null", "R", "int"]"#), 200),
        // The definition moves from one field to another.
        (&record(&format!(r#"{{"name": "b", "type": {inner}}}, {{"name": "a", "type": "I"}}"#)), with_type(inner), 200),
    ] {
        assert_eq!(evolve(Avro, old, &new), status, "{old} -> {new}");
    }
}
