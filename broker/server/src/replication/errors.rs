//! Kafka's error codes for the errors of a partition.

use model::SequenceError;
use protocol::ErrorCode;
use roles::replica::Refusal;
use storage::StorageError;

use super::partition::PartitionError;

/// The error code for the response.
pub(crate) fn error_code(error: &PartitionError) -> i16 {
    match error {
        PartitionError::Refused(refusal) => refusal_code(*refusal),
        PartitionError::Batch(_) => ErrorCode::CorruptMessage.code(),
        PartitionError::Storage(error) => storage_code(error),
        PartitionError::Remote(_) => ErrorCode::KafkaStorageError.code(),
        PartitionError::NoTransaction | PartitionError::InTransaction => ErrorCode::InvalidTxnState.code(),
        // All clients retry after this error.
        PartitionError::VerificationOutdated => ErrorCode::NotEnoughReplicas.code(),
        PartitionError::CoordinatorDeposed => ErrorCode::TransactionCoordinatorFenced.code(),
    }
}

pub(crate) fn refusal_code(refusal: Refusal) -> i16 {
    match refusal {
        Refusal::NotLeaderOrFollower => ErrorCode::NotLeaderOrFollower,
        Refusal::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch,
        Refusal::UnknownLeaderEpoch => ErrorCode::UnknownLeaderEpoch,
        Refusal::NotEnoughReplicas => ErrorCode::NotEnoughReplicas,
        Refusal::OutOfSequence(SequenceError::OutOfOrder { .. }) => ErrorCode::OutOfOrderSequenceNumber,
        Refusal::OutOfSequence(SequenceError::InvalidProducerEpoch { .. }) => ErrorCode::InvalidProducerEpoch,
        Refusal::OutOfSequence(SequenceError::UnknownProducer { .. }) => ErrorCode::UnknownProducerId,
        Refusal::OffsetOutOfRange => ErrorCode::OffsetOutOfRange,
        Refusal::OffsetNotAvailable => ErrorCode::OffsetNotAvailable,
        Refusal::UnknownReplica => ErrorCode::NotLeaderOrFollower,
        // Not an error on the wire: the response says where the logs part.
        Refusal::Diverging { .. } => return protocol::NO_ERROR,
    }
    .code()
}

fn storage_code(error: &StorageError) -> i16 {
    match error {
        StorageError::Batch(_) => ErrorCode::CorruptMessage,
        StorageError::OutOfRange { .. } => ErrorCode::OffsetOutOfRange,
        StorageError::Closed => ErrorCode::NotLeaderOrFollower,
        StorageError::Full { .. }
        | StorageError::TooManyFiles { .. }
        | StorageError::Failed { .. }
        | StorageError::Unreadable { .. }
        | StorageError::Corrupt { .. }
        | StorageError::Uncompactable { .. }
        | StorageError::Gap { .. } => ErrorCode::KafkaStorageError,
    }
    .code()
}
