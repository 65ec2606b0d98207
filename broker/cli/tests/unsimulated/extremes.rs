//! No well-formed request ends the broker, or its own connection, whatever its values: empty and 32 KB strings,
//! negative and huge numbers, duplicates. Tests are built with overflow checks. `EXTREMES_SEED` chooses other requests.

use std::time::Duration;

use client::{CallError, Channel};
use protocol::messages::*;
use protocol::{APIS, NO_ERROR};

use super::values::{Generate, Values};
use super::{Broker, RealHost, TIMEOUT};
use crate::support::{printed, run, single_with};

const ROUNDS: usize = 60;
/// A join or a fetch may rightly wait for much longer: then the test goes on without its response.
const PATIENCE: Duration = Duration::from_millis(100);
/// Timers fire during the test.
const SETTINGS: &str = "
offsets.topic.num.partitions = 1
transaction.state.log.num.partitions = 1
offsets.retention.check.interval.ms = 50
group.initial.rebalance.delay.ms = 0
group.min.session.timeout.ms = 1
group.consumer.session.timeout.ms = 100
group.consumer.heartbeat.interval.ms = 10
group.streams.session.timeout.ms = 100
group.streams.heartbeat.interval.ms = 10
group.streams.initial.rebalance.delay.ms = 0
";

fn start(home: tempfile::TempDir) -> Broker {
    let config = home.path().join("broker.toml");
    std::fs::write(&config, SETTINGS).unwrap();
    let (process, address) =
        single_with(home.path().join("data").to_str().unwrap(), &["--config", config.to_str().unwrap()]);
    Broker { process, address, host: RealHost::new(home.path().join("client")).unwrap(), home }
}

async fn send<R: AnyRequest + Generate + Sync + std::fmt::Debug>(
    broker: &Broker,
    values: &mut Values,
) -> Option<R::Response> {
    let api = APIS.iter().find(|api| api.key as i16 == R::KEY).unwrap();
    values.version = values.pick(&(api.min..=api.max).collect::<Vec<_>>());
    let (request, client) = (R::generate(values, ""), values.text("client_id"));
    let mut channel = Channel::connect(&broker.host, &broker.address.parse().unwrap(), &client, TIMEOUT).await.unwrap();
    match channel.call(values.version, &request, PATIENCE).await {
        Ok(response) => Some(response),
        Err(CallError::Timeout | CallError::Request(_)) => None,
        // A failed Produce with acks=0 has no other way to say so.
        Err(_) if R::KEY == ApiKey::Produce as i16 && format!("{request:?}").contains("acks: 0") => None,
        Err(error) => panic!("{error}: version {} of {:.2000}", values.version, format!("{request:?}")),
    }
}

macro_rules! send {
    ($broker:expr, $values:expr; $($request:ty),* $(,)?) => { $(Box::pin(send::<$request>($broker, $values)).await;)* };
}

/// True if a member joined.
async fn group_requests(broker: &Broker, values: &mut Values) -> bool {
    let joined = send::<JoinGroupRequest>(broker, values).await.filter(|joined| !joined.member_id.is_empty());
    if let Some(joined) = &joined {
        (values.member, values.generation) = (joined.member_id.to_string(), joined.generation_id);
    }
    send!(broker, values; SyncGroupRequest, HeartbeatRequest, OffsetCommitRequest,
        OffsetFetchRequest, DescribeGroupsRequest);
    if let Some(guided) = send::<ConsumerGroupHeartbeatRequest>(broker, values).await
        && let Some(member) = guided.member_id
    {
        (values.member, values.generation) = (member.to_string(), guided.member_epoch);
    }
    send!(broker, values; ConsumerGroupHeartbeatRequest, ConsumerGroupDescribeRequest, LeaveGroupRequest);
    joined.is_some_and(|joined| joined.error_code == NO_ERROR)
}

/// True if a member joined.
async fn streams_requests(broker: &Broker, values: &mut Values) -> bool {
    let response = send::<StreamsGroupHeartbeatRequest>(broker, values).await.filter(|one| one.error_code == NO_ERROR);
    if let Some(response) = &response {
        values.generation = response.member_epoch;
    }
    send!(broker, values; StreamsGroupHeartbeatRequest, StreamsGroupDescribeRequest);
    response.is_some()
}

/// True if a producer got an id.
async fn transaction_requests(broker: &Broker, values: &mut Values) -> bool {
    let begun = send::<InitProducerIdRequest>(broker, values).await.filter(|begun| begun.error_code == NO_ERROR);
    if let Some(begun) = &begun {
        values.producer = (begun.producer_id.0, begun.producer_epoch);
    }
    send!(broker, values; AddPartitionsToTxnRequest, AddOffsetsToTxnRequest, ProduceRequest,
        TxnOffsetCommitRequest, EndTxnRequest);
    begun.is_some()
}

async fn other_requests(broker: &Broker, values: &mut Values) {
    if let Some(metadata) = send::<MetadataRequest>(broker, values).await {
        let mut ids = metadata.topics.iter().map(|topic| topic.topic_id);
        values.topic_id = ids.find(|id| !id.is_nil()).unwrap_or(values.topic_id);
    }
    send! { broker, values;
        FetchRequest, ListOffsetsRequest, FindCoordinatorRequest, ListGroupsRequest, ApiVersionsRequest,
        CreateTopicsRequest, DeleteRecordsRequest, OffsetForLeaderEpochRequest, WriteTxnMarkersRequest,
        DescribeConfigsRequest, AlterConfigsRequest, DescribeLogDirsRequest, CreatePartitionsRequest,
        DeleteGroupsRequest, ElectLeadersRequest, IncrementalAlterConfigsRequest, AlterPartitionReassignmentsRequest,
        ListPartitionReassignmentsRequest, OffsetDeleteRequest, DescribeQuorumRequest, UpdateFeaturesRequest,
        DescribeClusterRequest, DescribeProducersRequest, DescribeTransactionsRequest, ListTransactionsRequest,
        ListConfigResourcesRequest, DescribeTopicPartitionsRequest, AlterReplicaLogDirsRequest
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_request_crashes_the_broker() {
    let mut values = Values::new(std::env::var("EXTREMES_SEED").map_or(1, |seed| seed.parse().unwrap()));
    let broker = start(tempfile::tempdir().unwrap());
    let (mut members, mut threads, mut producers) = (0, 0, 0);
    for round in 0..ROUNDS {
        if round % 10 == 0 {
            send!(&broker, &mut values; DeleteTopicsRequest, CreateTopicsRequest);
            let orders = create_topics_request::CreatableTopic::default().with_name(topic_name("orders"));
            let orders = orders.with_num_partitions(2).with_replication_factor(1);
            broker.ask(7, CreateTopicsRequest::default().with_topics(vec![orders]).with_timeout_ms(60_000)).await;
        }
        other_requests(&broker, &mut values).await;
        for _ in 0..3 {
            members += usize::from(group_requests(&broker, &mut values).await);
            threads += usize::from(streams_requests(&broker, &mut values).await);
            producers += usize::from(transaction_requests(&broker, &mut values).await);
        }
    }
    assert!(0 < members && 0 < threads && 0 < producers, "the requests reached no coordinator");

    // What they left in the logs must not end the next process.
    broker.process.stop();
    let broker = start(broker.home);
    for list in ["group", "transaction"] {
        printed(run(&[list, "list", "--bootstrap", &broker.address]));
    }
    broker.process.stop();
}
