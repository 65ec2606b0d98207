//! Empty and over-long names, and timeouts of zero.

use super::*;
use crate::limits::{GROUP_BYTES_MAX, NAME_BYTES_MAX};

fn commit_for(group: &str) -> OffsetCommit {
    let Ask::Commit(commit) = commit_by("", -1, 7) else { panic!("not a commit") };
    OffsetCommit { group: name(group), ..commit }
}

#[test]
fn the_group_without_a_name_expires_and_is_deleted_like_any_other() {
    let mut world = World::new();
    world.answer(Ask::Commit(commit_for(""))).unwrap();
    assert_eq!(world.answer(Ask::Delete { group: name("") }), Ok(Answer::Done));
    world.answer(Ask::Commit(commit_for(""))).unwrap();
    world.groups = world.next_coordinator();
    assert_eq!(world.groups.list().len(), 1);
    world.pass(Duration::from_secs(7_200));
    assert_eq!(world.answer(Ask::List), Ok(Answer::Listed(Vec::new())));
}

#[test]
fn a_member_id_fits_its_record_however_long_the_client_id_is() {
    let mut world = World::new();
    let ticket = world.ask(Ask::Join(JoinGroup { client_id: name(&"€".repeat(10_922)), ..join_as("", &["range"]) }));
    world.pass(Duration::from_secs(7));
    assert_eq!(joined(world.take_response(ticket)).member.len(), NAME_BYTES_MAX);
}

#[test]
fn a_request_too_large_for_a_record_is_refused_and_leaves_no_state() {
    let mut world = World::new();
    let mut many = commit_for(&"x".repeat(NAME_BYTES_MAX));
    many.partitions = vec![many.partitions[0].clone(); 2_000];
    assert!(matches!(world.answer(Ask::Commit(many)), Err(Refusal::InvalidRequest(_))));
    assert!(world.log.is_empty() && world.groups.groups.is_empty());

    let mut large = join_as("", &["range"]);
    large.protocols[0].metadata = vec![0; GROUP_BYTES_MAX / 2].into();
    world.ask(Ask::Join(large.clone()));
    assert_eq!(world.answer(Ask::Join(large)), Err(Refusal::GroupMaxSizeReached));
}

#[test]
fn a_static_member_without_a_rebalance_timeout_does_not_stop_the_clock() {
    let mut world = World::new();
    let join = |instance: &str| {
        Ask::Join(JoinGroup {
            instance: Some(name(instance)),
            rebalance_timeout: Duration::ZERO,
            ..join_as("", &["range"])
        })
    };
    world.ask(join("stays"));
    world.ask(join("leaves"));
    let members = vec![Identity { member: name(""), instance: Some(name("leaves")) }];
    world.answer(Ask::Leave { group: name("billing"), members }).unwrap();
    assert!(world.now < world.groups.deadline());
    world.pass(2 * SESSION);
    assert!(world.groups.groups["billing"].is_empty());
}
