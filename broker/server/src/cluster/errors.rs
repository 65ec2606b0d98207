//! Kafka's error codes for the errors of the controller.

use protocol::ErrorCode;
use roles::controller;

use super::metadata::SubmitError;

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
        Refusal::UnacceptableCredential(_) => ErrorCode::UnacceptableCredential,
        Refusal::NoCredential => ErrorCode::ResourceNotFound,
        Refusal::PolicyViolation { .. } => ErrorCode::PolicyViolation,
    }
    .code()
}

/// The error message for a command that failed.
pub(crate) fn submit_message(error: &SubmitError) -> String {
    match error {
        SubmitError::NotController => {
            "this node is not the active controller; send the request to the active controller".into()
        }
        SubmitError::Refused(refusal) => refusal.to_string(),
        SubmitError::InDoubt => "the change may or may not have been applied; check, and retry if it was not".into(),
    }
}

/// The error code for a command that failed or whose outcome is unknown.
pub(crate) fn submit_code(error: &SubmitError) -> i16 {
    match error {
        SubmitError::NotController => ErrorCode::NotController.code(),
        SubmitError::Refused(refusal) => controller_code(refusal),
        SubmitError::InDoubt => ErrorCode::RequestTimedOut.code(),
    }
}
