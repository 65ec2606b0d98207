//! An application that writes `rejected` and subscribes to it: is that its state, or work that it has left undone?

use audit::{Audit, Checks, Mark};

use crate::session::Fate::Acknowledged;
use crate::session::Session;

const PIPELINE: [&str; 1] = ["orders -> invoices: at-least-once"];

/// Has written this record for its only order, and has committed the order.
fn with_own_record(record: &str) -> Session {
    let mut session = Session::new();
    session.assign_topics(&["orders", "rejected"], &[0]).feed(&["a=the order"]).fetch(0).output = "rejected";
    session.produce(record, Acknowledged).commit(1).output = "invoices";
    session
}

fn findings(session: &mut Session, pipelines: &[&str]) -> Vec<&'static str> {
    session.begin_drain().wait(60).findings(pipelines)
}

#[test]
fn a_topic_that_is_only_restored_is_not_input() {
    let mut session = with_own_record("a=1");
    let is_drained = |session: &Session| {
        let (traffic, now) = session.traffic();
        Mark::new(traffic, now).is_committed(traffic, now)
    };
    assert!(!is_drained(&session) && is_drained(session.wait(40)));
    session.kill().assign_topics(&["orders", "rejected"], &[0]).turn_to("rejected").fetch(0).commit(1);
    session.output = "rejected";
    assert!(findings(session.produce("a=2", Acknowledged), &[]).is_empty());
    assert!(findings(with_own_record("a=the order").produce("a", Acknowledged), &PIPELINE).is_empty());
}

#[test]
fn state_does_not_turn_a_lost_output_into_a_stall() {
    assert_eq!(findings(&mut with_own_record("a=1"), &PIPELINE), ["missing-output"]);
}

#[test]
fn a_retry_topic_that_is_never_committed_is_a_stall() {
    for pipelines in [&[][..], &PIPELINE] {
        assert_eq!(findings(&mut with_own_record("a=retry of the order"), pipelines), ["stall"]);
        assert_eq!(findings(with_own_record("b=7").turn_to("rejected").fetch(0), pipelines), ["stall"]);
    }
}

#[test]
fn a_topic_that_was_worked_on_or_has_a_member_of_its_own_is_input() {
    let mut session = with_own_record("b=7");
    session.turn_to("rejected").fetch(0).commit(1).assign_topics(&["orders", "rejected"], &[0]).output = "rejected";
    assert_eq!(findings(session.produce("b=8", Acknowledged), &[]), ["stall"]);

    let mut session = Session::new();
    session.assign_topics(&["rejected"], &[0]).assign(&[0]).feed(&["a"]).fetch(0).output = "rejected";
    assert_eq!(findings(session.produce("b=7", Acknowledged).commit(1), &[]), ["stall"]);
}

#[test]
fn a_comparison_of_all_topics_leaves_out_what_either_run_reads_back() {
    let run = |state: &str, restores: bool| {
        let mut session = Session::new();
        session.feed(&["a"]).fetch(0).produce("a", Acknowledged).commit(1).output = "rejected";
        session.produce(state, Acknowledged);
        if restores {
            session.turn_to("rejected").fetch(0);
        }
        session.end()
    };
    let passes = |comparison: &str, [first, second]: [bool; 2]| {
        let (mut checks, (traffic, logs)) = (Checks::default(), run("a=1", first));
        checks.comparisons.push(comparison.parse().unwrap());
        checks.take_baselines(&traffic, &logs).unwrap();
        let (traffic, logs) = run("a=2", second);
        Audit::with_checks(traffic, Some(&logs), &checks).has_passed()
    };
    assert!(passes("*", [true, false]) && passes("*", [false, true]));
    assert!(!passes("*", [false, false]) && !passes("rejected", [true, true]));
}

#[test]
fn a_topic_that_is_never_read_does_not_pass_as_state_unless_something_shows_that() {
    let missed = |has_command: bool| {
        let ((traffic, logs), mut checks) = (with_own_record("b=7").begin_drain().wait(60).end(), Checks::default());
        checks.has_command = has_command;
        Audit::with_checks(traffic, Some(&logs), &checks).missed.concat()
    };
    assert!(missed(false).starts_with("group billing writes rejected and subscribes to it, but has never read it"));
    assert_eq!(missed(true), "");
}
