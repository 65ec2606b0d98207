//! The follower: where to fetch, what to append and where to truncate.

use model::{BrokerId, Bug, Event, LeaderEpoch, Offset};

use super::{FetchPosition, LogView, Output, Refusal, Replica, Role};

pub(crate) struct Follower {
    pub(crate) leader: BrokerId,
    /// An epoch in which this log has all the leader's records, with more after it. Fetches send it as their last
    /// epoch, so the leader can hand the partition over (`handover.rs`). They always diverge, and are never served.
    pub(crate) shared_epoch: Option<LeaderEpoch>,
}

/// What a follower does about a diverging epoch.
enum Cut {
    /// It first reports the shared epoch, which the leader cannot tell from a last epoch that it does not know.
    NotYet,
    Tail {
        to: Offset,
    },
    /// It gives up its log, and continues at the leader's start.
    All {
        start: Offset,
    },
}

/// The diverging epoch in a fetch response: the leader's log ends `epoch` at `end`.
#[derive(Clone, Copy, Debug)]
pub struct Parting {
    pub epoch: LeaderEpoch,
    pub end: Offset,
    pub leader_start: Option<Offset>,
}

impl Replica {
    /// The next fetch position; None unless this replica follows. The offset is the log's *safe* end, because the
    /// leader counts everything below it as replicated.
    pub fn fetch_position(&self, log: LogView<'_>) -> Option<FetchPosition> {
        let Role::Follower(follower) = &self.role else { return None };
        let last_epoch = log.epochs.epoch_at(log.safe_end.plus(-1)).unwrap_or(LeaderEpoch::NONE);
        Some(FetchPosition {
            leader: follower.leader,
            leader_epoch: self.leader_epoch,
            offset: log.safe_end,
            last_epoch: follower.shared_epoch.map_or(last_epoch, |shared| shared.min(last_epoch)),
            log_start: log.start,
        })
    }

    /// The follower's new log start offset: `leader_start`, capped at the high watermark. None if it does not move.
    pub fn follow_log_start(
        &self,
        log: LogView<'_>,
        leader_epoch: LeaderEpoch,
        leader_start: Offset,
    ) -> Option<Offset> {
        let is_following = matches!(self.role, Role::Follower(_)) && leader_epoch == self.leader_epoch;
        Some(leader_start.min(self.high_watermark)).filter(|&to| is_following && log.start < to)
    }

    /// Everything below the log start offset is committed. A leader's high watermark already reflects that.
    pub(super) fn log_start_moved(&mut self, log: LogView<'_>, out: &mut Vec<Output>) {
        if let Role::Follower(_) | Role::Waiting = &self.role {
            self.raise_high_watermark(log.start, out);
        }
    }

    /// Handles an out-of-range `offset`. If the follower's whole log is below `leader_start`, returns that as the
    /// offset to reset to. Otherwise the log is kept: a transient error must not destroy it (KAFKA-2143).
    pub fn begin_anew(
        &self,
        log: LogView<'_>,
        leader_epoch: LeaderEpoch,
        offset: Offset,
        leader_start: Offset,
    ) -> Option<Offset> {
        let is_following = matches!(self.role, Role::Follower(_)) && leader_epoch == self.leader_epoch;
        let is_behind = offset == log.end && log.end <= leader_start;
        Some(leader_start).filter(|_| is_following && is_behind)
    }

    /// True if the log ends with records that are neither known to be committed nor from the current leader.
    pub fn has_unconfirmed_tail(&self, log: LogView<'_>) -> bool {
        self.high_watermark < log.end && log.epochs.last() < Some(self.leader_epoch)
    }

    /// Checks that records fetched at `offset` in `leader_epoch` may be appended. A stale response must not modify the
    /// log (KAFKA-18991).
    ///
    /// # Errors
    /// `FencedLeaderEpoch` if the leader epoch has changed; `OffsetOutOfRange` if the log end has moved.
    pub fn admit_fetched(&self, log: LogView<'_>, leader_epoch: LeaderEpoch, offset: Offset) -> Result<(), Refusal> {
        let Role::Follower(_) = &self.role else { return Err(Refusal::NotLeaderOrFollower) };
        if leader_epoch != self.leader_epoch && !self.planted.has(Bug::StaleFetchAnswer) {
            model::reached!("records of an older leadership came late");
            return Err(Refusal::FencedLeaderEpoch);
        }
        if offset != log.end {
            return Err(Refusal::OffsetOutOfRange);
        }
        Ok(())
    }

    pub(super) fn follower_appended(&mut self, log: LogView<'_>, leader_high_watermark: Offset, out: &mut Vec<Output>) {
        if let Role::Follower(follower) = &mut self.role {
            follower.shared_epoch = None;
            self.raise_trust(log, leader_high_watermark);
            self.raise_high_watermark(leader_high_watermark.min(log.end), out);
        }
    }

    /// The first offset that this follower would remove if it took this response of the leader of `leader_epoch` now.
    pub fn first_removed(&self, log: LogView<'_>, leader_epoch: LeaderEpoch, parting: Parting) -> Option<Offset> {
        match self.cut(log, leader_epoch, parting)? {
            Cut::NotYet => None,
            Cut::Tail { to } => Some(to),
            Cut::All { .. } => Some(log.start),
        }
    }

    pub(super) fn diverging(
        &mut self,
        log: LogView<'_>,
        leader_epoch: LeaderEpoch,
        parting: Parting,
        out: &mut Vec<Output>,
    ) {
        let Some(cut) = self.cut(log, leader_epoch, parting) else { return };
        let Role::Follower(follower) = &mut self.role else { return };
        let Parting { epoch, end, .. } = parting;
        follower.shared_epoch = None;
        match cut {
            Cut::NotYet => follower.shared_epoch = Some(epoch),
            Cut::Tail { to } => {
                self.high_watermark = self.high_watermark.min(to);
                self.checkpointed = self.checkpointed.min(to);
                let partition = self.partition;
                out.push(Output::Witness(Event::LogsParted { partition, leader_epoch, epoch, end }));
                out.push(Output::Truncate { to });
            }
            Cut::All { start } => self.give_up(log, start, out),
        }
    }

    /// Finds the truncation point by epoch, never by the high watermark (KIP-101, KIP-279).
    fn cut(&self, log: LogView<'_>, leader_epoch: LeaderEpoch, parting: Parting) -> Option<Cut> {
        let Parting { epoch, end, leader_start } = parting;
        let Role::Follower(follower) = &self.role else { return None };
        if leader_epoch != self.leader_epoch && !self.planted.has(Bug::StaleFetchAnswer) {
            model::reached!("the leader changed while a follower was to truncate");
            return None;
        }
        // Records below the log start were committed. A leader that lacks them was elected uncleanly, after all of this
        // log was written.
        let is_older = log.epochs.entries().last().is_some_and(|last| last.epoch < leader_epoch);
        if let Some(start) = leader_start.filter(|&to| is_older && to <= end && end < log.start)
            && leader_epoch == self.leader_epoch
            && self.may_give_up()
        {
            return Some(Cut::All { start });
        }
        let own_end = log.epochs.end_of(epoch, log.end).map_or(log.start, |(_, end)| end);
        let to = own_end.min(end).max(log.start);
        if log.end <= to {
            return None;
        }
        if own_end < end {
            model::reached!("a follower lacked the end of an epoch that its leader has");
        }
        let has_prefix = log.epochs.epoch_at(end.plus(-1)) == Some(epoch);
        let is_news = follower.shared_epoch.is_none() && Some(epoch) < log.epochs.last();
        Some(if has_prefix && is_news { Cut::NotYet } else { Cut::Tail { to } })
    }

    /// Resets an empty log that starts after the leader's log ends.
    pub(super) fn past_leader(
        &mut self,
        log: LogView<'_>,
        leader_epoch: LeaderEpoch,
        offset: Offset,
        leader_start: Offset,
        out: &mut Vec<Output>,
    ) {
        let is_following = matches!(self.role, Role::Follower(_)) && leader_epoch == self.leader_epoch;
        let is_empty = offset == log.end && log.start == log.end;
        if is_following && is_empty && leader_start < offset && self.may_give_up() {
            self.give_up(log, leader_start, out);
        }
    }

    fn may_give_up(&self) -> bool {
        !self.planted.has(Bug::StartPastLeader)
    }

    /// Discards a log that shares nothing with the leader's and restarts at the leader's log start offset. Keeping the
    /// old start would skip the leader's earlier records.
    fn give_up(&mut self, log: LogView<'_>, to: Offset, out: &mut Vec<Output>) {
        let (partition, leader_epoch) = (self.partition, self.leader_epoch);
        out.push(Output::Witness(Event::LogGivenUp { partition, leader_epoch, start: log.start, end: log.end, to }));
        out.push(Output::GiveUp { to });
    }
}
