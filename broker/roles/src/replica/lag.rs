//! How far a follower lags in time, and when producers must wait for it.
//!
//! A follower was caught up at a time if it has since reached the offset at which the leader's log ended then. Kafka
//! compares only with the previous fetch. This broker overlaps the Produce requests of a connection, so a healthy
//! follower can stay several fetches behind.

use std::time::Duration;

use model::{Offset, Planted, Time};

use super::{Replica, Role};

/// Producers wait once a backlog is older than this share of `replica.lag.time.max.ms`. The rest is time to fetch it.
const BACKLOG_SHARE: u32 = 32;
/// They do not wait for a follower that has not advanced for this share: it has a fault, and should leave the set.
const STALL_SHARE: u32 = 8;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Lag {
    pub(super) caught_up_at: Time,
    /// A time, and the leader's log end offset then. It is replaced once the follower has reached it.
    target: (Time, Offset),
    /// When its fetch offset last rose, and to where.
    advanced: (Time, Offset),
    has_missed_target: bool,
    /// It has needed more than one fetch for this target or the previous one.
    has_backlog: bool,
}

impl Lag {
    pub(super) fn new(now: Time, log_end: Offset) -> Lag {
        let (target, advanced) = ((now, log_end), (now, Offset(-1)));
        Lag { caught_up_at: now, target, advanced, has_missed_target: false, has_backlog: false }
    }

    pub(super) fn at(&self, now: Time) -> Duration {
        now.since(self.caught_up_at)
    }

    pub(super) fn fetched(&mut self, now: Time, offset: Offset, log_end: Offset, planted: Planted) {
        if log_end <= offset {
            *self = Lag::new(now, log_end);
        } else if self.target.1 <= offset {
            self.caught_up_at = self.target.0;
            self.target = (now, log_end);
            self.has_backlog = std::mem::take(&mut self.has_missed_target);
        } else if model::planted!(
            planted,
            "leader-outruns-followers",
            missing: "A leader appends as fast as producers send, and counts a follower as caught up \
                only if it is at most one fetch behind.",
            had: "Trial's broker",
            breaks: "a busy producer shrinks a healthy in-sync set",
        ) {
            self.target = (now, log_end);
        } else {
            (self.has_missed_target, self.has_backlog) = (true, true);
        }
        if self.advanced.1 < offset {
            self.advanced = (now, offset);
        }
    }
}

impl Replica {
    /// The leader has refused fetches until now, so its followers get a full `replica.lag.time.max.ms` to catch up.
    pub fn restart_lag(&mut self, now: Time, log_end: Offset) {
        let Some(leader) = self.leader_state() else { return };
        leader.followers.values_mut().for_each(|progress| progress.lag = Lag::new(now, log_end));
    }

    /// True while an in-sync follower has a backlog that could take it out of the set. Producers should wait.
    pub fn is_too_far_ahead(&self, now: Time) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        leader.followers.iter().any(|(&id, progress)| {
            progress.lag.has_backlog
                && self.lag_max / BACKLOG_SHARE < progress.lag.at(now)
                && now.since(progress.lag.advanced.0) < self.lag_max / STALL_SHARE
                && leader.in_sync.contains(id)
        })
    }
}
