//! Promises over the trace: what brokers witnessed of themselves, judged event by event.
//!
//! Each promise sees an event together with the [`World`] as it was just before. They use what brokers say of their logs,
//! never what they say of each other's, and stay silent about stretches of a log that nobody witnessed.

mod a_transaction_has_one_decision;
mod acks_are_honest;
mod batches_are_packed_as_ordered;
mod cause;
mod commits_go_on;
mod committed_prefix_never_changes;
mod compaction_acts_in_time;
mod compaction_keeps_the_last;
mod converges_after_healing;
mod coordinators_know_their_log;
mod coordinators_tell_what_is_committed;
mod damage_stays_with_its_log;
mod deletion_needs_an_order;
mod deposed_controller_steps_down;
mod disks_hold_what_logs_say;
mod elected_leader_is_complete;
mod epochs_never_fall;
mod frequent;
mod high_watermark_waits_for_in_sync;
mod in_sync_set_is_sane;
mod indexes_equal_a_scan;
mod leaders_are_given_back;
mod leaders_count_what_followers_have;
mod levels_are_as_ordered;
mod lifted_throttles_hold_nobody_back;
mod logs_lie_where_ordered;
mod memory_stays_within_budget;
mod metadata_agrees;
mod metadata_is_understood;
mod nodes_come_and_go_as_ordered;
mod nothing_comes_from_nowhere;
mod offsets_keep_their_order;
mod one_failure_stays_one_failure;
mod one_leader_an_epoch;
mod producer_state_is_its_rebuild;
mod quorum_commits_by_majority;
mod readers_get_past_what_is_gone;
mod recovery_keeps_synced;
mod replicas_agree;
mod restores_reuse_nothing;
mod retention_acts_in_time;
mod retention_takes_what_it_may;
mod shadow;
mod snapshots_stand_for_the_committed;
mod throttles_spare_those_in_sync;
mod transactions_are_decided_in_time;
mod transactions_are_what_the_log_tells;
mod transactions_have_their_own_records;
mod truncation_spares_committed;
mod voters_change_one_at_a_time;
mod what_waits_is_answered;
mod whereabouts;
mod world;

use evidence::{Acks, Entry};

use crate::Expectations;
pub(crate) use compaction_keeps_the_last::NAME as COMPACTION;
pub(crate) use converges_after_healing::ConvergesAfterHealing;
pub(crate) use frequent::Frequent;
pub(crate) use retention_takes_what_it_may::NAME as RETENTION;
pub(crate) use whereabouts::whereabouts;
pub(crate) use world::{NodeId, World};

/// One promise over the trace.
pub(crate) trait Promise: Send + CloneBoxed {
    /// The promise, a sentence.
    fn name(&self) -> &'static str;

    /// Which of the facts that come by the thousand it must see. It sees every other entry anyway.
    fn frequent(&self) -> &'static [Frequent] {
        &[]
    }

    /// Whether restoring a backup also takes this invariant back to its state at the time of the backup.
    fn is_rolled_back_by_restore(&self) -> bool {
        true
    }

    /// Takes the next entry; `before` is the world without it.
    ///
    /// # Errors
    /// Why the promise is broken.
    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String>;

    /// Judges the world as the run left it.
    ///
    /// # Errors
    /// As above.
    fn at_end(&self, _world: &World) -> Result<(), String> {
        Ok(())
    }

    /// How many facts were judged; with none the promise is unknown.
    fn judged(&self) -> u64;

    /// What was not kept and the claims allow.
    fn allowed(&self) -> Option<String> {
        None
    }
}

/// `Clone` for invariants behind a `dyn`: a backup of the cluster copies them too.
pub(crate) trait CloneBoxed {
    fn clone_boxed(&self) -> Box<dyn Promise>;
}

impl<P: Promise + Clone + 'static> CloneBoxed for P {
    fn clone_boxed(&self) -> Box<dyn Promise> {
        Box::new(self.clone())
    }
}

/// True of a promise that is judged by what every client was heard to do.
pub(crate) fn needs_all_clients(promise: &str) -> bool {
    [
        "nothing comes from nowhere",
        "logs lie where they were ordered to",
        "retention acts in time",
        "compaction acts in time",
        "the metadata have the version that was ordered",
        "nodes come and go as ordered",
        "one failure stays one failure",
        "batches are compressed as ordered",
        "a lifted throttle holds nobody back",
        "leaders are given back",
    ]
    .contains(&promise)
}

/// True of a promise that is judged by what brokers witnessed.
pub(crate) fn is_of_the_trace(promise: &str) -> bool {
    let strictest = Expectations {
        claims: evidence::Claims::default(),
        flush_on_commit: true,
        producers_retry: false,
        unavailable_at_most: None,
    };
    promise == converges_after_healing::NAME || promises(&strictest).iter().any(|known| known.name() == promise)
}

/// All of them.
pub(crate) fn promises(expectations: &Expectations) -> Vec<Box<dyn Promise>> {
    let unclean = expectations.claims.unclean_election;
    let mut promises: Vec<Box<dyn Promise>> = vec![
        Box::<one_leader_an_epoch::OneLeaderAnEpoch>::default(),
        Box::<epochs_never_fall::EpochsNeverFall>::default(),
        Box::<committed_prefix_never_changes::CommittedPrefixNeverChanges>::default(),
        Box::<replicas_agree::ReplicasAgree>::default(),
        Box::new(elected_leader_is_complete::ElectedLeaderIsComplete::new(unclean)),
        Box::new(high_watermark_waits_for_in_sync::HighWatermarkWaitsForInSync::new(unclean)),
        Box::<in_sync_set_is_sane::InSyncSetIsSane>::default(),
        Box::new(leaders_count_what_followers_have::LeadersCountWhatFollowersHave::new(expectations.flush_on_commit)),
        Box::<throttles_spare_those_in_sync::ThrottlesSpareThoseInSync>::default(),
        Box::<truncation_spares_committed::TruncationSparesCommitted>::default(),
        Box::<deletion_needs_an_order::DeletionNeedsAnOrder>::default(),
        Box::<restores_reuse_nothing::RestoresReuseNothing>::default(),
        Box::<offsets_keep_their_order::OffsetsKeepTheirOrder>::default(),
        Box::<nothing_comes_from_nowhere::NothingComesFromNowhere>::default(),
        Box::<recovery_keeps_synced::RecoveryKeepsSynced>::default(),
        Box::<indexes_equal_a_scan::IndexesEqualAScan>::default(),
        Box::<disks_hold_what_logs_say::DisksHoldWhatLogsSay>::default(),
        Box::<damage_stays_with_its_log::DamageStaysWithItsLog>::default(),
        Box::<retention_takes_what_it_may::RetentionTakesWhatItMay>::default(),
        Box::new(producer_state_is_its_rebuild::ProducerStateIsItsRebuild::new(expectations.flush_on_commit)),
        Box::<compaction_keeps_the_last::CompactionKeepsTheLast>::default(),
        Box::<readers_get_past_what_is_gone::ReadersGetPastWhatIsGone>::default(),
        Box::<metadata_agrees::MetadataAgrees>::default(),
        Box::<metadata_is_understood::MetadataIsUnderstood>::default(),
        Box::<snapshots_stand_for_the_committed::SnapshotsStandForTheCommitted>::default(),
        Box::<quorum_commits_by_majority::QuorumCommitsByMajority>::default(),
        Box::<voters_change_one_at_a_time::VotersChangeOneAtATime>::default(),
        Box::<deposed_controller_steps_down::DeposedControllerStepsDown>::default(),
        Box::<coordinators_tell_what_is_committed::CoordinatorsTellWhatIsCommitted>::default(),
        Box::<coordinators_know_their_log::CoordinatorsKnowTheirLog>::default(),
        Box::<transactions_are_what_the_log_tells::TransactionsAreWhatTheLogTells>::default(),
        Box::<a_transaction_has_one_decision::ATransactionHasOneDecision>::default(),
        Box::<transactions_have_their_own_records::TransactionsHaveTheirOwnRecords>::default(),
        Box::<transactions_are_decided_in_time::TransactionsAreDecidedInTime>::default(),
        Box::<logs_lie_where_ordered::LogsLieWhereOrdered>::default(),
        Box::<retention_acts_in_time::RetentionActsInTime>::default(),
        Box::<compaction_acts_in_time::CompactionActsInTime>::default(),
        Box::<levels_are_as_ordered::LevelsAreAsOrdered>::default(),
        Box::<nodes_come_and_go_as_ordered::NodesComeAndGoAsOrdered>::default(),
        Box::<one_failure_stays_one_failure::OneFailureStaysOneFailure>::default(),
        Box::<batches_are_packed_as_ordered::BatchesArePackedAsOrdered>::default(),
        Box::<lifted_throttles_hold_nobody_back::LiftedThrottlesHoldNobodyBack>::default(),
        Box::<leaders_are_given_back::LeadersAreGivenBack>::default(),
        Box::<memory_stays_within_budget::MemoryStaysWithinBudget>::default(),
        Box::<commits_go_on::CommitsGoOn>::default(),
        Box::new(what_waits_is_answered::WhatWaitsIsAnswered::new(expectations.flush_on_commit)),
    ];
    // With acks=0 nobody is told anything.
    if expectations.claims.acks != Acks::None {
        promises.push(Box::new(acks_are_honest::AcksAreHonest::new(expectations.flush_on_commit)));
    }
    promises
}
