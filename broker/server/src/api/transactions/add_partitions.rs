//! AddPartitionsToTxn: adds partitions to a transaction, or verifies for a leader that they have been added.

use std::sync::Arc;

use futures_util::future::join_all;
use host::Host;
use model::PartitionId;
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTransaction;
use protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, TopicName};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::Name;
use roles::transaction::{Answer, Ask};

use super::{PRODUCER_FENCED_SINCE, send, writer};
use crate::api::records::repeats::merge_repeats;
use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::is_internal;

/// First version with several transactions in one request.
pub(in crate::api) const BATCHED_SINCE: i16 = 4;

impl Handler for AddPartitionsToTxnRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AddPartitionsToTxnResponse {
        let (services, version) = (&context.services, context.version);
        let response = AddPartitionsToTxnResponse::default();
        if BATCHED_SINCE <= version {
            let transactions: Vec<_> = request
                .transactions
                .into_iter()
                .map(|transaction| add_partitions(services, version, transaction))
                .collect();
            return response.with_results_by_transaction(join_all(transactions).await);
        }
        let transaction = AddPartitionsToTxnTransaction::default()
            .with_transactional_id(request.v3_and_below_transactional_id)
            .with_producer_id(request.v3_and_below_producer_id)
            .with_producer_epoch(request.v3_and_below_producer_epoch)
            .with_topics(request.v3_and_below_topics);
        let result = add_partitions(services, version, transaction);
        response.with_results_by_topic_v3_and_below(result.await.topic_results)
    }
}

pub(super) fn add_partitions<H: Host>(
    services: &Arc<Services<H>>,
    version: i16,
    transaction: AddPartitionsToTxnTransaction,
) -> impl Future<Output = AddPartitionsToTxnResult> + Send + use<H> {
    let AddPartitionsToTxnTransaction { transactional_id, producer_id, producer_epoch, verify_only, topics, .. } =
        transaction;
    let image = services.cluster.image();
    let refusal = |name: &TopicName, index: i32| {
        // The earlier versions are those of clients, which add `__consumer_offsets` by AddOffsetsToTxn.
        if version < BATCHED_SINCE && is_internal(name) {
            return Some(ErrorCode::TopicAuthorizationFailed);
        }
        let known = image.topic_ids.get(name.as_str()).and_then(|&topic| image.partition(PartitionId { topic, index }));
        known.is_none().then(|| services.cluster.unknown(&image, ErrorCode::UnknownTopicOrPartition))
    };
    let mut topics: Vec<_> = topics.into_iter().map(|topic| (topic.name, topic.partitions)).collect();
    let is_refused = each(&topics).any(|(name, index)| refusal(name, index).is_some());
    // Otherwise Kafka's response repeats what the request repeats.
    if is_refused || verify_only {
        topics = merge_repeats(topics.into_iter(), |index| *index, std::mem::swap);
    }
    // If any partition is refused, none is added.
    let refusals: Vec<i16> = each(&topics)
        .map(|(name, index)| refusal(name, index).unwrap_or(ErrorCode::OperationNotAttempted).code())
        .collect();
    let partitions: Vec<(Name, i32)> = each(&topics).map(|(name, index)| (name.as_str().into(), index)).collect();
    let count = partitions.len();
    let writer = writer(&transactional_id, producer_id, producer_epoch);
    let command = if verify_only { Ask::Verify { writer, partitions } } else { Ask::Add { writer, partitions } };
    let reply = (!is_refused).then(|| send(services, command));
    async move {
        let verified = |has| if has { NO_ERROR } else { ErrorCode::TransactionAbortable.code() };
        let codes = match reply {
            None => refusals,
            Some(reply) => match reply.await {
                Ok(Answer::Verified(has)) => has.into_iter().map(verified).collect(),
                Ok(_) => vec![NO_ERROR; count],
                Err(error) => vec![error.transaction_code(PRODUCER_FENCED_SINCE <= version); count],
            },
        };
        let mut codes = codes.into_iter();
        let results = topics.into_iter().map(|(name, indexes)| {
            let partition = |(index, code)| {
                AddPartitionsToTxnPartitionResult::default().with_partition_index(index).with_partition_error_code(code)
            };
            let partitions = indexes.into_iter().zip(&mut codes).map(partition).collect();
            AddPartitionsToTxnTopicResult::default().with_name(name).with_results_by_partition(partitions)
        });
        AddPartitionsToTxnResult::default()
            .with_topic_results(results.collect())
            .with_transactional_id(transactional_id)
    }
}

fn each(topics: &[(TopicName, Vec<i32>)]) -> impl Iterator<Item = (&TopicName, i32)> {
    topics.iter().flat_map(|(name, indexes)| indexes.iter().map(move |&index| (name, index)))
}
