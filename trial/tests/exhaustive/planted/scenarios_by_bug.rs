//! For each planted bug: the catalogue scenarios that show it, the seeds that each needed, and the invariants of which
//! one must fail. `scenario_files.rs` runs the same scenarios without a bug.

macro_rules! cases {
    ($($bug:ident: $($scenario:literal, $seeds:literal, [$($invariant:expr),+])and+;)*) => {
        $(
            #[test]
            fn $bug() {
                $(super::find(stringify!($bug), $scenario, $seeds, &[$($invariant),+]);)+
            }
        )*

        pub(super) const BUGS: &[&str] = &[$(stringify!($bug)),*];
    };
}

const SURVIVE: &str = "acknowledged records survive";
const PREFIX: &str = "the committed prefix never changes";
const HONEST: &str = "acks are honest";
const COMPLETE: &str = "an elected leader has every committed record";
const WATERMARK: &str = "the high watermark waits for every in-sync replica";
const ONE_LEADER: &str = "one leader an epoch";
const AGREE: &str = "replicas agree below the high watermark";
const SPARES: &str = "a truncation spares what is committed";
const RECOVERY: &str = "recovery keeps all that was synced";
const ORDER: &str = "order within a partition";
const INVENTED: &str = "no invented or altered record";
const DUPLICATE: &str = "no duplicate when nothing was retried";
const EPOCHS: &str = "epochs never fall";
const IN_SYNC: &str = "the in-sync set holds whom it should";
const MAJORITY: &str = "the quorum commits by majority";
const READ: &str = "clients read only what is committed";
const METADATA: &str = "metadata agrees";
const DISKS: &str = "disks hold what logs say";
const READABLE: &str = "not everything could be read";
const RETENTION: &str = "retention takes only what it may";
const OFFSET_ORDER: &str = "offsets keep their order";
const INDEXES: &str = "indexes equal a scan";
const CONVERGES: &str = "the cluster converges after healing";
const TIERS_KEEP: &str = "tiered storage keeps its records";
const TIERS_SETTLE: &str = "tiered storage settles";
const TASK_OWNER: &str = "an active task has one owner";
const SILENT_LOSS: &str = "no loss is silent";
const BUDGET: &str = "accounted memory stays within its budget";
const AVAILABLE: &str = "available again within a bound after healing";
const COMPACTION: &str = "compaction keeps the last value of each key";
const COUNT: &str = "leaders count what followers have";
const SNAPSHOTS: &str = "snapshots stand for what was committed";
const UNDERSTOOD: &str = "every broker reads the metadata";
const VOTERS: &str = "voters change one at a time";
const OWNER: &str = "a partition has one owner in its group";
const UNREAD: &str = "a consumer had not read everything";
const GOES_ON: &str = "a member goes on where its group had committed";
const SETTLES: &str = "a group settles, and every partition has an owner";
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
const STUCK: &str = "after the faults ended: waiting for";
const UNALTERED: &str = "keys, headers and timestamps are read as written";
const MARGIN: &str = "a reassignment completes with its replicas in sync";
const FATAL: &str = "a fatal error has a cause";
const HOLDER: &str = "a record has one holder at a time";
const FINAL: &str = "a confirmed accept or reject is final";
const DELIVERIES: &str = "delivery counts never fall or pass the limit";
const FINISHED: &str = "a share group finishes every record";
const PANICKED: &str = "panicked";
const GIVEN_BACK: &str = "leaders are given back";
const ERASED: &str = "deleted records stay deleted";
const TAKES_WRITES: &str = "a partition with enough intact replicas takes writes";
const ONE_FAILURE: &str = "one failure stays one failure";
const NODES: &str = "nodes come and go as ordered";
const UNDONE: &str = "not done";
const REBUILD: &str = "producer state equals its rebuild";
const ACCESS: &str = "access follows the ACLs";
const LOGIN: &str = "nothing is served without a valid login";
const QUOTAS: &str = "quotas hold";
const DURABLE: &str = "what counts as durable is synced";
const COORDINATOR_REBUILD: &str = "a coordinator's state equals its rebuild";
const REFUSALS: &str = "repeated refusals have a cause";

cases! {
    ack_before_replication: "leader-crashes-ahead-of-slow-followers", 5, [SURVIVE, HONEST];
    ack_before_sync: "all-nodes-keep-losing-power", 10, [SURVIVE, HONEST, COMPLETE, WATERMARK];
    truncate_to_high_watermark: "leaders-keep-crashing", 20, [SURVIVE, SPARES, PREFIX, COMPLETE];
    unsynced_vote: "three-replicas-without-faults", 1, [EPOCHS];
    vote_twice: "voters-crash-in-slow-elections", 30, [ONE_LEADER, EPOCHS];
    commit_earlier_epoch: "voters-crash-in-slow-elections", 2, [MAJORITY];
    commit_unsorted: "controllers-crash-while-followers-lag", 5, [MAJORITY];
    forgotten_proposal: "controllers-crash-during-isr-changes", 10, [IN_SYNC];
    no_check_quorum: "controllers-keep-being-isolated", 3, ["a deposed controller steps down"];
    elect_fenced: "all-nodes-keep-losing-power", 5, [IN_SYNC, AGREE];
    restart_keeps_leadership: "leader-reboots-within-its-session", 2, [IN_SYNC, AGREE];
    high_watermark_from_fastest: "leader-crashes-ahead-of-slow-followers", 2, [WATERMARK, HONEST];
    commit_below_minimum: "only-a-stale-follower-is-left", 3, [WATERMARK, HONEST];
    optimistic_shrink: "followers-keep-leaving-the-isr", 3, [IN_SYNC];
    serve_uncommitted: "leader-crashes-ahead-of-slow-followers", 2, [READ, ORDER];
    vote_without_log_check: "stale-voters-return-to-elections", 10, [COMPLETE, METADATA, SPARES, PREFIX];
    elect_out_of_sync: "only-a-stale-follower-is-left", 10, [WATERMARK, COMPLETE, PREFIX, SPARES];
    leader_without_new_epoch: "leaders-keep-crashing", 5, [ONE_LEADER, EPOCHS];
    recovery_trusts_torn_tail: "busy-replicas-keep-losing-power", 25,
        [RECOVERY, SURVIVE, AGREE, INVENTED, PREFIX, READABLE, DISKS];
    append_twice: "producer-never-retries", 2, [DUPLICATE];
    ack_wrong_offset: "three-replicas-without-faults", 2, ["acknowledged offsets are true", HONEST, ORDER];
    alter_record: "three-replicas-without-faults", 2, ["nothing comes from nowhere", INVENTED];
    reorder_appends: "requests-queue-at-a-paused-leader", 5, [ORDER];
    time_index_of_last_batch: "leaders-crash-with-small-segments", 10, [INDEXES];
    stale_epoch_checkpoint: "leaders-crash-with-small-segments", 10, [INDEXES, SURVIVE, SPARES, READABLE];
    retention_past_high_watermark: "busy-log-with-tight-retention", 3, [RETENTION];
    log_start_unsynced: "power-fails-with-tight-retention", 5, [RETENTION, OFFSET_ORDER, RECOVERY, READABLE]
        and "files-change-without-a-power-loss", 1, [DURABLE];
    never_elect: "controller-crashes-once", 3, [CONVERGES];
    intact_copies_unused: "replicas-are-damaged-apart", 3, [SURVIVE];
    high_watermark_restarts_at_zero: "leader-restarts-alone", 1, [RECOVERY];
    hung_sync_keeps_leading: "leader-never-finishes-a-sync", 1, [TAKES_WRITES];
    full_disk_keeps_leading: "leader-is-left-broken", 20, [CONVERGES];
    end_without_epoch: "two-leaders-fall-in-turn", 5, [COUNT, AGREE];
    stale_fetch_answer: "old-leader-answers-late", 5, [AGREE]
        and "where-to-cut-comes-late", 5, [SPARES];
    start_past_leader: "follower-begins-past-its-leaders-end", 3, [CONVERGES];
    session_without_epoch: "follower-of-an-older-epoch", 3, [COUNT];
    zombie_leader: "follower-of-an-older-epoch", 3, [COUNT];
    follower_serves_uncommitted: "follower-shows-what-is-committed", 3, [READ];
    topic_id_unchecked: "topic-id-is-damaged", 3, [SILENT_LOSS, NO_ORDER];
    damage_cut_as_torn_write: "only-copy-is-damaged", 3, [SILENT_LOSS];
    idle_log_forgets_its_sync: "idle-log-is-damaged", 5, [SILENT_LOSS];
    last_copy_stays_closed: "only-copy-is-damaged", 3, [CONVERGES];
    journal_loss_unnoticed: "journal-is-lost", 5, [SILENT_LOSS];
    damage_stops_node: "bits-rot", 3, ["damage stays with its log"];
    requests_ignore_budget: "memory-runs-short", 16, [BUDGET];
    fetches_ignore_budget: "memory-runs-short", 3, [BUDGET];
    throttle_in_sync: "move-leaves-room", 3, ["throttles spare those in sync"];
    never_fence: "leader-never-comes-back", 2, ["a broker is fenced when its session is up"];
    isr_join_too_early: "follower-back-too-early", 5, [IN_SYNC];
    broker_epoch_unchecked: "member-is-another-process", 5, [IN_SYNC];
    resume_old_epoch: "leader-is-back-before-it-was-missed", 5, [COMPLETE, IN_SYNC, AGREE, RECOVERY, LIES];
    stale_alter_partition: "proposal-crosses-a-decision", 10, [IN_SYNC];
    unsynced_directory: "new-files-lose-power", 5, [RECOVERY, SPARES, SURVIVE]
        and "vote-is-read-and-forgotten", 30, [EPOCHS]
        and "files-change-without-a-power-loss", 1, [DURABLE];
    stale_clean_shutdown: "power-fails-after-an-orderly-stop", 5, [EPOCHS];
    offline_directory_keeps_leading: "one-disk-of-two-dies", 3, [AVAILABLE];
    replaced_disk_stays_in_sync: "new-disk-waits-for-the-records", 3, [COMPLETE];
    only_directory_without_id: "unmounted-disk-erases-nobody", 3, [COMPLETE];
    stale_directory: "topic-is-made-again", 10, [RECOVERY];
    compact_uncommitted: "values-replace-each-other", 3, [COMPACTION];
    tombstone_dropped_early: "tombstones-wait-for-their-readers", 3, [COMPACTION];
    empty_batches_served: "reader-comes-after-the-cleaner", 3, ["readers get past what compaction took"];
    journal_reused_early: "power-fails-while-the-journal-wraps", 5, [RECOVERY, SURVIVE]
        and "files-change-without-a-power-loss", 1, [DURABLE];
    stale_journal_entries: "power-fails-while-the-journal-wraps", 5, [RECOVERY, SURVIVE];
    journal_counts_late_appends: "power-fails-while-the-journal-wraps", 5, [RECOVERY, SURVIVE]
        and "files-change-without-a-power-loss", 1, [DURABLE];
    journal_dropped_early: "power-fails-while-the-journal-wraps", 5, [RECOVERY, SURVIVE]
        and "files-change-without-a-power-loss", 1, [DURABLE];
    journal_name_unsynced: "power-fails-while-the-journal-wraps", 5, [RECOVERY, SURVIVE]
        and "files-change-without-a-power-loss", 1, [DURABLE];
    journal_marker_unsynced: "power-fails-while-the-journal-wraps", 5, [RECOVERY, SURVIVE]
        and "files-change-without-a-power-loss", 1, [DURABLE];
    journal_sync_error_ignored: "journal-fails-to-sync", 5, [RECOVERY, SURVIVE, CONVERGES];
    swap_unsynced: "power-fails-while-logs-are-compacted", 2, [RECOVERY]
        and "files-change-without-a-power-loss", 1, [DURABLE];
    abandoned_sync: "leader-elected-while-it-syncs", 40, [CONVERGES];
    forget_producers_on_restart: "numbers-outlive-the-power", 3, [REBUILD];
    followers_ignore_producers: "retry-is-written-once", 3, [REBUILD];
    producers_survive_truncation: "cut-batch-comes-again", 3, [REBUILD]
        and "marker-of-an-expired-producer-is-truncated", 3, ["transactions are what the log tells"]
        and "truncation-spans-segments", 1, [DISKS];
    repeated_batch_acked_at_once: "cut-batch-comes-again", 3, [HONEST];
    gap_told_by_zombie: "deposed-leader-keeps-quiet", 40, [REBUILD];
    marker_restarts_sequence: "reset-follower-gets-only-the-marker", 3, [REBUILD];
    no_repeated_batches: "retry-is-written-once", 3, [DUPLICATE];
    snapshot_uncommitted: "deposed-controller-has-a-long-tail", 3, [SNAPSHOTS];
    snapshot_unsynced: "power-fails-among-snapshots", 3, [SNAPSHOTS, RECOVERY];
    log_cut_before_snapshot: "power-fails-among-snapshots", 3, [SNAPSHOTS];
    install_keeps_tail: "deposed-controller-has-a-long-tail", 5, [METADATA, OFFSET_ORDER];
    snapshot_forgets_producer_ids: "voter-sleeps-while-snapshots-go", 3, [METADATA];
    voters_twice_at_once: "voters-move-to-other-nodes", 3, [VOTERS];
    voters_counted_as_before: "voters-move-to-other-nodes", 10, [MAJORITY];
    newer_records_below_level: "release-is-rolled-out", 5, [UNDERSTOOD, METADATA];
    level_raised_too_early: "release-is-rolled-out", 5, [UNDERSTOOD];
    voters_before_commit: "voters-change-under-new-leaders", 10, [VOTERS];
    wait_for_the_deposed: "controller-is-back-at-once", 3, [AVAILABLE];
    coordinator_begins_empty: "nobody-stands-still", 10, [OWNER];
    generation_stays: "laptop-sleeps-for-an-hour", 3, [OWNER];
    part_told_too_early: "readers-keep-what-they-can", 5, [OWNER];
    anybody_assigns: "members-share-the-work", 3, [UNREAD];
    silent_member_stays: "nobody-stands-still", 3, [UNREAD];
    given_before_given_up: "nobody-stands-still", 3, [OWNER];
    departed_keeps_partitions: "nobody-stands-still", 3, [UNREAD];
    last_partition_unassigned: "nobody-stands-still", 3, [UNREAD];
    decision_told_early: "members-share-the-work", 3, ["a coordinator tells what is committed"];
    commit_not_written: "coordinator-loses-power", 3, [GOES_ON];
    loaded_to_high_watermark: "coordinator-loses-power", 20, [GOES_ON];
    zombie_commits: "sleeper-commits-what-it-had-read", 5, [OWNER];
    given_up_unasked: "busy-reader-gives-up-late", 10, [OWNER];
    group_epoch_not_written: "nobody-stands-still", 1, [COORDINATOR_REBUILD];
    grown_topic_unnoticed: "topic-grows-under-its-readers", 3, [UNREAD];
    heartbeat_unheard: "members-share-the-work", 3, [SETTLES];
    next_transaction_joins: "leaders-fall-while-transactions-end", 5, [OWN_RECORDS];
    late_marker_accepted: "marker-arrives-after-its-retry", 40, [ONE_DECISION];
    unverified_transaction: "pipeline-dies-in-the-middle", 3, [OWN_RECORDS];
    markers_before_decision: "coordinator-and-pipeline-fall-together", 40, [ONE_DECISION];
    undecided_served: "aborted-records-lie-between-others", 3, [REFUSED];
    aborted_unlisted: "aborted-records-lie-between-others", 3, [REFUSED];
    aborted_listed_by_beginning: "aborted-records-lie-between-others", 5, [REFUSED];
    staged_offsets_count: "pipeline-dies-in-the-middle", 3, [GOES_ON, RESULTS];
    aborted_offsets_count: "pipeline-dies-in-the-middle", 3, [GOES_ON, RESULTS];
    staged_offsets_forgotten: "leaders-fall-while-transactions-end", 10, [GOES_ON, RESULTS];
    unstable_offsets_told: "successor-waits-for-the-offsets", 10, [RESULTS];
    producer_not_fenced: "two-pipelines-have-one-id", 10, [REFUSED];
    open_transaction_inherited: "pipeline-dies-in-the-middle", 50, [RESULTS];
    free_space_trusted: "retention-under-a-quota", 1, ["records acknowledged"];
    decision_not_finished: "coordinator-falls-between-the-phases", 5,
        [IN_TIME, SETTLES, "had not processed everything"];
    transaction_never_times_out: "pipeline-never-comes-back", 3, [IN_TIME];
    late_end_accepted: "two-pipelines-have-one-id", 5, [REFUSED];
    marker_tried_once: "leaders-fall-while-transactions-end", 5, [SURVIVE, IN_TIME];
    epoch_stays: "log-hears-late-of-a-decision", 3, [ONE_DECISION];
    offsets_told_by_zombie: "coordinator-is-asked-as-it-wakes", 10, [GOES_ON, RESULTS];
    topic_deletion_answered_only: "orders-are-carried-out", 2, [LIES, CONVERGES, UNDONE];
    growth_answered_only: "orders-are-carried-out", 2, [LIES, UNDONE];
    settings_answered_only: "orders-are-carried-out", 2, [KEPT, CLEANED];
    election_answered_only: "leaders-are-given-back", 5, [GIVEN_BACK];
    leaders_never_given_back: "orders-are-carried-out", 5, [GIVEN_BACK];
    level_answered_only: "level-is-raised-while-controllers-fall", 5,
        ["the metadata have the version that was ordered", UNDONE];
    move_answered_only: "orders-are-carried-out", 2, [LIES, UNDONE];
    half_of_a_move: "orders-are-carried-out", 2, [LIES, UNDONE];
    cancel_answered_only: "move-is-cancelled", 2, [LIES];
    removed_logs_stay: "orders-are-carried-out", 2, [LIES];
    deleted_topics_stay: "orders-are-carried-out", 2, [LIES];
    retention_by_size_asleep: "orders-are-carried-out", 2, [KEPT]
        and "retention-by-size-at-default-intervals", 1, [KEPT];
    retention_by_age_asleep: "records-are-too-old", 2, [KEPT]
        and "retention-by-age-at-default-intervals", 1, [KEPT];
    log_settings_wait_for_restart: "orders-are-carried-out", 2, [KEPT, CLEANED];
    markers_never_removed: "jobs-leave-nothing-behind", 1, ["resource use levels off"];
    marker_removed_before_replicated: "markers-wait-for-every-replica", 3, [COMPACTION];
    transaction_stops_cleaner: "open-transaction-holds-back-one-log", 8, [CLEANED];
    compaction_asleep: "orders-are-carried-out", 2, [CLEANED]
        and "compaction-at-default-intervals", 1, [CLEANED];
    throttle_never_lifted: "throttle-is-lifted", 2, ["a lifted throttle holds nobody back"];
    deletion_answered_only: "records-are-erased", 3, [ERASED];
    deletion_on_leader_alone: "records-are-erased", 5, [ERASED];
    voter_change_answered_only: "voters-move-to-other-nodes", 2, [NODES];
    unregister_answered_only: "orders-are-carried-out", 2, [NODES, UNDONE];
    unclean_election_answered_only: "operator-gives-up-what-is-lost", 3, [GIVEN_BACK];
    in_sync_never_grows: "orders-are-carried-out", 2, [CONVERGES];
    move_never_ends: "orders-are-carried-out", 2, [LIES, CONVERGES];
    down_broker_gets_no_replicas: "first-group-starts-while-a-broker-is-down", 2, [ONE_FAILURE];
    internal_topics_never_grow: "offsets-gain-replicas-as-the-cluster-grows", 2, [ONE_FAILURE];
    damage_blocks_coordinator: "only-copy-of-the-offsets-is-damaged", 2, [SETTLES];
    compression_setting_ignored: "batches-are-compressed-otherwise", 2, ["batches are compressed as ordered"];
    failed_fetch_never_retried: "orders-are-carried-out", 5, [CONVERGES];
    metadata_change_stops_fetching: "orders-are-carried-out", 2, ["nothing but a fault holds up commits"];
    renamed_logs_stay: "orders-are-carried-out", 2, [LIES];
    files_below_start_stay: "orders-are-carried-out", 2, ["resource use levels off"];
    foreign_metadata_accepted: "empty-voters-meet-the-survivor", 2, [SPARES, NO_ORDER];
    starts_without_metadata: "metadata-disk-is-not-mounted", 1, [NO_ORDER];
    complete_replicas_forgotten: "majority-returns-after-an-outage", 1,
        ["a partition with enough intact replicas takes writes"]
        and "last-broker-to-stop-stays-down", 1, [CONVERGES];
    leader_outruns_followers: "producers-outrun-the-followers", 1, ["without a fault the in-sync set does not shrink"];
    stale_latest_offset: "new-leader-lists-offsets", 3, ["listed offsets are true"];
    deleted_without_proof: "survivor-joins-the-wrong-cluster", 1, [NO_ORDER];
    restore_reuses_producer_ids: "restore-a-backup", 2, [REUSES];
    restore_keeps_epochs: "restore-a-backup", 1, [REUSES];
    listed_voter_loses_identity: "list-added-voters", 1, [STUCK];
    replaced_voter_stays_out: "replace-a-voters-disk", 1, [STUCK];
    voters_only_at_old_addresses: "change-all-addresses", 1, [STUCK];
    damaged_metadata_stops_node: "metadata-log-is-damaged", 1, [STUCK];
    duplicate_id_accepted: "two-processes-one-node-id", 1, ["and was not refused", COUNT];
    rolled_back_disk_leads: "old-snapshot-starts-first", 2, [COMPLETE];
    no_handover_to_longer_log: "live-snapshot-starts-first", 2, [SPARES];
    committed_tail_not_set_aside: "live-snapshot-commits-alone", 1, [NO_ORDER];
    stale_checkpoint_trusted: "live-snapshot-commits-alone", 1, [NO_ORDER];
    member_id_unbounded: "names-are-empty-or-very-long", 2, [PANICKED];
    nameless_group_never_ends: "names-are-empty-or-very-long", 2, [PANICKED];
    gap_in_sequences: "no-number-is-left-out", 10, [ORDER];
    plain_password_unchecked: "passwords-change-and-sessions-expire", 5, [LOGIN];
    scram_proof_unchecked: "passwords-change-and-sessions-expire", 5, [LOGIN];
    served_during_login: "passwords-change-and-sessions-expire", 5, [LOGIN];
    expired_login_served: "passwords-change-and-sessions-expire", 5, [LOGIN];
    reauthentication_as_another: "passwords-change-and-sessions-expire", 5, [LOGIN];
    prefix_hides_prefix: "acls-change-while-brokers-restart", 5, [ACCESS];
    topic_prefix_opens_groups: "acls-change-while-brokers-restart", 5, [ACCESS];
    exact_allow_beats_deny: "acls-change-while-brokers-restart", 5, [ACCESS];
    early_login_unconfirmed: "revoked-passwords-during-outages", 10, [LOGIN];
    offset_commit_unauthorized: "acls-change-while-brokers-restart", 5, [ACCESS];
    one_api_unauthorized: "acls-change-while-brokers-restart", 5, [ACCESS];
    served_before_acls_load: "acls-change-while-brokers-restart", 5, [ACCESS];
    session_keeps_access: "acls-change-while-brokers-restart", 5, [ACCESS];
    hidden_topics_listed: "acls-change-while-brokers-restart", 5, [ACCESS];
    snapshot_forgets_acls: "acls-change-while-brokers-restart", 5, [METADATA];
    acl_deletion_answered_only: "acls-change-while-brokers-restart", 5,
        ["confirmed changes of ACLs, users and quotas are committed"];
    removed_quota_throttles: "quotas-are-set-and-removed", 5, [QUOTAS];
    throttle_only_reported: "quotas-are-set-and-removed", 5, [QUOTAS];
    sequence_wrap_refused: "numbers-run-out", 2, [FATAL];
    compaction_shifts_timestamps: "tombstones-wait-for-their-readers", 2, [UNALTERED];
    recompression_stamps_time: "batches-are-compressed-otherwise", 1, [UNALTERED];
    move_completes_early: "topic-moves-under-load", 1, [MARGIN];
    divergence_not_reported: "reader-sleeps-through-an-unclean-election", 2,
        ["a consumer is told when its log diverges"];
    offsets_checked_too_early: "offsets-race-with-their-abort", 40, [OWN_RECORDS];
    shrink_completes_early: "replication-factor-is-lowered", 1, [MARGIN];
    share_confirmed_early: "queue-leaders-fail", 2, [FINAL];
    share_redelivered_early: "queue-leaders-fail", 2, [DELIVERIES];
    share_lock_without_timer: "worker-sleeps-past-its-lock", 2, [HOLDER];
    share_renewal_ignored: "worker-sleeps-past-its-lock", 2, [HOLDER];
    share_holder_unchecked: "worker-sleeps-past-its-lock", 2, [HOLDER];
    share_limit_unchecked: "workers-crash-holding-records", 10, [DELIVERIES];
    share_gaps_finished: "queue-leader-is-paused", 20, [FINISHED];
    share_read_does_not_fence: "queue-leader-loses-the-controller", 10, [FINAL];
    share_aborted_delivered: "workers-read-transactions", 2, ["share groups get only committed records"];
    share_start_passes_released: "a-record-always-fails", 2, [FINISHED];
    share_start_not_stored: "queue-leaders-fail", 2, [FINISHED];
    deposed_leader_fails_batch: "deposed-leader-misses-a-marker", 3, [FATAL];
    share_state_written_whole: "one-record-is-held-for-long", 2, ["bytes written per acknowledgement are bounded"];
    lost_share_state_stays_lost: "share-state-is-lost", 2, [FINISHED];
    coordinator_state_unlimited: "abandoned-groups-pile-up", 1, ["bytes of heap"];
    restart_renews_producers: "broker-restarts-every-few-minutes", 1, ["resource use levels off"];
    marker_after_verification_ignored: "records-race-with-their-abort", 20, [FATAL];
    offsets_expire_with_last_member: "group-restarts-on-a-quiet-topic", 1, [GOES_ON];
    streams_task_before_revocation: "streams-tasks-move-between-threads", 5, [TASK_OWNER];
    streams_task_twice_in_process: "streams-tasks-move-between-threads", 10, [TASK_OWNER];
    streams_tasks_not_repeated: "streams-response-is-lost", 5, [SETTLES];
    local_start_as_log_start: "new-replica-copies-only-the-tail", 5, [TIERS_KEEP, "listed offsets are true"];
    objects_deleted_before_start: "uploads-land-after-their-timeout", 5, [TIERS_KEEP];
    failed_uploads_counted: "uploads-land-after-their-timeout", 5, [TIERS_KEEP];
    overlaps_never_deleted: "object-store-is-down", 5, [TIERS_SETTLE];
    segment_counted_per_epoch: "leaders-change-within-remote-segments", 5, [TIERS_KEEP];
    upload_not_resumed: "leaders-change-within-remote-segments", 5, [TIERS_SETTLE];
    remote_log_not_compared: "unclean-leader-continues-after-the-remote-log", 5, [TIERS_KEEP];
    aborted_from_local_log: "aborted-records-are-read-from-the-store", 5, [REFUSED];
    uploaded_gap_skipped: "store-has-what-a-disk-lost", 5, [ORDER];
    store_id_unchecked: "store-is-not-mounted", 2, [TIERS_KEEP];
    follower_deletes_unseen: "store-is-not-mounted", 1, [TIERS_KEEP];
    clone_unnoticed: "clone-shares-the-store", 2, [TIERS_KEEP];
    foreign_start_adopted: "clone-shares-the-store", 2, [TIERS_KEEP];
    lost_marker_commits: "only-copy-of-a-marker-is-damaged", 30, [REFUSED];
    placeholder_replicated: "intact-copy-returns-last", 5, [SURVIVE];
    stall_spreads: "one-disk-freezes", 1, ["records acknowledged"];
    damage_blocks_followers: "followers-need-a-damaged-batch", 5, [CONVERGES];
    old_disk_outvotes: "old-voter-returns-with-a-stale-one", 8, [COMPLETE, "one leader per epoch"];
    flush_policy_assumed: "unsynced-replica-returns-first", 8, [COMPLETE];
    early_commit_is_fatal: "commit-overtakes-its-records", 30, [FATAL];
    moved_log_not_synced: "power-fails-after-a-replica-moved", 5, [RECOVERY, SURVIVE]
        and "files-change-without-a-power-loss", 1, [DURABLE];
    move_destination_forgotten: "broker-crashes-while-a-replica-moves", 5, [RECOVERY, SURVIVE];
    share_late_write_wins: "share-state-arrives-late", 80, [FINAL];
    coordinator_stops_writing: "classic-group-without-faults", 1, [COORDINATOR_REBUILD]
        and "share-group-without-faults", 1, [COORDINATOR_REBUILD]
        and "pipeline-without-faults", 1, [COORDINATOR_REBUILD];
    coordinator_available_late: "classic-group-without-faults", 1, [REFUSALS]
        and "consumer-group-without-faults", 1, [REFUSALS]
        and "streams-group-without-faults", 1, [REFUSALS]
        and "share-group-without-faults", 1, [REFUSALS]
        and "pipeline-without-faults", 1, [REFUSALS];
    coordinator_ends_with_handover: "coordinator-abandons-a-handover", 1, [REFUSALS];
    emptied_log_not_handed_over: "old-snapshot-leads-an-emptied-topic", 2, [SPARES];
    short_heartbeat_fenced: "consumer-group-without-faults", 1, [REFUSALS];
    time_lookup_skips_equal: "classic-group-without-faults", 1, ["lookups by time find the first record"];
    time_lookup_only_local: "lookups-by-time-in-the-store", 1, ["lookups by time find the first record"];
    log_compacted_once: "compaction-at-default-intervals", 1, [CLEANED];
}
