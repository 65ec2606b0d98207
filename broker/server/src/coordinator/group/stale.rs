//! The responses that a deposed group coordinator must not send, because it lacks the latest members and offsets.

use roles::group::{Answer, Ask, Groups, Refusal};

use crate::coordinator::role::ResultFilter;

pub(super) fn needs_confirmation(request: &Ask) -> ResultFilter<Groups> {
    match request {
        // Group members resume from these offsets.
        Ask::Fetch(fetch) if fetch.only_stable => |_| true,
        Ask::Fetch(_) => |result| result.is_err(),
        // A commit that fails for any of these reasons ends in an exception for the application.
        Ask::Commit(_) | Ask::Stage { .. } => {
            |result| result.is_err_and(|error| is_fatal(error) || ends_membership(error))
        }
        // Descriptions stay available while too few replicas are in sync.
        request if !request.may_write() => |result| result == Err(&Refusal::FencedInstanceId),
        _ => |result| match result {
            Ok(Answer::Left(each) | Answer::OffsetsDeleted(each)) => {
                each.iter().any(|one| one.as_ref().is_err_and(is_fatal))
            }
            result => result.is_err_and(is_fatal),
        },
    }
}

/// The member has to join again.
fn ends_membership(refusal: &Refusal) -> bool {
    use Refusal::*;
    matches!(refusal, UnknownMemberId | IllegalGeneration | FencedMemberEpoch | StaleMemberEpoch)
}

/// True if the refusal depends on the group's state, and clients neither retry nor join again.
fn is_fatal(refusal: &Refusal) -> bool {
    use Refusal::*;
    match refusal {
        FencedInstanceId
        | UnreleasedInstanceId
        | InconsistentGroupProtocol
        | GroupMaxSizeReached
        | ShareGroupFull
        | GroupIdNotFound
        | WrongGroupType
        | NonEmptyGroup
        | GroupSubscribedToTopic
        | UnsupportedVersion => true,
        UnknownMemberId
        | IllegalGeneration
        | FencedMemberEpoch
        | StaleMemberEpoch
        | MemberIdRequired(_)
        | RebalanceInProgress
        | UnstableOffset
        | ShareStateChanging
        | InvalidGroupId
        | InvalidSessionTimeout
        | OffsetMetadataTooLarge
        | InvalidRegularExpression(_)
        | UnsupportedAssignor
        | InvalidRequest(_) => false,
    }
}
