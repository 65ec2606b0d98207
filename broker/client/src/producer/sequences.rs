//! An idempotent producer's sequence numbers, which brokers use to detect duplicates (KIP-98, KIP-360).
//!
//! ```text
//!   producer id, epoch ── one line of sequences a partition: 0..4  5..5  6..19  …
//!                                                                  └─ abandoned: the gap forces a new epoch, from 0
//! ```
//! A batch keeps its sequence number across retries. The batches themselves are stored elsewhere.

use model::sorted::SortedMap;
use model::{Endpoint, ProducerId, sequence_after};

use crate::TopicPartition;

/// A producer id and epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) id: ProducerId,
    pub(super) epoch: i16,
}

/// The producer id, epoch and base sequence of one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) identity: Identity,
    pub(super) first_sequence: i32,
}

#[derive(Default)]
pub(super) struct Sequences {
    /// `None` until the cluster assigns one.
    identity: Option<Identity>,
    lines: SortedMap<TopicPartition, Line>,
}

/// The sequence state of one partition in one epoch.
struct Line {
    identity: Identity,
    next: i32,
    /// The broker that accepted the latest batch. It has state for this producer, and so rejects gaps.
    known_to: Option<Endpoint>,
    broken: Option<Break>,
}

/// Why a sequence cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Break {
    /// A batch is certainly not in the log and will not be resent with its sequence, so no later batch is there either.
    Missing,
    /// A failed batch may be in the log, and so may later ones.
    InDoubt,
}

impl Sequences {
    pub(super) fn is_identified(&self) -> bool {
        self.identity.is_some()
    }

    pub(super) fn identity(&self) -> Option<Identity> {
        self.identity
    }

    pub(super) fn identify(&mut self, id: ProducerId) {
        self.identity = Some(Identity { id, epoch: 0 });
    }

    /// Switches to a new identity and restarts every partition's sequence.
    pub(super) fn go_on_as(&mut self, identity: Identity) {
        *self = Sequences { identity: Some(identity), lines: SortedMap::new() };
    }

    /// Continues where an earlier process of this producer has stopped.
    pub(super) fn resume(&mut self, identity: Identity, next: Vec<(TopicPartition, i32)>) {
        let line = |(partition, next)| (partition, Line { identity, next, known_to: None, broken: None });
        *self = Sequences { identity: Some(identity), lines: next.into_iter().map(line).collect() };
    }

    /// Drops an identity that the brokers no longer accept, so that a new one is requested.
    pub(super) fn forget_identity(&mut self) {
        self.identity = None;
    }

    /// Assigns sequence numbers to a partition's next batch. None if the producer has no identity yet.
    pub(super) fn stamp(&mut self, partition: &TopicPartition, records: usize) -> Option<Stamp> {
        let line = match self.lines.get_mut(partition) {
            Some(line) => line,
            None => {
                let identity = self.identity?;
                self.lines.entry(partition.clone()).or_insert(Line { identity, next: 0, known_to: None, broken: None })
            }
        };
        assert!(line.broken.is_none(), "cannot assign sequence numbers in a broken sequence");
        let stamp = Stamp { identity: line.identity, first_sequence: line.next };
        line.next = sequence_after(line.next, i32::try_from(records).unwrap_or(i32::MAX));
        Some(stamp)
    }

    /// Records that the broker at `by` accepted a batch.
    pub(super) fn note_taken(&mut self, partition: &TopicPartition, stamp: Stamp, by: &Endpoint) {
        if let Some(line) = self.lines.get_mut(partition).filter(|line| line.identity == stamp.identity)
            && line.known_to.as_ref() != Some(by)
        {
            line.known_to = Some(by.clone());
        }
    }

    /// Records a failed or uncertain attempt. The current leader may have no state for this producer: a replica that
    /// reset its log after falling behind retention does not know producers whose records were deleted.
    pub(super) fn note_not_taken(&mut self, partition: &TopicPartition) {
        if let Some(line) = self.lines.get_mut(partition) {
            line.known_to = None;
        }
    }

    /// Records a broken connection. The broker may have been restored from a backup that lacks this producer.
    pub(super) fn note_disconnected(&mut self, broker: &Endpoint) {
        for line in self.lines.values_mut() {
            line.known_to.take_if(|known_to| known_to == broker);
        }
    }

    /// False while the leader may accept any sequence as the first: of two batches, it could accept only the second.
    pub(super) fn may_pipeline(&self, partition: &TopicPartition, leader: &Endpoint) -> bool {
        self.lines.get(partition).is_some_and(|line| line.known_to.as_ref() == Some(leader))
    }

    /// Marks a partition's sequence as broken. An earlier `InDoubt` takes precedence.
    pub(super) fn break_off(&mut self, partition: &TopicPartition, why: Break) {
        if let Some(line) = self.lines.get_mut(partition)
            && line.broken != Some(Break::InDoubt)
        {
            line.broken = Some(why);
        }
    }

    pub(super) fn broken(&self, partition: &TopicPartition) -> Option<Break> {
        self.lines.get(partition)?.broken
    }

    /// Restarts a partition's sequence at zero, in a later epoch than the broken one.
    pub(super) fn begin_again(&mut self, partition: &TopicPartition) {
        let Some(line) = self.lines.remove(partition) else { return };
        if self.identity == Some(line.identity) {
            let next = line.identity.epoch.checked_add(1);
            self.identity = next.map(|epoch| Identity { epoch, ..line.identity });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(stamp: Option<Stamp>) -> (i64, i16, i32) {
        stamp.map(|stamp| (stamp.identity.id.0, stamp.identity.epoch, stamp.first_sequence)).unwrap()
    }

    #[test]
    fn no_sequence_is_assigned_without_a_producer_id() {
        let mut sequences = Sequences::default();
        let orders = TopicPartition::new("orders", 0);
        assert_eq!(sequences.stamp(&orders, 1), None);
        sequences.identify(ProducerId(4));
        assert_eq!(number(sequences.stamp(&orders, 1)), (4, 0, 0));
    }

    #[test]
    fn each_partition_has_its_own_sequence() {
        let mut sequences = Sequences::default();
        sequences.identify(ProducerId(4));
        let [orders, bills] = [TopicPartition::new("orders", 0), TopicPartition::new("bills", 0)];
        sequences.stamp(&orders, 3);
        assert_eq!(number(sequences.stamp(&orders, 1)), (4, 0, 3));
        assert_eq!(number(sequences.stamp(&bills, 1)), (4, 0, 0));
    }

    #[test]
    fn the_first_batch_to_a_leader_is_the_only_one_in_flight() {
        let mut sequences = Sequences::default();
        sequences.identify(ProducerId(4));
        let orders = TopicPartition::new("orders", 0);
        let [leader, other] = ["one:9092", "two:9092"].map(|endpoint| endpoint.parse::<Endpoint>().unwrap());
        assert!(!sequences.may_pipeline(&orders, &leader));
        let first = sequences.stamp(&orders, 1).unwrap();
        assert!(!sequences.may_pipeline(&orders, &leader));
        sequences.note_taken(&orders, first, &leader);
        assert!(sequences.may_pipeline(&orders, &leader));
        assert!(!sequences.may_pipeline(&orders, &other));
        sequences.note_not_taken(&orders);
        assert!(!sequences.may_pipeline(&orders, &leader), "it may have begun anew");
        sequences.note_taken(&orders, first, &leader);
        sequences.note_disconnected(&other);
        assert!(sequences.may_pipeline(&orders, &leader));
        sequences.note_disconnected(&leader);
        assert!(!sequences.may_pipeline(&orders, &leader), "it may have been restored");
        sequences.break_off(&orders, Break::Missing);
        sequences.begin_again(&orders);
        sequences.stamp(&orders, 1);
        sequences.note_taken(&orders, first, &leader);
        assert!(!sequences.may_pipeline(&orders, &leader), "it is of an earlier line");
    }

    #[test]
    fn a_broken_sequence_restarts_in_a_new_epoch_and_other_partitions_continue() {
        let mut sequences = Sequences::default();
        sequences.identify(ProducerId(4));
        let [orders, bills] = [TopicPartition::new("orders", 0), TopicPartition::new("bills", 0)];
        sequences.stamp(&orders, 3);
        sequences.stamp(&bills, 2);
        sequences.break_off(&orders, Break::InDoubt);
        sequences.break_off(&orders, Break::Missing);
        assert_eq!(sequences.broken(&orders), Some(Break::InDoubt));
        sequences.begin_again(&orders);
        assert_eq!(number(sequences.stamp(&orders, 1)), (4, 1, 0));
        assert_eq!(number(sequences.stamp(&bills, 1)), (4, 0, 2));
    }

    #[test]
    fn exhausted_epochs_lead_to_a_new_producer_id() {
        let last = Some(Identity { id: ProducerId(4), epoch: i16::MAX });
        let mut sequences = Sequences { identity: last, ..Sequences::default() };
        let orders = TopicPartition::new("orders", 0);
        sequences.stamp(&orders, 1);
        sequences.break_off(&orders, Break::Missing);
        sequences.begin_again(&orders);
        assert_eq!(sequences.stamp(&orders, 1), None);
        sequences.identify(ProducerId(5));
        assert_eq!(number(sequences.stamp(&orders, 1)), (5, 0, 0));
    }
}
