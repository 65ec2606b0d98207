//! Whether an application with a backlog hangs, where it has stopped, and which fault stopped it.

use crate::session::Fate::{Acknowledged, Denied};
use crate::session::Session;

fn text(session: &mut Session) -> String {
    audit::report::text(&session.judge(&[]).0)
}

/// Has committed one of two orders, and has two records of another topic before it.
fn with_two_inputs() -> Session {
    let mut session = Session::new();
    session.feed(&["a", "b"]).fetch(0).commit(1).turn_to("rejected").feed(&["c", "d"]).fetch(0);
    session
}

#[test]
fn an_application_that_has_just_finished_another_partition_is_only_slow() {
    let slow = text(with_two_inputs().begin_drain().wait(60).commit(2));
    assert!(slow.starts_with("incomplete: the application was still working"), "{slow}");
    assert!(text(with_two_inputs().begin_drain().commit(2).wait(60)).starts_with("stall"));
}

#[test]
fn a_record_that_ends_one_process_after_another_is_a_stall_although_others_advance() {
    let mut session = with_two_inputs();
    session.begin_drain().turn_to("orders").exit().fetch(1).exit().fetch(1).exit().turn_to("rejected");
    let text = text(session.wait(60).commit(2));
    assert!(text.starts_with("stall") && text.contains("its next record, offset 1, was last fetched"), "{text}");
}

#[test]
fn a_stall_names_the_fault_that_its_next_record_met_and_the_error_that_was_not_retried() {
    let mut session = Session::new();
    session.fault("early").feed(&["a"]).fetch(0).produce("a", Acknowledged).commit(1).wait(6);
    session.fault("late").feed(&["b"]).fetch(1).produce("b", Denied).begin_drain().wait(60);
    let text = text(&mut session).split("stall:").nth(1).unwrap().to_owned();
    assert!(text.contains("fault  at 6.0 s: late") && text.contains("last error was TOPIC_AUTHORIZATION"), "{text}");
}

#[test]
fn a_long_wait_gets_a_note_unless_it_ends_with_a_fault() {
    let has_note = |seconds| {
        let mut session = Session::new();
        session.fault("pause broker 1").response_seconds = seconds;
        text(session.produce("a", Acknowledged)).contains("note: shop in process 1 waited")
    };
    assert_eq!([has_note(12), has_note(30)], [false, true]);
}
