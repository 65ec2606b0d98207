//! Notices from another thread that a run makes no progress. Time in which it waits for a CPU does not count.

use std::path::PathBuf;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use model::Time;

use crate::clock::Clock;

/// A run that advances less than this is stuck.
const PROGRESS_MIN: Duration = Duration::from_millis(1);

pub(crate) enum News<T> {
    Began(Clock, CpuWait),
    Ended(T),
}

/// Where Linux says how long a thread has waited for a CPU.
pub(crate) struct CpuWait(Option<PathBuf>);

#[allow(clippy::disallowed_methods, reason = "only the watchdog reads it, outside the simulation")]
impl CpuWait {
    pub(crate) fn of_this_thread() -> CpuWait {
        let thread = std::fs::read_link("/proc/thread-self").ok();
        CpuWait(thread.map(|thread| PathBuf::from("/proc").join(thread).join("schedstat")))
    }

    fn total(&self) -> Option<Duration> {
        let counters = std::fs::read_to_string(self.0.as_ref()?).ok()?;
        counters.split(' ').nth(1)?.parse().ok().map(Duration::from_nanos)
    }
}

/// What the watchdog has seen so far.
#[derive(Default)]
struct Progress {
    reached: Time,
    waited: Duration,
    /// The real time since `reached` in which the thread ran, or was blocked.
    wasted: Duration,
}

impl Progress {
    /// Takes the world time and the total wait for a CPU after another `interval`.
    fn is_stuck(&mut self, now: Time, waited: Duration, interval: Duration) -> bool {
        self.wasted += interval.saturating_sub(waited.saturating_sub(std::mem::replace(&mut self.waited, waited)));
        if PROGRESS_MIN <= now.since(self.reached) {
            (self.reached, self.wasted) = (now, Duration::ZERO);
        }
        // Less than a whole interval, or any wait for a CPU would double the time until the verdict.
        interval * 3 / 4 <= self.wasted
    }
}

/// Waits for the run to end. If it is stuck, the error is the world time it reached.
pub(crate) fn watch<T>(news: &Receiver<News<T>>, patience: Duration) -> Result<T, Time> {
    let (mut run, mut progress) = (None, Progress::default());
    loop {
        match news.recv_timeout(patience) {
            Ok(News::Began(clock, wait)) => run = Some((clock, wait)),
            Ok(News::Ended(result)) => return Ok(result),
            Err(_) => {
                let now = run.as_ref().map_or(Time::ZERO, |(clock, _)| clock.now_elsewhere());
                let waited = run.as_ref().and_then(|(_, wait)| wait.total()).unwrap_or_default();
                if progress.is_stuck(now, waited, patience) {
                    return Err(now);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_gets_little_cpu_time_is_stuck_only_once_it_has_used_enough() {
        let intervals = |waited_s: u64| {
            let (mut progress, interval) = (Progress::default(), Duration::from_secs(30));
            (1..).find(|count| progress.is_stuck(Time::ZERO, Duration::from_secs(count * waited_s), interval))
        };
        assert_eq!([0, 5, 15, 29].map(intervals), [1, 1, 2, 23].map(Some));
    }
}
