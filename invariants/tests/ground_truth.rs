//! Checks that rest on what the simulator knows, and the scope of excuses.

use std::time::Duration;

use evidence::{Annotation, Effect, Harm, NodeName, OperatorStep, Order, What};
use invariants::Outcome;
use model::{BrokerId, Event, LeaderEpoch, MetadataVersion, Offset, PartitionEpoch};

use crate::trace_builder::{P, TraceBuilder, brokers};

pub(crate) fn name(broker: i32) -> NodeName {
    NodeName(format!("broker-{broker}").into())
}

pub(crate) fn fault(trace: TraceBuilder, effect: Effect, broker: i32) -> TraceBuilder {
    let began = trace.what(9, What::FaultBegan { id: 1, text: String::new() });
    began.what(9, Annotation::Fault { id: 1, effects: vec![(effect, name(broker))] }.into())
}

pub(crate) fn proposes_to_be_alone(trace: TraceBuilder, state: i32) -> TraceBuilder {
    let (epoch, partition_epoch, members) = (LeaderEpoch(1), PartitionEpoch(state), vec![(BrokerId(1), None)]);
    trace.says(1, Event::InSyncProposed { partition: P, epoch, partition_epoch, members })
}

/// Broker 2 leaves the in-sync set with every committed record. Then the leader crashes, and no other is elected.
pub(crate) fn outage(is_released: bool) -> TraceBuilder {
    outage_after(|alone| if is_released { proposes_to_be_alone(alone, 1) } else { alone })
}

fn outage_after(events: impl FnOnce(TraceBuilder) -> TraceBuilder) -> TraceBuilder {
    let mut trace = TraceBuilder::begin().says(3, Event::LevelFinalized { level: MetadataVersion::NEWEST });
    trace.watch.expect_voters(brokers(&[1, 2, 3]).into_iter().collect());
    let trace = trace.crashes(3).replicate().after(Duration::from_secs(2));
    let alone = events(trace.state(1, 1, 1, 1, &[1]).goes_by_in(1, 1, 1, &[1], &[1, 2]));
    alone.what(1, What::NodeCrashed).after(Duration::from_secs(60)).what(1, What::NodeStarted)
}

/// The leader drops its follower while that has this fault.
pub(crate) fn shrinks_during(effect: Effect) -> TraceBuilder {
    let configure = What::Ordered { id: 0, order: Order::Configure { settings: [].into() } };
    proposes_to_be_alone(fault(TraceBuilder::begin().what(9, configure).replicate(), effect, 2), 0)
}

/// A client lists the offsets of a log that starts at 0, is committed up to 2, and ends at 4.
pub(crate) fn lists(start: i64, end: i64) -> TraceBuilder {
    let mut trace = TraceBuilder::replicated();
    trace.watch.name_topic("orders", P.topic);
    let requested = trace.what(9, Annotation::OffsetsRequested { topic: "orders".into(), index: P.index }.into());
    requested.what(9, Annotation::OffsetsListed { start: Offset(start), end: Offset(end) }.into())
}

#[test]
fn a_disk_fault_excuses_a_stop_of_its_own_node_until_the_next_start_after_it() {
    assert!(!fault(TraceBuilder::begin(), Effect::Disk, 1).watch.excuses_stop(&name(1)));
    let mut ended = fault(TraceBuilder::begin(), Effect::DiskFailure, 1).what(9, What::FaultEnded { id: 1 });
    assert!(ended.watch.excuses_stop(&name(1)));
    assert!(!ended.watch.excuses_stop(&name(2)));
    assert!(!ended.what(1, What::NodeStarted).watch.excuses_stop(&name(1)));
}

#[test]
fn a_node_with_a_damaged_log_may_stop_only_for_a_later_fault_of_its_own_disk() {
    const INVARIANT: &str = "damage stays with its log";
    let finds_damage = |trace: TraceBuilder| trace.says(1, Event::LogDamaged { partition: P });
    let damaged = || finds_damage(TraceBuilder::replicated().hurts(1, Harm::Rotted, "orders-0"));
    let stops = |trace: TraceBuilder| trace.what(1, What::NodeStopped { error: Some("a sync failed".into()) });
    let verdicts = stops(fault(damaged(), Effect::DiskFailure, 1)).keeps();
    assert_eq!(verdicts.iter().find(|verdict| verdict.promise == INVARIANT).unwrap().outcome, Outcome::Allowed);
    stops(fault(damaged(), Effect::DiskFailure, 2)).breaks(INVARIANT);
    stops(finds_damage(fault(damaged(), Effect::DiskFailure, 1))).breaks(INVARIANT);
}

#[test]
fn a_verdict_names_an_excuse_only_if_a_check_needed_it() {
    let recovers = |end| {
        let verdicts =
            TraceBuilder::replicated().hurts(2, Harm::Rotted, "orders-0").crashes(2).recovers(2, end).keeps();
        verdicts.into_iter().find(|verdict| verdict.promise == "recovery keeps all that was synced").unwrap()
    };
    assert_eq!(recovers(4).outcome, Outcome::Kept);
    let cut = recovers(0);
    assert_eq!(
        (cut.outcome, &*cut.detail),
        (Outcome::Allowed, "excused by damaged-log (broker-2, orders/0, 0.0 s to 0.0 s)")
    );
}

#[test]
fn a_replica_that_reported_an_unreadable_log_need_not_be_elected() {
    let reports = |trace: TraceBuilder| trace.says(2, Event::StorageFailed { partition: P });
    let fails = |trace| reports(fault(trace, Effect::Disk, 2).what(9, What::FaultEnded { id: 1 }));
    outage_after(fails).keeps();
    outage_after(reports).breaks("a partition with enough intact replicas takes writes");
    let directory = Event::LogDirectoryFailed { directory: "data2".into(), replicas: Vec::new() };
    outage_after(|trace| fails(trace).at_once().says(2, directory))
        .breaks("a partition with enough intact replicas takes writes");
}

#[test]
fn a_rolled_back_replica_may_be_elected_again_until_a_record_is_committed() {
    let elect = |trace: TraceBuilder, broker, epoch, end| {
        trace.state(broker, epoch - 1, broker, epoch, &[1, 2]).leads(broker, epoch, end)
    };
    let elected_once = || {
        let mut trace = TraceBuilder::replicated().what(2, What::Operator(OperatorStep::DiskSaved));
        trace.watch.name_topic("orders", P.topic);
        let committed = trace.appends(1, 1, 4, 12).syncs(1, 6).appends(2, 1, 4, 12).syncs(2, 6).commits(1, 1, 6);
        let put_back = What::Operator(OperatorStep::DiskPutBack { directories: vec!["data/orders-0".into()] });
        elect(committed.what(2, What::NodeCrashed).what(2, put_back).what(2, What::NodeStarted).recovers(2, 4), 2, 2, 4)
    };
    elect(elected_once(), 2, 3, 4).keeps();

    let alone = elected_once().state(1, 2, 1, 3, &[1]).leads(1, 3, 6).goes_by_in(1, 2, 3, &[1], &[1]);
    let committed = alone.appends(1, 3, 6, 13).syncs(1, 8).commits(1, 3, 8);
    committed.leads(2, 4, 4).breaks("an elected leader has every committed record");
}

#[test]
fn a_log_that_is_newer_than_the_snapshot_of_its_disk_is_rolled_back_too() {
    let elected = |wipe: Option<What>| {
        let saved =
            TraceBuilder::replicated().what(2, What::Operator(OperatorStep::DiskSaved)).after(Duration::from_secs(1));
        let stopped = wipe.into_iter().fold(saved.what(2, What::NodeCrashed), |trace, wipe| trace.what(2, wipe));
        let put_back = stopped.at_once().what(2, What::Operator(OperatorStep::DiskPutBack { directories: Vec::new() }));
        put_back.what(2, What::NodeStarted).recovers(2, 0).state(2, 1, 2, 2, &[1, 2]).leads(2, 2, 0)
    };
    elected(Some(What::DiskHurt { harm: Harm::Wiped, file: String::new(), position: 0, length: 0 })).keeps();
    assert!(elected(None).watch.finish(&evidence::History::default()).unwrap().iter().any(|verdict| {
        verdict.promise == "an elected leader has every committed record" && verdict.outcome == Outcome::Broken
    }));
}

#[test]
fn a_log_may_start_lower_only_after_the_reported_loss_of_its_start_checkpoint() {
    let loses = |name: &str| {
        let asked = TraceBuilder::replicated().says(1, Event::DeletionAsked { partition: P, below: Offset(2) });
        let mut trace = asked.advances(1, 2, model::LogStartReason::Asked);
        trace.watch.name_topic("orders", P.topic);
        trace
            .what(1, What::DiskHurt { harm: Harm::Lost, file: format!("data/orders-0/{name}"), position: 0, length: 1 })
            .crashes(1)
    };
    let reports = |trace: TraceBuilder| trace.says(1, Event::LogDamaged { partition: P });
    reports(loses("log-start-offset-checkpoint")).recovers(1, 4).keeps();
    for trace in [loses("log-start-offset-checkpoint"), reports(loses("recovery-point-checkpoint"))] {
        trace.recovers(1, 4).breaks("retention takes only what it may");
    }
}

#[test]
fn a_decision_that_a_new_coordinator_repeats_needs_no_new_markers() {
    let decision = |coordinator_epoch, is_commit| Event::TransactionDecided {
        producer: model::ProducerId(7),
        producer_epoch: 1,
        keeps_epoch: true,
        is_commit,
        coordinator_epoch,
    };
    let marked = || TraceBuilder::begin().leads(2, 1, 0).says(1, decision(0, false)).ends(2, 1, 5, false);
    let repeated = || marked().says(3, decision(1, false));
    repeated().writes_in(2, 1, 6).says(1, decision(2, true)).keeps();
    repeated().says(1, decision(2, true)).keeps();
    let of_next_transaction = marked().writes_in(2, 1, 6).says(3, decision(1, false));
    for open in [of_next_transaction, marked().says(1, decision(0, false)).writes_in(2, 1, 6)] {
        open.says(1, decision(2, true)).breaks("a transaction has one decision");
    }
}

#[test]
fn an_unclean_election_may_pass_over_a_log_whose_directory_failed_at_the_start() {
    let restarted = || {
        let failed = Event::LogDirectoryFailed { directory: "data2".into(), replicas: Vec::new() };
        let trace = TraceBuilder::unclean().replicate().crashes(2).says(2, failed);
        trace.says(3, Event::BrokerUnfenced { broker: BrokerId(2) })
    };
    restarted().state(3, 1, 3, 2, &[3]).keeps();
    restarted().recovers(2, 4).state(3, 1, 3, 2, &[3]).breaks("an elected leader has every committed record");
}

#[test]
fn a_late_ack_of_a_deposed_leader_is_no_loss_if_its_successor_has_committed_and_deleted_the_batch() {
    let is_discarded = |successor: fn(TraceBuilder) -> TraceBuilder| {
        let appended = TraceBuilder::replicated().appends(1, 1, 4, 12).syncs(1, 6).state(2, 1, 2, 2, &[2]);
        let committed = successor(appended).goes_by_in(2, 1, 2, &[2], &[2]).syncs(2, 6).commits(2, 2, 6);
        let asked = committed.says(2, Event::DeletionAsked { partition: P, below: Offset(6) });
        has_discarded(asked.advances(2, 6, model::LogStartReason::Asked).acks(1, 1, 4, -1))
    };
    assert!(!is_discarded(|trace| trace.appends(2, 1, 4, 12).leads(2, 2, 6)));
    assert!(is_discarded(|trace| trace.leads(2, 2, 4).appends(2, 2, 4, 13)));
}

#[test]
fn a_batch_that_a_rolled_back_leader_lacks_is_lost_only_if_it_cannot_hand_over() {
    let elected = || {
        let mut trace = TraceBuilder::replicated().what(2, What::Operator(OperatorStep::DiskSaved));
        trace.watch.name_topic("orders", P.topic);
        let copied = trace.appends(1, 1, 4, 12).syncs(1, 6).appends(2, 1, 4, 12).syncs(2, 6);
        let put_back = What::Operator(OperatorStep::DiskPutBack { directories: vec!["data/orders-0".into()] });
        let rolled_back = copied.commits(1, 1, 6).acks(1, 1, 4, -1).what(2, What::NodeCrashed).what(2, put_back);
        rolled_back.what(2, What::NodeStarted).recovers(2, 4).state(2, 1, 2, 2, &[1, 2]).leads(2, 2, 4)
    };
    assert!(!has_discarded(elected()));
    assert!(has_discarded(elected().follows(1, 2, 2).truncates(1, 6, 4)));
    assert!(has_discarded(elected().appends(2, 2, 4, 13).syncs(2, 6).commits(2, 2, 6)));
}

/// Whether the trace shows that an election discarded an acknowledged batch.
fn has_discarded(mut trace: TraceBuilder) -> bool {
    trace.watch.name_topic("orders", P.topic);
    let table = trace.watch.table_with_notes(&evidence::History::new(trace.watch.claims()), Vec::new()).unwrap();
    table.notes.iter().any(|note| matches!(note, evidence::internal::Note::Discarded(_)))
}
