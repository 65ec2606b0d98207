//! The leader: serves fetches, tracks replica progress, commits, and resigns when no majority fetches from it.

use model::sorted::SortedMap;
use model::{BrokerId, Bug, Offset, Time};

use super::membership::Pending;
use super::message::{BeginEpochRequest, Body, EndEpochRequest, FetchRequest, Refusal, Request};
use super::positions::Comparison;
use super::unattached::Unattached;
use super::voters::{Replica, VoterSet};
use super::{Output, Quorum, QuorumState, Role, Ticket};
use crate::limits::{QUORUM_FETCH_WAIT_DIVISOR, QUORUM_OBSERVERS_MAX};

#[derive(Debug)]
pub(super) struct Leader {
    /// The offset of the first record in this epoch.
    pub(super) epoch_start: Offset,
    /// The other voters, and observers that have fetched. A node with a different disk is a different replica.
    pub(super) progress: SortedMap<Replica, Progress>,
    /// Changes of the voters that are not committed, by rising offset: one at a time.
    pub(super) changes: Vec<Pending>,
    /// When to resend BeginQuorumEpoch to configured voters that were removed.
    announce_at: Time,
}

#[derive(Debug)]
pub(super) struct Progress {
    /// The replica's synced end offset; None until it fetches in this epoch.
    pub(super) synced: Option<Offset>,
    pub(super) last_fetch: Time,
    /// When the replica last fetched at the leader's log end offset.
    pub(super) last_caught_up: Option<Time>,
    /// When to resend BeginQuorumEpoch.
    announce_at: Time,
    /// The last high watermark sent to the replica in this epoch. A newer one is sent at once.
    high_watermark_sent: Offset,
    waiting: Option<Waiting>,
}

/// A fetch that is parked until there is new data.
#[derive(Debug)]
struct Waiting {
    ticket: Ticket,
    offset: Offset,
    until: Time,
}

impl Progress {
    pub(super) fn new(now: Time) -> Progress {
        Progress {
            synced: None,
            last_fetch: now,
            last_caught_up: None,
            announce_at: now,
            high_watermark_sent: Offset::ZERO,
            waiting: None,
        }
    }
}

impl Leader {
    pub(super) fn deadline(&self, quorum: &Quorum) -> Time {
        let announce =
            quorum.other_voters().into_iter().filter_map(|voter| Some(self.progress.get(&voter)?.announce_at));
        let waits = self.progress.values().filter_map(|progress| Some(progress.waiting.as_ref()?.until));
        let announce_to_removed = quorum.has_removed().then_some(self.announce_at);
        announce.chain(waits).chain(announce_to_removed).chain([self.resign_at(quorum)]).min().unwrap_or(Time(u64::MAX))
    }

    /// When a majority will have been silent for one and a half fetch timeouts (KAFKA-15489).
    fn resign_at(&self, quorum: &Quorum) -> Time {
        // The number of other voters needed for a majority.
        let needed = quorum.voters().majority() - usize::from(quorum.is_voter());
        if needed == 0 || quorum.config.planted.has(Bug::NoCheckQuorum) {
            return Time(u64::MAX);
        }
        let others = quorum.other_voters();
        let heard = others.iter().filter_map(|voter| Some(self.progress.get(voter)?.last_fetch));
        let mut heard: Vec<Time> = heard.collect();
        heard.sort_unstable_by(|one, other| other.cmp(one));
        heard[needed - 1] + quorum.config.fetch_timeout * 3 / 2
    }

    /// Evicts the longest-silent observer if `replica` would exceed the limit. Returns the ticket of its parked fetch.
    fn make_room_for(&mut self, replica: Replica, voters: &VoterSet) -> Vec<Ticket> {
        if self.progress.contains_key(&replica) || self.progress.len() < voters.len() + QUORUM_OBSERVERS_MAX {
            return Vec::new();
        }
        let observers = self.progress.iter().filter(|(replica, _)| !voters.has(**replica));
        let silent = observers.min_by_key(|(_, progress)| progress.last_fetch).map(|(&replica, _)| replica);
        let forgotten = silent.and_then(|replica| self.progress.remove(&replica));
        forgotten.and_then(|progress| Some(progress.waiting?.ticket)).into_iter().collect()
    }

    /// The tickets of pending voter changes and of parked fetches.
    pub(super) fn into_waiting(self) -> (Vec<Ticket>, Vec<Ticket>) {
        let fetches = self.progress.into_values().filter_map(|progress| Some(progress.waiting?.ticket));
        (self.changes.into_iter().map(|pending| pending.ticket).collect(), fetches.collect())
    }
}

impl Quorum {
    pub(super) fn become_leader(&mut self) {
        let epoch_start = self.log.end;
        let progress = self.other_voters().into_iter().map(|voter| (voter, Progress::new(self.now))).collect();
        self.persist(QuorumState { leader: Some(self.config.id), ..self.state });
        let (changes, announce_at) = (Vec::new(), self.now);
        self.change_role(Role::Leader(Leader { epoch_start, progress, changes, announce_at }));
        // Committing a record of this epoch also commits all earlier ones (Raft, section 5.4.2).
        self.log.append(self.state.epoch, self.log.end.plus(1));
        self.perform(Output::AppendLeaderChange { epoch: self.state.epoch });
        self.tick_leader();
    }

    pub(super) fn tick_leader(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        if leader.resign_at(self) <= self.now {
            model::reached!("a metadata leader resigned for want of a majority");
            return self.resign();
        }
        if self.is_removed() {
            model::reached!("a metadata leader resigned since it votes no more");
            return self.resign();
        }
        self.announce();
        self.answer_waiting();
    }

    /// Tells every voter that does not fetch that there is a leader.
    fn announce(&mut self) {
        let epoch = self.state.epoch;
        let again = self.now + self.config.fetch_timeout / 2;
        let mut silent = Vec::new();
        for voter in self.other_voters() {
            let Role::Leader(leader) = &mut self.role else { return };
            let Some(progress) = leader.progress.get_mut(&voter) else { continue };
            if progress.announce_at <= self.now {
                progress.announce_at = again;
                silent.push(voter);
            }
        }
        for voter in silent.into_iter().map(|voter| voter.id).chain(self.silent_removed_voters()) {
            self.send(voter, Request::BeginEpoch(BeginEpochRequest { epoch, leader: self.config.id }));
        }
    }

    /// Removed configured voters that are not fetching. All the voters that they know may have moved.
    fn silent_removed_voters(&mut self) -> Vec<BrokerId> {
        let (now, patience) = (self.now, self.config.fetch_timeout);
        let Role::Leader(leader) = &mut self.role else { return Vec::new() };
        if now < leader.announce_at {
            return Vec::new();
        }
        leader.announce_at = now + patience;
        let lately = leader
            .progress
            .iter()
            .filter(|(_, progress)| progress.synced.is_some() && now < progress.last_fetch + patience);
        let heard: Vec<BrokerId> = lately.map(|(replica, _)| replica.id).collect();
        self.voters.removed().filter(|id| *id != self.config.id && !heard.contains(id)).collect()
    }

    /// True if a configured voter has been removed.
    fn has_removed(&self) -> bool {
        self.voters.removed().next().is_some()
    }

    pub(super) fn fetch_requested(&mut self, ticket: Ticket, fetch: FetchRequest) {
        self.learn(fetch.epoch, None);
        if !self.is_leader() {
            return self.reply(ticket, Body::Refused(Refusal::NotLeader));
        }
        if fetch.epoch < self.state.epoch {
            return self.reply(ticket, Body::Refused(Refusal::FencedLeaderEpoch));
        }
        if fetch.replica == self.config.id || fetch.offset < Offset::ZERO {
            return self.reply(ticket, Body::Refused(Refusal::InvalidRequest));
        }
        let replica = self.voters().known_as(Replica { id: fetch.replica, directory: fetch.directory });
        self.heard_from(replica);
        match self.log.compare(fetch.offset, fetch.last_epoch) {
            Comparison::Prefix => {}
            Comparison::Diverges { epoch, end } => return self.reply(ticket, Body::Diverging { epoch, end }),
            Comparison::BelowStart(snapshot) => return self.reply(ticket, Body::Snapshot(snapshot)),
        }
        let wait = self.config.fetch_timeout / QUORUM_FETCH_WAIT_DIVISOR;
        let Role::Leader(leader) = &mut self.role else { return };
        let Some(progress) = leader.progress.get_mut(&replica) else { return };
        progress.synced = Some(fetch.offset);
        if fetch.offset == self.log.end {
            progress.last_caught_up = Some(self.now);
        }
        progress.waiting = Some(Waiting { ticket, offset: fetch.offset, until: self.now + wait });
        self.advance_high_watermark();
        self.answer_waiting();
    }

    /// Records a fetch as proof of liveness.
    pub(super) fn heard_from(&mut self, replica: Replica) {
        let again = self.now + self.config.fetch_timeout / 2;
        let Role::Leader(leader) = &mut self.role else { return };
        let mut earlier = leader.make_room_for(replica, self.voters.current());
        let progress = leader.progress.entry(replica).or_insert_with(|| Progress::new(self.now));
        progress.last_fetch = self.now;
        progress.announce_at = again;
        earlier.extend(progress.waiting.take().map(|waiting| waiting.ticket));
        // Each replica has at most one parked fetch: a second one means that it abandoned the first.
        for ticket in earlier {
            self.reply(ticket, Body::Refused(Refusal::InvalidRequest));
        }
    }

    pub(super) fn appended(&mut self, end: Offset) {
        assert!(self.is_leader(), "only the leader can append new records");
        self.log.append(self.state.epoch, end);
        self.answer_waiting();
    }

    /// Commits what a majority of voters has on disk, once a record of this epoch is among it.
    pub(super) fn advance_high_watermark(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let planted = self.config.planted;
        let counted =
            if planted.has(Bug::VotersCountedAsBefore) { self.voters.before() } else { self.voters.current() };
        let mut synced: Vec<Offset> = counted
            .iter()
            .map(|voter| match leader.progress.get(&voter.replica()) {
                _ if voter.id == self.config.id => self.log.synced,
                progress => progress.and_then(|progress| progress.synced).unwrap_or(Offset::ZERO),
            })
            .collect();
        if !planted.has(Bug::CommitUnsorted) {
            synced.sort_unstable_by(|one, other| other.cmp(one));
        }
        let by_majority = synced[counted.majority() - 1].min(self.log.end);
        if leader.epoch_start < by_majority || planted.has(Bug::CommitEarlierEpoch) {
            self.raise_high_watermark(by_majority);
            self.end_changes();
        }
        self.answer_waiting();
    }

    /// Completes every parked fetch that has new data or has timed out.
    fn answer_waiting(&mut self) {
        let (epoch, log_end, high_watermark) = (self.state.epoch, self.log.end, self.high_watermark);
        let Role::Leader(leader) = &mut self.role else { return };
        let mut answered = Vec::new();
        for progress in leader.progress.values_mut() {
            if progress.waiting.as_ref().is_some_and(|waiting| {
                waiting.offset < log_end || progress.high_watermark_sent < high_watermark || waiting.until <= self.now
            }) {
                progress.high_watermark_sent = high_watermark;
                answered.extend(progress.waiting.take());
            }
        }
        for Waiting { ticket, offset, .. } in answered {
            self.speak(Output::ReplyRecords { ticket, epoch, from: offset, high_watermark });
        }
    }

    /// Gives the leadership up and names the best successors.
    pub(super) fn resign(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let mut ends: Vec<(Offset, BrokerId)> = self
            .other_voters()
            .into_iter()
            .filter_map(|voter| Some((leader.progress.get(&voter)?.synced.unwrap_or(Offset::ZERO), voter.id)))
            .collect();
        ends.sort_unstable_by(|one, other| other.cmp(one));
        let successors: Vec<BrokerId> = ends.into_iter().map(|(_, voter)| voter).collect();
        let end = EndEpochRequest { epoch: self.state.epoch, leader: self.config.id, successors: successors.clone() };
        let unattached = Unattached::patient(self);
        self.become_unattached(unattached);
        for voter in successors {
            self.send(voter, Request::EndEpoch(end.clone()));
        }
    }
}
