//! A transactional id expires only after `transactional.id.expiration.ms` without a transaction.
//!
//! An expiry excuses the fatal error of the id's producer, so it must be checked itself. It is excused if a replica of
//! the transaction log has had a wrong clock, or may have lost records.

use std::time::Duration;

use evidence::{Entry, Excuse, What};
use model::sorted::SortedMap;
use model::{Event, FenceReason, ProducerId, Time};

use crate::trace::{Invariant, NodeId, World};

/// The coordinator counts from its decision, which is traced only once it is committed.
const SLACK: Duration = Duration::from_secs(60);

#[derive(Clone, Default)]
pub(crate) struct IdsExpireOnlyWhenIdle {
    decided: SortedMap<ProducerId, Time>,
    judged: u64,
}

fn is_excused(decided: Time, world: &World) -> bool {
    let topic = world.topics_by_name().get("__transaction_state");

    // The coordinator reads its clock before the decision is committed.
    let since = Time::ZERO + decided.since(Time::ZERO + SLACK);

    let mut logs = world.partitions().filter(|id| Some(&id.topic) == topic);
    logs.any(|id| {
        world.replicas(id).any(|(node, _)| {
            world.excuses_clock(node, id, since)
                || world.excuses_loss(node, id, |loss| since <= loss.until)
                || [Excuse::DamagedLog, Excuse::RolledBackDisk].iter().any(|excuse| world.excuses(*excuse, node, id))
        })
    })
}

impl Invariant for IdsExpireOnlyWhenIdle {
    fn name(&self) -> &'static str {
        "transactional ids expire only when idle"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::Witnessed(Event::TransactionDecided { producer, .. }) => {
                self.judged += 1;
                self.decided.insert(producer, entry.time);
            }
            What::Witnessed(Event::ProducerFenced { producer, reason: FenceReason::Expiry, .. }) => {
                let expiration =
                    before.orders.configured("transactional.id.expiration.ms").and_then(|ms| ms.parse().ok());
                let Some((decided, expiration)) = self.decided.remove(&producer).zip(expiration) else { return Ok(()) };
                let idle = entry.time.since(decided);
                if idle + SLACK < Duration::from_millis(expiration) && !is_excused(decided, before) {
                    return Err(format!(
                        "{} expires the id of producer {producer} after {} ms, but transactional.id.expiration.ms is \
                         {expiration}",
                        before.name(node),
                        idle.as_millis()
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
