//! Invariants of storage: recovery, indexes, retention, compaction and deletion.

mod batches_are_packed_as_ordered;
mod compacted_transactions;
mod compaction_acts_in_time;
mod compaction_keeps_the_last;
mod damage_stays_with_its_log;
mod deletion_needs_an_order;
mod disks_hold_what_logs_say;
mod indexes_equal_a_scan;
mod no_loss_is_silent;
mod offsets_keep_their_order;
mod readers_get_past_what_is_gone;
mod recovery_keeps_synced;
mod resource_use_levels_off;
mod retention_acts_in_time;
mod retention_takes_what_it_may;
mod segments_roll_when_full;

pub(super) use batches_are_packed_as_ordered::BatchesArePackedAsOrdered;
pub(super) use compaction_acts_in_time::CompactionActsInTime;
pub(super) use compaction_keeps_the_last::CompactionKeepsTheLast;
pub(crate) use compaction_keeps_the_last::NAME as COMPACTION;
pub(super) use damage_stays_with_its_log::DamageStaysWithItsLog;
pub(super) use deletion_needs_an_order::DeletionNeedsAnOrder;
pub(super) use disks_hold_what_logs_say::DisksHoldWhatLogsSay;
pub(super) use indexes_equal_a_scan::IndexesEqualAScan;
pub(super) use no_loss_is_silent::NoLossIsSilent;
pub(super) use offsets_keep_their_order::OffsetsKeepTheirOrder;
pub(super) use readers_get_past_what_is_gone::ReadersGetPastWhatIsGone;
pub(super) use recovery_keeps_synced::RecoveryKeepsSynced;
pub(super) use resource_use_levels_off::ResourceUseLevelsOff;
pub(super) use retention_acts_in_time::RetentionActsInTime;
pub(crate) use retention_takes_what_it_may::NAME as RETENTION;
pub(super) use retention_takes_what_it_may::RetentionTakesWhatItMay;
pub(super) use segments_roll_when_full::SegmentsRollWhenFull;
