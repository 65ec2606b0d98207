//! Produce, Fetch and the offset lookups on a real broker. The expected values are those of Apache Kafka 4.2.

mod deposed;
mod fetch;
mod leader_change;
mod offsets;
mod produce;
mod tiered;

use std::time::Duration;

use bytes::Bytes;
use client::Channel;
use host::real::RealHost;
use model::Timestamp;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::fetch_response::PartitionData;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::produce_response::PartitionProduceResponse;
use protocol::messages::*;
use protocol::records::{Compression, ProducerFields, Record, decode_batches, encode_batch};
use protocol::{ErrorCode, NO_ERROR};
use tempfile::TempDir;

use crate::support::{Running, single};

const TIMEOUT: Duration = Duration::from_secs(60);
const TOPIC: &str = "orders";

/// A connection to a broker that has the topic [`TOPIC`].
struct Client {
    channel: Channel<RealHost>,
    topic_id: Uuid,
}

/// One broker, whose topic has two partitions and these settings.
async fn start(settings: &[(&str, &str)]) -> (TempDir, Running, Client) {
    let home = tempfile::tempdir().unwrap();
    let (node, address) = single(home.path().join("data").to_str().unwrap());
    let setting = |(name, value): &(&str, &str)| {
        CreatableTopicConfig::default().with_name(string(name)).with_value(Some(string(value)))
    };
    let topic = CreatableTopic::default().with_num_partitions(2).with_replication_factor(1);
    let mut client = Client::connect(&home, &address, Uuid::nil()).await;
    client.create(topic.with_configs(settings.iter().map(setting).collect())).await;
    (home, node, client)
}

impl Client {
    async fn connect(home: &TempDir, address: &str, topic_id: Uuid) -> Client {
        let host = RealHost::new(home.path().join("client")).unwrap();
        let channel = Channel::connect(&host, &address.parse().unwrap(), "test", TIMEOUT).await.unwrap();
        Client { channel, topic_id }
    }

    async fn call<R: AnyRequest + Sync>(&mut self, version: i16, request: R) -> R::Response {
        self.channel.call(version, &request, TIMEOUT).await.unwrap()
    }

    async fn create(&mut self, topic: CreatableTopic) {
        let topics = vec![topic.with_name(topic_name(TOPIC))];
        let created = self.call(7, CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(60_000)).await;
        assert_eq!(created.topics[0].error_code, NO_ERROR);
        self.topic_id = created.topics[0].topic_id;
    }

    /// Has both the topic's name and its id, so it suits any version.
    fn produce_request(&self, batches: &[(i32, Bytes)]) -> ProduceRequest {
        let partition = |(index, batch): &(i32, Bytes)| {
            PartitionProduceData::default().with_index(*index).with_records(Some(batch.clone()))
        };
        let topic = TopicProduceData::default().with_name(topic_name(TOPIC)).with_topic_id(self.topic_id);
        let topics = vec![topic.with_partition_data(batches.iter().map(partition).collect())];
        ProduceRequest::default().with_acks(-1).with_timeout_ms(60_000).with_topic_data(topics)
    }

    async fn produce(&mut self, partition: i32, batch: Bytes) -> PartitionProduceResponse {
        let request = self.produce_request(&[(partition, batch)]);
        self.call(13, request).await.responses.remove(0).partition_responses.remove(0)
    }

    /// Each partition is its index, the fetch offset and the limit in bytes.
    fn fetch_request(&self, partitions: &[(i32, i64, i32)]) -> FetchRequest {
        let partition = |&(index, offset, bytes_max): &(i32, i64, i32)| {
            FetchPartition::default()
                .with_partition(index)
                .with_fetch_offset(offset)
                .with_partition_max_bytes(bytes_max)
        };
        let topic = FetchTopic::default().with_topic_id(self.topic_id);
        FetchRequest::default().with_topics(vec![topic.with_partitions(partitions.iter().map(partition).collect())])
    }

    async fn fetch(&mut self, request: FetchRequest) -> Vec<PartitionData> {
        self.call(18, request).await.responses.into_iter().flat_map(|topic| topic.partitions).collect()
    }

    /// The error code, offset, timestamp and leader epoch of partition 0.
    async fn list_offset(&mut self, version: i16, timestamp: i64) -> (i16, i64, i64, i32) {
        let found = self.call(version, list_offsets_request(&[timestamp])).await.topics.remove(0).partitions.remove(0);
        (found.error_code, found.offset, found.timestamp, found.leader_epoch)
    }

    /// The error code and the low watermark of partition 0.
    async fn delete_records(&mut self, offset: i64, timeout_ms: i32) -> (i16, i64) {
        let topic = DeleteRecordsTopic::default().with_name(topic_name(TOPIC));
        let topics = vec![topic.with_partitions(vec![DeleteRecordsPartition::default().with_offset(offset)])];
        let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(timeout_ms);
        let deleted = self.call(2, request).await.topics.remove(0).partitions.remove(0);
        (deleted.error_code, deleted.low_watermark)
    }
}

/// Names partition 0 once for each timestamp.
fn list_offsets_request(timestamps: &[i64]) -> ListOffsetsRequest {
    let partitions = timestamps.iter().map(|&time| ListOffsetsPartition::default().with_timestamp(time)).collect();
    let topic = ListOffsetsTopic::default().with_name(topic_name(TOPIC)).with_partitions(partitions);
    ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic])
}

/// One record, with a value of this size.
fn batch(value_bytes: usize) -> Bytes {
    let record = Record { value: Some(vec![7; value_bytes].into()), ..Record::default() };
    encode_batch(&[record], Compression::None, ProducerFields::default())
}

/// One record for each timestamp.
fn batch_at(timestamps: &[i64], codec: Compression, producer: ProducerFields) -> Bytes {
    let record = |&time: &i64| Record { timestamp: Timestamp(time), ..Record::default() };
    encode_batch(&timestamps.iter().map(record).collect::<Vec<_>>(), codec, producer)
}

fn offsets_in(partition: &PartitionData) -> Vec<i64> {
    decode_batches(partition.records.clone().unwrap()).unwrap().iter().map(|stored| stored.offset.0).collect()
}
