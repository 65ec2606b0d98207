//! How much of its quota each client has used on this node.
//!
//! Usage drains at the quota's rate. A client may be ahead by a burst; beyond that it is throttled until the excess has
//! drained. As in Kafka, usage is forgotten after `quota.window.num` windows, except that of the controller.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use config::security::SecurityConfig;
use host::Host;
use model::sorted::SortedMap;
use model::{QuotaEntity, QuotaKey, Rate, Time};
use parking_lot::Mutex;

use crate::counters::Count;

/// Drained buckets are not looked for while there are fewer than this.
const BUCKETS_MIN: usize = 1024;
/// Usage is forgotten in so many steps, which are Kafka's windows by default.
const SAMPLES: u32 = 11;

/// An amount per second, and how long it may be saved up.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    pub(crate) rate: f64,
    pub(crate) burst: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Bucket {
    used: f64,
    /// The rate at which `used` drains from `at` on.
    rate: f64,
    at: Time,
}

impl Bucket {
    fn used_at(&self, now: Time) -> f64 {
        (self.used - self.rate * now.since(self.at).as_secs_f64()).max(0.0)
    }

    /// Adds `amount`, and returns how long the client must then wait.
    pub(crate) fn charge(&mut self, now: Time, Limit { rate, burst }: Limit, amount: f64) -> Duration {
        *self = Bucket { used: self.used_at(now) + amount, rate, at: now.max(self.at) };
        Duration::try_from_secs_f64(self.used / rate).unwrap_or(Duration::MAX).saturating_sub(burst)
    }
}

/// A quota, with the clients that share it.
#[derive(Clone, Debug)]
pub(crate) struct Quota {
    bucket: (QuotaKey, QuotaEntity),
    pub(crate) limit: Limit,
    /// For how long usage counts.
    memory: Duration,
}

impl Quota {
    pub(crate) fn new(config: &SecurityConfig, key: QuotaKey, (entity, rate): (QuotaEntity, Rate)) -> Quota {
        let burst = match key {
            QuotaKey::ControllerMutationRate => {
                config.controller_quota_window.saturating_mul(config.controller_quota_windows)
            }
            // The newest of Kafka's windows has only just begun.
            _ => config.quota_window.saturating_mul(config.quota_windows.saturating_sub(1).max(1)),
        };
        // A percentage is counted in seconds per second.
        let rate = f64::from(rate) / if key == QuotaKey::RequestPercentage { 100.0 } else { 1.0 };
        let memory = match key {
            QuotaKey::ControllerMutationRate => Duration::MAX,
            _ => config.quota_window.saturating_mul(config.quota_windows),
        };
        Quota { bucket: (key, entity), limit: Limit { rate, burst }, memory }
    }
}

/// A bucket that holds no more than was used recently.
#[derive(Default)]
struct Usage {
    bucket: Bucket,
    memory: Duration,
    samples: VecDeque<Sample>,
}

struct Sample {
    first: Time,
    last: Time,
    amount: f64,
}

impl Usage {
    fn used_at(&self, now: Time) -> f64 {
        let recent = self.samples.iter().filter(|sample| now.since(sample.last) < self.memory);
        self.bucket.used_at(now).min(recent.map(|sample| sample.amount).sum()).max(0.0)
    }

    fn charge(&mut self, now: Time, quota: &Quota, amount: f64) -> Duration {
        self.memory = quota.memory;
        self.bucket = Bucket { used: self.used_at(now), at: now.max(self.bucket.at), ..self.bucket };
        self.samples.retain(|sample| now.since(sample.last) < quota.memory);
        match self.samples.back_mut().filter(|sample| now.since(sample.first) < quota.memory / SAMPLES) {
            Some(sample) => (sample.last, sample.amount) = (now.max(sample.last), sample.amount + amount),
            None => self.samples.push_back(Sample { first: now, last: now, amount }),
        }
        self.bucket.charge(now, quota.limit, amount)
    }
}

type Buckets = SortedMap<(QuotaKey, QuotaEntity), Usage>;

#[derive(Default)]
pub(crate) struct Quotas {
    /// With how many there were after the last removal of drained ones.
    buckets: Mutex<(Buckets, usize)>,
    /// Responses with a throttle time.
    pub(crate) throttled: Count,
}

impl Quotas {
    /// Returns the throttle time. An amount of 0 only asks for it.
    pub(crate) fn charge(&self, now: Time, quota: &Quota, amount: f64) -> Duration {
        let (buckets, kept) = &mut *self.buckets.lock();
        if let Some(bucket) = buckets.get_mut(&quota.bucket) {
            return bucket.charge(now, quota, amount);
        }
        if 2 * BUCKETS_MIN.max(*kept) <= buckets.len() {
            buckets.retain(|_, bucket| 0.0 < bucket.used_at(now));
            *kept = buckets.len();
        }
        buckets.entry(quota.bucket.clone()).or_default().charge(now, quota, amount)
    }

    /// For the planted bug `RemovedQuotaThrottles`: the last quota of this user.
    pub(crate) fn last(&self, key: QuotaKey, user: &str) -> Option<(QuotaEntity, Rate)> {
        let entity = QuotaEntity { user: Some(model::EntityName::Named(user.into())), ..QuotaEntity::default() };
        let rate = self.buckets.lock().0.get(&(key, entity.clone()))?.bucket.rate;
        Some((entity, rate.into()))
    }
}

/// Runs `future`, and reports how long each of its steps keeps the thread busy.
pub(crate) async fn timed<H: Host, T>(host: &H, future: impl Future<Output = T>, mut spent: impl FnMut(Duration)) -> T {
    let mut future = pin!(future);
    poll_fn(|context| {
        let (began, poll) = (host.now(), future.as_mut().poll(context));
        spent(host.now().since(began));
        poll
    })
    .await
}

#[cfg(test)]
mod tests {
    use model::EntityName;

    use super::*;

    fn quota(client_id: usize, rate: f64) -> Quota {
        let entity =
            QuotaEntity { client_id: Some(EntityName::Named(client_id.to_string())), ..QuotaEntity::default() };
        Quota::new(&SecurityConfig::default(), QuotaKey::ProducerByteRate, (entity, rate.into()))
    }

    fn at(seconds: u64) -> Time {
        Time::ZERO + Duration::from_secs(seconds)
    }

    #[test]
    fn a_client_waits_for_what_exceeds_its_burst_and_no_longer() {
        let quotas = Quotas::default();
        let charge = |seconds, rate, amount| quotas.charge(at(seconds), &quota(1, rate), amount).as_secs();
        assert_eq!([charge(0, 100.0, 1000.0), charge(0, 100.0, 800.0), charge(3, 100.0, 0.0)], [0, 8, 5]);
        assert_eq!(charge(8, 100.0, 100.0), 1, "a client that has waited pays only for its new request");
        assert_eq!(charge(8, 1000.0, 0.0), 0, "a higher quota counts at once");
        assert_eq!(charge(500, 100.0, 1100.0), 1, "idle time saves no more than the burst");
    }

    #[test]
    fn a_debt_expires_with_its_window() {
        let quotas = Quotas::default();
        let charge = |seconds, amount| quotas.charge(at(seconds), &quota(1, 1000.0), amount).as_secs();
        assert_eq!([charge(0, 1e6), charge(10, 1000.0), charge(11, 1000.0)], [990, 981, 0]);
    }

    #[test]
    fn clients_that_have_left_take_no_memory() {
        let quotas = Quotas::default();
        let mutations = Quota::new(
            &SecurityConfig::default(),
            QuotaKey::ControllerMutationRate,
            (QuotaEntity::default(), 1.0.into()),
        );
        quotas.charge(at(0), &mutations, 1e9);
        for client_id in 1..100_000 {
            quotas.charge(at(client_id as u64), &quota(client_id, 100.0), 50.0);
        }
        assert!(quotas.buckets.lock().0.len() <= 2 * BUCKETS_MIN);
        assert!(!quotas.charge(at(100_000), &mutations, 0.0).is_zero(), "a debt to the controller is kept");
    }
}
