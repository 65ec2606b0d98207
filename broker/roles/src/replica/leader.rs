//! The leader: appends, follower fetches, the high watermark and produce responses.

use std::cmp::Ordering;
use std::collections::VecDeque;

use model::sorted::SortedMap;
use model::{BrokerEpoch, BrokerId, Bug, Event, LeaderEpoch, Offset, Time};

use super::handover::Successor;
use super::in_sync::Change;
use super::lag::Lag;
use super::members::Members;
use super::withheld::Refusals;
use super::{Acks, Assignment, FollowerFetch, LogView, Output, Refusal, Replica, Role, Ticket};

/// The DeleteRecords offset that means the high watermark.
const ALL_COMMITTED: Offset = Offset(-1);

/// The leader's state for one epoch.
pub(crate) struct Leader {
    /// The log end offset at election. A follower that has not reached it may lack committed records.
    pub(crate) epoch_start: Offset,
    pub(crate) in_sync: Members,
    /// The maximal in-sync set (KIP-497): the current set plus every member proposed since the last metadata update.
    /// The high watermark waits for all of them.
    pub(crate) in_sync_at_most: Members,
    /// Outside the in-sync set, but the controller may elect them. They are part of `in_sync_at_most`.
    pub(crate) eligible: Vec<BrokerId>,
    /// When the metadata last named them.
    pub(crate) eligible_since: Time,
    /// The eligible replicas are to be released.
    pub(crate) awaits_eligible: bool,
    /// The highest offset below which a DeleteRecords request has asked this leader to delete.
    pub(crate) deleting_below: Offset,
    pub(crate) in_sync_min: usize,
    pub(crate) change: Change,
    /// A proposal made since the last metadata update may still be accepted.
    pub(crate) has_doubt: bool,
    pub(crate) followers: SortedMap<BrokerId, Progress>,
    pub(crate) successor: Option<Successor>,
    /// When a follower that is neither in sync nor eligible first fetched.
    pub(crate) out_of_sync_fetched_at: Option<Time>,
    waiting_for_leader: VecDeque<Waiting>,
    waiting_for_all: VecDeque<Waiting>,
    pub(super) refusals: Refusals,
}

/// A follower's progress, as reported by its fetches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    /// The safe end of the follower's log.
    pub(crate) end: Offset,
    pub(crate) lag: Lag,
    pub(crate) broker_epoch: Option<BrokerEpoch>,
    pub(crate) log_start: Offset,
    /// False while the follower's broker is fenced or shutting down.
    pub(crate) is_active: bool,
}

impl Progress {
    /// The progress of a follower that has not fetched yet.
    fn unknown(now: Time, log_end: Offset) -> Progress {
        let lag = Lag::new(now, log_end);
        Progress { end: Offset(-1), lag, broker_epoch: None, log_start: Offset::ZERO, is_active: true }
    }
}

/// A produce request that waits until its records, `base..end`, satisfy its `acks`.
pub(super) struct Waiting {
    pub(super) ticket: Ticket,
    pub(super) acks: Acks,
    pub(super) base: Offset,
    pub(super) end: Offset,
}

impl Leader {
    pub(crate) fn new(
        now: Time,
        local: BrokerId,
        log_end: Offset,
        assignment: &Assignment,
        eligible: &[BrokerId],
    ) -> Leader {
        let in_sync: Members = assignment.in_sync.iter().copied().collect();
        let unknown = Progress::unknown(now, log_end);
        Leader {
            epoch_start: log_end,
            in_sync_at_most: in_sync.iter().chain(eligible.iter().copied()).collect(),
            eligible: eligible.to_vec(),
            eligible_since: now,
            awaits_eligible: false,
            deleting_below: Offset::ZERO,
            in_sync,
            in_sync_min: assignment.in_sync_min,
            change: Change::None,
            has_doubt: false,
            followers: assignment.replicas.iter().filter(|&&id| id != local).map(|&id| (id, unknown)).collect(),
            successor: None,
            out_of_sync_fetched_at: None,
            waiting_for_leader: VecDeque::new(),
            waiting_for_all: VecDeque::new(),
            refusals: Refusals::default(),
        }
    }

    /// Applies a new in-sync set or replica list within the same leader epoch. Proposals based on the old state can no
    /// longer succeed. Known followers keep their progress.
    pub(crate) fn metadata_changed(
        &mut self,
        now: Time,
        local: BrokerId,
        log_end: Offset,
        assignment: &Assignment,
        eligible: &[BrokerId],
    ) {
        self.in_sync = assignment.in_sync.iter().copied().collect();
        (self.eligible, self.eligible_since, self.awaits_eligible) = (eligible.to_vec(), now, false);
        self.forget_proposals();
        self.refusals.keep(|id| self.in_sync_at_most.contains(id));
        self.in_sync_min = assignment.in_sync_min;
        self.has_doubt = false;
        self.followers.retain(|id, _| assignment.replicas.contains(id));
        self.successor = self.successor.filter(|successor| assignment.replicas.contains(&successor.id));
        for &id in assignment.replicas.iter().filter(|&&id| id != local) {
            self.followers.entry(id).or_insert_with(|| Progress::unknown(now, log_end));
        }
    }

    /// No proposal can be accepted any more, so the high watermark waits only for the replicas that the metadata names.
    pub(crate) fn forget_proposals(&mut self) {
        self.change = Change::None;
        self.in_sync_at_most = self.in_sync.iter().chain(self.eligible.iter().copied()).collect();
    }

    pub(crate) fn is_deletion_held_by_eligible(&self) -> bool {
        let mut eligible = self.eligible.iter().filter_map(|id| self.followers.get(id));
        eligible.any(|progress| progress.log_start < self.deleting_below)
    }

    /// True if an in-sync or eligible follower has not fetched in this epoch.
    pub(crate) fn has_silent_electable(&self) -> bool {
        self.in_sync_at_most.iter().any(|id| self.followers.get(&id).is_some_and(|one| one.end < Offset::ZERO))
    }

    /// True if only the eligible replicas keep this leader from committing.
    pub(crate) fn may_release_eligible(&self) -> bool {
        self.awaits_eligible && self.in_sync_min <= self.in_sync.len() && self.successor.is_none()
    }

    pub(crate) fn has_producers_waiting(&self) -> bool {
        !self.waiting_for_all.is_empty()
    }

    /// Fails all waiting requests. Their records are in the log, so another leader may still commit them.
    pub(crate) fn refuse_all_waiting(self, out: &mut Vec<Output>) {
        if self.has_producers_waiting() {
            model::reached!("a leader stepped down while producers waited");
        }
        let waiting = self.waiting_for_leader.into_iter().chain(self.waiting_for_all).map(|waiting| waiting.ticket);
        for ticket in waiting.chain(self.refusals.into_tickets()) {
            out.push(Output::Reply { ticket, result: Err(Refusal::NotLeaderOrFollower) });
        }
    }

    /// The offset below which every replica that may be in sync has everything.
    fn replicated_end(&self, local: BrokerId, log: LogView<'_>, planted: model::Planted) -> Offset {
        let own = if planted.has(Bug::AckBeforeSync) { log.end } else { log.safe_end };
        let followers = self.in_sync_at_most.iter().filter(|&id| id != local);
        let ends = followers.map(|id| self.followers.get(&id).map_or(Offset(-1), |progress| progress.end));
        if planted.has(Bug::HighWatermarkFromFastest) {
            return ends.max().unwrap_or(own).min(own);
        }
        ends.fold(own, Offset::min)
    }

    pub(crate) fn check(&self, local: BrokerId) {
        assert!(self.in_sync.is_subset(&self.in_sync_at_most));
        assert!(!self.followers.contains_key(&local));
        assert!(self.waiting_for_all.iter().zip(self.waiting_for_all.iter().skip(1)).all(|(a, b)| a.end <= b.end));
    }
}

impl Waiting {
    /// Inserts in end offset order: a duplicate batch may complete before requests that arrived earlier.
    fn queue(self, queue: &mut VecDeque<Waiting>) {
        let place = queue.partition_point(|other| other.end <= self.end);
        queue.insert(place, self);
    }
}

impl Replica {
    /// May a producer's batches be appended now, and under which epoch?
    ///
    /// # Errors
    /// `NotLeaderOrFollower`; `NotEnoughReplicas` for acks=all below `min.insync.replicas`.
    pub fn admit(&self, acks: Acks) -> Result<LeaderEpoch, Refusal> {
        let Role::Leader(leader) = &self.role else { return Err(Refusal::NotLeaderOrFollower) };
        if leader.successor.is_some() {
            return Err(Refusal::NotLeaderOrFollower);
        }
        if acks == Acks::All && leader.in_sync.len() < leader.in_sync_min {
            model::reached!("a producer was refused for want of in-sync replicas");
            return Err(Refusal::NotEnoughReplicas);
        }
        Ok(self.leader_epoch)
    }

    /// The end of what is committed, for ListOffsets.
    ///
    /// # Errors
    /// `NotLeaderOrFollower`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`; `OffsetNotAvailable` until the high watermark
    /// has reached this leadership's start: an older one would seem to go back (KIP-207).
    pub fn committed_end(&self, epoch: LeaderEpoch) -> Result<Offset, Refusal> {
        let leader = self.serving(epoch)?;
        if self.high_watermark < leader.epoch_start
            && !model::planted!(
                self.planted,
                "stale-latest-offset",
                missing: "A new leader returns its high watermark as the latest offset \
                    before its followers have fetched.",
                had: "Kafka before 2.2 (KIP-207)",
                breaks: "the latest offset goes back, and a consumer that starts there reads old records",
            )
        {
            model::reached!("a new leader did not know yet what is committed");
            return Err(Refusal::OffsetNotAvailable);
        }
        Ok(self.high_watermark)
    }

    /// The latest epoch up to `epoch` and its end offset, for OffsetForLeaderEpoch (KIP-320); `None` for -1 and for an
    /// epoch that has not begun. An epoch older than every record ended where the first one begins, so a consumer at
    /// that offset has lost nothing, even if all that it read was deleted.
    ///
    /// # Errors
    /// `NotLeaderOrFollower`; `FencedLeaderEpoch` or `UnknownLeaderEpoch` if it is in another epoch than `current`.
    pub fn end_of_epoch(
        &self,
        log: LogView<'_>,
        current: LeaderEpoch,
        epoch: LeaderEpoch,
    ) -> Result<Option<(LeaderEpoch, Offset)>, Refusal> {
        self.serving(current)?;
        Ok(match epoch.cmp(&self.leader_epoch) {
            Ordering::Less => (epoch != LeaderEpoch::NONE).then(|| log.end_of(epoch)),
            // The log has no entry for this epoch until a record is written.
            Ordering::Equal => Some((epoch, log.end)),
            Ordering::Greater => None,
        })
    }

    /// Resolves the offset of a DeleteRecords request; -1 means the high watermark. Other negative values are client
    /// placeholders for a missing offset, and must not delete anything.
    ///
    /// # Errors
    /// `NotLeaderOrFollower`; `OffsetOutOfRange` for an invalid offset or one past the high watermark;
    /// `OffsetNotAvailable` while a new leader does not know whether the offset is committed.
    pub fn admit_deletion(&self, offset: Offset) -> Result<Offset, Refusal> {
        let leader = self.leading(LeaderEpoch::NONE)?;
        match offset {
            ALL_COMMITTED => Ok(self.high_watermark),
            offset if (Offset::ZERO..=self.high_watermark).contains(&offset) => Ok(offset),
            offset if (self.high_watermark..=leader.epoch_start).contains(&offset) => Err(Refusal::OffsetNotAvailable),
            _ => Err(Refusal::OffsetOutOfRange),
        }
    }

    /// A request waits until the [low watermark](Replica::low_watermark) reaches `below`. The next step releases the
    /// eligible replicas if they hold it back.
    pub fn await_deletion(&mut self, below: Offset) {
        if let Some(leader) = self.leader_state() {
            leader.deleting_below = leader.deleting_below.max(below);
        }
    }

    /// The offset below which no replica that can be elected holds a record any more.
    ///
    /// # Errors
    /// `NotLeaderOrFollower`.
    pub fn low_watermark(&self, log: LogView<'_>) -> Result<Offset, Refusal> {
        let leader = self.leading(LeaderEpoch::NONE)?;
        let followers = leader.followers.iter().filter(|(id, _)| leader.in_sync_at_most.contains(**id));
        Ok(followers.map(|(_, progress)| progress.log_start).fold(log.start, Offset::min))
    }

    /// True if every follower has fetched from this leader, and none has records from `offset` on.
    pub fn do_followers_end_by(&self, offset: Offset) -> bool {
        let ends_by = |progress: &Progress| (Offset::ZERO..=offset).contains(&progress.end);
        self.leading(LeaderEpoch::NONE).is_ok_and(|leader| leader.followers.values().all(ends_by))
    }

    /// True if it leads in `epoch`, and no other replica is in sync, eligible or proposed.
    pub fn leads_alone(&self, epoch: LeaderEpoch) -> bool {
        self.leading(epoch).is_ok_and(|leader| leader.in_sync_at_most.len() == 1)
    }

    /// Does this replica lead in `epoch`?
    ///
    /// # Errors
    /// `NotLeaderOrFollower`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`.
    pub fn check_leads(&self, epoch: LeaderEpoch) -> Result<(), Refusal> {
        self.leading(epoch).map(|_| ())
    }

    pub(super) fn leading(&self, epoch: LeaderEpoch) -> Result<&Leader, Refusal> {
        let Role::Leader(leader) = &self.role else { return Err(Refusal::NotLeaderOrFollower) };
        self.check_epoch(epoch)?;
        Ok(leader)
    }

    /// Like [`Replica::leading`], for a consumer's request. As in Kafka, a follower compares the epoch first.
    pub(super) fn serving(&self, epoch: LeaderEpoch) -> Result<&Leader, Refusal> {
        if let Role::Follower(_) = self.role {
            self.compare_epoch(epoch)?;
        }
        self.leading(epoch)
    }

    /// Responds to a producer once its records are safe. `is_alone` is for planted bugs that skip the followers.
    pub(super) fn wait(&mut self, log: LogView<'_>, waiting: Waiting, is_alone: bool, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else {
            out.push(Output::Reply { ticket: waiting.ticket, result: Err(Refusal::NotLeaderOrFollower) });
            return;
        };
        match waiting.acks {
            Acks::None => {}
            Acks::All if !is_alone => waiting.queue(&mut leader.waiting_for_all),
            Acks::Leader | Acks::All => waiting.queue(&mut leader.waiting_for_leader),
        }
        self.advance(log, out);
    }

    pub(super) fn synced(&mut self, log: LogView<'_>, out: &mut Vec<Output>) {
        self.advance(log, out);
    }

    pub(super) fn fetch(&mut self, now: Time, log: LogView<'_>, fetch: FollowerFetch, out: &mut Vec<Output>) {
        if let Some(leader) = self.leader_state().filter(|leader| !leader.in_sync_at_most.contains(fetch.replica)) {
            leader.out_of_sync_fetched_at.get_or_insert(now);
        }
        if let Err(refusal) = self.admit_fetch(log, &fetch) {
            let must_wait = matches!(refusal, Refusal::Diverging { .. }) && self.hand_over(now, log, &fetch, out);
            out.push(Output::FetchRefused(if must_wait { Refusal::NotLeaderOrFollower } else { refusal }));
            return;
        }
        let Role::Leader(leader) = &mut self.role else { return };
        // Its log no longer extends the leader's: it may have restarted with an empty disk.
        leader.successor.take_if(|successor| successor.id == fetch.replica);
        let Some(progress) = leader.followers.get_mut(&fetch.replica) else { return };
        if progress.end != fetch.offset {
            progress.end = fetch.offset;
            out.push(Output::Witness(Event::FollowerCounted {
                partition: self.partition,
                epoch: self.leader_epoch,
                follower: fetch.replica,
                end: fetch.offset,
            }));
        }
        progress.broker_epoch = Some(fetch.broker_epoch);
        progress.log_start = fetch.log_start;
        progress.lag.fetched(now, fetch.offset, log.end, self.planted);
        if let Some(sent_after) = fetch.sent_after {
            leader.refusals.heard(fetch.replica, sent_after);
            self.release_confirmed(out);
        }
        self.advance(log, out);
        self.propose_in_sync(now, Some(fetch.replica), out);
    }

    /// Validates a follower's fetch.
    ///
    /// # Errors
    /// `NotLeaderOrFollower`, `FencedLeaderEpoch`, `UnknownLeaderEpoch`, `UnknownReplica`, `OffsetOutOfRange`,
    /// `Diverging`.
    pub fn admit_fetch(&self, log: LogView<'_>, fetch: &FollowerFetch) -> Result<(), Refusal> {
        let leader = self.leading(fetch.leader_epoch)?;
        let progress = leader.followers.get(&fetch.replica).ok_or(Refusal::UnknownReplica)?;
        // The log of a process that was replaced says nothing about that of the registered one (KIP-903).
        if progress.broker_epoch.is_some_and(|known| (BrokerEpoch(0)..known).contains(&fetch.broker_epoch)) {
            return Err(Refusal::NotLeaderOrFollower);
        }
        // A follower below the log start offset resets its log instead of truncating.
        if fetch.offset < log.start {
            model::reached!("a follower asked for what its leader had deleted");
            return Err(Refusal::OffsetOutOfRange);
        }
        if LeaderEpoch(0) <= fetch.last_epoch {
            let (epoch, end) = log.end_of(fetch.last_epoch);
            let is_older_than_all = log.epochs.entries().first().is_none_or(|first| fetch.last_epoch < first.epoch);
            if is_older_than_all && fetch.offset == log.start && fetch.log_start < log.start {
                // The leader has deleted the batch to compare with, so the follower must discard its own too.
                model::reached!("a follower had a tail that nothing is left to compare with");
                return Err(Refusal::OffsetOutOfRange);
            }
            let is_unknown = epoch < fetch.last_epoch;
            if is_unknown && fetch.offset <= end {
                // Its offset alone would seem right (KIP-279).
                model::reached!("a leader did not know the last epoch of a follower with a shorter log");
            }
            if (is_unknown && !self.planted.has(Bug::EndWithoutEpoch)) || end < fetch.offset {
                model::reached!("a follower's log parted from its leader's");
                return Err(Refusal::Diverging { epoch, end });
            }
        }
        if log.end < fetch.offset {
            return Err(Refusal::OffsetOutOfRange);
        }
        Ok(())
    }

    /// Advances the high watermark as far as the maximal in-sync set allows, and completes waiting produce requests.
    pub(super) fn advance(&mut self, log: LogView<'_>, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else { return };
        // With fewer in-sync replicas than the minimum a commit could be lost with the last of them (KIP-966).
        if leader.in_sync_min <= leader.in_sync.len() || self.planted.has(Bug::CommitBelowMinimum) {
            let mut to = leader.replicated_end(self.local, log, self.planted);
            if leader.successor.is_some() {
                to = to.min(leader.epoch_start);
            }
            if leader.epoch_start < to {
                self.trust = super::Trust::Full;
            }
            self.raise_high_watermark(to, out);
        } else if self.high_watermark < log.safe_end {
            model::reached!("the high watermark waited for the minimum of in-sync replicas");
        }
        let Role::Leader(leader) = &mut self.role else { return };
        let own_end = if self.planted.has(Bug::AckBeforeSync) { log.end } else { log.safe_end };
        for (queue, reached) in
            [(&mut leader.waiting_for_leader, own_end), (&mut leader.waiting_for_all, self.high_watermark)]
        {
            while let Some(waiting) = queue.pop_front_if(|waiting| waiting.end <= reached) {
                let base = if self.planted.has(Bug::AckWrongOffset) { waiting.base.plus(1) } else { waiting.base };
                out.push(Output::Witness(Event::Acked {
                    partition: self.partition,
                    epoch: self.leader_epoch,
                    base,
                    end: waiting.end,
                    acks: if waiting.acks == Acks::All { -1 } else { 1 },
                }));
                out.push(Output::Reply { ticket: waiting.ticket, result: Ok(base) });
            }
        }
    }

    pub(super) fn forget(&mut self, ticket: Ticket) {
        if let Role::Leader(leader) = &mut self.role {
            leader.waiting_for_leader.retain(|waiting| waiting.ticket != ticket);
            leader.waiting_for_all.retain(|waiting| waiting.ticket != ticket);
            leader.refusals.forget(ticket);
        }
    }

    pub(super) fn leader_state(&mut self) -> Option<&mut Leader> {
        match &mut self.role {
            Role::Leader(leader) => Some(leader),
            Role::Waiting | Role::Follower(_) => None,
        }
    }
}
