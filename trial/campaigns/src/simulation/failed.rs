//! A failed run of a [`Simulation`](super::Simulation): its message, its shrinking and its explanation.

use std::convert::Infallible;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use evidence::What;
use runner::files::write_file;
use runner::{Branch, Finished, Fork};
use scenarios::Spec;

use super::{determinism, log, threads};
use crate::assert::{SHRINK_DEFAULT, explain, folder_of, seen, test_command};
use crate::files::write_run;
use crate::replay::Replay;
use crate::shrink::{Failure, Seen, ShrinkLimits, shrink_spec};
use crate::why::Inquiry;

/// Enough to tell a failure in most forks from one in few.
const FORKS_PER_EVENT: u64 = 6;
const FAULTS_SHOWN_MAX: usize = 10;
const LOG_LINES_SHOWN_MAX: usize = 12;

/// A run that violated an invariant, missed an expectation, or was not deterministic.
///
/// ```
/// # use campaigns as trial;
/// let simulation = trial::Simulation::from_file("scenarios/orders.toml").plant(trial::Bug::AckWrongOffset);
/// let failed = simulation.run(1).unwrap_err().shrink();
/// assert!(failed.to_string().contains("The shrunk scenario"));
/// assert!(failed.report().contains("<html"));
/// ```
pub struct FailedRun {
    replay: Box<Replay>,
    finished: Box<Finished>,
    /// Why the run cannot be repeated. Its verdicts then mean little.
    obstacle: Option<String>,
    is_shrunk: bool,
    /// The seed before any shrinking, and the command that repeats the test with it.
    origin: Box<(u64, String)>,
    /// Not taken lazily: `println!` holds a lock while it formats, and the application may print too.
    log: Vec<String>,
    /// Where its report is, or why it could not be written. None before it is given to the user.
    saved: Option<Box<Result<PathBuf, String>>>,
}

impl FailedRun {
    fn new(replay: Replay, finished: Finished, obstacle: Option<String>) -> FailedRun {
        let (origin, log) =
            (Box::new((replay.seed, test_command(replay.seed))), log::capture(&replay, &finished.run.digest));
        FailedRun {
            replay: replay.into(),
            finished: finished.into(),
            obstacle,
            is_shrunk: false,
            origin,
            log,
            saved: None,
        }
    }

    /// Writes its report and its other files.
    pub(super) fn save(self) -> FailedRun {
        let Finished { scenario, run, history, .. } = &*self.finished;
        // One test may have several simulations, and the threads of tests need not have names.
        let mut folder = folder_of(run);
        folder.as_mut_os_string().push(format!("-{}", run.digest));
        let mut run = run.clone();
        run.missed.extend(self.obstacle.clone());
        let saved = write_run(&folder, scenario, &run, history).and_then(|page| {
            if !self.log.is_empty() {
                write_file(&page, reports::run_page_with_log(scenario, &run, history, &self.log).as_bytes())?;
            }
            Ok(page)
        });
        FailedRun { saved: Some(Box::new(saved.map_err(|error| format!("{error:#}")))), ..self }
    }

    /// Runs it twice. `call` tells the user how to repeat it.
    pub(super) fn check(replay: Replay, call: String) -> Result<Finished, FailedRun> {
        let first = determinism::record(&replay);
        FailedRun::confirm(replay, first, call)
    }

    /// The same after the first run.
    pub(super) fn confirm(replay: Replay, mut first: Finished, call: String) -> Result<Finished, FailedRun> {
        let second = determinism::record(&replay);
        // Some of these causes, such as a global subscriber, show only in the second run.
        let unsupported = second.run.missed.iter().find(|missed| missed.contains(sim::UNSUPPORTED)).cloned();
        let difference = unsupported.or_else(|| determinism::difference(&first, &second));
        let obstacle = difference.or(first.branch.errors.first().cloned());
        (first.run.replay, first.recording) = (call, None);
        if obstacle.is_none() && first.is_as_expected() {
            return Ok(first);
        }
        Err(FailedRun::new(replay, first, obstacle))
    }

    pub(super) fn unrepeatable(replay: Replay, passed: Finished) -> FailedRun {
        let obstacle =
            format!("a run is not deterministic: it failed once, and then passed. {}", determinism::remedy());
        FailedRun::new(replay, passed, Some(obstacle))
    }

    /// Its scenario, seed, verdicts and trace.
    pub fn finished(&self) -> &Finished {
        &self.finished
    }

    /// The faults that [`explore`](super::Simulation::explore) placed, for [`replay`](super::Simulation::replay).
    pub fn forks(&self) -> Vec<String> {
        self.replay.forks.iter().map(Fork::to_string).collect()
    }

    /// What the applications have logged with `tracing`, from level `DEBUG` up: the last 50,000 events.
    pub fn log(&self) -> &[String] {
        &self.log
    }

    /// The run as one HTML page, with its [log](Self::log).
    pub fn report(&self) -> String {
        reports::run_page_with_log(&self.finished.scenario, &self.finished.run, &self.finished.history, self.log())
    }

    /// Where that page was written: below `TRIAL_RUNS`, by default `target/trial`. None if that has failed.
    pub fn report_path(&self) -> Option<&Path> {
        self.saved.as_deref()?.as_deref().ok()
    }

    /// The same failure in the smallest scenario that is found within `TRIAL_SHRINK`, by default ten seconds. A run
    /// with forks stays as it is, since their steps would move.
    ///
    /// # Panics
    /// If `TRIAL_SHRINK` is not a duration.
    #[must_use]
    pub fn shrink(self) -> FailedRun {
        let limits = ShrinkLimits::from_environment(SHRINK_DEFAULT).unwrap_or_else(|error| panic!("{error}"));
        let can_shrink = self.obstacle.is_none() && self.replay.forks.is_empty() && !limits.time.is_zero();
        let Some(failure) = Failure::of(self.replay.seed, seen(&self.finished, Ok(()))).filter(|_| can_shrink) else {
            return self;
        };
        let with = |scenario, seed| Replay { scenario, seed, ..(*self.replay).clone() };
        let run = |scenario: &Spec, seed| with(scenario.clone(), seed).run(&Branch::default());
        let passes_without_faults = |scenario: &Spec, seed| {
            let mut scenario = scenario.clone();
            scenario.set_faults([]);
            run(&scenario, seed).is_as_expected()
        };
        // An invariant that demands progress would also fail in a scenario that is merely too short.
        let needs_faults =
            !self.replay.code.invariants.is_empty() && passes_without_faults(&self.replay.scenario, self.replay.seed);
        let Ok(shrunk) = shrink_spec(self.replay.scenario.clone(), failure, limits, |scenario, seed| {
            let seen = seen(&run(scenario, seed), Ok(()));
            let counts = seen.reasons.is_empty() || !needs_faults || passes_without_faults(scenario, seed);
            Ok::<_, Infallible>(if counts { seen } else { Seen::default() })
        });
        let seed = shrunk.scenario.seed.unwrap_or(self.replay.seed);
        match FailedRun::check(with(shrunk.scenario, seed), self.finished.run.replay.clone()) {
            Err(smaller) => {
                let smaller = FailedRun { is_shrunk: true, origin: self.origin, ..smaller };
                if self.saved.is_some() { smaller.save() } else { smaller }
            }
            Ok(_) => self,
        }
    }

    /// What `trial why` prints: the event after which forks of the run fail too. It forks for up to `time`.
    pub fn why(&self, time: Duration) -> String {
        let mut branch = self.replay.branch(&[]);
        branch.list_changes = true;
        let original = self.replay.run(&branch);
        let Some(mut inquiry) = Inquiry::trace(&original).filter(|_| self.obstacle.is_none()) else {
            return self.to_string();
        };
        let run_all = |branches: &[Branch]| Ok(threads::run_all(&self.replay, branches).collect());
        match inquiry.fork(&self.replay, FORKS_PER_EVENT, time, run_all) {
            Ok(_) => inquiry.explanation.text(&original.run).replace("raise --for", "give it more"),
            Err(error) => error.to_string(),
        }
    }
}

impl fmt::Display for FailedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Finished { run, scenario, .. } = &*self.finished;
        match &self.obstacle {
            Some(obstacle) => writeln!(f, "{obstacle}")?,
            None => f.write_str(&explain(&self.finished, &Ok(())))?,
        }
        let mut faults = run.entries.iter().filter_map(|entry| match &entry.what {
            What::FaultBegan { text, .. } => Some((entry.time.seconds(), text)),
            _ => None,
        });
        for (seconds, text) in faults.by_ref().take(FAULTS_SHOWN_MAX) {
            writeln!(f, "  fault   at {seconds:.3} s: {text}")?;
        }
        if let more @ 1.. = faults.count() {
            writeln!(f, "          and {more} more")?;
        }
        let (earlier, last) = self.log().split_at(self.log().len().saturating_sub(LOG_LINES_SHOWN_MAX));
        if !earlier.is_empty() {
            writeln!(
                f,
                "  log     the last {} of {} lines; .log() and .report() have all",
                last.len(),
                self.log().len()
            )?;
        }
        last.iter().try_for_each(|line| writeln!(f, "  log     {line}"))?;
        let (seed, command) = &*self.origin;
        writeln!(f, "  seed    {seed}")?;
        writeln!(f, "  replay  {}", run.replay)?;
        if *command != run.replay {
            writeln!(f, "  test    {command}")?;
        }
        match self.saved.as_deref() {
            Some(Ok(page)) => writeln!(f, "  report  {}", page.display())?,
            Some(Err(error)) => writeln!(f, "  report  not saved: {error}; set TRIAL_RUNS to another folder")?,
            None => {}
        }
        if self.is_shrunk {
            write!(f, "\nThe shrunk scenario, for .run({}):\n\n{}", run.seed, scenario.to_toml())?;
        }
        Ok(())
    }
}

/// The same as `Display`, because `unwrap` and the test harness print this.
impl fmt::Debug for FailedRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for FailedRun {}
