//! Transactions on a real broker: commits are atomic across any crash, and abandoned transactions are ended.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::support::{printed, refused, run, single};
use client::{
    Admin, ClientConfig, Consumer, ConsumerConfig, GroupOffset, Message, NewTopic, Position, ProducerConfig,
    TopicPartition, TransactionError, TransactionalProducer,
};
use host::real::RealHost;
use model::{LeaderEpoch, Offset};

const TIMEOUT: Duration = Duration::from_secs(60);

fn orders() -> NewTopic {
    NewTopic { name: "orders".into(), partitions: 1, replication_factor: 1, settings: BTreeMap::new() }
}

struct Client {
    host: RealHost,
    config: ClientConfig,
}

impl Client {
    fn of(home: &tempfile::TempDir, bootstrap: &str) -> Client {
        let host = RealHost::new(home.path().join("client")).unwrap();
        Client { host, config: ClientConfig::new(vec![bootstrap.parse().unwrap()]) }
    }

    async fn producer(&self) -> TransactionalProducer<RealHost> {
        let config = ProducerConfig::new(self.config.clone());
        TransactionalProducer::begin(self.host.clone(), config, "billing", TIMEOUT).await.unwrap()
    }

    /// What a read_committed consumer gets of `orders/0` from its begin up to the end that it sees.
    async fn committed(&self) -> Vec<String> {
        let mut consumer = Consumer::new(self.host.clone(), ConsumerConfig::new(self.config.clone()));
        consumer.assign([(TopicPartition::new("orders", 0), Position::Earliest)]);
        let mut found = Vec::new();
        for _ in 0..5 {
            for polled in consumer.poll(Duration::from_millis(200)).await.unwrap() {
                let values = polled.records.into_iter().map(|stored| stored.record.value.unwrap());
                found.extend(values.map(|value| String::from_utf8(value.to_vec()).unwrap()));
            }
        }
        found
    }
}

async fn send(producer: &mut TransactionalProducer<RealHost>, value: &str) {
    let topic: Arc<str> = "orders".into();
    producer.send(&topic, Some(0), Message::new(value.to_owned())).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn records_and_offsets_commit_atomically_and_survive_a_restart() {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("data");
    let (broker, bootstrap) = single(data.to_str().unwrap());
    let client = Client::of(&home, &bootstrap);
    let admin = Admin::new(client.host.clone(), client.config.clone());
    admin.create_topic(&orders()).await.unwrap();

    let mut producer = client.producer().await;
    send(&mut producer, "first").await;
    send(&mut producer, "second").await;
    let read = GroupOffset { offset: Offset(7), leader_epoch: LeaderEpoch(-1), metadata: String::new() };
    let offsets = BTreeMap::from([(TopicPartition::new("orders", 0), read.clone())]);
    producer.send_offsets("readers", "", -1, &offsets).await.unwrap();
    assert_eq!((client.committed().await, admin.group_offsets("readers").await.unwrap()), (vec![], BTreeMap::new()));
    producer.commit().await.unwrap();
    assert_eq!(client.committed().await, ["first", "second"]);
    assert_eq!(admin.group_offsets("readers").await.unwrap(), offsets);
    send(&mut producer, "aborted").await;
    producer.abort().await.unwrap();
    send(&mut producer, "left open").await;

    broker.kill();
    let (_broker, bootstrap) = single(data.to_str().unwrap());
    let client = Client::of(&home, &bootstrap);
    assert_eq!(client.committed().await, ["first", "second"]);
    let mut next = client.producer().await;
    send(&mut next, "third").await;
    next.commit().await.unwrap();
    assert_eq!(client.committed().await, ["first", "second", "third"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fenced_producer_cannot_commit() {
    let home = tempfile::tempdir().unwrap();
    let (_broker, bootstrap) = single(home.path().join("data").to_str().unwrap());
    let client = Client::of(&home, &bootstrap);
    Admin::new(client.host.clone(), client.config.clone()).create_topic(&orders()).await.unwrap();
    let mut former = client.producer().await;
    send(&mut former, "former").await;
    let mut latter = client.producer().await;
    assert_eq!(former.commit().await, Err(TransactionError::Fenced));
    send(&mut latter, "latter").await;
    latter.commit().await.unwrap();
    assert_eq!(client.committed().await, ["latter"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fenced_producer_cannot_add_offsets_to_its_successors_transaction() {
    let home = tempfile::tempdir().unwrap();
    let (_broker, bootstrap) = single(home.path().join("data").to_str().unwrap());
    let client = Client::of(&home, &bootstrap);
    let admin = Admin::new(client.host.clone(), client.config.clone());
    admin.create_topic(&orders()).await.unwrap();
    let at = |offset| {
        let read = GroupOffset { offset: Offset(offset), leader_epoch: LeaderEpoch(-1), metadata: String::new() };
        BTreeMap::from([(TopicPartition::new("orders", 0), read)])
    };
    let (mut former, mut latter) = (client.producer().await, client.producer().await);
    latter.send_offsets("readers", "", -1, &at(5)).await.unwrap();
    assert_eq!(former.send_offsets("readers", "", -1, &at(3)).await, Err(TransactionError::Fenced));
    latter.commit().await.unwrap();
    assert_eq!(admin.group_offsets("readers").await.unwrap(), at(5));
}

#[test]
fn an_operator_finds_a_transaction_that_was_left_open_and_ends_it() {
    let home = tempfile::tempdir().unwrap();
    let (_broker, bootstrap) = single(home.path().join("data").to_str().unwrap());
    let at = |arguments: &[&str]| run(&[arguments, &["--bootstrap", &bootstrap]].concat());
    printed(at(&["topic", "create", "orders"]));
    let left = printed(at(&["transaction", "open", "billing", "orders", "a record"]));
    assert!(left.contains("open transaction with a record in orders/0"), "{left}");
    assert!(printed(at(&["transaction", "list"])).contains("billing  Ongoing"));
    assert!(printed(at(&["transaction", "describe", "billing"])).contains("orders/0"));
    assert_eq!(printed(at(&["transaction", "abort", "billing"])), "aborted the transaction of billing\n");
    assert_eq!(printed(at(&["transaction", "abort", "billing"])), "billing has no open transaction\n");
    assert!(
        refused(at(&["transaction", "describe", "nobody"]), 1).contains("transactional id \"nobody\" does not exist")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_no_coordinator_knows_is_found_and_ended() {
    let home = tempfile::tempdir().unwrap();
    let (_broker, bootstrap) = single(home.path().join("data").to_str().unwrap());
    let at = |arguments: &[&str]| run(&[arguments, &["--bootstrap", &bootstrap]].concat());
    printed(at(&["topic", "create", "orders"]));
    printed(at(&["transaction", "open", "billing", "orders", "lost"]));
    assert_eq!(printed(at(&["transaction", "hanging"])), "no hanging transactions\n", "its coordinator ends it");
    printed(at(&["topic", "delete", "__transaction_state"]));
    let client = Client::of(&home, &bootstrap);
    let mut next = client.producer().await;
    send(&mut next, "next").await;
    next.commit().await.unwrap();
    assert_eq!(client.committed().await, [""; 0], "readers wait");
    let found = printed(at(&["transaction", "hanging"]));
    assert!(found.starts_with("orders/0 from offset 0, producer 0, epoch 0\n"), "{found}");
    assert!(printed(at(&["transaction", "hanging", "--abort"])).starts_with("aborted: orders/0 from offset 0"));
    assert_eq!(client.committed().await, ["next"]);
    assert_eq!(printed(at(&["transaction", "hanging"])), "no hanging transactions\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_cannot_commit_after_any_of_its_records_has_failed() {
    let home = tempfile::tempdir().unwrap();
    let (_broker, bootstrap) = single(home.path().join("data").to_str().unwrap());
    let client = Client::of(&home, &bootstrap);
    Admin::new(client.host.clone(), client.config.clone()).create_topic(&orders()).await.unwrap();
    let mut producer = client.producer().await;
    let too_large = "x".repeat(ProducerConfig::new(client.config.clone()).request_bytes_max + 1);
    for (topic, partition, value) in [("orders", 0, too_large), ("orders", 7, "x".into()), ("no topic", 0, "x".into())]
    {
        send(&mut producer, "half").await;
        producer.send(&topic.into(), Some(partition), Message::new(value)).await.unwrap_err();
        assert_eq!(producer.commit().await, Err(TransactionError::MustAbort), "{topic}/{partition}");
        producer.abort().await.unwrap();
    }
    send(&mut producer, "whole").await;
    producer.commit().await.unwrap();
    assert_eq!(client.committed().await, ["whole"]);
}
