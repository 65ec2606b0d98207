//! Invariants over the trace, checked event by event.
//!
//! Each invariant sees an event with the [`World`] just before it. It uses only what brokers report about their own
//! logs, and ignores offset ranges that the trace does not cover.

mod admin;
mod consumers;
mod converges_after_healing;
mod episodes;
mod fates;
mod frequent;
mod groups;
mod holdup;
mod quorum;
mod replaced_disks;
mod replication;
mod requests;
mod responses;
mod security;
mod shadow;
mod share;
mod storage;
mod transactions;
mod whereabouts;
mod world;

use evidence::Entry;

use crate::{Clue, Expectations};
pub(crate) use converges_after_healing::ConvergesAfterHealing;
pub(crate) use fates::Fates;
pub(crate) use frequent::Frequent;
pub(crate) use storage::{COMPACTION, RETENTION};
pub(crate) use whereabouts::whereabouts;
pub use world::Timeouts;
pub(crate) use world::{Excusable, NodeId, World};

/// One invariant over the trace. A backup of the cluster clones it.
pub(crate) trait Invariant: Send + dyn_clone::DynClone {
    /// The invariant's name, a sentence.
    fn name(&self) -> &'static str;

    /// The high-volume events that it needs. It always sees all other entries.
    fn frequent(&self) -> &'static [Frequent] {
        &[]
    }

    /// Whether this invariant needs the trace events of every client. It is not checked if external clients take part.
    fn needs_all_clients(&self) -> bool {
        false
    }

    /// Whether this invariant needs the trace events of brokers. It is not checked on a real cluster.
    fn needs_brokers(&self) -> bool {
        true
    }

    /// Whether restoring a backup also takes this invariant back to its state at the time of the backup.
    fn is_rolled_back_by_restore(&self) -> bool {
        true
    }

    /// Takes the next entry; `before` is the world without it.
    ///
    /// # Errors
    /// Why the invariant is violated.
    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String>;

    /// What the last error of `observe` is about, if not its entry.
    fn clue(&self) -> Option<Clue> {
        None
    }

    /// Checks the final state of the run.
    ///
    /// # Errors
    /// Why the invariant is violated, and a clue to the cause.
    fn at_end(&self, _world: &World) -> Result<(), (String, Clue)> {
        Ok(())
    }

    /// The number of events checked. With none, the outcome is unknown.
    fn judged(&self) -> u64;

    /// Details of what was excused, if the excuses alone do not say enough.
    fn allowed(&self) -> Option<String> {
        None
    }
}

/// Whether this is the name of a trace invariant.
pub(crate) fn is_of_the_trace(invariant: &str) -> bool {
    invariant == converges_after_healing::NAME || named(invariant).is_some()
}

/// Whether the invariant of this name cannot be checked on a real cluster.
pub fn needs_broker_trace(invariant: &str) -> bool {
    let is_listed = invariant == converges_after_healing::NAME || crate::both_sides::NAMES.contains(&invariant);
    is_listed || named(invariant).is_some_and(|invariant| invariant.needs_brokers())
}

fn named(invariant: &str) -> Option<Box<dyn Invariant>> {
    let strictest = Expectations {
        claims: evidence::Claims::default(),
        flush_on_commit: true,
        producers_retry: false,
        unavailable_at_most: None,
    };
    invariants(&strictest).into_iter().find(|known| known.name() == invariant)
}

pub(crate) fn invariants(expectations: &Expectations) -> Vec<Box<dyn Invariant>> {
    vec![
        Box::<replication::OneLeaderAnEpoch>::default(),
        Box::<replication::EpochsNeverFall>::default(),
        Box::<replication::CommittedPrefixNeverChanges>::default(),
        Box::<replication::ReplicasAgree>::default(),
        Box::<replication::ElectedLeaderIsComplete>::default(),
        Box::<replication::HighWatermarkWaitsForInSync>::default(),
        Box::<replication::InSyncSetIsSane>::default(),
        Box::new(replication::LeadersCountWhatFollowersHave::new(expectations.flush_on_commit)),
        Box::<replication::ThrottlesSpareThoseInSync>::default(),
        Box::<replication::TruncationSparesCommitted>::default(),
        Box::<storage::DeletionNeedsAnOrder>::default(),
        Box::<admin::RestoresReuseNothing>::default(),
        Box::<storage::OffsetsKeepTheirOrder>::default(),
        Box::<replication::NothingComesFromNowhere>::default(),
        Box::<storage::RecoveryKeepsSynced>::default(),
        Box::<storage::IndexesEqualAScan>::default(),
        Box::<storage::DisksHoldWhatLogsSay>::default(),
        Box::<storage::DamageStaysWithItsLog>::default(),
        Box::<storage::NoLossIsSilent>::default(),
        Box::<storage::RetentionTakesWhatItMay>::default(),
        Box::new(transactions::ProducerStateIsItsRebuild::new(expectations.flush_on_commit)),
        Box::<storage::CompactionKeepsTheLast>::default(),
        Box::<storage::ReadersGetPastWhatIsGone>::default(),
        Box::<quorum::MetadataAgrees>::default(),
        Box::<quorum::MetadataIsUnderstood>::default(),
        Box::<quorum::SnapshotsStandForTheCommitted>::default(),
        Box::<quorum::QuorumCommitsByMajority>::default(),
        Box::<quorum::VotersChangeOneAtATime>::default(),
        Box::<quorum::DeposedControllerStepsDown>::default(),
        Box::<groups::CoordinatorsTellWhatIsCommitted>::default(),
        Box::<groups::CoordinatorsKnowTheirLog>::default(),
        Box::<transactions::TransactionsAreWhatTheLogTells>::default(),
        Box::<transactions::ATransactionHasOneDecision>::default(),
        Box::<transactions::TransactionsHaveTheirOwnRecords>::default(),
        Box::<transactions::TransactionsAreDecidedInTime>::default(),
        Box::<requests::FatalErrorsHaveACause>::default(),
        Box::<admin::LogsLieWhereOrdered>::default(),
        Box::<storage::RetentionActsInTime>::default(),
        Box::<storage::CompactionActsInTime>::default(),
        Box::<storage::ResourceUseLevelsOff>::default(),
        Box::<admin::LevelsAreAsOrdered>::default(),
        Box::<admin::NodesComeAndGoAsOrdered>::default(),
        Box::<replication::OneFailureStaysOneFailure>::default(),
        Box::<storage::BatchesArePackedAsOrdered>::default(),
        Box::<admin::LiftedThrottlesHoldNobodyBack>::default(),
        Box::<admin::LeadersAreGivenBack>::default(),
        Box::<requests::MemoryStaysWithinBudget>::default(),
        Box::<security::AccessFollowsTheAcls>::default(),
        Box::<security::LoginsAreValid>::default(),
        Box::<security::QuotasHold>::default(),
        Box::<security::SecurityChangesTakeEffect>::default(),
        Box::<admin::ReassignmentsCompleteInSync>::default(),
        Box::<consumers::RecordsAreUnaltered>::default(),
        Box::<consumers::DivergenceIsReported>::default(),
        Box::<storage::SegmentsRollWhenFull>::default(),
        Box::<transactions::IdsExpireOnlyWhenIdle>::default(),
        Box::<share::PerSharePartition<share::OneHolder>>::default(),
        Box::<share::PerSharePartition<share::ConfirmedIsFinal>>::default(),
        Box::<share::PerSharePartition<share::DeliveryCounts>>::default(),
        Box::<share::PerSharePartition<share::OnlyCommitted>>::default(),
        Box::<share::PerSharePartition<share::EveryRecordIsFinished>>::default(),
        Box::<replication::LeadersFailOver>::default(),
        Box::<replication::InSyncSetIsStable>::default(),
        Box::<consumers::ListedOffsetsAreTrue>::default(),
        Box::<consumers::TimeLookupsAreRight>::default(),
        Box::<groups::RefusalsHaveACause>::default(),
        Box::<storage::DurableIsSynced>::default(),
        Box::<share::WritesAreBounded>::default(),
        Box::<replication::CommitsGoOn>::default(),
        Box::<groups::TasksHaveOneOwner>::default(),
        Box::<storage::TieredStorageKeepsItsRecords>::default(),
        Box::<storage::TieredStorageSettles>::default(),
        Box::new(requests::WhatWaitsIsAnswered::new(expectations.flush_on_commit)),
        Box::new(replication::AcksAreHonest::new(expectations.flush_on_commit)),
        Box::<responses::ResponsesAreAllowed>::default(),
        Box::<episodes::CoordinatorsFollowTheProtocol>::default(),
        Box::<replication::FollowersAreDroppedOnTime>::default(),
        Box::<quorum::BrokersAreFencedOnTime>::default(),
    ]
}
