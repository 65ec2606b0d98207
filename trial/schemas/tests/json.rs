//! JSON Schema values and compatibility.

use schemas::Format::Json;
use serde_json::json;

use crate::{codec, encode, evolve, refusal, round_trip};

pub(crate) const ORDER: &str = r##"{"type": "object", "required": ["id"], "properties": {
    "id": {"type": "string", "format": "uuid"}, "at": {"type": "string", "format": "date-time"},
    "parts": {"type": "array", "items": {"$ref": "#"}}}}"##;

#[test]
fn values_are_validated_except_for_their_formats() {
    let order = codec(Json, ORDER);
    let whole = json!({"id": "a", "at": "today", "parts": [{"id": "b"}]});
    assert_eq!(round_trip(&order, whole.clone()), whole);
    let error = encode(&order, json!({"id": "a", "parts": [{"id": 7}]})).unwrap_err();
    assert_eq!(error, "field parts.0.id: want string, but got number");
    assert_eq!(order.decode(b"{}").unwrap_err(), "missing properties 'id'");
    assert!(order.decode(b"{").unwrap_err().starts_with("it is not JSON"));
    assert!(refusal(Json, r#"{"type": "strng"}"#).starts_with("invalid JSON Schema: field type"));
}

#[test]
fn a_reference_is_not_loaded_from_a_file() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "{}").unwrap();
    let error = refusal(Json, &json!({"$ref": format!("file://{}", file.path().display())}).to_string());
    assert!(error.contains("not among the schema's references"), "{error}");
}

#[test]
fn a_change_is_compatible_incompatible_or_refused() {
    let closed = |properties| json!({"type": "object", "additionalProperties": false, "properties": properties});
    let defined = |of| json!({"items": {"$ref": "#/definitions/a"}, "definitions": {"a": {"type": of}}});
    for (old, new, status) in [
        (closed(json!({"a": {"type": "integer"}})), closed(json!({"a": {"type": ["number", "null"]}, "b": {}})), 200),
        (closed(json!({"a": {}})), closed(json!({})), 409),
        (json!({"properties": {"a": {"type": "string"}}}), json!({"title": "open"}), 200),
        (json!({}), json!({"properties": {"a": {"type": "string"}}}), 409),
        (json!({"required": ["a", "b"]}), json!({"required": ["a"]}), 200),
        (json!({"required": ["a"]}), json!({"required": ["a", "b"]}), 409),
        (json!({"items": {"enum": [1, 2]}}), json!({"items": {"enum": [1]}}), 409),
        (json!({"maximum": 5, "minimum": 1}), json!({"maximum": 6}), 200),
        (json!({"maximum": 5}), json!({"maximum": 4}), 409),
        (json!({"pattern": "a"}), json!({"pattern": "b"}), 422),
        (json!({"oneOf": [{"type": "null"}]}), json!({"oneOf": [{"type": "string"}]}), 422),
        (defined("string"), defined("null"), 409),
        (json!({"items": {"not": {"$ref": "#"}}, "minItems": 1}), json!({"items": {"not": {"$ref": "#"}}}), 422),
    ] {
        assert_eq!(evolve(Json, &old.to_string(), &new.to_string()), status, "{old} -> {new}");
    }
}
