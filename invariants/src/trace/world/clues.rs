//! The clues that several invariants leave.

use model::{Offset, PartitionId, Time};

use super::{NodeId, World};
use crate::Clue;

impl World {
    pub(crate) fn stalled(&self, partition: PartitionId, node: NodeId) -> Clue {
        Clue::Stalled { partition, node: self.name(node).clone(), before: self.now }
    }

    pub(crate) fn wrong_record(&self, partition: PartitionId, offset: Offset) -> Clue {
        Clue::Record { key: evidence::Key(self.words(partition).into()), offset, seen: self.now }
    }

    pub(crate) fn ignored_order(&self, asked: Time, node: NodeId) -> Clue {
        Clue::Order { asked, node: Some(self.name(node).clone()) }
    }

    /// A replica does not follow its topic's settings. If they were changed, it may have missed that.
    pub(crate) fn ignored_settings(&self, topic: &str, partition: PartitionId, node: NodeId) -> Clue {
        let changes = self.orders.in_force(|order| match order {
            evidence::Order::SetTopic { topic: of, .. } if of == topic => Some(()),
            _ => None,
        });
        changes
            .last()
            .map_or_else(|| self.stalled(partition, node), |(given, ())| self.ignored_order(given.asked, node))
    }
}
