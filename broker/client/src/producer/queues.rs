//! The producer's per-partition batch queues.

use std::collections::VecDeque;
use std::sync::Arc;

use model::Time;
use model::sorted::{SortedMap, SortedSet};
use protocol::ErrorCode;

use super::Reason;
use super::batch::{Batch, OpenBatch};
use super::buffer::Buffer;
use super::sequences::{Break, Sequences};
use crate::TopicPartition;

/// The pending batches of one partition, oldest first.
#[derive(Default)]
pub(super) struct Queue {
    pub(super) ready: VecDeque<Batch>,
    pub(super) open: Option<OpenBatch>,
    /// The `Batch::sequence` of each batch in flight.
    pub(super) in_flight: SortedSet<u64>,
    /// No attempt before this.
    pub(super) retry_at: Time,
    /// Why the last attempt wrote nothing, which also holds up the batches behind it.
    pub(super) blocked_by: Option<Box<Reason>>,
    /// The number of metadata refreshes before the partition was found to be missing.
    pub(super) missing_since: Option<u64>,
}

/// The queues by topic, then partition. Every record needs a lookup, so the nesting minimizes name comparisons.
#[derive(Default)]
pub(super) struct Queues(SortedMap<Arc<str>, SortedMap<i32, Queue>>);

impl Queues {
    /// The queue of a partition, which is made if there is none.
    pub(super) fn of(&mut self, partition: &TopicPartition) -> &mut Queue {
        self.0.entry(Arc::clone(&partition.topic)).or_default().entry(partition.partition).or_default()
    }

    pub(super) fn get_mut(&mut self, partition: &TopicPartition) -> Option<&mut Queue> {
        self.0.get_mut(&partition.topic)?.get_mut(&partition.partition)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, i32, &Queue)> {
        self.0
            .iter()
            .flat_map(|(topic, queues)| queues.iter().map(move |(partition, queue)| (topic, *partition, queue)))
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&Arc<str>, i32, &mut Queue)> {
        let queues = self.0.iter_mut();
        queues.flat_map(|(topic, queues)| queues.iter_mut().map(move |(partition, queue)| (topic, *partition, queue)))
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.keys()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes queues with no batches pending or in flight.
    pub(super) fn forget_idle(&mut self) {
        self.0.retain(|_, queues| {
            queues.retain(|_, queue| !queue.in_flight.is_empty() || !queue.ready.is_empty() || queue.open.is_some());
            !queues.is_empty()
        });
    }
}

impl Queue {
    /// True if no earlier batch of the partition is queued or in flight.
    pub(super) fn is_first(&self, batch: &Batch) -> bool {
        let before = |other: u64| other < batch.sequence;
        !self.in_flight.first().is_some_and(|first| before(*first))
            && !self.ready.front().is_some_and(|first| before(first.sequence))
    }

    /// Assigns the first batch a sequence number if it has none; false if it must wait. A broken sequence restarts once
    /// nothing is in flight. Batches that may be in the log then fail, since renumbering could duplicate them.
    pub(super) fn number(
        &mut self,
        partition: &TopicPartition,
        sequences: &mut Sequences,
        is_transactional: bool,
        buffer: &Buffer,
    ) -> bool {
        if let Some(why) = sequences.broken(partition) {
            if !self.in_flight.is_empty() {
                return false;
            }
            model::reached!("an idempotent producer began a new epoch");
            for mut batch in std::mem::take(&mut self.ready) {
                if why == Break::InDoubt && batch.in_doubt {
                    batch.fail(&Reason::Refused(ErrorCode::OutOfOrderSequenceNumber), buffer);
                } else {
                    batch.stamp = None;
                    self.ready.push_back(batch);
                }
            }
            sequences.begin_again(partition);
        }
        let Some(batch) = self.ready.front_mut() else { return false };
        if batch.stamp.is_none() {
            let Some(stamp) = sequences.stamp(partition, batch.record_count()) else { return false };
            batch.put_stamp(stamp, is_transactional);
        }
        true
    }
}
