//! Staged offsets meet later commits, deletions and rebalances.

use super::*;

/// The offset after these requests, which the next coordinator must have too.
fn after(requests: impl IntoIterator<Item = Ask>) -> Option<i64> {
    let mut world = World::new();
    requests.into_iter().for_each(|ask| drop(world.answer(ask).unwrap()));
    assert!(world.groups.is_as_told(&world.next_coordinator()));
    offset_in(&world.groups)
}

#[test]
fn the_offset_that_was_written_last_wins() {
    assert_eq!(after([stage(1, 5), commit_by("", -1, 9), end(1, true)]), Some(9));
    assert_eq!(after([commit_by("", -1, 9), stage(1, 5), end(1, true)]), Some(5));
    assert_eq!(after([stage(1, 5), commit_by("", -1, 9), stage(1, 6), end(1, true)]), Some(6));
    assert_eq!(after([stage(1, 5), stage(2, 7), end(2, true), end(1, true)]), Some(7));
    assert_eq!(after([stage(1, 5), stage(2, 7), end(1, true), end(2, true)]), Some(7));
    assert_eq!(after([stage(1, 5), stage(2, 7), end(2, false), end(1, true)]), Some(5));
}

#[test]
fn a_deleted_offset_does_not_come_back_with_the_marker() {
    let of_partition = Ask::DeleteOffsets { group: name("billing"), partitions: vec![(name("orders"), 0)] };
    assert_eq!(after([stage(1, 5), of_partition, end(1, true)]), None);
    assert_eq!(after([stage(1, 5), Ask::Delete { group: name("billing") }, end(1, true)]), None);

    let mut world = World::new();
    world.answer(stage(1, 5)).unwrap();
    world.step(Input::TopicsDeleted { topics: vec![name("orders")] });
    world.answer(end(1, true)).unwrap();
    assert_eq!((offset_in(&world.groups), offset_in(&world.next_coordinator())), (None, None));
}

#[test]
fn an_offset_does_not_expire_while_a_transaction_has_one_for_its_partition() {
    let mut world = World::new();
    world.answer(commit_by("", -1, 3)).unwrap();
    world.answer(stage(1, 5)).unwrap();
    world.pass(2 * settings().offsets_retention);
    world.answer(end(1, true)).unwrap();
    assert_eq!((offset_in(&world.groups), offset_in(&world.next_coordinator())), (Some(5), Some(5)));
}

#[test]
fn a_member_that_has_joined_may_stage_offsets_before_it_has_its_assignment() {
    let mut world = World::new();
    let ticket = world.ask(Ask::Join(JoinGroup { takes_identity_first: false, ..join_as("", &["range"]) }));
    world.pass(settings().initial_rebalance_delay);
    let Some(Ok(Answer::Joined(joined))) = world.take_response(ticket) else { panic!("it has not joined") };
    let Ask::Stage { commit, producer, epoch } = stage(1, 6) else { panic!("another request") };
    let commit = OffsetCommit { member: joined.member, generation: joined.generation, ..commit };
    assert_eq!(world.answer(Ask::Commit(commit.clone())), Err(Refusal::RebalanceInProgress));
    assert_eq!(world.answer(Ask::Stage { commit, producer, epoch }), Ok(Answer::Committed(vec![Ok(())])));
}
