//! Stalls: a task that is ready to run waits a little longer, while the other tasks of its process continue.
//!
//! Fault model. A real runtime can delay any task at any `await`, because its thread is busy or was descheduled. The
//! simulator otherwise resumes a task within nanoseconds, so nothing would ever happen between a check and the effect
//! that relies on it. Stalls are legal and shorter than any timeout, so they excuse no violation.

use std::time::Duration;

use crate::streams::Stream;

/// The share of runs with `buggify` that have stalls.
const IN_USE: f64 = 0.5;

/// A run has many short stalls or a few long ones: each pair is (polls per stall, longest stall).
const RATES: [(u64, Duration); 3] =
    [(16, Duration::from_millis(2)), (128, Duration::from_millis(20)), (1_024, Duration::from_millis(150))];

pub(crate) struct Stalls {
    stream: Stream,
    odds: u64,
    length_max: Duration,
    /// Counted down, so that a poll needs no draw.
    polls_left: u64,
}

impl Stalls {
    /// None if this run has no stalls.
    pub(crate) fn new(mut stream: Stream) -> Option<Stalls> {
        let &(odds, length_max) = stream.pick(&RATES)?;
        stream.chance(IN_USE).then_some(Stalls { stream, odds, length_max, polls_left: odds })
    }

    /// How long the task that is about to be polled stalls, if it does.
    pub(crate) fn next(&mut self) -> Option<Duration> {
        if let Some(left) = self.polls_left.checked_sub(1) {
            self.polls_left = left;
            return None;
        }
        model::reached!("a task was stalled at an await");
        self.polls_left = self.stream.below(2 * self.odds);
        Some(self.stream.duration(Duration::from_micros(1)..self.length_max))
    }
}
