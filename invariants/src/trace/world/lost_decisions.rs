//! An allowed loss of committed records can take a transaction's decision or its marker. The transaction is then
//! decided again, or hangs until an operator aborts it (KIP-664).

use evidence::Excuse;
use model::{LeaderEpoch, Offset, PartitionId, ProducerId, Time};

use super::replica::Replica;
use super::transactions::Summary;
use super::{NodeId, World};

impl World {
    fn transaction_logs(&self) -> impl Iterator<Item = PartitionId> {
        let topic = self.topics_by_name().get("__transaction_state");
        self.partitions().filter(move |id| Some(&id.topic) == topic)
    }

    /// Notes where a producer's coordinator keeps its state. The trace has only the node and its leader epoch.
    pub(super) fn apply_decision(&mut self, node: NodeId, producer: ProducerId, epoch: LeaderEpoch) {
        let leads = |id: &PartitionId| self.replica(*id, node).is_some_and(|one| one.leading == Some(epoch));
        let logs: Vec<PartitionId> = self.transaction_logs().filter(leads).collect();
        self.transaction_logs.entry(producer).or_default().extend(logs);
    }

    /// True if `node` leads a transaction log in `epoch` without all committed records, as it may before a handover.
    pub(crate) fn coordinator_lacks_records(&self, node: NodeId, epoch: i32) -> bool {
        self.transaction_logs().any(|id| {
            let replica = self.replica(id, node).filter(|one| one.leading == Some(LeaderEpoch(epoch)));
            replica.is_some_and(|one| one.end < self.high_watermark(id))
        })
    }

    /// All transaction logs, until a decision has shown which one is the producer's.
    fn transaction_logs_of(&self, producer: ProducerId) -> impl Iterator<Item = PartitionId> {
        let known = self.transaction_logs.get(&producer).filter(|logs| !logs.is_empty());
        self.transaction_logs().filter(move |id| known.is_none_or(|logs| logs.contains(id)))
    }

    /// A loss since this time in the producer's transaction log, or in `also`.
    pub(crate) fn loss_since(
        &self,
        producer: ProducerId,
        since: Time,
        also: Option<PartitionId>,
    ) -> Option<(Excuse, PartitionId, Time)> {
        self.transaction_logs_of(producer)
            .chain(also)
            .find_map(|id| self.losses(id).find(|loss| since <= loss.until).map(|loss| (loss.excuse, id, loss.at)))
    }

    /// True if the producer's transaction log has lost committed records since a decision, in an election or because a
    /// fault has destroyed every copy.
    pub(crate) fn excuses_lost_decision(&self, producer: ProducerId, decided_at: Time) -> bool {
        let destroyed = |id: PartitionId| {
            let mut batches = self.partition(id)?.losses.destroyed().iter();
            batches
                .find(|one| one.was_acknowledged && decided_at <= one.at)
                .map(|one| (Excuse::DestroyedRecords, id, one.at))
        };
        self.loss_since(producer, decided_at, None)
            .or_else(|| self.transaction_logs_of(producer).find_map(destroyed))
            .is_some_and(|(excuse, id, at)| self.excuses_since(excuse, None, Some(id), Some(at)))
    }

    /// None unless this replica leads. If the trace does not show all of its log, that of a follower stands in for it.
    fn transactions_of_leader(&self, partition: PartitionId, replica: &Replica) -> Option<Summary> {
        let epoch = replica.leading?;
        let mut followers = self.replicas(partition).filter(|(_, one)| one.following == Some(epoch));
        replica.transactions.summary().or_else(|| followers.find_map(|(_, one)| one.transactions.summary()))
    }

    /// The partition and first offset of each transaction that has been open on a leader since before such a loss.
    pub(crate) fn orphaned_transactions(&self) -> Vec<(PartitionId, Offset)> {
        let mut orphans = Vec::new();
        for id in self.partitions() {
            for summary in self.replicas(id).filter_map(|(_, replica)| self.transactions_of_leader(id, replica)) {
                let open = summary
                    .open
                    .iter()
                    .filter(|(producer, (_, since))| self.loss_since(**producer, *since, Some(id)).is_some());
                orphans.extend(open.map(|(_, (first, _))| (id, *first)));
            }
        }
        orphans
    }

    /// True if the faults are over, and the open transaction of this producer is one of those.
    pub(crate) fn excuses_abort(&self, node: NodeId, partition: PartitionId, producer: ProducerId) -> bool {
        let replica = self.replica(partition, node).filter(|_| self.faults.are_over());
        let since = replica.and_then(|one| Some(self.transactions_of_leader(partition, one)?.open.get(&producer)?.1));
        let loss = since.and_then(|since| self.loss_since(producer, since, Some(partition)));
        loss.is_some_and(|(excuse, _, at)| self.excuses_since(excuse, Some(node), Some(partition), Some(at)))
    }
}
