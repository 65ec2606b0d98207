//! Decides whether a new state is logged as a snapshot, or as an update that has only the changes.
//!
//! ```text
//!   snapshot   update 0   update 1   snapshot, tombstones of updates 0 and 1   update 0   …
//! ```
//! An update's number is part of its key, so compaction keeps the last snapshot and every update after it.

use super::{ShareCoordinator, ShareKey, StateRecord, StoredState, progress};
use crate::limits::SHARE_UPDATES_MAX;

/// An update has about as many bytes of key, header and tombstone as this many state batches.
const UPDATE_OVERHEAD: usize = 8;

/// A record of `__share_group_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogRecord {
    /// `None` for a snapshot. Otherwise the state has only the batches that changed.
    pub update: Option<u16>,
    pub record: StateRecord,
}

impl LogRecord {
    pub fn new(update: Option<u16>, record: StateRecord) -> LogRecord {
        LogRecord { update, record }
    }
}

impl ShareCoordinator {
    /// The records that store this state in the fewest bytes.
    pub fn as_update_or_snapshot(&self, record: StateRecord) -> Vec<LogRecord> {
        self.as_update(&record).map_or_else(|| self.as_snapshot(record), |update| vec![update])
    }

    fn as_update(&self, StateRecord { key, state }: &StateRecord) -> Option<LogRecord> {
        let is_disabled = model::planted!(
            self.planted,
            "share-state-written-whole",
            missing: "A share coordinator writes only the ranges that have changed.",
            had: "Trial's broker",
            breaks: "while one record is held, the bytes written grow with the square of the acknowledgements",
        );
        let (before, next) = self.states.get(key).zip(state.as_ref()).filter(|_| !is_disabled)?;
        let number = self.updates.get(key).copied().unwrap_or(0);
        let changes = progress::changes(&before.progress, &next.progress);
        let is_smaller = changes.batches.len() + UPDATE_OVERHEAD < next.progress.batches.len();
        // A replay reads all updates, so they may not outgrow the state by much.
        let has_space = number < SHARE_UPDATES_MAX && usize::from(number) < next.progress.batches.len();
        (before.state_epoch == next.state_epoch && is_smaller && has_space).then(|| {
            model::reached!("a share coordinator wrote an update");
            let state = Some(StoredState { progress: changes, ..*next });
            LogRecord::new(Some(number), StateRecord { key: key.clone(), state })
        })
    }

    /// A snapshot or its tombstone, and then the tombstones of the updates that it replaces.
    pub fn as_snapshot(&self, record: StateRecord) -> Vec<LogRecord> {
        let (key, updates) = (record.key.clone(), self.updates.get(&record.key).copied().unwrap_or(0));
        let tombstone = |number| LogRecord::new(Some(number), StateRecord { key: key.clone(), state: None });
        std::iter::once(LogRecord::new(None, record)).chain((0..updates).map(tombstone)).collect()
    }

    /// The share-partitions whose last snapshot is not their whole state.
    pub fn updated(&self) -> impl Iterator<Item = &ShareKey> {
        self.updates.keys()
    }

    /// Applies a record of the log. An update has no effect if its snapshot is gone, through compaction or damage.
    pub fn apply_logged(&mut self, LogRecord { update, record }: LogRecord) {
        let Some(number) = update else { return self.apply(record) };
        if let Some((stored, update)) = self.states.get_mut(&record.key).zip(record.state)
            && stored.state_epoch == update.state_epoch
        {
            stored.leader_epoch = update.leader_epoch;
            progress::apply(&mut stored.progress, &update.progress);
            self.updates.insert(record.key, number.saturating_add(1));
        }
    }
}
