//! Tracks which partitions of a follower's session its next fetch must read.
//!
//! A follower may fetch thousands of partitions, most of them with no new data and an unchanged fetch offset. Such a
//! partition is *settled*: it is skipped until it reports a change or the follower names it. All partitions are still
//! read periodically, because a follower stays in sync only if its fetches are recorded, even empty ones.

use std::sync::Arc;

use model::Time;
use model::sorted::{SortedMap, SortedSet};

use super::{Follower, Key};
use crate::replication::partition::Changes;

#[derive(Debug)]
pub(super) struct ChangedPartitions {
    follower: Follower,
    /// The changes that partitions report, by their numbers in `keys`.
    changes: Arc<Changes>,
    keys: SortedMap<usize, Key>,
    /// The partitions that the next fetch must read.
    unsettled: SortedSet<Key>,
    last_full_scan: Time,
    /// A fetch is in progress. If the next one arrives anyway, this one was abandoned and the changes it took are lost.
    is_fetching: bool,
}

impl ChangedPartitions {
    pub(super) fn new(follower: Follower, keys: impl Iterator<Item = Key> + Clone) -> ChangedPartitions {
        ChangedPartitions {
            follower,
            changes: Arc::default(),
            keys: keys.clone().enumerate().collect(),
            unsettled: keys.collect(),
            last_full_scan: Time::ZERO,
            is_fetching: false,
        }
    }

    /// Assigns a number to a new partition.
    pub(super) fn number(&mut self, key: &Key) -> usize {
        let number = self.keys.last_key_value().map_or(0, |(last, _)| last + 1);
        self.keys.insert(number, key.clone());
        number
    }

    /// Makes the next fetch read this partition.
    pub(super) fn unsettle(&mut self, key: Key) {
        self.unsettled.insert(key);
    }

    pub(super) fn settle(&mut self, key: &Key) {
        self.unsettled.remove(key);
    }

    pub(super) fn forget(&mut self, key: &Key, number: usize) {
        self.unsettled.remove(key);
        self.keys.remove(&number);
    }

    pub(super) fn key(&self, number: usize) -> Option<&Key> {
        self.keys.get(&number)
    }

    /// Begins a fetch. It reads all partitions if the last full scan was at least `scan_interval` ago.
    pub(super) fn begin(&mut self, now: Time, follower: Follower, scan_interval: std::time::Duration) {
        let is_lost = std::mem::replace(&mut self.is_fetching, true);
        let is_another = std::mem::replace(&mut self.follower, follower) != follower;
        if is_lost {
            self.changes = Arc::default();
        }
        if is_lost || is_another || scan_interval <= now.since(self.last_full_scan) {
            self.last_full_scan = now;
            self.changes.take_without_waiting();
            self.unsettled = self.keys.values().cloned().collect();
            return;
        }
        for number in self.changes.take_without_waiting() {
            self.unsettled.extend(self.keys.get(&number).cloned());
        }
    }

    pub(super) fn end(&mut self) {
        self.is_fetching = false;
    }

    pub(super) fn unsettled(&self) -> &SortedSet<Key> {
        &self.unsettled
    }

    pub(super) fn changes(&self) -> Arc<Changes> {
        self.changes.clone()
    }
}
