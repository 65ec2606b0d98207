//! A limit in bytes per second.
//!
//! Bytes are paid for afterwards: they close the throttle for as long as they take at its rate. One response may be
//! larger than the rate allows for a moment, but the next waits until it is paid for. So the rate holds over any longer
//! period, and unused quota does not accumulate.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use model::Time;
use parking_lot::Mutex;

use crate::counters::Count;

#[derive(Default)]
pub(crate) struct Throttle {
    /// There is a limit. Nearly always there is none, and nothing to lock for.
    is_limited: AtomicBool,
    state: Mutex<State>,
    /// Bytes that passed while there was a limit.
    pub(crate) passed: Count,
}

#[derive(Default)]
struct State {
    /// None: no limit.
    bytes_per_second: Option<u64>,
    /// Nothing passes before.
    closed_until: Time,
}

impl Throttle {
    /// Another rate holds from now on. What passed under the one before is forgotten.
    pub(crate) fn set(&self, bytes_per_second: Option<u64>) {
        let bytes_per_second = bytes_per_second.filter(|rate| *rate < i64::MAX as u64);
        let mut state = self.state.lock();
        if state.bytes_per_second != bytes_per_second {
            *state = State { bytes_per_second, closed_until: Time::ZERO };
            self.is_limited.store(bytes_per_second.is_some(), Ordering::Release);
        }
    }

    fn is_limited(&self) -> bool {
        self.is_limited.load(Ordering::Acquire)
    }

    /// The bytes that may be transferred now: one second's worth, or zero. None if there is no limit.
    pub(crate) fn available_bytes(&self, now: Time) -> Option<usize> {
        if !self.is_limited() {
            return None;
        }
        let state = self.state.lock();
        let rate = state.bytes_per_second?;
        let is_closed = rate == 0 || now < state.closed_until;
        Some(if is_closed { 0 } else { usize::try_from(rate).unwrap_or(usize::MAX) })
    }

    /// When the bytes so far are paid for.
    pub(crate) fn closed_until(&self) -> Time {
        self.state.lock().closed_until
    }

    /// The limit in force; none: there is no limit.
    pub(crate) fn bytes_per_second(&self) -> Option<u64> {
        self.state.lock().bytes_per_second
    }

    /// Records that `bytes` were transferred.
    pub(crate) fn record(&self, now: Time, bytes: usize) {
        if !self.is_limited() {
            return;
        }
        let mut state = self.state.lock();
        if let Some(rate) = state.bytes_per_second.filter(|rate| 0 < *rate) {
            self.passed.add(bytes as u64);
            let nanoseconds = (bytes as u128).saturating_mul(1_000_000_000) / u128::from(rate);
            let pause = Duration::from_nanos(u64::try_from(nanoseconds).unwrap_or(u64::MAX));
            state.closed_until = state.closed_until.max(now) + pause;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Time {
        Time::ZERO + Duration::from_millis(milliseconds)
    }

    #[test]
    fn traffic_exceeds_the_rate_by_at_most_one_response() {
        let throttle = Throttle::default();
        throttle.set(Some(1_000));
        let (mut passed, response) = (0, 300);
        for now in (0..60_000).step_by(10).map(at) {
            if throttle.available_bytes(now) == Some(1_000) {
                throttle.record(now, response);
                passed += response;
            }
        }
        assert!((60_000 - response..=60_000 + response).contains(&passed), "{passed} bytes in a minute");
        assert_eq!((throttle.passed.get(), throttle.bytes_per_second()), (passed as u64, Some(1_000)));
    }

    #[test]
    fn a_new_rate_clears_the_debt_and_no_rate_means_no_limit() {
        let throttle = Throttle::default();
        assert_eq!(throttle.available_bytes(at(0)), None);
        throttle.set(Some(1));
        throttle.record(at(0), 1_000_000);
        assert_eq!(throttle.available_bytes(at(1_000)), Some(0));
        throttle.set(Some(500));
        assert_eq!(throttle.available_bytes(at(1_000)), Some(500));
        throttle.set(Some(0));
        throttle.record(at(1_000), 5);
        assert_eq!(throttle.available_bytes(at(1_000_000)), Some(0), "nothing passes at that rate");
        throttle.set(Some(i64::MAX as u64));
        assert_eq!(throttle.available_bytes(at(1_000)), None);
    }
}
