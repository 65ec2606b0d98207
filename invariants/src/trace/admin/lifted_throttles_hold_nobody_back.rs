//! A removed throttle no longer slows replication (KIP-73).
//!
//! Violated if a replica is throttled more than [`SOON`] after both the confirmed removal and healing. By then every
//! broker has applied the change.

use std::time::Duration;

use evidence::{Entry, Order, What};
use model::{Event, Time};

use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

/// Time for isolated brokers to catch up on metadata.
const SOON: Duration = Duration::from_secs(3);

#[derive(Clone, Default)]
pub(crate) struct LiftedThrottlesHoldNobodyBack {
    healed: Option<Time>,
    clue: Option<Clue>,
    judged: u64,
}

impl Invariant for LiftedThrottlesHoldNobodyBack {
    fn name(&self) -> &'static str {
        "a lifted throttle holds nobody back"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::QuietBegan { .. } => self.healed = Some(entry.time),
            What::QuietEnded => self.healed = None,
            What::OrderDone { id } => {
                let is_lift =
                    before.orders.get(*id).is_some_and(|given| matches!(given.order, Order::LiftThrottle { .. }));
                self.judged += u64::from(is_lift);
            }
            What::Witnessed(Event::HeldBack { partition, replica, .. }) => {
                let words = before.words(*partition);
                let topic = words.rsplit_once('/').map_or("", |(topic, _)| topic);
                let last = before.orders.only(|order| match order {
                    Order::LiftThrottle { topic: of } if of == topic => Some(true),
                    Order::Throttle { topic: of, .. } if of == topic => Some(false),
                    _ => None,
                });
                let lifted = last.filter(|(_, is_lift)| *is_lift).and_then(|(given, _)| given.done);
                if let Some(since) = lifted.zip(self.healed).map(|(lifted, healed)| lifted.max(healed))
                    && SOON < entry.time.since(since)
                {
                    self.clue = last.map(|(given, _)| before.ignored_order(given.asked, node));
                    return Err(format!(
                        "{words}: {} still throttles broker {replica}, {} s after the throttle was removed",
                        before.name(node),
                        entry.time.since(lifted.unwrap_or_default()).as_secs()
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn clue(&self) -> Option<Clue> {
        self.clue.clone()
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
