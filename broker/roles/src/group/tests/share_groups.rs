//! Share groups in the group coordinator.

use super::*;
use crate::group::share::{ChangeKind, ShareHeartbeat, ShareRequest, ShareResponse};

fn world(partitions: usize) -> World {
    World { cluster: cluster(&[(1, "jobs", partitions)]), ..World::new() }
}

/// The member's epoch and its partitions.
fn heartbeat(world: &mut World, member: &str, epoch: i32) -> Result<(i32, Vec<i32>), Refusal> {
    let heartbeat = ShareHeartbeat {
        member: name(member),
        epoch,
        rack: None,
        client_id: name("client"),
        client_host: name("/host"),
        topics: Some([name("jobs")].into()),
    };
    match world.answer(Ask::Share { group: name("workers"), request: ShareRequest::Heartbeat(heartbeat) })? {
        Answer::Share(ShareResponse::Heartbeat { epoch, assignment, .. }) => {
            Ok((epoch, assignment.unwrap_or_default().into_values().flatten().collect()))
        }
        other => panic!("not a heartbeat response: {other:?}"),
    }
}

fn complete_change(world: &mut World) -> StateChange {
    let change = world.share_changes.pop().expect("a pending change");
    world.step(Input::ShareStateChanged { group: name("workers") });
    assert!(world.groups.is_as_told(&world.next_coordinator()));
    change
}

#[test]
fn partitions_are_assigned_once_they_have_state_and_members_share_them() {
    let mut world = world(2);
    let joined = ["a", "b", "c"].map(|member| (member, heartbeat(&mut world, member, 0).unwrap()));
    assert!(joined.iter().all(|(_, (_, partitions))| partitions.is_empty()));
    assert_eq!(complete_change(&mut world).partitions.len(), 2);
    let assigned = joined.map(|(member, (epoch, _))| heartbeat(&mut world, member, epoch).unwrap().1);
    assert_eq!(assigned, [[0], [1], [0]]);
}

#[test]
fn the_next_coordinator_repeats_a_pending_change() {
    let mut world = world(1);
    heartbeat(&mut world, "a", 0).unwrap();
    let (moment, mut out) =
        (Moment { now: world.now, clock: Timestamp(0), chance: 0, cluster: &world.cluster }, vec![]);
    world.next_coordinator().begin_share_groups(moment, &mut out);
    assert!(matches!(&out[..], [Output::ChangeShareState { change, .. }] if *change == world.share_changes[0]));
}

#[test]
fn a_group_is_deleted_after_its_state_and_recreated_with_a_higher_state_epoch() {
    let mut world = world(1);
    heartbeat(&mut world, "a", 0).unwrap();
    complete_change(&mut world);
    let delete = || Ask::Delete { group: name("workers") };
    assert_eq!(world.answer(delete()), Err(Refusal::NonEmptyGroup));
    heartbeat(&mut world, "a", -1).unwrap();
    let ticket = world.ask(delete());
    assert_eq!((world.take_response(ticket), heartbeat(&mut world, "b", 0)), (None, Err(Refusal::ShareStateChanging)));
    let deletion = complete_change(&mut world);
    assert_eq!(world.take_response(ticket), Some(Ok(Answer::Done)));

    world.groups = world.next_coordinator();
    heartbeat(&mut world, "b", 0).unwrap();
    assert!(deletion.state_epoch < complete_change(&mut world).state_epoch);
}

#[test]
fn stale_epochs_and_expired_members_are_refused() {
    let mut world = world(1);
    let (epoch, _) = heartbeat(&mut world, "a", 0).unwrap();
    let logged = world.log.len();
    assert_eq!(heartbeat(&mut world, "a", epoch + 1), Err(Refusal::FencedMemberEpoch));
    assert_eq!(heartbeat(&mut world, "b", epoch), Err(Refusal::UnknownMemberId));
    assert_eq!(world.log.len(), logged);
    world.pass(Duration::from_secs(44));
    assert!(heartbeat(&mut world, "a", epoch).is_ok());
    world.pass(Duration::from_secs(45));
    assert_eq!(heartbeat(&mut world, "a", epoch), Err(Refusal::UnknownMemberId));
}

#[test]
fn the_state_of_a_deleted_topic_is_deleted() {
    let mut world = world(1);
    let (epoch, _) = heartbeat(&mut world, "a", 0).unwrap();
    let created = complete_change(&mut world);
    world.cluster = cluster(&[(2, "others", 1)]);
    assert!(heartbeat(&mut world, "a", epoch).unwrap().1.is_empty());
    let deleted = complete_change(&mut world);
    assert_eq!((deleted.kind, deleted.partitions), (ChangeKind::Delete, created.partitions));
}
