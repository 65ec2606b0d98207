//! The memory that transactional ids take, and what a request would add to it.

use super::{Ask, Status, Transaction, Transactions};
use crate::footprint::StateKind::{OpenTransactions, TransactionalIds};
use crate::footprint::{Footprint, Growth, buffer_bytes, entry_bytes, tree_bytes};
use crate::group::Name;

impl Transactions {
    /// Takes time in proportion to the whole state.
    pub fn footprint(&self) -> Footprint {
        let mut total = Footprint::default();
        for (id, Transaction { state, .. }) in &self.by_id {
            total[TransactionalIds] += id_bytes(id);
            if state.status.is_under_way() {
                total[OpenTransactions] += open_bytes(id) + state.partitions.iter().map(partition_bytes).sum::<usize>();
            }
        }
        total
    }

    pub fn growth(&self, ask: &Ask) -> Growth {
        let mut growth = Growth::default();
        match (ask, ask.id().and_then(|id| self.by_id.get(id))) {
            (Ask::Begin { id, spare: Some(_), .. }, None) => growth.new[TransactionalIds] = id_bytes(id),
            (Ask::Add { partitions, .. }, Some(Transaction { state, .. })) if state.status == Status::Ongoing => {
                let new = partitions.iter().filter(|partition| !state.partitions.contains(partition));
                growth.existing[OpenTransactions] = new.map(partition_bytes).sum();
            }
            (Ask::Add { writer, partitions }, Some(_)) => {
                growth.new[OpenTransactions] =
                    open_bytes(&writer.id) + partitions.iter().map(partition_bytes).sum::<usize>();
            }
            _ => {}
        }
        growth
    }
}

fn id_bytes(id: &Name) -> usize {
    entry_bytes::<(Name, Transaction)>() + buffer_bytes(id.len())
}

/// The timer has a copy of the id.
fn open_bytes(id: &Name) -> usize {
    tree_bytes::<(Name, i32)>(1) + buffer_bytes(id.len())
}

fn partition_bytes((topic, _): &(Name, i32)) -> usize {
    entry_bytes::<(Name, i32)>() + buffer_bytes(topic.len())
}
