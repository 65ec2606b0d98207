//! The metadata quorum: leader election and commits, by pull-based Raft as in KRaft (KIP-595, KIP-996).
//!
//! ```text
//!               election timeout          majority would vote         majority voted
//!  Unattached ────────────────▶ Prospective ─────────────▶ Candidate ───────────────▶ Leader
//!      ▲  ▲                         │  ▲                     │                          │
//!      │  └── a later epoch ────────┼──┼─────────────────────┴──── no majority fetches ─┘
//!      │                            ▼  │ fetch timeout
//!      └─ the leader resigned ── Follower ◀── a leader is known
//! ```
//! A node that does not vote is an observer: only Unattached (it looks for the leader) and Follower.
//!
//! Safety rules:
//! - epoch and vote are on disk before any message that depends on them is sent: it is held until `StatePersisted`;
//! - a voter votes once per epoch, and only for a log that is not behind its own;
//! - the high watermark is what a majority has *synced*, and moves only once it covers a record of the leader's epoch;
//! - a log is truncated by comparing epochs (KIP-101, KIP-279), and never below the high watermark;
//! - a snapshot covers only committed records (KIP-630), and replaces a log only once it is on disk;
//! - voters change one at a time, and not before the leader has committed a record of its own epoch;
//! - a voter that lost its disk does not vote until it has caught up (`beginning.rs`).
//!
//! Fault model: messages are lost, delayed, repeated, reordered; nodes stop, restart, and lose what was not synced;
//! clocks stand still or run at any speed; a disk is lost, and the next one once that voter has caught up. Not
//! survived: a majority of disks lost, a disk that lies about a sync, nodes that lie.
//!
//! The voter set comes from the log's last voters record, committed or not, or else from the configuration (KIP-853). A
//! node may vote for a candidate outside its voter set, because its log may lack the record that added the candidate.
//!
//! This module uses no record contents, sockets, files, clocks or randomness: each step gets the time and 64 random
//! bits.

mod beginning;
mod describe;
mod election;
mod epoch;
mod fetching;
mod follower;
mod leader;
mod membership;
mod message;
mod positions;
mod snapshot;
#[cfg(test)]
mod tests;
mod unattached;
mod vote;
mod voters;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use minicbor::{Decode, Encode};
use model::{BrokerId, DirectoryId, LeaderEpoch, Offset, Planted, SnapshotId, Time};

use self::beginning::Beginning;
pub use self::describe::{Description, ReplicaProgress};
use self::election::{Candidate, Prospective};
use self::follower::Follower;
use self::leader::Leader;
pub use self::membership::{ChangeRefusal, VoterChange};
pub use self::message::{
    BeginEpochRequest, Body, EndEpochRequest, FetchRequest, FetchSnapshotRequest, Piece, Refusal, Request, RequestId,
    Response, Span, VoteRequest,
};
pub use self::positions::Positions;
pub use self::snapshot::{Cadence, Keeping, Kept};
use self::unattached::Unattached;
pub use self::voters::{Replica, Voter, VoterHistory, VoterSet};
use crate::limits::{QUORUM_EPOCH_MAX, QUORUM_SOON_AGAIN_MAX, QUORUM_SOON_DIVISOR};
pub use crate::replica::Ticket;

/// This node's identity and timeouts.
#[derive(Clone, Debug)]
pub struct Config {
    pub id: BrokerId,
    /// Of this node's disk; none if it was never given one.
    pub directory: Option<DirectoryId>,
    /// An election times out after one to two times this duration.
    pub election_timeout: Duration,
    /// A follower abandons a silent leader after this long. A leader without a majority resigns after 1.5 times as
    /// long.
    pub fetch_timeout: Duration,
    pub planted: Planted,
}

/// The state that must survive a power loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct QuorumState {
    #[n(0)]
    pub epoch: LeaderEpoch,
    /// Whom this node voted for in this epoch.
    #[n(1)]
    pub voted_for: Option<BrokerId>,
    /// Who won this epoch, as far as this node heard.
    #[n(2)]
    pub leader: Option<BrokerId>,
    /// It came back with an empty disk, and has not caught up yet: it does not vote.
    #[n(3)]
    #[cbor(default)]
    pub lacks_records: bool,
}

/// The state recovered from disk and configuration at startup.
#[derive(Clone, Debug)]
pub struct Recovered {
    pub state: QuorumState,
    pub log: Positions,
    pub voters: VoterHistory,
}

#[derive(Clone, Debug)]
pub enum Input {
    /// Time passes; nothing else happened. Due at [`Quorum::deadline`].
    Tick,
    /// A peer's request. Every ticket gets one reply, unless this node stops.
    Request { ticket: Ticket, request: Request },
    /// A peer's response.
    Answered { id: RequestId, from: BrokerId, response: Response },
    /// The request failed or timed out.
    Failed { id: RequestId },
    /// The peer refused the connection.
    Refused { id: RequestId },
    /// The state of `PersistState { version }`, or a later one, is on disk.
    StatePersisted { version: u64 },
    /// This leader's own records are in its log, which ends at `end` now.
    Appended { end: Offset },
    /// The log was truncated at a batch boundary, which may be before the requested offset.
    Truncated { end: Offset },
    /// Everything below `end` is on disk. Never of a sync that began before a truncation.
    LogSynced { end: Offset },
    /// A snapshot of what is committed is on disk.
    SnapshotTaken { snapshot: SnapshotId },
    /// The log begins where this snapshot ends, and older snapshots are gone.
    LogStartMoved { to: SnapshotId },
    /// The snapshot of `InstallSnapshot` is on disk and has replaced the log, which now ends at `end`, the snapshot's
    /// end. `voters` is its voter set, if that was ever changed.
    SnapshotInstalled { snapshot: SnapshotId, end: Offset, voters: Option<VoterSet> },
    /// The snapshot is damaged or the disk is full. Nothing has changed.
    SnapshotRefused { snapshot: SnapshotId },
    /// A request to change the voter set. Every ticket gets one `VotersChangeEnded`, unless this node stops.
    ChangeVoters { ticket: Ticket, change: VoterChange },
    /// This node is about to stop: if it leads, it tells the others.
    Resign,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Sync this state, then report `StatePersisted`. A later version may supersede it.
    PersistState {
        version: u64,
        state: QuorumState,
    },
    Send {
        id: RequestId,
        to: BrokerId,
        request: Request,
    },
    Reply {
        ticket: Ticket,
        response: Response,
    },
    /// Reply with the batches from `from` on, as many as fit.
    ReplyRecords {
        ticket: Ticket,
        epoch: LeaderEpoch,
        from: Offset,
        high_watermark: Offset,
    },
    /// Reply with bytes of this snapshot from `position` on, or that it has none there.
    ReplyPiece {
        ticket: Ticket,
        epoch: LeaderEpoch,
        snapshot: SnapshotId,
        position: u64,
    },
    /// The next reply grants this vote.
    VoteGranted {
        epoch: LeaderEpoch,
        candidate: BrokerId,
    },
    /// Append the one record that begins this leader's epoch.
    AppendLeaderChange {
        epoch: LeaderEpoch,
    },
    /// Append the one record that says who votes.
    AppendVoters {
        epoch: LeaderEpoch,
        voters: VoterSet,
    },
    /// Append these batches as they are.
    AppendFetched {
        records: Bytes,
    },
    Truncate {
        to: Offset,
    },
    /// Buffer this chunk of a snapshot. Position zero starts a new snapshot.
    KeepPiece {
        position: u64,
        bytes: Bytes,
    },
    /// The download is complete. Verify and sync the snapshot, replace the log with it and report `SnapshotInstalled`.
    /// On failure, report `SnapshotRefused`.
    InstallSnapshot {
        snapshot: SnapshotId,
    },
    /// All records below this offset are committed.
    HighWatermark {
        to: Offset,
    },
    RoleChanged {
        epoch: LeaderEpoch,
        standing: Standing,
    },
    /// The voter set in this node's log has changed.
    VotersChanged {
        voters: VoterSet,
    },
    /// The change is committed, was refused, or may be either.
    VotersChangeEnded {
        ticket: Ticket,
        result: Result<(), ChangeRefusal>,
    },
    /// The cluster is not new, but this voter's disk is: it does not vote until it has caught up.
    BeganAnew,
    /// The voter has caught up after `BeganAnew`.
    VotesAgain,
    /// This node's disk is empty, and another process has voted under its id for longer than a dead one is remembered.
    IdInUse,
    /// The leader's log lacks committed records: its disk or a majority's was lost. Nothing was truncated, and an
    /// operator must intervene.
    CommittedIsMissing {
        leader: BrokerId,
        leader_end: Offset,
        high_watermark: Offset,
    },
}

/// A node's externally visible role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    Leader,
    Follower(BrokerId),
    /// No leader is known.
    Unattached,
}

/// One node's part in the quorum.
#[derive(Debug)]
pub struct Quorum {
    config: Config,
    state: QuorumState,
    /// The version of the last `PersistState`.
    version: u64,
    /// The last version that changed the epoch or vote. Messages are held until `persisted` reaches it.
    version_required: u64,
    persisted: u64,
    log: Positions,
    voters: VoterHistory,
    high_watermark: Offset,
    /// The snapshot being installed. Meanwhile this node neither fetches nor starts an election.
    installing: Option<SnapshotId>,
    /// The last epoch in which the leader refused a connection.
    hurried_in: LeaderEpoch,
    /// The last epoch whose leader responded with `NotLeader`. Other nodes may still name that leader.
    over_in: LeaderEpoch,
    /// Elections that this node could not win, since it last heard from a leader.
    elections_lost: u32,
    /// Elections that it has left to a voter with a longer log, since then.
    elections_yielded: u32,
    /// The last epoch in which it resigned, to stop or because its disk is full.
    resigned_in: LeaderEpoch,
    role: Role,
    /// Set while a node with an empty disk probes whether the cluster is new. It stays unattached and does nothing
    /// else.
    beginning: Option<Beginning>,
    next_request: u64,
    /// Outputs of this and earlier steps, each with the version that must be on disk first.
    held: VecDeque<(u64, Output)>,
    now: Time,
    chance: u64,
}

#[derive(Debug)]
enum Role {
    Unattached(Unattached),
    Prospective(Prospective),
    Candidate(Candidate),
    Follower(Follower),
    Leader(Leader),
}

impl Quorum {
    /// A node that starts with what it finds on its disk. Its first [`deadline`](Quorum::deadline) may be at once.
    pub fn new(config: Config, recovered: Recovered, now: Time, chance: u64) -> Quorum {
        let Recovered { state: persisted, log, voters } = recovered;
        // A record of an epoch proves the epoch, whatever the state file says.
        let state = if persisted.epoch < log.last_epoch() {
            QuorumState { epoch: log.last_epoch(), voted_for: None, leader: None, ..persisted }
        } else {
            persisted
        };
        let mut quorum = Quorum {
            config,
            state,
            version: 0,
            version_required: 0,
            persisted: 0,
            high_watermark: log.snapshot_end(),
            log,
            voters,
            installing: None,
            hurried_in: LeaderEpoch::NONE,
            over_in: LeaderEpoch::NONE,
            elections_lost: 0,
            elections_yielded: 0,
            resigned_in: LeaderEpoch::NONE,
            role: Role::Unattached(Unattached::default()),
            beginning: None,
            next_request: 0,
            held: VecDeque::new(),
            now,
            chance,
        };
        match quorum.state.leader {
            Some(leader) if leader != quorum.config.id => quorum.role = Role::Follower(Follower::new(&quorum, leader)),
            _ if quorum.is_only_voter() => quorum.role = Role::Unattached(Unattached::electing_at(&quorum, now)),
            _ => quorum.role = Role::Unattached(Unattached::patient(&mut quorum)),
        }
        quorum.beginning = quorum.beginning();
        quorum
    }

    /// Takes one input at `now`, with 64 random bits, and pushes what must be done, in order.
    pub fn step(&mut self, now: Time, chance: u64, input: Input, out: &mut Vec<Output>) {
        let before = (self.state, self.high_watermark);
        self.now = self.now.max(now);
        self.chance = chance;
        match input {
            Input::Tick => {}
            Input::Request { ticket, request } => self.request(ticket, request),
            Input::Answered { id, from, response } => self.answered(id, from, response),
            Input::Failed { id } => self.failed(id),
            Input::Refused { id } => self.connection_refused(id),
            Input::StatePersisted { version } => self.state_persisted(version),
            Input::Appended { end } => self.appended(end),
            Input::Truncated { end } => self.truncate(end.min(self.log.end)),
            Input::LogSynced { end } => self.log_synced(end),
            Input::SnapshotTaken { snapshot } => self.log.taken(snapshot),
            Input::LogStartMoved { to } => self.log.begin_at(to),
            Input::SnapshotInstalled { snapshot, end, voters } => self.snapshot_installed(snapshot, end, voters),
            Input::SnapshotRefused { snapshot } => self.snapshot_refused(snapshot),
            Input::ChangeVoters { ticket, change } => self.change_voters(ticket, &change),
            Input::Resign => {
                self.resigned_in = self.state.epoch;
                self.resign();
            }
        }
        self.tick();
        self.release(out);
        self.check(before);
    }

    /// When a `Tick` is due, if nothing else happens before.
    pub fn deadline(&self) -> Time {
        if let Some(beginning) = &self.beginning {
            return beginning.deadline();
        }
        match &self.role {
            Role::Unattached(unattached) => unattached.deadline(self),
            Role::Prospective(prospective) => prospective.deadline,
            Role::Candidate(candidate) => candidate.deadline,
            Role::Follower(follower) => follower.deadline(self),
            Role::Leader(leader) => leader.deadline(self),
        }
    }

    pub fn epoch(&self) -> LeaderEpoch {
        self.state.epoch
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// The leader of this epoch, if this node leads or follows it.
    pub fn leader(&self) -> Option<BrokerId> {
        match &self.role {
            Role::Leader(_) => Some(self.config.id),
            Role::Follower(follower) => Some(follower.leader),
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) => None,
        }
    }

    pub fn log_end(&self) -> Offset {
        self.log.end
    }

    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Who votes, by this node's log.
    pub fn voters(&self) -> &VoterSet {
        self.voters.current()
    }

    fn request(&mut self, ticket: Ticket, request: Request) {
        if !(LeaderEpoch::NONE..=QUORUM_EPOCH_MAX).contains(&request.epoch()) {
            return self.reply(ticket, Body::Refused(Refusal::InvalidRequest));
        }
        if self.beginning.is_some() {
            return self.asked_while_beginning(ticket, &request);
        }
        match request {
            Request::Vote(vote) => self.vote_requested(ticket, vote),
            Request::BeginEpoch(begin) => self.begin_epoch_requested(ticket, begin),
            Request::EndEpoch(end) => self.end_epoch_requested(ticket, &end),
            Request::Fetch(fetch) => self.fetch_requested(ticket, fetch),
            Request::FetchSnapshot(fetch) => self.fetch_snapshot_requested(ticket, fetch),
        }
    }

    fn answered(&mut self, id: RequestId, from: BrokerId, response: Response) {
        if !(LeaderEpoch::NONE..=QUORUM_EPOCH_MAX).contains(&response.epoch) {
            return self.failed(id);
        }
        if self.beginning.is_some() {
            return self.answered_while_beginning(id, from, &response);
        }
        // Even the response to a stale request can reveal a newer epoch. But a voter that grants a vote has abandoned
        // the leader that it still names. Following that leader would undo the vote and, with two voters in lockstep,
        // every election.
        let has_let_stand = matches!(response.body, Body::Vote { granted: true }) || self.is_hearing_the_rest();
        // A restored voter repeats epochs, and denies that it leads one until it has won it again.
        if response.leader == Some(from) && response.epoch == self.over_in {
            self.over_in = LeaderEpoch::NONE;
        }
        self.learn(response.epoch, response.leader.filter(|_| !has_let_stand));
        match response.body {
            Body::Vote { granted } => self.vote_answered(id, from, response.epoch, granted),
            Body::Noted => {}
            Body::Records { high_watermark, spans, records } => {
                self.records_fetched(id, response.epoch, high_watermark, spans, records);
            }
            Body::Diverging { epoch, end } => self.divergence_fetched(id, response.epoch, epoch, end),
            Body::Snapshot(snapshot) => self.snapshot_offered(id, response.epoch, snapshot),
            Body::Piece(piece) => self.piece_fetched(id, response.epoch, piece),
            Body::Refused(refusal) => self.refused(id, from, response.epoch, refusal),
        }
    }

    fn refused(&mut self, id: RequestId, from: BrokerId, epoch: LeaderEpoch, refusal: Refusal) {
        match refusal {
            Refusal::NotLeader if epoch == self.state.epoch => self.leader_denies(id, from),
            Refusal::SnapshotNotFound | Refusal::PositionOutOfRange => self.snapshot_is_gone(id),
            Refusal::NotLeader
            | Refusal::FencedLeaderEpoch
            | Refusal::UnknownLeaderEpoch
            | Refusal::InvalidVoter
            | Refusal::DuplicateVoter
            | Refusal::OtherHistory
            | Refusal::InvalidRequest => {}
        }
        self.vote_answered(id, from, epoch, false);
        self.failed(id);
    }

    fn failed(&mut self, id: RequestId) {
        self.unanswered_while_beginning(id);
        self.fetch_failed(id);
        self.vote_failed(id);
    }

    fn state_persisted(&mut self, version: u64) {
        assert!(version <= self.version);
        self.persisted = self.persisted.max(version);
        self.own_vote_persisted();
    }

    /// Truncates the log to `to` and reverts the voter changes in the removed tail.
    fn truncate(&mut self, to: Offset) {
        self.log.truncate(to);
        if self.voters.truncate(to) {
            model::reached!("a change of the voters was cut");
            self.tell_voters();
        }
    }

    fn log_synced(&mut self, end: Offset) {
        self.log.synced = self.log.synced.max(end.min(self.log.end));
        self.advance_high_watermark();
    }

    fn tick(&mut self) {
        self.end_lack_of_records();
        if self.beginning.is_some() {
            self.tick_beginning();
        }
        match &self.role {
            _ if self.beginning.is_some() => {}
            Role::Unattached(_) => self.tick_unattached(),
            Role::Prospective(prospective) if prospective.deadline <= self.now => self.end_pre_vote(),
            Role::Candidate(candidate) if candidate.deadline <= self.now => self.stand(),
            Role::Prospective(_) | Role::Candidate(_) => {}
            Role::Follower(_) => self.tick_follower(),
            Role::Leader(_) => self.tick_leader(),
        }
    }

    fn change_role(&mut self, role: Role) {
        let before = self.leader();
        let (changes, fetches) = match std::mem::replace(&mut self.role, role) {
            Role::Leader(leader) => leader.into_waiting(),
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) | Role::Follower(_) => Default::default(),
        };
        for ticket in fetches {
            self.reply(ticket, Body::Refused(Refusal::NotLeader));
        }
        for ticket in changes {
            model::reached!("a leader changed the voters and heard no more of it");
            self.perform(Output::VotersChangeEnded { ticket, result: Err(ChangeRefusal::InDoubt) });
        }
        let standing = match &self.role {
            Role::Leader(_) => Standing::Leader,
            Role::Follower(follower) => Standing::Follower(follower.leader),
            Role::Prospective(_) | Role::Candidate(_) if before.is_none() => return,
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) => Standing::Unattached,
        };
        self.perform(Output::RoleChanged { epoch: self.state.epoch, standing });
    }

    fn persist(&mut self, state: QuorumState) {
        assert!(self.state.epoch <= state.epoch, "the quorum epoch must not decrease");
        self.version += 1;
        // The leader is only a hint. Only the epoch and vote must be durable before a message is sent.
        if (state.epoch, state.voted_for) != (self.state.epoch, self.state.voted_for) {
            self.version_required = self.version;
        }
        self.state = state;
        self.perform(Output::PersistState { version: self.version, state });
    }

    fn reply(&mut self, ticket: Ticket, body: Body) {
        let leader = self.leader();
        self.speak(Output::Reply { ticket, response: Response { epoch: self.state.epoch, leader, body } });
    }

    fn send(&mut self, to: BrokerId, request: Request) -> RequestId {
        let id = RequestId(self.next_request);
        self.next_request += 1;
        self.speak(Output::Send { id, to, request });
        id
    }

    /// Queues a message to a peer, held until the current epoch and vote are persisted.
    fn speak(&mut self, output: Output) {
        let required = if self.config.planted.has(model::Bug::UnsyncedVote) { 0 } else { self.version_required };
        self.held.push_back((required, output));
    }

    /// Queues a local output, which is not held.
    fn perform(&mut self, output: Output) {
        self.held.push_back((0, output));
    }

    fn release(&mut self, out: &mut Vec<Output>) {
        for (required, output) in std::mem::take(&mut self.held) {
            if required <= self.persisted {
                out.push(output);
            } else {
                self.held.push_back((required, output));
            }
        }
    }

    fn replica(&self) -> Replica {
        Replica { id: self.config.id, directory: self.config.directory }
    }

    fn is_voter(&self) -> bool {
        self.voters().has(self.replica())
    }

    /// True for a voter, even one whose removal is uncommitted: it may be the only node left with that record.
    fn may_stand(&self) -> bool {
        !self.state.lacks_records && (self.is_voter() || self.voters.before().has(self.replica()))
    }

    fn is_only_voter(&self) -> bool {
        self.is_voter() && self.voters().len() == 1
    }

    fn other_voters(&self) -> Vec<Replica> {
        self.voters().iter().filter(|voter| voter.id != self.config.id).map(Voter::replica).collect()
    }

    /// Between one and two election timeouts from now, to make split votes rare.
    fn election_deadline(&mut self) -> Time {
        self.now + self.config.election_timeout + self.part_of(self.config.election_timeout)
    }

    /// A short random deadline for an early election. The range doubles with each lost election.
    fn soon(&mut self, lost: u32) -> Time {
        let most = self.config.election_timeout / QUORUM_SOON_DIVISOR * (1 << lost.min(QUORUM_SOON_AGAIN_MAX));
        self.now + self.part_of(most)
    }

    /// A random duration below `most`.
    fn part_of(&mut self, most: Duration) -> Duration {
        let most = u64::try_from(most.as_nanos()).unwrap_or(u64::MAX).max(1);
        let part = Duration::from_nanos(self.chance % most);
        self.chance = self.chance.rotate_left(23);
        part
    }

    fn check(&self, (before, high_watermark): (QuorumState, Offset)) {
        assert!(before.epoch <= self.state.epoch, "the quorum epoch must not decrease");
        assert!(
            before.epoch < self.state.epoch || before.voted_for.is_none() || before.voted_for == self.state.voted_for,
            "a voter must not change its vote within an epoch"
        );
        assert!(high_watermark <= self.high_watermark, "committed records must stay committed");
        assert!(self.high_watermark <= self.log.end);
        assert!(self.log.start <= self.log.synced);
        assert!(self.log.synced <= self.log.end);
        assert!(self.installing.is_none() || !self.is_leader());
        assert!(self.log.last_epoch() <= self.state.epoch);
        assert!(self.persisted <= self.version);
        assert!(self.beginning.is_none() || matches!(self.role, Role::Unattached(_)));
        assert!(self.version_required <= self.version);
        match &self.role {
            Role::Unattached(_) => {}
            Role::Prospective(_) => assert!(self.may_stand()),
            Role::Candidate(_) => assert!(self.may_stand() && self.state.voted_for == Some(self.config.id)),
            Role::Follower(follower) => {
                assert!(follower.leader != self.config.id && self.state.leader == Some(follower.leader));
            }
            Role::Leader(leader) => {
                assert!(!self.is_removed() && self.state.voted_for == Some(self.config.id));
                assert!(self.state.leader == Some(self.config.id));
                assert!(leader.epoch_start < self.log.end);
                assert!(self.log.last_epoch() == self.state.epoch);
            }
        }
    }
}
