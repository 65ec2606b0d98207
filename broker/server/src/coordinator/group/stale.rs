//! The responses that a deposed group coordinator must not send, because it lacks the latest members and offsets.

use model::streams::Status;
use roles::group::streams::StreamsResponse;
use roles::group::{Answer, Ask, GroupRequest, GroupResponse, Groups, Refusal};

use crate::coordinator::role::ResultFilter;

pub(super) fn needs_confirmation(request: &GroupRequest) -> ResultFilter<Groups> {
    let GroupRequest::Base(request, _) = request else {
        return if request.may_write() { ends_streams_thread } else { |_| false };
    };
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
            Ok(GroupResponse::Base(Answer::Left(each) | Answer::OffsetsDeleted(each))) => {
                each.iter().any(|one| one.as_ref().is_err_and(is_fatal))
            }
            result => result.is_err_and(is_fatal),
        },
    }
}

/// The group's topology and tasks are state too, and so are the topics behind a status.
fn ends_streams_thread(result: Result<&GroupResponse, &Refusal>) -> bool {
    let fatal = [Status::MISSING_SOURCE_TOPICS, Status::INCORRECTLY_PARTITIONED_TOPICS];
    match result {
        Ok(GroupResponse::Streams(StreamsResponse::Assignment(assignment))) => {
            assignment.statuses.iter().any(|status| fatal.contains(&status.code))
        }
        Ok(_) => false,
        Err(refusal) => is_fatal(refusal) || matches!(refusal, Refusal::InvalidRequest(_)),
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
