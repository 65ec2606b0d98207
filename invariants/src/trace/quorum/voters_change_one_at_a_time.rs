//! Voters change one at a time (KIP-853; Ongaro, "Consensus", 4.1, and his correction of 2015).
//!
//! Violated if the quorum leader changes the voter set (a) by more than one voter; (b) before it has committed a record
//! of its own epoch; (c) while its last change is uncommitted. Each would allow two disjoint majorities, and so two
//! histories. Followers only copy the leader's changes.

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, LeaderEpoch, Offset, PartitionId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct VotersChangeOneAtATime {
    /// The epoch and end offset of each leader's last change.
    last: SortedMap<NodeId, (LeaderEpoch, Offset)>,
    judged: u64,
}

impl VotersChangeOneAtATime {
    fn changed(&mut self, voters: &[BrokerId], node: NodeId, world: &World) -> Result<(), String> {
        let Some(replica) = world.replica(PartitionId::METADATA, node) else { return Ok(()) };
        let Some(epoch) = replica.leading else { return Ok(()) };
        self.judged += 1;
        let name = world.name(node);
        let before = world.voters_by(node);
        let gone = before.iter().filter(|voter| !voters.contains(voter)).count();
        let new = voters.iter().filter(|voter| !before.contains(voter)).count();
        if 1 < gone + new {
            return Err(format!("{name} removes {gone} voters and adds {new} at once"));
        }
        let committed = replica.high_watermark;
        if committed <= replica.leading_from {
            return Err(format!(
                "{name}, leader of epoch {epoch}, changes the voters before it has committed a record of its own \
                 epoch (epoch starts at {}, high watermark {committed})",
                replica.leading_from
            ));
        }
        let last = self.last.insert(node, (epoch, replica.end));
        match last.filter(|(of, end)| *of == epoch && committed < *end) {
            None => Ok(()),
            Some((_, end)) => Err(format!(
                "{name} changes the voters again before its previous change is committed (change ends at {end}, high \
                 watermark {committed})"
            )),
        }
    }
}

impl Invariant for VotersChangeOneAtATime {
    fn name(&self) -> &'static str {
        "voters change one at a time"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::VotersChanged { voters }) => self.changed(voters, node, before),
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
