//! Shrinks a failing scenario to the smallest one that fails in the same way.
//!
//! Steps are applied until none of them helps. A step that changes the cluster or its clients also changes the order
//! of all events, so it is tried with a few more seeds. The caller runs the candidates, in this process or in others.

use std::time::{Duration, Instant};

use model::sorted::SortedSet;
use scenarios::{Happened, Span, Spec, Step};

use runner::Reason;

/// Repeating faults are unrolled only if that gives at most this many single faults.
const UNROLLED_MAX: usize = 120;

/// Up to this many single faults are preferred to fewer repeating ones.
const FAULTS_FEW: usize = 4;

/// Extra seeds for a step that changes the cluster or its clients.
const OTHER_SEEDS: u64 = 2;

/// When shrinking stops.
#[derive(Clone, Copy, Debug)]
pub struct ShrinkLimits {
    /// After this many runs.
    pub runs: u32,
    /// After this much real time.
    pub time: Duration,
}

impl Default for ShrinkLimits {
    fn default() -> ShrinkLimits {
        ShrinkLimits { runs: 600, time: Duration::from_secs(120) }
    }
}

impl ShrinkLimits {
    /// Takes the time limit from `TRIAL_SHRINK`, or else `time_default`. `0s` turns shrinking off.
    ///
    /// # Errors
    /// If the variable is not a duration.
    pub fn from_environment(time_default: Duration) -> Result<ShrinkLimits, String> {
        ShrinkLimits::from_text(std::env::var("TRIAL_SHRINK").ok(), time_default)
    }

    fn from_text(text: Option<String>, time_default: Duration) -> Result<ShrinkLimits, String> {
        let time = match text {
            None => time_default,
            Some(text) if text == "0" => Duration::ZERO,
            Some(text) => match text.parse::<Span>() {
                Ok(span) => span.0,
                Err(error) => return Err(format!("invalid TRIAL_SHRINK={text}: {}", error.help)),
            },
        };
        Ok(ShrinkLimits { time, ..ShrinkLimits::default() })
    }
}

/// What the shrinker needs to know about a run.
#[derive(Clone, Debug, Default)]
pub struct Seen {
    /// Why it failed, with details. Empty if it passed.
    pub reasons: Vec<(Reason, String)>,
    /// Its faults, as they occurred.
    pub happened: Vec<Happened>,
    /// When a violation ended it, if one did.
    pub ended: Option<Duration>,
}

/// A failed run, with its first reason.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The seed of the run.
    pub seed: u64,
    /// The invariant or expectation that fails.
    pub reason: Reason,
    detail: String,
    happened: Vec<Happened>,
    ended: Option<Duration>,
}

impl Failure {
    /// None if the run went as expected.
    pub fn of(seed: u64, seen: Seen) -> Option<Failure> {
        Failure::such(seed, seen, |_| true)
    }

    fn such(seed: u64, seen: Seen, is_wanted: impl Fn(&Reason) -> bool) -> Option<Failure> {
        let Seen { reasons, happened, ended } = seen;
        let (reason, detail) = reasons.into_iter().find(|(reason, _)| is_wanted(reason))?;
        Some(Failure { seed, reason, detail, happened, ended })
    }
}

/// The smallest failing scenario that was found, with its seed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Shrunk {
    /// Its `seed` is the one that fails.
    pub scenario: Spec,
    /// The invariant or expectation that fails.
    pub reason: Reason,
    /// How many runs the search took.
    pub runs: u32,
}

/// Makes a failing scenario smaller, until no step does or a limit is reached.
///
/// # Errors
/// The first that `run` gives.
///
/// # Examples
/// [`FailedRun::shrink`](crate::FailedRun::shrink) calls it for a [`Simulation`](crate::Simulation).
pub fn shrink_spec<E>(
    scenario: Spec,
    failure: Failure,
    limits: ShrinkLimits,
    run: impl FnMut(&Spec, u64) -> Result<Seen, E>,
) -> Result<Shrunk, E> {
    #[allow(clippy::disallowed_methods, reason = "a shrink has its time in the real world")]
    let began = Instant::now();
    let ends_by = failure.ended.map(|ended| ended + JITTER);
    let mut shrinker = Shrinker { run, limits, began, ends_by, runs: 0, rejected: SortedSet::new() };
    let (mut best, mut found) = shrinker.fixpoint(scenario, failure)?;
    // The faults as they came, one by one: often one or two of many were enough.
    if let Some(once) = best.unroll(&found.happened, UNROLLED_MAX)
        && let Some(failure) = shrinker.still(&once, &found, 0)?
    {
        let (once, failure) = shrinker.fixpoint(once, failure)?;
        if once.all_faults().len() <= best.all_faults().len().max(FAULTS_FEW) {
            (best, found) = (once, failure);
        }
    }
    best.seed = Some(found.seed);
    best.title = match &found.reason.promise {
        Some(promise) => format!("Violated: {}", reports::title(promise)),
        None => format!("Not as expected: {}", found.reason.shape),
    };
    best.teaches = if found.detail.is_empty() { found.reason.shape.clone() } else { found.detail };
    Ok(Shrunk { scenario: best, reason: found.reason, runs: shrinker.runs })
}

/// Any change to a scenario moves its failure by a few round trips.
const JITTER: Duration = Duration::from_millis(100);

struct Shrinker<R> {
    run: R,
    limits: ShrinkLimits,
    began: Instant,
    runs: u32,
    /// No smaller scenario may run for longer than this.
    ends_by: Option<Duration>,
    /// Scenarios that were tried in vain, with their seeds.
    rejected: SortedSet<String>,
}

impl<E, R: FnMut(&Spec, u64) -> Result<Seen, E>> Shrinker<R> {
    fn fixpoint(&mut self, mut scenario: Spec, mut failure: Failure) -> Result<(Spec, Failure), E> {
        loop {
            let before = scenario.clone();
            for step in Step::ALL {
                while let Some((smaller, found)) = self.step(*step, &scenario, &failure)? {
                    (scenario, failure) = (smaller, found);
                }
            }
            if scenario == before || self.is_over() {
                return Ok((scenario, failure));
            }
        }
    }

    /// The first candidate of a step that fails in the same way.
    fn step(&mut self, step: Step, scenario: &Spec, failure: &Failure) -> Result<Option<(Spec, Failure)>, E> {
        let other_seeds = if matches!(step, Step::Clients | Step::Cluster) { OTHER_SEEDS } else { 0 };
        for candidate in step.smaller(scenario, failure.ended) {
            if let Some(found) = self.still(&candidate, failure, other_seeds)? {
                return Ok(Some((candidate, found)));
            }
        }
        Ok(None)
    }

    /// The failure of a scenario, if it is the same as before and comes no later, with its seed or one of some further
    /// ones.
    fn still(&mut self, scenario: &Spec, failure: &Failure, other_seeds: u64) -> Result<Option<Failure>, E> {
        if self.rejected.contains(&scenario.to_toml()) {
            return Ok(None);
        }
        for seed in (0..=other_seeds).map(|further| failure.seed.wrapping_add(further)) {
            if self.is_over() {
                return Ok(None);
            }
            self.runs += 1;
            let seen = (self.run)(scenario, seed)?;
            let is_no_later = |same: &Failure| self.ends_by.is_none_or(|by| same.ended.is_some_and(|at| at <= by));
            if let Some(same) = Failure::such(seed, seen, |reason| reason.is_same(&failure.reason)).filter(is_no_later)
            {
                return Ok(Some(same));
            }
        }
        self.rejected.insert(scenario.to_toml());
        Ok(None)
    }

    fn is_over(&self) -> bool {
        self.limits.runs <= self.runs || self.limits.time <= self.began.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use scenarios::{Profile, random};

    use super::*;

    const BOUND: Duration = Duration::from_secs(10);

    /// Fails as long as there is a fault, and counts what it was asked.
    fn shrunk(limits: ShrinkLimits) -> (usize, Shrunk) {
        let mut drawn = (1..100).map(|seed| Spec::from(random(seed, Profile::Standard)));
        let scenario = drawn.find(|scenario| 1 < scenario.faults.len()).expect("most have several faults");
        let reason = Reason { promise: None, shape: "there is a fault".into(), event: None };
        let seen = |scenario: &Spec| Seen {
            reasons: (!scenario.faults.is_empty()).then(|| (reason.clone(), String::new())).into_iter().collect(),
            ..Seen::default()
        };
        let failure = Failure::of(1, seen(&scenario)).expect("it has faults");
        let before = scenario.faults.len();
        (
            before,
            shrink_spec(scenario, failure, limits, |scenario, _| Ok::<_, ()>(seen(scenario))).expect("it always runs"),
        )
    }

    #[test]
    fn shrinking_removes_irrelevant_parts() {
        let (before, small) = shrunk(ShrinkLimits::default());
        assert!(1 < before && small.scenario.faults.len() == 1, "{before} faults, then {:?}", small.scenario.faults);
    }

    #[test]
    fn a_smaller_scenario_that_fails_later_is_rejected() {
        let scenario = Spec::from(random(1, Profile::Nodes));
        let seen = |candidate: &Spec| Seen {
            reasons: vec![(Reason { promise: None, shape: "it fails".into(), event: None }, String::new())],
            ended: Some(Duration::from_secs(if candidate.faults == scenario.faults { 1 } else { 2 })),
            ..Seen::default()
        };
        let failure = Failure::of(1, seen(&scenario)).expect("it fails");
        let shrunk = shrink_spec(scenario.clone(), failure, ShrinkLimits::default(), |one, _| Ok::<_, ()>(seen(one)));
        assert_eq!(shrunk.expect("it always runs").scenario.faults, scenario.faults);
    }

    #[test]
    fn the_environment_limits_or_disables_shrinking() {
        let from_text = |text: &str| ShrinkLimits::from_text(Some(text.to_owned()), BOUND).map(|limits| limits.time);
        assert_eq!(ShrinkLimits::from_text(None, BOUND).map(|limits| limits.time), Ok(BOUND));
        assert_eq!(from_text("1min"), Ok(Duration::from_secs(60)));
        assert_eq!((from_text("0"), from_text("0s")), (Ok(Duration::ZERO), Ok(Duration::ZERO)));
        assert!(from_text("soon").is_err_and(|error| error.contains("TRIAL_SHRINK=soon")));
        let (before, small) = shrunk(ShrinkLimits { time: Duration::ZERO, runs: 600 });
        assert_eq!((small.scenario.faults.len(), small.runs), (before, 0));
    }
}
