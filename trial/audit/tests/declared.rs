//! What a user can declare besides a simple pipeline, and records as JSON.

use audit::json_lines::{self, InputRecord};
use audit::{Checks, Comparison, Pipeline};
use bytes::Bytes;

use crate::session::Fate::{Acknowledged, Refused};
use crate::session::Session;

const NONE: [&str; 0] = [];

/// Has fetched and committed these orders, and written these invoices. A record is `KEY` or `KEY=VALUE`.
fn billing(orders: &[&str], invoices: &[&str]) -> Session {
    let mut session = Session::new();
    session.feed(orders).fetch(0);
    for (timestamp, record) in (0..).zip(invoices) {
        session.timestamp = timestamp;
        session.produce(record, Acknowledged);
    }
    session.commit(orders.len() as i64);
    session
}

#[test]
fn the_number_of_outputs_must_be_in_the_declared_range() {
    let findings = |invoices, rule| billing(&["a", "b"], invoices).findings(&[&format!("orders -> invoices: {rule}")]);
    assert_eq!(findings(&["a"], "exactly-once times 0..1"), NONE);
    assert_eq!(findings(&["a", "a"], "exactly-once times 0..1"), ["duplicate-output"]);
    assert_eq!(findings(&["a", "a", "b", "b"], "exactly-once times 2"), NONE);
    assert_eq!(findings(&["a", "a", "a", "b"], "exactly-once times 2"), ["missing-output", "duplicate-output"]);
    assert_eq!(findings(&["a", "a", "a", "b", "b"], "at-least-once times 2"), NONE);
}

#[test]
fn the_first_outputs_of_a_key_must_keep_their_order_if_that_is_declared() {
    let pipeline = ["orders -> invoices: at-least-once by value in order"];
    let findings = |invoices| billing(&["a=1", "b=2", "a=3"], invoices).findings(&pipeline);
    assert_eq!(findings(&["b=2", "a=1", "a=3", "a=1", "a=3"]), NONE);
    assert_eq!(findings(&["a=3", "a=1", "b=2", "a=3"]), ["reordered-output"]);
    let (unique_keys, _) = billing(&["a=1", "b=2"], &["a=1", "b=2"]).judge(&pipeline);
    assert!(unique_keys.missed.concat().contains("whose keys repeat"));
}

#[test]
fn a_record_that_failed_may_go_to_a_dead_letter_topic_instead() {
    let with_dead_letter = |pipeline| {
        let mut session = billing(&["a", "b"], &["a"]);
        session.produce("b", Refused).output = "rejected";
        session.produce("b", Acknowledged).findings(&[pipeline])
    };
    assert_eq!(with_dead_letter("orders -> invoices | rejected: exactly-once"), NONE);
    assert_eq!(with_dead_letter("orders -> invoices: exactly-once"), ["lost-send", "missing-output"]);
}

#[test]
fn records_are_matched_by_any_of_their_parts_and_in_both_directions() {
    let orders = [r#"x={"id":"a"}"#, r#"x={"id":"b"}"#];
    assert_eq!(billing(&orders, &["a", "b"]).findings(&["orders -> invoices: exactly-once by field id as key"]), NONE);
    assert_eq!(
        billing(&orders, &orders[..1]).findings(&["orders -> invoices: at-least-once by value"]),
        ["missing-output"]
    );
    assert_eq!(billing(&["a"], &["a", "z"]).findings(&["orders -> invoices: at-least-once"]), ["unexpected-output"]);
}

#[test]
fn numbers_that_differ_beyond_the_precision_of_a_double_are_different() {
    let orders = [r#"x={"id":18446744073709551616}"#, r#"x={"id":18446744073709551617}"#];
    let findings = |invoices| billing(&orders, invoices).findings(&["orders -> invoices: exactly-once by field id"]);
    assert_eq!(findings(&orders), NONE);
    let doubled = [orders[0]; 2];
    assert!(!findings(&doubled).is_empty());

    let is_same = |reference, invoice| {
        let (traffic, logs) = billing(&["a"], &[invoice]).end();
        audit::Audit::with_checks(traffic, Some(&logs), &with_baseline("invoices", &[reference])).has_passed()
    };
    assert!(is_same(r#"a={"sums":[1.50]}"#, r#"a={"sums":[15e-1]}"#));
    assert!(!is_same(r#"a={"sums":[0.100000000000000000001]}"#, r#"a={"sums":[0.100000000000000000002]}"#));
}

#[test]
fn keys_that_cannot_tell_records_apart_do_not_pass_as_at_least_once() {
    let judge = |pipeline| billing(&["x=1", "x=2"], &["x=1", "x=1"]).judge(&[pipeline]).0;
    assert!(
        judge("orders -> invoices: at-least-once")
            .missed
            .concat()
            .contains("the key cannot tell the records of orders apart")
    );
    assert!(judge("orders -> invoices: exactly-once").notes.concat().contains("a duplicate can hide a loss"));
}

#[test]
fn outputs_are_compared_with_those_of_a_run_without_faults() {
    let differences = |comparison: &str, reference: &[&str], invoices: &[&str]| {
        let mut checks = Checks::default();
        checks.comparisons.push(comparison.parse().unwrap());
        let (traffic, logs) = billing(&["a"], reference).end();
        checks.take_baselines(&traffic, &logs).unwrap();
        let checks = serde_json::from_str(&serde_json::to_string(&checks).unwrap()).unwrap();
        let (traffic, logs) = billing(&["a"], invoices).end();
        let audit = audit::Audit::with_checks(traffic, Some(&logs), &checks);
        audit.findings.into_iter().flat_map(|finding| finding.examples).collect::<Vec<_>>()
    };
    assert_eq!(differences("*", &["a=1", "b=1"], &["b=1", "a=1"]), NONE);
    assert_eq!(
        differences("*", &["a=1", "b=1"], &["a=1", "a=1", "b=1"]),
        ["key a with value 1: 2 records; without faults 1"]
    );
    assert_eq!(differences("invoices: last-value", &["a=1", "a=2", "a=3"], &["a=3"]), NONE);
    assert_eq!(differences("invoices: at-least-once", &["a=1", "a=2"], &["a=1", "a=2", "a=1"]), NONE);
    assert_eq!(
        differences("invoices: at-least-once", &["a=1", "a=2"], &["a=2", "a=2", "a=3"]),
        ["key a: 3; without faults 1"]
    );
    assert_eq!(differences("invoices", &["a=1", "a=3"], &["a=1", "a=4"]), ["key a: 4; without faults 3"]);
    assert_eq!(differences("invoices: last-value", &["a=1", "b=2", "b"], &["a=1", "a=1"]), NONE);
    let [then, now] = [[r#"a={"sum":1,"at":{"ms":5}}"#], [r#"a={"at":{"ms":6}, "sum":1}"#]];
    assert_eq!(
        [differences("invoices ignoring at.ms", &then, &now).len(), differences("invoices", &then, &now).len()],
        [0, 1]
    );
}

fn with_baseline(comparison: &str, invoices: &[&str]) -> Checks {
    let (mut checks, (traffic, logs)) = (Checks::default(), billing(&["a"], invoices).end());
    checks.comparisons.push(comparison.parse().unwrap());
    checks.take_baselines(&traffic, &logs).unwrap();
    checks
}

#[test]
fn a_comparison_without_a_mode_asks_for_one_instead_of_passing_over_a_missing_record() {
    let asks = |reference: &[&str], invoices: &[&str]| {
        let (traffic, logs) = billing(&["a"], invoices).end();
        let audit = audit::Audit::with_checks(traffic, Some(&logs), &with_baseline("invoices", reference));
        assert!(audit.findings.is_empty() && audit.missed.iter().all(|line| Comparison::is_question(line)));
        !audit.has_passed()
    };
    assert!(asks(&["a=1", "a=2"], &["a=2"]) && asks(&["a=1", "a=1"], &["a=1", "a=1", "a=1"]));
    assert!(!asks(&["a=1", "a=2"], &["a=1", "a=1", "a=2"]));
}

#[test]
fn a_comparison_that_does_not_fit_the_records_is_refused() {
    let unfit = |comparison, invoices| with_baseline(comparison, invoices).unfit_comparison().unwrap_or_default();
    let values = [r#"a={"sum":1}"#, r#"b={"sum":1,"at":[{"ms":5}]}"#];
    assert_eq!(unfit("* ignoring at.ms", &values), "");
    assert!(unfit("* ignoring at.ms, ms", &values).contains("ignores ms, but no value has"));
    assert!(unfit("invoices ignoring at", &["a=text"]).contains("ignores at"));
    assert!(unfit("invoices: at-least-once", &["a=1", "a=1"]).contains("a duplicate can hide a loss"));
}

#[test]
fn declarations_round_trip() {
    for text in [
        "a -> b | c: exactly-once times 0..1",
        "a -> b: at-least-once times 2.. by value in order",
        "a -> b: exactly-once times 3 by key as header id",
    ] {
        assert_eq!(text.parse::<Pipeline>().unwrap().to_string(), text);
    }
    for text in [
        "a -> b | b: exactly-once",
        "a -> b, c: exactly-once",
        "a -> b: exactly-once times 0",
        "a -> b: exactly-once times 2..1",
    ] {
        assert!(text.parse::<Pipeline>().is_err(), "{text}");
    }
    for text in ["*", "totals: same-records", "lines: at-least-once", "totals: last-value ignoring at, trace.id"] {
        assert_eq!(text.parse::<Comparison>().unwrap().to_string(), text);
    }
    assert!("totals: newest".parse::<Comparison>().is_err());
}

#[test]
fn a_feed_file_is_read_as_editors_save_it() {
    let lines = [
        r#"{"key": "a", "value": {"price": 1.10}}"#,
        r#"{"id": 12345678901234567890123}"#,
        r#"{"value_base64": "AP8=", "headers": {"h": "x"}}"#,
    ];
    let records = json_lines::read(&lines.join("\n")).unwrap();
    let parts = |record: &InputRecord| (record.key.clone(), record.value.clone().unwrap(), record.headers.len());
    let expected = [
        (Some("a".into()), r#"{"price": 1.10}"#.into(), 0),
        (None, lines[1].into(), 0),
        (None, Bytes::from_static(&[0, 255]), 1),
    ];
    assert_eq!(records.iter().map(parts).collect::<Vec<_>>(), expected);
    for text in [format!("\u{feff}{}\r\n\r\n", lines.join("\r\n\r\n")), format!("[\n  {}\n]\n", lines.join(",\n  "))] {
        assert_eq!(json_lines::read(&text).as_ref(), Ok(&records), "{text}");
    }
    for (text, message) in [
        (
            "{}\n{\"value\": 1, \"id\": 2}",
            "line 2: a record has key, value, headers, partition and timestamp, but no \"id\"",
        ),
        ("[\n{},\n{\"value_base64\": \"?\"}]", "line 3: invalid base64"),
        ("{},\n{}", "line 1, column 3: expected value"),
    ] {
        let error = json_lines::read(text).unwrap_err();
        assert!(error.starts_with(message), "{error}");
    }
}

#[test]
fn the_file_of_a_topic_can_be_fed_again() {
    let (_, logs) = billing(&["a"], &["a=\"1\"\n", "b"]).end();
    let mut file = Vec::new();
    json_lines::write(&logs, "invoices", &mut file).unwrap();
    let records = json_lines::read(str::from_utf8(&file).unwrap()).unwrap();
    let values: Vec<_> = records.into_iter().map(|record| (record.key.unwrap(), record.value)).collect();
    assert_eq!(values, [("a".into(), Some("\"1\"\n".into())), ("b".into(), None)]);
}

#[test]
fn a_record_whose_output_was_attempted_has_passed_the_filter() {
    let mut session = billing(&["a", "b", "c"], &["a"]);
    let (audit, _) = session.produce("b", Refused).kill().judge(&["orders -> invoices: at-least-once times 0..1"]);
    assert_eq!(Vec::from_iter(audit.findings.iter().map(|one| (one.kind.name(), one.count))), [("missing-output", 1)]);
}

#[test]
fn a_comparison_does_not_pass_if_both_runs_read_aborted_input() {
    let passes = |isolation_level| {
        let mut checks = Checks::default();
        checks.comparisons.push("invoices".parse().unwrap());
        let (traffic, logs) = billing(&["a"], &["a"]).fetch_aborted("z", isolation_level).end();
        checks.take_baselines(&traffic, &logs).unwrap();
        audit::Audit::with_checks(traffic, Some(&logs), &checks).has_passed()
    };
    assert_eq!([passes(0), passes(1)], [false, true]);
}

#[test]
fn an_application_that_keeps_its_offsets_itself_has_lost_an_input_that_it_went_past() {
    let findings = |outputs: [&str; 2]| {
        let mut session = Session::new();
        session.feed(&["a", "b", "c"]).fetch(0).produce(outputs[0], Acknowledged).produce(outputs[1], Acknowledged);
        session.begin_drain().wait(60).findings(&["orders -> invoices: at-least-once"])
    };
    assert_eq!([findings(["a", "c"]), findings(["a", "b"])], [["missing-output"], ["stall"]]);
}
