//! Before a leader appends the first batch of a transaction, it verifies the partition with the coordinator (KIP-890).
//!
//! Otherwise a delayed batch could open a transaction that no coordinator would ever end.

use std::time::Duration;

use host::Host;
use protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::messages::{AddPartitionsToTxnRequest, WireProducerId, topic_name, transactional_id};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::Name;
use roles::transaction::{Answer, Ask, Transactions, Writer};

use crate::api::Services;
use crate::coordinator::{TRANSACTIONS_TOPIC, partition_of};

const VERSION: i16 = 4;
const RETRY_BACKOFF: Duration = Duration::from_millis(20);
/// How long the leader retries. After that, the producer gets a retriable error.
const RETRY_TIME_MAX: Duration = Duration::from_secs(2);

/// Ensures that the transaction includes this partition. With `adds` the partition is added now; without it, the
/// producer must already have sent AddPartitionsToTxn.
///
/// # Errors
/// The error code for the producer.
pub(crate) async fn verify_partition<H: Host>(
    services: &Services<H>,
    writer: &Writer,
    partition: (Name, i32),
    adds: bool,
) -> Result<(), i16> {
    let deadline = services.host.now() + RETRY_TIME_MAX;
    loop {
        let code = send_to_coordinator(services, writer, &partition, adds).await;
        let retriable = [
            ErrorCode::ConcurrentTransactions,
            ErrorCode::CoordinatorLoadInProgress,
            ErrorCode::CoordinatorNotAvailable,
            ErrorCode::NotCoordinator,
        ];
        match code {
            NO_ERROR => return Ok(()),
            code if !retriable.iter().any(|error| error.code() == code) => {
                let is_fenced = code == ErrorCode::ProducerFenced.code();
                return Err(if is_fenced { ErrorCode::InvalidProducerEpoch.code() } else { code });
            }
            // All clients retry after this error.
            _ if deadline <= services.host.now() => return Err(ErrorCode::NotEnoughReplicas.code()),
            _ => services.host.sleep(RETRY_BACKOFF).await,
        }
    }
}

async fn send_to_coordinator<H: Host>(
    services: &Services<H>,
    writer: &Writer,
    partition: &(Name, i32),
    adds: bool,
) -> i16 {
    let leader = {
        let image = services.cluster.applied.borrow();
        partition_of(&image, TRANSACTIONS_TOPIC, &writer.id).and_then(|id| image.partition(id)?.leader)
    };
    let unavailable = ErrorCode::CoordinatorNotAvailable.code();
    let Some(leader) = leader else { return unavailable };
    let (writer, partitions) = (writer.clone(), vec![partition.clone()]);
    if leader == services.config.node_id {
        let command = if adds { Ask::Add { writer, partitions } } else { Ask::Verify { writer, partitions } };
        return match services.coordinators.send::<Transactions>(command).await {
            Ok(Answer::Verified(has)) if has != [true] => ErrorCode::InvalidTxnState.code(),
            Ok(_) => NO_ERROR,
            Err(error) => error.transaction_code(true),
        };
    }
    let topic =
        AddPartitionsToTxnTopic::default().with_name(topic_name(&partition.0)).with_partitions(vec![partition.1]);
    let transaction = AddPartitionsToTxnTransaction::default()
        .with_transactional_id(transactional_id(&writer.id))
        .with_producer_id(WireProducerId(writer.producer.0))
        .with_producer_epoch(writer.epoch)
        .with_verify_only(!adds)
        .with_topics(vec![topic]);
    let request = AddPartitionsToTxnRequest::default().with_transactions(vec![transaction]);
    let Ok(response) = services.cluster.call_broker(leader, VERSION, &request).await else { return unavailable };
    let results = response.results_by_transaction.iter().flat_map(|one| &one.topic_results);
    let codes = results.flat_map(|topic| &topic.results_by_partition).map(|one| one.partition_error_code);
    [response.error_code].into_iter().chain(codes).find(|code| *code != NO_ERROR).unwrap_or(NO_ERROR)
}
