//! One fetch session: the fetch parameters of each partition, and the offsets that were last sent for it.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use model::{Bug, LeaderEpoch, Planted, Time};
use protocol::NO_ERROR;

use super::changed_partitions::ChangedPartitions;
use super::{Answered, Ask, Asked, Follower, Key};
use crate::api::records::fetch::PartitionAnswer;
use crate::replication::partition::Changes;

/// Differs from every real offset, so the next response includes the partition.
const UNTOLD: i64 = -1;

#[derive(Debug)]
pub(crate) struct Session {
    /// The epoch that the next request must have.
    pub(super) epoch: i32,
    pub(super) has_topic_ids: bool,
    partitions: BTreeMap<Key, Kept>,
    /// The last partition for which records were sent. The next fetch starts after it, so that no partition starves.
    served: Option<Key>,
    /// The partitions that must be read. Only a follower's session tracks them; other fetches read all partitions.
    changed_partitions: Option<ChangedPartitions>,
}

#[derive(Debug)]
struct Kept {
    asked: Asked,
    high_watermark: i64,
    log_start: i64,
    /// Its number in [`ChangedPartitions`], if the session has them.
    number: usize,
}

impl Session {
    /// Creates a session from the results of a full fetch.
    pub(super) fn new(epoch: i32, has_topic_ids: bool, follower: Option<Follower>, answered: &[Answered]) -> Session {
        let mut session =
            Session { epoch, has_topic_ids, partitions: BTreeMap::new(), served: None, changed_partitions: None };
        for Answered { key, asked, answer } in answered {
            let mut kept = Kept::untold(*asked);
            let _is_told_anyway = kept.is_news(answer);
            if !answer.records.is_empty() {
                session.served = Some(key.clone());
            }
            session.partitions.insert(key.clone(), kept);
        }
        (0..).zip(session.partitions.values_mut()).for_each(|(number, kept)| kept.number = number);
        session.changed_partitions =
            follower.map(|follower| ChangedPartitions::new(follower, session.partitions.keys().cloned()));
        session
    }

    pub(super) fn len(&self) -> usize {
        self.partitions.len()
    }

    /// Begins a fetch. It reads all partitions if the last full scan was at least `scan_interval` ago.
    pub(super) fn begin(&mut self, now: Time, follower: Option<Follower>, look_interval: Duration) {
        match (&mut self.changed_partitions, follower) {
            (Some(changed_partitions), Some(follower)) => changed_partitions.begin(now, follower, look_interval),
            (changed_partitions, _) => *changed_partitions = None,
        }
    }

    /// Adds or updates the partitions that a request lists.
    pub(super) fn name(&mut self, named: impl Iterator<Item = (Key, Asked)>) {
        for (key, asked) in named {
            match self.partitions.get_mut(&key) {
                Some(kept) => kept.asked = asked,
                None => {
                    let number = self
                        .changed_partitions
                        .as_mut()
                        .map_or(0, |changed_partitions| changed_partitions.number(&key));
                    self.partitions.insert(key.clone(), Kept { number, ..Kept::untold(asked) });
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
            if let (Some(changed_partitions), Some(kept)) = (&mut self.changed_partitions, gone) {
                changed_partitions.forget(&key, kept.number);
            }
        }
    }

    /// The partitions that must be read, starting with the one that has waited longest.
    pub(super) fn asked(&self, planted: Planted) -> Vec<Ask> {
        let is_unfenced = planted.has(Bug::SessionWithoutEpoch);
        let ask = |(place, (key, kept)): (usize, (&Key, &Kept))| {
            let leader_epoch = if is_unfenced { LeaderEpoch::NONE } else { kept.asked.leader_epoch };
            let number = if self.changed_partitions.is_some() { kept.number } else { place };
            Ask { number, key: key.clone(), asked: Asked { leader_epoch, ..kept.asked } }
        };
        let behind = self.served.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let until = self.served.as_ref().map(|served| (Bound::Unbounded, Bound::Included(served)));
        match &self.changed_partitions {
            Some(changed_partitions) => {
                let restless = changed_partitions.restless();
                let behind = restless.range((behind, Bound::Unbounded));
                let keys = behind.chain(until.into_iter().flat_map(|until| restless.range(until)));
                keys.filter_map(|key| self.partitions.get_key_value(key)).enumerate().map(ask).collect()
            }
            None => {
                let behind = self.partitions.range((behind, Bound::Unbounded));
                behind
                    .chain(until.into_iter().flat_map(|until| self.partitions.range(until)))
                    .enumerate()
                    .map(ask)
                    .collect()
            }
        }
    }

    /// The request for the partition with this number, which was skipped.
    pub(crate) fn ask(&self, number: usize) -> Option<Ask> {
        let key = self.changed_partitions.as_ref()?.key(number)?;
        Some(Ask { number, key: key.clone(), asked: self.partitions.get(key)?.asked })
    }

    /// The changes that the partitions report, by their numbers in this session.
    pub(super) fn changes(&self) -> Option<Arc<Changes>> {
        self.changed_partitions.as_ref().map(ChangedPartitions::changes)
    }

    /// True if the fetcher was last sent a different high watermark for this partition.
    pub(crate) fn is_new_high_watermark(&self, key: &Key, high_watermark: i64) -> bool {
        self.partitions.get(key).is_some_and(|kept| kept.high_watermark != high_watermark)
    }

    /// Keeps only the results that have something new, and records them as sent.
    pub(super) fn retain_news(&mut self, answered: &mut Vec<Answered>) {
        if let Some(changed_partitions) = &mut self.changed_partitions {
            changed_partitions.end();
        }
        answered.retain(|Answered { key, answer, .. }| {
            if !answer.records.is_empty() {
                self.served = Some(key.clone());
            }
            match &mut self.changed_partitions {
                Some(changed_partitions) if answer.is_settled => changed_partitions.settle(key),
                Some(changed_partitions) => changed_partitions.unsettle(key.clone()),
                None => {}
            }
            self.partitions.get_mut(key).is_none_or(|kept| kept.is_news(answer))
        });
    }
}

impl Kept {
    fn untold(asked: Asked) -> Kept {
        Kept { asked, high_watermark: UNTOLD, log_start: UNTOLD, number: 0 }
    }

    /// True if `response` must be sent. Records it as sent.
    fn is_news(&mut self, answer: &PartitionAnswer) -> bool {
        let has_moved = (self.high_watermark, self.log_start) != (answer.high_watermark, answer.log_start);
        // The response after an error is sent even if nothing else changed, to show that the error is over.
        let is_error = answer.error_code != NO_ERROR;
        self.high_watermark = if is_error { UNTOLD } else { answer.high_watermark };
        self.log_start = answer.log_start;
        has_moved || answer.is_urgent() || !answer.records.is_empty()
    }
}
