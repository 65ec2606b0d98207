//! The transaction coordinator's requests and responses.

use std::time::Duration;

use model::ProducerId;
use thiserror::Error;

use super::{State, Status};
use crate::group::Name;

/// Identifies a transactional producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Writer {
    /// `transactional.id`
    pub id: Name,
    pub producer: ProducerId,
    pub epoch: i16,
}

#[derive(Clone, Debug)]
pub enum Ask {
    /// InitProducerId.
    Begin {
        id: Name,
        /// `transaction.timeout.ms`
        timeout: Duration,
        /// The producer's current id and epoch, if it is reinitializing.
        known: Option<(ProducerId, i16)>,
        /// An unused producer id, after [`Refusal::NeedsProducerId`].
        spare: Option<ProducerId>,
    },
    /// Adds partitions to the transaction.
    Add {
        writer: Writer,
        partitions: Vec<(Name, i32)>,
    },
    /// Checks whether the transaction includes these partitions.
    Verify {
        writer: Writer,
        partitions: Vec<(Name, i32)>,
    },
    End {
        writer: Writer,
        is_commit: bool,
        /// The producer gets a new epoch with each transaction (KIP-890).
        bumps_epoch: bool,
        spare: Option<ProducerId>,
    },
    Describe {
        id: Name,
    },
    List,
}

impl Ask {
    /// True if the request may append a record. Other requests can be served at any time.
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
    /// The partitions are in the transaction, or an EndTxn of version 1 has repeated the last decision.
    Done,
    /// The producer id and epoch to use from now on.
    Producer(ProducerId, i16),
    /// For each partition, whether the transaction includes it.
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

/// Why a request is rejected.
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
