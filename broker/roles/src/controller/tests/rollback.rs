//! A log directory that is older than its broker's previous run.

use std::time::Duration;

use model::{BrokerEpoch, Bug, DirectoryId, LeaderEpoch, PartitionId, Planted};

use super::cluster::{Cluster, id, ids};
use crate::controller::*;

fn disk(broker: i32) -> DirectoryId {
    DirectoryId(100 + broker as u128)
}

fn report(cluster: &mut Cluster, broker: i32, epoch: BrokerEpoch, wants_fence: bool) {
    let directory_epochs = cluster.directories[&broker].iter().map(|&directory| (directory, epoch)).collect();
    cluster.heartbeat(Heartbeat { directory_epochs, wants_fence, ..cluster.heartbeat_of(broker) }).unwrap();
}

/// Starts a broker whose directories have the epoch `found`, and returns the epoch that they have afterwards.
fn start(cluster: &mut Cluster, broker: i32, found: BrokerEpoch) -> BrokerEpoch {
    let epoch = cluster.register(broker, cluster.registrant(broker).incarnation);
    report(cluster, broker, found, true);
    report(cluster, broker, epoch, false);
    epoch
}

/// Three brokers that have each been started twice, and the epochs of those starts.
fn cluster(planted: Planted, replicas: &[i32]) -> (Cluster, PartitionId, [[BrokerEpoch; 2]; 3]) {
    let mut cluster = Cluster::planted(0, planted);
    let epochs = [1, 2, 3].map(|broker| {
        cluster.directories.insert(broker, vec![disk(broker)]);
        let first = start(&mut cluster, broker, BrokerEpoch(-1));
        [first, start(&mut cluster, broker, first)]
    });
    let orders = cluster.orders(replicas);
    (cluster, orders, epochs)
}

fn lose_power(cluster: &mut Cluster) {
    cluster.pass(Duration::from_secs(60));
    cluster.ask(Command::ExpireSessions).unwrap();
}

fn elect_unclean(cluster: &mut Cluster) {
    cluster.ask(Command::ElectLeaders(ElectLeaders { election: Election::Unclean, partitions: None })).unwrap();
}

#[test]
fn a_rolled_back_replica_waits_for_the_others_and_rejoins() {
    let (mut cluster, orders, [[old, _], [_, current], _]) = cluster(Planted::NONE, &[1, 2, 3]);
    lose_power(&mut cluster);
    start(&mut cluster, 1, old);
    assert_eq!((cluster.partition(orders).leader, &cluster.partition(orders).in_sync), (None, &ids(&[2, 3])));
    start(&mut cluster, 2, current);
    assert_eq!(cluster.partition(orders).leader, Some(id(2)));
    cluster.assign(1, orders, disk(1)).unwrap();
    assert_eq!(cluster.alter(2, cluster.change(orders, &[1, 2])).unwrap().in_sync, ids(&[1, 2]));
    let image = cluster.controller.image();
    assert_eq!(&Image::from_records(&image.records(Planted::NONE), image.end), image);
}

#[test]
fn a_clean_shutdown_counts_until_a_later_registration_has_served() {
    for (has_served, in_sync) in [(false, ids(&[1, 2])), (true, ids(&[2]))] {
        let mut cluster = Cluster::forgetful(0);
        let [clean, _] = [1, 2].map(|broker| {
            cluster.directories.insert(broker, vec![disk(broker)]);
            start(&mut cluster, broker, BrokerEpoch(-1))
        });
        let orders = cluster.orders(&[1, 2]);
        lose_power(&mut cluster);
        let later = cluster.register_after(1, 1 << 100, Some(clean));
        if has_served {
            report(&mut cluster, 1, later, true);
        }
        cluster.register_after(1, 1 << 101, Some(clean));
        assert_eq!(cluster.partition(orders).in_sync, in_sync, "has served: {has_served}");
    }
}

#[test]
fn a_rolled_back_replica_leads_if_the_bug_is_planted() {
    let (mut cluster, orders, [[old, _], ..]) = cluster(Planted::NONE.with(Bug::RolledBackDiskLeads), &[1, 2, 3]);
    lose_power(&mut cluster);
    start(&mut cluster, 1, old);
    assert_eq!(cluster.partition(orders).leader, Some(id(1)));
}

#[test]
fn an_unclean_election_prefers_a_replica_that_was_not_rolled_back() {
    let (mut cluster, orders, [[old_1, _], [old_2, _], [_, current]]) = cluster(Planted::NONE, &[1, 2, 3]);
    cluster.fence(3);
    lose_power(&mut cluster);
    for (broker, found) in [(1, old_1), (2, old_2)] {
        start(&mut cluster, broker, found);
        assert_eq!(cluster.assign(broker, orders, disk(broker)), Err(Refusal::IneligibleReplica(id(broker))));
    }
    start(&mut cluster, 3, current);
    assert_eq!(cluster.partition(orders).leader, None);
    elect_unclean(&mut cluster);
    assert_eq!(cluster.partition(orders).leader, Some(id(3)));
}

#[test]
fn the_only_replica_stays_offline_across_restarts_until_an_unclean_election() {
    let (mut cluster, orders, [[old, _], ..]) = cluster(Planted::NONE, &[1]);
    let epoch = start(&mut cluster, 1, old);
    start(&mut cluster, 1, epoch);
    assert_eq!(cluster.partition(orders).leader, None);
    elect_unclean(&mut cluster);
    assert_eq!(cluster.partition(orders).leader, Some(id(1)));
    assert_eq!(cluster.partition(orders).directories[&id(1)], disk(1));
}

#[test]
fn a_rollback_is_detected_after_a_start_without_the_directory() {
    for (snapshot, leader) in [(0, None), (1, Some(id(1)))] {
        let (mut cluster, orders, [epochs, ..]) = cluster(Planted::NONE, &[1]);
        cluster.directories.insert(1, vec![DirectoryId(200)]);
        start(&mut cluster, 1, BrokerEpoch(-1));
        cluster.directories.insert(1, vec![disk(1)]);
        start(&mut cluster, 1, epochs[snapshot]);
        assert_eq!(cluster.partition(orders).leader, leader);
    }
}

#[test]
fn only_an_older_disk_is_taken_for_a_rollback() {
    let (mut cluster, orders, [[_, current], ..]) = cluster(Planted::NONE, &[1]);
    // A crash before the epoch is written, then a release that writes none.
    cluster.register(1, 1);
    report(&mut cluster, 1, current, true);
    cluster.start(1);
    start(&mut cluster, 1, current);
    assert_eq!(cluster.partition(orders).leader, Some(id(1)));
    report(&mut cluster, 1, current, false);
    assert_eq!(cluster.partition(orders).leader, Some(id(1)), "a delayed heartbeat");
    start(&mut cluster, 1, BrokerEpoch(1 << 40));
    assert_eq!(cluster.partition(orders).leader, Some(id(1)), "metadata that is older than the disk");
}

#[test]
fn the_leader_epoch_is_raised_above_that_of_a_log_that_is_newer_than_the_metadata() {
    let (mut cluster, orders, _) = cluster(Planted::NONE, &[1, 2]);
    let ahead = InSyncChange { leader_epoch: LeaderEpoch(9), ..cluster.change(orders, &[]) };
    assert!(cluster.alter(3, ahead.clone()).is_err(), "broker 3 has no replica");
    assert!(cluster.alter(2, InSyncChange { leader_epoch: LeaderEpoch(i32::MAX), ..ahead.clone() }).is_err());
    let state = cluster.alter(2, ahead.clone()).unwrap();
    assert_eq!((state.leader, state.leader_epoch, state.in_sync), (Some(id(1)), LeaderEpoch(1009), ids(&[1, 2])));
    assert_eq!(cluster.alter(2, ahead), Err(Refusal::FencedLeaderEpoch));
}
