//! The Schema Registry of `trial serve`, and what `trial test` refuses of schemas.

use super::*;

/// Returns the whole response.
fn register(site: &Site, subject: &str, schema: &str) -> String {
    let said = std::fs::read_to_string(site.path("said")).unwrap();
    let port = said.lines().find_map(|line| line.strip_prefix("registry  ")?.rsplit(':').next()?.parse().ok());
    let (mut stream, body) = (connect(port.unwrap()), format!(r#"{{"schema": "\"{schema}\""}}"#));
    write!(stream, "POST /subjects/{subject}/versions HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len())
        .unwrap();
    std::io::read_to_string(stream).unwrap()
}

#[test]
fn a_kept_registry_survives_a_kill_and_replays_and_a_damaged_one_is_refused() {
    let site = Site::new();
    let served = site.serve(&["--data", "data"]);
    assert!(register(&site, "a", "int").contains(r#""id":1"#));
    drop(served);

    let served = site.serve(&["--data", "data"]);
    assert!(register(&site, "a", "string").starts_with("HTTP/1.1 409"));
    assert!(register(&site, "a", "long").contains(r#""id":2"#));
    site.stop(served);
    let replayed = text(&trial(&["replay", &site.path("data")]).stdout);
    assert!(replayed.contains("the same digest"), "{replayed}");

    let file = site.path("data/registry.jsonl");
    let whole = std::fs::read_to_string(&file).unwrap();
    for (damaged, words) in [
        (whole.replace("long", "null"), "its checksum does not match"),
        (String::new(), "its first line is damaged"),
        (whole.replace(r#"registry":1"#, r#"registry":2"#), "which a later release wrote"),
    ] {
        std::fs::write(&file, damaged).unwrap();
        site.ends(site.serve(&["--data", "data"]), 2, words);
    }
}

#[test]
fn the_registry_of_a_secured_cluster_speaks_plain_http() {
    let site = Site::new();
    let served = site.serve(&["--security-protocol", "SASL_SSL", "--user", "alice=secret"]);
    assert!(register(&site, "a", "int").contains(r#""id":1"#));
    site.stop(served);
}

#[test]
fn a_schema_or_a_record_that_does_not_fit_is_refused_before_the_run() {
    let site = Site::new();
    std::fs::write(site.path("order.proto"), "message Order { optional int32 id = 1; }").unwrap();
    std::fs::write(site.path("orders.jsonl"), "{\"id\": 1}\n{\"id\": \"two\"}\n").unwrap();
    for (schema, feed, words) in [
        ("orders: order.proto", "from orders.jsonl", "record 2: its value does not fit the schema: field id: expected"),
        ("orders: order.proto", "", "give it records of the schema with 'like' or 'from'"),
        ("orders: order.proto Refund", "", "order.proto: the file has no message Refund; it has Order"),
        ("orders: order.proto as single objects", "", "only Avro has single objects"),
        ("orders: none.avsc", "", "none.avsc: No such file"),
    ] {
        let (folder, feed) = (site.path(""), format!("orders: 20/s {feed}"));
        let output = trial(&["test", "--directory", &folder, "--schema", schema, "--feed", &feed, "--", "true"]);
        let printed = text(&output.stderr).replace("\n  │", "");
        assert!(output.status.code() == Some(2) && printed.contains(words), "{printed}");
    }
}
