//! Schema files with their imports.

use schemas::{Codec, Registry, Schema};
use serde_json::{Value, json};

use crate::{call, encode};

/// Loads the first file.
fn load(files: &[(&str, &str)], message: Option<&str>) -> Result<Schema, String> {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let schema = Schema::load(&folder.path().join(files[0].0), message);
    schema.map_err(|error| error.replace(&format!("{}/", folder.path().display()), ""))
}

#[test]
fn a_schema_brings_its_imports_into_a_recording_and_into_the_registry() {
    let avro = [
        ("order.avsc", r#"{"type": "record", "name": "shop.Order", "fields": [{"name": "price", "type": "Money"}]}"#),
        (
            "m.avsc",
            r#"{"type": "record", "name": "Money", "namespace": "shop",
                "fields": [{"name": "cents", "type": "long"}]}"#,
        ),
    ];
    let protobuf = [
        (
            "shop/order.proto",
            "package shop; import 'shop/money.proto'; message A {} message Order { optional Money price = 1; }",
        ),
        ("shop/money.proto", "package shop; message Money { optional int64 cents = 1; }"),
    ];
    let json = [
        (
            "order.json",
            r#"{"$id": "https://shop.example/order", "properties": {"price": {"$ref": "types/money.json"}}}"#,
        ),
        ("types/money.json", r#"{"properties": {"cents": {"type": "integer"}}}"#),
    ];
    for (files, message, import) in [
        (avro, None, "shop.Money"),
        (protobuf, Some("shop.Order"), "shop/money.proto"),
        (json, None, "types/money.json"),
    ] {
        let stored = serde_json::to_string(&load(&files, message).unwrap()).unwrap();
        let schema: Schema = serde_json::from_str(&stored).unwrap();
        let (codec, mut registry) = (Codec::new(&schema).unwrap(), Registry::default());
        assert!(encode(&codec, json!({"price": {"cents": "x"}})).unwrap_err().starts_with("field price.cents"));
        let id = registry.register("orders-value", &schema).unwrap();
        let framed = [codec.registry_header(id), encode(&codec, json!({"price": {"cents": 5}})).unwrap()].concat();
        assert_eq!(registry.decode(&framed, None).unwrap().text, r#"{"price":{"cents":5}}"#);
        let references = &call(&mut registry, "GET /schemas/ids/2", Value::Null).1["references"];
        assert_eq!(*references, json!([{"name": import, "subject": import, "version": 1}]));
    }
}

#[test]
fn errors_name_the_file() {
    let error = |files: &[(&str, &str)], message| load(files, message).unwrap_err();
    assert_eq!(error(&[("a.txt", "")], None), "a.txt: the name of a schema file ends with .avsc, .proto or .json");
    assert_eq!(error(&[("a.proto", "message M {}")], Some("N")), "a.proto: the file has no message N; it has M");
    assert!(error(&[("a.avsc", r#""int""#)], Some("N")).contains("only a .proto file has messages"));
    assert!(error(&[("a.avsc", r#""B""#)], None).starts_with("a.avsc: the type B is defined neither here nor"));
    let cycle = [("a.proto", "import 'b.proto';"), ("b.proto", "import 'a.proto';")];
    assert!(error(&cycle, None).starts_with("b.proto: it and a.proto import each other"));
    assert!(error(&[("a.json", &" ".repeat(1 << 21))], None).contains("at most 1048576 bytes"));
}
