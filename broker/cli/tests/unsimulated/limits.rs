//! Each kind of coordinator state has a limit, and state that is stored beyond it stays usable.

use model::streams::{InternalTopic, KeyValue, Subtopology, TaskSet, Topology};
use protocol::ErrorCode;
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::*;

use super::*;
use crate::support::single_with;

/// The group `billing` has an offset, and both coordinators are ready.
async fn start(home: TempDir, budget: usize) -> Broker {
    let [data, file] = ["data", "broker.toml"].map(|name| home.path().join(name).to_str().unwrap().to_owned());
    let topics = ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"];
    let partitions = topics.map(|topic| format!("{topic}.num.partitions = 1\n")).concat();
    std::fs::write(&file, format!("{partitions}memory.budget.bytes = {budget}")).unwrap();
    let (process, address) = single_with(&data, &["--config", &file]);
    let broker = Broker { process, address, host: RealHost::new(home.path().join("client")).unwrap(), home };
    let _or_exists = run(&["topic", "create", "orders", "--partitions", "4", "--bootstrap", &broker.address]);
    let offsets = [(TopicPartition::new("orders", 0), GroupOffset::new(Offset(7)))].into();
    broker.admin().set_group_offsets("billing", &offsets).await.unwrap();
    let config = client::ProducerConfig::new(ClientConfig::new(vec![broker.address.parse().unwrap()]));
    client::TransactionalProducer::begin(broker.host.clone(), config, "billing", TIMEOUT).await.unwrap();
    broker
}

/// Long, so that a few reach a limit.
fn name(prefix: &str, number: usize) -> String {
    format!("{prefix}{number:010000}")
}

/// How many requests succeed before the first is refused for lack of memory.
async fn fill(prefix: &str, create: impl AsyncFn(&str) -> i16) -> usize {
    for number in 0..100 {
        let code = create(&name(prefix, number)).await;
        if code != NO_ERROR {
            assert_eq!(code, ErrorCode::CoordinatorNotAvailable.code(), "{prefix}");
            return number;
        }
    }
    panic!("no {prefix} is refused");
}

async fn commit(broker: &Broker, group: &str) -> i16 {
    let topic = OffsetCommitRequestTopic::default().with_name(topic_name("orders"));
    let topics = vec![topic.with_partitions(vec![OffsetCommitRequestPartition::default()])];
    let request = OffsetCommitRequest::default().with_group_id(group_id(group)).with_topics(topics);
    broker.ask(8, request).await.topics[0].partitions[0].error_code
}

async fn init_producer(broker: &Broker, id: &str) -> i16 {
    let request = InitProducerIdRequest::default().with_transactional_id(Some(transactional_id(id)));
    broker.ask(4, request.with_transaction_timeout_ms(1_000)).await.error_code
}

async fn join(broker: &Broker, member: &str) -> i16 {
    let request =
        ConsumerGroupHeartbeatRequest::default().with_group_id(group_id("billing")).with_member_id(string(member));
    let request =
        request.with_subscribed_topic_names(Some(vec![topic_name("orders")])).with_topic_partitions(Some(Vec::new()));
    broker.ask(1, request.with_rebalance_timeout_ms(1_000)).await.error_code
}

async fn join_share_group(broker: &Broker, group: &str) -> i16 {
    let request = ShareGroupHeartbeatRequest::default().with_group_id(group_id(group)).with_member_id(string("worker"));
    broker.ask(1, request.with_subscribed_topic_names(Some(vec![topic_name("orders")]))).await.error_code
}

#[tokio::test(flavor = "multi_thread")]
async fn new_state_is_refused_at_its_limit_and_stored_state_is_not() {
    let broker = start(tempfile::tempdir().unwrap(), 2 << 20).await;
    let share_groups = fill("share group", async |name| join_share_group(&broker, name).await).await;
    let groups = fill("group", async |name| commit(&broker, name).await).await;
    let ids = fill("id", async |name| init_producer(&broker, name).await).await;
    assert!((1..6).contains(&share_groups) && 20 < groups && 30 < ids, "{share_groups}, {groups}, {ids}");

    broker.process.kill();
    let broker = start(broker.home, 1 << 20).await;
    assert_eq!(fill("group", async |name| commit(&broker, name).await).await, groups);
    assert_eq!(fill("id", async |name| init_producer(&broker, name).await).await, ids);
    assert!(5 < fill("member", async |name| join(&broker, name).await).await);

    for number in 0..groups {
        broker.admin().delete_group(&name("group", number)).await.unwrap();
    }
    let offsets = [(TopicPartition::new("orders", 0), GroupOffset::new(Offset(7)))].into();
    broker.admin().set_group_offsets("new", &offsets).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_topologies_of_streams_groups_count_towards_the_limit() {
    let broker = start(tempfile::tempdir().unwrap(), 2 << 20).await;
    let join = async |name: &str| {
        let configs = vec![KeyValue { key: "key".into(), value: name.into() }];
        let changelog_topics = vec![InternalTopic { name: "changelog".into(), configs, ..InternalTopic::default() }];
        let subtopology = Subtopology {
            id: "0".into(),
            source_topics: vec!["orders".into()],
            changelog_topics,
            ..Subtopology::default()
        };
        let request = StreamsGroupHeartbeatRequest {
            group_id: name[name.len() - 9..].into(),
            member_id: "thread".into(),
            rebalance_timeout_ms: 1_000,
            topology: Some(Topology { epoch: 0, subtopologies: vec![subtopology] }),
            active_tasks: Some(TaskSet::default()),
            standby_tasks: Some(TaskSet::default()),
            warmup_tasks: Some(TaskSet::default()),
            ..StreamsGroupHeartbeatRequest::default()
        };
        broker.ask(0, request).await.error_code
    };
    assert!(10 < fill("value", join).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_warns_of_a_limit_which_can_be_raised_without_a_restart() {
    let broker = start(tempfile::tempdir().unwrap(), 1 << 20).await;
    let warns = || {
        String::from_utf8_lossy(&run(&["doctor", "--bootstrap", &broker.address]).stdout)
            .contains("transactional ids take")
    };
    assert!(!warns());
    let ids = fill("id", async |name| init_producer(&broker, name).await).await;
    assert!(warns());
    let raised = [("memory.state.budget.bytes".into(), Some((3 << 20).to_string()))].into();
    broker.admin().alter_settings(&client::Resource::Cluster, &raised).await.unwrap();
    assert!((0..100).any(|_| !warns()));
    assert!(2 * ids < fill("id", async |name| init_producer(&broker, name).await).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_a_committed_offset_fails_if_it_is_configured_to() {
    let broker = start(tempfile::tempdir().unwrap(), 1 << 20).await;
    let mut config = client::ConsumerConfig::new(ClientConfig::new(vec![broker.address.parse().unwrap()]));
    config.out_of_range = client::OutOfRange::Fail;
    let mut member =
        client::GroupConsumer::new(broker.host.clone(), config, client::GroupConfig::new("new"), &["orders".into()]);
    for _ in 0..100 {
        member.take_changes();
        if let Err(error) = member.poll(Duration::from_millis(200)).await {
            return assert!(error.to_string().contains("offset -1 is out of range"), "{error}");
        }
    }
    panic!("it has started at the earliest offset");
}
