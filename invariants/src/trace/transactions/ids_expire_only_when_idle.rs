//! A transactional id expires only after `transactional.id.expiration.ms` without a transaction.
//!
//! An expiry excuses the fatal error of the id's producer, so it must be checked itself. The check ends when a clock is changed or
//! the coordinator's log may have lost records.

use std::collections::BTreeMap;
use std::time::Duration;

use evidence::{Entry, What};
use model::{Event, FenceReason, ProducerId, Time};

use crate::trace::{Invariant, NodeId, World};

/// The coordinator counts from its decision, which is traced only once it is committed.
const SLACK: Duration = Duration::from_secs(60);

#[derive(Clone, Default)]
pub(crate) struct IdsExpireOnlyWhenIdle {
    decided: BTreeMap<ProducerId, Time>,
    is_excused: bool,
    judged: u64,
}

impl Invariant for IdsExpireOnlyWhenIdle {
    fn name(&self) -> &'static str {
        "transactional ids expire only when idle"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::FaultBegan { ref text, .. } => self.is_excused |= text.contains("clock"),
            What::DiskHurt { .. } | What::Operator(_) => self.is_excused = true,
            What::Witnessed(Event::TransactionDecided { producer, .. }) => {
                self.judged += 1;
                self.decided.insert(producer, entry.time);
            }
            What::Witnessed(Event::ProducerFenced { producer, reason: FenceReason::Expiry, .. })
                if !self.is_excused =>
            {
                let expiration =
                    before.orders.configured("transactional.id.expiration.ms").and_then(|ms| ms.parse().ok());
                let Some((decided, expiration)) = self.decided.remove(&producer).zip(expiration) else { return Ok(()) };
                let idle = entry.time.since(decided);
                let has_lost_records =
                    || before.partitions().filter_map(|id| before.partition(id)).any(|state| state.has_given_up());
                if idle + SLACK < Duration::from_millis(expiration) && !has_lost_records() {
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
