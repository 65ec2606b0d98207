//! A client whose requests are legal but extreme: names that are empty, or as long as the protocol allows.
//!
//! It ignores the responses, since faults may be under way. No node may panic, and no invariant may be violated.

use std::collections::BTreeMap;
use std::time::Duration;

use client::{Admin, CallError, Channel, ClientConfig, ConsumerConfig, GroupConsumer, GroupOffset, TopicPartition};
use host::Host;
use model::{Endpoint, Offset};
use protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use protocol::messages::{DeleteGroupsRequest, OffsetCommitRequest, group_id, topic_name};
use scenarios::GroupProtocol;
use sim::SimHost;

use super::member::group_config;

/// The length of a string is a 16-bit integer.
const NAME_BYTES_MAX: usize = i16::MAX as usize;
/// How long it stays in its group, and how often it commits meanwhile.
const MEMBERSHIP: Duration = Duration::from_secs(5);
const COMMIT_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn send(host: &SimHost, config: &ClientConfig, topic: &str, session_timeout: Duration) {
    let longest = "x".repeat(NAME_BYTES_MAX);
    let admin = Admin::new(host.clone(), config.clone());
    let offsets = BTreeMap::from([(TopicPartition::new(topic, 0), GroupOffset::new(Offset::ZERO))]);
    let _responses = (admin.set_group_offsets(&longest, &offsets).await, admin.delete_group(&longest).await);

    // FindCoordinator refuses an empty group id, so every broker gets these requests.
    for broker in &config.bootstrap {
        let _failed = use_nameless_group(host, config, broker, topic).await;
    }

    let consumer = ConsumerConfig::new(ClientConfig { client_id: longest, ..config.clone() });
    let group = group_config("extreme-requests", GroupProtocol::Classic, session_timeout);
    let mut member = GroupConsumer::new(host.clone(), consumer, group, &[topic.to_owned()]);
    let deadline = host.now() + MEMBERSHIP;
    while host.now() < deadline {
        let _responses = (member.poll(Duration::ZERO).await, member.commit_offsets(&offsets).await);
        host.sleep(COMMIT_INTERVAL).await;
    }
    member.close().await;
}

async fn use_nameless_group(
    host: &SimHost,
    config: &ClientConfig,
    broker: &Endpoint,
    topic: &str,
) -> Result<(), CallError> {
    let wait_max = config.request_timeout;
    let mut channel = Channel::connect(host, broker, &config.client_id, wait_max).await?;
    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topics = vec![OffsetCommitRequestTopic::default().with_name(topic_name(topic)).with_partitions(partitions)];
    channel.call(2, &OffsetCommitRequest::default().with_topics(topics), wait_max).await?;
    channel.call(0, &DeleteGroupsRequest::default().with_groups_names(vec![group_id("")]), wait_max).await?;
    Ok(())
}
