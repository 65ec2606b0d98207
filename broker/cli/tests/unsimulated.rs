//! Requests that no simulated client sends: each must have its effect on a real broker.

mod extremes;
mod fields;
mod limits;
mod memory;
mod values;

use std::time::Duration;

use crate::support::{Running, printed, run, run_with, single};
use client::{Admin, Channel, ClientConfig, GroupOffset, TopicPartition};
use host::real::RealHost;
use model::Offset;
use protocol::NO_ERROR;
use protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use protocol::messages::{
    AnyRequest, DescribeTopicPartitionsRequest, ListConfigResourcesRequest, OffsetDeleteRequest,
    OffsetForLeaderEpochRequest, group_id, topic_name,
};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

struct Broker {
    process: Running,
    address: String,
    host: RealHost,
    home: TempDir,
}

impl Broker {
    fn with_orders(partitions: &str) -> Broker {
        let broker = Broker::start(tempfile::tempdir().unwrap());
        printed(run(&["topic", "create", "orders", "--partitions", partitions, "--bootstrap", &broker.address]));
        broker
    }

    fn start(home: TempDir) -> Broker {
        let (process, address) = single(home.path().join("data").to_str().unwrap());
        Broker { process, address, host: RealHost::new(home.path().join("client")).unwrap(), home }
    }

    fn after_a_crash(self) -> Broker {
        self.process.kill();
        Broker::start(self.home)
    }

    fn admin(&self) -> Admin<RealHost> {
        Admin::new(self.host.clone(), ClientConfig::new(vec![self.address.parse().unwrap()]))
    }

    fn produce(&self, lines: &str) {
        printed(run_with(&["produce", "orders", "--bootstrap", &self.address], lines));
    }

    async fn ask<R: AnyRequest + Sync>(&self, version: i16, request: R) -> R::Response {
        let mut channel = Channel::connect(&self.host, &self.address.parse().unwrap(), "test", TIMEOUT).await.unwrap();
        channel.call(version, &request, TIMEOUT).await.unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_offsets_and_groups_stay_deleted() {
    let broker = Broker::with_orders("2");
    let offset = |partition| (TopicPartition::new("orders", partition), GroupOffset::new(Offset(7)));
    for group in ["audit", "billing"] {
        broker.admin().set_group_offsets(group, &[offset(0), offset(1)].into()).await.unwrap();
    }
    broker.admin().delete_group("audit").await.unwrap();
    let first = vec![OffsetDeleteRequestPartition::default().with_partition_index(0)];
    let topic = OffsetDeleteRequestTopic::default().with_name(topic_name("orders")).with_partitions(first);
    let request = OffsetDeleteRequest::default().with_group_id(group_id("billing")).with_topics(vec![topic]);
    assert_eq!(broker.ask(0, request).await.error_code, NO_ERROR);

    let broker = broker.after_a_crash();
    assert_eq!(broker.admin().group_offsets("billing").await.unwrap(), [offset(1)].into());
    assert_eq!(broker.admin().group_offsets("audit").await.unwrap(), [].into());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_epoch_ends_where_the_next_one_begins() {
    let broker = Broker::with_orders("1");
    broker.produce("a\nb\nc\n");
    let broker = broker.after_a_crash();
    broker.produce("d\n");
    let first = vec![OffsetForLeaderPartition::default().with_current_leader_epoch(-1).with_leader_epoch(0)];
    let topic = OffsetForLeaderTopic::default().with_topic(topic_name("orders")).with_partitions(first);
    let answer = broker.ask(4, OffsetForLeaderEpochRequest::default().with_topics(vec![topic])).await;
    let end = &answer.topics[0].partitions[0];
    assert_eq!((end.error_code, end.leader_epoch, end.end_offset), (NO_ERROR, 0, 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_are_described_page_by_page() {
    let broker = Broker::with_orders("3");
    for (from, page, next) in [(0, vec![0, 1], Some(2)), (2, vec![2], None)] {
        let request = DescribeTopicPartitionsRequest::default()
            .with_topics(vec![TopicRequest::default().with_name(topic_name("orders"))])
            .with_response_partition_limit(2)
            .with_cursor(Some(Cursor::default().with_topic_name(topic_name("orders")).with_partition_index(from)));
        let answer = broker.ask(0, request).await;
        let described: Vec<i32> = answer.topics[0].partitions.iter().map(|one| one.partition_index).collect();
        assert_eq!((described, answer.next_cursor.map(|cursor| cursor.partition_index)), (page, next));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn topics_and_brokers_are_listed_as_config_resources() {
    let answer = Broker::with_orders("1").ask(1, ListConfigResourcesRequest::default()).await;
    let mut listed: Vec<(i8, &str)> =
        answer.config_resources.iter().map(|one| (one.resource_type, one.resource_name.as_str())).collect();
    listed.sort_unstable();
    // A topic, a broker, and the broker's loggers.
    assert_eq!(listed, [(2, "orders"), (4, "1"), (8, "1")]);
}
