//! The replica role: what one broker decides about one partition that it holds, as leader or as follower.
//!
//! ```text
//!   metadata ── Assigned ──▶ ┌─────────┐ ──▶ Truncate, AlterInSync
//!   log ─ Appended, Synced ▶ │ Replica │ ──▶ HighWatermark, Reply
//!   peers ──── Fetch ──────▶ └─────────┘ ──▶ Witness
//! ```
//! The role does not own the log: each step gets its start, end, safe end and epochs. To append, the caller checks
//! first ([`Replica::admit`], [`Replica::admit_fetched`]), writes, and then reports (`Appended`, `FollowerAppended`),
//! so a failed write leaves the role unchanged.
//!
//! This module uses no record bytes, sockets, files or clocks. Time comes with the input.

mod follower;
mod handover;
mod in_sync;
mod lag;
mod leader;
mod members;
mod reading;
#[cfg(test)]
mod tests;
mod withheld;

use std::time::Duration;

use model::{
    BrokerEpoch, BrokerId, Bug, Epochs, Event, LeaderEpoch, Offset, PartitionEpoch, PartitionId, Planted,
    SequenceError, Time,
};
use thiserror::Error;

use self::follower::Follower;
pub use self::follower::Parting;
use self::handover::Trust;
use self::leader::{Leader, Waiting};
use crate::limits::LEADER_EPOCH_RAISED_MAX;

/// Identifies a request that is owed one response. The shell maps it to the requester.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ticket(pub u64);

/// When a produce request is acknowledged (`acks`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// No response is sent.
    None,
    /// Once the leader has them, as safe as the flush policy says.
    Leader,
    /// Once every in-sync replica has them, as safe as the flush policy says.
    All,
}

/// The log as it stands before the step.
#[derive(Clone, Copy, Debug)]
pub struct LogView<'a> {
    pub start: Offset,
    pub end: Offset,
    /// Everything below survives what the flush policy promises: the synced end, or simply the end.
    pub safe_end: Offset,
    pub epochs: &'a Epochs,
}

/// What the metadata says of this partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    pub leader: Option<BrokerId>,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub replicas: Vec<BrokerId>,
    pub in_sync: Vec<BrokerId>,
    /// `min.insync.replicas`, never more than there are replicas.
    pub in_sync_min: usize,
}

/// A follower's fetch: it has everything below `offset`, safely.
#[derive(Clone, Copy, Debug)]
pub struct FollowerFetch {
    pub replica: BrokerId,
    pub broker_epoch: BrokerEpoch,
    /// The leader epoch that the follower believes in.
    pub leader_epoch: LeaderEpoch,
    pub offset: Offset,
    /// The epoch of the record before `offset`; NONE if the follower's log is empty.
    pub last_epoch: LeaderEpoch,
    /// Where the follower's log begins.
    pub log_start: Offset,
    /// A lower bound on when the fetch was sent: the follower had read a response sent at this time.
    pub sent_after: Option<Time>,
}

/// A consumer's fetch.
#[derive(Clone, Copy, Debug)]
pub struct ConsumerFetch {
    /// The leader epoch that the consumer believes in.
    pub leader_epoch: LeaderEpoch,
    pub offset: Offset,
    /// The epoch of the last record before `offset` that it has read; NONE if it does not say.
    pub last_epoch: LeaderEpoch,
}

/// The target and position of a follower's next fetch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchPosition {
    pub leader: BrokerId,
    pub leader_epoch: LeaderEpoch,
    pub offset: Offset,
    pub last_epoch: LeaderEpoch,
    pub log_start: Offset,
}

#[derive(Debug)]
pub enum Input {
    Assigned(Assignment),
    /// A producer's batches are in the leader's log, from `base` to the log's end.
    Appended {
        ticket: Ticket,
        acks: Acks,
        base: Offset,
    },
    /// A duplicate batch, already in the leader's log at `base..end`.
    Repeated {
        ticket: Ticket,
        acks: Acks,
        base: Offset,
        end: Offset,
    },
    /// A batch's sequence does not match the producer state in the leader's log.
    OutOfSequence {
        ticket: Ticket,
        why: SequenceError,
    },
    /// A request to confirm that this replica is still the leader.
    Question {
        ticket: Ticket,
    },
    /// The log's safe end moved.
    Synced,
    /// A follower's fetch. The shell reads the log unless the fetch is refused.
    Fetch(FollowerFetch),
    /// Fetched records were appended to the follower's log.
    FollowerAppended {
        leader_high_watermark: Offset,
    },
    /// The log start offset advanced. Everything below it is committed.
    LogStartMoved,
    /// The leader of `leader_epoch` reports divergence: its log ends `epoch` at `end` (KIP-595) and starts at
    /// `leader_start`, if given.
    Diverging {
        leader_epoch: LeaderEpoch,
        epoch: LeaderEpoch,
        end: Offset,
        leader_start: Option<Offset>,
    },
    /// The log of the leader of `leader_epoch` begins at `leader_start`, and ends before `offset`.
    PastLeader {
        leader_epoch: LeaderEpoch,
        offset: Offset,
        leader_start: Offset,
    },
    /// The log reset requested by `GiveUp` is complete.
    BegunAnew,
    /// The controller rejected the proposal, so it will never take effect.
    InSyncRefused {
        partition_epoch: PartitionEpoch,
    },
    /// The outcome of the proposal is unknown.
    InSyncInDoubt {
        partition_epoch: PartitionEpoch,
    },
    /// Time passes.
    Tick,
    /// The topic was deleted or the replica was reassigned.
    Removed,
    /// The request was abandoned.
    Forget {
        ticket: Ticket,
    },
}

#[derive(Debug, PartialEq, Eq)]
pub enum Output {
    Reply {
        ticket: Ticket,
        result: Result<Offset, Refusal>,
    },
    /// Remove the records from `to` onwards.
    Truncate {
        to: Offset,
    },
    /// Discard the log and restart it at `to`, below its old start. No assignment may be delivered until that is done.
    GiveUp {
        to: Offset,
    },
    /// The high watermark advanced: wake waiting fetches and readers.
    HighWatermark {
        to: Offset,
    },
    AlterInSync(InSyncProposal),
    /// This replica became leader in a new epoch, or stepped down.
    LeadershipChanged,
    /// The fetch of this step is answered with this instead of records.
    FetchRefused(Refusal),
    Witness(Event),
}

/// An in-sync set that a leader asks the controller for (AlterPartition).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InSyncProposal {
    pub leader_epoch: LeaderEpoch,
    /// The state that it changes: the controller refuses it on any other.
    pub partition_epoch: PartitionEpoch,
    /// Members and, for followers, the registration under which each fetched (KIP-903). Empty to ask for a leader epoch
    /// above `leader_epoch`, which this replica's log has and the metadata has not reached.
    pub in_sync: Vec<(BrokerId, Option<BrokerEpoch>)>,
}

/// Why a request was not served. The names are Kafka's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    #[error("this broker is not the leader of the partition: refresh the metadata")]
    NotLeaderOrFollower,
    #[error("the request's leader epoch is older than the leader's: refresh the metadata")]
    FencedLeaderEpoch,
    #[error("the request's leader epoch is newer than the leader's: try again")]
    UnknownLeaderEpoch,
    #[error("fewer in-sync replicas than min.insync.replicas: nothing was written, try again")]
    NotEnoughReplicas,
    /// Sent only after the leader has confirmed its leadership.
    #[error(transparent)]
    OutOfSequence(#[from] SequenceError),
    #[error("the offset is out of range")]
    OffsetOutOfRange,
    #[error("the new leader's high watermark is not known yet: try again")]
    OffsetNotAvailable,
    #[error("the fetching broker does not hold a replica of this partition")]
    UnknownReplica,
    /// The follower must truncate: the leader's log ends `epoch` at `end`.
    #[error("the logs diverge: epoch {epoch} ends at offset {end}")]
    Diverging { epoch: LeaderEpoch, end: Offset },
}

/// One partition on one broker.
pub struct Replica {
    pub(crate) partition: PartitionId,
    pub(crate) local: BrokerId,
    pub(crate) lag_max: Duration,
    pub(crate) planted: Planted,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) partition_epoch: PartitionEpoch,
    pub(crate) high_watermark: Offset,
    /// The records below were committed before the log was opened. It is the high watermark once this replica leads.
    checkpointed: Offset,
    trust: Trust,
    /// This replica is out of sync, and an election would be an order to continue from its log.
    is_unclean_candidate: bool,
    /// An unclean election is such an order only for a partition that was offline.
    has_unclean_handover: bool,
    /// The eligible replicas of the next assignment.
    eligible: Vec<BrokerId>,
    role: Role,
}

#[allow(clippy::large_enum_variant, reason = "one for each partition, and the leader is on the hot path")]
enum Role {
    /// No leader is known.
    Waiting,
    Leader(Leader),
    Follower(Follower),
}

impl Replica {
    /// A replica whose log was just opened. `lag_max` is `replica.lag.time.max.ms`; nothing is known to be committed
    /// yet but what a checkpoint says.
    pub fn new(
        partition: PartitionId,
        local: BrokerId,
        lag_max: Duration,
        planted: Planted,
        high_watermark: Offset,
    ) -> Replica {
        Replica {
            partition,
            local,
            lag_max,
            planted,
            leader_epoch: LeaderEpoch::NONE,
            partition_epoch: PartitionEpoch(-1),
            high_watermark,
            checkpointed: Offset::ZERO,
            trust: Trust::Full,
            is_unclean_candidate: false,
            has_unclean_handover: true,
            eligible: Vec::new(),
            role: Role::Waiting,
        }
    }

    /// Takes one input; what follows from it goes to `out`, in order.
    pub fn step(&mut self, now: Time, log: LogView<'_>, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Assigned(assignment) => self.assigned(now, log, assignment, out),
            Input::Appended { ticket, acks, base } => {
                let is_alone = self.planted.has(Bug::AckBeforeReplication);
                self.wait(log, Waiting { ticket, acks, base, end: log.end }, is_alone, out);
            }
            Input::Repeated { ticket, acks, base, end } => {
                let is_alone = self.planted.has(Bug::RepeatedBatchAckedAtOnce);
                self.wait(log, Waiting { ticket, acks, base, end }, is_alone, out);
            }
            Input::OutOfSequence { ticket, why } => self.question(now, ticket, Some(why), out),
            Input::Question { ticket } => self.question(now, ticket, None, out),
            Input::Synced => self.synced(log, out),
            Input::Fetch(fetch) => self.fetch(now, log, fetch, out),
            Input::FollowerAppended { leader_high_watermark } => {
                self.follower_appended(log, leader_high_watermark, out);
            }
            Input::LogStartMoved => self.log_start_moved(log, out),
            Input::Diverging { leader_epoch, epoch, end, leader_start } => {
                self.diverging(log, leader_epoch, Parting { epoch, end, leader_start }, out);
            }
            Input::PastLeader { leader_epoch, offset, leader_start } => {
                self.past_leader(log, leader_epoch, offset, leader_start, out);
            }
            Input::BegunAnew => (self.high_watermark, self.checkpointed) = (log.end, Offset::ZERO),
            Input::InSyncRefused { partition_epoch } => self.in_sync_refused(partition_epoch, out),
            Input::InSyncInDoubt { partition_epoch } => self.in_sync_in_doubt(partition_epoch, out),
            Input::Tick => self.tick(now, log, out),
            Input::Removed => self.removed(out),
            Input::Forget { ticket } => self.forget(ticket),
        }
        self.release_eligible(now, log, out);
        self.check(log);
    }

    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Says that the log's records below `offset` were committed before it was opened.
    pub fn set_checkpointed(&mut self, offset: Offset) {
        self.checkpointed = offset;
    }

    /// The high watermark that this replica would start with as leader.
    pub fn known_committed(&self) -> Offset {
        self.high_watermark.max(self.checkpointed)
    }

    pub fn is_local(&self, broker: BrokerId) -> bool {
        self.local == broker
    }

    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Names the replicas outside the in-sync set that the controller may elect. Call before each [`Input::Assigned`].
    pub fn set_eligible(&mut self, replicas: &[BrokerId]) {
        self.eligible = replicas.to_vec();
    }

    fn assigned(&mut self, now: Time, log: LogView<'_>, assignment: Assignment, out: &mut Vec<Output>) {
        if assignment.leader_epoch < self.leader_epoch || assignment.partition_epoch < self.partition_epoch {
            return; // Metadata only moves forward.
        }
        if assignment.partition_epoch == self.partition_epoch {
            // With the same partition epoch, only the settings can have changed.
            if let Role::Leader(state) = &mut self.role {
                state.in_sync_min = assignment.in_sync_min;
                self.advance(log, out);
            }
            return;
        }
        let is_new_leadership = self.leader_epoch < assignment.leader_epoch;
        self.partition_epoch = assignment.partition_epoch;
        self.leader_epoch = assignment.leader_epoch;
        // An unclean election is an order to continue from this log, whatever other replicas have.
        if self.is_unclean_candidate && assignment.leader == Some(self.local) {
            self.trust = Trust::Full;
        }
        let is_final =
            assignment.leader.is_none() || !self.has_unclean_handover && !self.eligible.contains(&self.local);
        self.is_unclean_candidate = is_final && !assignment.in_sync.contains(&self.local);
        if self.ask_for_higher_epoch(log, out) {
            return self.step_down(Role::Waiting, out);
        }
        match assignment.leader {
            Some(leader) if leader == self.local => match &mut self.role {
                Role::Leader(state) if !is_new_leadership => {
                    state.metadata_changed(now, self.local, log.end, &assignment, &self.eligible);
                    self.witness_in_sync(out);
                    self.release_confirmed(out);
                    self.advance(log, out);
                }
                _ => self.become_leader(now, log, &assignment, out),
            },
            Some(leader) => match &self.role {
                Role::Follower(_) if !is_new_leadership => {}
                _ => self.become_follower(log, leader, out),
            },
            None => self.step_down(Role::Waiting, out),
        }
    }

    /// True if the log's leader epoch is newer than the metadata's, which must be from an older backup. A leader would
    /// append with a falling epoch and a follower would truncate, so the replica waits for the controller to raise it.
    fn ask_for_higher_epoch(&self, log: LogView<'_>, out: &mut Vec<Output>) -> bool {
        let is_ahead = |last: &LeaderEpoch| self.leader_epoch < *last && *last <= LEADER_EPOCH_RAISED_MAX;
        let is_assigned = self.leader_epoch != LeaderEpoch::NONE;
        let Some(leader_epoch) = log.epochs.last().filter(|last| is_assigned && is_ahead(last)) else { return false };
        let partition_epoch = self.partition_epoch;
        out.push(Output::AlterInSync(InSyncProposal { leader_epoch, partition_epoch, in_sync: Vec::new() }));
        true
    }

    fn become_leader(&mut self, now: Time, log: LogView<'_>, assignment: &Assignment, out: &mut Vec<Output>) {
        if self.high_watermark < self.checkpointed {
            model::reached!("a leader started from its checkpointed high watermark");
            self.high_watermark = self.checkpointed;
            out.push(Output::HighWatermark { to: self.checkpointed });
        }
        if self.high_watermark < log.end {
            model::reached!("a leader began with records that it did not know to be committed");
        }
        if log.safe_end < log.end {
            model::reached!("a leader began while its log was being synced");
        }
        self.step_down(Role::Leader(Leader::new(now, self.local, log.end, assignment, &self.eligible)), out);
        out.push(Output::LeadershipChanged);
        out.push(Output::Witness(Event::BecameLeader {
            partition: self.partition,
            epoch: self.leader_epoch,
            log_end: log.end,
            high_watermark: self.high_watermark,
        }));
        self.witness_in_sync(out);
        self.advance(log, out);
    }

    fn become_follower(&mut self, log: LogView<'_>, leader: BrokerId, out: &mut Vec<Output>) {
        self.step_down(Role::Follower(Follower { leader, shared_epoch: None }), out);
        out.push(Output::Witness(Event::BecameFollower {
            partition: self.partition,
            epoch: self.leader_epoch,
            leader,
            log_end: log.end,
        }));
        if self.planted.has(Bug::TruncateToHighWatermark) && self.high_watermark < log.end {
            out.push(Output::Truncate { to: self.high_watermark });
        }
    }

    /// Changes role. Requests that wait on the old leadership fail with an unknown outcome.
    fn step_down(&mut self, role: Role, out: &mut Vec<Output>) {
        if let Role::Leader(leader) = std::mem::replace(&mut self.role, role) {
            leader.refuse_all_waiting(out);
            out.push(Output::LeadershipChanged);
        }
    }

    /// Fails waiting requests with an unknown outcome, whether the topic or only this replica was removed: another
    /// replica may have copied the records and become leader.
    fn removed(&mut self, out: &mut Vec<Output>) {
        if let Role::Leader(leader) = &self.role
            && leader.has_producers_waiting()
        {
            model::reached!("a leader's replica was removed while producers waited");
        }
        self.step_down(Role::Waiting, out);
    }

    /// Raises the high watermark to `to`; never lowers it.
    fn raise_high_watermark(&mut self, to: Offset, out: &mut Vec<Output>) -> bool {
        if to <= self.high_watermark {
            return false;
        }
        self.high_watermark = to;
        out.push(Output::HighWatermark { to });
        out.push(Output::Witness(Event::HighWatermarkAdvanced {
            partition: self.partition,
            epoch: self.leader_epoch,
            to,
        }));
        true
    }

    /// Compares the epoch that a request carries with ours (KIP-320). -1 asks for no comparison.
    fn check_epoch(&self, epoch: LeaderEpoch) -> Result<(), Refusal> {
        if self.planted.has(Bug::ZombieLeader) { Ok(()) } else { self.compare_epoch(epoch) }
    }

    /// Like `check_epoch`, but without the planted bug, which affects only leaders.
    fn compare_epoch(&self, epoch: LeaderEpoch) -> Result<(), Refusal> {
        if epoch == LeaderEpoch::NONE || epoch == self.leader_epoch {
            Ok(())
        } else if epoch < self.leader_epoch {
            model::reached!("a request of an older leader epoch was refused");
            Err(Refusal::FencedLeaderEpoch)
        } else {
            model::reached!("a request knew a newer leader epoch than the leader");
            Err(Refusal::UnknownLeaderEpoch)
        }
    }

    fn check(&self, log: LogView<'_>) {
        assert!(log.start <= log.safe_end);
        assert!(log.safe_end <= log.end);
        if let Role::Leader(leader) = &self.role {
            leader.check(self.local);
        }
    }
}
