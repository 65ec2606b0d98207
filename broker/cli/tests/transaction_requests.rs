//! Raw requests about producers, transactions and offsets on a real broker. The expected codes are those of Kafka 4.2.

use std::time::Duration;

use bytes::BytesMut;
use client::Channel;
use host::real::RealHost;
use protocol::ErrorCode::{self, *};
use protocol::messages::*;
use protocol::records::{Compression, ProducerFields, Record, encode_batch};
use protocol::txn_markers::with_transaction_version;
use tempfile::TempDir;

use crate::support::{Running, printed, run, single_with};

const TIMEOUT: Duration = Duration::from_secs(60);
const OK: Option<ErrorCode> = None;
/// The transactional id, and the group id.
const ID: &str = "billing";
const TOPIC: &str = "orders";

/// A producer id and an epoch.
type Writer = (i64, i16);

struct Broker {
    channel: Channel<RealHost>,
    _node: Running,
    _home: TempDir,
}

fn error(code: i16) -> Option<ErrorCode> {
    ErrorCode::try_from_code(code)
}

impl Broker {
    /// A broker with a topic and both coordinators.
    async fn start() -> Broker {
        let home = tempfile::tempdir().unwrap();
        let config = home.path().join("broker.toml");
        std::fs::write(&config, "offsets.topic.num.partitions = 1\ntransaction.state.log.num.partitions = 1\n")
            .unwrap();
        let (node, address) =
            single_with(home.path().join("data").to_str().unwrap(), &["--config", config.to_str().unwrap()]);
        printed(run(&["topic", "create", TOPIC, "--bootstrap", &address]));
        let host = RealHost::new(home.path().join("client")).unwrap();
        let channel = Channel::connect(&host, &address.parse().unwrap(), "test", TIMEOUT).await.unwrap();
        let mut broker = Broker { channel, _node: node, _home: home };
        for kind in [0, 1] {
            let find = FindCoordinatorRequest::default().with_key(string(ID)).with_key_type(kind);
            broker.retry(1, find, |response| response.error_code).await;
        }
        broker.retry(7, OffsetFetchRequest::default().with_group_id(group_id(ID)), |one| one.error_code).await;
        broker
    }

    async fn call<R: AnyRequest + Sync>(&mut self, version: i16, request: R) -> R::Response {
        self.channel.call(version, &request, TIMEOUT).await.unwrap()
    }

    async fn retry<R: AnyRequest + Sync + Clone>(
        &mut self,
        version: i16,
        request: R,
        code: impl Fn(&R::Response) -> i16,
    ) -> R::Response {
        for _ in 0..1_000 {
            let response = self.call(version, request.clone()).await;
            if !error(code(&response)).is_some_and(|error| error.is_retriable() || error == ConcurrentTransactions) {
                return response;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("the request keeps failing");
    }

    async fn init(&mut self) -> Writer {
        let request = InitProducerIdRequest::default().with_transactional_id(Some(transactional_id(ID)));
        let response = self.retry(4, request.with_transaction_timeout_ms(60_000), |one| one.error_code).await;
        (response.producer_id.0, response.producer_epoch)
    }

    async fn produce_as(&mut self, id: Option<&str>, version: i16, writer: Writer, sequence: i32) -> Option<ErrorCode> {
        let fields = ProducerFields { id: writer.0, epoch: writer.1, base_sequence: sequence };
        let mut batch = BytesMut::from(&encode_batch(&[Record::default()], Compression::None, fields)[..]);
        if id.is_some() {
            model::mark_transactional(&mut batch);
        }
        let partition = produce_request::PartitionProduceData::default().with_records(Some(batch.freeze()));
        let topic = produce_request::TopicProduceData::default().with_name(topic_name(TOPIC));
        let request = ProduceRequest::default()
            .with_transactional_id(id.map(transactional_id))
            .with_acks(-1)
            .with_timeout_ms(60_000)
            .with_topic_data(vec![topic.with_partition_data(vec![partition])]);
        error(self.call(version, request).await.responses[0].partition_responses[0].error_code)
    }

    async fn produce(&mut self, version: i16, writer: Writer, sequence: i32) -> Option<ErrorCode> {
        self.produce_as(Some(ID), version, writer, sequence).await
    }

    async fn add(&mut self, writer: Writer, topic: &str) -> Option<ErrorCode> {
        let topic = add_partitions_to_txn_request::AddPartitionsToTxnTopic::default().with_name(topic_name(topic));
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(transactional_id(ID))
            .with_v3_and_below_producer_id(WireProducerId(writer.0))
            .with_v3_and_below_producer_epoch(writer.1)
            .with_v3_and_below_topics(vec![topic.with_partitions(vec![0])]);
        let response = self.call(3, request).await;
        error(response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)
    }

    /// Ends a transaction of version 2.
    async fn end(&mut self, writer: Writer, is_commit: bool) -> Writer {
        let request = EndTxnRequest::default()
            .with_transactional_id(transactional_id(ID))
            .with_producer_id(WireProducerId(writer.0))
            .with_producer_epoch(writer.1)
            .with_committed(is_commit);
        let response = self.retry(5, request, |one| one.error_code).await;
        assert_eq!(error(response.error_code), OK);
        (response.producer_id.0, response.producer_epoch)
    }

    /// Writes a commit marker of transaction version 2.
    async fn mark(&mut self, version: i16, writer: Writer, topic: &str) -> Option<ErrorCode> {
        let topic = write_txn_markers_request::WritableTxnMarkerTopic::default().with_name(topic_name(topic));
        let marker = write_txn_markers_request::WritableTxnMarker::default()
            .with_producer_id(WireProducerId(writer.0))
            .with_producer_epoch(writer.1)
            .with_transaction_result(true)
            .with_topics(vec![topic.with_partition_indexes(vec![0])]);
        let request = WriteTxnMarkersRequest::default().with_markers(vec![with_transaction_version(marker, 2)]);
        error(self.call(version, request).await.markers[0].topics[0].partitions[0].error_code)
    }

    async fn stage(&mut self, version: i16, writer: Writer, member: (&str, i32), offset: i64) -> Option<ErrorCode> {
        let partition = txn_offset_commit_request::TxnOffsetCommitRequestPartition::default();
        let topic = txn_offset_commit_request::TxnOffsetCommitRequestTopic::default().with_name(topic_name(TOPIC));
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(transactional_id(ID))
            .with_group_id(group_id(ID))
            .with_producer_id(WireProducerId(writer.0))
            .with_producer_epoch(writer.1)
            .with_member_id(string(member.0))
            .with_generation_id(member.1)
            .with_topics(vec![topic.with_partitions(vec![partition.with_committed_offset(offset)])]);
        error(self.call(version, request).await.topics[0].partitions[0].error_code)
    }

    async fn stable_offset(&mut self) -> i64 {
        let topic = offset_fetch_request::OffsetFetchRequestTopic::default().with_name(topic_name(TOPIC));
        let request = OffsetFetchRequest::default()
            .with_group_id(group_id(ID))
            .with_topics(Some(vec![topic.with_partition_indexes(vec![0])]))
            .with_require_stable(true);
        self.retry(7, request, |one| one.topics[0].partitions[0].error_code).await.topics[0].partitions[0]
            .committed_offset
    }
}

const NOBODY: (&str, i32) = ("", -1);

#[tokio::test]
async fn a_late_marker_does_not_end_the_next_transaction() {
    let mut broker = Broker::start().await;
    let first = broker.init().await;
    assert_eq!([broker.produce(12, first, 0).await, broker.stage(5, first, NOBODY, 1).await], [OK; 2]);
    let second = broker.end(first, true).await;
    assert_eq!(broker.stable_offset().await, 1);
    for topic in [TOPIC, server::GROUPS_TOPIC] {
        assert_eq!(broker.mark(2, second, topic).await, OK, "a retry while no transaction is open");
    }
    assert_eq!([broker.produce(12, second, 0).await, broker.stage(5, second, NOBODY, 2).await], [OK; 2]);
    for topic in [TOPIC, server::GROUPS_TOPIC] {
        assert_eq!(broker.mark(2, second, topic).await, Some(InvalidProducerEpoch));
    }
    assert_eq!(broker.mark(1, second, TOPIC).await, OK, "version 1 is for operators and earlier releases");
    broker.end(second, false).await;
    assert_eq!(broker.stable_offset().await, 1);
}

#[tokio::test]
async fn a_restarted_producer_sends_offsets_twice_and_its_predecessor_is_fenced() {
    let mut broker = Broker::start().await;
    let former = broker.init().await;
    assert_eq!(broker.stage(5, former, NOBODY, 1).await, OK);
    let latter = broker.init().await;
    assert_eq!([broker.stage(5, latter, NOBODY, 2).await, broker.stage(5, latter, NOBODY, 3).await], [OK; 2]);
    assert_eq!(broker.stage(5, former, NOBODY, 4).await, Some(InvalidProducerEpoch));
    broker.end(latter, true).await;
    assert_eq!(broker.stable_offset().await, 3);
}

#[tokio::test]
async fn a_partition_outside_the_transaction_gets_the_error_that_the_version_knows() {
    let mut broker = Broker::start().await;
    let writer = broker.init().await;
    let expected = [Some(InvalidTxnState), Some(TransactionAbortable)];
    assert_eq!([broker.produce(10, writer, 0).await, broker.produce(11, writer, 0).await], expected);
    assert_eq!([broker.stage(3, writer, NOBODY, 1).await, broker.stage(4, writer, NOBODY, 1).await], expected);
    assert_eq!(broker.add(writer, server::GROUPS_TOPIC).await, Some(TopicAuthorizationFailed));

    assert_eq!(broker.add(writer, TOPIC).await, OK);
    assert_eq!(broker.produce(11, writer, 1).await, Some(OutOfOrderSequenceNumber), "it overtook the refused batch");
    assert_eq!(broker.produce(11, writer, 0).await, OK);
    assert_eq!(broker.produce_as(None, 11, writer, 1).await, Some(InvalidTxnState), "it is not transactional");
}

#[tokio::test]
async fn an_unknown_producer_may_start_at_any_sequence_except_in_a_v2_transaction() {
    let mut broker = Broker::start().await;
    assert_eq!(broker.produce_as(None, 9, (900, 0), 0).await, OK);
    let partition = delete_records_request::DeleteRecordsPartition::default().with_offset(1);
    let topic = delete_records_request::DeleteRecordsTopic::default().with_name(topic_name(TOPIC));
    let delete = DeleteRecordsRequest::default().with_topics(vec![topic.with_partitions(vec![partition])]);
    assert_eq!(broker.call(2, delete.with_timeout_ms(60_000)).await.topics[0].partitions[0].low_watermark, 1);
    assert_eq!(broker.produce_as(None, 9, (901, 0), 41).await, OK);
    let writer = broker.init().await;
    assert_eq!(broker.produce(12, writer, 41).await, Some(OutOfOrderSequenceNumber));
}

#[tokio::test]
async fn offsets_that_meet_a_rebalance_are_never_fatal_for_the_producer() {
    let mut broker = Broker::start().await;
    let writer = broker.init().await;
    assert_eq!(broker.stage(5, writer, ("member", 1), 1).await, Some(IllegalGeneration), "there is no group");
    let join = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group_id(ID))
        .with_member_id(string("member"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![topic_name(TOPIC)]))
        .with_topic_partitions(Some(Vec::new()));
    let epoch = broker.call(1, join).await.member_epoch;
    assert_eq!(broker.stage(5, writer, ("member", epoch - 1), 1).await, Some(IllegalGeneration));
    assert_eq!(broker.stage(5, writer, ("member", epoch), 1).await, OK);

    let topic = offset_commit_request::OffsetCommitRequestTopic::default().with_name(topic_name(TOPIC));
    let commit = OffsetCommitRequest::default()
        .with_group_id(group_id(ID))
        .with_member_id(string("member"))
        .with_generation_id_or_member_epoch(epoch)
        .with_topics(vec![topic.with_partitions(vec![Default::default()])]);
    for (version, expected) in [(8, Some(UnsupportedVersion)), (9, OK)] {
        assert_eq!(error(broker.call(version, commit.clone()).await.topics[0].partitions[0].error_code), expected);
    }
}

#[tokio::test]
async fn open_offsets_are_listed_among_the_producers_of_their_partition() {
    let mut broker = Broker::start().await;
    broker.init().await;
    let writer = broker.init().await;
    assert_eq!(broker.stage(5, writer, NOBODY, 1).await, OK);
    let topic = describe_producers_request::TopicRequest::default().with_name(topic_name(server::GROUPS_TOPIC));
    let request = DescribeProducersRequest::default().with_topics(vec![topic.with_partition_indexes(vec![0])]);
    let producers = broker.call(0, request).await.topics.remove(0).partitions.remove(0).active_producers;
    let found = producers.iter().map(|one| (one.producer_id.0, one.producer_epoch, one.current_txn_start_offset));
    assert_eq!(found.collect::<Vec<_>>(), [(writer.0, 1, 0)]);
}
