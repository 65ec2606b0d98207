//! The request pipeline on a real broker: the order of requests, what each listener serves, and what is rejected.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;
use std::time::Duration;

use client::{CallError, Channel};
use host::real::RealHost;
use protocol::messages::*;
use protocol::records::{Compression, ProducerFields, Record, encode_batch};
use protocol::{ErrorCode, NO_ERROR, decode_response};
use tempfile::TempDir;

use crate::support::{Running, broker, single};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC_RESOURCE: i8 = 2;

pub(crate) async fn connect(home: &TempDir, address: &str) -> Channel<RealHost> {
    let host = RealHost::new(home.path().join("client")).unwrap();
    Channel::connect(&host, &address.parse().unwrap(), "test", TIMEOUT).await.unwrap()
}

pub(crate) async fn connect_to_new_broker() -> (TempDir, Running, Channel<RealHost>) {
    let home = tempfile::tempdir().unwrap();
    let (node, address) = single(home.path().join("data").to_str().unwrap());
    let channel = connect(&home, &address).await;
    (home, node, channel)
}

async fn receive<R: AnyRequest>(channel: &mut Channel<RealHost>, version: i16) -> R::Response {
    decode_response::<R>(version, channel.receive().await.unwrap().1).unwrap()
}

pub(crate) fn create(topic: &str) -> CreateTopicsRequest {
    let topic = create_topics_request::CreatableTopic::default().with_name(topic_name(topic));
    let topic = topic.with_num_partitions(1).with_replication_factor(1);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(60_000)
}

fn produce(topic: &str) -> ProduceRequest {
    let batch = encode_batch(&[Record::default()], Compression::None, ProducerFields::default());
    let partition = produce_request::PartitionProduceData::default().with_records(Some(batch));
    let topic = produce_request::TopicProduceData::default().with_name(topic_name(topic));
    let topics = vec![topic.with_partition_data(vec![partition])];
    ProduceRequest::default().with_acks(-1).with_timeout_ms(60_000).with_topic_data(topics)
}

async fn produced(channel: &mut Channel<RealHost>) -> (i16, i64) {
    let partition = receive::<ProduceRequest>(channel, 9).await.responses.remove(0).partition_responses.remove(0);
    (partition.error_code, partition.base_offset)
}

#[tokio::test]
async fn pipelined_requests_take_effect_in_the_order_in_which_they_were_sent() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    let resource = describe_configs_request::DescribeConfigsResource::default().with_resource_type(TOPIC_RESOURCE);
    let describe =
        DescribeConfigsRequest::default().with_resources(vec![resource.with_resource_name(string("orders"))]);
    let latest = list_offsets_request::ListOffsetsPartition::default().with_timestamp(-1);
    let latest = list_offsets_request::ListOffsetsTopic::default().with_partitions(vec![latest]);
    let list_offsets = ListOffsetsRequest::default().with_topics(vec![latest.with_name(topic_name("orders"))]);
    let delete = DeleteTopicsRequest::default().with_topic_names(vec![topic_name("orders")]).with_timeout_ms(60_000);

    channel.send(7, &create("orders")).await.unwrap();
    channel.send(4, &describe).await.unwrap();
    channel.send(9, &produce("orders")).await.unwrap();
    channel.send(9, &produce("orders")).await.unwrap();
    channel.send(7, &list_offsets).await.unwrap();
    channel.send(5, &delete).await.unwrap();
    channel.send(9, &produce("orders")).await.unwrap();

    assert_eq!(receive::<CreateTopicsRequest>(&mut channel, 7).await.topics[0].error_code, NO_ERROR);
    assert_eq!(receive::<DescribeConfigsRequest>(&mut channel, 4).await.results[0].error_code, NO_ERROR);
    assert_eq!([produced(&mut channel).await, produced(&mut channel).await], [(NO_ERROR, 0), (NO_ERROR, 1)]);
    assert_eq!(receive::<ListOffsetsRequest>(&mut channel, 7).await.topics[0].partitions[0].offset, 2);
    assert_eq!(receive::<DeleteTopicsRequest>(&mut channel, 5).await.responses[0].error_code, NO_ERROR);
    assert_eq!(produced(&mut channel).await, (ErrorCode::UnknownTopicOrPartition.code(), -1));
}

#[tokio::test]
async fn a_client_cannot_produce_to_an_internal_topic() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    for topic in [server::GROUPS_TOPIC, server::TRANSACTIONS_TOPIC, server::SHARE_STATE_TOPIC] {
        channel.send(9, &produce(topic)).await.unwrap();
        assert_eq!(produced(&mut channel).await, (ErrorCode::InvalidTopicException.code(), -1));
    }
}

#[tokio::test]
async fn each_listener_serves_and_advertises_only_its_own_apis() {
    let bound = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [clients, controllers] = bound.map(|listener| listener.local_addr().unwrap().to_string());
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("broker.toml");
    let text = format!(
        "listeners = \"PLAINTEXT://{clients},CONTROLLER://{controllers}\"\ncontroller.listener.names = \"CONTROLLER\"\n\
         node.id = 1\ncontroller.quorum.voters = \"1@{controllers}\"\nlog.dirs = {:?}\n",
        home.path().join("data")
    );
    std::fs::write(&file, text).unwrap();
    let node = Running::start(&["serve", "--config", file.to_str().unwrap()]);
    node.says("ready");

    for (address, is_for_clients) in [(&clients, true), (&controllers, false)] {
        let vote = connect(&home, address).await.call(0, &VoteRequest::default(), TIMEOUT).await;
        let registration = connect(&home, address).await.call(0, &BrokerRegistrationRequest::default(), TIMEOUT).await;
        let produce = connect(&home, address).await.call(9, &produce("orders"), TIMEOUT).await;
        let closed =
            [vote.err(), registration.err(), produce.err()].map(|error| matches!(error, Some(CallError::Closed)));
        assert_eq!(closed, [is_for_clients, is_for_clients, !is_for_clients], "{address}");

        let versions = connect(&home, address).await.call(0, &ApiVersionsRequest::default(), TIMEOUT).await.unwrap();
        assert_eq!(versions.api_keys.iter().any(|api| api.api_key == ApiKey::Produce as i16), is_for_clients);
    }
}

#[test]
fn an_unsupported_version_is_logged_and_disconnects_after_earlier_responses() {
    let home = tempfile::tempdir().unwrap();
    let mut command = broker(&["serve", "--listen", "127.0.0.1:0", "--stop-with-stdin", "--data"]);
    command.arg(home.path().join("data")).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut node = command.spawn().unwrap();
    let ready = BufReader::new(node.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
    let address = ready.split([' ', ',']).find(|word| word.starts_with("127.0.0.1:")).unwrap();

    let frames = [
        &protocol::encode_request(7, 0, &string("test"), &create("orders")).unwrap()[..],
        // ListOffsets 0, which Kafka 4 has dropped.
        b"\0\0\0\x12\0\x02\0\0\0\0\0\x01\xff\xff\xff\xff\xff\xff\0\0\0\0",
    ];
    let (mut stream, mut received) = (TcpStream::connect(address).unwrap(), Vec::new());
    stream.write_all(&frames.concat()).unwrap();
    stream.read_to_end(&mut received).unwrap();
    let created = decode_response::<CreateTopicsRequest>(7, received.split_off(4).into()).unwrap();
    assert_eq!(created.topics[0].error_code, NO_ERROR);

    // This closes its standard input, which stops it.
    let log = String::from_utf8(node.wait_with_output().unwrap().stderr).unwrap();
    assert!(log.contains("version 0 of ListOffsets is not supported"), "{log}");
}

#[tokio::test]
async fn changes_of_acls_fail_one_by_one_with_security_disabled() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    let create = CreateAclsRequest::default().with_creations(vec![Default::default(); 2]);
    let delete = DeleteAclsRequest::default().with_filters(vec![Default::default()]);
    for version in 1..=3 {
        let created = channel.call(version, &create, TIMEOUT).await.unwrap().results;
        let deleted = channel.call(version, &delete, TIMEOUT).await.unwrap().filter_results;
        let codes = created.iter().map(|one| one.error_code).chain(deleted.iter().map(|one| one.error_code));
        assert_eq!(codes.collect::<Vec<_>>(), [ErrorCode::SecurityDisabled.code(); 3]);
    }
}

#[tokio::test]
async fn describe_acls_fails_with_security_disabled() {
    let (_home, _node, mut channel) = connect_to_new_broker().await;
    for version in 1..=3 {
        let response = channel.call(version, &DescribeAclsRequest::default(), TIMEOUT).await.unwrap();
        assert_eq!(response.error_code, ErrorCode::SecurityDisabled.code());
    }
}
