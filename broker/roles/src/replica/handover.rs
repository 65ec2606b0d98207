//! A restarted leader hands its partition to a follower whose log extends its own, instead of making it truncate.
//!
//! A disk restored from a running broker's snapshot looks like a crashed one, so the controller may elect it. Records
//! that only the follower has may then be committed. If the leader's log at its election is a prefix of the follower's
//! and it has committed nothing since, the follower has all committed records either way, and is the safer leader.
//!
//! ```text
//!  in sync {leader, …} ── AlterPartition ──▶ {leader, follower} ── AlterPartition ──▶ {follower}, which is elected
//! ```
//! Both are ordinary changes of the in-sync set, so the usual rules for proposals in doubt apply. Meanwhile the leader
//! accepts no records and commits nothing beyond the prefix.

use model::{BrokerId, Bug, Event, Offset, Planted, Time};

use super::in_sync::Change;
use super::{FollowerFetch, InSyncProposal, LogView, Output, Replica, Role};
use crate::limits::{HANDOVER_SILENCE_MAX, HANDOVER_TIME_MAX};

/// The follower that is to lead.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Successor {
    pub(crate) id: BrokerId,
    chosen_at: Time,
    fetched_at: Time,
}

/// What has shown, since the log was opened, that it has every committed record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trust {
    Nothing,
    /// It has caught up with a leader that had committed nothing itself, and so may have lacked records too. As leader
    /// it still hands over, but does not wait for silent replicas: every idle partition is in this state.
    CaughtUp,
    Full,
}

impl Replica {
    /// The log was read from a disk, which may have been rolled back.
    pub fn distrust_log(&mut self) {
        self.trust = if self.planted.has(Bug::NoHandoverToLongerLog) { Trust::Full } else { Trust::Nothing };
    }

    /// Called for each fetch response that a follower has appended.
    pub(super) fn raise_trust(&mut self, log: LogView<'_>, leader_high_watermark: Offset) {
        if self.trust < Trust::Full && leader_high_watermark <= log.end {
            let has_committed = log.epochs.epoch_at(leader_high_watermark.plus(-1)) == Some(self.leader_epoch);
            self.trust = if has_committed { Trust::Full } else { Trust::CaughtUp };
        }
    }

    /// `unclean.leader.handover.enable`.
    pub fn set_unclean_handover(&mut self, is_enabled: bool) {
        self.has_unclean_handover = is_enabled;
    }

    /// True from [`Replica::distrust_log`] until the replica catches up with a leader, or commits a record as leader.
    pub fn is_log_distrusted(&self) -> bool {
        self.trust == Trust::Nothing
    }

    /// True from [`Replica::distrust_log`] until the replica has a record that was committed since.
    pub fn may_hand_over(&self) -> bool {
        self.trust < Trust::Full
    }

    /// True if this replica leads, and `follower` is in sync or eligible: its log agrees with all that is committed.
    pub fn is_electable(&self, follower: BrokerId) -> bool {
        matches!(&self.role, Role::Leader(leader) if leader.in_sync_at_most.contains(follower))
    }

    /// True while an out-of-sync `follower` may neither join the in-sync set nor take over: an in-sync or eligible
    /// replica, which may have more committed records, has not fetched yet. The wait starts again at the first fetch
    /// of an out-of-sync follower, because brokers return from an outage at about the same time, in any order.
    pub(super) fn awaits_complete_followers(&self, now: Time, follower: BrokerId) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let since = leader.out_of_sync_fetched_at.unwrap_or(now).max(leader.eligible_since);
        self.is_log_distrusted()
            && !leader.in_sync_at_most.contains(follower)
            && now.since(since) < HANDOVER_SILENCE_MAX
            && leader.has_silent_electable()
    }

    /// True while a leader that is alone in the in-sync set must not release the eligible replicas. It could then
    /// commit over records that only they have.
    pub(super) fn awaits_eligible_followers(&self, now: Time) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        self.is_log_distrusted()
            && leader.in_sync.len() == 1
            && now.since(leader.eligible_since) < HANDOVER_SILENCE_MAX
            && leader.has_silent_electable()
    }

    /// Handles a diverging fetch. True if the follower must not truncate, because a handover is under way.
    pub(super) fn hand_over(
        &mut self,
        now: Time,
        log: LogView<'_>,
        fetch: &FollowerFetch,
        out: &mut Vec<Output>,
    ) -> bool {
        let (partition, epoch, may_hand_over) = (self.partition, self.leader_epoch, self.may_hand_over());
        let (must_wait, planted) = (self.awaits_complete_followers(now, fetch.replica), self.planted);
        let is_electable = self.is_electable(fetch.replica);
        let Some(leader) = self.leader_state().filter(|_| may_hand_over) else { return false };
        let end = leader.epoch_start;
        let Some(progress) = leader.followers.get_mut(&fetch.replica) else { return false };
        // The controller could elect it with its earlier start, and its log agrees with all that was deleted.
        let fetch = &FollowerFetch {
            log_start: if is_electable { fetch.log_start.max(log.start) } else { fetch.log_start },
            ..*fetch
        };
        if end < progress.end || !extends(fetch, log, end, planted) {
            // The successor may have the records that this follower would truncate.
            return leader.successor.is_some_and(|successor| successor.id != fetch.replica);
        }
        if must_wait {
            return true;
        }
        let successor =
            leader.successor.get_or_insert(Successor { id: fetch.replica, chosen_at: now, fetched_at: now });
        if successor.id == fetch.replica {
            successor.fetched_at = now;
            progress.broker_epoch = Some(fetch.broker_epoch);
            if progress.end != end {
                model::reached!("a restarted leader began a handover to a follower with a longer log");
                progress.end = end;
                out.push(Output::Witness(Event::FollowerCounted { partition, epoch, follower: fetch.replica, end }));
            }
            self.propose_in_sync(now, Some(fetch.replica), out);
        }
        true
    }

    /// The second step: the leader leaves the in-sync set, of which the successor is the only other member.
    ///
    /// Only at a fetch of the successor. One that died during the first step would leave the partition offline.
    pub(super) fn leave_to_successor(&mut self, fetching: Option<BrokerId>, out: &mut Vec<Output>) {
        let (leader_epoch, partition_epoch) = (self.leader_epoch, self.partition_epoch);
        let Some(leader) = self.leader_state() else { return };
        let Some(successor) = leader.successor.filter(|successor| Some(successor.id) == fetching) else { return };
        leader.change = Change::Proposed;
        let in_sync = vec![(successor.id, None)];
        let (partition, members) = (self.partition, in_sync.clone());
        out.push(Output::Witness(Event::InSyncProposed { partition, epoch: leader_epoch, partition_epoch, members }));
        out.push(Output::AlterInSync(InSyncProposal { leader_epoch, partition_epoch, in_sync }));
    }

    /// Resumes as leader if the successor has stopped fetching, or for good if the controller does not accept it.
    pub(super) fn expire_handover(&mut self, now: Time) {
        let Some(leader) = self.leader_state() else { return };
        let Some(successor) = leader.successor else { return };
        if HANDOVER_SILENCE_MAX < now.since(successor.fetched_at) {
            leader.successor = None;
        } else if HANDOVER_TIME_MAX < now.since(successor.chosen_at) {
            leader.successor = None;
            self.trust = Trust::Full;
        }
    }
}

/// True if the follower's log continues what the leader's `log` has below `end`.
fn extends(fetch: &FollowerFetch, log: LogView<'_>, end: Offset, planted: Planted) -> bool {
    // A follower that starts earlier would bring deleted records back.
    if fetch.offset <= end || fetch.log_start < log.start {
        return false;
    }
    match log.epochs.epoch_at(end.plus(-1)) {
        // Either both logs copy one leader's, or the follower's is newer and has deleted all that the leader has.
        Some(last) => last == fetch.last_epoch || (last < fetch.last_epoch && end <= fetch.log_start),
        // The leader has no record to compare. All below the follower's start was committed, so the logs agree there.
        None => {
            end == Offset::ZERO
                || end <= fetch.log_start
                    && !model::planted!(planted, "emptied-log-not-handed-over",
                        missing: "A restarted leader whose records are all deleted hands over to a follower with more.",
                        had: "Trial's broker",
                        breaks: "a leader on an old snapshot makes its followers truncate acknowledged records")
        }
    }
}
