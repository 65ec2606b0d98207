//! Scenarios as assertions, for `cargo test`.
//!
//! These environment variables override what a test asks for:
//!
//! | variable | effect |
//! |---|---|
//! | `TRIAL_SEED=17` | run only this seed |
//! | `TRIAL_SEEDS=200` | run this many seeds |
//! | `TRIAL_BUDGET=10min` | run as many seeds as fit into this time, and at least one |
//! | `TRIAL_SHRINK=1min` | shrink a failing scenario for this long; `0s` turns shrinking off |
//! | `TRIAL_RUNS=runs` | save failed runs in this folder, instead of `target/trial` |
//!
//! A failure panics with the verdicts, the shrunk scenario, an explanation and the replay command. The replay command,
//! and the seed of a slow run, are also written to standard error at once, so that a killed job has still logged them.

use std::convert::Infallible;
use std::io::Write;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use runner::Runner;
use scenarios::{Profile, Span, Spec};

use crate::files::write_run;
use crate::saved::{Repeated, SavedRun};
use crate::shrink::{Failure, Seen, ShrinkLimits, shrink_spec};
use runner::Finished;
use runner::Reason;
use runner::driver::Options;
use runner::reach_goals;

/// A run that takes longer may never end, so its seed is reported.
const SLOW_RUN: Duration = Duration::from_secs(5);

/// How long a failing scenario is shrunk if `TRIAL_SHRINK` is not set.
pub(crate) const SHRINK_DEFAULT: Duration = Duration::from_secs(10);

/// Runs a scenario file with its pinned seed, or seed 1. `TRIAL_SEED`, `TRIAL_SEEDS` and `TRIAL_BUDGET` override that.
/// Without `TRIAL_SEED`, a seed that misses only a goal is followed by more: see [`reach_goals`].
///
/// A saved failure is repeated with its seed, planted bug and forks. The test passes once no further seed shows it.
///
/// # Panics
/// If the file cannot be read or a run fails. The message ends with an explanation and the replay command.
///
/// # Examples
/// ```
/// # use campaigns as trial;
/// trial::assert_scenario("scenarios/orders.toml");
/// ```
pub fn assert_scenario(path: impl AsRef<Path>) {
    assert_scenario_seeds(path, 1..=1);
}

/// As [`assert_scenario`], with each of these seeds unless the file pins one.
///
/// # Panics
/// As [`assert_scenario`].
///
/// # Examples
/// ```
/// # use campaigns as trial;
/// trial::assert_scenario_seeds("scenarios/orders.toml", 1..=2);
/// ```
pub fn assert_scenario_seeds(path: impl AsRef<Path>, seeds: RangeInclusive<u64>) {
    assert_scenario_with(path, seeds, |_| Ok(()));
}

/// As [`assert_scenario_seeds`], with a check of your own: a run also fails if `judge` returns an error.
///
/// # Panics
/// As [`assert_scenario`].
///
/// # Examples
/// ```
/// # use campaigns as trial;
/// trial::assert_scenario_with("scenarios/orders.toml", 1..=1, |finished| match finished.run.stats.acknowledged {
///     10 => Ok(()),
///     count => Err(format!("{count} records were acknowledged")),
/// });
/// ```
pub fn assert_scenario_with(
    path: impl AsRef<Path>,
    seeds: RangeInclusive<u64>,
    judge: impl Fn(&Finished) -> Result<(), String>,
) {
    if let Some(finished) = repeat_saved_failure(path.as_ref()) {
        let judged = judge(&finished);
        let replay = if judged.is_ok() { finished.run.replay.clone() } else { test_command(finished.run.seed) };
        return assert_finished(&finished, judged, &replay, &judge);
    }
    let (path, scenario) = (path.as_ref(), read(path.as_ref()));
    let options = Options { source: path.display().to_string(), ..Options::default() };
    let run = |seed| {
        let (finished, judged) = report_if_slow(seed, || {
            let finished = Runner::new(&scenario).options(&options).run(seed);
            let judged = judge(&finished);
            (finished, judged)
        });
        if judged.is_err() {
            // Only the test knows its own invariant.
            assert_finished(&finished, judged, &test_command(seed), &judge);
        }
        finished
    };
    let seeds = Seeds::new(seeds, scenario.seed);
    let is_exact = seeds.is_exact;
    for seed in seeds {
        let finished = if is_exact { run(seed) } else { reach_goals(seed, run, report_now) };
        assert_finished(&finished, Ok(()), &finished.run.replay, &judge);
    }
}

/// Generates a scenario of this profile from each seed, and runs it.
///
/// # Panics
/// As [`assert_scenario`].
///
/// # Examples
/// ```
/// # use campaigns as trial;
/// trial::assert_random(trial::scenarios::Profile::Network, 1..=1);
/// ```
pub fn assert_random(profile: Profile, seeds: RangeInclusive<u64>) {
    Seeds::new(seeds, None).for_each(|seed| {
        let options = Options { source: "random".into(), ..Options::default() };
        let finished = report_if_slow(seed, || Runner::new(&Spec::random(seed, profile)).options(&options).run(seed));
        let replay = format!("trial fuzz --profile {profile} --from {seed} --seeds 1");
        assert_finished(&finished, Ok(()), &replay, |_| Ok(()));
    });
}

/// None for an ordinary scenario, or if `TRIAL_SEED` asks for another run.
fn repeat_saved_failure(path: &Path) -> Option<Finished> {
    let saved = SavedRun::find(path).unwrap_or_else(fail)?;
    let manifest = &saved.manifest;
    let is_other_seed = std::env::var("TRIAL_SEED").is_ok_and(|seed| seed != manifest.seed.to_string());
    if manifest.failure.is_none() || manifest.needs.is_some() || saved.is_edited() || is_other_seed {
        return None;
    }
    let replay = saved.replay().unwrap_or_else(fail);
    let Repeated { finished, not_reproduced, .. } = saved.repeat(replay, report_now);
    not_reproduced.iter().for_each(|sentence| report_now(sentence));
    Some(finished)
}

/// Saves a failed run, and returns a line that says where.
fn save(finished: &Finished, judged: &Result<(), String>) -> String {
    let mut run = finished.run.clone();
    if judged.is_err() && finished.is_as_expected() {
        run.missed.extend(judged.clone().err());
        run.replay = test_command(run.seed);
    }
    let folder = folder_of(&run);
    match write_run(&folder, &finished.scenario, &run, &finished.history) {
        Ok(_) => format!("saved: {}", folder.display()),
        Err(error) => format!("not saved: {error}; set TRIAL_RUNS to another folder"),
    }
}

/// Where the current test saves this run.
pub(crate) fn folder_of(run: &reports::Run) -> PathBuf {
    let name = Path::new(&run.source).file_stem().unwrap_or_default().display();
    // Tests run in parallel, and their scenarios may have the same name.
    let test = std::thread::current().name().unwrap_or_default().replace("::", "-");
    runs_folder().join(test).join(format!("{name}-{}", run.seed))
}

pub(crate) fn runs_folder() -> PathBuf {
    std::env::var_os("TRIAL_RUNS").map(PathBuf::from).unwrap_or_else(|| {
        // Cargo runs a test from TARGET/PROFILE/deps.
        let program = std::env::current_exe().unwrap_or_default();
        let target = program.ancestors().skip_while(|folder| !folder.ends_with("deps")).nth(2);
        target.unwrap_or(Path::new("target")).join("trial")
    })
}

fn assert_finished(
    finished: &Finished,
    judged: Result<(), String>,
    replay: &str,
    judge: impl Fn(&Finished) -> Result<(), String>,
) {
    let mut missed = finished.run.disappointments();
    missed.extend(judged.clone().err());
    if missed.is_empty() {
        return;
    }
    report_now(&format!("not as expected: {}; replay: {replay}", reports::with_title(&missed[0])));
    let saved = save(finished, &judged);
    let explanation = explain(finished, &judged);
    let verdicts = reports::verdicts(&finished.run);
    let shrunk = shrunk_scenario(finished, judged, judge);
    panic!("{verdicts}\n{shrunk}{saved}\n{explanation}replay: {replay}");
}

/// A line for each reason why the run failed.
pub(crate) fn explain(finished: &Finished, judged: &Result<(), String>) -> String {
    let reasons = finished.reasons().into_iter().map(|(reason, detail)| match reason.promise {
        Some(invariant) => format!("violated: {}: {detail}\n", reports::title(&invariant)),
        None => format!("failed: {}\n", reports::with_title(&detail)),
    });
    reasons.chain(judged.as_ref().err().map(|error| format!("failed: {error}\n"))).collect()
}

/// The smallest scenario with the same failure, as text; empty if none is smaller.
fn shrunk_scenario(
    finished: &Finished,
    judged: Result<(), String>,
    judge: impl Fn(&Finished) -> Result<(), String>,
) -> String {
    let limits = ShrinkLimits::from_environment(SHRINK_DEFAULT).unwrap_or_else(|error| panic!("{error}"));
    let scenario = &finished.scenario;
    let Some(failure) = Failure::of(finished.run.seed, seen(finished, judged)) else { return String::new() };
    let Ok(small) = shrink_spec(scenario.clone(), failure, limits, |scenario, seed| {
        let finished = Runner::new(scenario).run(seed);
        let judged = judge(&finished);
        Ok::<_, Infallible>(seen(&finished, judged))
    });
    if small.scenario.to_toml().len() < scenario.to_toml().len() {
        format!(
            "shrunk scenario with the same failure, found in {} runs:\n\n{}\n",
            small.runs,
            small.scenario.to_toml()
        )
    } else {
        String::new()
    }
}

pub(crate) fn seen(finished: &Finished, judged: Result<(), String>) -> Seen {
    let mut reasons = finished.reasons();
    reasons.extend(judged.err().map(|missed| (Reason::missed(&finished.run.scenario, &missed), missed)));
    Seen { reasons, happened: finished.happened(), ended: finished.ended() }
}

/// The command that repeats the current test with this seed.
pub(crate) fn test_command(seed: u64) -> String {
    // The harness names each thread after its test.
    let thread = std::thread::current();
    let test = thread.name().filter(|name| *name != "main").map(|name| format!(" {name}")).unwrap_or_default();
    format!("TRIAL_SEED={seed} cargo test{test}")
}

/// Calls `run`, and reports the seed if that takes long.
pub(crate) fn report_if_slow<T>(seed: u64, run: impl FnOnce() -> T) -> T {
    let (running, over) = mpsc::channel::<()>();
    let test_command = test_command(seed);
    #[allow(clippy::disallowed_methods, reason = "it watches a run from outside")]
    std::thread::spawn(move || {
        if over.recv_timeout(SLOW_RUN) == Err(RecvTimeoutError::Timeout) {
            report_now(&format!("seed {seed} is still running after {} s; replay: {test_command}", SLOW_RUN.as_secs()));
        }
    });
    let done = run();
    drop(running);
    done
}

/// Writes to standard error directly: `cargo test` captures `eprintln!` until the test has ended.
pub(crate) fn report_now(line: &str) {
    let _closed = writeln!(std::io::stderr(), "trial: {line}");
}

/// Panics with the error, its causes and its remedy. A user's crate has no renderer for them.
pub(crate) fn fail<T>(error: miette::Report) -> T {
    panic!("{error:#}{}", error.help().map(|help| format!(": {help}")).unwrap_or_default())
}

pub(crate) fn read(path: &Path) -> Spec {
    #[allow(clippy::disallowed_methods, reason = "the scenario files of the caller")]
    let text = std::fs::read_to_string(path).unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()));
    Spec::parse(&path.display().to_string(), &text).unwrap_or_else(|error| match error.remedy() {
        Some(remedy) => panic!("{error}: {remedy}"),
        None => panic!("{error}"),
    })
}

/// The seeds of a test, one after the other.
pub(crate) struct Seeds {
    next: Option<u64>,
    last: u64,
    deadline: Option<Instant>,
    /// `TRIAL_SEED` is set, so no other seed may run.
    is_exact: bool,
}

impl Seeds {
    #[allow(clippy::disallowed_methods, reason = "a budget is of real time")]
    pub(crate) fn new(requested: RangeInclusive<u64>, pinned: Option<u64>) -> Seeds {
        let variable = |name: &str| std::env::var(name).ok();
        let overrides = Overrides::read(variable).unwrap_or_else(|error| panic!("{error}"));
        let (first, last) = overrides.seeds(requested, pinned);
        let deadline = overrides.budget.and_then(|budget| Instant::now().checked_add(budget));
        Seeds { next: Some(first), last, deadline, is_exact: overrides.seed.is_some() }
    }
}

impl Iterator for Seeds {
    type Item = u64;

    #[allow(clippy::disallowed_methods, reason = "a budget is of real time")]
    fn next(&mut self) -> Option<u64> {
        let seed = self.next.filter(|seed| *seed <= self.last)?;
        self.next = seed.checked_add(1);
        if self.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            self.next = None;
        }
        Some(seed)
    }
}

/// The settings from environment variables.
#[derive(Debug, Default, PartialEq, Eq)]
struct Overrides {
    seed: Option<u64>,
    seeds: Option<u64>,
    budget: Option<Duration>,
}

impl Overrides {
    fn read(variable: impl Fn(&str) -> Option<String>) -> Result<Overrides, String> {
        let number = |name: &str| -> Result<Option<u64>, String> {
            let wrong = |text: &str| format!("invalid {name}={text}: write a non-negative integer");
            variable(name).map(|text| text.parse().map_err(|_| wrong(&text))).transpose()
        };
        let budget = variable("TRIAL_BUDGET").map(|text| {
            let wrong = |error: scenarios::WordError| format!("invalid TRIAL_BUDGET={text}: {}", error.help);
            text.parse::<Span>().map(|span| span.0).map_err(wrong)
        });
        let overrides =
            Overrides { seed: number("TRIAL_SEED")?, seeds: number("TRIAL_SEEDS")?, budget: budget.transpose()? };
        match overrides.seeds {
            Some(0) => Err("invalid TRIAL_SEEDS=0: write 1 or more".into()),
            _ => Ok(overrides),
        }
    }

    /// The first and the last seed. Only `TRIAL_SEED` overrides a seed that the scenario pins.
    fn seeds(&self, requested: RangeInclusive<u64>, pinned: Option<u64>) -> (u64, u64) {
        let first = *requested.start();
        match (self.seed.or(pinned), self.seeds, self.budget) {
            (Some(seed), _, _) => (seed, seed),
            (None, Some(seeds), _) => (first, first.saturating_add(seeds - 1)),
            (None, None, Some(_)) => (first, u64::MAX),
            (None, None, None) => (first, *requested.end()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn overrides(variable: &[(&str, &str)]) -> Result<(u64, u64), String> {
        let variable =
            |name: &str| variable.iter().find(|(known, _)| *known == name).map(|(_, text)| (*text).to_owned());
        Overrides::read(variable).map(|overrides| overrides.seeds(3..=5, None))
    }

    #[test]
    fn the_environment_sets_the_number_of_seeds() {
        assert_eq!(overrides(&[]), Ok((3, 5)));
        assert_eq!(overrides(&[("TRIAL_SEEDS", "200")]), Ok((3, 202)));
        assert_eq!(overrides(&[("TRIAL_SEED", "17"), ("TRIAL_SEEDS", "200")]), Ok((17, 17)));
        assert_eq!(overrides(&[("TRIAL_BUDGET", "10min")]), Ok((3, u64::MAX)));
        assert_eq!(overrides(&[("TRIAL_BUDGET", "10min"), ("TRIAL_SEEDS", "2")]), Ok((3, 4)));
    }

    #[test]
    fn a_pinned_seed_is_the_only_one_unless_another_is_named() {
        let overrides = |seed, seeds| Overrides { seed, seeds, budget: None }.seeds(3..=5, Some(42));
        assert_eq!(
            (overrides(None, None), overrides(None, Some(9)), overrides(Some(17), None)),
            ((42, 42), (42, 42), (17, 17))
        );
    }

    #[test]
    fn an_invalid_variable_is_named() {
        for (name, text) in [
            ("TRIAL_SEED", "-1"),
            ("TRIAL_SEED", "x"),
            ("TRIAL_SEEDS", "0"),
            ("TRIAL_SEEDS", ""),
            ("TRIAL_BUDGET", "ten"),
        ] {
            let error = overrides(&[(name, text)]).unwrap_err();
            assert!(error.contains(name) && error.contains("write"), "{error}");
        }
    }

    #[test]
    #[allow(clippy::disallowed_methods, reason = "a budget is real time")]
    fn an_exhausted_budget_still_runs_one_seed() {
        let mut seeds = Seeds { next: Some(4), last: u64::MAX, deadline: Some(Instant::now()), is_exact: false };
        assert_eq!((seeds.next(), seeds.next()), (Some(4), None));
    }
}
