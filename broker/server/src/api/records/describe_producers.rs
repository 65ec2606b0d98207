//! DescribeProducers: the active producers of a partition, according to this replica's log (KIP-664).

use host::Host;
use model::{PartitionId, Producers, TopicId};
use protocol::ErrorCode;
use protocol::messages::describe_producers_response::{PartitionResponse, ProducerState, TopicResponse};
use protocol::messages::{DescribeProducersRequest, DescribeProducersResponse, WireProducerId};

use crate::api::{Handler, RequestContext, Services};

const NONE: i32 = -1;

impl Handler for DescribeProducersRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeProducersResponse {
        let services = &context.services;
        let topics = request.topics.into_iter().map(|topic| {
            let id = services.cluster.applied.borrow().topic_ids.get(topic.name.as_str()).copied();
            let partitions =
                topic.partition_indexes.iter().map(|&index| describe_partition(services, id, index)).collect();
            TopicResponse::default().with_name(topic.name).with_partitions(partitions)
        });
        DescribeProducersResponse::default().with_topics(topics.collect())
    }
}

fn describe_partition<H: Host>(services: &Services<H>, topic: Option<TopicId>, index: i32) -> PartitionResponse {
    let response = PartitionResponse::default().with_partition_index(index);
    let refused = |code: ErrorCode| response.clone().with_error_code(code.code());
    let Some(id) = topic.map(|topic| PartitionId { topic, index }) else {
        return refused(ErrorCode::UnknownTopicOrPartition);
    };
    match services.replicas.local_partition(id) {
        Ok(partition) => response.with_active_producers(states(&partition.producers())),
        Err(code) => refused(code),
    }
}

fn states(producers: &Producers) -> Vec<ProducerState> {
    let transactions = producers.transactions();
    let state = |(id, producer): (model::ProducerId, &model::Producer)| {
        ProducerState::default()
            .with_producer_id(WireProducerId(id.0))
            .with_producer_epoch(i32::from(producer.epoch))
            .with_last_sequence(producer.batches.back().map_or(NONE, |last| last.last_sequence))
            .with_last_timestamp(producer.last_timestamp.0)
            .with_coordinator_epoch(transactions.last_marker(id).map_or(NONE, |last| last.coordinator_epoch))
            .with_current_txn_start_offset(transactions.open(id).map_or(NONE.into(), |open| open.first.0))
    };
    producers.iter().map(state).collect()
}

#[cfg(test)]
mod tests {
    use model::{Offset, ProducerId, ProducerStamp, Timestamp};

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
