//! The errors of coordinators, and Kafka's codes for them.

use protocol::ErrorCode;
use protocol::messages::{StrBytes, error_message};
use roles::footprint::StateKind;
use roles::share::StateError;
use roles::{group, transaction};

/// Why a request to a coordinator failed. `E` is the error of its role.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum CoordinatorError<E = group::Refusal> {
    NotCoordinator,
    /// The coordinator is still replaying its log.
    Loading,
    /// The coordinator cannot write now, for example because too few replicas are in sync.
    Unavailable,
    /// The request would take this kind of state past its memory limit.
    Full(StateKind),
    Refused(E),
}

impl<E> CoordinatorError<E> {
    fn code_by(&self, refusal_code: impl FnOnce(&E) -> i16) -> i16 {
        match self {
            CoordinatorError::NotCoordinator => ErrorCode::NotCoordinator.code(),
            CoordinatorError::Loading => ErrorCode::CoordinatorLoadInProgress.code(),
            CoordinatorError::Unavailable | CoordinatorError::Full(_) => ErrorCode::CoordinatorNotAvailable.code(),
            CoordinatorError::Refused(refusal) => refusal_code(refusal),
        }
    }
}

impl CoordinatorError {
    pub(crate) fn code(&self) -> i16 {
        self.code_by(group_code)
    }

    /// The error message for a response, if there is more to say than the code.
    pub(crate) fn message(&self) -> Option<StrBytes> {
        match self {
            CoordinatorError::Refused(refusal) => Some(error_message(&refusal.to_string())),
            CoordinatorError::Full(kind) => Some(error_message(&super::limits::message(*kind))),
            CoordinatorError::NotCoordinator | CoordinatorError::Loading | CoordinatorError::Unavailable => None,
        }
    }
}

impl CoordinatorError<StateError> {
    pub(crate) fn share_code(&self) -> i16 {
        self.code_by(|error| match error {
            StateError::NotInitialized | StateError::Malformed => ErrorCode::InvalidRequest.code(),
            StateError::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch.code(),
            StateError::FencedStateEpoch => ErrorCode::FencedStateEpoch.code(),
        })
    }
}

impl CoordinatorError<transaction::Refusal> {
    /// `knows_fenced`: the request's version has PRODUCER_FENCED (KIP-588).
    pub(crate) fn transaction_code(&self, knows_fenced: bool) -> i16 {
        self.code_by(|refusal| transaction_code(refusal, knows_fenced))
    }
}

/// Kafka's error code for a refusal of the group coordinator.
pub(crate) fn group_code(refusal: &group::Refusal) -> i16 {
    use group::Refusal;

    match refusal {
        Refusal::InvalidGroupId => ErrorCode::InvalidGroupId,
        Refusal::InvalidSessionTimeout => ErrorCode::InvalidSessionTimeout,
        Refusal::UnknownMemberId => ErrorCode::UnknownMemberId,
        Refusal::MemberIdRequired(_) => ErrorCode::MemberIdRequired,
        Refusal::FencedInstanceId => ErrorCode::FencedInstanceId,
        Refusal::InconsistentGroupProtocol => ErrorCode::InconsistentGroupProtocol,
        Refusal::GroupMaxSizeReached | Refusal::ShareGroupFull => ErrorCode::GroupMaxSizeReached,
        Refusal::IllegalGeneration => ErrorCode::IllegalGeneration,
        Refusal::RebalanceInProgress => ErrorCode::RebalanceInProgress,
        Refusal::OffsetMetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
        Refusal::UnsupportedVersion => ErrorCode::UnsupportedVersion,
        Refusal::UnstableOffset => ErrorCode::UnstableOffsetCommit,
        Refusal::ShareStateChanging => ErrorCode::CoordinatorLoadInProgress,
        Refusal::GroupIdNotFound | Refusal::WrongGroupType => ErrorCode::GroupIdNotFound,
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

/// Kafka's error code for a refusal of the transaction coordinator. Clients before KIP-588 lack PRODUCER_FENCED.
fn transaction_code(refusal: &transaction::Refusal, knows_fenced: bool) -> i16 {
    use transaction::Refusal;

    match refusal {
        Refusal::Concurrent => ErrorCode::ConcurrentTransactions,
        Refusal::Fenced if knows_fenced => ErrorCode::ProducerFenced,
        Refusal::Fenced => ErrorCode::InvalidProducerEpoch,
        Refusal::UnknownProducer => ErrorCode::InvalidProducerIdMapping,
        Refusal::InvalidTimeout { .. } => ErrorCode::InvalidTransactionTimeout,
        Refusal::InvalidState => ErrorCode::InvalidTxnState,
        Refusal::NotFound => ErrorCode::TransactionalIdNotFound,
        Refusal::EmptyId => ErrorCode::InvalidRequest,
        Refusal::NeedsProducerId => ErrorCode::CoordinatorLoadInProgress,
    }
    .code()
}
