//! Repeats a saved run. Another build makes another run of the same seed, so it may have to search for the failure.

use std::time::{Duration, Instant};

use runner::{Finished, Fork, reach_goals};

use super::manifest::failures;
use super::{Build, SavedRun};
use crate::replay::{Replay, is_same_failure};

/// Enough for a failure that one seed in forty shows, with a probability of 99%.
const FURTHER_RUNS: u64 = 200;

/// A user is waiting, and one run of a long scenario can take many seconds.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(120);

pub struct Repeated {
    /// The run that shows the saved failure, or else that of the saved seed.
    pub finished: Finished,
    pub replay: Replay,
    /// A sentence, if no run shows the saved failure.
    pub not_reproduced: Option<String>,
}

impl SavedRun {
    /// `replay` comes from [`SavedRun::replay`]. `report` gets lines about the builds and the search.
    pub fn repeat(&self, replay: Replay, report: impl Fn(&str)) -> Repeated {
        let (manifest, build) = (&self.manifest, Build::current());
        let mut first = run(replay.clone());
        let is_same_run = manifest.digest.as_ref() == Some(&first.finished.run.digest);
        let other = if manifest.build == build { String::new() } else { format!("; this is {build}") };
        report(&format!("saved by  {}{other}", manifest.build));
        manifest.overrides.iter().for_each(|setting| report(&format!("          with --set {setting}")));
        let result = if is_same_run { "the same digest" } else { "a different run" };
        report(&format!("          seed {} gives {result}", replay.seed));
        let Some(failure) = &manifest.failure else {
            if replay.forks.is_empty() && first.finished.misses_only_goals() {
                first.finished =
                    reach_goals(replay.seed, |seed| run(Replay { seed, ..replay.clone() }).finished, report);
                first.replay.seed = first.finished.run.seed;
            }
            return first;
        };
        let shows = |one: &Repeated| failures(&one.finished.run).iter().any(|other| is_same_failure(failure, other));
        if shows(&first) {
            report(&format!("          it shows the saved failure: {failure}"));
            return first;
        }
        report(&format!("          trying further seeds for the saved failure: {failure}"));
        #[allow(clippy::disallowed_methods, reason = "the limit is in real time")]
        let started = Instant::now();
        let mut runs = 1;
        while runs <= FURTHER_RUNS && started.elapsed() < SEARCH_TIME_MAX {
            let next = run(neighbour(&replay, runs));
            if shows(&next) {
                report(&format!("          found it: {}", next.finished.run.replay));
                return next;
            }
            runs += 1;
        }
        let sentence =
            format!("not reproduced in {runs} runs, so it is fixed or rare: {failure}; saved by {}", manifest.build);
        Repeated { not_reproduced: Some(sentence), ..first }
    }
}

fn run(replay: Replay) -> Repeated {
    Repeated { finished: replay.run(&replay.branch(&[])), replay, not_reproduced: None }
}

/// The next seed. Another build also numbers events and steps differently, so every second attempt of a forked run
/// keeps the seed and moves the forks: by 1, -1, 2, -2 and so on.
fn neighbour(replay: &Replay, attempt: u64) -> Replay {
    let mut next = replay.clone();
    if next.forks.is_empty() || attempt.is_multiple_of(2) {
        next.seed = next.seed.wrapping_add(attempt);
        return next;
    }
    let distance = attempt.div_ceil(4);
    for fork in &mut next.forks {
        let (Fork::Reseed { event: at, .. }
        | Fork::NoMoreFaults { event: at }
        | Fork::Fault { event: at, .. }
        | Fork::Step { step: at, .. }) = fork;
        *at = if attempt % 4 == 1 { at.saturating_add(distance) } else { at.saturating_sub(distance).max(1) };
    }
    next
}
