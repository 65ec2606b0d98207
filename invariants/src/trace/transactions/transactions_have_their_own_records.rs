//! A transaction has its own records, and no others (KIP-98, KIP-890).
//!
//! Violated if a log appends a transactional record in an epoch that one of its markers has ended: a fenced producer
//! must not write. Also violated if the producer still has an open transaction of an earlier epoch there, since one
//! marker would decide both.

use evidence::{Entry, Excuse, What};
use model::sorted::SortedMap;
use model::{Event, PartitionId, ProducerId, Time};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct TransactionsHaveTheirOwnRecords {
    /// When a replica last expired a producer.
    expired: SortedMap<(NodeId, PartitionId, ProducerId), Time>,
    judged: u64,
}

impl Invariant for TransactionsHaveTheirOwnRecords {
    fn name(&self) -> &'static str {
        "a transaction has its own records alone"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let What::Witnessed(Event::ProducerForgotten { partition, producer }) = entry.what {
            self.expired.insert((node, partition, producer), entry.time);
        }
        let What::Witnessed(Event::TransactionAppended { partition, producer, producer_epoch, base }) = entry.what
        else {
            return Ok(());
        };
        let Some(replica) = before.replica(partition, node) else { return Ok(()) };
        let last = replica.transactions.last(producer, base);
        let Some(last) = last.filter(|last| replica.transactions.is_certain_from(last.offset)) else { return Ok(()) };
        self.judged += 1;
        let (epoch, offset) = (last.epoch, last.offset);
        let why = match last.is_marker() {
            true if producer_epoch < epoch => "after a marker of",
            false if producer_epoch != epoch => "inside an open transaction of",
            _ => return Ok(()),
        };
        // A follower that has lost its log fetches a marker again, long after its first leader wrote it.
        let copies = before.replicas(partition).filter_map(|(_, one)| one.transactions.last(producer, offset.plus(1)));
        let copies = copies.filter(|one| (one.offset, one.epoch) == (offset, epoch));
        let written_at = copies.map(|one| one.at).fold(last.at, Time::min);
        // A producer goes back to an earlier epoch if its coordinator loses state. A leader that has reset its log,
        // or has expired the producer, cannot know of the later one.
        // An operator may abort the transaction of that epoch long after the loss, so its last batch counts.
        let batch = replica.transactions.last(producer, offset).filter(|one| !one.is_marker() && one.epoch == epoch);
        let used_at = batch.filter(|_| last.is_marker()).map_or(written_at, |batch| batch.at);
        // A follower copies what its leader has accepted.
        let has_expired = before.replicas(partition).any(|(other, _)| {
            let known_since = if other == node { last.at } else { written_at };
            (other == node || replica.leading.is_none())
                && self.expired.get(&(other, partition, producer)).is_some_and(|at| known_since < *at)
        });
        let is_forgotten = has_expired || offset < before.furthest_local_start(partition);
        if before.excuses(Excuse::DamagedLog, node, partition)
            || is_forgotten && before.excuses_lost_decision(producer, used_at)
        {
            return Ok(());
        }
        Err(format!(
            "{partition}: {} appends a record of producer {producer}, epoch {producer_epoch}, at offset {base}, {why} \
             epoch {epoch} (offset {offset})",
            before.name(node)
        ))
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
