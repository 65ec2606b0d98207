//! Scenario files as tests, through `trial run`.

use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use crate::binary::Binary;
use crate::folder::Folder;
use crate::outcome::{Failure, Passed, assert_found, assert_passed, test_command};
use crate::overrides::{Overrides, SHRINK_DEFAULT, span};
use crate::process::{say, watch};
use crate::syntax::has_top_level_key;

/// A run that takes longer may never end, so its seed is logged.
const SLOW_RUN: Duration = Duration::from_secs(5);

/// Runs a scenario file with the seed that it pins, or with seed 1.
///
/// # Panics
/// As [`Scenario::run`].
#[track_caller]
pub fn assert_scenario(file: impl AsRef<Path>) {
    Scenario::new(file).run();
}

/// Runs a scenario file with each of these seeds, unless it pins one.
///
/// # Panics
/// As [`Scenario::run`].
#[track_caller]
pub fn assert_scenario_seeds(file: impl AsRef<Path>, seeds: RangeInclusive<u64>) {
    Scenario::new(file).seeds(seeds).run();
}

/// A scenario file: a simulated cluster with simulated clients and faults.
#[derive(Clone, Debug)]
#[must_use = "a scenario does nothing until it is run"]
pub struct Scenario {
    file: PathBuf,
    seeds: RangeInclusive<u64>,
    flags: Vec<OsString>,
}

impl Scenario {
    /// A relative path starts at the package's folder, where cargo runs its tests.
    pub fn new(file: impl AsRef<Path>) -> Scenario {
        Scenario { file: file.as_ref().into(), seeds: 1..=1, flags: Vec::new() }
    }

    /// The seeds to run, unless the file pins one. A seed that misses only a goal is followed by further ones.
    pub fn seeds(self, seeds: RangeInclusive<u64>) -> Scenario {
        Scenario { seeds, ..self }
    }

    /// Changes a value of the file, as in `.set("cluster.brokers", 5)`.
    pub fn set(mut self, key: &str, value: impl std::fmt::Display) -> Scenario {
        self.flags.push(format!("--set={key}={value}").into());
        self
    }

    /// Plants a bug in every broker, such as `ack-before-sync`.
    pub fn plant(mut self, bug: &str) -> Scenario {
        self.flags.push(format!("--plant={bug}").into());
        self
    }

    /// Runs the seeds until one fails.
    ///
    /// # Panics
    /// Unless every run goes as the file expects. The message has the violation, the smallest scenario that still
    /// fails, the path of the report and the replay command.
    #[track_caller]
    pub fn run(&self) {
        assert_passed(self.try_run());
    }

    /// Runs the seeds until one violates the invariant with this key, and returns that failure without shrinking it.
    ///
    /// # Panics
    /// If all seeds pass, or one fails for another reason.
    #[track_caller]
    pub fn run_expecting(&self, invariant: &str) -> Failure {
        assert_found(self.run_seeds(Duration::ZERO), invariant)
    }

    /// As [`Scenario::run`], without a panic.
    ///
    /// # Errors
    /// If a run fails, or cannot be started.
    pub fn try_run(&self) -> Result<Passed, Failure> {
        self.run_seeds(SHRINK_DEFAULT)
    }

    fn run_seeds(&self, shrink_default: Duration) -> Result<Passed, Failure> {
        let overrides = Overrides::from_environment()?;
        let text = std::fs::read_to_string(&self.file);
        let text = text.map_err(|error| format!("cannot read {}: {error}", self.file.display()))?;
        let is_pinned = has_top_level_key(&text, "seed") || self.sets_seed();
        let (binary, mut passed) = (Binary::get()?, Passed::default());
        let mut left = Some(overrides.seeds(Some(&self.seeds))?);
        while let Some(seeds) = left {
            let seed = seeds.first.unwrap_or(1);
            let flag = match overrides.seed {
                None if is_pinned => None,
                // Unlike `--seed`, this lets `trial` go on to a seed that reaches the goals. TOML has no larger number.
                None if i64::try_from(seed).is_ok() => Some(format!("--set=seed={seed}")),
                _ => Some(format!("--seed={seed}")),
            };
            let run = self.run_seed(binary, flag.map(|flag| (seed, flag)))?;
            if run.as_expected {
                passed.seeds.push(run.seed);
            } else {
                return Err(self.explain(binary, run, overrides.shrink.unwrap_or(shrink_default)));
            }
            left = seeds.after(1, seed).filter(|_| !is_pinned);
        }
        Ok(passed)
    }

    fn sets_seed(&self) -> bool {
        self.flags.iter().any(|flag| flag.to_string_lossy().starts_with("--set=seed="))
    }

    /// `seed` comes with the flag that selects it. None is the pinned one.
    fn run_seed(&self, binary: &Binary, seed: Option<(u64, String)>) -> Result<Run, Failure> {
        let (seed, flag) = seed.unzip();
        let notice = match seed {
            Some(seed) => format!("seed {seed} is still running after 5 s; replay: {}", test_command(seed)),
            None => format!("{} is still running after 5 s", self.file.display()),
        };
        let report = |time| {
            if time == SLOW_RUN {
                say(&notice);
            }
        };
        let arguments = self.arguments(flag.into_iter().chain(["--json".into()]).map(OsString::from).collect());
        let ended = watch(SLOW_RUN, &report, || binary.run(&arguments))?;
        let run = Run::read(&ended.stdout).filter(|run| ended.status.code() == Some(i32::from(!run.as_expected)));
        run.inspect(|_| ended.warn()).ok_or_else(|| match seed.filter(|_| ended.status.code() != Some(2)) {
            Some(seed) => Failure::of_seed(seed, binary.no_verdict(&ended)),
            None => binary.no_verdict(&ended).into(),
        })
    }

    fn arguments(&self, more: Vec<OsString>) -> Vec<OsString> {
        // An absolute path is neither a flag nor the name of a built-in scenario, and works in any folder.
        let file = std::path::absolute(&self.file).unwrap_or(self.file.clone());
        [vec!["run".into(), file.into()], self.flags.clone(), more].concat()
    }

    /// The verdict stands, even if the report or the shrinking fails.
    fn explain(&self, binary: &Binary, run: Run, shrink: Duration) -> Failure {
        let mut failure = Failure::of_seed(run.seed, format!("not as expected: {}\n\n", run.reasons.join("; ")));
        failure.findings = run.violated;
        if let Err(error) = self.add_report(binary, run.seed, shrink, &mut failure) {
            failure.text += &format!("no report: {error}\n");
        }
        failure
    }

    /// A run repeats exactly, so only a failing one needs to pay for a report.
    fn add_report(&self, binary: &Binary, seed: u64, shrink: Duration, failure: &mut Failure) -> Result<(), String> {
        let folder = Folder::claim()?;
        let out = folder.path.clone();
        folder.keep();
        let again = vec![format!("--seed={seed}").into(), "--report".into(), out.clone().into()];
        let ended = binary.run(&self.arguments(again))?;
        let saved = out.join(format!("{}-{seed}", self.file.file_stem().unwrap_or_default().display()));
        if ended.status.code() != Some(1) {
            return Err(binary.no_verdict(&ended));
        }
        failure.report = Some(saved.join("report.html")).filter(|page| page.is_file());
        if !shrink.is_zero() {
            let limit = format!("--for={}", span(shrink));
            let shrunk = binary.run(&["shrink".into(), saved.into(), limit.into(), "--out".into(), out.into()])?;
            // A missed goal or bound cannot be shrunk.
            if shrunk.status.code() == Some(1) {
                failure.text += &format!("{}\n", shrunk.stdout);
            }
        }
        failure.text += &ended.stdout;
        Ok(())
    }
}

/// What `trial run --json` says about a run.
struct Run {
    seed: u64,
    as_expected: bool,
    reasons: Vec<String>,
    violated: Vec<String>,
}

impl Run {
    fn read(json: &str) -> Option<Run> {
        let run: Value = serde_json::from_str(json).ok()?;
        let text = |value: &Value| value.as_str().map(String::from);
        let violated = run["promises"].as_array()?.iter().filter(|invariant| invariant["verdict"] == "broken");
        Some(Run {
            seed: run["seed"].as_u64()?,
            as_expected: run["as_expected"].as_bool()?,
            reasons: run["disappointments"].as_array()?.iter().filter_map(text).collect(),
            violated: violated.filter_map(|invariant| text(&invariant["name"])).collect(),
        })
    }
}
