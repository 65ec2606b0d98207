//! Each trace invariant fails on a bad trace, and holds on its legal twin: logs, epochs, acknowledgements.

use crate::trace_builder::{P, TraceBuilder, brokers, expectations, outcome};
use evidence::{Harm, History, StoredBatch, What};
use invariants::{Expectations, Outcome};
use model::{Event, LeaderEpoch, LogStartReason, Offset, PartitionId, ProducerId};

use crate::trace_builder;

#[test]
fn a_run_without_trace_events_has_an_unknown_verdict() {
    let verdicts = TraceBuilder::begin().keeps();
    assert!(verdicts.iter().all(|verdict| verdict.outcome == Outcome::Unknown), "{verdicts:?}");
}

#[test]
fn an_ordinary_run_keeps_every_trace_invariant() {
    let builder =
        TraceBuilder::replicated().syncs(2, 4).commits(1, 1, 4).acks(1, 1, 2, -1).commits(2, 1, 2).commits(2, 1, 4);
    let verdicts = builder.applied(1, 5, 77).applied(2, 5, 77).keeps();
    let trace = verdicts.iter().take_while(|verdict| verdict.promise != "the cluster converges after healing");
    // The others have no evidence in this trace.
    let judged: std::collections::BTreeMap<_, _> =
        trace.filter(|one| one.outcome != Outcome::Unknown).map(|one| (one.promise, one.outcome)).collect();
    let kept = [
        "metadata agrees",
        "acks are honest",
        "nothing but a fault holds up commits",
        "the committed prefix never changes",
        "an elected leader has every committed record",
        "epochs never fall",
        "the high watermark waits for every in-sync replica",
        "the in-sync set holds whom it should",
        "one leader an epoch",
        "replicas agree below the high watermark",
        "a truncation spares what is committed",
        "what counts as durable is synced",
        "offsets keep their order",
        "recovery keeps all that was synced",
    ];
    assert_eq!(judged, kept.map(|name| (name, Outcome::Kept)).into());
}

#[test]
fn two_leaders_in_one_epoch_are_a_violation_and_an_older_zombie_is_not() {
    const INVARIANT: &str = "one leader an epoch";
    TraceBuilder::begin().leads(1, 3, 0).leads(2, 3, 0).breaks(INVARIANT);
    TraceBuilder::begin().quorum_leader(1, 3).quorum_leader(2, 3).breaks(INVARIANT);
    TraceBuilder::begin().state(1, 0, 1, 3, &[1, 2]).state(1, 1, 2, 3, &[1, 2]).breaks(INVARIANT);
    TraceBuilder::begin().leads(1, 3, 0).follows(3, 3, 2).breaks(INVARIANT);
    // Two at once, in different epochs; and the same one again after a restart.
    TraceBuilder::begin().leads(1, 3, 0).leads(2, 4, 0).quorum_leader(1, 3).quorum_leader(2, 4).keeps();
    TraceBuilder::begin().leads(1, 3, 0).crashes(1).leads(1, 3, 0).follows(2, 3, 1).keeps();
}

#[test]
fn epochs_never_decrease_within_a_process_and_votes_survive_restarts() {
    const INVARIANT: &str = "epochs never fall";
    TraceBuilder::begin().votes(1, 5, 2).votes(1, 5, 3).breaks(INVARIANT);
    TraceBuilder::begin().votes(1, 5, 2).loses_power(1).votes(1, 5, 3).breaks(INVARIANT);
    TraceBuilder::begin().votes(1, 5, 2).loses_power(1).quorum_leader(1, 4).breaks(INVARIANT);
    TraceBuilder::begin()
        .quorum_leader(1, 5)
        .says(1, Event::QuorumUnattached { epoch: LeaderEpoch(4) })
        .breaks(INVARIANT);
    TraceBuilder::begin().leads(1, 3, 0).follows(1, 2, 2).breaks(INVARIANT);
    TraceBuilder::begin().state(1, 4, 1, 3, &[1]).state(1, 3, 1, 2, &[1]).breaks(INVARIANT);
    TraceBuilder::begin().votes(1, 5, 2).votes(1, 4, 3).breaks(INVARIANT);
    // A candidate hears of a vote that is on no disk, or of one that went to another; a disk forgets an epoch.
    TraceBuilder::begin().grants(1, 5, 2).breaks(INVARIANT);
    TraceBuilder::begin().votes(1, 5, 2).grants(1, 5, 3).breaks(INVARIANT);
    TraceBuilder::begin().keeps_epoch(1, 5).loses_power(1).keeps_epoch(1, 4).breaks(INVARIANT);
    // A vote is told again, after a restart too; one that was overtaken by a later epoch binds nobody.
    TraceBuilder::begin().votes(1, 5, 2).grants(1, 5, 2).loses_power(1).keeps_epoch(1, 5).grants(1, 5, 2).keeps();
    TraceBuilder::begin().keeps_epoch(1, 6).grants(1, 5, 2).keeps();
    // A vote may reach the disk when its voter is further already.
    let further = TraceBuilder::begin().says(1, Event::QuorumUnattached { epoch: LeaderEpoch(6) });
    further.votes(1, 5, 2).quorum_leader(1, 6).keeps();
    // Voting again for the same one; falling behind others; reading old metadata again after a restart.
    TraceBuilder::begin().votes(1, 5, 2).loses_power(1).votes(1, 5, 2).votes(2, 4, 3).keeps();
    TraceBuilder::begin().leads(1, 3, 0).crashes(1).follows(1, 2, 2).leads(1, 3, 0).keeps();
    TraceBuilder::begin().state(1, 4, 1, 3, &[1]).crashes(1).state(1, 3, 1, 2, &[1]).state(1, 4, 1, 3, &[1]).keeps();
}

#[test]
fn a_committed_batch_is_never_replaced() {
    const INVARIANT: &str = "the committed prefix never changes";
    // Broker 2 commits another batch where broker 1 had committed one. The missing batch is reported at its election.
    let builder = TraceBuilder::begin().state(1, 0, 1, 1, &[1]).leads(1, 1, 0).appends(1, 1, 0, 10).commits(1, 1, 2);
    let other = builder.state(2, 1, 2, 2, &[2]).leads(2, 2, 0).appends(2, 2, 0, 99).commits(2, 2, 2);
    let verdicts = other.watch.finish(&History::default()).unwrap();
    assert_eq!(outcome(&verdicts, INVARIANT), Outcome::Broken);
    assert_eq!(outcome(&verdicts, "an elected leader has every committed record"), Outcome::Broken);
    // The same election where it is claimed: the prefix ends there, and the loss is counted.
    let builder = TraceBuilder::unclean().state(1, 0, 1, 1, &[1]).leads(1, 1, 0).appends(1, 1, 0, 10).commits(1, 1, 2);
    let verdicts = builder.state(2, 1, 2, 2, &[2]).leads(2, 2, 0).appends(2, 2, 0, 99).commits(2, 2, 2).keeps();
    assert_eq!(outcome(&verdicts, "an elected leader has every committed record"), Outcome::Allowed);
    // The leader that was given up has not heard of it, and goes on by itself.
    let builder = TraceBuilder::unclean().state(1, 0, 1, 1, &[1]).leads(1, 1, 0).appends(1, 1, 0, 10).commits(1, 1, 2);
    let builder = builder.state(2, 1, 2, 2, &[2]).leads(2, 2, 0).appends(2, 2, 0, 99).commits(2, 2, 2);
    builder.appends(1, 1, 2, 11).syncs(1, 4).commits(1, 1, 4).acks(1, 1, 2, -1).keeps();
    // What was not committed may be replaced.
    let builder =
        TraceBuilder::replicated().state(2, 1, 2, 2, &[2]).leads(2, 2, 4).commits(2, 2, 4).appends(2, 2, 4, 12);
    builder.commits(2, 2, 6).follows(1, 2, 2).appends(1, 2, 4, 12).commits(1, 2, 6).keeps();
}

#[test]
fn replicas_hold_the_same_batches_below_the_high_watermark() {
    const INVARIANT: &str = "replicas agree below the high watermark";
    TraceBuilder::begin().appends(1, 1, 0, 10).appends(2, 1, 0, 11).breaks(INVARIANT);
    let builder = || TraceBuilder::begin().state(1, 0, 1, 2, &[1]).leads(1, 2, 0).appends(1, 2, 0, 10).commits(1, 2, 2);
    builder().appends(2, 1, 0, 11).commits(2, 2, 2).breaks(INVARIANT);
    // A follower writes what its leader, who still leads, does not have.
    let follower = || TraceBuilder::replicated().follows(3, 1, 1).appends(3, 1, 0, 10);
    follower().appends(3, 0, 2, 77).breaks(INVARIANT);
    follower().appends(3, 1, 2, 11).keeps();
    follower().follows(1, 2, 2).truncates(1, 4, 2).appends(3, 1, 2, 11).keeps(); // Its leader was deposed meanwhile.
    // The tail of a deposed leader differs above its own high watermark: legal, and cut once it follows.
    builder().appends(2, 1, 0, 11).keeps();
    builder().appends(2, 1, 0, 11).truncates(2, 2, 0).appends(2, 2, 0, 10).commits(2, 2, 2).keeps();
    // A retry of the same bytes may stand in two epochs' logs, as two batches.
    builder().appends(2, 1, 0, 10).truncates(2, 2, 0).keeps();
}

#[test]
fn an_ack_waits_for_commit_and_disks_and_names_its_batch() {
    const INVARIANT: &str = "acks are honest";
    TraceBuilder::replicated().acks(1, 1, 2, -1).breaks(INVARIANT);
    TraceBuilder::replicated().commits(1, 1, 4).acks(1, 1, 2, -1).breaks(INVARIANT); // Broker 2 did not sync.
    // No batch begins at 1.
    TraceBuilder::replicated().syncs(2, 4).commits(1, 1, 4).acks(1, 1, 1, -1).breaks(INVARIANT);
    TraceBuilder::replicated().acks(1, 1, 4, 1).breaks(INVARIANT);
    TraceBuilder::replicated().appends(1, 1, 4, 12).acks(1, 1, 4, 1).breaks(INVARIANT); // Not on the leader's disk.
    TraceBuilder::replicated().syncs(2, 4).commits(1, 1, 4).acks(1, 1, 2, -1).acks(1, 1, 0, -1).keeps();
    TraceBuilder::replicated().acks(1, 1, 2, 1).keeps();
    let os = TraceBuilder::with(Expectations { flush_on_commit: false, ..expectations() });
    os.replicate().commits(1, 1, 4).acks(1, 1, 2, -1).appends(1, 1, 4, 12).acks(1, 1, 4, 1).keeps();
    // The follower left the in-sync set: it need not have it.
    let left = || TraceBuilder::replicated().state(3, 1, 1, 1, &[1]).goes_by(1, 1, &[1], &[1]);
    left().commits(1, 1, 4).acks(1, 1, 2, -1).keeps();
    // The leader has not learned that the follower, whose disk was replaced, has left the set.
    let wiped = |synced| {
        let builder = TraceBuilder::replicated().syncs(2, synced).commits(1, 1, 4).crashes(2);
        builder.hurts(2, Harm::Wiped, "").recovers(2, 0)
    };
    wiped(4).state(3, 1, 1, 1, &[1]).acks(1, 1, 2, -1).keeps();
    wiped(2).state(3, 1, 1, 1, &[1]).acks(1, 1, 2, -1).breaks(INVARIANT);
    wiped(4).acks(1, 1, 2, -1).breaks(INVARIANT);
    // Then too few are left. The minimum is said when the replica is placed; whoever did not hear it asks for nothing.
    let two = TraceBuilder::begin().places(1, &[1, 2], 2).replicate().syncs(2, 4).commits(1, 1, 4);
    two.state(1, 1, 1, 1, &[1]).goes_by(1, 1, &[1], &[1]).acks(1, 1, 2, -1).breaks(INVARIANT);
}

#[test]
fn an_elected_leader_has_what_earlier_epochs_committed() {
    const INVARIANT: &str = "an elected leader has every committed record";
    TraceBuilder::replicated().commits(1, 1, 4).leads(3, 2, 2).breaks(INVARIANT);
    TraceBuilder::replicated().appends(3, 0, 0, 9).leads(3, 2, 2).breaks(INVARIANT);
    // One that is told late of its election in epoch 2, while epoch 3 has committed more.
    let builder = TraceBuilder::replicated().leads(2, 3, 4).state(2, 1, 2, 3, &[2]).commits(2, 3, 4);
    builder.appends(2, 3, 4, 13).commits(2, 3, 6).leads(1, 2, 4).keeps();
}

#[test]
fn the_high_watermark_waits_for_every_replica_that_may_be_in_sync() {
    const INVARIANT: &str = "the high watermark waits for every in-sync replica";
    TraceBuilder::replicated().appends(1, 1, 4, 12).commits(1, 1, 6).breaks(INVARIANT);
    // It asked only.
    TraceBuilder::replicated().goes_by(1, 1, &[1], &[1, 2]).appends(1, 1, 4, 12).commits(1, 1, 6).breaks(INVARIANT);
    // Broker 3 joins with an empty log.
    TraceBuilder::replicated().follows(3, 1, 1).state(1, 1, 1, 1, &[1, 2, 3]).breaks(INVARIANT);
    // Broker 3 joins with as much as is committed, and of another leader.
    let other = TraceBuilder::replicated().commits(1, 1, 4).appends(3, 0, 0, 66).appends(3, 0, 2, 67);
    other.state(1, 1, 1, 1, &[1, 2, 3]).breaks(INVARIANT);
    // Fewer are in sync than there must be.
    let few = TraceBuilder::begin().places(1, &[1, 2], 2).replicate().state(1, 1, 1, 1, &[1]);
    few.goes_by(1, 1, &[1], &[1]).commits(1, 1, 4).breaks(INVARIANT);
    // It gave its replica up since metadata wants it no more, before its leader heard of that.
    let gone = TraceBuilder::replicated().says(2, Event::ReplicaRemoved { partition: P });
    gone.appends(1, 1, 4, 12).commits(1, 1, 6).keeps();
    // It has left.
    let left = || TraceBuilder::replicated().state(1, 1, 1, 1, &[1]).goes_by(1, 1, &[1], &[1]);
    left().appends(1, 1, 4, 12).commits(1, 1, 6).keeps();
    // It had the records when the leader heard of it, and lost its unsynced tail with the power.
    TraceBuilder::replicated().loses_power(2).recovers(2, 2).commits(1, 1, 4).keeps();
    // The topic is gone, and the leader has not heard of it.
    let given_up = |builder: TraceBuilder| builder.says(2, Event::ReplicaRemoved { partition: P });
    given_up(TraceBuilder::replicated().says(2, Event::TopicRemoved { topic: P.topic })).commits(1, 1, 4).keeps();
    // A follower's high watermark starts over with its life, and lags.
    TraceBuilder::replicated().commits(1, 1, 4).commits(2, 1, 4).crashes(2).recovers(2, 4).commits(2, 1, 2).keeps();
    // Joining at the high watermark, behind the leader's end.
    let asked = TraceBuilder::replicated().goes_by(1, 1, &[1, 2], &[1, 2, 3]);
    asked.appends(3, 1, 0, 10).state(1, 1, 1, 1, &[1, 2, 3]).keeps();
}

#[test]
fn a_truncation_removes_no_committed_batch() {
    const INVARIANT: &str = "a truncation spares what is committed";
    TraceBuilder::replicated().commits(1, 1, 4).truncates(2, 4, 2).breaks(INVARIANT);
    TraceBuilder::replicated().truncates(2, 4, 0).breaks(INVARIANT);
    TraceBuilder::replicated().truncates(1, 4, 2).breaks(INVARIANT); // A leader.
    // An answer of an earlier leadership; and one of the leadership that is followed.
    TraceBuilder::replicated().follows(2, 2, 3).parts(2, 1).breaks(INVARIANT);
    TraceBuilder::replicated().follows(2, 2, 3).parts(2, 2).truncates(2, 4, 2).keeps();
    TraceBuilder::replicated().truncates(2, 4, 2).keeps();
    // A later epoch has committed the batch without this follower.
    let alone =
        || TraceBuilder::replicated().state(1, 1, 1, 2, &[1]).leads(1, 2, 4).goes_by(1, 2, &[1], &[1]).commits(1, 2, 4);
    alone().truncates(2, 4, 2).keeps();
    alone().follows(2, 2, 1).truncates(2, 4, 2).breaks(INVARIANT);
    // Neither the truncation nor the new leader's batch was synced: after a power loss either batch may be there.
    let cut = || TraceBuilder::replicated().appends(3, 0, 2, 67).syncs(3, 4).truncates(3, 4, 2).appends(3, 1, 2, 11);
    cut().commits(1, 1, 4).loses_power(3).recovers(3, 4).truncates(3, 4, 2).keeps();
    cut().syncs(3, 4).commits(1, 1, 4).loses_power(3).recovers(3, 4).truncates(3, 4, 2).breaks(INVARIANT);
    // Broker 1 was deposed with an unreplicated batch; its successor moved on. It truncates below the high watermark.
    let builder =
        TraceBuilder::replicated().appends(1, 1, 4, 12).state(2, 1, 2, 2, &[2]).leads(2, 2, 4).commits(2, 2, 4);
    let further = builder.appends(2, 2, 4, 20).appends(2, 2, 6, 21).commits(2, 2, 8);
    further.follows(1, 2, 2).truncates(1, 6, 4).appends(1, 2, 4, 20).keeps();
}

#[test]
fn unnoticed_damage_does_not_make_the_election_of_a_caught_up_replica_unclean() {
    let follower = || TraceBuilder::replicated().follows(3, 1, 1).appends(3, 1, 0, 10).syncs(3, 2);
    let elect = |builder: TraceBuilder| builder.hurts(3, Harm::Rotted, "orders-0").state(1, 1, 3, 2, &[3]);
    elect(follower()).keeps();
    elect(follower().syncs(2, 4).commits(1, 1, 4)).breaks("an elected leader has every committed record");
}

#[test]
fn the_claim_of_unclean_elections_does_not_excuse_a_clean_one() {
    let elects_empty_replica = |in_sync: &[i32]| {
        let leads = TraceBuilder::unclean().state(1, 0, 1, 1, in_sync).leads(1, 1, 0);
        leads.appends(1, 1, 0, 10).commits(1, 1, 2).state(2, 1, 2, 2, &[2]).leads(2, 2, 0)
    };
    elects_empty_replica(&[1]).keeps();
    elects_empty_replica(&[1, 2]).breaks("an elected leader has every committed record");
}

#[test]
fn a_truncation_may_remove_commits_of_a_leader_deposed_by_an_unclean_election() {
    const INVARIANT: &str = "a truncation spares what is committed";
    // Broker 2 is elected with all that is committed; broker 1 has not heard of it, and commits another batch.
    let leads = |builder: TraceBuilder, in_sync: &[i32]| {
        builder.state(1, 0, 1, 1, in_sync).leads(1, 1, 0).appends(1, 1, 0, 10).commits(1, 1, 2)
    };
    let deposed = |builder: TraceBuilder, in_sync: &[i32]| {
        let deposed = leads(builder, in_sync).appends(2, 1, 0, 10).state(2, 1, 2, 2, &[2]).leads(2, 2, 2);
        deposed.appends(1, 1, 2, 11).syncs(1, 4).commits(1, 1, 4).acks(1, 1, 2, -1).follows(1, 2, 2).parts(1, 2)
    };
    let goes_on = || {
        let cut = deposed(TraceBuilder::unclean(), &[1]).truncates(1, 4, 2);
        cut.appends(2, 2, 2, 20).appends(1, 2, 2, 20).commits(2, 2, 4).commits(1, 2, 4)
    };
    goes_on().keeps();
    // Broker 2 was in sync, as far as anybody knows; or nobody claims that one who is not may be elected.
    deposed(TraceBuilder::unclean(), &[1, 2]).truncates(1, 4, 2).breaks(INVARIANT);
    deposed(TraceBuilder::begin(), &[1]).truncates(1, 4, 2).breaks(INVARIANT);
    // What was committed before, and what the new leader commits.
    deposed(TraceBuilder::unclean(), &[1]).truncates(1, 4, 0).breaks(INVARIANT);
    goes_on().truncates(1, 4, 2).breaks(INVARIANT);
    // It was committed before broker 2 began to lead, which has it.
    let both = || leads(TraceBuilder::unclean(), &[1]).appends(2, 1, 0, 10).appends(1, 1, 2, 11).appends(2, 1, 2, 11);
    let begins = both().state(2, 1, 2, 2, &[2]).commits(1, 1, 4).leads(2, 2, 4);
    begins.follows(1, 2, 2).truncates(1, 4, 2).breaks(INVARIANT);
    // Metadata names broker 3 by then, which broker 2 has not heard of either.
    let second =
        leads(TraceBuilder::unclean(), &[1]).appends(2, 1, 0, 10).state(2, 1, 2, 2, &[2]).state(3, 2, 3, 3, &[3]);
    second.leads(2, 2, 2).appends(1, 1, 2, 11).commits(1, 1, 4).follows(1, 2, 2).truncates(1, 4, 2).keeps();
}

#[test]
fn recovery_may_lose_only_unsynced_data_and_only_after_a_power_loss() {
    const INVARIANT: &str = "recovery keeps all that was synced";
    TraceBuilder::replicated().loses_power(1).recovers(1, 2).breaks(INVARIANT);
    TraceBuilder::replicated().crashes(2).recovers(2, 2).breaks(INVARIANT); // The page cache outlives the process.
    TraceBuilder::replicated().loses_power(2).recovers(2, 2).keeps();
    TraceBuilder::replicated().crashes(2).recovers(2, 4).keeps();
    TraceBuilder::replicated().syncs(2, 4).truncates(2, 4, 2).loses_power(2).recovers(2, 2).keeps();
}

#[test]
fn an_index_that_differs_from_its_batches_is_a_violation_without_a_disk_fault() {
    const INVARIANT: &str = "indexes equal a scan";
    let compared = |are_equal| Event::IndexesCompared { partition: P, are_equal };
    TraceBuilder::replicated().says(1, compared(false)).breaks(INVARIANT);
    TraceBuilder::replicated().says(1, compared(true)).keeps();
    TraceBuilder::replicated().hurts(1, Harm::Rotted, "orders-0").says(1, compared(false)).keeps();
}

#[test]
fn a_disk_holds_the_batches_that_its_broker_wrote_undamaged() {
    const INVARIANT: &str = "disks hold what logs say";
    let ground = TraceBuilder::replicated;
    ground().stores(1, 0, &[10, 11]).stores(2, 0, &[10, 11]).keeps();
    // Another batch, one too few, one too many.
    ground().stores(1, 0, &[10, 12]).breaks(INVARIANT);
    ground().stores(1, 0, &[10]).breaks(INVARIANT);
    ground().stores(1, 0, &[10, 11, 12]).breaks(INVARIANT);
    ground().flawed(2).breaks(INVARIANT);
    // What is nobody's replica, was hurt, given up, or not opened since the power went, is not asked for.
    ground().stores(3, 0, &[12]).flawed(3).keeps();
    let excused = |builder: TraceBuilder| builder.stores(1, 0, &[10]).flawed(1).keeps();
    excused(ground().hurts(1, Harm::Rotted, "orders-0"));
    excused(ground().loses_power(1));
    let damaged = ground().hurts(1, Harm::Rotted, "orders-0").says(1, Event::LogDamaged { partition: P });
    excused(damaged.what(1, What::DiskMended));
    let failing = || crate::ground_truth::fault(ground(), evidence::Effect::DiskFailure, 1);
    excused(failing().says(1, Event::StorageFailed { partition: P }));
    excused(failing().says(1, Event::LogDirectoryFailed { directory: "data".into(), replicas: vec![P] }));
    // The broker's word alone excuses nothing.
    ground().says(1, Event::StorageFailed { partition: P }).stores(1, 0, &[10]).breaks(INVARIANT);
    // Until it is repaired, opened or reset.
    let repaired = ground().hurts(1, Harm::Rotted, "orders-0").what(1, What::DiskMended);
    repaired.stores(1, 0, &[10]).breaks(INVARIANT);
    // What was noted of producers while it was hurt may be anything.
    ground().hurts(1, Harm::Rotted, "orders-0").what(1, What::DiskMended).flawed(1).keeps();
    // A checkpoint stays damaged after a repair of the log, also if the fault hit it before it was renamed.
    let flawed_after_damage = |name: &str| {
        let hurt = What::DiskHurt { harm: Harm::Lost, file: format!("data/orders-0/{name}"), position: 0, length: 1 };
        let (file, reason) = ("data/orders-0/log-start-offset-checkpoint".into(), "invalid checksum".into());
        let repaired = ground().stores(1, 0, &[10, 11]).what(1, hurt).what(1, What::DiskMended);
        repaired.what(1, What::LogFlawed { file, position: 0, reason, producer: None })
    };
    flawed_after_damage("log-start-offset-checkpoint.tmp").keeps();
    flawed_after_damage("recovery-point-checkpoint.tmp").breaks(INVARIANT);
    // So does the copy of a snapshot that a move has made.
    let snapshot_flawed_after_damage = |file: &str| {
        let hurt = What::DiskHurt { harm: Harm::Lost, file: file.into(), position: 0, length: 1 };
        let (file, reason) = ("data/orders-0/02.snapshot".into(), "invalid checksum".into());
        let repaired = ground().stores(1, 0, &[10, 11]).what(1, hurt).what(1, What::DiskMended);
        repaired.what(1, What::LogFlawed { file, position: 0, reason, producer: None })
    };
    snapshot_flawed_after_damage("data2/orders-0/02.snapshot.9.tmp").keeps();
    snapshot_flawed_after_damage("data2/orders-0/04.snapshot.9.tmp").breaks(INVARIANT);
    snapshot_flawed_after_damage("data/orders-0/02.snapshot.9.tmp").breaks(INVARIANT);
    // Even if a second move has put the copy where the original was.
    let snapshot_flawed_after_move = |topic: &str| {
        let file = String::from("data/orders-0/02.snapshot");
        let hurt = What::DiskHurt { harm: Harm::Rotted, file: file.clone(), position: 0, length: 1 };
        let moved = evidence::Annotation::LogDirMoveEnded { topic: topic.into() };
        let repaired = ground().stores(1, 0, &[10, 11]).what(1, hurt).what(9, moved.into()).what(1, What::DiskMended);
        repaired.what(1, What::LogFlawed { file, position: 0, reason: "invalid checksum".into(), producer: None })
    };
    snapshot_flawed_after_move("orders").keeps();
    snapshot_flawed_after_move("payments").breaks(INVARIANT);
    ground().loses_power(1).recovers(1, 4).stores(1, 0, &[10]).breaks(INVARIANT);
    ground().says(1, Event::StorageFailed { partition: P }).recovers(1, 4).flawed(1).breaks(INVARIANT);
    // A producer that was silent for long is in no snapshot, and in the batches still.
    let forgotten = |producer| Event::ProducerForgotten { partition: P, producer: ProducerId(producer) };
    ground().says(1, forgotten(7)).flawed(1).keeps();
    ground().says(1, forgotten(8)).flawed(1).breaks(INVARIANT);
    // A start is on the disk before it is told, and never after.
    let size = LogStartReason::Size { kept_bytes: 1_000, retention_bytes: 1_000 };
    ground().stores(1, 2, &[11]).keeps();
    ground().commits(1, 1, 4).advances(1, 2, size).stores(1, 0, &[10, 11]).breaks(INVARIANT);
}

#[test]
fn a_divergence_need_not_be_reported_once_the_new_records_are_deleted() {
    let (last_epoch, epoch) = (model::LeaderEpoch(1), model::LeaderEpoch(2));
    let crossed = Event::ConsumerCrossedEpochs { partition: P, position: Offset(6), last_epoch, epoch };
    let deletes_below = |offset| {
        let size = LogStartReason::Size { kept_bytes: 1_000, retention_bytes: 1_000 };
        let leader =
            TraceBuilder::begin().leads(1, 2, 0).appends(1, 2, 0, 10).appends(1, 2, 2, 11).appends(1, 2, 4, 12);
        leader.syncs(1, 6).commits(1, 2, 6).advances(1, offset, size).says(9, crossed.clone())
    };
    deletes_below(4).breaks("a consumer is told when its log diverges");
    deletes_below(6).keeps();
}

#[test]
fn a_crash_may_hide_that_a_compacted_file_was_swapped_in() {
    let (base, end, epoch) = (Offset(0), Offset(4), model::LeaderEpoch(1));
    let has_one_batch = |mut builder: TraceBuilder| {
        builder.watch.name_topic("orders", P.topic);
        let batches = vec![evidence::StoredBatch { base, end, epoch, crc: 99, codec: None }];
        builder.what(1, What::LogStored { directory: "data/orders-0".into(), start: base, end, batches })
    };
    let written = Event::BatchCompacted { partition: P, epoch, base, end, crc: 99, kept: vec![Offset(3)] };
    let compacting = || TraceBuilder::replicated().says(1, written.clone());
    has_one_batch(compacting()).breaks("disks hold what logs say");
    has_one_batch(compacting().crashes(1).recovers(1, 4)).keeps();
}

#[test]
fn disks_agree_below_the_high_watermark_except_for_compaction() {
    const INVARIANT: &str = "disks hold what logs say";
    let committed = || TraceBuilder::replicated().syncs(2, 4).commits(1, 1, 4).commits(2, 1, 4);
    let keyed = || committed().keys(1, 1, 0, &[(1, false), (1, false), (1, false), (2, false)]);
    // One batch in the place of both, which the leader's compaction made.
    let joined = |n, builder: TraceBuilder| {
        let batch = StoredBatch { base: Offset(0), end: Offset(4), epoch: LeaderEpoch(1), crc: 99, codec: None };
        let (directory, start, end) = ("data/orders-0".to_owned(), Offset(0), Offset(4));
        builder.what(n, What::LogStored { directory, start, end, batches: vec![batch] })
    };
    joined(1, keyed().compacts(1, 0, 4, &[2, 3]).stores(2, 0, &[10, 11])).keeps();
    // Not made, it is another batch; made, the old ones are gone, unless the power went.
    joined(1, keyed().stores(2, 0, &[10, 11])).breaks(INVARIANT);
    keyed().compacts(1, 0, 4, &[2, 3]).stores(1, 0, &[10, 11]).breaks(INVARIANT);
    let dark = keyed().compacts(1, 0, 4, &[2, 3]).loses_power(1).recovers(1, 4);
    dark.stores(1, 0, &[10, 11]).keeps();
    // Two logs of which nobody witnessed what they hold; what only one counts as committed may differ.
    let unseen = |to| {
        let builder = TraceBuilder::begin().recovers(1, 4).recovers(2, 4).leads(1, 1, 4).follows(2, 1, 1);
        let builder = builder.commits(1, 1, 4).commits(2, 1, to).stores(1, 0, &[10, 11]).stores(2, 0, &[10, 12]);
        assert_eq!(builder.violation, None);
        outcome(&builder.watch.finish(&History::default()).unwrap(), INVARIANT)
    };
    assert_eq!(unseen(4), Outcome::Broken);
    assert_eq!(unseen(2), Outcome::Kept);
}

#[test]
fn recovery_is_excused_only_for_data_that_a_disk_fault_destroyed() {
    const INVARIANT: &str = "recovery keeps all that was synced";
    for harm in [Harm::Rotted, Harm::Lost, Harm::Misdirected, Harm::MovedAway, Harm::Wiped] {
        TraceBuilder::replicated().hurts(1, harm, "orders-0").crashes(1).recovers(1, 0).keeps();
        let damaged = || Event::LogDamaged { partition: P };
        TraceBuilder::replicated().hurts(1, harm, "orders-0").says(1, damaged()).keeps();
        TraceBuilder::replicated().hurts(2, harm, "orders-0").says(1, damaged()).breaks(INVARIANT);
        TraceBuilder::replicated().hurts(2, harm, "orders-0").loses_power(1).recovers(1, 2).breaks(INVARIANT);
    }
    // A move leaves this name only after its copy is complete.
    let former_log = format!("orders-0.{:032x}.{:032x}-moved", 7, 8);
    TraceBuilder::replicated().crashes(1).hurts(1, Harm::MovedAway, &former_log).recovers(1, 0).breaks(INVARIANT);
    TraceBuilder::replicated().hurts(1, Harm::Rotted, "orders-1").loses_power(1).recovers(1, 2).breaks(INVARIANT);
    TraceBuilder::replicated().hurts(1, Harm::Unreadable, "orders-0").loses_power(1).recovers(1, 2).breaks(INVARIANT);
    let repaired = TraceBuilder::replicated().hurts(1, Harm::Rotted, "orders-0").what(1, What::DiskMended);
    repaired.loses_power(1).recovers(1, 2).breaks(INVARIANT);
}

#[test]
fn a_damaged_log_excuses_no_leader_that_lacks_committed_records() {
    const INVARIANT: &str = "an elected leader has every committed record";
    let hurt = TraceBuilder::replicated().hurts(2, Harm::Lost, "orders-0").loses_power(2).recovers(2, 0);
    hurt.leads(2, 2, 0).breaks(INVARIANT);
}

#[test]
fn nodes_at_the_same_offset_have_the_same_metadata() {
    const INVARIANT: &str = "metadata agrees";
    TraceBuilder::begin().applied(1, 5, 77).applied(2, 5, 78).breaks(INVARIANT);
    TraceBuilder::begin().applied(1, 5, 77).crashes(1).applied(1, 5, 78).breaks(INVARIANT);
    TraceBuilder::begin().applied(1, 5, 77).applied(1, 4, 70).breaks(INVARIANT);
    TraceBuilder::begin().state(1, 2, 1, 3, &[1, 2]).state(2, 2, 1, 3, &[1]).breaks(INVARIANT);
    TraceBuilder::begin().applied(1, 5, 77).applied(2, 3, 60).applied(1, 6, 80).crashes(1).applied(1, 3, 60).keeps();
    TraceBuilder::begin().state(1, 2, 1, 3, &[1, 2]).state(2, 2, 1, 3, &[2, 1]).keeps();
}

#[test]
fn a_snapshot_matches_committed_state_and_survives_a_restart() {
    const INVARIANT: &str = "snapshots stand for what was committed";
    let joins =
        |builder: TraceBuilder| builder.says(1, Event::QuorumJoined { voters: brokers(&[1]), fetch_timeout_ms: 1000 });
    let cut = |builder: TraceBuilder, to| {
        let (partition, from, reason) = (PartitionId::METADATA, Offset(0), LogStartReason::Snapshot);
        builder.says(1, Event::LogStartAdvanced { partition, from, to: Offset(to), reason })
    };
    let installed = |end| Event::SnapshotInstalled { end: Offset(end), epoch: LeaderEpoch(1), content: 9 };
    let committed = || {
        let (partition, epoch, base, end) = (PartitionId::METADATA, LeaderEpoch(1), Offset(0), Offset(5));
        let led =
            TraceBuilder::begin().quorum_leader(1, 1).says(1, Event::Appended { partition, epoch, base, end, crc: 10 });
        let synced = led.says(1, Event::Synced { partition, end });
        synced.says(1, Event::HighWatermarkAdvanced { partition, epoch, to: end })
    };
    committed().snapshot(1, 6, 77, 9).breaks(INVARIANT);
    committed().says(2, installed(6)).breaks(INVARIANT);
    committed()
        .snapshot(1, 5, 77, 9)
        .says(2, Event::SnapshotInstalled { end: Offset(5), epoch: LeaderEpoch(1), content: 8 })
        .breaks(INVARIANT);
    cut(committed(), 1).breaks(INVARIANT);
    cut(committed().snapshot(1, 4, 77, 9), 5).breaks(INVARIANT);
    joins(committed().snapshot(1, 5, 77, 9).loses_power(1)).breaks(INVARIANT);
    joins(committed().snapshot(1, 3, 70, 8).snapshot(1, 5, 77, 9).loses_power(1).loads(1, 3, 70, 8)).breaks(INVARIANT);
    let whole =
        cut(committed().snapshot(1, 3, 70, 8).snapshot(1, 5, 77, 9).says(2, installed(5)).loads(2, 5, 77, 9), 3);
    joins(whole.loses_power(1).loads(1, 5, 77, 9)).keeps();
    joins(committed().snapshot(1, 5, 77, 9).hurts(1, Harm::Wiped, "").crashes(1)).keeps();
    cut(committed().snapshot(1, 5, 77, 9).hurts(1, Harm::Unreadable, "metadata"), 5).keeps();
    cut(committed().hurts(1, Harm::Unreadable, "metadata").snapshot(1, 4, 77, 9), 5).breaks(INVARIANT);
    // What it says is what records made.
    committed().applied(1, 5, 77).snapshot(1, 5, 78, 9).breaks("metadata agrees");
    committed().applied(1, 5, 77).loads(1, 5, 78, 9).breaks("metadata agrees");
}

#[test]
fn offsets_without_trace_events_cause_no_violation() {
    // Broker 2's log is longer after recovery than anything that it told.
    let builder =
        TraceBuilder::replicated().crashes(2).recovers(2, 6).state(2, 1, 2, 2, &[2]).leads(2, 2, 6).commits(2, 2, 6);
    builder.appends(2, 2, 6, 30).commits(2, 2, 8).acks(2, 2, 4, 1).keeps();
}

#[test]
fn a_preferred_leader_gets_its_partition_back_within_two_check_intervals() {
    let verdict = |seconds| {
        let verdicts = trace_builder::ordered::led_by_another_for(seconds).watch.finish(&History::default()).unwrap();
        outcome(&verdicts, "leaders are given back")
    };
    assert_ne!(verdict(3), Outcome::Broken);
    assert_eq!(verdict(5), Outcome::Broken);
}

#[test]
fn commits_may_pause_only_while_too_few_replicas_are_in_sync() {
    let committed_late = |in_sync_min| {
        let waiting = TraceBuilder::replicated().places(1, &[1, 2, 3], in_sync_min).syncs(2, 4);
        waiting.after(std::time::Duration::from_secs(3)).commits(1, 1, 4).violation.map(|violation| violation.promise)
    };
    const INVARIANT: &str = "nothing but a fault holds up commits";
    assert_eq!(committed_late(1), Some(INVARIANT));
    assert_eq!(committed_late(2), Some(INVARIANT));
    assert_ne!(committed_late(3), Some(INVARIANT));
}

#[test]
fn a_partition_epoch_never_falls_within_one_leader_epoch() {
    let at_two = || TraceBuilder::begin().state(1, 2, 1, 3, &[1, 2]);
    at_two().state(1, 1, 1, 3, &[1, 2]).breaks("epochs never fall");
    at_two().state(1, 3, 1, 2, &[1, 2]).breaks("epochs never fall");
    at_two().state(1, 2, 1, 3, &[1, 2]).state(1, 3, 1, 3, &[1]).keeps();
}

#[test]
fn a_batch_may_land_in_a_recreated_topic_but_not_in_another_one() {
    let sent_to = |name| {
        let earlier = PartitionId { topic: model::TopicId(8), index: 0 };
        let mut builder = TraceBuilder::begin();
        builder.watch.name_topic(name, earlier.topic);
        builder.watch.name_topic("orders", P.topic);
        let sent = builder.says(9, Event::BatchSent { partition: P, crc: 9 });
        sent.says(9, Event::BatchSent { partition: earlier, crc: 10 }).leads(1, 1, 0).appends(1, 1, 0, 10)
    };
    sent_to("orders").keeps();
    sent_to("invoices").breaks("nothing comes from nowhere");
}

#[test]
fn a_compaction_that_replaces_no_file_counts_as_done() {
    for (node, expected) in [(1, Outcome::Kept), (3, Outcome::Broken)] {
        let ended = trace_builder::ordered::compacted(4).says(node, Event::CompactionEnded { partition: P });
        let verdicts = ended.watch.finish(&History::default()).unwrap();
        assert_eq!(outcome(&verdicts, "compaction acts in time"), expected, "on broker {node}");
    }
}

#[test]
fn a_log_that_recovers_beyond_its_former_end_has_no_open_transaction() {
    let recovers_from = |start| {
        let (log_start, log_end) = (Offset(start), Offset(start.max(4)));
        let recovered = Event::Recovered { partition: P, log_start, log_end, cut_bytes: 0 };
        TraceBuilder::replicated().writes_in(2, 0, 0).says(2, recovered).writes_in(2, 1, log_end.0)
    };
    recovers_from(0).breaks("a transaction has its own records alone");
    assert_eq!(recovers_from(9).violation, None);
}
