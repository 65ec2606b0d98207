//! Consumer reads, from the leader or a follower, up to that replica's high watermark (KIP-392).
//!
//! A follower learns the high watermark from fetch responses, so it can only lag. A consumer that has read further must
//! retry or return to the leader, because only the leader can tell that an offset is invalid.

use model::{BrokerId, Bug, LeaderEpoch, Offset};

use super::{ConsumerFetch, LogView, Refusal, Replica, Role};

impl LogView<'_> {
    /// The largest epoch in the log up to `epoch`, and its end offset. An epoch older than every record is taken to end
    /// at the first record.
    pub(super) fn end_of(self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        let first = self.epochs.entries().first().map_or(self.end, |first| first.start);
        self.epochs.end_of(epoch, self.end).unwrap_or((epoch, first))
    }
}

impl ConsumerFetch {
    /// Checks that the log has what the consumer has read, which an unclean election may have replaced (KIP-320).
    /// `last_epoch_end` is where the consumer's last epoch ends in the log.
    fn compare(&self, last_epoch_end: (LeaderEpoch, Offset), planted: model::Planted) -> Result<(), Refusal> {
        let (epoch, end) = last_epoch_end;
        if LeaderEpoch(0) <= self.last_epoch
            && (epoch < self.last_epoch || end < self.offset)
            && !planted.has(Bug::DivergenceNotReported)
        {
            model::reached!("a consumer had read what its log holds no more");
            return Err(Refusal::Diverging { epoch, end });
        }
        Ok(())
    }
}

impl Replica {
    /// Validates a consumer's fetch on the leader. Returns the exclusive end of the readable range.
    ///
    /// # Errors
    /// `NotLeaderOrFollower`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`, `OffsetOutOfRange`, `Diverging`.
    pub fn admit_read(&self, log: LogView<'_>, fetch: &ConsumerFetch) -> Result<Offset, Refusal> {
        let last_epoch_end = self.end_of_epoch(log, fetch.leader_epoch, fetch.last_epoch)?;
        if fetch.offset < log.start || self.leader_epoch < fetch.last_epoch {
            return Err(Refusal::OffsetOutOfRange);
        }
        last_epoch_end.map_or(Ok(()), |end| fetch.compare(end, self.planted))?;
        if log.end < fetch.offset {
            return Err(Refusal::OffsetOutOfRange);
        }
        if self.planted.has(Bug::ServeUncommitted) {
            return Ok(log.end);
        }
        Ok(self.high_watermark.max(log.start))
    }

    /// As [`Replica::admit_read`], of the leader or a follower. `leader_high_watermark` is what the leader said last.
    ///
    /// # Errors
    /// Those of `admit_read`; `OffsetNotAvailable` from a follower that does not know, or does not have, what its
    /// leader had committed.
    pub fn admit_read_near(
        &self,
        log: LogView<'_>,
        fetch: &ConsumerFetch,
        leader_high_watermark: Offset,
    ) -> Result<Offset, Refusal> {
        match &self.role {
            Role::Leader(_) => return self.admit_read(log, fetch),
            Role::Waiting => return Err(Refusal::NotLeaderOrFollower),
            Role::Follower(_) => self.compare_epoch(fetch.leader_epoch)?,
        }
        let (start, end, offset) = (log.start, log.end, fetch.offset);
        if self.planted.has(Bug::FollowerServesUncommitted) && start <= offset && offset <= end {
            return Ok(end);
        }
        let committed = self.high_watermark.clamp(start, end);
        if offset < start || leader_high_watermark.max(end) < offset {
            model::reached!("a follower could not tell whether an offset is one");
            return Err(Refusal::OffsetOutOfRange);
        }
        if committed < offset {
            model::reached!("a follower did not know yet that an offset was committed");
            return Err(Refusal::OffsetNotAvailable);
        }
        // Lag is not divergence, so the follower compares only offsets that it knows to be committed.
        fetch.compare(log.end_of(fetch.last_epoch), self.planted)?;
        Ok(committed)
    }

    /// Checks that this replica is the leader in `epoch`, for ListOffsets.
    ///
    /// # Errors
    /// `NotLeaderOrFollower`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`.
    pub fn admit_lookup(&self, epoch: LeaderEpoch) -> Result<(), Refusal> {
        self.serving(epoch).map(|_| ())
    }

    /// Like [`Replica::admit_lookup`], but a follower may respond too.
    ///
    /// # Errors
    /// `FencedLeaderEpoch`, `UnknownLeaderEpoch`.
    pub fn admit_lookup_on_any_replica(&self, epoch: LeaderEpoch) -> Result<(), Refusal> {
        self.compare_epoch(epoch)
    }

    /// The leader epoch of the log start offset. In an empty log, that is the epoch of the next record.
    pub fn epoch_at_start(&self, log: LogView<'_>) -> LeaderEpoch {
        if log.start == log.end && self.is_leader() {
            return self.leader_epoch;
        }
        log.epochs.epoch_at(log.start).unwrap_or(LeaderEpoch::NONE)
    }

    /// The leader that this replica follows, if any.
    pub fn follows(&self) -> Option<BrokerId> {
        match &self.role {
            Role::Follower(follower) => Some(follower.leader),
            Role::Leader(_) | Role::Waiting => None,
        }
    }

    /// The preferred read replica among `near`: the most caught-up in-sync follower that has `offset`, if any.
    pub fn nearer_reader(&self, offset: Offset, near: &[BrokerId]) -> Option<BrokerId> {
        let Role::Leader(leader) = &self.role else { return None };
        let followers = leader.followers.iter().filter(|(id, progress)| {
            near.contains(id) && leader.in_sync.contains(**id) && progress.log_start <= offset && offset <= progress.end
        });
        let best =
            followers.max_by_key(|(id, progress)| (progress.end, progress.lag.caught_up_at, std::cmp::Reverse(**id)));
        best.map(|(id, _)| *id)
    }
}
