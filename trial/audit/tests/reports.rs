//! What clients send stays text in every report, and the syntax that users write.

use std::time::Duration;

use audit::report::{self, TestCase};
use audit::{Expectation, error_by_name, error_name};

use crate::session::Fate::{Acknowledged, Refused, WrittenWithoutResponse};
use crate::session::Session;

#[test]
fn a_key_is_escaped_in_html_terminal_and_xml_output() {
    let (audit, _) = Session::new().produce("<script>\u{1b}[2J\"&", Refused).judge(&[]);
    let text = report::text(&audit);
    assert!(text.contains("key <script>\u{fffd}[2J"), "{text}");
    let case = TestCase { name: "seed 1".into(), time: Duration::ZERO, failure: Some(text) };
    for document in
        [report::page("<script>", &audit, &[("a", "<script>".into())]), report::junit("<script>\0", &[case])]
    {
        assert!(!document.contains("<script>") && !document.contains('\0'), "{document}");
        assert!(document.contains("&lt;script&gt;\u{fffd}[2J&quot;&amp;"), "{document}");
    }
}

#[test]
fn the_page_opens_at_the_cause_of_a_duplicate_with_the_log_of_that_moment() {
    let mut session = Session::new();
    session.wait(30).feed(&["a"]).fetch(0).produce("a", Acknowledged).kill().fetch(0).produce("a", Acknowledged);
    let (audit, _) = session.commit(1).judge(&["orders -> invoices: exactly-once"]);
    let log = [(1, "starting"), (30, "<b>billing a")]
        .map(|(at, text)| (model::Time::ZERO + Duration::from_secs(at), text.into()));
    let page = report::page_with_log("", &audit, &[], &log);
    let parts =
        ["Around 30.0 s", "&lt;b&gt;billing a", "offset 0 of invoices/0", "Fault begins", "offset 1 of invoices/0"];
    assert!(parts.map(|part| page.find(part).unwrap()).is_sorted() && !page.contains("starting"), "{page}");
}

#[test]
fn an_expectation_round_trips() {
    for text in
        ["a -> b: exactly-once", "a.b -> c-d: at-least-once by header id", "a -> b: exactly-once by field order.id"]
    {
        assert_eq!(text.parse::<Expectation>().unwrap().to_string(), text);
    }
    for text in ["a -> b", "a: exactly-once", "a -> a: exactly-once", "a -> b: once", "a -> b: exactly-once by value"] {
        assert!(text.parse::<Expectation>().is_err(), "{text}");
    }
}

#[test]
fn errors_have_kafkas_names() {
    assert_eq!([error_name(19), error_name(-1)], ["NOT_ENOUGH_REPLICAS", "UNKNOWN_SERVER_ERROR"]);
    assert_eq!(
        [error_by_name("not_leader_or_follower"), error_by_name("6"), error_by_name("NONE")],
        [Some(6), Some(6), None]
    );
}

#[test]
fn the_page_has_a_time_axis_fault_durations_and_unique_lane_names() {
    let mut session = Session::new();
    for (middle, fate) in [(1, WrittenWithoutResponse), (2, Acknowledged)] {
        session.client_id = format!("{0}{middle}{0}", "x".repeat(100));
        session.produce(&middle.to_string(), fate);
    }
    let (audit, violated) = session.fault("pause broker 1").wait(18).judge(&[]);
    let page = report::page("", &audit, &[]);
    assert!(
        violated.is_empty() && page.contains("x in process 1</th>") && page.contains("x in process 1 (client 2)</th>"),
        "{page}"
    );
    assert!(
        page.contains("%\">10&nbsp;s<") && page.contains("x=\"0\" width=\"125\" height=\"1\" class=\"fault\""),
        "{page}"
    );
}

#[test]
fn a_failed_check_names_the_faults_of_a_short_run() {
    let (mut audit, _) = Session::new().produce("a", Acknowledged).kill().judge(&[]);
    audit.fail_check("it failed".into(), Vec::new());
    assert!(report::page("", &audit, &[]).contains("at 0.0 s: kill application (the only one"));
}
