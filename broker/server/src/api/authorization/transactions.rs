//! Guards of the requests of transactions.

use model::sorted::{SortedMap, SortedSet};
use protocol::ErrorCode;
use protocol::Operation::{Alter, Describe, IdempotentWrite};
use protocol::Resource::{Group, Topic, TransactionalId};
use protocol::kafka_4_4::{TXN_TOPIC_IDS_SINCE, topic_id, with_topic_id};
use protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use protocol::messages::describe_transactions_response::TransactionState;
use protocol::messages::txn_offset_commit_response::{TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic};
use protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    InitProducerIdRequest, ListTransactionsRequest, TopicName, TxnOffsetCommitRequest, WireProducerId,
    WriteTxnMarkersRequest,
};

use super::{Access, Guard, Guarded, merged, remove};
use crate::api::transactions::add_partitions::BATCHED_SINCE;

impl Guarded for InitProducerIdRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denial = match &self.transactional_id {
            Some(id) => access.denial(TransactionalId, id),
            None if access.permits_on_cluster(IdempotentWrite) || access.permits_on_any_topic() => None,
            None => access.cluster_denial(),
        };
        Guard::unless(denial, |code| {
            Self::Response::default().with_error_code(code).with_producer_id(WireProducerId(-1)).with_producer_epoch(-1)
        })
    }
}

impl Guarded for AddPartitionsToTxnRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        if BATCHED_SINCE <= access.version() {
            return Guard::unless(access.cluster_denial(), |code| Self::Response::default().with_error_code(code));
        }
        let topics = &self.v3_and_below_topics;
        let failed = |name: &TopicName, partitions: &mut dyn Iterator<Item = &i32>, code| {
            let failed = AddPartitionsToTxnPartitionResult::default().with_partition_error_code(code);
            let partitions = partitions.map(|&index| failed.clone().with_partition_index(index));
            AddPartitionsToTxnTopicResult::default()
                .with_name(name.clone())
                .with_results_by_partition(partitions.collect())
        };
        if let Some(code) = access.denial(TransactionalId, &self.v3_and_below_transactional_id) {
            let results = topics.iter().map(|topic| failed(&topic.name, &mut topic.partitions.iter(), code));
            return Guard::Denied(Self::Response::default().with_results_by_topic_v3_and_below(results.collect()));
        }
        let denials: Vec<_> = topics.iter().map(|topic| access.denial(Topic, &topic.name)).collect();
        // If any partition is denied, none is added. Only here does Kafka merge repeated partitions.
        Guard::unless(denials.iter().flatten().next().copied(), |_| {
            let mut distinct = SortedMap::<_, (_, SortedSet<i32>)>::new();
            for (topic, denial) in topics.iter().zip(denials) {
                distinct.entry(&topic.name).or_insert((denial, SortedSet::new())).1.extend(&topic.partitions);
            }
            let results = distinct.into_iter().map(|(name, (denial, partitions))| {
                failed(name, &mut partitions.iter(), denial.unwrap_or(ErrorCode::OperationNotAttempted.code()))
            });
            Self::Response::default().with_results_by_topic_v3_and_below(results.collect())
        })
    }
}

impl Guarded for AddOffsetsToTxnRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denial =
            access.denial(TransactionalId, &self.transactional_id).or_else(|| access.denial(Group, &self.group_id));
        Guard::unless(denial, |code| Self::Response::default().with_error_code(code))
    }
}

impl Guarded for EndTxnRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        Guard::unless(access.denial(TransactionalId, &self.transactional_id), |code| {
            Self::Response::default().with_error_code(code)
        })
    }
}

impl Guarded for TxnOffsetCommitRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let of_all =
            access.denial(TransactionalId, &self.transactional_id).or_else(|| access.denial(Group, &self.group_id));
        let denied = remove(
            &mut self.topics,
            |topic| {
                let id = (TXN_TOPIC_IDS_SINCE <= access.version()).then(|| topic_id(&topic.unknown_tagged_fields));
                of_all.or_else(|| access.topic_denial(&topic.name, id))
            },
            |topic, code| {
                let failed = TxnOffsetCommitResponsePartition::default().with_error_code(code);
                let partitions =
                    topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
                let result = TxnOffsetCommitResponseTopic::default().with_partitions(partitions.collect());
                result
                    .with_name(topic.name)
                    .with_unknown_tagged_fields(with_topic_id(topic_id(&topic.unknown_tagged_fields)))
            },
        );
        match of_all {
            Some(_) => Guard::Denied(Self::Response::default().with_topics(denied)),
            None => {
                let key =
                    |topic: &TxnOffsetCommitResponseTopic| (topic.name.clone(), topic_id(&topic.unknown_tagged_fields));
                let denied = merged(denied, key, |topic| &mut topic.partitions);
                Guard::adding(denied, |response| &mut response.topics)
            }
        }
    }
}

impl Guarded for WriteTxnMarkersRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        // Alter is for an operator who aborts a hanging transaction (KIP-664).
        let denial = if access.permits_on_cluster(Alter) { None } else { access.cluster_denial() };
        Guard::unless(denial, |code| {
            let failed = WritableTxnMarkerPartitionResult::default().with_error_code(code);
            let of_topic = |topic: &WritableTxnMarkerTopic| {
                let partitions =
                    topic.partition_indexes.iter().map(|&index| failed.clone().with_partition_index(index));
                WritableTxnMarkerTopicResult::default()
                    .with_name(topic.name.clone())
                    .with_partitions(partitions.collect())
            };
            let of_marker = |marker: &WritableTxnMarker| {
                let topics = marker.topics.iter().map(of_topic).collect();
                WritableTxnMarkerResult::default().with_producer_id(marker.producer_id).with_topics(topics)
            };
            Self::Response::default().with_markers(self.markers.iter().map(of_marker).collect())
        })
    }
}

impl Guarded for DescribeTransactionsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denied = remove(
            &mut self.transactional_ids,
            |id| access.denial(TransactionalId, id),
            |id, code| TransactionState::default().with_transactional_id(id).with_error_code(code),
        );
        let access = access.clone();
        Guard::then(move |response: &mut Self::Response| {
            for state in &mut response.transaction_states {
                state.topics.retain(|topic| access.permits(Describe, Topic, &topic.topic));
            }
            response.transaction_states.extend(denied);
        })
    }
}

impl Guarded for ListTransactionsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let access = access.clone();
        Guard::then(move |response: &mut Self::Response| {
            response.transaction_states.retain(|one| access.permits(Describe, TransactionalId, &one.transactional_id));
        })
    }
}
