//! Random scenarios that found a bug, and are too timing-dependent for the catalogue. Each pins its seed.

use runner::Runner;
use scenarios::Spec;

#[track_caller]
fn assert_passes(text: &str) {
    let scenario = Spec::parse("found.toml", text).unwrap();
    let finished = Runner::new(&scenario).run(scenario.seed.unwrap());
    assert!(finished.is_as_expected(), "{:?}", finished.reasons());
}

#[test]
fn a_controller_whose_shutdown_waits_for_a_frozen_disk_no_longer_leads() {
    assert_passes(include_str!("found/elected-during-shutdown.toml"));
}

#[test]
fn a_lookup_by_time_finds_an_uploaded_batch_that_a_repair_has_emptied() {
    assert_passes(include_str!("found/lookup-after-a-repair.toml"));
}

#[test]
fn recovery_elects_a_leader_for_a_new_partition_on_a_wiped_empty_directory() {
    assert_passes(include_str!("found/new-partition-on-a-wiped-directory.toml"));
}

#[test]
fn the_directory_that_the_metadata_has_for_a_last_in_sync_replica_is_not_wiped() {
    assert_passes(include_str!("found/former-directory-wiped.toml"));
}

#[test]
fn a_rolled_back_leader_waits_for_the_eligible_replica_after_a_long_outage() {
    assert_passes(include_str!("found/stale-follower-returns-first.toml"));
}

#[test]
fn misdirected_writes_end_when_the_last_good_copy_leaves_the_in_sync_set() {
    assert_passes(include_str!("found/good-copy-falls-behind.toml"));
}

#[test]
fn compaction_may_wait_for_a_marker_above_the_high_watermark() {
    assert_passes(include_str!("found/marker-above-the-high-watermark.toml"));
}

#[test]
fn recovery_elects_a_leader_for_a_partition_that_a_frozen_and_wiped_directory_never_got() {
    assert_passes(include_str!("found/never-created-on-a-wiped-directory.toml"));
}

#[test]
fn remote_retention_need_not_count_a_segment_that_overlaps_another() {
    assert_passes(include_str!("found/remote-segments-overlap.toml"));
}

#[test]
fn a_rolled_back_leader_hands_over_a_partition_that_is_newer_than_its_snapshot() {
    assert_passes(include_str!("found/log-newer-than-the-snapshot.toml"));
}

#[test]
fn a_quorum_may_roll_back_while_the_start_of_the_intact_voter_waits_for_a_disk() {
    assert_passes(include_str!("found/intact-voter-starts-on-a-frozen-disk.toml"));
}

#[test]
fn a_read_error_does_not_hand_a_partition_to_a_wiped_eligible_replica() {
    assert_passes(include_str!("found/eligible-replica-is-wiped.toml"));
}

#[test]
fn the_last_intact_copy_is_not_wiped_outside_the_in_sync_set() {
    assert_passes(include_str!("found/intact-copy-is-out-of-sync.toml"));
}

#[test]
fn a_late_marker_of_transaction_version_1_is_excused_on_request() {
    assert_passes(include_str!("found/late-marker-of-version-1.toml"));
}

#[test]
fn a_restored_controller_with_a_slow_clock_reuses_no_producer_id() {
    assert_passes(include_str!("found/restore-with-a-slow-clock.toml"));
}

#[test]
fn a_damaged_snapshot_may_return_with_its_log_from_another_directory() {
    assert_passes(include_str!("found/damaged-snapshot-moves-back.toml"));
}

#[test]
fn a_log_keeps_its_start_offset_if_the_source_of_its_move_is_wiped_during_the_switch() {
    assert_passes(include_str!("found/source-of-a-move-is-wiped.toml"));
}

#[test]
fn a_transactional_producer_does_not_return_to_a_deposed_coordinator() {
    assert_passes(include_str!("found/deposed-coordinator-accepts-a-partition.toml"));
}

#[test]
fn recovery_elects_a_replica_that_only_a_crash_has_made_suspect() {
    assert_passes(include_str!("found/eligible-replica-is-wiped-beside-a-crash.toml"));
}

#[test]
fn a_response_may_depend_on_batches_that_a_power_loss_brings_back() {
    assert_passes(include_str!("found/power-loss-undoes-a-truncation.toml"));
}

#[test]
fn lifting_a_throttle_keeps_the_earlier_orders() {
    assert_passes(include_str!("found/slow-throttle-beside-a-short-lag-limit.toml"));
}

#[test]
fn the_journal_does_not_keep_a_deleted_segment_open() {
    assert_passes(include_str!("found/segment-is-synced-while-it-is-journaled.toml"));
}

#[test]
fn a_transaction_may_time_out_during_the_request_that_begins_it() {
    assert_passes(include_str!("found/transaction-times-out-during-its-first-commit.toml"));
}

#[test]
fn a_high_watermark_of_a_given_up_epoch_counts_if_its_records_are_committed_again() {
    assert_passes(include_str!("found/follower-catches-up-in-a-given-up-epoch.toml"));
}

#[test]
fn a_wiped_replica_may_return_to_a_set_without_a_leader() {
    assert_passes(include_str!("found/wiped-eligible-replica-returns.toml"));
}

#[test]
fn a_damaged_metadata_snapshot_is_removed_once_it_is_superseded() {
    assert_passes(include_str!("found/damaged-metadata-snapshot-is-superseded.toml"));
}

#[test]
fn a_rolled_back_leader_that_may_commit_alone_waits_for_the_eligible_replica() {
    assert_passes(include_str!("found/eligible-replica-returns-last.toml"));
}

#[test]
fn a_leader_in_a_failed_log_directory_does_not_count_as_taking_writes() {
    assert_passes(include_str!("found/markers-wait-for-failed-log-directories.toml"));
}

#[test]
fn a_coordinator_without_disk_space_may_be_loading_again() {
    assert_passes(include_str!("found/coordinator-reloads-on-a-full-disk.toml"));
}

#[test]
fn a_repair_leaves_no_file_of_an_unfinished_compaction() {
    assert_passes(include_str!("found/repair-interrupts-a-compaction.toml"));
}

#[test]
fn a_stored_high_watermark_inside_a_batch_moves_to_its_end() {
    assert_passes(include_str!("found/checkpoint-inside-a-compacted-batch.toml"));
}

#[test]
fn a_wrong_clock_may_expire_a_producer_during_a_retry() {
    assert_passes(include_str!("found/wrong-clock-expires-a-producer.toml"));
}

#[test]
fn a_stored_high_watermark_survives_the_compaction_of_the_whole_log() {
    assert_passes(include_str!("found/checkpoint-inside-the-only-batch.toml"));
}

#[test]
fn a_stored_high_watermark_beyond_the_log_covers_all_of_it() {
    assert_passes(include_str!("found/checkpoint-beyond-the-log.toml"));
}

#[test]
fn a_repair_that_must_wait_for_a_new_log_start_pauses() {
    assert_passes(include_str!("found/repair-waits-for-a-new-log-start.toml"));
}

#[test]
fn the_former_log_of_a_move_is_not_restored_before_its_successor() {
    assert_passes(include_str!("found/restore-beside-a-former-log.toml"));
}

#[test]
fn copies_for_a_repair_keep_to_the_memory_budget() {
    assert_passes(include_str!("found/copies-on-a-small-budget.toml"));
}

#[test]
fn compacted_records_count_as_committed_again_after_a_handover() {
    assert_passes(include_str!("found/handover-to-a-compacted-log.toml"));
}

#[test]
fn a_follower_may_serve_lost_records_until_it_truncates() {
    assert_passes(include_str!("found/follower-serves-before-it-truncates.toml"));
}

#[test]
fn a_deposed_leader_brings_back_what_it_committed_after_an_unclean_election() {
    assert_passes(include_str!("found/deposed-leader-is-elected-again.toml"));
}

#[test]
fn a_log_that_is_opened_early_still_gets_its_stored_high_watermark() {
    assert_passes(include_str!("found/log-opens-before-its-checkpoint-is-read.toml"));
}

#[test]
fn an_expired_producer_may_return_to_an_epoch_after_its_coordinator_has_lost_records() {
    assert_passes(include_str!("found/leader-expires-a-producer-whose-epoch-went-back.toml"));
}

#[test]
fn a_clean_shutdown_stores_the_last_high_watermark() {
    assert_passes(include_str!("found/commit-during-a-clean-shutdown.toml"));
}

#[test]
fn a_moved_log_keeps_its_stored_high_watermark() {
    assert_passes(include_str!("found/restart-after-a-move.toml"));
}

#[test]
fn a_follower_recovers_from_a_truncation_that_meets_an_unreadable_sector() {
    assert_passes(include_str!("found/truncation-behind-a-bad-sector.toml"));
}

#[test]
fn offsets_are_not_checked_against_a_log_that_was_reset() {
    assert_passes(include_str!("found/log-reset-during-a-verification.toml"));
}

#[test]
fn a_new_leader_does_not_skip_records_whose_objects_are_missing() {
    assert_passes(include_str!("found/new-leader-before-a-second-upload.toml"));
}

#[test]
fn a_log_remembers_its_synced_end_when_the_journal_is_removed() {
    assert_passes(include_str!("found/damage-after-a-downgrade.toml"));
}

#[test]
fn the_cache_of_a_follower_does_not_keep_whole_fetch_responses() {
    assert_passes(include_str!("found/small-batches-in-large-responses.toml"));
}

#[test]
fn a_controller_without_a_majority_may_fence_its_own_broker() {
    assert_passes(include_str!("found/controller-without-a-majority.toml"));
}

#[test]
fn a_replica_that_lacks_only_lost_records_may_follow_one_that_shuts_down() {
    assert_passes(include_str!("found/complete-replica-shuts-down.toml"));
}

#[test]
fn the_removal_of_a_broker_epoch_keeps_to_the_limits_for_a_lost_disk() {
    assert_passes(include_str!("found/last-replica-loses-its-epoch.toml"));
}

#[test]
fn transactions_are_in_doubt_where_a_recovered_log_is_longer_than_expected() {
    assert_passes(include_str!("found/longer-copy-after-a-remount.toml"));
}

#[test]
fn offsets_may_expire_while_no_heartbeat_of_a_member_succeeds() {
    assert_passes(include_str!("found/offsets-expire-during-an-outage.toml"));
}

#[test]
fn a_group_need_not_settle_while_its_coordinator_is_in_a_failed_directory() {
    assert_passes(include_str!("found/coordinator-in-a-failed-directory.toml"));
}

#[test]
fn a_broker_that_stops_during_its_registration_is_not_eligible() {
    assert_passes(include_str!("found/stop-during-a-registration.toml"));
}

#[test]
fn an_eligible_replica_may_lack_what_a_handover_has_brought_back() {
    assert_passes(include_str!("found/short-replica-after-a-handover.toml"));
}

#[test]
fn a_lagging_broker_may_remove_a_replica_before_it_knows_a_later_deletion_delay() {
    assert_passes(include_str!("found/delay-and-removal-together.toml"));
}

#[test]
fn a_full_disk_leaves_no_partial_index_block() {
    assert_passes(include_str!("found/index-on-a-full-disk.toml"));
}

#[test]
fn a_duplicate_does_not_replace_a_node_whose_disk_hangs() {
    assert_passes(include_str!("found/duplicate-of-a-frozen-voter.toml"));
}

#[test]
fn transactions_are_judged_in_a_log_that_does_not_start_at_zero() {
    assert_passes(include_str!("found/hanging-transaction-in-an-old-log.toml"));
}

#[test]
fn producer_state_is_in_doubt_where_a_recovered_log_is_longer_than_expected() {
    assert_passes(include_str!("found/producers-of-a-longer-copy.toml"));
}

#[test]
fn a_leader_may_drop_followers_for_a_handover_that_it_began_earlier() {
    assert_passes(include_str!("found/late-handover-proposal.toml"));
}

#[test]
fn a_broker_starts_with_an_unused_second_log_of_a_partition() {
    assert_passes(include_str!("found/log-created-in-two-directories.toml"));
}

#[test]
fn a_snapshot_whose_installation_was_interrupted_is_removed() {
    assert_passes(include_str!("found/snapshot-installed-on-a-full-disk.toml"));
}

#[test]
fn a_replaced_leader_need_not_drop_a_silent_follower() {
    assert_passes(include_str!("found/leader-without-a-successor.toml"));
}

#[test]
fn a_broker_that_lost_unsynced_records_is_no_good_copy() {
    assert_passes(include_str!("found/power-loss-beside-misdirected-writes.toml"));
}

#[test]
fn a_shutdown_is_not_clean_before_the_logs_are_recovered() {
    assert_passes(include_str!("found/stop-before-the-logs-are-open.toml"));
}

#[test]
fn a_change_is_not_late_before_the_operator_has_elected_a_leader() {
    assert_passes(include_str!("found/change-waits-for-an-unclean-election.toml"));
}

#[test]
fn the_retry_of_a_destroyed_batch_may_follow_later_batches() {
    assert_passes(include_str!("found/retry-of-a-destroyed-batch.toml"));
}

#[test]
fn a_leader_without_local_records_does_not_hand_over_to_a_follower_that_diverged_among_the_uploaded_ones() {
    assert_passes(include_str!("found/handover-to-a-diverged-follower.toml"));
}

#[test]
fn a_leader_may_drop_a_healthy_follower_to_hand_over_to_a_longer_log() {
    assert_passes(include_str!("found/late-handover-drops-a-follower.toml"));
}

#[test]
fn a_fenced_follower_that_keeps_fetching_does_not_fill_the_metadata_log() {
    assert_passes(include_str!("found/fenced-follower-keeps-fetching.toml"));
}

#[test]
fn a_repair_keeps_a_copy_whole_that_compaction_has_made_longer() {
    assert_passes(include_str!("found/longer-copy-of-the-last-batch.toml"));
}

#[test]
fn a_pipeline_that_replaces_its_consumer_may_find_its_offsets_expired() {
    assert_passes(include_str!("found/pipeline-rejoins-an-expired-group.toml"));
}

#[test]
fn a_deposed_leader_may_have_other_batches_where_a_handover_brought_lost_ones_back() {
    assert_passes(include_str!("found/deposed-leader-returns-after-a-handover.toml"));
}

#[test]
fn an_empty_transaction_may_be_aborted_after_a_coordinator_has_repeated_the_last_commit() {
    assert_passes(include_str!("found/empty-transaction-after-a-repeated-decision.toml"));
}

#[test]
fn a_follower_that_fetched_a_marker_again_may_copy_records_of_an_epoch_that_a_loss_brought_back() {
    assert_passes(include_str!("found/marker-fetched-again-after-a-loss.toml"));
}

#[test]
fn records_that_were_only_in_the_object_store_go_with_the_remote_log() {
    assert_passes(include_str!("found/reset-before-the-remote-log-is-deleted.toml"));
}

#[test]
fn an_eligible_replica_may_return_without_the_records_that_a_handover_brought_back() {
    assert_passes(include_str!("found/eligible-replica-returns-after-a-handover.toml"));
}

#[test]
fn a_coordinator_may_abort_a_transaction_whose_commit_a_fault_has_destroyed() {
    assert_passes(include_str!("found/only-copy-of-a-decision-destroyed.toml"));
}

#[test]
fn a_slow_consumer_may_miss_a_new_partition_in_its_first_fetch() {
    assert_passes(include_str!("found/slow-consumer-with-new-partitions.toml"));
}

#[test]
fn a_log_is_restored_beside_the_marked_copy_of_its_move() {
    assert_passes(include_str!("found/restore-a-log-beside-its-marked-copy.toml"));
}

#[test]
fn a_disk_is_not_lost_while_its_replica_is_proposed_for_the_in_sync_set() {
    assert_passes(include_str!("found/proposed-replica-loses-its-disk.toml"));
}

#[test]
fn a_broker_opens_a_shorter_second_log_after_a_remount() {
    assert_passes(include_str!("found/shorter-second-log-after-a-remount.toml"));
}

#[test]
fn a_broker_opens_a_second_log_with_other_records_after_a_remount() {
    assert_passes(include_str!("found/other-second-log-after-a-remount.toml"));
}

#[test]
fn the_operator_elects_when_no_replica_can_be_trusted() {
    assert_passes(include_str!("found/no-trusted-replica-after-a-disk-is-replaced.toml"));
}

#[test]
fn the_operator_elects_for_an_empty_partition_in_a_lost_directory() {
    assert_passes(include_str!("found/empty-partition-in-a-lost-directory.toml"));
}

#[test]
fn replicas_stay_eligible_after_a_stop_during_their_registration() {
    assert_passes(include_str!("found/stops-during-registrations-and-a-power-loss.toml"));
}

#[test]
fn a_torn_log_is_restored_after_a_clean_shutdown() {
    assert_passes(include_str!("found/torn-log-is-restored-after-a-clean-shutdown.toml"));
}

#[test]
fn a_power_loss_undoes_a_compaction_that_merged_batches() {
    assert_passes(include_str!("found/power-loss-undoes-merged-batches.toml"));
}

#[test]
fn every_replica_of_a_new_partition_is_placed_in_a_lost_directory() {
    assert_passes(include_str!("found/every-new-replica-in-a-lost-directory.toml"));
}

#[test]
fn batches_are_sent_again_in_a_new_epoch_after_a_destroyed_one() {
    assert_passes(include_str!("found/batches-are-renumbered-after-a-destroyed-one.toml"));
}

#[test]
fn a_follower_learns_of_tiering_while_a_fetch_waits() {
    assert_passes(include_str!("found/follower-learns-of-tiering-during-a-fetch.toml"));
}

#[test]
fn a_consumer_waits_while_its_partition_waits_for_an_unclean_election() {
    assert_passes(include_str!("found/consumer-waits-for-an-unclean-election.toml"));
}

#[test]
fn a_follower_copies_a_marker_that_a_handover_has_brought_back() {
    assert_passes(include_str!("found/marker-returns-with-a-handover.toml"));
}

#[test]
fn a_streams_group_changes_when_its_coordinator_resumes() {
    assert_passes(include_str!("found/streams-group-changes-when-it-resumes.toml"));
}

#[test]
fn a_broker_is_stopped_while_it_opens_its_logs() {
    assert_passes(include_str!("found/stop-while-logs-are-opened.toml"));
}

#[test]
fn a_leader_whose_disk_hangs_hands_over_to_a_replica_that_was_wiped() {
    assert_passes(include_str!("found/hung-leader-hands-over-to-a-wiped-disk.toml"));
}

#[test]
fn a_leader_commits_lost_records_that_an_undone_truncation_has_brought_back() {
    assert_passes(include_str!("found/lost-records-return-with-an-undone-truncation.toml"));
}

#[test]
fn an_undone_truncation_brings_an_open_transaction_back() {
    assert_passes(include_str!("found/open-transaction-returns-with-an-undone-truncation.toml"));
}

#[test]
fn a_retry_is_acknowledged_after_an_undone_truncation() {
    assert_passes(include_str!("found/retry-of-a-batch-that-has-returned.toml"));
}

#[test]
fn a_follower_copies_a_transaction_that_an_undone_truncation_has_brought_back() {
    assert_passes(include_str!("found/transaction-is-copied-after-an-undone-truncation.toml"));
}

#[test]
fn a_consumer_skips_an_aborted_transaction_whose_marker_is_lost_later() {
    assert_passes(include_str!("found/skipped-transaction-is-committed-after-a-loss.toml"));
}

#[test]
fn an_unregistered_broker_writes_its_high_watermarks_when_it_stops() {
    assert_passes(include_str!("found/unregistered-broker-stops-cleanly.toml"));
}

#[test]
fn an_episode_with_too_many_states_is_given_up_at_once() {
    assert_passes(include_str!("found/episode-with-too-many-states.toml"));
}

#[test]
fn disks_are_inspected_before_a_new_log_start_is_reported() {
    assert_passes(include_str!("found/disks-are-inspected-during-a-deletion.toml"));
}

#[test]
fn a_deposed_coordinator_does_not_take_a_later_commit_for_a_retry() {
    assert_passes(include_str!("found/deposed-coordinator-gets-a-later-commit.toml"));
}

#[test]
fn a_rolled_back_broker_leads_while_the_only_complete_replica_is_frozen() {
    assert_passes(include_str!("found/rolled-back-leader-beside-a-frozen-replica.toml"));
}

#[test]
fn a_damaged_batch_length_reaches_into_a_batch_that_is_not_synced_yet() {
    assert_passes(include_str!("found/damaged-length-reaches-into-a-new-batch.toml"));
}

#[test]
fn the_copy_of_a_damaged_snapshot_is_damaged_again() {
    assert_passes(include_str!("found/copy-of-a-damaged-snapshot-is-damaged-again.toml"));
}

#[test]
fn a_handover_brings_back_lost_records_of_an_imported_log() {
    assert_passes(include_str!("found/imported-records-return-with-a-handover.toml"));
}

#[test]
fn a_batch_in_doubt_is_repeated_at_a_leader_that_has_expired_its_producer() {
    assert_passes(include_str!("found/batch-in-doubt-is-repeated-after-an-expiry.toml"));
}

#[test]
fn a_consumer_does_not_pass_a_high_watermark_within_a_placeholder() {
    assert_passes(include_str!("found/high-watermark-within-a-placeholder.toml"));
}

#[test]
fn a_slow_consumer_reads_from_a_follower_that_closes_idle_connections() {
    assert_passes(include_str!("found/slow-consumer-of-a-follower-with-idle-connections.toml"));
}

#[test]
fn a_repair_of_a_bad_sector_is_not_durable_before_the_log_opens() {
    assert_passes(include_str!("found/bad-sector-is-repaired-before-the-log-opens.toml"));
}

#[test]
fn a_proposal_that_times_out_at_the_moment_of_a_check_was_made_in_time() {
    assert_passes(include_str!("found/proposal-times-out-at-a-check.toml"));
}

#[test]
fn a_leader_with_old_metadata_drops_its_copy_of_a_discarded_remote_log() {
    assert_passes(include_str!("found/copy-of-a-discarded-remote-log.toml"));
}

#[test]
fn a_producer_has_its_batch_again_after_a_power_loss_undoes_a_truncation() {
    assert_passes(include_str!("found/power-loss-undoes-a-truncation-of-a-producer.toml"));
}

#[test]
fn a_batch_that_an_unclean_leader_refused_is_written_again_after_a_handover() {
    assert_passes(include_str!("found/handover-after-a-refused-sequence.toml"));
}

#[test]
fn a_consumer_is_not_given_only_the_empty_batches_before_withheld_offsets() {
    assert_passes(include_str!("found/empty-batches-before-withheld-offsets.toml"));
}

#[test]
fn a_metadata_log_counts_as_set_aside_before_its_move_is_synced() {
    assert_passes(include_str!("found/power-loss-while-metadata-is-set-aside.toml"));
}

#[test]
fn a_start_without_a_registration_does_not_reveal_an_old_disk() {
    assert_passes(include_str!("found/old-disk-from-before-an-unregistered-start.toml"));
}

#[test]
fn a_handover_target_that_starts_after_its_successor_brings_nothing_back() {
    assert_passes(include_str!("found/handover-target-starts-after-its-successor.toml"));
}

#[test]
fn a_log_that_has_moved_is_not_failed_by_its_former_directory() {
    assert_passes(include_str!("found/former-directory-fails-after-a-move.toml"));
}

#[test]
fn a_batch_that_a_handover_brought_back_is_acknowledged_again() {
    assert_passes(include_str!("found/batch-is-repeated-after-a-handover.toml"));
}

#[test]
fn a_log_with_untraced_batches_replaces_those_of_a_later_epoch() {
    assert_passes(include_str!("found/untraced-batches-win-a-second-unclean-election.toml"));
}

#[test]
fn producer_state_may_lack_a_batch_that_only_the_object_store_has() {
    assert_passes(include_str!("found/last-local-copy-of-an-uploaded-batch-is-damaged.toml"));
}

#[test]
fn a_follower_may_refuse_an_offset_whose_upload_it_does_not_know() {
    assert_passes(include_str!("found/follower-drops-its-copy-before-it-learns-of-the-upload.toml"));
}

#[test]
fn a_paused_leader_may_ask_to_expire_uploads_that_were_discarded() {
    assert_passes(include_str!("found/paused-leader-expires-discarded-uploads.toml"));
}

#[test]
fn a_producer_may_start_over_at_a_replica_that_was_reset_to_its_own_end() {
    assert_passes(include_str!("found/producer-starts-over-after-a-reset-at-the-log-end.toml"));
}

#[test]
fn the_copy_of_a_move_that_failed_during_its_switch_is_not_the_log() {
    assert_passes(include_str!("found/destination-of-a-move-fails-during-the-switch.toml"));
}

#[test]
fn a_deposed_leader_may_count_what_a_follower_had_before_it_was_removed() {
    assert_passes(include_str!("found/follower-of-a-deposed-leader-is-removed-and-added-again.toml"));
}

#[test]
fn a_fetch_at_a_repaired_gap_may_be_empty_while_the_object_store_is_read() {
    assert_passes(include_str!("found/fetch-at-a-repaired-gap-waits-for-the-object-store.toml"));
}
