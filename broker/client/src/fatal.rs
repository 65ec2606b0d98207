//! The errors after which Kafka's Java client or librdkafka cannot continue.
//!
//! This client reports each as a trace event, so that the simulator notices a broker that returns one without a cause,
//! even where this client could carry on.

use std::fmt::Debug;

use host::Host;
use model::{Event, FatalError};
use protocol::ErrorCode::{self, *};
use protocol::messages::ApiKey;

pub(crate) fn report<H: Host>(host: &H, api: impl Debug, code: ErrorCode, kind: FatalError) {
    host.witness(Event::ClientFailed { request: format!("{api:?}"), error: format!("{code:?}"), kind });
}

/// For a member of a group. The Java consumer throws from `poll` on every error that it does not expect, even if that
/// is retriable for other requests.
pub(crate) fn of_member(api: ApiKey, code: ErrorCode) -> Option<FatalError> {
    match (api, code) {
        (_, NotCoordinator | CoordinatorNotAvailable | UnknownMemberId)
        | (ApiKey::JoinGroup, CoordinatorLoadInProgress | MemberIdRequired | RebalanceInProgress)
        | (ApiKey::SyncGroup, IllegalGeneration | RebalanceInProgress)
        | (ApiKey::ConsumerGroupHeartbeat, CoordinatorLoadInProgress | FencedMemberEpoch) => None,
        (ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::Heartbeat, FencedInstanceId)
        | (ApiKey::JoinGroup, InconsistentGroupProtocol | InvalidSessionTimeout | GroupMaxSizeReached)
        | (
            ApiKey::ConsumerGroupHeartbeat,
            FencedInstanceId | UnreleasedInstanceId | GroupMaxSizeReached | GroupIdNotFound,
        ) => Some(FatalError::Excluded),
        (ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::ConsumerGroupHeartbeat, _) => Some(FatalError::Unexpected),
        _ => None,
    }
}

/// For the heartbeat of a Kafka Streams thread.
pub(crate) fn of_streams_member(code: ErrorCode) -> Option<FatalError> {
    match code {
        NotCoordinator | CoordinatorNotAvailable | CoordinatorLoadInProgress | UnknownMemberId | FencedMemberEpoch => {
            None
        }
        GroupMaxSizeReached => Some(FatalError::Excluded),
        _ => Some(FatalError::Unexpected),
    }
}

/// For a transactional producer. `fenced` describes it, in case the error says that it has lost its epoch or its
/// transaction. After the other errors it retries, or aborts the transaction.
pub(crate) fn of_transactional(api: ApiKey, code: ErrorCode, fenced: FatalError) -> Option<FatalError> {
    match (api, code) {
        (_, code) if code.is_retriable() => None,
        (_, ConcurrentTransactions) | (ApiKey::Produce, InvalidProducerEpoch | InvalidTxnState) => None,
        (_, InvalidProducerEpoch | ProducerFenced | InvalidTxnState | InvalidProducerIdMapping) => Some(fenced),
        (ApiKey::InitProducerId, InvalidTransactionTimeout) => Some(FatalError::Excluded),
        (_, TransactionalIdAuthorizationFailed | UnsupportedVersion) => Some(FatalError::Unexpected),
        (ApiKey::Produce | ApiKey::AddPartitionsToTxn, _)
        | (_, TransactionAbortable)
        | (ApiKey::EndTxn | ApiKey::AddOffsetsToTxn, UnknownProducerId)
        | (ApiKey::AddOffsetsToTxn | ApiKey::TxnOffsetCommit, GroupAuthorizationFailed)
        | (ApiKey::TxnOffsetCommit, FencedInstanceId | UnknownMemberId | IllegalGeneration) => None,
        _ => Some(FatalError::Unexpected),
    }
}

/// For an idempotent producer without transactions, whose earlier batches in the partition were all acknowledged. The
/// Java client continues with a new epoch, but librdkafka gives up.
pub(crate) fn of_idempotent(code: ErrorCode, may_be_written: bool) -> Option<FatalError> {
    match code {
        OutOfOrderSequenceNumber => Some(FatalError::OutOfSequence),
        UnknownProducerId if may_be_written => Some(FatalError::UnknownProducer),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rebalance_is_fatal_for_a_producer_unless_the_error_is_one_that_it_knows() {
        let of = |code| of_transactional(ApiKey::TxnOffsetCommit, code, FatalError::Excluded);
        assert_eq!([of(IllegalGeneration), of(UnknownMemberId), of(NotCoordinator)], [None; 3]);
        assert_eq!([of(StaleMemberEpoch), of(RebalanceInProgress)], [Some(FatalError::Unexpected); 2]);
    }
}
