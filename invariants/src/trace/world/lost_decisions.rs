//! An allowed loss of committed records can take a transaction's decision or its marker. The transaction is then
//! decided again, or hangs until an operator aborts it (KIP-664).

use evidence::Excuse;
use model::{Offset, PartitionId, ProducerId, Time};

use super::{NodeId, World};

impl World {
    /// A loss since this time in the transaction log, or in `also`.
    fn loss_since(&self, since: Time, also: Option<PartitionId>) -> Option<(Excuse, PartitionId, Time)> {
        self.partitions().find_map(|id| {
            let mut losses = self.partition(id)?.replaced.values();
            let loss = losses.find(|loss| !loss.offsets.is_empty() && since <= loss.until)?;
            (Some(id) == also || self.words(id).starts_with("__transaction_state/")).then_some((
                loss.excuse,
                id,
                loss.at,
            ))
        })
    }

    /// True if the transaction log has lost committed records since a decision.
    pub(crate) fn excuses_lost_decision(&self, decided_at: Time) -> bool {
        self.loss_since(decided_at, None)
            .is_some_and(|(excuse, id, at)| self.excuses_since(excuse, None, Some(id), Some(at)))
    }

    /// The partition and first offset of each transaction that has been open on a leader since before such a loss.
    pub(crate) fn orphaned_transactions(&self) -> Vec<(PartitionId, Offset)> {
        let mut orphans = Vec::new();
        for id in self.partitions() {
            let leaders = self.replicas(id).filter(|(_, replica)| replica.leading.is_some());
            for summary in leaders.filter_map(|(_, leader)| leader.transactions.summary()) {
                let open = summary.open.values().filter(|(_, since)| self.loss_since(*since, Some(id)).is_some());
                orphans.extend(open.map(|(first, _)| (id, *first)));
            }
        }
        orphans
    }

    /// True if the faults are over, and the open transaction of this producer is one of those.
    pub(crate) fn excuses_abort(&self, node: NodeId, partition: PartitionId, producer: ProducerId) -> bool {
        let leader =
            self.replica(partition, node).filter(|replica| replica.leading.is_some() && self.faults.are_over());
        let since = leader.and_then(|leader| Some(leader.transactions.summary()?.open.get(&producer)?.1));
        let loss = since.and_then(|since| self.loss_since(since, Some(partition)));
        loss.is_some_and(|(excuse, _, at)| self.excuses_since(excuse, Some(node), Some(partition), Some(at)))
    }
}
