//! Requests to add or remove a voter (KIP-853), or to unregister a broker, take effect.
//!
//! Violated if a confirmed change is neither in the quorum leader's log nor applied by any node since the request. Not
//! checked if the opposite was requested concurrently, or if the controller changed meanwhile: as in Kafka, the old one
//! may have rejected a retry because of a first attempt that was never committed.

use std::time::Duration;

use evidence::{Entry, Order, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, Time};

use crate::trace::{Invariant, NodeId, World};

/// Time for a controller to learn of its successor.
const DEPOSED: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(crate) struct NodesComeAndGoAsOrdered {
    /// When a metadata log last showed each node as a voter (true) or as removed (false).
    voted: SortedMap<(BrokerId, bool), Time>,
    /// When a node last applied each broker's unregistration.
    unregistered: SortedMap<BrokerId, Time>,
    /// The time of the last controller election.
    controlled_since: Option<Time>,
    judged: u64,
}

impl NodesComeAndGoAsOrdered {
    /// Checks a request that was just confirmed.
    fn answered(&mut self, id: u32, world: &World) -> Result<(), String> {
        let Some(given) = world.orders.get(id) else { return Ok(()) };
        if self.controlled_since.is_some_and(|since| given.asked <= since + DEPOSED) {
            return Ok(());
        }
        let is_new = |at: Option<&Time>| at.is_some_and(|at| given.asked <= *at);
        match given.order {
            Order::Vote { node, votes } => {
                // Of two concurrent opposite requests, either may win.
                let opposite = world.orders.in_force(|order| match order {
                    Order::Vote { node: of, votes: other } => (*of == node && *other != votes).then_some(()),
                    _ => None,
                });
                if opposite.iter().any(|(other, ())| other.done.is_none_or(|done| given.asked <= done)) {
                    return Ok(());
                }
                self.judged += 1;
                let is_so = world.voters().iter().any(|voter| world.broker(*voter) == Some(node)) == votes;
                if !is_so && !is_new(self.voted.get(&(node, votes))) {
                    let is = if votes { "is not" } else { "is still" };
                    return Err(format!("a voter change was reported as done, but node {node} {is} a voter"));
                }
            }
            Order::Unregister { broker } => {
                self.judged += 1;
                if !is_new(self.unregistered.get(&broker)) {
                    return Err(format!(
                        "unregistering broker {broker} was reported as done, but it is still registered"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Invariant for NodesComeAndGoAsOrdered {
    fn name(&self) -> &'static str {
        "nodes come and go as ordered"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::VotersChanged { voters }) => {
                let now = voters.iter().map(|voter| (*voter, true));
                let gone = before.voters_by(node).iter().filter(|voter| !voters.contains(voter));
                self.voted.extend(now.chain(gone.map(|voter| (*voter, false))).map(|said| (said, entry.time)));
            }
            What::Witnessed(Event::QuorumLeader { .. }) => self.controlled_since = Some(entry.time),
            What::Witnessed(Event::BrokerUnregistered { broker }) => {
                self.unregistered.insert(*broker, entry.time);
            }
            What::OrderDone { id } => return self.answered(*id, before),
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
