//! The registry's routes.

use schemas::Registry;
use serde_json::{Value, json};

use crate::call;

fn get(registry: &mut Registry, target: &str) -> Value {
    call(registry, &format!("GET {target}"), Value::Null).1
}

fn register(registry: &mut Registry, subject: &str, schema: &str) -> Value {
    call(registry, &format!("POST /subjects/{subject}/versions?normalize=False"), json!({"schema": schema})).1
}

#[test]
fn a_schema_has_one_id_whatever_its_spelling_and_subject() {
    let registry = &mut Registry::default();
    let one = r#"{"type": "record", "name": "a.R", "fields": [{"name": "x", "type": {"type": "int"}}]}"#;
    let other = r#"{"fields":[{"type":"int","name":"x"}],"namespace":"a","name":"R","type":"record"}"#;
    assert_eq!(register(registry, "b", r#""int""#)["id"], 1);
    for (subject, text) in [("a%2Fb", one), ("a%2Fb", other), ("c", other)] {
        let response = register(registry, subject, text);
        assert_eq!([&response["id"], &response["version"]], [2, 1]);
    }
    assert_eq!(get(registry, "/subjects"), json!(["a/b", "b", "c"]));
    assert_eq!(get(registry, "/schemas/ids/2?subject=c")["schema"], one);
    assert_eq!(call(registry, "POST /subjects/c", json!({"schema": one})).1["id"], 2);
    assert_eq!(register(registry, "c", &one.replace("int", "long"))["version"], 2);
    assert_eq!(get(registry, "/subjects/c/versions/latest")["id"], 3);
}

#[test]
fn errors_have_the_codes_that_clients_test_and_change_nothing() {
    let registry = &mut Registry::default();
    register(registry, "s", r#""int""#);
    let (before, int) = (registry.clone(), r#""int""#);
    let dangling = json!([{"name": "A", "subject": "a", "version": 1}]);
    for (line, body, status, code) in [
        ("GET /associations/resources/-/orders", json!(null), 404, 404),
        ("GET /subjects/t/versions/latest", json!(null), 404, 40401),
        ("GET /subjects/s/versions/2", json!(null), 404, 40402),
        ("GET /subjects/s/versions/0", json!(null), 422, 42202),
        ("GET /schemas/ids/0", json!(null), 404, 40403),
        ("GET /config/s", json!(null), 404, 40408),
        ("GET /subjects/%ff", json!(null), 400, 400),
        ("POST /subjects/s", json!({"schema": r#""long""#}), 404, 40403),
        ("POST /subjects/s/versions", json!({"schema": "{"}), 422, 42201),
        ("POST /subjects/s/versions", json!({"schema": int, "references": dangling}), 422, 42201),
        ("POST /subjects/s/versions", json!({"schema": r#""string""#}), 409, 409),
        ("POST /subjects/t/versions", json!({"schema": int, "ruleSet": {"domainRules": [{}]}}), 422, 422),
        ("POST /subjects/t/versions", json!({"schema": int, "id": 7}), 422, 422),
        ("POST /subjects/:.other:t/versions", json!({"schema": int}), 422, 422),
        ("PUT /config/s", json!({"compatibility": "SOME"}), 422, 42203),
        ("PUT /config/s", json!({"compatibility": "FULL", "alias": "t"}), 422, 422),
        ("PUT /mode", json!({"mode": "IMPORT"}), 405, 405),
        ("DELETE /subjects/s?permanent=true", json!(null), 404, 40405),
    ] {
        let (found, body) = call(registry, line, body);
        assert_eq!((found, &body["error_code"]), (status, &json!(code)), "{line}: {body}");
    }
    assert_eq!(*registry, before);
}

#[test]
fn the_level_selects_the_direction_and_the_versions() {
    for (level, is_long_accepted, is_int_accepted) in
        [("NONE", true, true), ("BACKWARD", true, false), ("FORWARD", false, true), ("FULL", false, false)]
    {
        for (old, new, expected) in [("int", "long", is_long_accepted), ("long", "int", is_int_accepted)] {
            let registry = &mut Registry::default();
            call(registry, "PUT /config", json!({"compatibility": level}));
            register(registry, "s", &json!(old).to_string());
            let body = json!({"schema": json!(new).to_string()});
            let tested = call(registry, "POST /compatibility/subjects/s/versions/latest", body).1;
            assert_eq!(tested["is_compatible"], expected, "{level}: {old} -> {new}");
        }
    }
    let registry = &mut Registry::default();
    call(registry, "PUT /config/s", json!({"compatibility": "NONE"}));
    register(registry, "s", r#""string""#);
    register(registry, "s", r#""int""#);
    call(registry, "PUT /config/s", json!({"compatibility": "BACKWARD_TRANSITIVE"}));
    assert_eq!(register(registry, "s", r#""long""#)["error_code"], 409);
    call(registry, "DELETE /config/s", Value::Null);
    assert_eq!(register(registry, "s", r#""long""#)["version"], 3);
}

#[test]
fn a_deleted_version_is_hidden_and_its_values_still_decode() {
    let registry = &mut Registry::default();
    register(registry, "e", r#"{"type": "enum", "name": "E", "symbols": ["A"]}"#);
    let body = json!({"schema": r#"["null", "E"]"#, "references": [{"name": "E", "subject": "e", "version": -1}]});
    call(registry, "POST /subjects/s/versions", body);
    assert_eq!(get(registry, "/subjects/e/versions/1/referencedby"), json!([2]));
    assert_eq!(call(registry, "DELETE /subjects/e", Value::Null).1["error_code"], 42206);
    assert_eq!(call(registry, "DELETE /subjects/s", Value::Null).1, json!([1]));
    assert_eq!(
        [get(registry, "/subjects"), get(registry, "/subjects?deleted=True")],
        [json!(["e"]), json!(["e", "s"])]
    );
    assert_eq!(register(registry, "s", r#""int""#)["version"], 2);
    assert_eq!(call(registry, "DELETE /subjects/s/versions/1?permanent=true", Value::Null).1, 1);
    assert_eq!(get(registry, "/subjects/s/versions?deleted=true"), json!([2]));
    assert_eq!(registry.decode(&[0, 0, 0, 0, 2, 2, 0], None).unwrap().text, "A");
}

#[test]
fn metadata_selects_a_version_and_a_guid_a_schema() {
    let registry = &mut Registry::default();
    for major in ["1", "2"] {
        let body = json!({"schema": r#""int""#, "metadata": {"properties": {"major": major}}});
        call(registry, "POST /subjects/s/versions", body);
    }
    let first = get(registry, "/subjects/s/metadata?key=major&value=1");
    assert_eq!([&first["version"], &register(registry, "s", r#""int""#)["version"]], [1, 2]);
    let guid = first["guid"].as_str().unwrap();
    assert_eq!(get(registry, &format!("/schemas/guids/{guid}"))["metadata"], first["metadata"]);
    let header = [&[1], &u128::from_str_radix(&guid.replace('-', ""), 16).unwrap().to_be_bytes()[..]].concat();
    assert_eq!(registry.decode(&[14], Some(&header)).unwrap().text, "7");
    assert_eq!(registry.decode(&[0, 0, 0, 0, 9, 14], None).unwrap_err(), "the registry has no schema with the id 9");
}

#[test]
fn only_a_change_must_be_saved_and_what_is_saved_is_restored() {
    let mut registry = Registry::default();
    let mut changes = |method, target, body: &str| registry.handle(method, target, body.as_bytes()).has_changed;
    assert!(changes("POST", "/subjects/s/versions", r#"{"schema": "\"int\""}"#));
    assert!(!changes("POST", "/subjects/s/versions", r#"{"schema": "\"int\""}"#));
    assert!(changes("PUT", "/config/s", r#"{"compatibility": "FULL"}"#));
    let saved = serde_json::to_string(&registry).unwrap();
    let mut restored: Registry = serde_json::from_str(&saved).unwrap();
    for target in ["/subjects/s/versions/1", "/config/s"] {
        assert_eq!(restored.handle("GET", target, b""), registry.handle("GET", target, b""));
    }
    assert!(serde_json::from_str::<Registry>(&saved.replace(r#""id":1"#, r#""id":2"#)).is_err());
}

#[test]
fn a_reference_keeps_its_subject_and_an_inlined_schema_finds_its_version() {
    let registry = &mut Registry::default();
    let definition = r#"{"type": "enum", "name": "E", "symbols": ["A"]}"#;
    let [first, second] = ["e", "f"].map(|subject| {
        register(registry, subject, definition);
        let references = json!([{"name": "E", "subject": subject, "version": 1}]);
        let body = json!({"schema": r#"["null", "E"]"#, "references": references});
        call(registry, &format!("POST /subjects/{subject}-value/versions"), body).1["id"].clone()
    });
    assert_eq!(get(registry, "/subjects/f/versions/1/referencedby"), json!([second]));
    assert_eq!(register(registry, "e-value", &format!(r#"["null", {definition}]"#))["id"], first);
}

#[test]
fn the_target_of_a_json_reference_may_become_wider_but_not_narrower() {
    let registry = &mut Registry::default();
    let mut status = |kind: &str| {
        let schema = json!({"properties": {"price": {"$ref": "#/$defs/m"}}, "$defs": {"m": {"type": kind}}});
        call(registry, "POST /subjects/s/versions", json!({"schemaType": "JSON", "schema": schema.to_string()})).0
    };
    assert_eq!([status("integer"), status("number"), status("string")], [200, 200, 409]);
}
