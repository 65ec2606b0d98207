//! Replicas that have left the in-sync set and may still be elected.

use model::{DirectoryId, MetadataVersion, PartitionId, Planted};

use super::cluster::{Cluster, id, ids};
use crate::controller::*;

fn set_level(cluster: &mut Cluster, level: MetadataVersion, change: LevelChange) {
    let update = UpdateLevel { level, change, controllers: Vec::new(), validate_only: false };
    cluster.ask(Command::UpdateLevel(update)).unwrap();
}

/// Brokers 1 and 2 have restarted, and broker 3 leads alone.
fn after_two_restarts(mut cluster: Cluster) -> (Cluster, PartitionId) {
    set_level(&mut cluster, MetadataVersion::NEWEST, LevelChange::Raise);
    let orders = cluster.orders(&[1, 2, 3]);
    for broker in [1, 2] {
        cluster.fence(broker);
        cluster.start(broker);
    }
    assert_eq!(cluster.partition(orders).in_sync, ids(&[3]));
    (cluster, orders)
}

#[test]
fn a_replica_that_no_leader_has_released_is_elected() {
    let (mut cluster, orders) = after_two_restarts(Cluster::of(3));
    cluster.fence(3);
    assert_eq!(cluster.partition(orders).leader, Some(id(1)));
    assert_eq!(cluster.controller.image().eligible_replicas(orders), ids(&[3]));
}

#[test]
fn a_released_replica_is_not_elected() {
    let (mut cluster, orders) = after_two_restarts(Cluster::of(3));
    cluster.alter(3, cluster.change(orders, &[3])).unwrap();
    cluster.fence(3);
    assert_eq!(cluster.partition(orders).leader, None);
}

#[test]
fn a_replica_that_may_have_lost_unsynced_records_is_not_elected() {
    let (mut cluster, orders) = after_two_restarts(Cluster::forgetful(3));
    cluster.fence(3);
    assert_eq!(cluster.partition(orders).leader, None);
}

#[test]
fn a_replica_that_reports_damage_or_a_new_disk_is_not_eligible() {
    let (mut cluster, orders) = after_two_restarts(Cluster::of(3));
    cluster.alter(1, cluster.change(orders, &[3])).unwrap();
    assert_eq!(cluster.controller.image().eligible_replicas(orders), ids(&[2]));
    cluster.assign(2, orders, DirectoryId(700)).unwrap();
    assert_eq!(cluster.controller.image().eligible_replicas(orders), []);
}

#[test]
fn a_replica_stays_eligible_when_it_moves_to_another_log_directory() {
    let (from, to) = (DirectoryId(101), DirectoryId(102));
    let mut cluster = Cluster::of(3);
    cluster.directories.insert(1, vec![from, to]);
    cluster.start(1);
    set_level(&mut cluster, MetadataVersion::NEWEST, LevelChange::Raise);
    let orders = cluster.orders(&[1, 2]);
    cluster.assign(1, orders, from).unwrap();
    cluster.fence(1);
    cluster.start(1);
    cluster.assign(1, orders, to).unwrap();
    assert_eq!(cluster.controller.image().eligible_replicas(orders), ids(&[1]));
    cluster.assign(1, orders, ROLLED_BACK).unwrap();
    assert_eq!(cluster.controller.image().eligible_replicas(orders), []);
}

#[test]
fn the_last_in_sync_replica_may_leave_only_for_an_eligible_one_that_is_online() {
    let (mut cluster, orders) = after_two_restarts(Cluster::of(3));
    [1, 2].into_iter().for_each(|broker| cluster.fence(broker));
    assert_eq!(cluster.alter(3, cluster.change(orders, &[])), Err(Refusal::IneligibleReplica(id(3))));
    cluster.start(2);
    cluster.alter(3, cluster.change(orders, &[])).unwrap();
    let partition = cluster.partition(orders);
    assert_eq!((partition.leader, partition.in_sync.clone()), (Some(id(2)), ids(&[2])));
    assert_eq!(cluster.controller.image().eligible_replicas(orders), ids(&[1]));
}

#[test]
fn eligible_replicas_survive_a_snapshot_and_not_a_downgrade() {
    let (mut cluster, orders) = after_two_restarts(Cluster::of(3));
    let reloaded = |image: &Image| Image::from_records(&image.records(Planted::NONE), image.end);
    assert_eq!(reloaded(cluster.controller.image()).eligible_replicas(orders), ids(&[2, 1]));
    set_level(&mut cluster, MetadataVersion::SECURITY, LevelChange::LowerWithoutLoss);
    let image = cluster.controller.image();
    assert_eq!(image.eligible_replicas(orders), []);
    assert_eq!(&reloaded(image), image);
}
