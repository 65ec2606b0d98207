//! The state of one replica, derived from the trace.

use model::remote::RemoteLog;
use model::sorted::SortedSet;
use model::{BrokerId, LeaderEpoch, Offset, Time};

use super::super::shadow::{Batch, Shadow};
use super::transactions::TransactionLog;

/// One node's copy of one partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replica {
    pub(crate) log: Shadow,
    pub(crate) transactions: TransactionLog,
    /// The state of the remote log that it has last applied.
    pub(crate) remote: Option<RemoteLog>,
    pub(crate) start: Offset,
    pub(crate) end: Offset,
    /// The highest end offset since the last truncation. Losing a tail in recovery does not lower it, because an
    /// earlier fetch may still be in flight.
    pub(crate) reached: Offset,
    /// When a batch was last written.
    pub(crate) written_at: Time,
    /// The offset reported as synced. A truncation lowers it.
    pub(crate) synced: Option<Offset>,
    /// Like `synced`, but includes what recovery found.
    pub(crate) on_disk: Option<Offset>,
    /// The highest durable offset since the last truncation, regardless of power losses.
    pub(crate) reached_safely: Offset,
    /// The furthest sync on any disk that the node has had.
    pub(crate) synced_max: Offset,
    /// Reset when the process ends.
    pub(crate) high_watermark: Offset,
    /// The log that it kept in another log directory while this one's disk was away. Its next start opens one of the
    /// two.
    pub(crate) second_log: Option<Box<Replica>>,
    /// What it has reported for records that an election has given up. If a handover commits them again, it has
    /// nothing new to report.
    pub(crate) given_up_watermark: Offset,
    pub(crate) leading: Option<LeaderEpoch>,
    /// Where its log ended when it began to lead.
    pub(crate) leading_from: Offset,
    pub(crate) following: Option<LeaderEpoch>,
    /// When it last became leader or follower.
    pub(crate) role_changed_at: Time,
    /// Its last proposed in-sync set, and when.
    pub(crate) proposed: Option<(Time, SortedSet<BrokerId>)>,
    /// The in-sync set that it uses as leader.
    pub(crate) in_sync: SortedSet<BrokerId>,
    /// When it last reported that set, or the one below.
    pub(crate) in_sync_known_at: Time,
    /// How many must be in sync for it to commit as leader.
    pub(crate) in_sync_min: usize,
    /// The replicas that it waits for as leader: all that may be in sync.
    pub(crate) in_sync_at_most: SortedSet<BrokerId>,
    /// The current process has opened the log.
    pub(crate) is_open: bool,
    /// The log has not been opened since a power loss.
    pub(crate) lost_power: bool,
    /// What removed records in a way that looks like a crash, if it has neither led nor rejoined the in-sync set since.
    pub(super) silent_loss: Option<evidence::Excuse>,
    /// The lowest truncation since the last sync. A power loss may bring the old tail back in place of later appends.
    pub(crate) cut_unsafely: Option<Offset>,
    /// A power loss may have brought truncated records back from here on.
    pub(crate) uncut_from: Option<Offset>,
    /// The last epoch that it began to lead with such batches. None of them can be from a later epoch.
    pub(super) led_untraced_in: Option<LeaderEpoch>,
    /// The batches in the file that compaction is writing, each with its remaining offsets.
    pub(super) compacting: Vec<(Batch, Vec<Offset>)>,
    /// A fault has damaged its files: records may be lost, and its reported syncs no longer hold.
    pub(crate) is_hurt: bool,
    /// The same for a file that has records, and not only an index of them.
    pub(super) has_damaged_segment: bool,
    /// When a fault last damaged or removed its files.
    pub(crate) damaged_at: Option<Time>,
    /// When the operator last replaced it by an older copy.
    pub(crate) rolled_back_at: Option<Time>,
    /// It has had every committed record on its disk since then.
    pub(super) has_made_up_rollback: bool,
}

impl Replica {
    /// Whether it has written a compacted file that it has not reported as swapped in.
    pub(crate) fn is_compacting(&self) -> bool {
        !self.compacting.is_empty()
    }

    /// No log start offset that it reports to clients is lower.
    pub(crate) fn start_min(&self) -> Offset {
        self.remote.as_ref().filter(|log| log.is_enabled).map_or(self.start, |log| log.start.min(self.start))
    }

    /// The first of its batches that `leader` does not have.
    pub(crate) fn divergence_from(&self, leader: &Replica) -> Option<Batch> {
        let conflict = self.log.conflict(&leader.log, self.start.max(leader.start), self.end).map(|(ours, _)| ours);
        conflict.or_else(|| self.log.overlapping(leader.end, self.end).next().copied())
    }

    /// Sets the log start offset and drops the batches below it.
    pub(super) fn begins_at(&mut self, start: Offset) {
        self.start = start;
        self.log.forget(start);
    }

    /// The node got an empty disk, so earlier syncs and damage no longer apply.
    pub(super) fn forget_disk(&mut self) {
        (self.synced, self.on_disk) = (None, None);
        self.start = Offset::ZERO;
        self.lost_power = true;
        self.is_hurt = false;
    }

    pub(super) fn leads_no_more(&mut self) {
        self.leading = None;
        self.in_sync.clear();
        self.in_sync_at_most.clear();
        self.proposed = None;
    }
}
