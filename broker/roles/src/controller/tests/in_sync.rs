//! Who may change an in-sync set, and to what.

use model::{BrokerEpoch, LeaderEpoch, PartitionEpoch, PartitionId, TopicId};

use super::cluster::{Cluster, id, ids};
use crate::controller::*;

/// Three brokers; `orders` is led by broker 1 in partition epoch 1, and broker 3 has just come back.
fn cluster() -> (Cluster, PartitionId) {
    let mut cluster = Cluster::of(3);
    let orders = cluster.orders(&[1, 2, 3]);
    cluster.fence(3);
    cluster.beat(3);
    assert_eq!(cluster.partition(orders).in_sync, ids(&[1, 2]));
    (cluster, orders)
}

#[test]
fn a_leader_can_add_a_follower_back_to_the_in_sync_set() {
    let (mut cluster, orders) = cluster();
    let state = cluster.alter(1, cluster.change(orders, &[1, 2, 3])).unwrap();
    assert_eq!((state.in_sync, state.partition_epoch), (ids(&[1, 2, 3]), PartitionEpoch(2)));
    assert_eq!(cluster.partition(orders).leader_epoch, LeaderEpoch(0), "the leader is the same");
}

#[test]
fn proposing_the_same_set_invalidates_proposals_in_flight() {
    let (mut cluster, orders) = cluster();
    let late = cluster.change(orders, &[1, 2, 3]);
    let state = cluster.alter(1, cluster.change(orders, &[1, 2])).unwrap();
    assert_eq!(state.partition_epoch, PartitionEpoch(2));
    assert_eq!(cluster.alter(1, late), Err(Refusal::InvalidUpdateVersion));
}

#[test]
fn a_change_based_on_stale_state_is_refused() {
    let (mut cluster, orders) = cluster();
    let stale = InSyncChange { partition_epoch: PartitionEpoch(0), ..cluster.change(orders, &[1]) };
    assert_eq!(cluster.alter(1, stale), Err(Refusal::InvalidUpdateVersion));
}

#[test]
fn a_deposed_leader_is_fenced() {
    let (mut cluster, orders) = cluster();
    let stale = cluster.change(orders, &[1]);
    cluster.fence(1);
    cluster.beat(1);
    assert_eq!(cluster.alter(1, stale), Err(Refusal::FencedLeaderEpoch));
    let usurped = cluster.change(orders, &[1, 2]);
    assert!(matches!(cluster.alter(1, usurped), Err(Refusal::InvalidRequest(_))), "broker 2 leads");
}

#[test]
fn a_controller_reports_that_it_is_behind_the_leader() {
    let (mut cluster, orders) = cluster();
    let ahead = InSyncChange { leader_epoch: LeaderEpoch(9), ..cluster.change(orders, &[1]) };
    assert_eq!(cluster.alter(1, ahead), Err(Refusal::NotController));
}

#[test]
fn a_fenced_or_stopping_broker_cannot_join_the_set() {
    let (mut cluster, orders) = cluster();
    cluster.fence(3);
    assert_eq!(cluster.alter(1, cluster.change(orders, &[1, 2, 3])), Err(Refusal::IneligibleReplica(id(3))));
    cluster.beat(3);
    let heartbeat = Heartbeat { wants_shut_down: true, ..cluster.heartbeat_of(3) };
    cluster.heartbeat(heartbeat).unwrap();
    assert_eq!(cluster.alter(1, cluster.change(orders, &[1, 2, 3])), Err(Refusal::IneligibleReplica(id(3))));
}

#[test]
fn a_follower_that_restarted_since_its_fetch_cannot_join_the_set() {
    let (mut cluster, orders) = cluster();
    let seen = cluster.change(orders, &[1, 2, 3]);
    cluster.start(3);
    assert_eq!(cluster.alter(1, seen), Err(Refusal::IneligibleReplica(id(3))));
}

#[test]
fn an_in_sync_set_that_is_empty_or_has_duplicates_or_non_replicas_is_invalid() {
    let (mut cluster, orders) = cluster();
    for members in [&[1, 1][..], &[]] {
        let change = cluster.change(orders, members);
        assert!(matches!(cluster.alter(1, change), Err(Refusal::InvalidRequest(_))), "{members:?}");
    }
    let mut with_non_replica = cluster.change(orders, &[1]);
    with_non_replica.in_sync.push((id(8), None));
    assert!(matches!(cluster.alter(1, with_non_replica), Err(Refusal::InvalidRequest(_))));
}

#[test]
fn a_leader_that_leaves_the_set_has_a_successor_in_it() {
    let (mut cluster, orders) = cluster();
    let state = cluster.alter(1, cluster.change(orders, &[2])).unwrap();
    assert_eq!((state.leader, state.leader_epoch, state.in_sync), (Some(id(2)), LeaderEpoch(1), ids(&[2])));
}

#[test]
fn a_fetch_from_before_a_replica_left_does_not_add_it_back() {
    let (mut cluster, orders) = cluster();
    let seen_before = cluster.change(orders, &[1, 2]);
    let state = cluster.alter(2, cluster.change(orders, &[1])).unwrap();
    assert_eq!((state.leader, state.leader_epoch, state.in_sync), (Some(id(1)), LeaderEpoch(1), ids(&[1])));
    assert_eq!(cluster.alter(1, seen_before), Err(Refusal::FencedLeaderEpoch));
    // A replica that is already out of the set confirms that in the same way.
    let state = cluster.alter(2, cluster.change(orders, &[1])).unwrap();
    assert_eq!((state.leader_epoch, state.in_sync), (LeaderEpoch(2), ids(&[1])));
}

#[test]
fn a_replica_can_remove_only_itself_and_not_if_it_is_the_last() {
    let (mut cluster, orders) = cluster();
    assert!(matches!(cluster.alter(1, cluster.change(orders, &[2, 3])), Err(Refusal::InvalidRequest(_))));
    assert!(matches!(cluster.alter(3, cluster.change(orders, &[1])), Err(Refusal::InvalidRequest(_))));
    let stale = cluster.change(orders, &[1]);
    cluster.alter(1, cluster.change(orders, &[1, 2, 3])).unwrap();
    assert_eq!(cluster.alter(2, stale), Err(Refusal::InvalidUpdateVersion));
    let mut alone = Cluster::of(2);
    let orders = alone.orders(&[1]);
    assert_eq!(alone.alter(2, alone.change(orders, &[1])), Err(Refusal::NotReplica(id(2))));
    assert!(matches!(alone.alter(1, alone.change(orders, &[])), Err(Refusal::InvalidRequest(_))));
}

#[test]
fn unknown_topics_partitions_and_processes_are_refused() {
    let (mut cluster, orders) = cluster();
    let mut unknown = cluster.change(orders, &[1]);
    unknown.partition.index = 5;
    assert_eq!(cluster.alter(1, unknown.clone()), Err(Refusal::UnknownTopicOrPartition));
    unknown.partition.topic = TopicId(5);
    assert_eq!(cluster.alter(1, unknown.clone()), Err(Refusal::UnknownTopicId));
    let request = AlterPartition { broker: id(1), broker_epoch: BrokerEpoch(999), partitions: vec![unknown] };
    assert!(matches!(cluster.ask(Command::AlterPartition(request)), Err(Refusal::StaleBrokerEpoch { .. })));
}
