//! Invariants of replication: leaders, epochs, high watermarks, in-sync sets and acknowledgements.

mod acks_are_honest;
mod commits_go_on;
mod committed_prefix_never_changes;
mod elected_leader_is_complete;
mod epochs_never_fall;
mod followers_are_dropped_on_time;
mod high_watermark_waits_for_in_sync;
mod in_sync_set_is_sane;
mod in_sync_set_is_stable;
mod leaders_count_what_followers_have;
mod leaders_fail_over;
mod nothing_comes_from_nowhere;
mod one_failure_stays_one_failure;
mod one_leader_an_epoch;
mod replicas_agree;
mod throttles_spare_those_in_sync;
mod truncation_spares_committed;

pub(super) use acks_are_honest::AcksAreHonest;
pub(super) use commits_go_on::CommitsGoOn;
pub(super) use committed_prefix_never_changes::CommittedPrefixNeverChanges;
pub(super) use elected_leader_is_complete::ElectedLeaderIsComplete;
pub(super) use epochs_never_fall::EpochsNeverFall;
pub(super) use followers_are_dropped_on_time::FollowersAreDroppedOnTime;
pub(super) use high_watermark_waits_for_in_sync::HighWatermarkWaitsForInSync;
pub(super) use in_sync_set_is_sane::InSyncSetIsSane;
pub(super) use in_sync_set_is_stable::InSyncSetIsStable;
pub(super) use leaders_count_what_followers_have::LeadersCountWhatFollowersHave;
pub(super) use leaders_fail_over::LeadersFailOver;
pub(super) use nothing_comes_from_nowhere::NothingComesFromNowhere;
pub(super) use one_failure_stays_one_failure::OneFailureStaysOneFailure;
pub(super) use one_leader_an_epoch::OneLeaderAnEpoch;
pub(super) use replicas_agree::ReplicasAgree;
pub(super) use throttles_spare_those_in_sync::ThrottlesSpareThoseInSync;
pub(super) use truncation_spares_committed::TruncationSparesCommitted;
