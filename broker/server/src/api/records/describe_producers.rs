//! DescribeProducers: the active producers of a partition, according to this replica's log (KIP-664).

use host::Host;
use model::{PartitionId, Producer, ProducerId, Producers, TopicId};
use protocol::ErrorCode;
use protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use protocol::messages::{DescribeProducersRequest, DescribeProducersResponse, WireProducerId};
use roles::controller::check_topic_name;

use crate::api::{Handler, RequestContext, Services};

const NONE: i32 = -1;

impl Handler for DescribeProducersRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeProducersResponse {
        let services = &context.services;
        let topics = request.topics.into_iter().map(|topic| {
            let id = services.cluster.applied.borrow().topic_ids.get(topic.name.as_str()).copied();
            let is_valid = check_topic_name(&topic.name).is_ok();
            let describe = |&index: &i32| {
                if is_valid {
                    describe_partition(services, id, index)
                } else {
                    refusal(index, ErrorCode::InvalidTopicException)
                }
            };
            let partitions = topic.partition_indexes.iter().map(describe).collect();
            TopicResponse::default().with_name(topic.name).with_partitions(partitions)
        });
        DescribeProducersResponse::default().with_topics(topics.collect())
    }
}

fn describe_partition<H: Host>(services: &Services<H>, topic: Option<TopicId>, index: i32) -> PartitionResponse {
    let Some(id) = topic.map(|topic| PartitionId { topic, index }) else {
        return refusal(index, ErrorCode::UnknownTopicOrPartition);
    };
    match services.replicas.local_partition(id) {
        Ok(partition) => PartitionResponse::default()
            .with_partition_index(index)
            .with_active_producers(states(&partition.producers())),
        Err(code) => refusal(index, code),
    }
}

fn refusal(index: i32, code: ErrorCode) -> PartitionResponse {
    PartitionResponse::default().with_partition_index(index).with_error_code(code.code())
}

fn states(producers: &Producers) -> Vec<ProducerState> {
    let transactions = producers.transactions();
    let state = |id: ProducerId, producer: Option<&Producer>| {
        let open = transactions.open(id);
        let last_batch = producer.and_then(|producer| producer.batches.back());
        let last_timestamp = producer.map(|producer| producer.last_timestamp).or(open.map(|open| open.since));
        ProducerState::default()
            .with_producer_id(WireProducerId(id.0))
            .with_producer_epoch(producers.epoch(id).map_or(NONE, i32::from))
            .with_last_sequence(last_batch.map_or(NONE, |last| last.last_sequence))
            .with_last_timestamp(last_timestamp.map_or(NONE.into(), |time| time.0))
            .with_coordinator_epoch(transactions.last_marker(id).map_or(NONE, |last| last.coordinator_epoch))
            .with_current_txn_start_offset(open.map_or(NONE.into(), |open| open.first.0))
    };
    // In `__consumer_offsets`, a producer has nothing but its open transaction until its first marker.
    let only_open = transactions.all_open().filter(|(id, _)| !producers.knows(*id)).map(|(id, _)| state(id, None));
    producers.iter().map(|(id, producer)| state(id, Some(producer))).chain(only_open).collect()
}

#[cfg(test)]
mod tests {
    use model::{Offset, ProducerStamp, Timestamp};

    use super::*;

    #[test]
    fn a_producer_is_described_by_its_last_batch() {
        let mut producers = Producers::default();
        for (at, timestamp) in [(0, 700), (2, 900), (4, 800)] {
            let (first_sequence, timestamp) = (at as i32, Timestamp(timestamp));
            let last_sequence = first_sequence + 1;
            let stamp = ProducerStamp { id: ProducerId(7), epoch: 3, first_sequence, last_sequence, timestamp };
            producers.note(&stamp, Offset(at), Offset(at + 2));
        }
        let state = ProducerState::default()
            .with_producer_id(WireProducerId(7))
            .with_producer_epoch(3)
            .with_last_sequence(5)
            .with_last_timestamp(800)
            .with_coordinator_epoch(-1)
            .with_current_txn_start_offset(-1);
        assert_eq!(states(&producers), [state]);
    }
}
