//! Replication of the internal topics follows the cluster, its configuration and its operator.

use model::PartitionId;

use super::cluster::{Cluster, id, ids};
use crate::controller::*;

fn create(cluster: &mut Cluster, name: &str, replication_factor: i16) -> Result<PartitionId, Refusal> {
    let topic = NewTopic { name: name.into(), partitions: 1, replication_factor, ..NewTopic::default() };
    cluster.create(topic).map(|created| PartitionId { topic: created.id.unwrap(), index: 0 })
}

/// Starts a broker; the next heartbeat starts any growth.
fn join(cluster: &mut Cluster, broker: i32) {
    cluster.start(broker);
    cluster.beat(broker);
}

fn catch_up(cluster: &mut Cluster, partition: PartitionId) {
    let state = cluster.partition(partition).clone();
    let all: Vec<i32> = state.replicas.iter().map(|broker| broker.0).collect();
    cluster.alter(state.leader.unwrap().0, cluster.change(partition, &all)).unwrap();
}

fn reassign(cluster: &mut Cluster, replicas: Option<&[i32]>) {
    let partitions = vec![Reassignment { topic: GROUPS_TOPIC.into(), index: 0, replicas: replicas.map(ids) }];
    let decision = cluster.ask(Command::Reassign(Reassign { partitions, allows_other_factor: true })).unwrap();
    assert_eq!(decision.reply, Reply::Reassigned(vec![Ok(())]));
}

fn in_sync_min(cluster: &Cluster, partition: PartitionId) -> Option<&str> {
    cluster.controller.image().topics[&partition.topic].configs.get("min.insync.replicas").map(String::as_str)
}

#[test]
fn the_default_is_three_replicas_or_one_on_each_broker() {
    for (brokers, replicas, minimum) in [(1, 1, None), (2, 2, None), (3, 3, Some("2")), (5, 3, Some("2"))] {
        let mut cluster = Cluster::of(brokers);
        if 1 < brokers {
            cluster.fence(2);
        }
        let [groups, transactions] =
            [GROUPS_TOPIC, TRANSACTIONS_TOPIC].map(|name| create(&mut cluster, name, -1).unwrap());
        assert_eq!([groups, transactions].map(|one| cluster.partition(one).replicas.len()), [replicas; 2]);
        assert_eq!([groups, transactions].map(|one| in_sync_min(&cluster, one)), [None, minimum]);
    }
}

#[test]
fn replicas_and_the_minimum_follow_a_growing_cluster() {
    let mut cluster = Cluster::of(1);
    let partition = create(&mut cluster, TRANSACTIONS_TOPIC, -1).unwrap();
    join(&mut cluster, 2);
    join(&mut cluster, 3);
    assert_eq!(cluster.partition(partition).adding, ids(&[2]), "a partition that moves is left alone");
    assert_eq!(in_sync_min(&cluster, partition), None);
    catch_up(&mut cluster, partition);
    cluster.beat(1);
    catch_up(&mut cluster, partition);
    join(&mut cluster, 4);
    assert_eq!(cluster.partition(partition).replicas, ids(&[1, 2, 3]));
    assert_eq!(in_sync_min(&cluster, partition), Some("2"));
}

#[test]
fn a_configured_factor_is_neither_capped_nor_exceeded() {
    let mut cluster = Cluster::of(1);
    cluster.configure(InternalTopics { groups_factor: Some(2), ..InternalTopics::default() });
    let refused = Refusal::InvalidReplicationFactor { asked: 2, available: 1 };
    assert_eq!(create(&mut cluster, GROUPS_TOPIC, -1), Err(refused));
    // Only the broker that asks has this key.
    let transactions = create(&mut cluster, TRANSACTIONS_TOPIC, 1).unwrap();
    join(&mut cluster, 2);
    let groups = create(&mut cluster, GROUPS_TOPIC, -1).unwrap();
    join(&mut cluster, 3);
    assert_eq!([groups, transactions].map(|one| cluster.partition(one).replicas.len()), [2, 1]);
    let raised = InternalTopics {
        groups_factor: Some(2),
        transactions_factor: Some(3),
        transactions_in_sync_min: Some(3),
        ..InternalTopics::default()
    };
    cluster.configure(raised);
    cluster.beat(1);
    assert_eq!([groups, transactions].map(|one| cluster.partition(one).replicas.len()), [2, 3]);
    assert_eq!(in_sync_min(&cluster, transactions), Some("3"));
}

#[test]
fn replicas_that_an_operator_removes_stay_away_until_the_cluster_grows_again() {
    let mut cluster = Cluster::of(3);
    let partition = create(&mut cluster, GROUPS_TOPIC, -1).unwrap();
    reassign(&mut cluster, Some(&[1, 2]));
    let resources = vec![(ConfigResource::Topic(GROUPS_TOPIC.into()), ConfigChanges::Whole(Vec::new()))];
    cluster.ask(Command::AlterConfigs(AlterConfigs { resources, validate_only: false })).unwrap();
    cluster.configure(InternalTopics::default());
    join(&mut cluster, 3);
    assert_eq!(cluster.partition(partition).replicas, ids(&[1, 2]), "after a failover and a restart");
    cluster.ask(Command::UnregisterBroker(id(3))).unwrap();
    cluster.beat(1);
    join(&mut cluster, 4);
    assert_eq!(cluster.partition(partition).replicas, ids(&[1, 2, 4]));
}

#[test]
fn growth_that_an_operator_cancels_does_not_start_again() {
    let mut cluster = Cluster::of(1);
    let partition = create(&mut cluster, GROUPS_TOPIC, -1).unwrap();
    join(&mut cluster, 2);
    reassign(&mut cluster, None);
    cluster.beat(1);
    assert_eq!(cluster.partition(partition).replicas, ids(&[1]));
}

#[test]
fn an_internal_topic_keeps_its_number_of_partitions() {
    let mut cluster = Cluster::of(1);
    create(&mut cluster, GROUPS_TOPIC, -1).unwrap();
    let topics = vec![MorePartitions { name: GROUPS_TOPIC.into(), count: 2, assignments: None }];
    let decision = cluster.ask(Command::CreatePartitions(CreatePartitions { topics, validate_only: false })).unwrap();
    assert_eq!(decision.records, []);
}
