//! Findings about consumers and pipelines, each beside the correct behaviour that looks most like it.

use protocol::messages::{JoinGroupRequest, JoinGroupResponse};
use protocol::wire::Response;

use crate::session::Fate::Acknowledged;
use crate::session::Session;

const NONE: [&str; 0] = [];
const EXACTLY_ONCE: &[&str] = &["orders -> invoices: exactly-once"];
const AT_LEAST_ONCE: &[&str] = &["orders -> invoices: at-least-once"];

/// Has fetched the orders a and b, and written these invoices.
fn billing(invoices: &[&str]) -> Session {
    let mut session = Session::new();
    session.feed(&["a", "b"]).fetch(0);
    for (timestamp, key) in (0..).zip(invoices) {
        session.timestamp = timestamp;
        session.produce(key, Acknowledged);
    }
    session
}

#[test]
fn input_without_output_is_missing_if_it_is_committed_and_a_stall_if_not() {
    assert_eq!(billing(&["a", "b"]).commit(2).findings(EXACTLY_ONCE), NONE);
    assert_eq!(billing(&["a"]).commit(2).findings(AT_LEAST_ONCE), ["missing-output"]);
    assert_eq!(billing(&["a"]).commit(1).findings(AT_LEAST_ONCE), ["stall"]);
}

#[test]
fn two_outputs_of_one_input_violate_only_exactly_once() {
    assert_eq!(billing(&["a", "a", "b"]).findings(EXACTLY_ONCE), ["duplicate-output"]);
    assert_eq!(billing(&["a", "a", "b"]).findings(AT_LEAST_ONCE), NONE);
}

#[test]
fn an_expectation_that_cannot_be_checked_fails() {
    let missed = |session: &mut Session, expectation| session.judge(&[expectation]).0.missed.concat();
    assert!(missed(&mut Session::new(), EXACTLY_ONCE[0]).contains("orders has no records"));
    assert!(missed(&mut billing(&["x"]), EXACTLY_ONCE[0]).contains("no record of invoices has the key"));
    assert!(missed(&mut billing(&["a"]), "orders -> invoices: exactly-once by field id").contains("has no field id"));
}

#[test]
fn a_consumer_skips_if_it_commits_past_records_that_it_never_fetched() {
    let restarted_at =
        |offset| Session::new().feed(&["a"]).fetch(0).kill().feed(&["b", "c"]).fetch(offset).commit(3).findings(&[]);
    assert_eq!(restarted_at(2), ["skipped-records"]);
    assert_eq!(restarted_at(1), NONE);
    assert_eq!(Session::new().feed(&["a", "b"]).fetch(1).commit(2).findings(&[]), NONE, "it may begin anywhere");
}

#[test]
fn a_consumer_may_finish_its_fetches_of_a_revoked_partition_but_not_go_on() {
    let fetches_after = |partitions: &[i32], count| {
        let mut session = Session::new();
        session.feed(&["a"]).assign(&[0]).fetch(0).assign(partitions);
        (0..count).for_each(|_| _ = session.wait(1).fetch(0));
        session.findings(&[])
    };
    assert_eq!(fetches_after(&[1], 8), ["read-after-revocation"]);
    assert_eq!([fetches_after(&[1], 2), fetches_after(&[0, 1], 8)], [NONE; 2]);
}

#[test]
fn only_a_member_that_keeps_moving_back_the_offset_of_another_owner_makes_stale_commits() {
    // Process 2 has taken the partition from process 1. Then the owner and `second` commit in turn.
    let findings = |rounds, seconds, (second, generation, offset)| {
        let mut session = Session::new();
        session.feed(&["a", "b"]).assign(&[0]).fetch(0).assign(&[1]).switch_to(2).assign(&[0]).fetch(0);
        for _ in 0..rounds {
            session.generation = 2;
            session.switch_to(2).commit(2).generation = generation;
            session.switch_to(second).commit(offset).wait(seconds);
        }
        session.findings(&[])
    };
    assert_eq!(findings(2, 5, (1, 2, 1)), ["stale-commit"]);
    assert_eq!(findings(1, 5, (1, 2, 1)), NONE, "a commit may be delayed past a rebalance");
    assert_eq!(findings(9, 0, (1, 2, 1)), NONE, "so may a queue of asynchronous commits");
    assert_eq!(findings(3, 5, (2, 2, 1)), NONE, "the owner may seek back");
    assert_eq!(findings(3, 5, (1, -1, 1)), NONE, "an administrator may reset the offset");
    assert_eq!(findings(3, 5, (3, 2, 1)), NONE, "the wire shows no assignment of this client");
    assert_eq!(findings(3, 5, (1, 2, 2)), NONE, "the offset stays where it is");
}

#[test]
fn a_stall_names_the_request_and_its_timeout() {
    let mut session = billing(&["a"]);
    session.exchange(5, &JoinGroupRequest::default().with_session_timeout_ms(45_000), None);
    let text = audit::report::text(&session.wait(30).judge(AT_LEAST_ONCE).0);
    assert!(text.starts_with("stall: 1 of the 2 records of orders was not processed\n"), "{text}");
    assert!(
        text.contains("shop in process 1 waited 32.0 s from 0.0 s for the response to JoinGroup from broker 1"),
        "{text}"
    );
    assert!(text.contains("session.timeout.ms (45000 in this client)"), "{text}");
}

#[test]
fn a_duplicate_names_the_kill_that_caused_it_and_not_a_later_fault() {
    let mut session = billing(&["a", "b"]);
    session.kill().fault("move leader of orders/0").wait(1).fetch(0).produce("a", Acknowledged).commit(2);
    let (audit, _) = session.judge(EXACTLY_ONCE);
    assert_eq!(
        audit.findings.iter().map(|one| (one.kind.name(), one.fault)).collect::<Vec<_>>(),
        [("duplicate-output", Some(0))]
    );
}

#[test]
fn a_test_waits_one_session_for_a_dead_member_and_two_if_it_died_in_a_rebalance() {
    let seconds = |response| {
        let mut session = Session::new();
        session.exchange(5, &JoinGroupRequest::default().with_session_timeout_ms(45_000), response);
        let (traffic, now) = session.kill().traffic();
        audit::timeouts_end(traffic, now, now).since(model::Time::ZERO).as_secs()
    };
    assert_eq!([seconds(Some(Response::JoinGroup(JoinGroupResponse::default()))), seconds(None)], [45, 90]);
}

#[test]
fn a_fetch_session_that_goes_on_over_a_new_connection_skips_no_records() {
    let mut session = Session::new();
    session.feed(&["a"]).fetch_in_session(0, true).fetch_in_session(1, true);
    session.feed(&["b"]).fetch_in_session(1, false);
    assert_eq!(session.feed(&["c"]).fetch(2).commit(3).findings(&[]), NONE);
}
