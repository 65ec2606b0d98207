//! A client gets no more than its quota, and a client without one is not throttled.
//!
//! Violated if (a) a response has a throttle time although its user has no quota; (b) a connection is served before the
//! throttle time of its previous response is over; (c) under one quota, the bytes since some earlier request exceed
//! `rate × (time + burst + throttle time)`. As in Kafka, usage is forgotten after `quota.window.num` windows, and at a
//! restart.

use evidence::{Entry, NodeName, Probe, Seen, What};
use model::sorted::SortedMap;
use model::{EntityName, QuotaEntity, QuotaKey, Time};

use super::policy::History;
use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct QuotasHold {
    history: History,
    /// When each request was sent, and its bytes, by broker, user and quota.
    used: SortedMap<(NodeName, String, QuotaKey), Vec<(Time, u64)>>,
    started: SortedMap<NodeName, Time>,
    judged: u64,
}

impl Invariant for QuotasHold {
    fn name(&self) -> &'static str {
        "quotas hold"
    }

    fn observe(&mut self, entry: &Entry, _: NodeId, _: &World) -> Result<(), String> {
        if entry.what == What::NodeStarted {
            self.started.insert(entry.node.clone(), entry.time);
        }
        let Some(Probe { user, broker: at @ Some(broker), sent, seen }) = self.history.observe(entry) else {
            return Ok(());
        };
        let Seen::Usage { key, bytes, throttle_ms, burst_ms, muted_until } = *seen else { return Ok(()) };
        self.judged += 1;
        let entity = QuotaEntity { user: Some(EntityName::Named(user.clone())), ..QuotaEntity::default() };
        let rates =
            |key, since| self.history.since(at, since).map(|policy| policy.quota(&entity, key)).collect::<Vec<_>>();
        if 0 < throttle_ms
            && [key, QuotaKey::RequestPercentage].iter().flat_map(|key| rates(*key, *sent)).all(|rate| rate.is_none())
        {
            return Err(format!("{broker} throttled {user} for {throttle_ms} ms, who has no {}", key.name()));
        }
        if let Some(until) = muted_until.filter(|until| entry.time < *until) {
            return Err(format!(
                "{broker} served {user} {:?} before the end of the throttle time",
                until.since(entry.time)
            ));
        }
        // A simulated broker has two windows, and its burst is one of them.
        let remembered = 2 * std::time::Duration::from_millis(burst_ms.into());
        let used = self.used.entry((broker.clone(), user.clone(), key)).or_default();
        used.retain(|(at, _)| {
            self.started.get(broker).is_none_or(|started| started < at) && entry.time.since(*at) < remembered
        });
        used.push((*sent, bytes));
        let (mut total, rate) = (0, rates(key, *sent)[0]);
        for &(since, bytes) in used.iter().rev() {
            let Some(rate) = rate.filter(|_| rates(key, since).iter().all(|other| *other == rate)) else { break };
            let seconds = entry.time.since(since).as_secs_f64() + f64::from(burst_ms + throttle_ms + 1) / 1000.0;
            total += bytes;
            if self.started.get(broker).is_none_or(|started| *started < since) && rate * seconds < total as f64 {
                let (took, key) = (entry.time.since(since), key.name());
                return Err(format!(
                    "{broker} gave {user} {total} bytes in {took:?} with a throttle time of {throttle_ms} ms, \
                     but {key} is {rate}"
                ));
            }
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
