//! Which open transactions are the application's mistake.

use protocol::messages::*;
use protocol::wire::Response;

use crate::session::Fate::Acknowledged;
use crate::session::Session;

/// With a transaction timeout of eight seconds.
fn initialize(session: &mut Session, producer_id: i64) -> &mut Session {
    let request = InitProducerIdRequest::default().with_transactional_id(Some(transactional_id("billing")));
    let response = InitProducerIdResponse::default().with_producer_id(producer_id.into());
    session.exchange(4, &request.with_transaction_timeout_ms(8_000), Some(Response::InitProducerId(response)));
    (session.is_transactional, session.producer.id, session.producer.epoch) = (true, producer_id, 0);
    session
}

fn is_left_open(then: impl FnOnce(&mut Session) -> &mut Session) -> bool {
    let mut session = Session::new();
    let (audit, _) = then(initialize(&mut session, 2_000).produce("a", Acknowledged)).wait(60).judge(&[]);
    audit.findings.iter().any(|finding| finding.kind == audit::Kind::OpenTransaction)
}

#[test]
fn a_successor_with_a_lower_producer_id_ends_a_transaction_too() {
    assert!(is_left_open(|session| session));
    assert!(!is_left_open(|session| initialize(session, 1_000)));
}

#[test]
fn only_a_fault_that_takes_most_of_its_timeout_excuses_a_transaction() {
    assert!(!is_left_open(|session| session.fault("pause application for 5s")));
    assert!(is_left_open(|session| session.wait(6).fault("pause application for 5s")));
}

#[test]
fn an_open_transaction_names_the_step_that_never_came() {
    let mut session = Session::new();
    let response = Response::AddOffsetsToTxn(Default::default());
    initialize(&mut session, 1).exchange(3, &AddOffsetsToTxnRequest::default(), Some(response));
    let wire = session.produce("a", Acknowledged).wait(60).judge(&[]).0.findings[0].wire.concat();
    assert!(
        wire.contains(
            "AddOffsetsToTxn to broker 1: acknowledged; no TxnOffsetCommit followed. The client library hangs"
        ),
        "{wire}"
    );
}
