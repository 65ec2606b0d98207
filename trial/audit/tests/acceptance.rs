//! What an `[[accept]]` entry sets aside, and what it must leave.

use audit::{Acceptance, Audit, Checks, report};
use serde_json::{Value, json};

use crate::session::Fate::Acknowledged;
use crate::session::Session;

const PIPELINE: [&str; 1] = ["orders -> invoices: exactly-once"];

fn entry(kind: &str, mut conditions: Value) -> Acceptance {
    (conditions["kind"], conditions["reason"]) = (json!(kind), json!("known"));
    serde_json::from_value(conditions).unwrap()
}

/// Writes `a` twice for a kill, and `b` twice without any fault.
fn two_duplicates() -> Session {
    let mut session = Session::new();
    session.feed(&["a"]).fetch(0).produce("a", Acknowledged).kill().fetch(0).produce("a", Acknowledged).commit(1);
    session.wait(30).feed(&["b"]).fetch(1).produce("b", Acknowledged).timestamp = 1;
    session.produce("b", Acknowledged).commit(2);
    session
}

/// Never commits the second record of `orders` and of `rejected`.
fn two_stalls() -> Audit {
    let mut session = Session::new();
    session.feed(&["a", "b"]).fetch(0).commit(1).turn_to("rejected").feed(&["c", "d"]).fetch(0).commit(1);
    session.begin_drain().wait(60).judge(&[]).0
}

#[test]
fn each_record_must_meet_every_condition() {
    let left = |conditions| {
        let (mut audit, _) = two_duplicates().judge(&PIPELINE);
        audit.accept(&[entry("duplicate-output", conditions)]);
        let keys = audit.findings.iter().flat_map(|one| &one.examples).map(|example| &example[4..5]);
        keys.collect::<String>()
    };
    assert_eq!(left(json!({ "topic": "invoices" })), "");
    assert_eq!(left(json!({ "topic": "invoice" })), "ab");
    assert_eq!(left(json!({ "fault": "kill" })), "b");
    assert_eq!(left(json!({ "fault": "none" })), "a");
    assert_eq!(left(json!({ "text": "key b" })), "a");
    assert_eq!(left(json!({ "text": "fetched it again" })), "b");
    assert_eq!(left(json!({ "topic": "rejected", "fault": "kill" })), "ab");
    assert_eq!([2, 1].map(|count| left(json!({ "topic": "orders", "at_most": count }))), ["", "ab"]);
}

#[test]
fn an_accepted_finding_is_reported_with_its_reason_and_the_rest_with_its_own_fault() {
    let (mut audit, _) = two_duplicates().judge(&PIPELINE);
    audit.accept(&[entry("duplicate-output", json!({ "fault": "kill" })), entry("lost-send", json!({ "text": "a" }))]);
    let (text, json) = (report::text(&audit), report::json(&audit));
    let parts =
        ["duplicate-output: ", "fault  none", "accepted duplicate-output: ", "kill application", "reason known"];
    assert!(!audit.has_passed() && parts.map(|part| text.find(part).unwrap()).is_sorted(), "{text}");
    assert_eq!((&json["accepted"][0]["reason"], &json["findings"][0]["count"]), (&json!("known"), &json!(1)));
    let xml = report::junit_with_skipped("t", &[], &[("seed 1".into(), report::accepted(&audit))]);
    assert!(xml.contains("skipped=\"1\"") && xml.contains("<skipped message=\"accepted duplicate-output"), "{xml}");
}

#[test]
fn a_run_goes_on_after_a_duplicate_that_may_be_accepted_and_never_passes_if_it_ended_early() {
    let (mut session, mut checks) = (two_duplicates(), Checks::default());
    checks.pipelines.push(PIPELINE[0].parse().unwrap());
    assert!(audit::has_duplicate(session.traffic().0, &checks));
    checks.accepted.push(entry("duplicate-output", json!({ "topic": "invoices" })));
    assert!(!audit::has_duplicate(session.traffic().0, &checks));
    let (mut traffic, logs) = session.end();
    traffic.is_cut_short = true;
    let mut audit = Audit::with_checks(traffic, Some(&logs), &checks);
    audit.accept(&checks.accepted);
    assert!(audit.findings.is_empty() && !audit.has_passed());
}

#[test]
fn a_stall_needs_an_entry_for_each_topic_and_excuses_only_what_follows_from_it() {
    let [orders, rejected] = ["orders", "rejected"].map(|topic| entry("stall", json!({ "topic": topic })));
    let mut audit = two_stalls();
    audit.accept(&[orders.clone(), entry("stall", json!({ "topic": "billing" }))]);
    assert_eq!((audit.findings.len(), audit.accepted.len()), (1, 0));

    let lines = ["the application did not recover from the fault 'x'", "'a -> b: exactly-once' was not checked: why"];
    audit.missed.extend(lines.map(String::from));
    audit.accept(&[orders, rejected]);
    assert_eq!((audit.findings.len(), audit.accepted.len()), (0, 2));
    assert_eq!((audit.unjudged, audit.missed), (vec![lines[0].to_owned()], vec![lines[1].to_owned()]));
}

#[test]
fn an_entry_that_is_wide_or_can_match_nothing_is_refused() {
    for (kind, conditions, words) in [
        ("stall", json!({}), "narrow it"),
        ("lost-send", json!({ "at_most": 3 }), "narrow it"),
        ("stall", json!({ "topic": "a", "text": " " }), "narrow it"),
        ("stal", json!({ "topic": "a" }), "unknown kind"),
        ("failed-check", json!({ "text": "a" }), "cannot be accepted"),
        ("different-output", json!({ "fault": "kill" }), "not blamed on a fault"),
        ("lost-send", json!({ "topic": "a", "at_most": 0 }), "accepts nothing"),
        ("lost-send", json!({ "topic": "a/0" }), "one topic"),
    ] {
        assert!(entry(kind, conditions).check().is_err_and(|error| error.contains(words)), "{kind}: {words}");
    }
    assert_eq!(entry("missing-output", json!({ "topic": "a" })).lacks(&Checks::default()), Some("--expect"));
}

#[test]
fn a_fault_after_an_accepted_stall_has_tested_nothing() {
    let mut session = Session::new();
    session.fault("early").feed(&["a", "b"]).fetch(0).commit(1).wait(20).fault("late").wait(5);
    let (mut audit, _) = session.begin_drain().wait(60).judge(&[]);
    audit.accept(&[entry("stall", json!({ "fault": "early" }))]);
    assert_eq!(audit.unjudged, ["the fault 'late' came after the stall"]);
}
