//! Records with schemas. The test's bytes are all below 128, so they can be written as text.

use audit::{Audit, Checks, Framing, Part, json_lines};
use schemas::{Format, Schema};

use crate::session::Fate::Acknowledged;
use crate::session::Session;

const NONE: [&str; 0] = [];
const BY_FIELD: [&str; 1] = ["orders -> invoices: exactly-once by field id"];
/// The registry's framing for the first schema.
const FRAME: &str = "\0\0\0\0\x01";

fn avro(name: &str) -> Schema {
    let fields = r#"[{"name": "id", "type": "string"}, {"name": "at", "type": "int"}]"#;
    Schema::new(Format::Avro, &format!(r#"{{"type": "record", "name": "{name}", "fields": {fields}}}"#))
}

fn with_subject(subject: &str) -> Session {
    let mut session = Session::new();
    session.schemas().registry.register(subject, &avro("Invoice")).unwrap();
    session
}

fn bill(mut session: Session, orders: &[&str], invoices: &[String]) -> Session {
    session.feed(orders).fetch(0);
    for (timestamp, value) in (0..).zip(invoices) {
        session.timestamp = timestamp;
        session.produce(&format!("k={value}"), Acknowledged);
    }
    session.commit(orders.len() as i64);
    session
}

fn invoice(id: char) -> String {
    format!("{FRAME}\x02{id}\0")
}

#[test]
fn a_field_matches_between_declared_protobuf_and_framed_avro() {
    let judge = |invoices: &[char]| {
        let mut session = with_subject("invoices-value");
        let order = Schema::new(Format::Protobuf, "message Order { optional string id = 1; }");
        session.schemas().declare("orders", Part::Value, &order, Framing::None).unwrap();
        let invoices: Vec<String> = invoices.iter().copied().map(invoice).collect();
        bill(session, &["k=\n\x01a", "k=\n\x01b"], &invoices).judge(&BY_FIELD).0
    };
    assert!(judge(&['b', 'a']).has_passed());
    let [lost] = &judge(&['a']).findings[..] else { panic!("expected one finding") };
    assert_eq!(lost.kind.name(), "missing-output");
    assert!(lost.examples[0].starts_with("field id b at offset 1 of orders"), "{lost:?}");
}

#[test]
fn a_value_that_does_not_decode_is_a_finding_with_its_offset_and_cause() {
    for (value, cause) in [
        (format!("{FRAME}\x08b"), "with schema 1, field id: the data ends too early"),
        ("\0\0\0\0\x07\x02b\0".into(), "the registry has no schema with the id 7"),
        ("{}".into(), "it does not start with the registry's magic byte and a schema id"),
    ] {
        let (audit, _) = bill(with_subject("invoices-value"), &["a"], &[invoice('a'), value]).judge(&[]);
        assert_eq!(audit.findings[0].kind.name(), "undecodable-value");
        assert_eq!(audit.findings[0].examples, [format!("the value at offset 1 of invoices/0: {cause}")]);
    }
}

#[test]
fn binary_data_is_a_finding_only_where_it_must_have_a_schema() {
    let binary = || "\0\0\0\0\0\0\0\x05".to_owned();
    assert_eq!(bill(Session::new(), &["a"], &[binary()]).findings(&[]), NONE);
    assert_eq!(bill(with_subject("other-value"), &["a"], &[binary()]).findings(&[]), NONE);
    // Its subject is named after the record's type.
    let mostly_framed = [invoice('a'), invoice('b'), binary()];
    assert_eq!(bill(with_subject("Invoice"), &["a"], &mostly_framed).findings(&[]), ["undecodable-value"]);
    // The application passes on a poison pill of the feed.
    assert_eq!(bill(with_subject("invoices-value"), &[&format!("a={}", binary())], &[binary()]).findings(&[]), NONE);
}

#[test]
fn a_comparison_sees_fields_and_types_and_not_schema_ids() {
    let run = |types: [&str; 2], value: &str| {
        let mut session = Session::new();
        types.iter().for_each(|name| _ = session.schemas().registry.register(name, &avro(name)).unwrap());
        bill(session, &["a"], &[value.into()]).end()
    };
    let mut checks = Checks::default();
    checks.comparisons = vec!["invoices: same-records ignoring at".parse().unwrap()];
    let (traffic, logs) = run(["Paid", "Lost"], "\0\0\0\0\x01\x02a\x02");
    checks.take_baselines(&traffic, &logs).unwrap();
    let has_passed = |value| {
        let (traffic, logs) = run(["Lost", "Paid"], value);
        Audit::with_checks(traffic, Some(&logs), &checks).has_passed()
    };
    assert!(has_passed("\0\0\0\0\x02\x02a\x04"));
    assert!(!has_passed("\0\0\0\0\x02\x02b\x02") && !has_passed("\0\0\0\0\x01\x02a\x02"));
}

#[test]
fn the_feed_encodes_json_and_a_check_gets_both_forms() {
    let mut session = Session::new();
    session.schemas().declare("invoices", Part::Value, &avro("Invoice"), Framing::Registry).unwrap();
    let mut encode = |line: &str| {
        let record = json_lines::read(line).unwrap().remove(0);
        session.schemas().encode("invoices", record).map(|record| record.value)
    };
    assert_eq!(encode(r#"{"id": "a", "at": 0}"#), Ok(Some(invoice('a').into())));
    assert_eq!(encode(r#"{"value_base64": "e30="}"#), Ok(Some("{}".into())));
    assert_eq!(encode(r#"{"value": null}"#), Ok(None));
    assert!(encode(r#"{"id": "a"}"#).unwrap_err().ends_with("field at: it is missing, and has no default"));

    let (mut file, (_, logs)) = (Vec::new(), bill(session, &["a"], &[invoice('a')]).end());
    json_lines::write(&logs, "invoices", &mut file).unwrap();
    let line: serde_json::Value = serde_json::from_slice(&file).unwrap();
    assert_eq!([&line["value"], &line["value_decoded"]], [&invoice('a'), r#"{"at":0,"id":"a"}"#]);
    assert_eq!(json_lines::read(str::from_utf8(&file).unwrap()).unwrap()[0].value, Some(invoice('a').into()));
}

#[test]
fn a_schema_of_a_topic_that_nobody_uses_makes_the_test_incomplete() {
    let mut session = Session::new();
    session.schemas().declare("invoces", Part::Value, &avro("Invoice"), Framing::None).unwrap();
    assert!(bill(session, &["a"], &[]).judge(&[]).0.missed[0].starts_with("the schema of invoces was not used"));
}

#[test]
fn protobuf_without_message_indexes_is_a_finding_unless_the_client_is_kafkajs() {
    let findings = |client_id: &str| {
        let mut session = Session::new();
        let schema = Schema::new(Format::Protobuf, r#"syntax = "proto3"; message Invoice { string id = 1; }"#);
        session.schemas().registry.register("invoices-value", &schema).unwrap();
        session.client_id = client_id.into();
        bill(session, &["a"], &["\0\0\0\0\x01\n\x01a".into()]).findings(&[])
    };
    assert_eq!([findings("shop"), findings("kafkajs")], [vec!["undecodable-value"], vec![]]);
}
