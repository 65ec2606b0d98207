//! AddPartitionsToTxn: adds partitions to a transaction, or verifies for a leader that they have been added.

use std::sync::Arc;

use futures_util::future::join_all;
use host::Host;
use model::PartitionId;
use protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult, AddPartitionsToTxnTopicResult,
};
use protocol::messages::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::Name;
use roles::transaction::{Answer, Ask};

use super::{PRODUCER_FENCED_SINCE, send, writer};
use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::is_internal;

/// First version with several transactions in one request.
pub(super) const BATCHED_SINCE: i16 = 4;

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
    let exists = |topic: &AddPartitionsToTxnTopic, index: i32| {
        let id = image.topic_ids.get(topic.name.as_str());
        id.is_some_and(|&topic| image.partition(PartitionId { topic, index }).is_some())
    };
    let all = || topics.iter().flat_map(|topic| topic.partitions.iter().map(move |&index| (topic, index)));
    let refusal = |(topic, index): (&AddPartitionsToTxnTopic, i32)| {
        // The earlier versions are those of clients, which add `__consumer_offsets` by AddOffsetsToTxn.
        if version < BATCHED_SINCE && is_internal(&topic.name) {
            return Some(ErrorCode::TopicAuthorizationFailed);
        }
        (!exists(topic, index)).then(|| services.cluster.unknown(&image, ErrorCode::UnknownTopicOrPartition))
    };
    let refusals: Vec<Option<ErrorCode>> = all().map(refusal).collect();
    let partitions: Vec<(Name, i32)> = all().map(|(topic, index)| (topic.name.as_str().into(), index)).collect();
    let count = partitions.len();
    let writer = writer(&transactional_id, producer_id, producer_epoch);
    let command = if verify_only { Ask::Verify { writer, partitions } } else { Ask::Add { writer, partitions } };
    let reply = refusals.iter().all(Option::is_none).then(|| send(services, command));
    async move {
        let mut codes: Vec<i16> = match reply {
            // If any partition is refused, none is added.
            None => {
                refusals.into_iter().map(|error| error.unwrap_or(ErrorCode::OperationNotAttempted).code()).collect()
            }
            Some(reply) => match reply.await {
                Ok(Answer::Verified(has)) => has
                    .into_iter()
                    .map(|has| if has { NO_ERROR } else { ErrorCode::TransactionAbortable.code() })
                    .collect(),
                Ok(_) => vec![NO_ERROR; count],
                Err(error) => vec![error.transaction_code(PRODUCER_FENCED_SINCE <= version); count],
            },
        };
        codes.reverse();
        let results = topics.into_iter().map(|topic| {
            let partition = |index: i32| {
                let code = codes.pop().unwrap_or(NO_ERROR);
                AddPartitionsToTxnPartitionResult::default().with_partition_index(index).with_partition_error_code(code)
            };
            let partitions = topic.partitions.into_iter().map(partition).collect();
            AddPartitionsToTxnTopicResult::default().with_name(topic.name).with_results_by_partition(partitions)
        });
        AddPartitionsToTxnResult::default()
            .with_topic_results(results.collect())
            .with_transactional_id(transactional_id)
    }
}
