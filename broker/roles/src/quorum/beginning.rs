//! A voter that finds nothing on its disk: either the cluster is new, or its disk is.
//!
//! ```text
//!  nothing here ─ asks the others ─┬─ none of them has a record ──────────▶ the cluster is new: it votes as ever
//!                                  └─ so many remember an epoch that they ▶ follows the next leader; votes once it has a
//!                                     are a majority without it             record of that leader's epoch
//! ```
//! A voter that lost its disk was perhaps one of the majority that has what is committed, or that voted in an epoch; whoever counts on it as
//! if it had only been away may lose the one and elect two leaders in the other. So it first learns the latest epoch that a majority of all
//! voters remembers, itself not among them: whatever was committed, or elected, one of those knows of it. Its own vote may have gone no further
//! than the epoch after that one, since nobody stands in an epoch before a majority was in the one before (KIP-996); it begins there, so that
//! its word counts for no leader of before. Until it has a record of its leader's epoch, and so all before it, it does not vote.
//!
//! What it costs: with a disk goes what the loss of a voter costs, and one election. What it cannot decide: whether voters that have nothing
//! ever had. Where a majority has nothing, and the others stay silent for [`QUORUM_BEGINNING_PATIENCE`], the cluster counts as new: that is how one
//! begins of which a voter is started days later. So a voter that was never started, one with a new disk and one that is down are one
//! too many, as are two lost disks. Of two voters each has all that is committed, and one can do nothing without the other: there, and where a
//! node votes alone, nobody asks.
//!
//! The leader knows two more things. If its log says that the node is no voter, the node need not wait for a majority: it follows as an
//! observer. If the voter of that id is still fetching, the node is a second process with a copied configuration, and stays out.

use std::collections::{BTreeMap, BTreeSet};

use model::{BrokerId, LeaderEpoch, Offset, Time};

use super::message::{Body, Refusal, Request, RequestId, Response, VoteRequest};
use super::unattached::Unattached;
use super::{Output, Quorum, QuorumState, Role, Ticket};
use crate::limits::{QUORUM_BEGINNING_PATIENCE, QUORUM_RETRY_BACKOFF};

/// Fewer have nobody to ask who could know more than the one whom they need anyway.
const VOTERS_MIN: usize = 3;

/// After this many fetch timeouts, the other voters no longer remember a process that has died.
const DUPLICATE_PATIENCE: u32 = 3;

#[derive(Debug)]
pub(super) struct Beginning {
    since: Time,
    ask_at: Time,
    /// Who was asked in which epoch, and did not answer yet.
    asked: BTreeMap<RequestId, (BrokerId, LeaderEpoch)>,
    /// The latest epoch that anybody told of.
    epoch: LeaderEpoch,
    /// Voters that remember an epoch.
    remember: BTreeSet<BrokerId>,
    /// Voters that had no record when they were heard, since this node began to ask.
    have_nothing: BTreeSet<BrokerId>,
    /// Somebody has records.
    is_old: bool,
    /// The leader that the last response named. Its own response is waited for.
    leader: Option<BrokerId>,
    /// Voters whose last response said that a process with this node's id is running.
    objecting: BTreeSet<BrokerId>,
    /// When to report that the id is in use, if voters still object.
    report_at: Time,
    /// The leader said that this node is no voter.
    is_observer: bool,
}

impl Beginning {
    pub(super) fn deadline(&self) -> Time {
        self.ask_at
    }
}

impl Quorum {
    /// None for whoever finds something, or has nobody to ask.
    pub(super) fn beginning(&self) -> Option<Beginning> {
        let finds_nothing = self.state == QuorumState::default() && self.log.end == Offset::ZERO;
        (finds_nothing && self.is_voter() && VOTERS_MIN <= self.voters().len()).then(|| Beginning {
            since: self.now,
            ask_at: self.now,
            asked: BTreeMap::new(),
            epoch: LeaderEpoch::default(),
            remember: BTreeSet::new(),
            have_nothing: BTreeSet::new(),
            is_old: false,
            leader: None,
            objecting: BTreeSet::new(),
            report_at: self.now + self.config.fetch_timeout * DUPLICATE_PATIENCE,
            is_observer: false,
        })
    }

    /// Asks all who did not answer yet, or whose answer is out of date by now.
    pub(super) fn tick_beginning(&mut self) {
        self.end_beginning();
        let others = self.other_voters();
        let Some(beginning) = self.beginning.as_mut().filter(|beginning| beginning.ask_at <= self.now) else { return };
        beginning.ask_at = self.now + QUORUM_RETRY_BACKOFF;
        let epoch = beginning.epoch;
        let is_asked = |id: BrokerId| beginning.asked.values().any(|(asked, _)| *asked == id);
        let silent: Vec<_> = others.into_iter().filter(|voter| !is_asked(voter.id)).collect();
        for voter in silent {
            // Whoever would vote for an empty log has nothing itself.
            let question = VoteRequest {
                epoch,
                candidate: self.config.id,
                voter: voter.directory,
                last_epoch: LeaderEpoch::NONE,
                log_end: Offset::ZERO,
                pre_vote: true,
            };
            let id = self.send(voter.id, Request::Vote(question));
            if let Some(beginning) = &mut self.beginning {
                beginning.asked.insert(id, (voter.id, epoch));
            }
        }
    }

    /// It knows nothing, promises nothing, and says so by the epoch that it is in.
    pub(super) fn asked_while_beginning(&mut self, ticket: Ticket, request: &Request) {
        let body = match request {
            Request::Vote(vote) => {
                let is_voter = vote.candidate != self.config.id && self.voters().contains(vote.candidate);
                if let Some(beginning) = &mut self.beginning
                    && is_voter
                    && vote.last_epoch == LeaderEpoch::NONE
                {
                    beginning.have_nothing.insert(vote.candidate);
                }
                Body::Vote { granted: false }
            }
            Request::BeginEpoch(_) | Request::EndEpoch(_) => Body::Noted,
            Request::Fetch(_) | Request::FetchSnapshot(_) => Body::Refused(Refusal::NotLeader),
        };
        self.reply(ticket, body);
    }

    /// What the leader tells a node with an empty log that asks whether the cluster is new.
    pub(super) fn refusal_for_empty(&self, vote: VoteRequest) -> Option<Refusal> {
        let Role::Leader(leader) = &self.role else { return None };
        if !vote.pre_vote || vote.last_epoch != LeaderEpoch::NONE {
            return None;
        }
        let Some(voter) = self.voters().get(vote.candidate) else {
            // Two nodes whose configured lists differ must not both believe their own: only a committed record decides.
            let was_removed = self.voters.is_recorded() && !self.voters.is_changing();
            return was_removed.then_some(Refusal::InvalidVoter);
        };
        let is_running = leader.progress.get(&voter.replica()).is_some_and(|progress| self.was_heard(progress));
        is_running.then_some(Refusal::DuplicateVoter)
    }

    pub(super) fn answered_while_beginning(&mut self, id: RequestId, from: BrokerId, response: &Response) {
        let Some(beginning) = &mut self.beginning else { return };
        let Some((_, epoch)) = beginning.asked.remove(&id).filter(|(asked, _)| *asked == from) else { return };
        if response.epoch == LeaderEpoch::default() || response.body == (Body::Vote { granted: true }) {
            beginning.have_nothing.insert(from);
        } else if response.epoch <= epoch {
            beginning.is_old = true;
        }
        if LeaderEpoch::default() < response.epoch {
            beginning.remember.insert(from);
        }
        // The leader gives its reasons only to a request of its own epoch.
        let is_unanswered = response.leader == Some(from) && epoch < response.epoch;
        if is_unanswered
            || response.leader == Some(self.config.id)
            || response.body == Body::Refused(Refusal::DuplicateVoter)
        {
            beginning.objecting.insert(from);
        } else {
            beginning.objecting.remove(&from);
        }
        beginning.leader = response.leader;
        beginning.is_observer |= response.body == Body::Refused(Refusal::InvalidVoter);
        if beginning.epoch < response.epoch {
            // It could only say that the question was of an earlier epoch.
            beginning.epoch = response.epoch;
            beginning.ask_at = self.now;
        }
    }

    pub(super) fn unanswered_while_beginning(&mut self, id: RequestId) {
        if let Some(beginning) = &mut self.beginning
            && let Some((voter, _)) = beginning.asked.remove(&id)
        {
            beginning.objecting.remove(&voter);
        }
    }

    fn end_beginning(&mut self) {
        let (majority, others) = (self.voters().majority(), self.voters().len() - 1);
        let Some(beginning) = &mut self.beginning else { return };
        if beginning.is_old && !beginning.objecting.is_empty() {
            if beginning.report_at <= self.now {
                model::reached!("a second process with a voter's id stayed out of the quorum");
                beginning.report_at = self.now + self.config.fetch_timeout * DUPLICATE_PATIENCE;
                self.perform(Output::IdInUse);
            }
            return;
        }
        let has_heard_leader = beginning
            .leader
            .is_none_or(|leader| beginning.remember.contains(&leader) || beginning.report_at <= self.now);
        let have_nothing = beginning.have_nothing.len();
        let was_patient = beginning.since + self.config.election_timeout * QUORUM_BEGINNING_PATIENCE <= self.now;
        if have_nothing == others || was_patient && !beginning.is_old && majority <= have_nothing + 1 {
            let epoch = beginning.epoch;
            self.beginning = None;
            if LeaderEpoch::default() < epoch {
                // Whether it has voted in that epoch nobody can tell: so it does not do so now.
                self.persist(QuorumState { epoch, voted_for: Some(self.config.id), ..QuorumState::default() });
            }
        } else if beginning.is_observer {
            model::reached!("a listed node with an empty disk learned that it is no voter");
            let epoch = beginning.epoch;
            self.beginning = None;
            self.persist(QuorumState { epoch, lacks_records: true, ..QuorumState::default() });
            let unattached = Unattached::electing_at(self, self.now);
            self.become_unattached(unattached);
        } else if majority <= beginning.remember.len() && beginning.is_old && has_heard_leader {
            model::reached!("a voter came back with an empty disk");
            let epoch = beginning.epoch.next();
            self.beginning = None;
            self.persist(QuorumState { epoch, lacks_records: true, ..QuorumState::default() });
            self.perform(Output::BeganAnew);
            let unattached = Unattached::electing_at(self, self.now);
            self.become_unattached(unattached);
        }
    }

    /// A voter that began with nothing has all that its leader's epoch began with, and so all that was committed before.
    pub(super) fn end_lack_of_records(&mut self) {
        let is_whole = self.log.last_epoch() == self.state.epoch && self.log.synced == self.log.end;
        if self.state.lacks_records && is_whole && matches!(self.role, Role::Follower(_)) {
            model::reached!("a voter that had come back with an empty disk votes again");
            self.persist(QuorumState { lacks_records: false, ..self.state });
            self.perform(Output::VotesAgain);
        }
    }
}
