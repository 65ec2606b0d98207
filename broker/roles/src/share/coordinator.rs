//! The share coordinator, which stores the state of share-partitions. One for each partition of `__share_group_state`.
//!
//! Two epochs fence its writers. The leader epoch rises when a new partition leader reads the state, and the state
//! epoch when the group coordinator initializes it.

use std::collections::BTreeMap;

use model::sorted::SortedMap;
use model::{Bug, LeaderEpoch, Offset, PartitionId, Planted, ShareProgress, StateField, StateFields};
use thiserror::Error;

use super::progress;
use crate::group::Name;
use crate::limits::SHARE_STATE_BATCHES_MAX;

/// A share-partition: one group's view of one partition.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShareKey {
    pub group: Name,
    pub partition: PartitionId,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredState {
    pub state_epoch: i32,
    pub leader_epoch: LeaderEpoch,
    pub progress: ShareProgress,
}

impl StoredState {
    pub fn starting_at(state_epoch: i32, start: Option<Offset>) -> StoredState {
        StoredState {
            state_epoch,
            leader_epoch: LeaderEpoch(0),
            progress: ShareProgress { start, batches: Vec::new() },
        }
    }
}

/// The whole state of a share-partition, so that the log can be compacted. `None` deletes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateRecord {
    pub key: ShareKey,
    pub state: Option<StoredState>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Without a start offset, existing progress is kept.
    Initialize {
        state_epoch: i32,
        start: Option<Offset>,
    },
    /// A leader takes over.
    Read {
        leader_epoch: LeaderEpoch,
    },
    Write(StoredState),
    Delete {
        state_epoch: i32,
    },
    /// Reads without fencing a leader.
    Summarize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum StateError {
    #[error("the share group has no state for this partition: join the group, or reset its offsets")]
    NotInitialized,
    #[error("the partition has a newer leader")]
    FencedLeaderEpoch,
    #[error("the offsets of the share group have been reset")]
    FencedStateEpoch,
    #[error("the state batches overlap, are out of order, or are too many")]
    Malformed,
}

#[derive(Debug)]
pub struct ShareCoordinator {
    pub(super) states: BTreeMap<ShareKey, StoredState>,
    /// The number of updates since the last snapshot, for the share-partitions that have any.
    pub(super) updates: SortedMap<ShareKey, u16>,
    /// Damaged records of the log were skipped.
    has_gaps: bool,
    pub(super) planted: Planted,
}

impl ShareCoordinator {
    pub fn new(planted: Planted) -> ShareCoordinator {
        ShareCoordinator { states: BTreeMap::new(), updates: SortedMap::new(), has_gaps: false, planted }
    }

    /// The record to append, if the operation needs one.
    ///
    /// A read or a deletion has a record even if it changes nothing. A deposed coordinator cannot commit it, and so
    /// cannot respond from outdated state.
    ///
    /// # Errors
    /// See [`StateError`].
    pub fn decide(&self, key: &ShareKey, operation: &Operation) -> Result<Option<StateRecord>, StateError> {
        let stored = self.states.get(key);
        let check_state_epoch = |epoch: i32| match stored {
            Some(stored) if epoch < stored.state_epoch => Err(StateError::FencedStateEpoch),
            _ => Ok(()),
        };
        let state = match *operation {
            Operation::Initialize { state_epoch, start } => {
                check_state_epoch(state_epoch)?;
                Some(match stored {
                    Some(stored) if stored.state_epoch == state_epoch => return Ok(None),
                    Some(stored) if start.is_none() => StoredState { state_epoch, ..stored.clone() },
                    _ => StoredState::starting_at(state_epoch, start),
                })
            }
            Operation::Read { leader_epoch } => {
                let stored = self.state_for_leader(key, leader_epoch)?;
                let fences = !self.planted.has(Bug::ShareReadDoesNotFence);
                Some(if fences { StoredState { leader_epoch, ..stored } } else { stored })
            }
            Operation::Write(ref written) => {
                let current = self.state_for_leader(key, written.leader_epoch)?;
                check_state_epoch(written.state_epoch)?;
                let merged = self.merge(&current, written)?;
                if stored == Some(&merged) {
                    return Ok(None);
                }
                Some(merged)
            }
            Operation::Delete { state_epoch } => check_state_epoch(state_epoch).map(|()| None)?,
            Operation::Summarize => return Ok(None),
        };
        Ok(Some(StateRecord { key: key.clone(), state }))
    }

    fn state_for_leader(&self, key: &ShareKey, leader_epoch: LeaderEpoch) -> Result<StoredState, StateError> {
        match self.states.get(key) {
            Some(stored) if leader_epoch < stored.leader_epoch => Err(StateError::FencedLeaderEpoch),
            Some(stored) => Ok(stored.clone()),
            // Its only record may be among the skipped ones. Starting over repeats work, but loses none.
            None if self.has_gaps => Ok(StoredState::starting_at(0, Some(Offset::ZERO))),
            None => Err(StateError::NotInitialized),
        }
    }

    fn merge(&self, stored: &StoredState, written: &StoredState) -> Result<StoredState, StateError> {
        if !progress::is_well_formed(&written.progress) {
            return Err(StateError::Malformed);
        }
        // A newer state epoch means that the record of a reset was lost.
        let replaces = stored.state_epoch < written.state_epoch || self.planted.has(Bug::ShareLateWriteWins);
        let progress =
            if replaces { written.progress.clone() } else { progress::merge(&stored.progress, &written.progress) };
        if SHARE_STATE_BATCHES_MAX < progress.batches.len() {
            return Err(StateError::Malformed);
        }
        Ok(StoredState { progress, ..*written })
    }

    pub fn apply(&mut self, StateRecord { key, state }: StateRecord) {
        self.updates.remove(&key);
        match state {
            Some(state) => self.states.insert(key, state),
            None => self.states.remove(&key),
        };
    }

    /// Records are lost at this point of the log.
    pub fn apply_gap(&mut self) {
        self.has_gaps = true;
    }

    pub fn states(&self) -> &BTreeMap<ShareKey, StoredState> {
        &self.states
    }

    pub fn fields(&self) -> StateFields {
        let field = |(key, state): (&ShareKey, &StoredState)| {
            let StoredState { state_epoch, leader_epoch, progress } = state;
            let name = StateField::new(&format!("group {}", key.group), format!("share state of {}", key.partition));
            (name, format!("{progress} (state epoch {state_epoch}, leader epoch {leader_epoch})"))
        };
        self.states.iter().map(field).collect()
    }
}
