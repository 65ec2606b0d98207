//! Keys of Kafka's configuration that limit what clients may do.

use std::time::{Duration, Instant};

use client::Channel;
use host::real::RealHost;
use protocol::messages::*;
use protocol::{ErrorCode, NO_ERROR};
use tempfile::TempDir;

use crate::requests::{TIMEOUT, connect};
use crate::support::{Running, printed, run, run_with, single_with};

/// With the topic `orders`, of three partitions.
async fn start(settings: &[&str]) -> (TempDir, Running, String, Channel<RealHost>) {
    let home = tempfile::tempdir().unwrap();
    let overrides =
        settings.iter().chain(&["offsets.topic.num.partitions=1"]).flat_map(|setting| ["--override", setting]);
    let (node, address) = single_with(home.path().join("data").to_str().unwrap(), &overrides.collect::<Vec<_>>());
    printed(run(&["topic", "create", "orders", "--partitions", "3", "--bootstrap", &address]));
    let channel = connect(&home, &address).await;
    (home, node, address, channel)
}

fn join(assignor: Option<&str>) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group_id("billing"))
        .with_member_id(string("member"))
        .with_rebalance_timeout_ms(60_000)
        .with_server_assignor(assignor.map(string))
        .with_subscribed_topic_names(Some(vec![topic_name("orders")]))
        .with_topic_partitions(Some(Vec::new()))
}

#[tokio::test]
async fn topics_cannot_be_deleted_and_responses_keep_to_the_brokers_limits() {
    let settings = ["delete.topic.enable=false", "fetch.max.bytes=2500", "max.request.partition.size.limit=2"];
    let (_home, _node, address, mut channel) = start(&settings).await;
    for (version, error) in [(2, ErrorCode::InvalidRequest), (5, ErrorCode::TopicDeletionDisabled)] {
        let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("orders")]);
        assert_eq!(channel.call(version, &delete, TIMEOUT).await.unwrap().responses[0].error_code, error.code());
    }

    let page = channel.call(0, &DescribeTopicPartitionsRequest::default(), TIMEOUT).await.unwrap();
    assert_eq!((page.topics[0].partitions.len(), page.next_cursor.unwrap().partition_index), (2, 2));

    for _ in 0..3 {
        printed(run_with(&["produce", "orders", "--partition", "0", "--bootstrap", &address], &"x".repeat(1_000)));
    }
    let partition = fetch_request::FetchPartition::default().with_partition_max_bytes(i32::MAX);
    let topic = fetch_request::FetchTopic::default().with_topic(topic_name("orders")).with_partitions(vec![partition]);
    let fetched = channel.call(4, &FetchRequest::default().with_topics(vec![topic]), TIMEOUT).await.unwrap();
    assert_eq!(model::batches(fetched.responses[0].partitions[0].records.as_ref().unwrap()).count(), 2);
}

#[tokio::test]
async fn only_the_configured_assignors_and_group_protocols_are_available() {
    let settings = ["group.consumer.assignors=range", "group.coordinator.rebalance.protocols=classic,consumer"];
    let (_home, _node, _, mut channel) = start(&settings).await;
    let refused = channel.call(1, &join(Some("uniform")), TIMEOUT).await.unwrap();
    assert_eq!(refused.error_code, ErrorCode::UnsupportedAssignor.code());
    channel.call(1, &FindCoordinatorRequest::default(), TIMEOUT).await.unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while channel.call(1, &join(None), TIMEOUT).await.unwrap().error_code != NO_ERROR {
        assert!(Instant::now() < deadline);
    }
    let describe = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group_id("billing")]);
    assert_eq!(channel.call(1, &describe, TIMEOUT).await.unwrap().groups[0].assignor_name, string("range"));
    let streams = channel.call(0, &StreamsGroupHeartbeatRequest::default(), TIMEOUT).await.unwrap();
    assert_eq!(streams.error_code, ErrorCode::UnsupportedVersion.code());

    let (_home, _node, _, mut channel) = start(&["group.coordinator.rebalance.protocols=classic"]).await;
    assert_eq!(channel.call(1, &join(None), TIMEOUT).await.unwrap().error_code, ErrorCode::UnsupportedVersion.code());
}

#[tokio::test]
async fn the_files_limit_of_connections_per_address_applies() {
    let home = tempfile::tempdir().unwrap();
    let settings =
        ["--override", "max.connections.per.ip=0", "--override", "max.connections.per.ip.overrides=127.0.0.1:3"];
    let (_node, address) = single_with(home.path().join("data").to_str().unwrap(), &settings);
    let mut served = Vec::new();
    for _ in 0..4 {
        let mut channel = connect(&home, &address).await;
        if channel.call(0, &ApiVersionsRequest::default(), TIMEOUT).await.is_ok() {
            served.push(channel);
        }
    }
    assert!((1..=3).contains(&served.len()), "{}", served.len());
}

#[tokio::test]
async fn connections_beyond_the_limits_of_a_listener_wait() {
    let home = tempfile::tempdir().unwrap();
    let limits =
        ["connections=4", "connection.creation.rate=1"].map(|end| format!("listener.name.plaintext.max.{end}"));
    let settings: Vec<&str> = limits.iter().flat_map(|limit| ["--override", limit]).collect();
    let (_node, address) = single_with(home.path().join("data").to_str().unwrap(), &settings);
    let served = async |timeout| {
        let mut channel = connect(&home, &address).await;
        channel.call(0, &ApiVersionsRequest::default(), timeout).await.ok().map(|_| channel)
    };
    let began = Instant::now();
    let mut open = vec![served(TIMEOUT).await.unwrap(), served(TIMEOUT).await.unwrap()];
    assert!(Duration::from_secs(1) <= began.elapsed());
    // The node's connections to its own controller count too.
    while let Some(channel) = served(Duration::from_secs(2)).await {
        open.push(channel);
        assert!(open.len() <= 4);
    }
    drop(open);
    assert!(served(TIMEOUT).await.is_some());
}

#[tokio::test]
async fn the_features_of_a_kafka_release_can_be_requested_together() {
    let (_home, _node, _, mut channel) = start(&[]).await;
    let mut levels = vec![
        ("eligible.leader.replicas.version", 1),
        ("group.version", 1),
        ("kraft.version", 1),
        ("metadata.version", 33),
        ("share.version", 1),
        ("streams.version", 1),
        ("transaction.version", 2),
    ];
    let update = |&(feature, level): &(&str, i16)| {
        update_features_request::FeatureUpdateKey::default().with_feature(string(feature)).with_max_version_level(level)
    };
    let request = UpdateFeaturesRequest::default().with_feature_updates(levels.iter().map(update).collect());
    assert_eq!(channel.call(2, &request, TIMEOUT).await.unwrap().error_code, NO_ERROR);
    let java = ApiVersionsRequest::default()
        .with_client_software_name(string("java"))
        .with_client_software_version(string("4.2"));
    for feature in channel.call(4, &java, TIMEOUT).await.unwrap().finalized_features {
        levels.retain(|known| *known != (feature.name.as_str(), feature.max_version_level));
    }
    assert_eq!(levels, []);
}
