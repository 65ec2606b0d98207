//! The fault, the facts and the advice of a finding.

use audit::report;

use crate::session::Fate::{Acknowledged, Denied};
use crate::session::Session;

fn text(session: &mut Session, guarantee: &str) -> String {
    report::text(&session.judge(&[&format!("orders -> invoices: {guarantee}")]).0)
}

#[test]
fn a_loss_is_blamed_on_the_error_that_it_met_and_not_on_a_later_kill() {
    for exits in [false, true] {
        let mut session = Session::new();
        session.feed(&["a"]).fetch(0).commit(1).fault("deny").output = "rejected";
        session.produce("a", Denied).output = "invoices";
        if exits {
            session.exit();
        }
        session.feed(&["b"]).fetch(1).produce("b", Acknowledged).commit(2).wait(7).kill();
        let text = text(&mut session, "at-least-once");
        assert!(text.starts_with("missing-output") && text.contains("fault  at 0.0 s: deny"), "{text}");
    }
}

#[test]
fn the_wire_shows_a_second_fetch_and_the_acks_that_were_sent() {
    let mut session = Session::new();
    session.acks = 1;
    session.feed(&["a"]).fetch(0).produce("a", Acknowledged).kill().fetch(0).produce("a", Acknowledged).commit(1);
    let facts = [
        "at 0.0 s: shop in process 1 fetched it",
        "at 0.0 s: shop in process 1 sent its output with acks=1, without idempotence: acknowledged",
        "at 13.0 s: shop in process 2 fetched it again",
        "at 13.0 s: shop in process 2 sent its output with acks=1, without idempotence: acknowledged",
        "at 13.0 s: shop in process 2 committed past it: acknowledged",
    ];
    assert_eq!(session.judge(&["orders -> invoices: exactly-once"]).0.findings[0].wire, facts);
}

#[test]
fn the_advice_leaves_out_what_the_application_does_already() {
    let text = text(Session::new().feed(&["a"]).fetch(0).produce("a", Denied).commit(1), "at-least-once");
    assert!(text.contains("the send had failed before the commit") && !text.contains("use acks=all"), "{text}");
}

#[test]
fn an_unsupported_version_is_named_unless_it_asks_for_the_versions() {
    let (mut tap, origin) = (audit::Tap::keeping(), audit::Origin { connection: 1, process: 1, broker: 1 });
    for [key, version] in [[18, 99], [1, 2]] {
        tap.request(origin, vec![0, key, 0, version, 0, 0, 0, 1, 0, 0].into(), model::Time::ZERO);
    }
    let notes = audit::Audit::new(tap.take_traffic().unwrap(), None, &[]).notes;
    assert!(matches!(&notes[..], [note] if note.starts_with("a client sent version 2 of Fetch")), "{notes:?}");
}

#[test]
fn outputs_without_an_input_are_all_counted_and_not_blamed_on_aborts_that_never_happened() {
    let mut session = Session::new();
    session.feed(&["a"]).fetch(0).produce("a", Acknowledged).produce("z=1", Acknowledged).produce("z=2", Acknowledged);
    let text = text(session.commit(1), "at-least-once");
    assert!(text.contains("has 2 records without") && text.contains("no input was aborted"), "{text}");
}

#[test]
fn aborted_input_is_blamed_on_the_setting_or_on_the_library_and_on_no_fault() {
    for (isolation_level, fix) in [(0, "set isolation.level=read_committed"), (1, "the client library must not")] {
        let mut session = Session::new();
        session.fault("slow").feed(&["a"]).fetch(0).produce("a", Acknowledged).commit(1);
        let text = text(session.fetch_aborted("z", isolation_level).produce("z", Acknowledged), "at-least-once");
        assert!(text.contains("fetched its input") && text.contains(&format!("fault  none\n  fix    {fix}")), "{text}");
    }
}

#[test]
fn a_record_that_was_passed_over_is_not_blamed_on_a_later_fault() {
    let mut session = Session::new();
    session.feed(&["a", "b"]).fetch(0).produce("b", Acknowledged).commit(2).wait(1).fault("later");
    let text = text(&mut session, "at-least-once");
    assert!(text.contains("fault  none\n  fix    the output was never sent"), "{text}");
}

#[test]
fn a_successor_that_begins_at_the_end_is_told_to_begin_at_the_start() {
    let mut session = Session::new();
    session.feed(&["a"]).fetch(0).kill().feed(&["b"]).fetch(1).produce("b", Acknowledged).commit(2);
    assert!(text(&mut session, "at-least-once").contains("fix    a process that never fetched the record"));
}
