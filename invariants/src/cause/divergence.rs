//! From a follower whose log differs from its leader's to the step that should have removed the difference.
//!
//! The logs are rebuilt from every append, truncation and recovery, and compared batch by batch. The offsets that
//! replicas report to each other are not used.

use evidence::NodeName;
use model::{Event, PartitionId};

use super::{Tracer, find, on};
use crate::trace::World;

impl Tracer<'_> {
    /// Adds no link unless `node` has diverged just before the event `index`.
    pub(super) fn divergence(&mut self, id: PartitionId, index: u64, node: &NodeName) -> Option<()> {
        let (past, mut world) = (self.before(index), World::default());
        for entry in past {
            let node = world.node(&entry.node);
            world.annotation = entry.what.annotation();
            world.apply(entry, node);
        }
        let follower = world.replica(id, world.known_node(node)?)?;
        let (leader, led) = world.leader_of(id, follower.following?)?;
        let batch = follower.divergence_from(led)?;
        let own = || on(node, past).rev();
        let written = find!(own(), Event::Appended { partition, base, .. } if partition == id && base == batch.base)?;
        let note = format!("its leader, {}, does not have this batch", world.name(leader));
        self.link(written, note);
        let reconciled = find!(
            own().take_while(|entry| written.index < entry.index),
            Event::Truncated { partition, .. } | Event::LogsParted { partition, .. }
            | Event::BecameFollower { partition, .. }
                if partition == id
        );
        if let Some(entry) = reconciled {
            self.link(entry, format!("the follower should now truncate to offset {}, but keeps {batch}", batch.base));
        }
        Some(())
    }
}
