//! Fatal errors of clients with and without a cause, and markers that arrive late.

use evidence::History;
use invariants::Outcome;
use model::{Event, FatalError, FenceReason, LeaderEpoch, Offset, ProducerId};

use crate::trace_builder::{TraceBuilder, outcome};

const ONE_DECISION: &str = "a transaction has one decision";

fn fenced(producer_epoch: i16, reason: FenceReason) -> TraceBuilder {
    TraceBuilder::begin().says(1, Event::ProducerFenced { producer: ProducerId(7), producer_epoch, reason })
}

fn fails(trace: TraceBuilder, kind: FatalError) -> TraceBuilder {
    trace.says(2, Event::ClientFailed { request: "EndTxn".into(), error: "ProducerFenced".into(), kind })
}

fn in_epoch_3(is_recovering: bool) -> FatalError {
    FatalError::Fenced { producer: ProducerId(7), epoch: 3, is_recovering, has_lost_requests: false }
}

/// The abort of a producer fails after its coordinator has ended its epoch.
pub(crate) fn aborts_after(reason: FenceReason) -> TraceBuilder {
    fails(fenced(3, reason), in_epoch_3(true))
}

fn judged(trace: TraceBuilder) -> Outcome {
    outcome(&trace.watch.finish(&History::default()).unwrap(), "a fatal error has a cause")
}

#[test]
fn a_producer_is_fenced_only_in_an_epoch_that_its_coordinator_has_ended() {
    assert_eq!(judged(fails(fenced(3, FenceReason::Timeout), in_epoch_3(false))), Outcome::Kept);
    assert_eq!(judged(fails(fenced(2, FenceReason::Successor), in_epoch_3(false))), Outcome::Broken);
    assert_eq!(judged(fails(TraceBuilder::begin(), in_epoch_3(false))), Outcome::Broken);
}

#[test]
fn damage_excuses_only_later_errors_of_the_clients_of_that_partition() {
    let damage = |trace: TraceBuilder| trace.hurts(1, evidence::Harm::Rotted, "orders-0");
    let writes = || TraceBuilder::begin().says(2, Event::BatchSent { partition: crate::trace_builder::P, crc: 1 });
    assert_eq!(judged(fails(damage(writes()), FatalError::OutOfSequence)), Outcome::Allowed);
    assert_eq!(judged(damage(fails(writes(), FatalError::OutOfSequence))), Outcome::Broken);
    assert_eq!(judged(fails(damage(TraceBuilder::begin()), FatalError::OutOfSequence)), Outcome::Broken);
}

#[test]
fn an_expired_producer_excuses_only_the_sequence_error_of_its_own_client() {
    let (partition, producer, producer_epoch) = (crate::trace_builder::P, ProducerId(7), 0);
    let (base, end) = (Offset(0), Offset(1));
    let gap_of = |owner| {
        let (first_sequence, last_sequence) = (0, 0);
        TraceBuilder::begin()
            .says(2, Event::BatchSent { partition, crc: 1 })
            .says(owner, Event::BatchSent { partition, crc: 2 })
            .says(1, Event::Appended { partition, epoch: LeaderEpoch(0), base, end, crc: 2 })
            .says(
                1,
                Event::ProducerAppended {
                    partition,
                    producer,
                    producer_epoch,
                    first_sequence,
                    last_sequence,
                    base,
                    end,
                },
            )
            .says(1, Event::ProducerForgotten { partition, producer })
            .says(1, Event::SequenceQuestioned { partition, producer, producer_epoch, expected: 1, question: 0 })
    };
    assert_eq!(judged(fails(gap_of(2), FatalError::OutOfSequence)), Outcome::Allowed);
    assert_eq!(judged(fails(gap_of(3), FatalError::OutOfSequence)), Outcome::Broken);
}

#[test]
fn nothing_explains_an_error_that_the_client_does_not_expect() {
    assert_eq!(judged(fails(fenced(3, FenceReason::Successor), FatalError::Unexpected)), Outcome::Broken);
}

#[test]
fn a_late_marker_must_not_end_the_next_transaction() {
    let committed = || TraceBuilder::begin().writes_in(1, 0, 3).decides(2, 1, true).ends(1, 1, 4, true);
    committed().ends(1, 1, 5, true).keeps();
    committed().writes_in(1, 1, 5).ends(1, 1, 6, true).breaks(ONE_DECISION);
}

#[test]
fn a_producer_may_commit_under_the_epoch_of_the_abort_after_its_timeout() {
    let aborted = TraceBuilder::begin().writes_in(1, 0, 3).decides(2, 1, false).ends(1, 1, 4, false);
    aborted.writes_in(1, 1, 5).decides_in_one_epoch(2, 1, true).ends(1, 1, 6, true).ends(1, 1, 7, false).keeps();
}
