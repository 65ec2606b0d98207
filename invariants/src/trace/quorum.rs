//! Invariants of the metadata quorum: commits, voters, snapshots and the metadata image.

mod brokers_are_fenced_on_time;
mod deposed_controller_steps_down;
mod metadata_agrees;
mod metadata_is_understood;
mod quorum_commits_by_majority;
mod snapshots_stand_for_the_committed;
mod voters_change_one_at_a_time;

pub(super) use brokers_are_fenced_on_time::BrokersAreFencedOnTime;
pub(super) use deposed_controller_steps_down::DeposedControllerStepsDown;
pub(super) use metadata_agrees::MetadataAgrees;
pub(super) use metadata_is_understood::MetadataIsUnderstood;
pub(super) use quorum_commits_by_majority::QuorumCommitsByMajority;
pub(super) use snapshots_stand_for_the_committed::SnapshotsStandForTheCommitted;
pub(super) use voters_change_one_at_a_time::VotersChangeOneAtATime;
