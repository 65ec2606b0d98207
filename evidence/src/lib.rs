//! What a run leaves behind: the trace of what happened inside, and the history of what clients asked and were told.
//!
//! Plain data with stable text forms. Invariants judge it, reports show it. Absent from here: judgement.

#![warn(missing_docs)]

mod annotation;
#[doc(hidden)]
pub mod audit;
pub mod broker;
mod claims;
#[doc(hidden)]
mod edge;
#[doc(hidden)]
pub mod episode;
mod excuse;
pub mod history;
mod member;
mod operator;
mod order;
mod probe;
mod trace;

pub use annotation::{Annotation, Effect};
pub use claims::{Acks, Claims, Isolation};
pub use excuse::{Excuse, ExcuseKind, Excused};
pub use history::{
    Action, History, HistoryError, Key, Membership, MicroOperation, Offsets, Operation, Outcome, Process, Recorder,
    Table, Value,
};
pub use operator::{FoundLog, OperatorStep};
pub use order::Order;
pub use probe::{GUEST_ADDRESS, Probe, Seen};
pub use serde_json::Value as Json;
pub use trace::{Entry, Harm, NodeName, StoredBatch, StoredSegment, What};

/// For the project's other crates. Not covered by `docs/compatibility.md`.
#[doc(hidden)]
pub mod internal {
    pub use crate::history::note::{Discarded, Note, ReaderCounts, Replaced};
    pub use crate::member::MemberEvent;
    pub use crate::trace::log_replaced_by_move;
}
