//! The first decision of an active controller.

use model::{LeaderEpoch, ProducerId, Time};

use super::cluster::{Cluster, ids};
use crate::controller::*;

#[test]
fn the_history_is_named_once_and_survives_a_snapshot() {
    let mut cluster = Cluster::of(1);
    cluster.ask(Command::TakeOver(TakeOver::default())).unwrap();
    let image = cluster.controller.image().clone();
    assert!(image.history().is_some());
    assert_eq!(cluster.ask(Command::TakeOver(TakeOver::default())).unwrap().records, []);
    assert_eq!(Image::from_records(&image.records(model::Planted::NONE), image.end).history(), image.history());
}

#[test]
fn producer_ids_jump_forward_and_never_back() {
    let mut cluster = Cluster::of(1);
    for (minimum, next) in [(5_000, 5_000), (4_000, 5_000)] {
        cluster
            .ask(Command::TakeOver(TakeOver { producer_id_min: ProducerId(minimum), leader_epoch_min: None }))
            .unwrap();
        assert_eq!(cluster.controller.image().next_producer_id, ProducerId(next));
    }
}

#[test]
fn after_a_restore_producer_ids_jump_even_if_the_clock_is_slow() {
    let mut cluster = Cluster::of(1);
    cluster.ask(Command::TakeOver(TakeOver { producer_id_min: ProducerId(5_000), leader_epoch_min: None })).unwrap();
    let restored =
        Command::TakeOver(TakeOver { producer_id_min: ProducerId(4_000), leader_epoch_min: Some(LeaderEpoch(0)) });
    let next = [1, 77_000].map(|chance| {
        let records = cluster.controller.decide(Time::ZERO, chance, &restored).unwrap().records;
        records.iter().find_map(|record| if let Record::ProducerIds(ids) = record { Some(ids.next.0) } else { None })
    });
    assert_eq!(next, [Some(5_001 + (1 << 48)), Some(82_000 + (1 << 48))]);
}

#[test]
fn after_a_restore_leader_epochs_jump_and_in_sync_sets_stay() {
    let mut cluster = Cluster::of(3);
    cluster.orders(&[1, 2, 3]);
    let leader_epoch_min = Some(LeaderEpoch(70_000));
    cluster.ask(Command::TakeOver(TakeOver { leader_epoch_min, ..TakeOver::default() })).unwrap();
    cluster.start(2);
    assert_eq!(cluster.controller.image().partitions().count(), 1);
    for (_, partition) in cluster.controller.image().partitions() {
        assert!(LeaderEpoch(70_000) <= partition.leader_epoch, "{partition:?}");
        assert_eq!(partition.leader, ids(&[2]).pop(), "the first broker that is back leads");
    }
}
