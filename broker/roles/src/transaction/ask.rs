//! What is asked of a coordinator of transactions, and what it answers.

use std::time::Duration;

use model::ProducerId;
use thiserror::Error;

use super::{State, Status};
use crate::group::Name;

/// A producer as it names itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Writer {
    /// `transactional.id`
    pub id: Name,
    pub producer: ProducerId,
    pub epoch: i16,
}

#[derive(Clone, Debug)]
pub enum Ask {
    /// A producer begins.
    Begin {
        id: Name,
        /// `transaction.timeout.ms`
        timeout: Duration,
        /// What it was, if it goes on.
        known: Option<(ProducerId, i16)>,
        /// An unused producer id, after [`Refusal::NeedsProducerId`].
        spare: Option<ProducerId>,
    },
    /// It writes to these partitions.
    Add {
        writer: Writer,
        partitions: Vec<(Name, i32)>,
    },
    /// Does it?
    Verify {
        writer: Writer,
        partitions: Vec<(Name, i32)>,
    },
    End {
        writer: Writer,
        is_commit: bool,
        /// It takes a new epoch with each transaction (KIP-890).
        bumps_epoch: bool,
        spare: Option<ProducerId>,
    },
    Describe {
        id: Name,
    },
    List,
}

impl Ask {
    /// May its answer need a record? Without one it can be given at any time.
    pub fn may_write(&self) -> bool {
        matches!(self, Ask::Begin { .. } | Ask::Add { .. } | Ask::End { .. })
    }

    /// May it wait until the previous transaction is complete? An EndTxn that keeps its epoch may not: a delayed copy
    /// would end the next transaction.
    pub(super) fn may_wait(&self) -> bool {
        matches!(self, Ask::Begin { .. } | Ask::Add { .. } | Ask::Verify { .. } | Ask::End { bumps_epoch: true, .. })
    }

    /// The transactional id that it is about.
    pub fn id(&self) -> Option<&Name> {
        match self {
            Ask::Begin { id, .. } | Ask::Describe { id } => Some(id),
            Ask::Add { writer, .. } | Ask::Verify { writer, .. } | Ask::End { writer, .. } => Some(&writer.id),
            Ask::List => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    Done,
    /// Who the producer is from now on.
    Producer(ProducerId, i16),
    /// Of each partition whether the transaction has it.
    Verified(Vec<bool>),
    Described(Described),
    Listed(Vec<Listed>),
}

/// All that is known of a transactional id.
#[derive(Clone, Debug, PartialEq)]
pub struct Described(pub State);

#[derive(Clone, Debug, PartialEq)]
pub struct Listed {
    pub id: Name,
    pub producer: ProducerId,
    pub status: Status,
    /// Milliseconds since its last transaction began, whether or not that is still open; none if there was none.
    pub runs_for: Option<i64>,
}

/// Why it was not done.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    #[error("the previous transaction is still completing: retry")]
    Concurrent,
    #[error("the producer is fenced: a newer producer has the same transactional id")]
    Fenced,
    #[error("the producer id is not currently assigned to this transactional id")]
    UnknownProducer,
    #[error("the timeout must be positive and at most transaction.max.timeout.ms ({} ms)", most.as_millis())]
    InvalidTimeout { most: Duration },
    #[error("the operation is not valid in the transaction's current state")]
    InvalidState,
    #[error("the transactional id does not exist")]
    NotFound,
    #[error("the transactional id must not be empty")]
    EmptyId,
    #[error("the request needs a new producer id: repeat it with one")]
    NeedsProducerId,
}
