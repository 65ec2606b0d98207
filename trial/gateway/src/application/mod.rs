//! `trial test`: runs an application against a simulated cluster under faults, and judges what it did.
//!
//! ```text
//! options, file, feeds   what to run, from flags or from a TOML file
//! run                    one seed: the cluster of `serve`, the `processes`, and the user's `shell` commands
//! shrink, results        the smallest failing run, and what is printed and saved
//! ```
#![allow(clippy::disallowed_methods, reason = "the application runs in real time, and its results are real files")]

mod feeds;
mod file;
mod options;
mod owners;
mod processes;
mod results;
mod run;
mod shell;
mod shrink;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use miette::miette;
use parking_lot::{Mutex, RwLock};
use scenarios::ExtendedScenario;

pub use self::feeds::ExtendedFeed;
pub use self::options::{COPIES_MAX, JOBS_MAX, Options, SEEDS_MAX, Service, Variable};
pub use self::results::Results;
use self::results::Run;
use crate::serve::{FaultProfile, Plan, Terminator};
use runner::files;

/// Runs the test that a TOML file describes, as `trial test FILE` does.
///
/// # Panics
/// With the findings and the place of the recording if a seed fails, and if the file is not valid.
#[track_caller]
pub fn assert_application(file: impl AsRef<Path>) {
    let results = Options::read(file.as_ref()).and_then(|options| Test::new(options).run(&|_| {}));
    let results = results.unwrap_or_else(|error| panic!("{error:?}"));
    assert!(results.has_passed(), "the application failed:\n{}", results.failures());
}

pub struct Test {
    options: Options,
    is_interrupted: AtomicBool,
    /// Is read-locked while processes may be running.
    running: RwLock<()>,
}

/// What a test says while it runs.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Message<'a> {
    /// The lines about a run that has ended.
    Run(&'a str),
    Progress(&'a str),
    Warning(&'a str),
}

/// What all runs of a test share.
struct Runner<'a> {
    options: &'a Options,
    scenario: ExtendedScenario,
    terminator: Option<Arc<Terminator>>,
    is_interrupted: &'a AtomicBool,
    say: &'a (dyn Fn(Message<'_>) + Sync),
}

impl Test {
    pub fn new(options: Options) -> Test {
        Test { options, is_interrupted: AtomicBool::new(false), running: RwLock::new(()) }
    }

    /// Runs the seeds until one fails, shrinks that one, and writes the files of the results.
    ///
    /// # Errors
    /// If the options are not valid, a command cannot be run, or a file cannot be written.
    pub fn run(&self, say: &(dyn Fn(Message<'_>) + Sync)) -> miette::Result<Results> {
        let _running = self.running.read();
        let (runner, mut plan) = Runner::new(&self.options, &self.is_interrupted, say)?;
        let reference = (!plan.checks.comparisons.is_empty()).then(|| runner.run_reference(&mut plan)).transpose()?;
        if let Some(failed) = reference.flatten() {
            return Results::write(&self.options, vec![failed]);
        }
        let (next, runs) = (AtomicU64::new(0), Mutex::new(Vec::new()));
        let work =
            || runner.run_seeds(&plan, &next, &runs).inspect_err(|_| next.store(u64::MAX / 2, Ordering::Relaxed));
        std::thread::scope(|scope| {
            let jobs: Vec<_> = (0..self.options.jobs.min(self.options.seeds)).map(|_| scope.spawn(work)).collect();
            jobs.into_iter().try_for_each(|job| job.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })?;
        runner.check_interruption()?;
        Results::write(&self.options, runs.into_inner())
    }

    /// Makes [`Test::run`] return an error, and waits until it has killed its processes. They have process groups of
    /// their own, so ctrl-c does not reach them.
    pub fn interrupt(&self) {
        self.is_interrupted.store(true, Ordering::SeqCst);
        let _all_are_killed = self.running.write();
    }
}

impl<'a> Runner<'a> {
    fn new(
        options: &'a Options,
        is_interrupted: &'a AtomicBool,
        say: &'a (dyn Fn(Message<'_>) + Sync),
    ) -> miette::Result<(Runner<'a>, Plan)> {
        options.check().map_err(|mistake| miette!(help = mistake.help, "{}", mistake.message))?;
        let mut plan = options.plan();
        for feed in &options.feeds {
            plan.feed_contents.insert(feed.topic().into(), feed.load(options, is_interrupted)?);
        }
        let mut named = files::served_scenario(options.scenario.as_deref(), &options.settings)?;
        plan.complete(&mut named.scenario);
        let scenario = ExtendedScenario::parse_ground(&named.source, &named.scenario.to_toml())?;
        for feed in &options.feeds {
            feed.check_records(&plan.feed_contents[feed.topic()], &scenario)?;
        }
        let host = options.listen.map(|address| address.ip().to_string());
        let hosts: Vec<&str> = host.as_deref().into_iter().chain(["localhost", "127.0.0.1", "::1"]).collect();
        let (users, terminator) =
            options.security.as_ref().map(|security| security.prepare(&hosts)).transpose()?.unzip();
        plan.users = users.unwrap_or_default();
        Ok((Runner { options, scenario, terminator: terminator.map(Arc::new), is_interrupted, say }, plan))
    }

    /// Runs the application without faults, and adds its outputs to the plan. Returns that run if it fails.
    fn run_reference(&self, plan: &mut Plan) -> miette::Result<Option<Run>> {
        let mut calm = plan.clone();
        if let Some(test) = &mut calm.test {
            (test.profile, test.faults) = (FaultProfile::None, Vec::new());
        }
        let folder = self.options.out.join("reference");
        let run = self.run(self.options.seed, &calm, &folder, Some(&mut plan.checks))?;
        (self.say)(Message::Run(&run.text("reference without faults")));
        Ok(Some(run).filter(Run::has_failed))
    }

    /// Takes seeds from `next` until none is left or one has failed. The first failure is shrunk.
    fn run_seeds(&self, plan: &Plan, next: &AtomicU64, runs: &Mutex<Vec<Run>>) -> miette::Result<()> {
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            if self.options.seeds <= index {
                return Ok(());
            }
            let seed = self.options.seed.wrapping_add(index);
            let mut run = self.run(seed, plan, &self.options.out.join(format!("seed-{seed}")), None)?;
            (self.say)(Message::Run(&run.text(&format!("seed {seed}"))));
            // No thread counts that far, so only the first failure sees a lower number.
            if run.has_failed() && next.swap(u64::MAX / 2, Ordering::Relaxed) < u64::MAX / 2 {
                run.shrunk = shrink::shrink(self, plan, &run)?.map(Box::new);
            }
            runs.lock().push(run);
        }
    }

    fn check_interruption(&self) -> miette::Result<()> {
        if self.is_interrupted.load(Ordering::SeqCst) { Err(miette!("the test was interrupted")) } else { Ok(()) }
    }
}
