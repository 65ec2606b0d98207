//! Planted bugs with a catalogue scenario, which must then violate a named invariant. `scenario_files.rs` runs each
//! without a bug.

use model::Bug;
use scenarios::Spec;

use super::{
    AGREE, COMPLETE, CONVERGES, DISKS, DUPLICATE, EPOCHS, HONEST, IN_SYNC, MAJORITY, METADATA, OFFSET_ORDER, ORDER,
    READ, RECOVERY, SPARES, SURVIVE, find,
};

const TIERS_KEEP: &str = "tiered storage keeps its records";
const TIERS_SETTLE: &str = "tiered storage settles";
const TASK_OWNER: &str = "an active task has one owner";

pub(super) struct Case {
    pub(super) bug: Bug,
    scenario_name: &'static str,
    seeds: u64,
    promises: &'static [&'static str],
}

const fn case(bug: Bug, scenario_name: &'static str, seeds: u64, promises: &'static [&'static str]) -> Case {
    Case { bug, scenario_name, seeds, promises }
}

/// A bug that `model::planted!` declares.
fn named(name: &str) -> Bug {
    Bug::named(name).unwrap_or_else(|| panic!("no bug is named {name}"))
}

impl Case {
    fn scenario(&self) -> Spec {
        let file = scenarios::catalogue().iter().find(|file| file.name() == self.scenario_name);
        let scenario = file.and_then(|file| file.spec().ok());
        scenario.unwrap_or_else(|| panic!("the catalogue has no scenario {} that can be read", self.scenario_name))
    }

    fn shows(&self) {
        find(self.bug, &self.scenario(), self.seeds, self.promises);
    }
}

macro_rules! cases {
    ($($name:ident: $case:expr,)*) => {
        $(
            #[test]
            fn $name() {
                $case.shows();
            }
        )*

        pub(super) fn all() -> Vec<Case> {
            vec![$($case,)*]
        }
    };
}

const SILENT_LOSS: &str = "no loss is silent";
const DAMAGE: &str = "damage stays with its log";
const BUDGET: &str = "accounted memory stays within its budget";
const SPARED: &str = "throttles spare those in sync";
const AVAILABLE: &str = "available again within a bound after healing";
const COMPACTION: &str = "compaction keeps the last value of each key";
const GET_PAST: &str = "readers get past what compaction took";
const COUNT: &str = "leaders count what followers have";
const SNAPSHOTS: &str = "snapshots stand for what was committed";
const UNDERSTOOD: &str = "every broker reads the metadata";
const VOTERS: &str = "voters change one at a time";
const OWNER: &str = "a partition has one owner in its group";
const UNREAD: &str = "a consumer had not read everything";
const UNPROCESSED: &str = "had not processed everything";
const GOES_ON: &str = "a member goes on where its group had committed";
const SETTLES: &str = "a group settles, and every partition has an owner";
const COORDINATOR: &str = "a coordinator tells what is committed";
const OWN_RECORDS: &str = "a transaction has its own records alone";
const ONE_DECISION: &str = "a transaction has one decision";
const IN_TIME: &str = "every transaction is decided in time";
const REFUSED: &str = "refused records stay away";
const RESULTS: &str = "each input has one result";
const LIES: &str = "logs lie where they were ordered to";
const KEPT: &str = "retention acts in time";
const CLEANED: &str = "compaction acts in time";
const NO_ORDER: &str = "acknowledged records are never deleted without an order";
const REUSES: &str = "a restored cluster reuses no leader epoch or producer id";
const STUCK: &str = "is not done 120 s after the faults ended";
const UNALTERED: &str = "keys, headers and timestamps are read as written";
const MARGIN: &str = "a reassignment completes with its replicas in sync";
const DIVERGES: &str = "a consumer is told when its log diverges";
const FATAL: &str = "a fatal error has a cause";
const HOLDER: &str = "a record has one holder at a time";
const FINAL: &str = "a confirmed accept or reject is final";
const DELIVERIES: &str = "delivery counts never fall or pass the limit";
const ISOLATED: &str = "share groups get only committed records";
const FINISHED: &str = "a share group finishes every record";
const PANICKED: &str = "panicked";
const NOT_REFUSED: &str = "and was not refused";
const LIFTED: &str = "a lifted throttle holds nobody back";
const GIVEN_BACK: &str = "leaders are given back";
const ERASED: &str = "deleted records stay deleted";
const LEVEL: &str = "the metadata have the version that was ordered";
const ONE_FAILURE: &str = "one failure stays one failure";
const NODES: &str = "nodes come and go as ordered";
const PACKED: &str = "batches are compressed as ordered";
const COMMITS: &str = "nothing but a fault holds up commits";
const UNDONE: &str = "not done";
const REBUILD: &str = "producer state equals its rebuild";

const ACCESS: &str = "access follows the ACLs";
const LOGIN: &str = "nothing is served without a valid login";
const QUOTAS: &str = "quotas hold";
const CONFIRMED: &str = "confirmed changes of ACLs, users and quotas are committed";

cases! {
    end_without_epoch: case(Bug::EndWithoutEpoch, "two-leaders-fall-in-turn", 5, &[COUNT, AGREE]),
    stale_fetch_answer: case(Bug::StaleFetchAnswer, "old-leader-answers-late", 5, &[AGREE]),
    stale_word_of_where_to_cut: case(Bug::StaleFetchAnswer, "where-to-cut-comes-late", 5, &[SPARES]),
    start_past_leader: case(Bug::StartPastLeader, "follower-begins-past-its-leaders-end", 3, &[CONVERGES]),
    session_without_epoch: case(Bug::SessionWithoutEpoch, "follower-of-an-older-epoch", 3, &[COUNT]),
    zombie_leader: case(Bug::ZombieLeader, "follower-of-an-older-epoch", 3, &[COUNT]),
    follower_serves_uncommitted: case(Bug::FollowerServesUncommitted, "follower-shows-what-is-committed", 3, &[READ]),
    topic_id_unchecked: case(named("topic-id-unchecked"), "topic-id-is-damaged", 3,
        &[SILENT_LOSS, "acknowledged records are never deleted without an order"]),
    damage_cut_as_torn_write: case(named("damage-cut-as-torn-write"), "only-copy-is-damaged", 3, &[SILENT_LOSS]),
    idle_log_forgets_its_sync: case(named("idle-log-forgets-its-sync"), "idle-log-is-damaged", 5, &[SILENT_LOSS]),
    last_copy_stays_closed:
        case(named("last-copy-stays-closed"), "only-copy-is-damaged", 3, &["the cluster converges after healing"]),
    journal_loss_unnoticed: case(named("journal-loss-unnoticed"), "journal-is-lost", 5, &[SILENT_LOSS]),
    damage_stops_node: case(Bug::DamageStopsNode, "bits-rot", 3, &[DAMAGE]),
    requests_ignore_budget: case(Bug::RequestsIgnoreBudget, "memory-runs-short", 16, &[BUDGET]),
    fetches_ignore_budget: case(Bug::FetchesIgnoreBudget, "memory-runs-short", 3, &[BUDGET]),
    throttle_in_sync: case(Bug::ThrottleInSync, "move-leaves-room", 3, &[SPARED]),
    never_fence: case(Bug::NeverFence, "leader-never-comes-back", 2, &[CONVERGES]),
    isr_join_too_early: case(Bug::IsrJoinTooEarly, "follower-back-too-early", 5, &[IN_SYNC]),
    broker_epoch_unchecked: case(Bug::BrokerEpochUnchecked, "member-is-another-process", 5, &[IN_SYNC]),
    resume_old_epoch: case(Bug::ResumeOldEpoch, "leader-is-back-before-it-was-missed", 5,
        &[COMPLETE, IN_SYNC, AGREE, RECOVERY, LIES]),
    stale_alter_partition: case(Bug::StaleAlterPartition, "proposal-crosses-a-decision", 10, &[IN_SYNC]),
    unsynced_directory: case(Bug::UnsyncedDirectory, "new-files-lose-power", 5, &[RECOVERY, SPARES, SURVIVE]),
    unsynced_directory_of_a_vote: case(Bug::UnsyncedDirectory, "vote-is-read-and-forgotten", 30, &[EPOCHS]),
    stale_clean_shutdown: case(Bug::StaleCleanShutdown, "power-fails-after-an-orderly-stop", 5, &[EPOCHS]),
    offline_directory_keeps_leading: case(Bug::OfflineDirectoryKeepsLeading, "one-disk-of-two-dies", 3, &[AVAILABLE]),
    replaced_disk_stays_in_sync: case(Bug::ReplacedDiskStaysInSync, "new-disk-waits-for-the-records", 3, &[COMPLETE]),
    only_directory_without_id: case(Bug::OnlyDirectoryWithoutId, "unmounted-disk-erases-nobody", 3, &[COMPLETE]),
    stale_directory: case(Bug::StaleDirectory, "topic-is-made-again", 10, &[RECOVERY]),
    compact_uncommitted: case(Bug::CompactUncommitted, "values-replace-each-other", 3, &[COMPACTION]),
    tombstone_dropped_early: case(Bug::TombstoneDroppedEarly, "tombstones-wait-for-their-readers", 3, &[COMPACTION]),
    empty_batches_served: case(Bug::EmptyBatchesServed, "reader-comes-after-the-cleaner", 3, &[GET_PAST]),
    journal_reused_early: case(Bug::JournalReusedEarly, "power-fails-while-the-journal-wraps", 5, &[RECOVERY, SURVIVE]),
    stale_journal_entries:
        case(Bug::StaleJournalEntries, "power-fails-while-the-journal-wraps", 5, &[RECOVERY, SURVIVE]),
    journal_counts_late_appends:
        case(Bug::JournalCountsLateAppends, "power-fails-while-the-journal-wraps", 5, &[RECOVERY, SURVIVE]),
    journal_dropped_early:
        case(Bug::JournalDroppedEarly, "power-fails-while-the-journal-wraps", 5, &[RECOVERY, SURVIVE]),
    journal_name_unsynced:
        case(Bug::JournalNameUnsynced, "power-fails-while-the-journal-wraps", 5, &[RECOVERY, SURVIVE]),
    journal_marker_unsynced:
        case(Bug::JournalMarkerUnsynced, "power-fails-while-the-journal-wraps", 5, &[RECOVERY, SURVIVE]),
    journal_sync_error_ignored:
        case(Bug::JournalSyncErrorIgnored, "journal-fails-to-sync", 5, &[RECOVERY, SURVIVE, CONVERGES]),
    swap_unsynced: case(Bug::SwapUnsynced, "power-fails-while-logs-are-compacted", 2, &[RECOVERY]),
    abandoned_sync: case(Bug::AbandonedSync, "leader-elected-while-it-syncs", 40, &[CONVERGES]),
    forget_producers_on_restart: case(Bug::ForgetProducersOnRestart, "numbers-outlive-the-power", 3, &[REBUILD]),
    followers_ignore_producers: case(Bug::FollowersIgnoreProducers, "retry-is-written-once", 3, &[REBUILD]),
    producers_survive_truncation: case(Bug::ProducersSurviveTruncation, "cut-batch-comes-again", 3, &[REBUILD]),
    decisions_survive_truncation: case(Bug::ProducersSurviveTruncation, "marker-of-an-expired-producer-is-truncated", 3,
        &["transactions are what the log tells"]),
    snapshots_survive_truncation: case(Bug::ProducersSurviveTruncation, "truncation-spans-segments", 1, &[DISKS]),
    repeated_batch_acked_at_once: case(Bug::RepeatedBatchAckedAtOnce, "cut-batch-comes-again", 3, &[HONEST]),
    gap_told_by_zombie: case(Bug::GapToldByZombie, "deposed-leader-keeps-quiet", 40, &[REBUILD]),
    marker_restarts_sequence: case(Bug::MarkerRestartsSequence, "reset-follower-gets-only-the-marker", 3, &[REBUILD]),
    no_repeated_batches: case(Bug::NoRepeatedBatches, "retry-is-written-once", 3, &[DUPLICATE]),
    snapshot_uncommitted: case(Bug::SnapshotUncommitted, "deposed-controller-has-a-long-tail", 3, &[SNAPSHOTS]),
    snapshot_unsynced: case(Bug::SnapshotUnsynced, "power-fails-among-snapshots", 3, &[SNAPSHOTS, RECOVERY]),
    log_cut_before_snapshot: case(Bug::LogCutBeforeSnapshot, "power-fails-among-snapshots", 3, &[SNAPSHOTS]),
    install_keeps_tail: case(Bug::InstallKeepsTail, "deposed-controller-has-a-long-tail", 5, &[METADATA, OFFSET_ORDER]),
    snapshot_forgets_producer_ids:
        case(Bug::SnapshotForgetsProducerIds, "voter-sleeps-while-snapshots-go", 3, &[METADATA]),
    voters_twice_at_once: case(Bug::VotersTwiceAtOnce, "voters-move-to-other-nodes", 3, &[VOTERS]),
    voters_counted_as_before: case(Bug::VotersCountedAsBefore, "voters-move-to-other-nodes", 10, &[MAJORITY]),
    newer_records_below_level: case(Bug::NewerRecordsBelowLevel, "release-is-rolled-out", 5, &[UNDERSTOOD, METADATA]),
    level_raised_too_early: case(Bug::LevelRaisedTooEarly, "release-is-rolled-out", 5, &[UNDERSTOOD]),
    voters_before_commit: case(Bug::VotersBeforeCommit, "voters-change-under-new-leaders", 10, &[VOTERS]),
    wait_for_the_deposed: case(Bug::WaitForTheDeposed, "controller-is-back-at-once", 3, &[AVAILABLE]),
    coordinator_begins_empty: case(Bug::CoordinatorBeginsEmpty, "nobody-stands-still", 10, &[OWNER]),
    generation_stays: case(Bug::GenerationStays, "laptop-sleeps-for-an-hour", 3, &[OWNER]),
    part_told_too_early: case(Bug::PartToldTooEarly, "readers-keep-what-they-can", 5, &[OWNER]),
    anybody_assigns: case(Bug::AnybodyAssigns, "members-share-the-work", 3, &[UNREAD]),
    silent_member_stays: case(Bug::SilentMemberStays, "nobody-stands-still", 3, &[UNREAD]),
    given_before_given_up: case(Bug::GivenBeforeGivenUp, "nobody-stands-still", 3, &[OWNER]),
    departed_keeps_partitions: case(Bug::DepartedKeepsPartitions, "nobody-stands-still", 3, &[UNREAD]),
    last_partition_unassigned: case(Bug::LastPartitionUnassigned, "nobody-stands-still", 3, &[UNREAD]),
    decision_told_early: case(Bug::DecisionToldEarly, "members-share-the-work", 3, &[COORDINATOR]),
    commit_not_written: case(Bug::CommitNotWritten, "coordinator-loses-power", 3, &[GOES_ON]),
    loaded_to_high_watermark: case(Bug::LoadedToHighWatermark, "coordinator-loses-power", 20, &[GOES_ON]),
    zombie_commits: case(Bug::ZombieCommits, "sleeper-commits-what-it-had-read", 5, &[OWNER]),
    given_up_unasked: case(Bug::GivenUpUnasked, "busy-reader-gives-up-late", 10, &[OWNER]),
    group_epoch_not_written:
        case(Bug::GroupEpochNotWritten, "nobody-stands-still", 1, &["a coordinator's state equals its rebuild"]),
    grown_topic_unnoticed: case(Bug::GrownTopicUnnoticed, "topic-grows-under-its-readers", 3, &[UNREAD]),
    heartbeat_unheard: case(Bug::HeartbeatUnheard, "members-share-the-work", 3, &[SETTLES]),
    next_transaction_joins: case(Bug::NextTransactionJoins, "leaders-fall-while-transactions-end", 5, &[OWN_RECORDS]),
    late_marker_accepted: case(Bug::LateMarkerAccepted, "marker-arrives-after-its-retry", 40, &[ONE_DECISION]),
    unverified_transaction: case(Bug::UnverifiedTransaction, "pipeline-dies-in-the-middle", 3, &[OWN_RECORDS]),
    markers_before_decision: case(
        Bug::MarkersBeforeDecision,
        "coordinator-and-pipeline-fall-together",
        40,
        &[ONE_DECISION],
    ),
    undecided_served: case(Bug::UndecidedServed, "aborted-records-lie-between-others", 3, &[REFUSED]),
    aborted_unlisted: case(Bug::AbortedUnlisted, "aborted-records-lie-between-others", 3, &[REFUSED]),
    aborted_listed_by_beginning: case(
        Bug::AbortedListedByBeginning,
        "aborted-records-lie-between-others",
        5,
        &[REFUSED],
    ),
    staged_offsets_count: case(Bug::StagedOffsetsCount, "pipeline-dies-in-the-middle", 3, &[GOES_ON, RESULTS]),
    aborted_offsets_count: case(Bug::AbortedOffsetsCount, "pipeline-dies-in-the-middle", 3, &[GOES_ON, RESULTS]),
    staged_offsets_forgotten: case(
        Bug::StagedOffsetsForgotten,
        "leaders-fall-while-transactions-end",
        10,
        &[GOES_ON, RESULTS],
    ),
    unstable_offsets_told: case(Bug::UnstableOffsetsTold, "successor-waits-for-the-offsets", 10, &[RESULTS]),
    producer_not_fenced: case(Bug::ProducerNotFenced, "two-pipelines-have-one-id", 10, &[REFUSED]),
    open_transaction_inherited: case(Bug::OpenTransactionInherited, "pipeline-dies-in-the-middle", 50, &[RESULTS]),
    free_space_trusted: case(Bug::FreeSpaceTrusted, "retention-under-a-quota", 1, &["records were acknowledged"]),
    decision_not_finished:
        case(Bug::DecisionNotFinished, "coordinator-falls-between-the-phases", 5, &[IN_TIME, SETTLES, UNPROCESSED]),
    transaction_never_times_out: case(Bug::TransactionNeverTimesOut, "pipeline-never-comes-back", 3, &[IN_TIME]),
    late_end_accepted: case(Bug::LateEndAccepted, "two-pipelines-have-one-id", 5, &[REFUSED]),
    marker_tried_once: case(Bug::MarkerTriedOnce, "leaders-fall-while-transactions-end", 5, &[SURVIVE, IN_TIME]),
    epoch_stays: case(Bug::EpochStays, "log-hears-late-of-a-decision", 3, &[ONE_DECISION]),
    offsets_told_by_zombie: case(Bug::OffsetsToldByZombie, "coordinator-is-asked-as-it-wakes", 10, &[GOES_ON, RESULTS]),
    topic_deletion_answered_only:
        case(Bug::TopicDeletionAnsweredOnly, "orders-are-carried-out", 2, &[LIES, CONVERGES, UNDONE]),
    growth_answered_only: case(Bug::GrowthAnsweredOnly, "orders-are-carried-out", 2, &[LIES, UNDONE]),
    settings_answered_only: case(Bug::SettingsAnsweredOnly, "orders-are-carried-out", 2, &[KEPT, CLEANED]),
    election_answered_only: case(Bug::ElectionAnsweredOnly, "leaders-are-given-back", 5, &[GIVEN_BACK]),
    leaders_never_given_back: case(Bug::LeadersNeverGivenBack, "orders-are-carried-out", 5, &[GIVEN_BACK]),
    level_answered_only: case(Bug::LevelAnsweredOnly, "level-is-raised-while-controllers-fall", 5, &[LEVEL, UNDONE]),
    move_answered_only: case(Bug::MoveAnsweredOnly, "orders-are-carried-out", 2, &[LIES, UNDONE]),
    half_of_a_move: case(Bug::HalfOfAMove, "orders-are-carried-out", 2, &[LIES, UNDONE]),
    cancel_answered_only: case(Bug::CancelAnsweredOnly, "move-is-cancelled", 2, &[LIES]),
    removed_logs_stay: case(Bug::RemovedLogsStay, "orders-are-carried-out", 2, &[LIES]),
    deleted_topics_stay: case(Bug::DeletedTopicsStay, "orders-are-carried-out", 2, &[LIES]),
    retention_by_size_asleep: case(Bug::RetentionBySizeAsleep, "orders-are-carried-out", 2, &[KEPT]),
    retention_by_age_asleep: case(Bug::RetentionByAgeAsleep, "records-are-too-old", 2, &[KEPT]),
    log_settings_wait_for_restart: case(Bug::LogSettingsWaitForRestart, "orders-are-carried-out", 2, &[KEPT, CLEANED]),
    markers_never_removed: case(Bug::MarkersNeverRemoved, "jobs-leave-nothing-behind", 1, &["resource use levels off"]),
    marker_removed_before_replicated:
        case(Bug::MarkerRemovedBeforeReplicated, "markers-wait-for-every-replica", 3, &[COMPACTION]),
    transaction_stops_cleaner: case(Bug::TransactionStopsCleaner, "open-transaction-holds-back-one-log", 8, &[CLEANED]),
    compaction_asleep: case(Bug::CompactionAsleep, "orders-are-carried-out", 2, &[CLEANED]),
    throttle_never_lifted: case(Bug::ThrottleNeverLifted, "throttle-is-lifted", 2, &[LIFTED]),
    deletion_answered_only: case(Bug::DeletionAnsweredOnly, "records-are-erased", 3, &[ERASED]),
    deletion_on_leader_alone: case(Bug::DeletionOnLeaderAlone, "records-are-erased", 5, &[ERASED]),
    voter_change_answered_only: case(Bug::VoterChangeAnsweredOnly, "voters-move-to-other-nodes", 2, &[NODES]),
    unregister_answered_only: case(Bug::UnregisterAnsweredOnly, "orders-are-carried-out", 2, &[NODES, UNDONE]),
    unclean_election_answered_only:
        case(Bug::UncleanElectionAnsweredOnly, "operator-gives-up-what-is-lost", 3, &[GIVEN_BACK]),
    in_sync_never_grows: case(Bug::InSyncNeverGrows, "orders-are-carried-out", 2, &[CONVERGES]),
    move_never_ends: case(Bug::MoveNeverEnds, "orders-are-carried-out", 2, &[LIES, CONVERGES]),
    down_broker_gets_no_replicas:
        case(Bug::DownBrokerGetsNoReplicas, "first-group-starts-while-a-broker-is-down", 2, &[ONE_FAILURE]),
    internal_topics_never_grow:
        case(Bug::InternalTopicsNeverGrow, "offsets-gain-replicas-as-the-cluster-grows", 2, &[ONE_FAILURE]),
    damage_blocks_coordinator: case(Bug::DamageBlocksCoordinator, "only-copy-of-the-offsets-is-damaged", 2, &[SETTLES]),
    compression_setting_ignored: case(Bug::CompressionSettingIgnored, "batches-are-compressed-otherwise", 2, &[PACKED]),
    failed_fetch_never_retried: case(Bug::FailedFetchNeverRetried, "orders-are-carried-out", 5, &[CONVERGES]),
    metadata_change_stops_fetching: case(Bug::MetadataChangeStopsFetching, "orders-are-carried-out", 2, &[COMMITS]),
    renamed_logs_stay: case(Bug::RenamedLogsStay, "orders-are-carried-out", 2, &[LIES]),
    files_below_start_stay: case(Bug::FilesBelowStartStay, "orders-are-carried-out", 2, &[KEPT]),
    foreign_metadata_accepted:
        case(Bug::ForeignMetadataAccepted, "empty-voters-meet-the-survivor", 2, &[SPARES, NO_ORDER]),
    starts_without_metadata: case(Bug::StartsWithoutMetadata, "metadata-disk-is-not-mounted", 1, &[NO_ORDER]),
    complete_replicas_forgotten: case(named("complete-replicas-forgotten"), "majority-returns-after-an-outage", 1,
        &["a partition with enough intact replicas takes writes"]),
    complete_replicas_forgotten_after_clean_stops:
        case(named("complete-replicas-forgotten"), "last-broker-to-stop-stays-down", 1, &[CONVERGES]),
    leader_outruns_followers: case(named("leader-outruns-followers"), "producers-outrun-the-followers", 1,
        &["without a fault the in-sync set does not shrink"]),
    stale_latest_offset:
        case(named("stale-latest-offset"), "new-leader-lists-offsets", 3, &["listed offsets are true"]),
    deleted_without_proof: case(Bug::DeletedWithoutProof, "survivor-joins-the-wrong-cluster", 1, &[NO_ORDER]),
    restore_reuses_producer_ids: case(Bug::RestoreReusesProducerIds, "restore-a-backup", 2, &[REUSES]),
    restore_keeps_epochs: case(Bug::RestoreKeepsEpochs, "restore-a-backup", 1, &[REUSES]),
    listed_voter_loses_identity: case(Bug::ListedVoterLosesIdentity, "list-added-voters", 1, &[STUCK]),
    replaced_voter_stays_out: case(Bug::ReplacedVoterStaysOut, "replace-a-voters-disk", 1, &[STUCK]),
    voters_only_at_old_addresses: case(Bug::VotersOnlyAtOldAddresses, "change-all-addresses", 1, &[STUCK]),
    damaged_metadata_stops_node: case(Bug::DamagedMetadataStopsNode, "metadata-log-is-damaged", 1, &[STUCK]),
    duplicate_id_accepted: case(Bug::DuplicateIdAccepted, "two-processes-one-node-id", 1, &[NOT_REFUSED, COUNT]),
    rolled_back_disk_leads: case(Bug::RolledBackDiskLeads, "old-snapshot-starts-first", 2, &[COMPLETE]),
    no_handover_to_longer_log: case(Bug::NoHandoverToLongerLog, "live-snapshot-starts-first", 2, &[SPARES]),
    committed_tail_not_set_aside: case(Bug::CommittedTailNotSetAside, "live-snapshot-commits-alone", 1, &[NO_ORDER]),
    stale_checkpoint_trusted: case(Bug::StaleCheckpointTrusted, "live-snapshot-commits-alone", 1, &[NO_ORDER]),
    member_id_unbounded: case(Bug::MemberIdUnbounded, "names-are-empty-or-very-long", 2, &[PANICKED]),
    nameless_group_never_ends: case(Bug::NamelessGroupNeverEnds, "names-are-empty-or-very-long", 2, &[PANICKED]),
    gap_in_sequences: case(Bug::GapInSequences, "no-number-is-left-out", 10, &[ORDER]),
    plain_password_unchecked: case(Bug::PlainPasswordUnchecked, "passwords-change-and-sessions-expire", 5, &[LOGIN]),
    scram_proof_unchecked: case(Bug::ScramProofUnchecked, "passwords-change-and-sessions-expire", 5, &[LOGIN]),
    served_during_login: case(Bug::ServedDuringLogin, "passwords-change-and-sessions-expire", 5, &[LOGIN]),
    expired_login_served: case(Bug::ExpiredLoginServed, "passwords-change-and-sessions-expire", 5, &[LOGIN]),
    reauthentication_as_another:
        case(Bug::ReauthenticationAsAnother, "passwords-change-and-sessions-expire", 5, &[LOGIN]),
    prefix_hides_prefix: case(Bug::PrefixHidesPrefix, "acls-change-while-brokers-restart", 5, &[ACCESS]),
    topic_prefix_opens_groups: case(Bug::TopicPrefixOpensGroups, "acls-change-while-brokers-restart", 5, &[ACCESS]),
    exact_allow_beats_deny: case(Bug::ExactAllowBeatsDeny, "acls-change-while-brokers-restart", 5, &[ACCESS]),
    early_login_unconfirmed: case(named("early-login-unconfirmed"), "revoked-passwords-during-outages", 10, &[LOGIN]),
    offset_commit_unauthorized:
        case(named("offset-commit-unauthorized"), "acls-change-while-brokers-restart", 5, &[ACCESS]),
    one_api_unauthorized: case(named("one-api-unauthorized"), "acls-change-while-brokers-restart", 5, &[ACCESS]),
    served_before_acls_load: case(Bug::ServedBeforeAclsLoad, "acls-change-while-brokers-restart", 5, &[ACCESS]),
    session_keeps_access: case(Bug::SessionKeepsAccess, "acls-change-while-brokers-restart", 5, &[ACCESS]),
    hidden_topics_listed: case(Bug::HiddenTopicsListed, "acls-change-while-brokers-restart", 5, &[ACCESS]),
    snapshot_forgets_acls: case(Bug::SnapshotForgetsAcls, "acls-change-while-brokers-restart", 5, &[METADATA]),
    acl_deletion_answered_only:
        case(Bug::AclDeletionAnsweredOnly, "acls-change-while-brokers-restart", 5, &[CONFIRMED]),
    removed_quota_throttles: case(Bug::RemovedQuotaThrottles, "quotas-are-set-and-removed", 5, &[QUOTAS]),
    throttle_only_reported: case(Bug::ThrottleOnlyReported, "quotas-are-set-and-removed", 5, &[QUOTAS]),
    sequence_wrap_refused: case(Bug::SequenceWrapRefused, "numbers-run-out", 2, &[FATAL]),
    compaction_shifts_timestamps:
        case(Bug::CompactionShiftsTimestamps, "tombstones-wait-for-their-readers", 2, &[UNALTERED]),
    recompression_stamps_time: case(Bug::RecompressionStampsTime, "batches-are-compressed-otherwise", 1, &[UNALTERED]),
    move_completes_early: case(Bug::MoveCompletesEarly, "topic-moves-under-load", 1, &[MARGIN]),
    divergence_not_reported:
        case(Bug::DivergenceNotReported, "reader-sleeps-through-an-unclean-election", 2, &[DIVERGES]),
    offsets_checked_too_early: case(Bug::OffsetsCheckedTooEarly, "offsets-race-with-their-abort", 40, &[OWN_RECORDS]),
    shrink_completes_early: case(Bug::ShrinkCompletesEarly, "replication-factor-is-lowered", 1, &[MARGIN]),
    share_confirmed_early: case(Bug::ShareConfirmedEarly, "queue-leaders-fail", 2, &[FINAL]),
    share_redelivered_early: case(Bug::ShareRedeliveredEarly, "queue-leaders-fail", 2, &[DELIVERIES]),
    share_lock_without_timer: case(Bug::ShareLockWithoutTimer, "worker-sleeps-past-its-lock", 2, &[HOLDER]),
    share_renewal_ignored: case(Bug::ShareRenewalIgnored, "worker-sleeps-past-its-lock", 2, &[HOLDER]),
    share_holder_unchecked: case(Bug::ShareHolderUnchecked, "worker-sleeps-past-its-lock", 2, &[HOLDER]),
    share_limit_unchecked: case(Bug::ShareLimitUnchecked, "workers-crash-holding-records", 10, &[DELIVERIES]),
    share_gaps_finished: case(Bug::ShareGapsFinished, "queue-leader-is-paused", 20, &[FINISHED]),
    share_read_does_not_fence: case(Bug::ShareReadDoesNotFence, "queue-leader-loses-the-controller", 10, &[FINAL]),
    share_aborted_delivered: case(Bug::ShareAbortedDelivered, "workers-read-transactions", 2, &[ISOLATED]),
    share_start_passes_released: case(Bug::ShareStartPassesReleased, "a-record-always-fails", 2, &[FINISHED]),
    share_start_not_stored: case(Bug::ShareStartNotStored, "queue-leaders-fail", 2, &[FINISHED]),
    deposed_leader_fails_batch:
        case(named("deposed-leader-fails-batch"), "deposed-leader-misses-a-marker", 3, &["a fatal error has a cause"]),
    share_state_written_whole: case(named("share-state-written-whole"), "one-record-is-held-for-long", 2,
        &["bytes written per acknowledgement are bounded"]),
    lost_share_state_stays_lost: case(named("lost-share-state-stays-lost"), "share-state-is-lost", 2, &[FINISHED]),
    coordinator_state_unlimited:
        case(named("coordinator-state-unlimited"), "abandoned-groups-pile-up", 1, &["bytes of heap"]),
    restart_renews_producers:
        case(named("restart-renews-producers"), "broker-restarts-every-few-minutes", 1, &["resource use levels off"]),
    marker_after_verification_ignored: case(named("marker-after-verification-ignored"),
        "records-race-with-their-abort", 20, &["a fatal error has a cause"]),
    offsets_expire_with_last_member:
        case(named("offsets-expire-with-last-member"), "group-restarts-on-a-quiet-topic", 1, &[GOES_ON]),
    streams_task_before_revocation:
        case(named("streams-task-before-revocation"), "streams-tasks-move-between-threads", 5, &[TASK_OWNER]),
    streams_task_twice_in_process:
        case(named("streams-task-twice-in-process"), "streams-tasks-move-between-threads", 10, &[TASK_OWNER]),
    streams_tasks_not_repeated: case(named("streams-tasks-not-repeated"), "streams-response-is-lost", 5,
        &["a group settles, and every partition has an owner"]),
    local_start_as_log_start: case(named("local-start-as-log-start"), "new-replica-copies-only-the-tail", 5,
        &[TIERS_KEEP, "listed offsets are true"]),
    objects_deleted_before_start:
        case(named("objects-deleted-before-start"), "uploads-land-after-their-timeout", 5, &[TIERS_KEEP]),
    failed_uploads_counted: case(named("failed-uploads-counted"), "uploads-land-after-their-timeout", 5, &[TIERS_KEEP]),
    overlaps_never_deleted: case(named("overlaps-never-deleted"), "object-store-is-down", 5, &[TIERS_SETTLE]),
    segment_counted_per_epoch:
        case(named("segment-counted-per-epoch"), "leaders-change-within-remote-segments", 5, &[TIERS_KEEP]),
    upload_not_resumed: case(named("upload-not-resumed"), "leaders-change-within-remote-segments", 5, &[TIERS_SETTLE]),
    remote_log_not_compared:
        case(named("remote-log-not-compared"), "unclean-leader-continues-after-the-remote-log", 5, &[TIERS_KEEP]),
    aborted_from_local_log:
        case(named("aborted-from-local-log"), "aborted-records-are-read-from-the-store", 5, &[REFUSED]),
    uploaded_gap_skipped:
        case(named("uploaded-gap-skipped"), "store-has-what-a-disk-lost", 5, &["order within a partition"]),
    store_id_unchecked: case(named("store-id-unchecked"), "store-is-not-mounted", 2, &[TIERS_KEEP]),
    follower_deletes_unseen: case(named("follower-deletes-unseen"), "store-is-not-mounted", 1, &[TIERS_KEEP]),
    clone_unnoticed: case(named("clone-unnoticed"), "clone-shares-the-store", 2, &[TIERS_KEEP]),
    foreign_start_adopted: case(named("foreign-start-adopted"), "clone-shares-the-store", 2, &[TIERS_KEEP]),
    lost_marker_commits:
        case(named("lost-marker-commits"), "only-copy-of-a-marker-is-damaged", 30, &["refused records stay away"]),
    placeholder_replicated: case(named("placeholder-replicated"), "intact-copy-returns-last", 5, &[SURVIVE]),
    damage_blocks_followers: case(named("damage-blocks-followers"), "followers-need-a-damaged-batch", 5,
        &["the cluster converges after healing"]),
    old_disk_outvotes:
        case(named("old-disk-outvotes"), "old-voter-returns-with-a-stale-one", 8, &[COMPLETE, "one leader per epoch"]),
    flush_policy_assumed: case(named("flush-policy-assumed"), "unsynced-replica-returns-first", 8, &[COMPLETE]),
    early_commit_is_fatal:
        case(named("early-commit-is-fatal"), "commit-overtakes-its-records", 30, &["a fatal error has a cause"]),
    moved_log_not_synced:
        case(named("moved-log-not-synced"), "power-fails-after-a-replica-moved", 5, &[RECOVERY, SURVIVE]),
    move_destination_forgotten:
        case(named("move-destination-forgotten"), "broker-crashes-while-a-replica-moves", 5, &[RECOVERY, SURVIVE]),
    share_late_write_wins: case(Bug::ShareLateWriteWins, "share-state-arrives-late", 80, &[FINAL]),
}
