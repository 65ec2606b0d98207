//! Share groups (KIP-932): the stored state of a share-partition, acknowledgements, and their trace events.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::{LeaderEpoch, Offset, Time};

/// What a member reports about a record that it holds. The numbers are those of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AcknowledgeType {
    /// The offset has no record.
    Gap = 0,
    /// The record was processed.
    Accept = 1,
    /// The record should be delivered again.
    Release = 2,
    /// The record cannot be processed, and is not delivered again.
    Reject = 3,
    /// The member needs more time: its lock starts again (KIP-1222).
    Renew = 4,
}

impl AcknowledgeType {
    /// Decodes a wire code. `None` if it is unknown.
    pub fn from_code(code: i8) -> Option<AcknowledgeType> {
        use AcknowledgeType::*;
        [Gap, Accept, Release, Reject, Renew].into_iter().find(|kind| *kind as i8 == code)
    }

    /// True if the record is not delivered again.
    pub fn is_final(self) -> bool {
        !matches!(self, AcknowledgeType::Release | AcknowledgeType::Renew)
    }
}

/// The stored state of a record, with Kafka's numbers. That a member holds a record is not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryState {
    /// Can be delivered to a member.
    Available = 0,
    /// Accepted by a member.
    Acknowledged = 2,
    /// Rejected, delivered too often, aborted, or not a record at all.
    Archived = 4,
}

impl DeliveryState {
    /// The state with this Kafka number, if any.
    pub fn from_code(code: i8) -> Option<DeliveryState> {
        use DeliveryState::*;
        [Available, Acknowledged, Archived].into_iter().find(|state| *state as i8 == code)
    }

    /// True if the record will not be delivered again.
    pub fn is_finished(self) -> bool {
        self != DeliveryState::Available
    }
}

/// Consecutive offsets in the same state.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StateBatch {
    /// The records covered.
    pub offsets: Range<Offset>,
    /// Applies to every offset in the range.
    pub state: DeliveryState,
    /// The deliveries that have ended.
    pub delivery_count: i16,
}

/// How far a share group is in one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ShareProgress {
    /// Every offset below it is finished. `None` until a leader has applied `share.auto.offset.reset`.
    pub start: Option<Offset>,
    /// Ascending and disjoint. An offset that is in none of them is available, with a delivery count of zero.
    pub batches: Vec<StateBatch>,
}

impl ShareProgress {
    /// The number of finished offsets above the start offset.
    pub fn finished_count(&self) -> i64 {
        let finished = self.batches.iter().filter(|batch| batch.state.is_finished());
        finished.map(|batch| batch.offsets.end.0 - batch.offsets.start.0).sum()
    }
}

impl fmt::Display for ShareProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(start) = self.start else { return f.write_str("no start offset") };
        write!(f, "start offset {start}")?;
        self.batches.iter().try_for_each(|StateBatch { offsets: Range { start, end }, state, delivery_count }| {
            match state {
                DeliveryState::Available => write!(f, ", {start}..{end} available after delivery {delivery_count}"),
                DeliveryState::Acknowledged => write!(f, ", {start}..{end} acknowledged"),
                DeliveryState::Archived => write!(f, ", {start}..{end} archived"),
            }
        })
    }
}

/// What the leader of a partition did for a share group.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ShareEvent {
    /// The share group's ID.
    pub group: String,
    /// Epoch of the reporting leader.
    pub leader_epoch: LeaderEpoch,
    /// Rises when the group's offsets are reset or deleted.
    pub state_epoch: i32,
    /// On the leader's own clock, which times the locks.
    pub now: Time,
    /// What happened.
    pub step: ShareStep,
}

/// A change in the state of a share partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ShareStep {
    /// The leader continues from this state, without any locks.
    Loaded { progress: ShareProgress, delivery_limit: i16 },
    /// The share coordinator has committed this state.
    Stored { progress: ShareProgress },
    /// Records were locked for a member.
    Acquired { member: String, offsets: Range<Offset>, delivery_count: i16, until: Time, read_committed: bool },
    /// The leader has applied an acknowledgement. `until` is the end of a renewed lock.
    Acknowledged { member: String, offsets: Range<Offset>, kind: AcknowledgeType, until: Time },
    /// The leader tells the member that its acknowledgement has succeeded.
    Confirmed { offsets: Range<Offset>, kind: AcknowledgeType },
    /// The acquisition lock on these records timed out.
    LockExpired { offsets: Range<Offset> },
    /// The member's share session has ended while it held these records.
    SessionClosed { member: String, offsets: Range<Offset> },
}
