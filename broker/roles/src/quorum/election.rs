//! The candidate's side of an election: a pre-vote (KIP-996), then a vote in the next epoch.
//!
//! A majority is no proof of a complete log if one of its disks was rolled back. So the longest reachable log gets the
//! first chance: a pre-vote that has its majority briefly waits for the other voters, one with a longer log stands at
//! once, and the shorter one yields.

use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Bug, LeaderEpoch, Time};

use super::message::{Request, RequestId, VoteRequest};
use super::unattached::Unattached;
use super::{Quorum, QuorumState, Role};
use crate::limits::{QUORUM_EPOCH_MAX, QUORUM_HEARING_DIVISOR, QUORUM_SOON_AGAIN_MAX, QUORUM_YIELDS_MAX};

/// Collects pre-votes, which bind no voter and do not bump the epoch.
#[derive(Debug)]
pub(super) struct Prospective {
    pub(super) deadline: Time,
    votes: Votes,
}

/// Has voted for itself in a new epoch.
#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) deadline: Time,
    votes: Votes,
    /// The version of the state that holds its own vote, which counts once it is on disk.
    own_vote: u64,
}

#[derive(Debug, Default)]
struct Votes {
    asked: SortedMap<RequestId, BrokerId>,
    granted: SortedSet<BrokerId>,
    /// Their requests failed, or this is the leader whose silence began the election.
    unreachable: SortedSet<BrokerId>,
    /// A pre-vote has its majority, and waits for the other voters until its deadline.
    has_majority: bool,
}

impl Quorum {
    /// Begins an election, or another round of it.
    pub(super) fn stand(&mut self) {
        assert!(self.may_stand());
        if self.installing.is_some() {
            // The log lacks committed records until the snapshot is installed.
            let unattached = Unattached::patient(self);
            return self.become_unattached(unattached);
        }
        if matches!(self.role, Role::Candidate(_)) {
            model::reached!("an election was not won in its time");
        }
        let deadline = self.election_deadline();
        // Planted: a node that lost the leader it had waits for ever.
        let has_lost_leader = self.state.leader.is_some();
        let never = self.config.planted.has(Bug::NeverElect) && has_lost_leader;
        if never || QUORUM_EPOCH_MAX <= self.state.epoch {
            return self.change_role(Role::Prospective(Prospective { deadline, votes: Votes::default() }));
        }
        let mut votes = self.ask_for_votes(self.state.epoch, true);
        if let Role::Follower(follower) = &self.role
            && follower.give_up_at <= self.now
        {
            votes.unreachable.insert(follower.leader);
        }
        self.change_role(Role::Prospective(Prospective { deadline, votes }));
        self.count_votes();
    }

    pub(super) fn is_hearing_the_rest(&self) -> bool {
        matches!(&self.role, Role::Prospective(prospective) if prospective.votes.has_majority)
    }

    pub(super) fn end_pre_vote(&mut self) {
        if self.is_hearing_the_rest() { self.become_candidate() } else { self.stand() }
    }

    /// Takes the pre-vote request of another voter. An empty log only asks whether the cluster is new.
    pub(super) fn prefer_longer_log(&mut self, vote: VoteRequest) {
        let (own, other) = (self.log.rank(), (vote.last_epoch, vote.log_end));
        if own == other || vote.last_epoch == LeaderEpoch::NONE || self.is_any_majority_trusted() {
            return;
        }
        if other < own {
            let is_busy = self.is_hearing_the_rest() || matches!(self.role, Role::Candidate(_));
            if !is_busy && self.may_stand() && self.grants_pre_vote() && self.resigned_in < self.state.epoch {
                self.stand();
            }
        } else if matches!(self.role, Role::Prospective(_)) && self.elections_yielded < QUORUM_YIELDS_MAX {
            model::reached!("a voter left an election to one with a longer log");
            self.elections_yielded += 1;
            let unattached = Unattached::patient(self);
            self.become_unattached(unattached);
        }
    }

    fn is_any_majority_trusted(&self) -> bool {
        self.config.planted.has(Bug::VoteWithoutLogCheck)
            || model::planted!(self.config.planted, "old-disk-outvotes",
            missing: "A candidate leaves the election to a reachable voter with a longer log.",
            had: "Trial's broker",
            breaks: "a voter with an old disk and one that was down elect a leader without committed metadata")
    }

    fn become_candidate(&mut self) {
        let epoch = self.state.epoch.next();
        self.persist(QuorumState { epoch, voted_for: Some(self.config.id), leader: None, ..self.state });
        let own_vote = self.version;
        let votes = self.ask_for_votes(epoch, false);
        let deadline = self.election_deadline();
        self.change_role(Role::Candidate(Candidate { deadline, votes, own_vote }));
    }

    fn ask_for_votes(&mut self, epoch: LeaderEpoch, pre_vote: bool) -> Votes {
        let (last_epoch, log_end) = self.log.rank();
        let mut votes = Votes::default();
        if pre_vote {
            votes.granted.insert(self.config.id);
        }
        for voter in self.other_voters() {
            let candidate = self.config.id;
            let vote = VoteRequest { epoch, candidate, voter: voter.directory, last_epoch, log_end, pre_vote };
            let id = self.send(voter.id, Request::Vote(vote));
            votes.asked.insert(id, voter.id);
        }
        votes
    }

    pub(super) fn vote_answered(&mut self, id: RequestId, from: BrokerId, epoch: LeaderEpoch, granted: bool) {
        let votes = match &mut self.role {
            Role::Prospective(prospective) => &mut prospective.votes,
            Role::Candidate(candidate) => &mut candidate.votes,
            Role::Unattached(_) | Role::Follower(_) | Role::Leader(_) => return,
        };
        if votes.asked.get(&id) != Some(&from) {
            return;
        }
        votes.asked.remove(&id);
        if granted && epoch == self.state.epoch {
            votes.granted.insert(from);
            self.count_votes();
        } else {
            self.give_up_if_lost();
        }
    }

    /// Counts a failed vote request as a rejection.
    pub(super) fn vote_failed(&mut self, id: RequestId) {
        let votes = match &mut self.role {
            Role::Prospective(Prospective { votes, .. }) | Role::Candidate(Candidate { votes, .. }) => votes,
            Role::Unattached(_) | Role::Follower(_) | Role::Leader(_) => return,
        };
        if let Some(voter) = votes.asked.remove(&id) {
            votes.unreachable.insert(voter);
            self.count_votes();
            self.give_up_if_lost();
        }
    }

    /// Retries early if the election cannot be won. The usual cause is a split vote, which a random backoff resolves.
    fn give_up_if_lost(&mut self) {
        let (votes, deadline) = match &self.role {
            Role::Prospective(Prospective { votes, deadline }) => (votes, *deadline),
            Role::Candidate(Candidate { votes, deadline, .. }) => (votes, *deadline),
            Role::Unattached(_) | Role::Follower(_) | Role::Leader(_) => return,
        };
        let others = votes.asked.values().chain(&votes.granted).filter(|id| **id != self.config.id);
        let may_win = self.voters().majority() <= 1 + others.filter(|id| self.voters().contains(**id)).count();
        if may_win || QUORUM_SOON_AGAIN_MAX <= self.elections_lost {
            return;
        }
        model::reached!("an election was lost before its time was over");
        let next = deadline.min(self.soon(self.elections_lost));
        self.elections_lost += 1;
        match &mut self.role {
            Role::Prospective(Prospective { deadline, .. }) | Role::Candidate(Candidate { deadline, .. }) => {
                *deadline = next;
            }
            Role::Unattached(_) | Role::Follower(_) | Role::Leader(_) => {}
        }
    }

    pub(super) fn own_vote_persisted(&mut self) {
        if let Role::Candidate(candidate) = &mut self.role
            && candidate.own_vote <= self.persisted
        {
            candidate.votes.granted.insert(self.config.id);
            self.count_votes();
        }
    }

    fn hear_the_rest(&mut self) {
        let (others, is_enough) = (self.other_voters(), self.is_any_majority_trusted());
        let Role::Prospective(Prospective { votes, deadline }) = &mut self.role else { return };
        if is_enough || others.iter().all(|one| votes.granted.contains(&one.id) || votes.unreachable.contains(&one.id))
        {
            self.become_candidate();
        } else if !std::mem::replace(&mut votes.has_majority, true) {
            *deadline = self.now + self.config.election_timeout / QUORUM_HEARING_DIVISOR;
        }
    }

    fn count_votes(&mut self) {
        let voters = self.voters();
        let is_elected =
            |votes: &Votes| voters.majority() <= votes.granted.iter().filter(|id| voters.contains(**id)).count();
        match &self.role {
            Role::Prospective(prospective) if is_elected(&prospective.votes) => self.hear_the_rest(),
            Role::Candidate(candidate) if is_elected(&candidate.votes) => self.become_leader(),
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) | Role::Follower(_) | Role::Leader(_) => {}
        }
    }
}
