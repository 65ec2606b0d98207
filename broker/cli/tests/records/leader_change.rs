//! What clients of the old and the new leader see after a partition's leader has changed.

use std::time::Instant;

use client::CallError;
use protocol::messages::create_topics_request::CreatableReplicaAssignment;
use protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};

use super::*;
use crate::support::{printed, run};

#[tokio::test]
async fn the_old_leader_redirects_clients_and_an_emptied_log_shows_no_truncation() {
    let (home, port) = (tempfile::tempdir().unwrap(), crate::support::ports());
    let data = home.path().join("data");
    let cluster = Running::start(&["cluster", "--data", data.to_str().unwrap(), "--port", &port.to_string()]);
    cluster.says("ready: a cluster of 3");
    let [first, second] = [port, port + 1].map(|port| format!("localhost:{port}"));
    let mut old = Client::connect(&home, &first, Uuid::nil()).await;
    let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(1), BrokerId(2)]);
    let topic = CreatableTopic::default().with_num_partitions(-1).with_replication_factor(-1);
    old.create(topic.with_assignments(vec![replicas])).await;
    assert_eq!(old.produce(0, batch(1)).await.base_offset, 0);
    assert_eq!(old.delete_records(1, 60_000).await, (NO_ERROR, 1));

    printed(run(&["reassign", "start", TOPIC, "--to", "2,1", "--wait", "--bootstrap", &first]));
    printed(run(&["elect", TOPIC, "--bootstrap", &first]));
    let mut new = Client::connect(&home, &second, old.topic_id).await;
    let deadline = Instant::now() + TIMEOUT;
    while new.list_offset(11, -1).await.0 != NO_ERROR || old.list_offset(11, -1).await.0 == NO_ERROR {
        assert!(Instant::now() < deadline, "both brokers learn of the election");
        std::thread::sleep(Duration::from_millis(20));
    }
    let (_, _, _, epoch) = new.list_offset(11, -1).await;

    let partitions = vec![OffsetForLeaderPartition::default().with_current_leader_epoch(epoch).with_leader_epoch(0)];
    let topics = vec![OffsetForLeaderTopic::default().with_topic(topic_name(TOPIC)).with_partitions(partitions)];
    let ended = new.call(4, OffsetForLeaderEpochRequest::default().with_topics(topics)).await;
    let ended = &ended.topics[0].partitions[0];
    assert_eq!((ended.error_code, ended.leader_epoch, ended.end_offset), (NO_ERROR, 0, 1));

    let produce = old.produce_request(&[(0, batch(1))]);
    let produced = old.call(13, produce.clone()).await;
    let (partition, endpoint) = (&produced.responses[0].partition_responses[0], &produced.node_endpoints[0]);
    assert_eq!(partition.error_code, ErrorCode::NotLeaderOrFollower.code());
    assert_eq!((partition.current_leader.leader_id, partition.current_leader.leader_epoch), (BrokerId(2), epoch));
    assert_eq!((endpoint.node_id, endpoint.port), (BrokerId(2), i32::from(port + 1)));

    let mut fetch = old.fetch_request(&[(0, 1, 100)]);
    fetch.topics[0].partitions[0].current_leader_epoch = 0;
    let fetched = old.call(18, fetch).await;
    let (partition, endpoint) = (&fetched.responses[0].partitions[0], &fetched.node_endpoints[0]);
    // The second is the response of a follower that has not heard from its new leader yet.
    assert!(
        [ErrorCode::FencedLeaderEpoch.code(), ErrorCode::NotLeaderOrFollower.code()].contains(&partition.error_code)
    );
    assert_eq!((partition.current_leader.leader_id, endpoint.port), (BrokerId(2), i32::from(port + 1)));

    // Without a response, only a closed connection makes the producer refresh its metadata.
    old.channel.send_unanswered(13, &produce.with_acks(0)).await.unwrap();
    let closed = old.channel.call(0, &ApiVersionsRequest::default(), TIMEOUT).await;
    assert!(matches!(closed, Err(CallError::Closed | CallError::Reset(_))), "{closed:?}");
    cluster.stop();
}
