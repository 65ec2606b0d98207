//! Before a leader appends the first batch of a transaction, it verifies the partition with the coordinator (KIP-890).
//!
//! Otherwise a delayed batch could open a transaction that no coordinator would ever end.

use std::sync::Arc;
use std::time::Duration;

use host::{Host, buggify};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::Name;
use roles::transaction::Writer;

use super::verification_queue;
use crate::api::Services;
use crate::replication::partition::Transaction;

const RETRY_BACKOFF: Duration = Duration::from_millis(20);
/// How long the leader retries. After that, the producer gets a retriable error.
const RETRY_TIME_MAX: Duration = Duration::from_secs(2);
/// In simulated runs, long enough for the transaction to be aborted in between.
const LATE_APPEND: Duration = Duration::from_millis(100);

/// How much of KIP-890 the version of a producer's request has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientSupport {
    None,
    /// It knows TRANSACTION_ABORTABLE.
    AbortableError,
    /// It also leaves it to the leader to add the partition to the transaction (transaction version 2).
    AddsPartitions,
}

impl ClientSupport {
    pub(crate) fn of_produce(version: i16) -> ClientSupport {
        match version {
            ..=10 => ClientSupport::None,
            11 => ClientSupport::AbortableError,
            12.. => ClientSupport::AddsPartitions,
        }
    }

    pub(crate) fn of_offset_commit(version: i16) -> ClientSupport {
        match version {
            ..=3 => ClientSupport::None,
            4 => ClientSupport::AbortableError,
            5.. => ClientSupport::AddsPartitions,
        }
    }
}

/// Ensures that the transaction includes this partition, unless `transaction`, which is what the partition's log has,
/// already decides that. Returns what to check the append against.
///
/// # Errors
/// The error code for the producer.
pub(crate) async fn verify_partition<H: Host>(
    services: &Arc<Services<H>>,
    writer: &Writer,
    partition: (Name, i32),
    transaction: Transaction,
    support: ClientSupport,
) -> Result<Transaction, i16> {
    if !transaction.needs_verification() {
        return Ok(transaction);
    }
    let (adds, deadline) = (support == ClientSupport::AddsPartitions, services.host.now() + RETRY_TIME_MAX);
    loop {
        let code = verification_queue::send(services, writer, &partition, adds).await;
        if code == NO_ERROR {
            if buggify!(services.host, "an append came long after its verification", 0.2) {
                services.host.sleep(LATE_APPEND).await;
            }
            return Ok(if adds { Transaction::Begun } else { transaction });
        }
        let error = match ErrorCode::try_from_code(code).unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
            // A coordinator of an earlier release responds with INVALID_TXN_STATE.
            ErrorCode::TransactionAbortable | ErrorCode::InvalidTxnState if support == ClientSupport::None => {
                ErrorCode::InvalidTxnState
            }
            ErrorCode::InvalidTxnState => ErrorCode::TransactionAbortable,
            ErrorCode::ConcurrentTransactions
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
            // The coordinator's metadata lacks this partition, or another one of the same request.
            | ErrorCode::UnknownTopicOrPartition
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::OperationNotAttempted => {
                if services.host.now() < deadline {
                    services.host.sleep(RETRY_BACKOFF).await;
                    continue;
                }
                // All clients retry after this error.
                ErrorCode::NotEnoughReplicas
            }
            error => error,
        };
        return Err(error.code());
    }
}
