//! What a broker loses with one of its log directories, and what it keeps.

use model::{DirectoryId, LeaderEpoch, PartitionId};

use super::cluster::{Cluster, id, ids};
use crate::controller::*;

const ONE: DirectoryId = DirectoryId(101);
const OTHER: DirectoryId = DirectoryId(102);
const NEW: DirectoryId = DirectoryId(103);

/// Three brokers of two directories each; `orders` has replicas on these, the first one leading, each in `ONE`.
fn cluster(replicas: &[i32]) -> (Cluster, PartitionId) {
    let mut cluster = Cluster::of(3);
    for broker in 1..=3 {
        cluster.directories.insert(broker, vec![ONE, OTHER]);
        cluster.start(broker);
    }
    let orders = cluster.orders(replicas);
    for &broker in replicas {
        cluster.assign(broker, orders, ONE).unwrap();
    }
    (cluster, orders)
}

#[test]
fn a_directory_that_fails_loses_its_leaders_and_leaves_the_in_sync_sets() {
    let (mut cluster, orders) = cluster(&[1, 2, 3]);
    let before = cluster.partition(orders).clone();
    cluster.lose(1, OTHER);
    assert_eq!(*cluster.partition(orders), before, "it lies in the one that is left");
    cluster.lose(1, ONE);
    let after = cluster.partition(orders);
    assert_eq!((after.leader, after.in_sync.clone()), (Some(id(2)), ids(&[2, 3])));
    assert_eq!(after.leader_epoch, LeaderEpoch(before.leader_epoch.0 + 1));
    assert!(cluster.controller.image().is_active(id(1)), "the broker goes on");
    assert_eq!(cluster.alter(2, cluster.change(orders, &[1, 2, 3])), Err(Refusal::IneligibleReplica(id(1))));
}

#[test]
fn a_replica_later_assigned_to_a_failed_directory_goes_offline() {
    let mut cluster = Cluster::of(2);
    cluster.directories.insert(1, vec![ONE, OTHER]);
    cluster.start(1);
    let orders = cluster.orders(&[1, 2]);
    cluster.lose(1, OTHER);
    assert_eq!(cluster.partition(orders).leader, Some(id(1)), "nobody said that it lies there");
    cluster.assign(1, orders, OTHER).unwrap();
    assert_eq!((cluster.partition(orders).leader, cluster.partition(orders).in_sync.clone()), (Some(id(2)), ids(&[2])));
}

#[test]
fn a_broker_leads_no_partition_of_a_missing_directory_until_it_returns() {
    let (mut cluster, orders) = cluster(&[1]);
    cluster.directories.insert(1, vec![OTHER]);
    cluster.start(1);
    assert_eq!((cluster.partition(orders).leader, cluster.partition(orders).in_sync.clone()), (None, ids(&[1])));
    cluster.directories.insert(1, vec![ONE, OTHER]);
    cluster.start(1);
    assert_eq!(cluster.partition(orders).leader, Some(id(1)), "the disk is back");
}

#[test]
fn a_disk_that_was_replaced_begins_out_of_sync() {
    let (mut cluster, orders) = cluster(&[1, 2]);
    cluster.fence(2);
    assert_eq!(cluster.partition(orders).in_sync, ids(&[1]));
    cluster.beat(2);
    cluster.alter(1, cluster.change(orders, &[1, 2])).unwrap();
    // Both go; the one comes back with an empty disk, and what was committed is on the other.
    cluster.fence(2);
    cluster.directories.insert(1, vec![NEW, OTHER]);
    cluster.start(1);
    assert_eq!(cluster.assign(1, orders, NEW), Err(Refusal::IneligibleReplica(id(1))), "it is the last in sync");
    assert_eq!(cluster.partition(orders).leader, None);

    let election = ElectLeaders { election: Election::Unclean, partitions: Some(vec![("orders".into(), 0)]) };
    cluster.ask(Command::ElectLeaders(ElectLeaders { election: Election::Preferred, ..election.clone() })).unwrap();
    assert_eq!(cluster.partition(orders).leader, None, "a clean election finds nobody");
    cluster.ask(Command::ElectLeaders(election)).unwrap();
    assert_eq!(cluster.partition(orders).leader, Some(id(1)), "an operator took the loss");
    cluster.assign(1, orders, NEW).unwrap();
    assert_eq!(cluster.partition(orders).directories[&id(1)], NEW);
}

#[test]
fn a_replica_on_a_new_disk_is_removed_from_the_in_sync_set() {
    let (mut cluster, orders) = cluster(&[1, 2]);
    // The last of both sessions ends at once: the set stays as it is.
    cluster.pass(std::time::Duration::from_secs(60));
    cluster.ask(Command::ExpireSessions).unwrap();
    assert_eq!((cluster.partition(orders).leader, cluster.partition(orders).in_sync.clone()), (None, ids(&[1, 2])));
    cluster.directories.insert(1, vec![NEW, OTHER]);
    cluster.start(1);
    assert_eq!(cluster.partition(orders).leader, None);
    cluster.assign(1, orders, NEW).unwrap();
    assert_eq!((cluster.partition(orders).leader, cluster.partition(orders).in_sync.clone()), (None, ids(&[2])));
    cluster.start(2);
    assert_eq!(cluster.partition(orders).leader, Some(id(2)));
}

#[test]
fn a_replica_is_assigned_a_directory_when_it_is_created() {
    let mut cluster = Cluster::of(3);
    for broker in 1..=3 {
        cluster.directories.insert(broker, vec![DirectoryId(200 + broker as u128)]);
        cluster.start(broker);
    }
    let orders = cluster.orders(&[1, 2]);
    let place = |broker: i32| (id(broker), DirectoryId(200 + broker as u128));
    assert_eq!(cluster.partition(orders).directories, [place(1), place(2)].into());
    let asked = Reassignment { topic: "orders".into(), index: 0, replicas: Some(ids(&[1, 3])) };
    cluster.ask(Command::Reassign(Reassign { partitions: vec![asked], allows_other_factor: false })).unwrap();
    assert_eq!(cluster.partition(orders).directories, [place(1), place(2), place(3)].into());
    // Before anybody says a word more, the first comes back with an empty disk.
    cluster.directories.insert(1, vec![NEW]);
    cluster.start(1);
    assert_eq!((cluster.partition(orders).leader, cluster.partition(orders).in_sync.clone()), (Some(id(2)), ids(&[2])));
}

#[test]
fn a_new_replica_goes_to_the_directory_with_the_fewest_replicas() {
    let mut cluster = Cluster::of(1);
    cluster.directories.insert(1, vec![ONE, OTHER, NEW]);
    cluster.start(1);
    let topic = |name: &str, partitions| NewTopic {
        name: name.into(),
        partitions,
        replication_factor: 1,
        ..NewTopic::default()
    };
    cluster.create(topic("four", 4)).unwrap();
    cluster.create(topic("five", 5)).unwrap();
    let held =
        |place| cluster.controller.image().partitions().filter(|(_, one)| one.directories[&id(1)] == place).count();
    assert_eq!([ONE, OTHER, NEW].map(held), [3, 3, 3]);
}

#[test]
fn a_broker_can_assign_only_its_own_replicas() {
    let (mut cluster, orders) = cluster(&[1, 2]);
    assert_eq!(cluster.assign(3, orders, ONE), Err(Refusal::NotReplica(id(3))));
    let nothing = PartitionId { index: 7, ..orders };
    assert_eq!(cluster.assign(1, nothing, ONE), Err(Refusal::UnknownTopicOrPartition));
    let records = cluster.records.len();
    cluster.assign(1, orders, ONE).unwrap();
    assert_eq!(cluster.records.len(), records, "what is known is not written again");
}
