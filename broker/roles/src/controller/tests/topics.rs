//! What may be created, and how.

use super::cluster::{Cluster, id, ids};
use crate::controller::*;

fn topic(name: &str, partitions: i32, replication_factor: i16) -> NewTopic {
    NewTopic { name: name.into(), partitions, replication_factor, ..NewTopic::default() }
}

#[test]
fn a_created_topic_has_its_partitions_leaders_and_settings() {
    let mut cluster = Cluster::of(3);
    let mut orders = topic("orders", 3, 2);
    orders.configs = vec![("min.insync.replicas".into(), Some("2".into()))];
    let created = cluster.create(orders).unwrap();
    assert_eq!((created.partitions, created.replication_factor), (3, 2));
    let image = cluster.controller.image();
    let orders = image.topic_by_name("orders").unwrap();
    assert_eq!(Some(orders.id), created.id);
    assert_eq!(orders.configs["min.insync.replicas"], "2");
    for partition in &orders.partitions {
        assert_eq!((partition.replicas.len(), &partition.in_sync), (2, &partition.replicas));
        assert_eq!(partition.leader, Some(partition.replicas[0]));
    }
}

fn delete(cluster: &mut Cluster, topics: &[TopicReference]) -> Vec<Result<(model::TopicId, String), Refusal>> {
    match cluster.ask(Command::DeleteTopics(topics.to_vec())).unwrap().reply {
        Reply::TopicsDeleted(results) => results,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_recreated_topic_is_a_different_topic() {
    let mut cluster = Cluster::of(3);
    let first = cluster.create(topic("orders", 1, 2)).unwrap().id.unwrap();
    let by_name = TopicReference::Name("orders".into());
    assert_eq!(delete(&mut cluster, std::slice::from_ref(&by_name)), [Ok((first, "orders".into()))]);
    assert!(cluster.controller.image().topics.is_empty());
    assert_eq!(delete(&mut cluster, &[by_name]), [Err(Refusal::UnknownTopicOrPartition)]);
    let second = cluster.create(topic("orders", 1, 2)).unwrap().id.unwrap();
    assert_ne!(first, second);
    let stale = delete(&mut cluster, &[TopicReference::Id(first), TopicReference::Id(second)]);
    assert_eq!(stale, [Err(Refusal::UnknownTopicId), Ok((second, "orders".into()))]);
}

#[test]
fn a_topic_that_is_listed_twice_is_not_deleted() {
    let mut cluster = Cluster::of(1);
    let id = cluster.create(topic("orders", 1, 1)).unwrap().id.unwrap();
    let twice = delete(&mut cluster, &[TopicReference::Name("orders".into()), TopicReference::Id(id)]);
    assert!(twice.iter().all(|result| matches!(result, Err(Refusal::InvalidRequest(_)))));
    assert_eq!(cluster.controller.image().topics.len(), 1);
}

fn more(cluster: &mut Cluster, count: i32, assignments: Option<Vec<Vec<model::BrokerId>>>) -> Result<(), Refusal> {
    let topics = vec![MorePartitions { name: "orders".into(), count, assignments }];
    match cluster.ask(Command::CreatePartitions(CreatePartitions { topics, validate_only: false })).unwrap().reply {
        Reply::PartitionsCreated(mut results) => results.remove(0),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_partition_count_can_only_increase() {
    let mut cluster = Cluster::of(3);
    assert_eq!(more(&mut cluster, 2, None), Err(Refusal::UnknownTopicOrPartition));
    cluster.create(topic("orders", 2, 3)).unwrap();
    let before = cluster.controller.image().topic_by_name("orders").unwrap().partitions.clone();
    for count in [-1, 0, 1, 2] {
        assert_eq!(more(&mut cluster, count, None), Err(Refusal::NoMorePartitions { has: 2, asked: count }));
    }
    more(&mut cluster, 5, None).unwrap();
    let after = cluster.controller.image().topic_by_name("orders").unwrap().partitions.clone();
    assert_eq!((after.len(), &after[..2]), (5, &before[..]));
    assert!(after.iter().all(|partition| partition.replicas.len() == 3 && partition.leader.is_some()));
}

#[test]
fn added_partitions_accept_only_a_valid_manual_assignment() {
    let mut cluster = Cluster::of(3);
    cluster.create(topic("orders", 1, 2)).unwrap();
    for wrong in [vec![], vec![ids(&[1, 2]), ids(&[2, 3])], vec![ids(&[1])], vec![ids(&[1, 1])], vec![ids(&[1, 9])]] {
        let refused = more(&mut cluster, 2, Some(wrong));
        assert!(matches!(refused, Err(Refusal::InvalidReplicaAssignment(_))), "{refused:?}");
    }
    more(&mut cluster, 2, Some(vec![ids(&[3, 1])])).unwrap();
    let orders = cluster.controller.image().topic_by_name("orders").unwrap();
    assert_eq!((&orders.partitions[1].replicas, orders.partitions[1].leader), (&ids(&[3, 1]), Some(id(3))));
    cluster.fence(1);
    cluster.fence(2);
    more(&mut cluster, 3, None).unwrap();
    let added = &cluster.controller.image().topic_by_name("orders").unwrap().partitions[2];
    assert_eq!((added.replicas.len(), added.leader, &added.in_sync), (2, Some(id(3)), &ids(&[3])));
}

#[test]
fn a_broker_that_is_down_gets_replicas_out_of_sync_and_only_if_it_is_needed() {
    let mut cluster = Cluster::of(3);
    cluster.fence(2);
    for (name, factor) in [("two", 2), ("three", 3)] {
        cluster.create(topic(name, 6, factor)).unwrap();
        for partition in &cluster.controller.image().topic_by_name(name).unwrap().partitions {
            assert_eq!(partition.replicas[2..], ids(&[2])[..factor as usize - 2]);
            assert_eq!(partition.in_sync, partition.replicas[..2]);
            assert_eq!(partition.leader, Some(partition.replicas[0]));
        }
    }
    cluster.fence(1);
    cluster.fence(3);
    let refused = Refusal::InvalidReplicationFactor { asked: 1, available: 0 };
    assert_eq!(cluster.create(topic("leaderless", 1, 1)), Err(refused));
}

#[test]
fn the_first_topic_waits_for_a_broker_that_is_starting_until_its_session_ends() {
    let mut cluster = Cluster::of(2);
    cluster.register(3, 1);
    let refused = Refusal::InvalidReplicationFactor { asked: 3, available: 2 };
    assert_eq!(cluster.create(topic("orders", 1, 3)), Err(refused));
    cluster.pass(std::time::Duration::from_secs(9));
    cluster.create(topic("orders", 1, 3)).unwrap();
    cluster.register(3, 2);
    cluster.create(topic("payments", 1, 3)).unwrap();
}

#[test]
fn minus_one_takes_the_defaults() {
    let created = Cluster::of(3).create(topic("orders", -1, -1)).unwrap();
    assert_eq!((created.partitions, created.replication_factor), (2, 1));
}

#[test]
fn a_name_that_is_unsafe_for_directories_or_metrics_is_refused() {
    let mut cluster = Cluster::of(1);
    let long = "a".repeat(250);
    for name in ["", ".", "..", "a/b", "naïve", long.as_str()] {
        assert!(matches!(cluster.create(topic(name, 1, 1)), Err(Refusal::InvalidTopic(_))), "{name}");
    }
    assert!(matches!(cluster.create(topic("__cluster_metadata", 1, 1)), Err(Refusal::InvalidRequest(_))));
    cluster.create(topic(&long[1..], 1, 1)).unwrap();
    cluster.create(topic("a.b", 1, 1)).unwrap();
    assert!(matches!(cluster.create(topic("a_b", 1, 1)), Err(Refusal::InvalidTopic(_))));
    assert_eq!(cluster.create(topic("a.b", 1, 1)), Err(Refusal::TopicAlreadyExists("a.b".into())));
}

#[test]
fn more_replicas_than_registered_brokers_or_no_partitions_are_refused() {
    let mut cluster = Cluster::of(2);
    cluster.fence(2);
    let refused = Refusal::InvalidReplicationFactor { asked: 3, available: 2 };
    assert_eq!(cluster.create(topic("orders", 1, 3)), Err(refused));
    assert_eq!(cluster.create(topic("orders", 0, 1)), Err(Refusal::InvalidPartitions(0)));
    assert_eq!(cluster.create(topic("orders", -2, 1)), Err(Refusal::InvalidPartitions(-2)));
    assert!(matches!(cluster.create(topic("orders", 1, 0)), Err(Refusal::InvalidReplicationFactor { .. })));
    assert!(matches!(cluster.create(topic("orders", 1 << 20, 1)), Err(Refusal::PolicyViolation { .. })));
}

#[test]
fn a_new_topic_accepts_only_a_valid_manual_assignment() {
    let mut cluster = Cluster::of(3);
    cluster.fence(3);
    let by_hand = |assignments: &[(i32, &[i32])]| {
        let assignments = assignments.iter().map(|(index, brokers)| (*index, ids(brokers))).collect();
        NewTopic { assignments, ..topic("orders", -1, -1) }
    };
    let refused = [
        by_hand(&[(1, &[1])]),
        by_hand(&[(0, &[1]), (1, &[1, 2])]),
        by_hand(&[(0, &[1, 1])]),
        by_hand(&[(0, &[])]),
        by_hand(&[(0, &[7])]),
        by_hand(&[(0, &[3])]),
    ];
    for topic in refused {
        assert!(matches!(cluster.create(topic.clone()), Err(Refusal::InvalidReplicaAssignment(_))), "{topic:?}");
    }
    assert!(matches!(
        cluster.create(NewTopic { partitions: 1, ..by_hand(&[(0, &[1])]) }),
        Err(Refusal::InvalidRequest(_))
    ));
    cluster.create(by_hand(&[(0, &[3, 2])])).unwrap();
    let partition = &cluster.controller.image().topic_by_name("orders").unwrap().partitions[0];
    assert_eq!((partition.leader, &partition.in_sync), (Some(id(2)), &ids(&[2])), "broker 3 is fenced");
}

#[test]
fn validate_only_changes_nothing() {
    let mut cluster = Cluster::of(1);
    let request = CreateTopics { topics: vec![topic("orders", 4, 1)], validate_only: true };
    let decision = cluster.ask(Command::CreateTopics(request)).unwrap();
    assert_eq!(decision.records, []);
    let created = CreatedTopic { id: None, partitions: 4, replication_factor: 1 };
    assert_eq!(decision.reply, Reply::TopicsCreated(vec![("orders".into(), Ok(created))]));
}

#[test]
fn one_refused_topic_does_not_hinder_another() {
    let mut cluster = Cluster::of(1);
    let topics = vec![topic("bad name", 1, 1), topic("orders", 1, 1), topic("twice", 1, 1), topic("twice", 1, 1)];
    let decision = cluster.ask(Command::CreateTopics(CreateTopics { topics, validate_only: false })).unwrap();
    let Reply::TopicsCreated(created) = decision.reply else { panic!() };
    let outcomes: Vec<bool> = created.iter().map(|(_, result)| result.is_ok()).collect();
    assert_eq!(outcomes, [false, true, false, false]);
    assert_eq!(cluster.controller.image().topic_ids.len(), 1);
}
