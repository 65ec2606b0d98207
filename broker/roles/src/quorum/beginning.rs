//! Startup of a voter with an empty disk: either the cluster is new, or the disk was replaced.
//!
//! ```text
//!  nothing here ─ asks the others ─┬─ none of them has a record ──────────▶ the cluster is new: it votes as ever
//!                                  └─ so many remember an epoch that they ▶ follows the next leader; votes once it has
//!                                     are a majority without it             a record of that leader's epoch
//! ```
//! A voter that lost its disk may have been part of a majority that committed a record or elected a leader. Treating it
//! as merely restarted could lose that record or elect two leaders in one epoch. So it first learns the highest epoch
//! from other voters that form a majority without it: at least one of them knows of each commit and election. It can
//! have voted at most one epoch later, because a candidate needs a majority in the previous epoch (KIP-996). It starts
//! in that later epoch, so that no earlier leader counts it. It does not vote until it has a record of its leader's
//! epoch, and thus all earlier records.
//!
//! A lost disk costs as much as a lost voter, plus one election. The node cannot tell whether empty voters ever had
//! records. If a majority is empty and the others stay silent for [`QUORUM_BEGINNING_PATIENCE`], the cluster counts as
//! new, so that it can form even if one voter starts days later. The quorum therefore does not survive two lost disks,
//! nor the combination of a voter that never started, one with a new disk and one that is down. Quorums of one or two
//! voters skip the probe: each voter has every committed record and is part of every majority.
//!
//! The leader knows two more things. If its log says the node is no voter, the node follows as an observer without
//! awaiting a majority. If that id's voter still fetches, the node is a duplicate with a copied config, and stays out.

use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, LeaderEpoch, Offset, Time};

use super::message::{Body, Refusal, Request, RequestId, Response, VoteRequest};
use super::unattached::Unattached;
use super::{Output, Quorum, QuorumState, Role, Ticket};
use crate::limits::{QUORUM_BEGINNING_PATIENCE, QUORUM_RETRY_BACKOFF};

/// Smaller quorums skip the probe, because every majority includes all voters.
const VOTERS_MIN: usize = 3;

/// After this many fetch timeouts, the other voters no longer remember a process that has died.
const DUPLICATE_PATIENCE: u32 = 3;

#[derive(Debug)]
pub(super) struct Beginning {
    since: Time,
    ask_at: Time,
    /// The target and epoch of each probe in flight.
    asked: SortedMap<RequestId, (BrokerId, LeaderEpoch)>,
    /// The highest epoch in any response.
    epoch: LeaderEpoch,
    /// Voters that remember an epoch.
    remember: SortedSet<BrokerId>,
    /// Voters that have reported an empty log since probing began.
    have_nothing: SortedSet<BrokerId>,
    /// Some voter has records.
    is_old: bool,
    /// The leader that the last response named. Its own response is waited for.
    leader: Option<BrokerId>,
    /// Voters whose last response said that a process with this node's id is running.
    objecting: SortedSet<BrokerId>,
    /// When to report that the id is in use, if voters still object.
    report_at: Time,
    /// Until when a leader that does not respond is waited for. Each objection postpones it.
    wait_until: Time,
    /// The leader said that this node is no voter.
    is_observer: bool,
}

impl Beginning {
    pub(super) fn deadline(&self) -> Time {
        self.ask_at
    }
}

impl Quorum {
    /// None if the node has state on disk or does not need to probe.
    pub(super) fn beginning(&self) -> Option<Beginning> {
        let finds_nothing = self.state == QuorumState::default() && self.log.end == Offset::ZERO;
        (finds_nothing && self.is_voter() && VOTERS_MIN <= self.voters().len()).then(|| Beginning {
            since: self.now,
            ask_at: self.now,
            asked: SortedMap::new(),
            epoch: LeaderEpoch::default(),
            remember: SortedSet::new(),
            have_nothing: SortedSet::new(),
            is_old: false,
            leader: None,
            objecting: SortedSet::new(),
            report_at: self.now + self.config.fetch_timeout * DUPLICATE_PATIENCE,
            wait_until: self.now + self.config.fetch_timeout * DUPLICATE_PATIENCE,
            is_observer: false,
        })
    }

    /// Probes every other voter that has no probe in flight.
    pub(super) fn tick_beginning(&mut self) {
        self.end_beginning();
        let others = self.other_voters();
        let Some(beginning) = self.beginning.as_mut().filter(|beginning| beginning.ask_at <= self.now) else { return };
        beginning.ask_at = self.now + QUORUM_RETRY_BACKOFF;
        let epoch = beginning.epoch;
        let is_asked = |id: BrokerId| beginning.asked.values().any(|(asked, _)| *asked == id);
        let silent: Vec<_> = others.into_iter().filter(|voter| !is_asked(voter.id)).collect();
        for voter in silent {
            // A voter grants a pre-vote to an empty log only if its own log is empty.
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

    /// Responds without granting anything. The initial epoch in the response shows that this node has no state.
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

    /// The leader's response to a node with an empty log that asks whether the cluster is new.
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
            beginning.wait_until = self.now + self.config.fetch_timeout * DUPLICATE_PATIENCE;
        } else {
            beginning.objecting.remove(&from);
        }
        beginning.leader = response.leader;
        beginning.is_observer |= response.body == Body::Refused(Refusal::InvalidVoter);
        if beginning.epoch < response.epoch {
            // The probe was rejected for its stale epoch, so retry at once.
            beginning.epoch = response.epoch;
            beginning.ask_at = self.now;
        }
    }

    pub(super) fn unanswered_while_beginning(&mut self, id: RequestId) {
        if let Some(beginning) = &mut self.beginning
            && let Some((voter, _)) = beginning.asked.remove(&id)
            && beginning.objecting.remove(&voter)
        {
            // The voter may have died, or its response was lost. Until it responds again, it counts for neither side.
            beginning.remember.remove(&voter);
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
            .is_none_or(|leader| beginning.remember.contains(&leader) || beginning.wait_until <= self.now);
        let have_nothing = beginning.have_nothing.len();
        let was_patient = beginning.since + self.config.election_timeout * QUORUM_BEGINNING_PATIENCE <= self.now;
        if have_nothing == others || was_patient && !beginning.is_old && majority <= have_nothing + 1 {
            let epoch = beginning.epoch;
            self.beginning = None;
            if LeaderEpoch::default() < epoch {
                // The node may already have voted in that epoch, so it must not vote in it again.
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

    /// Resumes voting once the node has synced a record of the leader's epoch, and thus everything committed earlier.
    pub(super) fn end_lack_of_records(&mut self) {
        let is_whole = self.log.last_epoch() == self.state.epoch && self.log.synced == self.log.end;
        if self.state.lacks_records && is_whole && matches!(self.role, Role::Follower(_)) {
            model::reached!("a voter that had come back with an empty disk votes again");
            self.persist(QuorumState { lacks_records: false, ..self.state });
            self.perform(Output::VotesAgain);
        }
    }
}
