//! An allowed unclean election excuses only the offsets that it has replaced.

use evidence::{Action, Annotation, Claims, Effect, History, Key, MicroOperation, Operation, Process, Value, What};
use invariants::{Expectations, Outcome};
use model::{BrokerEpoch, BrokerId, Event, MetadataVersion, MetadataVersions};

use crate::ground_truth::name;
use crate::trace_builder::{P, TraceBuilder, expectations, outcome};

/// Offsets 0..4 are committed, and a leader that has only 0..2 takes over. The old one has deleted those below `start`.
/// Six records are acknowledged, and each poll reads some of them.
fn verdict(invariant: &str, start: i64, polls: &[Vec<i64>]) -> Outcome {
    let old = TraceBuilder::unclean().state(1, 0, 1, 1, &[1]).leads(1, 1, 0).appends(1, 1, 0, 10).appends(2, 1, 0, 10);
    let old = old.appends(1, 1, 2, 11).commits(1, 1, 4);
    let old = if start == 0 { old } else { old.advances(1, start, model::LogStartReason::Asked) };
    let mut trace = old.state(2, 1, 2, 2, &[2]).leads(2, 2, 2);
    trace.watch.name_topic("orders", P.topic);

    let key = || Key::new("orders", P.index);
    let send =
        |value, offset| Action::Send(vec![MicroOperation::Send { key: key(), value: Value::Integer(value), offset }]);
    let poll = polls.iter().flat_map(|offsets| {
        let read = offsets.iter().map(|&offset| (offset, Value::Integer(offset))).collect();
        [MicroOperation::Poll, MicroOperation::Polled([(key(), read)].into())].map(|one| Action::Poll(vec![one]))
    });
    let actions = (0..6).flat_map(|offset| [send(offset, None), send(offset, Some(offset))]).chain(poll);
    let mut history = History::new(trace.watch.claims());
    history.operations.extend((0..).zip(actions).map(|(index, action)| Operation {
        index,
        time: None,
        process: Process::Number(0),
        outcome: if index % 2 == 0 { evidence::Outcome::Invoke } else { evidence::Outcome::Ok },
        action,
        error: None,
        rebalance_log: None,
    }));
    outcome(&trace.watch.finish(&history).unwrap(), invariant)
}

#[test]
fn a_loss_before_or_after_the_replaced_offsets_is_a_violation() {
    use Outcome::{Allowed, Broken};
    let verdict_on_losing =
        |lost| verdict("acknowledged records survive", 0, &[(0..6).filter(|offset| *offset != lost).collect()]);
    assert_eq!([1, 2, 3, 4].map(verdict_on_losing), [Broken, Allowed, Allowed, Broken]);
}

#[test]
fn a_consumer_may_start_over_only_among_deleted_records_that_came_back() {
    let with_start = |start| verdict("order within a partition", start, &[vec![0], (0..6).collect()]);
    assert_eq!([0, 2].map(with_start), [Outcome::Broken, Outcome::Allowed]);
}

#[test]
fn without_syncs_a_broker_that_cannot_prove_a_clean_shutdown_is_not_known_to_be_complete() {
    let short_leader = |meanwhile: fn(TraceBuilder) -> TraceBuilder| {
        let claims = Claims { crash_budget: Some(0), ..Claims::default() };
        let level = MetadataVersion::ELIGIBLE_REPLICAS;
        let begun = TraceBuilder::with(Expectations { claims, flush_on_commit: false, ..expectations() });
        let begun = begun.quorum_leader(3, 1).says(3, Event::LevelFinalized { level });
        let written = begun.state(1, 0, 1, 1, &[1, 2]).leads(1, 1, 0).recovers(1, 0).follows(2, 1, 1);
        let written = written.goes_by(1, 1, &[1, 2], &[1, 2]).appends(1, 1, 0, 10).appends(2, 1, 0, 10);
        let trace = meanwhile(written.commits(1, 1, 2).loses_power(1).state(3, 1, 1, 1, &[1]));
        trace.what(1, What::NodeStarted).recovers(1, 0).state(1, 2, 1, 2, &[1]).leads(1, 2, 0)
    };
    short_leader(|trace| trace.what(2, What::NodeStopped { error: None }))
        .breaks("an elected leader has every committed record");
    let unregistered = short_leader(|trace| {
        let (broker, epoch, versions) = (BrokerId(2), BrokerEpoch(9), MetadataVersions::default());
        trace.says(3, Event::BrokerUnregistered { broker }).says(3, Event::BrokerRegistered { broker, epoch, versions })
    });
    unregistered.keeps();
    let on_a_full_disk = short_leader(|trace| {
        let fault = Annotation::Fault { id: 1, effects: vec![(Effect::Disk, name(2))] };
        trace.what(9, fault.into()).what(2, What::NodeStopped { error: None })
    });
    on_a_full_disk.keeps();
}
