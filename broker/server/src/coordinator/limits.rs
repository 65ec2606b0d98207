//! Limits the state of all coordinators on this broker.
//!
//! A shard reserves what a request may add before it processes the request, and soon afterwards replaces its
//! reservations by a measurement. State that it loads from its log is counted, but never refused.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use model::Time;
use parking_lot::Mutex;
use roles::footprint::{Footprint, Growth, StateKind};

use crate::warning::Warning;

/// The time from a change to the next measurement, which visits the whole state of the shard.
const MEASUREMENT_DELAY: Duration = Duration::from_secs(1);
/// It is that much longer for each so many bytes of state, so that measuring takes a bounded share of the time.
const BYTES_PER_DELAY: usize = 8 << 20;
/// A shard measures at once when it has reserved this part of a limit. Otherwise a busy one would fill the limit with
/// the reservations of transactions that have ended.
const UNMEASURED_DIVISOR: usize = 128;

pub(crate) struct StateLimits {
    budget: Arc<AtomicUsize>,
    used: Mutex<Footprint>,
    warnings: Vec<Warning>,
}

impl StateLimits {
    pub(super) fn new(budget: Arc<AtomicUsize>) -> StateLimits {
        StateLimits { budget, used: Mutex::default(), warnings: StateKind::all().map(|_| Warning::default()).collect() }
    }

    pub(crate) fn bytes_max(&self, kind: StateKind) -> usize {
        kind.bytes_max(self.budget.load(Ordering::Relaxed))
    }

    /// The last eighth of each limit is only for what exists already.
    pub(crate) fn new_bytes_max(&self, kind: StateKind) -> usize {
        self.bytes_max(kind) - self.bytes_max(kind) / 8
    }

    pub(crate) fn used(&self) -> Footprint {
        *self.used.lock()
    }
}

/// One shard's part of the used memory. Dropping it releases that part.
pub(super) struct Reservation {
    limits: Arc<StateLimits>,
    measured: Footprint,
    reserved: Footprint,
    measure_at: Option<Time>,
}

impl Reservation {
    pub(super) fn new(limits: Arc<StateLimits>, loaded: Footprint) -> Reservation {
        let (measured, reserved, measure_at) = Default::default();
        let mut reservation = Reservation { limits, measured, reserved, measure_at };
        reservation.set(loaded);
        reservation
    }

    /// Reserves all of `growth` or nothing.
    pub(super) fn grow(&mut self, now: Time, growth: Growth) -> Result<(), StateKind> {
        if growth == Growth::default() {
            return Ok(());
        }
        let (more, mut used) = (growth.new + growth.existing, self.limits.used.lock());
        for kind in StateKind::all().filter(|&kind| 0 < more[kind]) {
            let limit =
                if growth.new[kind] == 0 { self.limits.bytes_max(kind) } else { self.limits.new_bytes_max(kind) };
            if limit < used[kind] + more[kind] {
                if self.limits.warnings[kind as usize].is_due(now) {
                    tracing::warn!(used = used[kind], requested = more[kind], limit, "{}", message(kind));
                }
                return Err(kind);
            }
        }
        (*used, self.reserved) = (*used + more, self.reserved + more);
        Ok(())
    }

    /// The state may have changed.
    pub(super) fn changed(&mut self, now: Time) {
        let delays = || 1 + StateKind::all().map(|kind| self.measured[kind]).sum::<usize>() / BYTES_PER_DELAY;
        self.measure_at.get_or_insert_with(|| now + MEASUREMENT_DELAY * delays() as u32);
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.measure_at
    }

    pub(super) fn needs_measurement(&self, now: Time) -> bool {
        let is_large = |kind: StateKind| self.limits.bytes_max(kind) / UNMEASURED_DIVISOR < self.reserved[kind];
        self.measure_at.is_some_and(|at| at <= now) || StateKind::all().any(is_large)
    }

    pub(super) fn set(&mut self, measured: Footprint) {
        let (before, mut used) = (self.measured + self.reserved, self.limits.used.lock());
        StateKind::all().for_each(|kind| used[kind] = used[kind] - before[kind] + measured[kind]);
        (self.measured, self.reserved, self.measure_at) = (measured, Footprint::default(), None);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.set(Footprint::default());
    }
}

pub(super) fn message(kind: StateKind) -> String {
    format!(
        "the broker has reached its memory limit for {}, and refuses requests that need more; raise \
         memory.state.budget.bytes, or delete unused ones or let them expire",
        kind.name().replace('_', " ")
    )
}

#[cfg(test)]
mod tests {
    use roles::footprint::StateKind::{Groups, Members};

    use super::*;

    fn growth(kind: StateKind, new_kib: usize, existing_kib: usize) -> Growth {
        let mut growth = Growth::default();
        (growth.new[kind], growth.existing[kind]) = (new_kib << 10, existing_kib << 10);
        growth
    }

    #[test]
    fn shards_share_each_limit_and_loaded_state_may_exceed_it() {
        let limits = Arc::new(StateLimits::new(Arc::new((1 << 20).into())));
        let mut shard = Reservation::new(limits.clone(), Footprint::default());
        let mut grow = |kind, new, existing| shard.grow(Time::ZERO, growth(kind, new, existing));
        let loaded = Reservation::new(limits, growth(Groups, 1_000, 0).new);
        assert_eq!([grow(Groups, 0, 1), grow(Groups, 0, 0), grow(Members, 1, 0)], [Err(Groups), Ok(()), Ok(())]);
        drop(loaded);
        assert_eq!([grow(Groups, 336, 0), grow(Groups, 1, 0)], [Ok(()), Err(Groups)]);
        assert_eq!([grow(Groups, 0, 48), grow(Groups, 0, 1)], [Ok(()), Err(Groups)]);
    }
}
