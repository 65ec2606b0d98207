//! The default fuzz profile over a fixed set of seeds, as `trial fuzz` runs it.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use runner::Runner;
use scenarios::{Profile, Spec};
use sim::Tally;
use trial::{Finished, Options};

use super::usage::{Usage, measured};
use super::{add, requests};

pub(super) const PROFILE: Profile = Profile::Standard;

/// Always the same, so that figures of two builds can be compared.
pub(super) const SEEDS: Range<u64> = 1..25;

/// All seeds, run once each.
#[derive(Default)]
pub(super) struct RandomRuns {
    pub(super) runs: u64,
    /// Runs that `trial fuzz` would report.
    pub(super) not_as_expected: u64,
    pub(super) requests: u64,
    pub(super) simulated: Duration,
    pub(super) usage: Usage,
    pub(super) tally: Tally,
}

impl RandomRuns {
    /// Runs them by so many workers, each a core's work.
    pub(super) fn measure(workers: usize) -> RandomRuns {
        let sum = Mutex::new(RandomRuns::default());
        let next = AtomicU64::new(SEEDS.start);
        let work = || {
            while let Some(seed) = Some(next.fetch_add(1, Ordering::Relaxed)).filter(|seed| SEEDS.contains(seed)) {
                let finished = run(seed, true);
                let sum = &mut *sum.lock();
                sum.runs += 1;
                sum.not_as_expected += u64::from(!finished.is_as_expected());
                sum.simulated += finished.run.stats.simulated;
                add(&mut sum.tally, &finished);
            }
        };
        let all = || std::thread::scope(|scope| (0..workers).for_each(|_| drop(scope.spawn(work))));
        let ((), usage) = measured(all);
        let sum = sum.into_inner();
        RandomRuns { usage, requests: requests(&sum.tally), ..sum }
    }

    pub(super) fn faster(self, other: RandomRuns) -> RandomRuns {
        if other.usage.wall < self.usage.wall { other } else { self }
    }

    /// The CPU time of one request.
    pub(super) fn each(&self) -> Duration {
        self.usage.cpu.div_f64(self.requests.max(1) as f64)
    }

    pub(super) fn simulated_per_real(&self) -> f64 {
        self.simulated.as_secs_f64() / self.usage.wall.as_secs_f64()
    }

    /// Simulated time per CPU time, which does not depend on other load.
    pub(super) fn simulated_per_core(&self) -> f64 {
        self.simulated.as_secs_f64() / self.usage.cpu.as_secs_f64()
    }

    pub(super) fn requests_per_second(&self) -> f64 {
        self.requests as f64 / self.simulated.as_secs_f64()
    }
}

/// One run of the profile.
pub(super) fn run(seed: u64, without_trace: bool) -> Finished {
    let options = Options { source: "bench".into(), without_trace, ..Options::default() };
    Runner::new(&Spec::random(seed, PROFILE)).options(&options).run(seed)
}
