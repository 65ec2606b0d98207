//! Without a fault the in-sync set does not shrink, however busy the producers are.
//!
//! Violated if a leader proposes to drop a follower although no fault has held up a server for [`AFTER_FAULTS`].

use std::time::Duration;

use evidence::{Entry, What};
use model::Event;

use crate::trace::{Invariant, NodeId, World};

/// A follower may wait on a dead connection until its request times out. `replica.lag.time.max.ms` is added.
const AFTER_FAULTS: Duration = Duration::from_secs(45);

#[derive(Clone, Default)]
pub(crate) struct InSyncSetIsStable {
    judged: u64,
}

fn is_calm(entry: &Entry, world: &World) -> bool {
    let lag_max = || world.orders.configured("replica.lag.time.max.ms")?.parse().ok().map(Duration::from_millis);
    let is_long_ago = |at| AFTER_FAULTS + lag_max().unwrap_or_default() < entry.time.since(at);
    world.faults.are_over() && world.faults.changed_at.is_none_or(is_long_ago)
}

impl Invariant for InSyncSetIsStable {
    fn name(&self) -> &'static str {
        "without a fault the in-sync set does not shrink"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::InSyncKnown { .. }) if is_calm(entry, before) => self.judged += 1,
            What::Witnessed(Event::InSyncProposed { partition, members, .. }) if is_calm(entry, before) => {
                let mut in_sync = before.replica(*partition, node).into_iter().flat_map(|leader| &leader.in_sync);
                let is_sound =
                    |follower| before.faults.is_up(follower) && before.faults.disk_failed_at(follower).is_none();
                if let Some(dropped) = in_sync.find(|follower| members.iter().all(|(member, _)| member != *follower))
                    && is_sound(node)
                    && before.node_of(*dropped).is_some_and(is_sound)
                {
                    let (partition, leader) = (before.words(*partition), before.name(node));
                    return Err(format!(
                        "{partition}: {leader} drops broker {dropped} from the in-sync set without a fault"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
