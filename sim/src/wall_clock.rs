//! A node's wall clock, with its offset and drift.
//!
//! Fault model. A wall clock may jump by any amount in either direction (an operator, NTP, a leap second), and may
//! drift. A broker must use it only for record timestamps. All waits use the monotonic clock, which never goes back or
//! drifts, gets a new origin after each power loss, and keeps running while a process is paused.

use std::time::Duration;

use model::{Time, Timestamp};

/// Default wall-clock time at the start of a run: 1 January 2026.
pub const WORLD_EPOCH: Timestamp = Timestamp(1_767_225_600_000);

pub(crate) struct WallClock {
    /// The true time at the start of the run.
    epoch: Timestamp,
    /// The error at `since`; positive is ahead.
    offset_ms: i64,
    drift_ppm: i64,
    since: Option<Time>,
}

impl WallClock {
    pub(crate) fn new(epoch: Timestamp) -> WallClock {
        WallClock { epoch, offset_ms: 0, drift_ppm: 0, since: None }
    }

    pub(crate) fn read(&self, now: Time) -> Timestamp {
        Timestamp(self.epoch.0 + (now.0 / 1_000_000) as i64 + self.error_ms(now))
    }

    /// The time since 1970, to the nanosecond.
    pub(crate) fn read_exactly(&self, now: Time) -> Duration {
        Duration::from_millis(self.read(now).0.max(0) as u64) + Duration::from_nanos(now.0 % 1_000_000)
    }

    pub(crate) fn set_epoch(&mut self, epoch: Timestamp) {
        self.epoch = epoch;
    }

    /// Sets the current error. Drift continues from there.
    pub(crate) fn set_offset(&mut self, milliseconds: i64, now: Time) {
        self.offset_ms = milliseconds;
        self.since = Some(now);
    }

    /// Sets the drift in microseconds per second; negative is slow.
    pub(crate) fn set_drift(&mut self, ppm: i64, now: Time) {
        self.offset_ms = self.error_ms(now);
        self.drift_ppm = ppm;
        self.since = Some(now);
    }

    fn error_ms(&self, now: Time) -> i64 {
        let elapsed_ms = self.since.map_or(0, |since| now.since(since).as_millis() as i64);
        self.offset_ms.saturating_add(elapsed_ms.saturating_mul(self.drift_ppm) / 1_000_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_drifts_from_where_it_was_set() {
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let mut clock = WallClock::new(WORLD_EPOCH);
        let error = |clock: &WallClock, seconds| clock.read(at(seconds)).0 - WORLD_EPOCH.0 - seconds as i64 * 1_000;
        assert_eq!(error(&clock, 5), 0);
        clock.set_drift(-500, at(10));
        assert_eq!(error(&clock, 110), -50);
        clock.set_offset(3_000, at(110));
        assert_eq!(error(&clock, 110), 3_000);
        assert_eq!(error(&clock, 210), 2_950);
        clock.set_drift(0, at(210));
        assert_eq!(error(&clock, 1_000), 2_950);
    }
}
