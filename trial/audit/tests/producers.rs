//! Findings about sends and transactions, each beside the correct behaviour that looks most like it.

use protocol::messages::{EndTxnRequest, EndTxnResponse, WireProducerId, transactional_id};
use protocol::records::ProducerFields;
use protocol::wire::Response;

use crate::session::Fate::*;
use crate::session::Session;

const NONE: [&str; 0] = [];

fn idempotent() -> Session {
    let mut session = Session::new();
    session.producer = ProducerFields { id: 5, epoch: 0, base_sequence: 0 };
    session
}

#[test]
fn a_failed_send_is_lost_unless_it_is_retried_or_its_process_was_killed_first() {
    assert_eq!(Session::new().produce("a", Refused).produce("b", Acknowledged).findings(&[]), ["lost-send"]);
    assert_eq!(Session::new().produce("a", Refused).findings(&[]), ["lost-send"]);
    assert_eq!(Session::new().produce("a", Refused).produce("a", Acknowledged).findings(&[]), NONE);
    assert_eq!(Session::new().produce("a", Refused).kill().produce("b", Acknowledged).findings(&[]), NONE);
    assert_eq!(Session::new().produce("a", WrittenWithoutResponse).findings(&[]), NONE);
}

#[test]
fn a_send_that_fails_just_before_the_end_is_lost_only_if_no_client_would_retry_it() {
    for (fate, findings) in [(Denied, &["lost-send"][..]), (Refused, &[])] {
        let mut session = Session::new();
        session.idle_seconds = 0;
        assert_eq!(session.produce("a", fate).findings(&[]), findings);
    }
}

#[test]
fn an_acknowledged_record_that_is_lost_is_the_applications_fault_only_with_acks_1() {
    let mut session = Session::new();
    session.acks = 1;
    assert_eq!(session.produce("a", AcknowledgedAndLost).produce("b", Acknowledged).findings(&[]), ["lost-after-ack"]);

    let (audit, violated) = Session::new().produce("a", AcknowledgedAndLost).produce("b", Acknowledged).judge(&[]);
    assert!(audit.has_passed() && violated.contains(&"acknowledged records survive"), "{violated:?}");
}

#[test]
fn a_retry_duplicates_only_without_idempotence() {
    assert_eq!(
        Session::new().produce("a", WrittenWithoutResponse).produce("a", Acknowledged).findings(&[]),
        ["retry-duplicate"]
    );
    assert_eq!(idempotent().produce("a", WrittenWithoutResponse).produce("a", Duplicate).findings(&[]), NONE);

    let (audit, violated) = idempotent().produce("a", WrittenWithoutResponse).produce("a", Acknowledged).judge(&[]);
    assert!(audit.has_passed() && !violated.is_empty(), "a broker that writes it twice is at fault");
}

#[test]
fn the_figures_count_the_attempts_of_a_retried_record_as_one_record() {
    for (fates, failed, duplicated) in [
        ([WrittenWithoutResponse, Acknowledged], 0, 1),
        ([Refused, Acknowledged], 0, 0),
        ([Refused, Refused], 1, 0),
        ([Acknowledged, Acknowledged], 0, 0),
    ] {
        let (traffic, logs) = Session::new().produce("a", fates[0]).produce("a", fates[1]).end();
        let figures = invariants::internal::Figures::of(&audit::history(&traffic, Some(&logs), &|_| false));
        assert_eq!(figures.failed.iter().map(|failure| failure.records).sum::<u64>(), failed);
        assert_eq!(figures.duplicated.values().flat_map(|counts| counts.values()).sum::<u64>(), duplicated);
    }
}

#[test]
fn equal_records_that_are_sent_on_purpose_are_no_duplicates() {
    let mut session = Session::new();
    for (timestamp, fate) in (0..).zip([Acknowledged, Acknowledged, WrittenWithoutResponse, Acknowledged]) {
        session.timestamp = timestamp;
        session.produce("heartbeat", fate);
    }
    assert_eq!(session.findings(&[]), NONE);
}

#[test]
fn a_retry_that_a_later_record_has_overtaken_is_reordering() {
    let mut session = Session::new();
    session.produce("a", Refused).produce("b", Acknowledged).produce("a", Acknowledged);
    assert_eq!(session.findings(&[]), ["retry-reordering"]);
    let mut session = Session::new();
    session.produce("a", Refused).produce("b", Refused).produce("a", Acknowledged).produce("b", Acknowledged);
    assert_eq!(session.findings(&[]), NONE);
}

#[test]
fn a_transaction_is_left_open_until_its_producer_ends_it() {
    let begun = || {
        let mut session = idempotent();
        session.is_transactional = true;
        session.produce("a", Acknowledged).wait(5);
        session
    };
    assert_eq!(begun().findings(&[]), ["open-transaction"]);

    let (mut session, request) = (begun(), EndTxnRequest::default().with_transactional_id(transactional_id("billing")));
    let request = request.with_producer_id(WireProducerId(5)).with_committed(true);
    session.exchange(3, &request, Some(Response::EndTxn(EndTxnResponse::default())));
    assert_eq!(session.findings(&[]), NONE);
}

#[test]
fn a_reused_sequence_number_is_blamed_on_the_client_and_not_the_cluster() {
    assert_eq!(idempotent().produce("a", Acknowledged).produce("b", Duplicate).findings(&[]), ["reused-sequence"]);
    assert_eq!(
        idempotent().produce("a", WrittenWithoutResponse).produce("b", Duplicate).findings(&[]),
        ["reused-sequence"]
    );
    assert_eq!(idempotent().produce("a", Refused).produce("b", Acknowledged).findings(&[]), ["lost-send"]);
}
