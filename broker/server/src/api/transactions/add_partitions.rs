//! AddPartitionsToTxn: adds partitions to a transaction, or verifies for a leader that they have been added.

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
use roles::transaction::{Answer, Ask, Transactions};

use super::{PRODUCER_FENCED_SINCE, writer};
use crate::api::{Handler, RequestContext, Services};

/// First version with several transactions in one request.
const BATCHED_SINCE: i16 = 4;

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

fn add_partitions<H: Host>(
    services: &Services<H>,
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
    let unknown: Vec<bool> = all().map(|(topic, index)| !exists(topic, index)).collect();
    let partitions: Vec<(Name, i32)> = all().map(|(topic, index)| (topic.name.as_str().into(), index)).collect();
    let count = partitions.len();
    let writer = writer(&transactional_id, producer_id, producer_epoch);
    let command = if verify_only { Ask::Verify { writer, partitions } } else { Ask::Add { writer, partitions } };
    let all_exist = !unknown.contains(&true);
    let missing = services.cluster.unknown(&image, ErrorCode::UnknownTopicOrPartition).code();
    let reply = all_exist.then(|| services.coordinators.send::<Transactions>(command));
    async move {
        let mut codes: Vec<i16> = match reply {
            // If any partition is unknown, none is added.
            None => {
                let code = |is_unknown| if is_unknown { missing } else { ErrorCode::OperationNotAttempted.code() };
                unknown.into_iter().map(code).collect()
            }
            Some(reply) => match reply.await {
                Ok(Answer::Verified(has)) => {
                    has.into_iter().map(|has| if has { NO_ERROR } else { ErrorCode::InvalidTxnState.code() }).collect()
                }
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
