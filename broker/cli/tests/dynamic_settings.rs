//! Settings that change on a running broker: how they are described, and that they take effect.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::{Duration, Instant};

use client::Channel;
use host::real::RealHost;
use protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use protocol::messages::*;
use protocol::{ErrorCode, NO_ERROR};

use crate::requests::{TIMEOUT, connect, connect_to_new_broker, create};
use crate::support::{broker, single, single_with};

/// The type and name of a resource.
type Resource = (i8, &'static str);

const ORDERS: Resource = (2, "orders");
pub(crate) const BROKER: Resource = (4, "1");
const CLUSTER: Resource = (4, "");
const LOGGERS: Resource = (8, "1");
const BILLING: Resource = (32, "billing");

pub(crate) async fn set(channel: &mut Channel<RealHost>, (kind, name): Resource, key: &str, value: &str) -> i16 {
    let config = incremental_alter_configs_request::AlterableConfig::default().with_name(string(key));
    let resource = incremental_alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(string(name))
        .with_configs(vec![config.with_value(Some(string(value)))]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    channel.call(1, &request, TIMEOUT).await.unwrap().responses[0].error_code
}

async fn describe(channel: &mut Channel<RealHost>, (kind, name): Resource, key: &str) -> DescribeConfigsResourceResult {
    let resource = describe_configs_request::DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(string(name))
        .with_configuration_keys(Some(vec![string(key)]));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true);
    channel.call(4, &request, TIMEOUT).await.unwrap().results.remove(0).configs.remove(0)
}

/// The value, and each synonym as `source:name=value`.
async fn sources(channel: &mut Channel<RealHost>, resource: Resource, key: &str) -> String {
    let entry = describe(channel, resource, key).await;
    let synonyms =
        entry.synonyms.iter().map(|one| format!(" {}:{}={}", one.source, one.name, one.value.as_ref().unwrap()));
    entry.value.unwrap().to_string() + &synonyms.collect::<String>()
}

async fn is_served(channel: &mut Channel<RealHost>) -> bool {
    channel.call(0, &ApiVersionsRequest::default(), TIMEOUT).await.is_ok()
}

#[tokio::test]
async fn a_topic_setting_is_described_with_kafkas_sources_and_synonyms() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    channel.call(7, &create("orders"), TIMEOUT).await.unwrap();
    assert_eq!(sources(&mut channel, ORDERS, "retention.ms").await, "604800000");
    for (resource, key, value) in [
        (CLUSTER, "log.retention.ms", "3"),
        (BROKER, "log.retention.ms", "2"),
        (ORDERS, "retention.ms", "1 "),
        (ORDERS, "preallocate", "TRUE"),
    ] {
        assert_eq!(set(&mut channel, resource, key, value).await, NO_ERROR);
    }
    assert_eq!(
        sources(&mut channel, ORDERS, "retention.ms").await,
        "1 1:retention.ms=1 2:log.retention.ms=2 3:log.retention.ms=3 5:log.retention.hours=168"
    );
    assert_eq!(sources(&mut channel, ORDERS, "preallocate").await, "true 1:preallocate=true 5:log.preallocate=false");
    assert_eq!(sources(&mut channel, CLUSTER, "log.retention.ms").await, "3 3:log.retention.ms=3");
    assert_eq!(describe(&mut channel, ORDERS, "remote.storage.enable").await.config_type, 1);
    assert_eq!(set(&mut channel, BROKER, "log.dirs", "elsewhere").await, ErrorCode::InvalidRequest.code());
}

#[tokio::test]
async fn a_broker_describes_kafkas_alternative_and_fixed_keys() {
    let home = tempfile::tempdir().unwrap();
    let (_node, address) =
        single_with(home.path().join("data").to_str().unwrap(), &["--override", "log.retention.hours=24"]);
    let mut channel = connect(&home, &address).await;
    let hours = sources(&mut channel, BROKER, "log.retention.hours").await;
    assert_eq!(hours, "24 4:log.retention.hours=24 5:log.retention.hours=168");
    assert_eq!(sources(&mut channel, BROKER, "delete.topic.enable").await, "true 5:delete.topic.enable=true");
    assert!(describe(&mut channel, BROKER, "log.dirs").await.read_only);
    assert!(!describe(&mut channel, BROKER, "log.cleaner.backoff.ms").await.read_only);
}

#[tokio::test]
async fn connection_limits_take_effect_at_once() {
    let home = tempfile::tempdir().unwrap();
    let (_node, address) = single(home.path().join("data").to_str().unwrap());
    let mut channel = connect(&home, &address).await;
    assert_eq!(set(&mut channel, CLUSTER, "max.connections.per.ip", "1").await, NO_ERROR);
    assert!(!is_served(&mut connect(&home, &address).await).await);
    assert_eq!(set(&mut channel, BROKER, "max.connections.per.ip.overrides", "127.0.0.1:100").await, NO_ERROR);
    assert!(is_served(&mut connect(&home, &address).await).await);

    assert_eq!(set(&mut channel, BROKER, "max.connection.creation.rate", "2").await, NO_ERROR);
    let start = Instant::now();
    for _ in 0..5 {
        assert!(is_served(&mut connect(&home, &address).await).await);
    }
    assert!(Duration::from_secs(1) <= start.elapsed());

    let mut second = connect(&home, &address).await;
    assert!(is_served(&mut second).await);
    assert_eq!(set(&mut channel, BROKER, "max.connections", "1").await, NO_ERROR);
    assert!(is_served(&mut connect(&home, &address).await).await);
    assert!(!is_served(&mut channel).await && !is_served(&mut second).await, "a new connection evicts the old ones");
}

#[tokio::test]
async fn members_get_the_heartbeat_interval_of_their_group() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    let key = "consumer.heartbeat.interval.ms";
    assert_eq!(set(&mut channel, BILLING, key, "100").await, ErrorCode::InvalidConfig.code());
    assert_eq!(set(&mut channel, BILLING, key, "7000").await, NO_ERROR);
    assert_eq!(sources(&mut channel, BILLING, key).await, format!("7000 8:{key}=7000 5:group.{key}=5000"));
    let list = ListConfigResourcesRequest::default().with_resource_types(vec![BILLING.0]);
    assert_eq!(channel.call(1, &list, TIMEOUT).await.unwrap().config_resources[0].resource_name, string(BILLING.1));

    channel.call(1, &FindCoordinatorRequest::default(), TIMEOUT).await.unwrap();
    for (group, interval) in [("billing", 7_000), ("other", 5_000)] {
        let join = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group_id(group))
            .with_member_id(string("member"))
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(Vec::new()))
            .with_topic_partitions(Some(Vec::new()));
        let deadline = Instant::now() + TIMEOUT;
        while channel.call(1, &join, TIMEOUT).await.unwrap().heartbeat_interval_ms != interval {
            assert!(Instant::now() < deadline, "{group}");
        }
    }
}

#[tokio::test]
async fn a_logger_changes_what_its_part_of_the_broker_logs() {
    let home = tempfile::tempdir().unwrap();
    let mut command = broker(&["serve", "--listen", "127.0.0.1:0", "--stop-with-stdin", "--data"]);
    command.arg(home.path().join("data")).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut node = command.spawn().unwrap();
    let ready = BufReader::new(node.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    let address = ready.split([' ', ',']).find(|word| word.starts_with("127.0.0.1:")).unwrap();
    let mut channel = connect(&home, address).await;

    assert_eq!(sources(&mut channel, LOGGERS, "server.network").await, "WARN");
    assert_eq!(set(&mut channel, LOGGERS, "kafka.controller", "DEBUG").await, ErrorCode::InvalidConfig.code());
    assert_eq!(set(&mut channel, LOGGERS, "root", "ERROR").await, NO_ERROR);
    assert_eq!(set(&mut channel, LOGGERS, "server.network", "DEBUG").await, NO_ERROR);
    assert_eq!(sources(&mut channel, LOGGERS, "server.api").await, "ERROR");
    drop(channel);

    let mut lines = BufReader::new(node.stderr.as_mut().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap().contains("connection closed")));
    // This closes its standard input, which stops it.
    node.wait_with_output().unwrap();
}
