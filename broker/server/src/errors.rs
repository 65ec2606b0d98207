//! Our refusals in the words of the wire.

use model::SequenceError;
use protocol::ErrorCode;
use protocol::messages::ApiKey;
use roles::controller;
use roles::group;
use roles::replica::Refusal;
use roles::transaction;
use storage::StorageError;

use crate::cluster::metadata::SubmitError;
use crate::replication::partition::PartitionError;

/// The error code that a client is told.
pub(crate) fn error_code(error: &PartitionError) -> i16 {
    match error {
        PartitionError::Refused(refusal) => refusal_code(*refusal),
        PartitionError::Batch(_) => ErrorCode::CorruptMessage.code(),
        PartitionError::Storage(error) => storage_code(error),
        PartitionError::NoTransaction => ErrorCode::InvalidTxnState.code(),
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

/// The refusals of a group's coordinator, by Kafka's name for each.
pub(crate) fn group_code(refusal: &group::Refusal) -> i16 {
    use group::Refusal;

    match refusal {
        Refusal::InvalidGroupId => ErrorCode::InvalidGroupId,
        Refusal::InvalidSessionTimeout => ErrorCode::InvalidSessionTimeout,
        Refusal::UnknownMemberId => ErrorCode::UnknownMemberId,
        Refusal::MemberIdRequired(_) => ErrorCode::MemberIdRequired,
        Refusal::FencedInstanceId => ErrorCode::FencedInstanceId,
        Refusal::InconsistentGroupProtocol => ErrorCode::InconsistentGroupProtocol,
        Refusal::GroupMaxSizeReached => ErrorCode::GroupMaxSizeReached,
        Refusal::IllegalGeneration => ErrorCode::IllegalGeneration,
        Refusal::RebalanceInProgress => ErrorCode::RebalanceInProgress,
        Refusal::OffsetMetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
        Refusal::UnstableOffset => ErrorCode::UnstableOffsetCommit,
        Refusal::GroupIdNotFound => ErrorCode::GroupIdNotFound,
        Refusal::NonEmptyGroup => ErrorCode::NonEmptyGroup,
        Refusal::GroupSubscribedToTopic => ErrorCode::GroupSubscribedToTopic,
        Refusal::FencedMemberEpoch => ErrorCode::FencedMemberEpoch,
        Refusal::StaleMemberEpoch => ErrorCode::StaleMemberEpoch,
        Refusal::UnreleasedInstanceId => ErrorCode::UnreleasedInstanceId,
        Refusal::InvalidRegularExpression(_) => ErrorCode::InvalidRegularExpression,
        Refusal::UnsupportedAssignor => ErrorCode::UnsupportedAssignor,
        Refusal::InvalidRequest(_) => ErrorCode::InvalidRequest,
    }
    .code()
}

/// The refusals of a coordinator of transactions, by Kafka's name for each. Clients of before KIP-588 know another word for a fenced one.
pub(crate) fn transaction_code(refusal: &transaction::Refusal, knows_fenced: bool) -> i16 {
    use transaction::Refusal;

    match refusal {
        Refusal::Concurrent => ErrorCode::ConcurrentTransactions,
        Refusal::Fenced if knows_fenced => ErrorCode::ProducerFenced,
        Refusal::Fenced => ErrorCode::InvalidProducerEpoch,
        Refusal::UnknownProducer => ErrorCode::InvalidProducerIdMapping,
        Refusal::InvalidTimeout { .. } => ErrorCode::InvalidTransactionTimeout,
        Refusal::InvalidState => ErrorCode::InvalidTxnState,
        Refusal::NotFound => ErrorCode::TransactionalIdNotFound,
    }
    .code()
}

/// The controller's refusals, by Kafka's name for each.
pub(crate) fn controller_code(refusal: &controller::Refusal) -> i16 {
    use controller::Refusal;

    match refusal {
        Refusal::BrokerIdNotRegistered(_) => ErrorCode::BrokerIdNotRegistered,
        Refusal::StaleBrokerEpoch { .. } => ErrorCode::StaleBrokerEpoch,
        Refusal::DuplicateBrokerRegistration { .. } => ErrorCode::DuplicateBrokerRegistration,
        Refusal::UnknownTopicId => ErrorCode::UnknownTopicId,
        Refusal::UnknownTopicOrPartition => ErrorCode::UnknownTopicOrPartition,
        Refusal::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch,
        Refusal::InvalidUpdateVersion => ErrorCode::InvalidUpdateVersion,
        Refusal::NotController => ErrorCode::NotController,
        Refusal::IneligibleReplica(_) => ErrorCode::IneligibleReplica,
        Refusal::NotReplica(_) => ErrorCode::NotLeaderOrFollower,
        Refusal::InvalidRequest(_) => ErrorCode::InvalidRequest,
        Refusal::InvalidTopic(_) => ErrorCode::InvalidTopicException,
        Refusal::TopicAlreadyExists(_) => ErrorCode::TopicAlreadyExists,
        Refusal::InvalidPartitions(_) | Refusal::NoMorePartitions { .. } => ErrorCode::InvalidPartitions,
        Refusal::InvalidReplicationFactor { .. } | Refusal::OtherReplicationFactor { .. } => {
            ErrorCode::InvalidReplicationFactor
        }
        Refusal::PreferredLeaderNotAvailable => ErrorCode::PreferredLeaderNotAvailable,
        Refusal::NoEligibleLeader => ErrorCode::EligibleLeadersNotAvailable,
        Refusal::ElectionNotNeeded => ErrorCode::ElectionNotNeeded,
        Refusal::NoReassignmentInProgress => ErrorCode::NoReassignmentInProgress,
        Refusal::InvalidReplicaAssignment(_) => ErrorCode::InvalidReplicaAssignment,
        Refusal::InvalidConfig(_) => ErrorCode::InvalidConfig,
        Refusal::InvalidLevel(_) => ErrorCode::InvalidUpdateVersion,
        Refusal::UnsupportedVersion(_) => ErrorCode::UnsupportedVersion,
        Refusal::PolicyViolation { .. } => ErrorCode::PolicyViolation,
    }
    .code()
}

/// The same for people.
pub(crate) fn submit_message(error: &SubmitError) -> String {
    match error {
        SubmitError::NotController => "this node is not the active controller: ask that one".into(),
        SubmitError::Refused(refusal) => refusal.to_string(),
        SubmitError::InDoubt => "nobody knows yet whether it was done: look, and ask again".into(),
    }
}

/// Why a command was not carried out, or nobody knows.
pub(crate) fn submit_code(error: &SubmitError) -> i16 {
    match error {
        SubmitError::NotController => ErrorCode::NotController.code(),
        SubmitError::Refused(refusal) => controller_code(refusal),
        SubmitError::InDoubt => ErrorCode::RequestTimedOut.code(),
    }
}

/// Codes that came later than the first versions of their APIs: up to which version clients may not know one, and what they are told in its
/// place. Both have a client look for the leader, and try again; of a code that it does not know it would make an error for its user.
const NEWER_CODES: [(ApiKey, i16, ErrorCode, ErrorCode); 4] = [
    (ApiKey::Produce, 3, ErrorCode::KafkaStorageError, ErrorCode::NotLeaderOrFollower),
    (ApiKey::Fetch, 5, ErrorCode::KafkaStorageError, ErrorCode::NotLeaderOrFollower),
    (ApiKey::ListOffsets, 4, ErrorCode::OffsetNotAvailable, ErrorCode::LeaderNotAvailable),
    (ApiKey::DeleteRecords, 1, ErrorCode::OffsetNotAvailable, ErrorCode::LeaderNotAvailable),
];

/// `code` in words that clients know which ask in this version.
pub(crate) fn known_to(api: ApiKey, version: i16, code: i16) -> i16 {
    let is_newer = |&&(of, last, newer, _): &&(ApiKey, i16, ErrorCode, ErrorCode)| {
        of == api && version <= last && newer.code() == code
    };
    NEWER_CODES.iter().find(is_newer).map_or(code, |(.., older)| older.code())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_told_no_code_that_is_younger_than_they_are() {
        let told = |version, code: ErrorCode| known_to(ApiKey::ListOffsets, version, code.code());
        assert_eq!(told(4, ErrorCode::OffsetNotAvailable), ErrorCode::LeaderNotAvailable.code());
        assert_eq!(told(5, ErrorCode::OffsetNotAvailable), ErrorCode::OffsetNotAvailable.code());
        assert_eq!(told(1, ErrorCode::NotLeaderOrFollower), ErrorCode::NotLeaderOrFollower.code());
    }
}
