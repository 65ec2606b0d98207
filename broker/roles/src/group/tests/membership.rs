//! Membership as clients of Apache Kafka 4.2 see it, where the protocol leaves room for other behaviour.

use super::*;
use crate::controller::{BrokerConfig, Record as MetadataRecord};

fn world() -> World {
    World { cluster: cluster(&[(1, "orders", 2), (2, "payments", 1)]), ..World::new() }
}

fn joins(member: &str) -> ConsumerHeartbeat {
    consumer(member, 0, Some(Partitions::new()))
}

fn send(world: &mut World, heartbeat: ConsumerHeartbeat) -> Guided {
    guided(world.answer(Ask::Guide(heartbeat)))
}

fn with_instance(heartbeat: ConsumerHeartbeat) -> ConsumerHeartbeat {
    ConsumerHeartbeat { instance: Some(name("desk")), ..heartbeat }
}

fn leave(members: &[&Name]) -> Ask {
    let members = members.iter().map(|&member| Identity { member: member.clone(), instance: None });
    Ask::Leave { group: name("billing"), members: members.collect() }
}

fn described(groups: &Groups) -> Described {
    let Ok(Answer::Described(described)) = groups.describe(&name("billing")) else { panic!("no classic group") };
    described
}

fn group_epoch(world: &World) -> i32 {
    let Ok(Answer::DescribedConsumers(group)) = world.groups.describe_consumers(&name("billing")) else { panic!() };
    group.epoch
}

#[test]
fn leaving_an_unknown_group_fails_for_each_member() {
    let left = world().answer(leave(&[&name("a"), &name("b")]));
    assert_eq!(left, Ok(Answer::Left(vec![Err(Refusal::UnknownMemberId); 2])));
}

#[test]
fn members_that_leave_together_start_no_generation() {
    let mut world = world();
    let (leader, follower) = settled(&mut world);
    let rejoin = world.ask(Ask::Join(join_as(&leader.member, &["range"])));
    world.answer(leave(&[&follower.member, &leader.member])).unwrap();
    assert_eq!(world.take_response(rejoin), Some(Err(Refusal::UnknownMemberId)));
    assert_eq!(described(&world.groups).state, State::Empty);
}

#[test]
fn the_first_new_member_leads_after_the_leader_has_missed_a_rebalance() {
    let mut world = world();
    let with_instance = |instance| Ask::Join(JoinGroup { instance: Some(name(instance)), ..join_as("", &["range"]) });
    let dynamic = || Ask::Join(join_as("", &["range"]));
    let tickets = [dynamic(), with_instance("desk"), dynamic()].map(|join| world.ask(join));
    world.pass(Duration::from_secs(7));
    let [leader, fixed, third] = tickets.map(|ticket| joined(world.take_response(ticket)));
    world.answer(leave(&[&third.member])).unwrap();
    for _ in 0..7 {
        [&leader, &fixed].into_iter().for_each(|member| _ = world.answer(beat(member)));
        world.pass(REBALANCE / 6);
    }
    // A member id that is given out keeps the rebalance open while the group is empty.
    world.ask(Ask::Join(JoinGroup { takes_identity_first: true, ..join_as("", &["range"]) }));
    world.answer(leave(&[&fixed.member])).unwrap();
    let [first, _] = ["window", "aisle"].map(|instance| world.ask(with_instance(instance)));
    world.pass(2 * SESSION);
    let first = joined(world.take_response(first));
    assert_eq!(first.leader, first.member);
}

#[test]
fn a_rebalancing_group_is_described_without_protocol_and_metadata() {
    let mut world = world();
    let (leader, follower) = settled(&mut world);
    assert_eq!(&*described(&world.groups).protocol, "range");
    world.answer(leave(&[&follower.member])).unwrap();
    let Described { protocol, members, .. } = described(&world.groups);
    assert_eq!((&*protocol, &members[0].member), ("", &leader.member));
    assert!(members[0].metadata.is_empty() && members[0].assignment == leader.member.as_bytes());
}

#[test]
fn a_deletion_is_acknowledged_only_after_its_tombstones_are_committed() {
    let mut world = world();
    world.answer(commit_by("", -1, 7)).unwrap();
    let (mut out, ask) = (Vec::new(), Box::new(Ask::Delete { group: name("billing") }));
    let moment = Moment { now: world.now, clock: Timestamp(0), chance: 0, cluster: &world.cluster };
    world.groups.step(moment, Input::Asked { ticket: Ticket(0), ask }, &mut out);
    assert_eq!(
        out.last(),
        Some(&Output::Reply { ticket: Ticket(0), answer: Ok(Answer::Done), of: Some(name("billing")) })
    );
}

#[test]
fn the_group_epoch_rises_once_for_each_change_of_the_subscriptions() {
    let mut world = world();
    assert_eq!(send(&mut world, joins("a")).epoch, 2);
    assert_eq!(send(&mut world, ConsumerHeartbeat { topics: Some([].into()), ..joins("idle") }).epoch, 2);
    assert_eq!(send(&mut world, ConsumerHeartbeat { topics: Some([name("payments")].into()), ..joins("b") }).epoch, 3);
    world.answer(leave(&[&name("b"), &name("idle")])).unwrap();
    let next = send(&mut world, consumer("a", 2, None));
    assert_eq!((next.epoch, next.assigned, group_epoch(&world)), (4, None, 4));
}

#[test]
fn an_instance_id_is_checked_in_every_heartbeat() {
    let mut world = world();
    send(&mut world, joins("a"));
    for epoch in [1, -1, -2] {
        let unknown = world.answer(Ask::Guide(with_instance(consumer("a", epoch, None))));
        assert_eq!(unknown, Err(Refusal::UnknownMemberId));
    }
    send(&mut world, with_instance(joins("b")));
    assert_eq!(world.answer(Ask::Guide(with_instance(consumer("a", 1, None)))), Err(Refusal::FencedInstanceId));
}

#[test]
fn a_static_member_that_leaves_releases_what_it_was_revoking() {
    let mut world = world();
    let all = send(&mut world, with_instance(joins("a"))).assigned;
    send(&mut world, joins("b"));
    send(&mut world, consumer("a", 2, all));
    send(&mut world, with_instance(consumer("a", -2, None)));
    assert_eq!(partitions(&send(&mut world, consumer("b", 3, None)).assigned.unwrap()).len(), 1);
    world.pass(REBALANCE + Duration::from_secs(1));
    assert_eq!(group_epoch(&world), 3, "it keeps its place for its session timeout");
}

#[test]
fn a_static_member_can_restart_with_the_consumer_protocol() {
    let mut world = world();
    let ticket = world.ask(Ask::Join(JoinGroup { instance: Some(name("desk")), ..join_as("", &["range"]) }));
    world.pass(Duration::from_secs(4));
    let old = joined(world.take_response(ticket));
    let assignments = vec![(old.member.clone(), "orders 0 1".into())];
    world.answer(Ask::Sync(SyncGroup { assignments, ..sync_as(&old) })).unwrap();
    let new = send(&mut world, with_instance(joins("a")));
    assert_eq!((new.epoch, partitions(&new.assigned.unwrap()).len()), (old.generation, 2));
}

#[test]
fn a_downgrade_keeps_the_generation_and_its_rebalance_survives_the_coordinator() {
    let mut world = world();
    send(&mut world, joins("a"));
    let classic = joined(Some(world.answer(Ask::Join(join_as("", &["range"])))));
    assert_eq!(world.answer(Ask::Join(join_as("", &["sticky"]))), Err(Refusal::InconsistentGroupProtocol));
    send(&mut world, consumer("a", -1, None));
    assert_eq!(world.answer(beat(&classic)), Err(Refusal::RebalanceInProgress));
    world.groups = world.next_coordinator();
    assert_eq!(world.answer(beat(&classic)), Err(Refusal::RebalanceInProgress));
    let next = joined(Some(world.answer(Ask::Join(join_as(&classic.member, &["range"])))));
    assert_eq!((next.generation, next.leader), (classic.generation + 1, classic.member));
}

#[test]
fn a_refused_member_does_not_upgrade_the_group() {
    let mut world = world();
    let ticket = world.ask(Ask::Join(join_as("", &["range"])));
    world.pass(Duration::from_secs(4));
    let member = joined(world.take_response(ticket));
    let refused = world.answer(Ask::Guide(ConsumerHeartbeat { pattern: Some(name("a)(b")), ..joins("a") }));
    assert!(matches!(refused, Err(Refusal::InvalidRegularExpression(_))));
    assert_eq!(world.answer(beat(&member)), Ok(Answer::Done));
}

#[test]
fn a_groups_own_session_timeout_applies_also_at_the_next_coordinator() {
    let mut world = world();
    let (broker, value) = (Some(model::BrokerId(-2)), Some("50000".into()));
    let setting = BrokerConfig { broker, name: "billing/consumer.session.timeout.ms".into(), value };
    Arc::make_mut(&mut world.cluster).apply(&MetadataRecord::BrokerConfig(setting));
    send(&mut world, joins("a"));
    world.pass(Duration::from_secs(49));
    world.groups = world.next_coordinator();
    world.pass(Duration::from_secs(49));
    assert_eq!(group_epoch(&world), 2);
    world.pass(Duration::from_secs(1));
    assert_eq!(group_epoch(&world), 3);
}

#[test]
fn the_assignment_is_repeated_only_for_a_member_that_may_have_missed_it() {
    let mut world = world();
    let all = send(&mut world, joins("a")).assigned;
    let partial = |owned| ConsumerHeartbeat { rebalance_timeout: None, ..consumer("a", 2, owned) };
    assert_eq!(send(&mut world, partial(all.clone())).assigned, None);
    assert_eq!(send(&mut world, partial(Some(Partitions::new()))).assigned, all);
    assert_eq!(send(&mut world, consumer("a", 2, all.clone())).assigned, all);
}

#[test]
fn ranges_follow_instance_ids_before_member_ids() {
    let mut world = world();
    let with_range = |member| ConsumerHeartbeat { assignor: Some(name("range")), ..joins(member) };
    send(&mut world, with_range("a"));
    send(&mut world, with_instance(with_range("z")));
    let kept = send(&mut world, consumer("a", 2, None)).assigned.unwrap();
    assert_eq!(kept.into_values().flatten().collect::<Vec<_>>(), [1]);
}

#[test]
fn an_older_epoch_commits_only_for_partitions_that_the_member_has_owned_since() {
    let mut world = world();
    let all = send(&mut world, joins("a")).assigned;
    send(&mut world, joins("b"));
    let half = send(&mut world, consumer("a", 2, all.clone())).assigned.unwrap();
    let kept = *half[&TopicId(1)].first().unwrap();
    assert_eq!(send(&mut world, consumer("a", 2, Some(half.clone()))).epoch, 3);
    let commit = |world: &mut World, epoch, partition| {
        let Ask::Commit(mut commit) = commit_by("a", epoch, 1) else { panic!("not a commit") };
        commit.partitions = vec![CommittedPartition { partition, ..commit.partitions[0].clone() }];
        world.answer(Ask::Commit(commit)).err()
    };
    let stale = Some(Refusal::StaleMemberEpoch);
    assert_eq!([commit(&mut world, 2, kept), commit(&mut world, 2, 1 - kept)], [None, stale.clone()]);
    assert_eq!([commit(&mut world, 1, kept), commit(&mut world, 4, kept)], [stale.clone(), stale.clone()]);

    send(&mut world, consumer("b", -1, None));
    assert_eq!(send(&mut world, consumer("a", 3, Some(half))).assigned, all);
    assert_eq!([commit(&mut world, 2, kept), commit(&mut world, 2, 1 - kept)], [None, stale]);
}
