//! The transaction coordinator's log records. The last record of each id wins, and `None` is a tombstone.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{ProducerId, Timestamp};

use super::{EPOCH_MAX, Markers, Writer};
use crate::group::Name;

#[derive(Clone, Debug, PartialEq)]
pub struct Record {
    pub id: Name,
    pub state: Option<State>,
}

/// A transaction's state. The numbers are those of Kafka's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Empty = 0,
    Ongoing = 1,
    PrepareCommit = 2,
    PrepareAbort = 3,
    CompleteCommit = 4,
    CompleteAbort = 5,
}

impl Status {
    pub const ALL: [Status; 6] = [
        Status::Empty,
        Status::Ongoing,
        Status::PrepareCommit,
        Status::PrepareAbort,
        Status::CompleteCommit,
        Status::CompleteAbort,
    ];

    /// Kafka's word for it.
    pub fn name(self) -> &'static str {
        match self {
            Status::Empty => "Empty",
            Status::Ongoing => "Ongoing",
            Status::PrepareCommit => "PrepareCommit",
            Status::PrepareAbort => "PrepareAbort",
            Status::CompleteCommit => "CompleteCommit",
            Status::CompleteAbort => "CompleteAbort",
        }
    }

    /// Are the markers of a decision being written?
    pub fn is_completing(self) -> bool {
        matches!(self, Status::PrepareCommit | Status::PrepareAbort)
    }

    /// Is there a transaction that is not over?
    pub fn is_under_way(self) -> bool {
        matches!(self, Status::Ongoing | Status::PrepareCommit | Status::PrepareAbort)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct State {
    pub producer: ProducerId,
    /// The previous producer id, whose epochs were exhausted.
    pub previous: Option<ProducerId>,
    /// The producer id to use after this transaction, if the epochs are exhausted.
    pub next: Option<ProducerId>,
    pub epoch: i16,
    /// The epoch before this one, unless another producer has initialized since.
    pub last_epoch: Option<i16>,
    pub timeout: Duration,
    pub status: Status,
    pub partitions: BTreeSet<(Name, i32)>,
    pub began: Option<Timestamp>,
    pub updated: Timestamp,
    /// The last decision raised the epoch (transaction version 2).
    pub bumps_epoch: bool,
}

impl State {
    pub(super) fn new(producer: ProducerId, timeout: Duration, clock: Timestamp) -> State {
        State {
            producer,
            previous: None,
            next: None,
            epoch: 0,
            last_epoch: None,
            timeout,
            status: Status::Empty,
            partitions: BTreeSet::new(),
            began: None,
            updated: clock,
            bumps_epoch: false,
        }
    }

    /// May a producer that had this id and epoch initialize again? Its epoch is checked later, as in Kafka.
    pub(super) fn may_go_on(&self, (producer, epoch): (ProducerId, i16)) -> bool {
        producer == self.producer || Some(producer) == self.previous && Some(epoch) == self.last_epoch
    }

    /// Did the last transaction end under this writer's epoch, so that its EndTxn is a retry?
    ///
    /// Kafka does not require `bumps_epoch`, and so acknowledges the commit of a fenced producer whose successor has
    /// committed without a new epoch.
    pub(super) fn was_ended_by(&self, writer: &Writer) -> bool {
        let is_before = self.producer == writer.producer && writer.epoch.checked_add(1) == Some(self.epoch);
        let ran_out = self.previous == Some(writer.producer) && writer.epoch == EPOCH_MAX && self.epoch == 0;
        self.bumps_epoch && (is_before || ran_out)
    }

    /// Raises the epoch. No producer writes under the last one, so that need not rise.
    pub(super) fn fence(&mut self) {
        self.epoch = self.epoch.saturating_add(1);
    }

    /// Raises the epoch for the markers. The producer may still use its old one to learn the new one.
    pub(super) fn bump(&mut self) {
        (self.last_epoch, self.bumps_epoch) = (Some(self.epoch), true);
        self.fence();
    }

    /// Continues under a new producer id, because the epochs have run out.
    pub(super) fn rotate(&mut self, next: ProducerId) {
        model::reached!("the epochs of a producer ran out");
        self.previous = Some(std::mem::replace(&mut self.producer, next));
        self.epoch = 0;
    }

    pub(super) fn decide(&mut self, is_commit: bool, clock: Timestamp) {
        self.status = if is_commit { Status::PrepareCommit } else { Status::PrepareAbort };
        self.updated = clock;
    }

    /// The markers to write, if the transaction is prepared.
    pub(super) fn markers(&self, id: &Name) -> Option<Markers> {
        let is_commit = match self.status {
            Status::PrepareCommit => true,
            Status::PrepareAbort => false,
            _ => return None,
        };
        let (producer, epoch, partitions) = (self.producer, self.epoch, self.partitions.clone());
        let bumps_epoch = self.bumps_epoch;
        Some(Markers { id: id.clone(), producer, epoch, bumps_epoch, is_commit, partitions })
    }

    pub(super) fn complete(&mut self, clock: Timestamp) {
        self.status = if self.status == Status::PrepareCommit { Status::CompleteCommit } else { Status::CompleteAbort };
        self.partitions.clear();
        self.updated = clock;
        if let Some(next) = self.next.take() {
            self.rotate(next);
        }
    }
}
