//! Guards of the requests that read and write partitions.

use model::BatchHeader;
use model::sorted::SortedMap;
use protocol::Operation::ClusterAction;
use protocol::Resource::{Topic, TransactionalId};
use protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use protocol::messages::describe_producers_response::{PartitionResponse, TopicResponse};
use protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use protocol::messages::offset_for_leader_epoch_response::{EpochEndOffset, OffsetForLeaderTopicResult};
use protocol::messages::produce_request::TopicProduceData;
use protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use protocol::messages::{
    DeleteRecordsRequest, DescribeProducersRequest, ListOffsetsRequest, OffsetForLeaderEpochRequest, ProduceRequest,
    topic_name,
};

use super::{Access, Guard, Guarded, remove};
use crate::api::records::produce::TOPIC_IDS_SINCE;

impl Guarded for ProduceRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let mut batches = self.topic_data.iter().flat_map(|topic| &topic.partition_data).flat_map(|one| &one.records);
        let is_transactional =
            batches.any(|batch| BatchHeader::parse(batch).is_ok_and(|header| header.is_transactional()));
        let id = self.transactional_id.as_ref().filter(|_| is_transactional);
        let of_id = id.and_then(|id| access.denial(TransactionalId, id));
        let by_id = TOPIC_IDS_SINCE <= access.version();
        let denial = |topic: &TopicProduceData| {
            of_id.or_else(|| access.topic_denial(&topic.name, by_id.then_some(topic.topic_id)))
        };
        // As in Kafka, a partition that is named twice has one result.
        let mut partitions = SortedMap::<_, SortedMap<_, _>>::new();
        for (topic, code) in remove(&mut self.topic_data, denial, |topic, code| (topic, code)) {
            // The name is copied, or it would keep the records in memory.
            let of_topic = partitions.entry((topic_name(&topic.name), topic.topic_id)).or_default();
            of_topic.extend(topic.partition_data.iter().map(|one| (one.index, code)));
        }
        let failed = |(index, code)| {
            PartitionProduceResponse::default().with_index(index).with_error_code(code).with_base_offset(-1)
        };
        let denied =
            partitions.into_iter().filter(|(_, partitions)| !partitions.is_empty()).map(|((name, id), partitions)| {
                let result = TopicProduceResponse::default().with_name(name).with_topic_id(id);
                result.with_partition_responses(partitions.into_iter().map(failed).collect())
            });
        Guard::adding(denied.collect(), |response| &mut response.responses)
    }
}

impl Guarded for ListOffsetsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denied = remove(
            &mut self.topics,
            |topic| access.denial(Topic, &topic.name),
            |topic, code| {
                let failed =
                    ListOffsetsPartitionResponse::default().with_error_code(code).with_offset(-1).with_timestamp(-1);
                let partitions =
                    topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
                ListOffsetsTopicResponse::default().with_partitions(partitions.collect()).with_name(topic.name)
            },
        );
        Guard::adding(denied, |response| &mut response.topics)
    }
}

impl Guarded for OffsetForLeaderEpochRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        if access.permits_on_cluster(ClusterAction) {
            return Guard::Allowed;
        }
        let denied = remove(
            &mut self.topics,
            |topic| access.denial(Topic, &topic.topic),
            |topic, code| {
                let failed = EpochEndOffset::default().with_error_code(code).with_leader_epoch(-1).with_end_offset(-1);
                let partitions = topic.partitions.iter().map(|one| failed.clone().with_partition(one.partition));
                OffsetForLeaderTopicResult::default().with_partitions(partitions.collect()).with_topic(topic.topic)
            },
        );
        Guard::adding(denied, |response| &mut response.topics)
    }
}

impl Guarded for DeleteRecordsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denied = remove(&mut self.topics, |topic| access.denial(Topic, &topic.name), |topic, code| (topic, code));
        // As in Kafka, each partition has one result, and a topic without partitions has none.
        let mut partitions = SortedMap::<_, SortedMap<_, _>>::new();
        for (topic, code) in denied.into_iter().filter(|(topic, _)| !topic.partitions.is_empty()) {
            let of_topic = partitions.entry(topic.name).or_default();
            of_topic.extend(topic.partitions.iter().map(|one| (one.partition_index, code)));
        }
        let failed = |(index, code)| {
            DeleteRecordsPartitionResult::default()
                .with_partition_index(index)
                .with_error_code(code)
                .with_low_watermark(-1)
        };
        let denied = partitions.into_iter().map(|(name, partitions)| {
            DeleteRecordsTopicResult::default()
                .with_name(name)
                .with_partitions(partitions.into_iter().map(failed).collect())
        });
        Guard::adding(denied.collect(), |response| &mut response.topics)
    }
}

impl Guarded for DescribeProducersRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denied = remove(
            &mut self.topics,
            |topic| access.denial(Topic, &topic.name),
            |topic, code| {
                let failed =
                    |&index: &i32| PartitionResponse::default().with_error_code(code).with_partition_index(index);
                TopicResponse::default()
                    .with_partitions(topic.partition_indexes.iter().map(failed).collect())
                    .with_name(topic.name)
            },
        );
        Guard::adding(denied, |response| &mut response.topics)
    }
}
