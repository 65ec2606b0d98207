//! One fetch session: the fetch parameters of each partition, and the offsets that were last sent for it.

use std::sync::Arc;
use std::time::Duration;

use model::sorted::SortedMap;
use model::{Bug, LeaderEpoch, Planted, Time};
use protocol::NO_ERROR;
use smallvec::SmallVec;

use super::changed_partitions::ChangedPartitions;
use super::{FetchParams, Follower, Key, PartitionRequest, PartitionResult};
use crate::api::records::fetch::PartitionResponse;
use crate::replication::partition::Changes;

/// Differs from every real offset, so the next response includes the partition.
const UNSENT: i64 = -1;

#[derive(Debug)]
pub(crate) struct Session {
    /// The epoch that the next request must have.
    pub(super) epoch: i32,
    pub(super) has_topic_ids: bool,
    partitions: SortedMap<Key, CachedPartition>,
    /// The highest `turn` so far.
    last_turn: u64,
    /// The partitions that must be read. Only a follower's session tracks them; other fetches read all partitions.
    changed_partitions: Option<ChangedPartitions>,
}

#[derive(Debug)]
struct CachedPartition {
    params: FetchParams,
    high_watermark: i64,
    log_start: i64,
    /// Its number in [`ChangedPartitions`], if the session has them.
    number: usize,
    /// Partitions are read in this order. One that returns records moves to the end, so that no partition starves.
    turn: u64,
}

impl Session {
    /// Creates a session from the results of a full fetch.
    pub(super) fn new(
        epoch: i32,
        has_topic_ids: bool,
        follower: Option<Follower>,
        results: &[PartitionResult],
    ) -> Session {
        let mut session =
            Session { epoch, has_topic_ids, partitions: SortedMap::new(), last_turn: 0, changed_partitions: None };
        for PartitionResult { key, params, response } in results {
            session.last_turn += 1;
            let mut cached = CachedPartition::unsent(*params, session.last_turn);
            let _always_sent = cached.should_send(response, follower.is_some());
            session.partitions.insert(key.clone(), cached);
        }
        (0..).zip(session.partitions.values_mut()).for_each(|(number, cached)| cached.number = number);
        session.changed_partitions =
            follower.map(|follower| ChangedPartitions::new(follower, session.partitions.keys().cloned()));
        session
    }

    pub(super) fn len(&self) -> usize {
        self.partitions.len()
    }

    /// Begins a fetch. It reads all partitions if the last full scan was at least `scan_interval` ago.
    pub(super) fn begin(&mut self, now: Time, follower: Option<Follower>, scan_interval: Duration) {
        match (&mut self.changed_partitions, follower) {
            (Some(changed_partitions), Some(follower)) => changed_partitions.begin(now, follower, scan_interval),
            (changed_partitions, _) => *changed_partitions = None,
        }
    }

    /// Adds or updates the partitions that a request lists.
    pub(super) fn update(&mut self, named: impl Iterator<Item = (Key, FetchParams)>) {
        for (key, params) in named {
            match self.partitions.get_mut(&key) {
                Some(cached) => cached.params = params,
                None => {
                    let number = self
                        .changed_partitions
                        .as_mut()
                        .map_or(0, |changed_partitions| changed_partitions.number(&key));
                    self.last_turn += 1;
                    let cached = CachedPartition { number, ..CachedPartition::unsent(params, self.last_turn) };
                    self.partitions.insert(key.clone(), cached);
                }
            }
            if let Some(changed_partitions) = &mut self.changed_partitions {
                changed_partitions.unsettle(key);
            }
        }
    }

    pub(super) fn forget(&mut self, forgotten: impl Iterator<Item = Key>) {
        for key in forgotten {
            let gone = self.partitions.remove(&key);
            if let (Some(changed_partitions), Some(cached)) = (&mut self.changed_partitions, gone) {
                changed_partitions.forget(&key, cached.number);
            }
        }
    }

    /// The partitions that must be read, starting with the one that has waited longest.
    pub(super) fn requests(&self, planted: Planted) -> Vec<PartitionRequest> {
        let is_unfenced = planted.has(Bug::SessionWithoutEpoch);
        let request_for = |(position, (key, cached)): (usize, (&Key, &CachedPartition))| {
            let leader_epoch = if is_unfenced { LeaderEpoch::NONE } else { cached.params.leader_epoch };
            let number = if self.changed_partitions.is_some() { cached.number } else { position };
            PartitionRequest { number, key: key.clone(), params: FetchParams { leader_epoch, ..cached.params } }
        };
        let mut partitions: SmallVec<[(&Key, &CachedPartition); 8]> = match &self.changed_partitions {
            Some(changed) => changed.unsettled().iter().filter_map(|key| self.partitions.get_key_value(key)).collect(),
            None => self.partitions.iter().collect(),
        };
        partitions.sort_unstable_by_key(|(_, cached)| cached.turn);
        partitions.into_iter().enumerate().map(request_for).collect()
    }

    /// The request for the partition with this number, which was skipped.
    pub(crate) fn request_for(&self, number: usize) -> Option<PartitionRequest> {
        let key = self.changed_partitions.as_ref()?.key(number)?;
        Some(PartitionRequest { number, key: key.clone(), params: self.partitions.get(key)?.params })
    }

    /// The changes that the partitions report, by their numbers in this session.
    pub(super) fn changes(&self) -> Option<Arc<Changes>> {
        self.changed_partitions.as_ref().map(ChangedPartitions::changes)
    }

    /// True if the fetcher was last sent a different high watermark for this partition.
    pub(crate) fn is_new_high_watermark(&self, key: &Key, high_watermark: i64) -> bool {
        self.partitions.get(key).is_some_and(|cached| cached.high_watermark != high_watermark)
    }

    /// Keeps only the results that have something new, and records them as sent.
    pub(super) fn retain_changed(&mut self, results: &mut Vec<PartitionResult>) {
        if let Some(changed_partitions) = &mut self.changed_partitions {
            changed_partitions.end();
        }
        results.retain(|PartitionResult { key, response, .. }| {
            match &mut self.changed_partitions {
                Some(changed_partitions) if response.is_settled => changed_partitions.settle(key),
                Some(changed_partitions) => changed_partitions.unsettle(key.clone()),
                None => {}
            }
            let Some(cached) = self.partitions.get_mut(key) else { return true };
            if !response.records.is_empty() {
                self.last_turn += 1;
                cached.turn = self.last_turn;
            }
            cached.should_send(response, self.changed_partitions.is_some())
        });
    }
}

impl CachedPartition {
    fn unsent(params: FetchParams, turn: u64) -> CachedPartition {
        CachedPartition { params, high_watermark: UNSENT, log_start: UNSENT, number: 0, turn }
    }

    /// True if `response` must be sent. Records it as sent.
    fn should_send(&mut self, response: &PartitionResponse, is_follower: bool) -> bool {
        let has_moved = (self.high_watermark, self.log_start) != (response.high_watermark, response.log_start);
        // The response after an error is sent even if nothing else changed, to show that the error is over.
        let is_error = response.error_code != NO_ERROR;
        // A follower does not take the high watermark from a response that makes it truncate.
        let is_ignored = is_follower && response.diverging_epoch.is_some();
        self.high_watermark = if is_error || is_ignored { UNSENT } else { response.high_watermark };
        self.log_start = response.log_start;
        has_moved || response.is_urgent() || !response.records.is_empty() || response.producers.is_some()
    }
}
