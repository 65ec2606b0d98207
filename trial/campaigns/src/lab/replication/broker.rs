//! What a student's replica can see and do.

use std::fmt;

use reports::internal::record_name;

use super::cluster::Cluster;

/// 1, 2 or 3.
pub type BrokerId = usize;

/// A record of the producer, which sends each one once. It prints as its letter and its epoch: `A:e0`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Record {
    pub(super) number: usize,
    pub(super) epoch: u32,
}

impl Record {
    /// The epoch of the leader that got it from the producer.
    pub fn epoch(&self) -> u32 {
        self.epoch
    }

    pub(super) fn name(&self) -> String {
        record_name(self.number)
    }
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:e{}", self.name(), self.epoch)
    }
}

/// The broker on which a [`Replica`](super::Replica) runs. `M` is the type of its messages.
pub struct Broker<'a, M> {
    pub(super) id: BrokerId,
    pub(super) cluster: &'a mut Cluster,
    /// All that were sent. The network carries their indexes.
    pub(super) messages: &'a mut Vec<M>,
}

impl<M: fmt::Debug> Broker<'_, M> {
    /// This broker's id.
    pub fn id(&self) -> BrokerId {
        self.id
    }

    /// The leader, as far as this broker knows.
    pub fn leader(&self) -> BrokerId {
        self.cluster.node(self.id).view.leader
    }

    /// Whether this broker believes that it leads.
    pub fn is_leader(&self) -> bool {
        self.leader() == self.id
    }

    /// The leader epoch, as far as this broker knows.
    pub fn epoch(&self) -> u32 {
        self.cluster.node(self.id).view.epoch
    }

    /// The in-sync replicas, with the leader. The controller may change them between any two calls of the replica.
    pub fn in_sync(&self) -> Vec<BrokerId> {
        self.cluster.node(self.id).view.in_sync.clone()
    }

    /// This broker's log. A record's index is its offset.
    pub fn log(&self) -> &[Record] {
        &self.cluster.node(self.id).log
    }

    /// Adds a record to the log, and syncs it.
    pub fn append(&mut self, record: Record) {
        self.cluster.append(self.id, record);
    }

    /// Removes the records at and above `offset`, if there are any. A high watermark above it is lowered to it.
    pub fn truncate(&mut self, offset: usize) {
        self.cluster.truncate(self.id, offset);
    }

    /// The offset below which consumers may read from this broker.
    pub fn high_watermark(&self) -> usize {
        self.cluster.node(self.id).high_watermark
    }

    /// Declares that the records below `offset` are committed.
    pub fn set_high_watermark(&mut self, offset: usize) {
        self.cluster.node_mut(self.id).high_watermark = offset;
    }

    /// Tells the producer that a record is committed. To do that again, or for another leader's record, is harmless.
    pub fn acknowledge(&mut self, record: Record) {
        self.cluster.acknowledge(self.id, record);
    }

    /// Sends a message to another broker. Without faults it takes 10 to 30 ms.
    pub fn send(&mut self, to: BrokerId, message: M) {
        self.cluster.send(self.id, to, self.messages.len(), format!("{message:?}"));
        self.messages.push(message);
    }
}
