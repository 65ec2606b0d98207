//! `trial test`: runs an application against a simulated cluster under faults, and judges what it did.
//!
//! ```text
//! options, file, feeds   what to run, from flags or from a TOML file
//! topic_schemas          the schema files of topics
//! ineffective            the options that can have no effect
//! run                    one seed: the cluster of `serve`, the `processes`, and the user's `shell` commands
//! edges, wiring          the sources, sinks and dependencies, and their addresses in one run
//! support                runs the `dependencies`, and each command of a source or a sink as a `task`
//! machine, simulated     the loops that run the processes in real and in simulated time
//! diverted               the connections to other services that the tracer has found
//! time, repeat           which of the two a seed gets, and whether it repeats
//! explore                one fault at each request of a processing cycle
//! lab                    the options and the limits of a lab's stage
//! shrink, results        the smallest failing run, and what is printed and saved
//! status, untested       what a run waits for, and what a pass has not tried
//! ```
#![allow(clippy::disallowed_methods, reason = "the application is real processes, and its results are real files")]

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod connecting;
mod dependencies;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod diverted;
mod edges;
mod explore;
mod feeds;
mod file;
mod ineffective;
mod lab;
mod log_times;
mod machine;
mod options;
mod owners;
mod processes;
mod repeat;
mod results;
mod run;
pub(crate) mod shell;
mod shrink;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod simulated;
mod status;
mod support;
mod task;
mod time;
mod topic_schemas;
mod untested;
mod wiring;

#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
mod simulated {
    use super::machine::Ended;
    use super::time::Attempt;

    pub(super) type Costs = serde_json::Value;

    pub(super) fn run<A, C, I>(_application: A, _cluster: C, _is_interrupted: I) -> miette::Result<Attempt<Ended>> {
        Ok(Attempt::NeedsRealTime("simulated time needs Linux on x86-64".into()))
    }
}

use std::panic::resume_unwind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use audit::Kind;
use miette::{bail, miette};
use model::sorted::SortedMap;
use parking_lot::{Mutex, RwLock};
use scenarios::Spec;

pub use self::edges::{Dependency, Sink, Source};
use self::explore::Exploration;
pub use self::feeds::FeedSpec;
pub use self::options::{COPIES_MAX, JOBS_MAX, Options, SEEDS_MAX, Service, Variable};
pub use self::repeat::Date;
use self::repeat::{Given, SavedCosts};
pub use self::results::Results;
use self::results::Run;
pub use self::time::TimeMode;
pub use self::topic_schemas::TopicSchema;
use crate::real::Broker;
pub use crate::released::application::*;
use crate::serve::{FaultProfile, Plan, Terminator};
use runner::files;

/// Runs the test that a TOML file describes, as `trial test FILE` does.
///
/// ```no_run
/// # use gateway as trial;
/// trial::assert_application("tests/orders.toml");
/// ```
///
/// # Panics
/// With the findings and the place of the recording if a seed fails, and if the file is not valid.
#[track_caller]
pub fn assert_application(file: impl AsRef<Path>) {
    let results = Options::read(file.as_ref()).and_then(|options| Test::new(options).run(&|_| {}));
    let results = results.unwrap_or_else(|error| panic!("{error:?}"));
    assert!(results.has_passed(), "the application failed:\n{}", results.failures());
}

/// Runs an application under faults, as `trial test` does.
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
    /// A status update.
    Progress(&'a str),
    /// A problem that does not stop the test.
    Warning(&'a str),
}

/// What all runs of a test share.
struct Runner<'a> {
    options: &'a Options,
    scenario: Spec,
    terminator: Option<Arc<Terminator>>,
    /// None: the cluster is simulated.
    broker: Option<Broker>,
    /// Those of `--costs`.
    saved_costs: Option<SavedCosts>,
    /// False once a run has shown that it does not work.
    has_simulated_time: AtomicBool,
    is_interrupted: &'a AtomicBool,
    say: &'a (dyn Fn(Message<'_>) + Sync),
}

/// One run of a test.
struct Case {
    seed: u64,
    name: String,
    /// Its name begins with a word of four letters, which other runs of the seed replace.
    folder: String,
    plan: Plan,
}

impl Test {
    /// Prepares a test without starting anything.
    pub fn new(options: Options) -> Test {
        Test { options, is_interrupted: AtomicBool::new(false), running: RwLock::new(()) }
    }

    /// Runs the seeds until one fails, shrinks that one, and writes the files of the results.
    ///
    /// # Errors
    /// If the options are not valid, a command cannot be run, or a file cannot be written.
    pub fn run(&self, say: &(dyn Fn(Message<'_>) + Sync)) -> miette::Result<Results> {
        let _running = self.running.read();
        let (runner, plan) = Runner::new(&self.options, &self.is_interrupted, say)?;
        // In simulated time a thread collects all its children, and the caller's may have others.
        let results = std::thread::scope(|scope| {
            scope.spawn(|| runner.run_all(plan)).join().unwrap_or_else(|panic| resume_unwind(panic))
        });
        runner.check_interruption().and(results)
    }

    /// Makes [`Test::run`] return an error, and waits until it has killed its processes and saved what it has.
    /// The processes have groups of their own, so ctrl-c does not reach them.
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
        options.load_schemas(&mut plan)?;
        let mut named = files::served_scenario(options.scenario.as_deref(), &options.settings)?;
        plan.complete(&mut named.scenario);
        let scenario = Spec::parse_ground(&named.source, &named.scenario.to_toml())?;
        options.check_names(&scenario)?;
        let broker = options.on.as_ref().map(Broker::find).transpose()?;
        if let Some(name) = broker.as_ref().map(|broker| broker.profile().name) {
            runner::real::check(&scenario, &named.source)?;
            let limits = "no run replays, and the invariants that need the brokers' trace are not checked";
            say(Message::Progress(&format!("the cluster is real processes of {name}: {limits}")));
        }
        for feed in &options.feeds {
            feed.check_records(&plan.feed_contents[feed.topic()], &scenario)?;
        }
        let host = options.listen.map(|address| address.ip().to_string());
        let hosts: Vec<&str> = host.as_deref().into_iter().chain(["localhost", "127.0.0.1", "::1"]).collect();
        let (users, terminator) =
            options.security.as_ref().map(|security| security.prepare(&hosts)).transpose()?.unzip();
        plan.users = users.unwrap_or_default();
        let (terminator, has_simulated_time) = (terminator.map(Arc::new), (options.time == TimeMode::Simulated).into());
        let (ports, needed) = (options.ports.len(), scenario.cluster.brokers as usize + 1);
        // That of the registry may follow, and those of other edges.
        if ports != 0 && (ports < needed || needed + 1 < ports && plan.edges.len() == 1) {
            bail!(
                help = "give the bootstrap port and one for each broker",
                "the cluster needs {needed} ports, not {ports}"
            );
        }
        let saved_costs = SavedCosts::read(options, say)?;
        Ok((
            Runner { options, scenario, terminator, broker, saved_costs, has_simulated_time, is_interrupted, say },
            plan,
        ))
    }

    fn run_all(&self, mut plan: Plan) -> miette::Result<Results> {
        let options = self.options;
        let needs_reference = options.explores || !plan.checks.comparisons.is_empty();
        let mut reference = needs_reference.then(|| self.run_reference(&mut plan)).transpose()?;
        if let Some(failed) = reference.take_if(|run| run.has_failed()) {
            return Results::write(options, None, vec![failed], None);
        }
        if let Some((message, help)) = plan.checks.unfit_comparison().as_ref().and_then(|text| text.split_once("; ")) {
            bail!(help = help.to_owned(), "{message}");
        }
        let exploration = reference.as_mut().and_then(|run| run.cycle.take()).map(Exploration::new);
        let runs = match &exploration {
            None => self.run_each(options.seeds, &|index| {
                let seed = options.seed.wrapping_add(index);
                Case { seed, name: format!("seed {seed}"), folder: format!("seed-{seed}"), plan: plan.clone() }
            })?,
            Some(all) if all.faults.is_empty() => {
                bail!(help = "give it input with --feed", "the application neither wrote nor fetched a record")
            }
            Some(all) => self.run_each(all.faults.len() as u64, &|index| {
                let (name, plan) = (all.faults[index as usize].clone(), all.plan(index as usize, &plan));
                Case { seed: options.seed, name, folder: format!("step-{}", index + 1), plan }
            })?,
        };
        Results::write(options, reference, runs, exploration)
    }

    /// Runs the application without faults, and adds the outputs that are to be compared to the plan.
    fn run_reference(&self, plan: &mut Plan) -> miette::Result<Run> {
        let has_faults =
            plan.test.as_ref().is_some_and(|test| test.profile != FaultProfile::None || !test.faults.is_empty());
        let mut calm = Plan { has_long_faults: false, ..plan.clone() };
        if let Some(test) = &mut calm.test {
            (test.profile, test.faults) = (FaultProfile::None, Vec::new());
        }
        // The other runs need all of its work.
        calm.checks.accepted.retain(|entry| !entry.is_for(Kind::Stall));
        let baselines = Some(&mut plan.checks).filter(|checks| !checks.comparisons.is_empty());
        let (seed, folder) = (self.options.seed, self.options.out.join(self.folder_name("reference".into())));
        let given = self.given(seed);
        let given = if has_faults { Given { costs: None, ..given } } else { given };
        let mut run = self.run((seed, given), &calm, &folder, baselines)?;
        let name = std::mem::replace(&mut run.name, "reference without faults".into());
        (self.say)(Message::Run(&run.text()));
        run.name = name;
        Ok(run)
    }

    /// Runs the cases until none is left or one has failed. Returns the runs in their order.
    fn run_each(&self, count: u64, case: &(dyn Fn(u64) -> Case + Sync)) -> miette::Result<Vec<Run>> {
        // No thread counts that far, so only the first failure sees a lower number.
        const STOPPED: u64 = u64::MAX / 2;
        let (next, runs) = (AtomicU64::new(0), Mutex::new(SortedMap::new()));
        let stops = |run: &Run| {
            let is_last = run.has_failed() && (!self.options.keeps_going || self.check_interruption().is_err());
            is_last && next.swap(STOPPED, Ordering::Relaxed) < STOPPED
        };
        let run_one = |index| {
            let Case { seed, name, folder, plan } = case(index);
            let run =
                self.run((seed, self.given(seed)), &plan, &self.options.out.join(self.folder_name(folder)), None)?;
            let was_first = stops(&run);
            let mut run = self.check_repetition(run, &plan)?;
            run.name = name;
            (self.say)(Message::Run(&run.text()));
            if (was_first || stops(&run)) && !self.options.explores {
                run.shrunk = shrink::shrink(self, &plan, &run)?.map(Box::new);
            }
            runs.lock().insert(index, run);
            Ok::<_, miette::Report>(())
        };
        let work = || {
            let mut indexes =
                std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|index| *index < count);
            indexes.try_for_each(run_one).inspect_err(|_| next.store(STOPPED, Ordering::Relaxed))
        };
        std::thread::scope(|scope| {
            let jobs: Vec<_> = (0..self.options.jobs.min(count)).map(|_| scope.spawn(work)).collect();
            jobs.into_iter().try_for_each(|job| job.join().unwrap_or_else(|panic| resume_unwind(panic)))
        })?;
        Ok(runs.into_inner().into_values().collect())
    }

    fn check_interruption(&self) -> miette::Result<()> {
        if self.is_interrupted.load(Ordering::SeqCst) { Err(miette!("the test was interrupted")) } else { Ok(()) }
    }
}
