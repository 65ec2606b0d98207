//! Worker processes. Each executes one run after the other, so that a crash harms neither other runs nor the campaign.
//!
//! ```text
//! fuzz, shrink ── Job ────────▶ trial worker ── RunResult ────▶    one line of JSON each
//! hunt ────────── BranchJob ──▶ trial worker ── RunResult ────▶
//! explore, why ── BranchJob ──▶ trial worker ── BranchResult ─▶
//! sweep ───────── a scenario ─▶ trial worker ── SeedResult ───▶
//! play ────────── moves ──────▶ trial worker ── Played ───────▶
//! ```
//! A run that kills its process (an abort, a stack that overflows, a task that never waits) is a result too:
//! [`Response::Died`].

mod pool;
mod shrinker;

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use evidence::Excuse;
use invariants::Outcome;
use miette::{IntoDiagnostic, WrapErr, miette};
use model::Bug;
use reports::internal::{SeedResult, Service};
use runner::{Branch, Finished, Fork, Options, Reason, Runner};
use rustix::time::{ClockId, clock_gettime};
use scenarios::{Generator, Happened, Spec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub use self::pool::Pool;
pub(crate) use self::shrinker::seen;
pub use self::shrinker::{Shrinker, shrink_run};
use crate::exit::Exit;
use crate::files::write_report;
use crate::play::{Played, Position, RUN_CPU_MAX};
use crate::replay::BranchResult;

/// SIGINT and SIGTERM, which reach the workers and the campaign alike.
const INTERRUPTS: [i32; 2] = [2, 15];

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Notes that a signal is about to end this process. True if one came before.
pub fn note_interrupt() -> bool {
    IS_INTERRUPTED.swap(true, Ordering::SeqCst)
}

/// How many runs this machine can do at once.
pub fn cores() -> u64 {
    std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64)
}

/// The CPU time of this process so far.
pub fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().unwrap_or_default()
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    Run(Job),
    Probe(BranchJob),
    Branch(BranchJob),
    Measure { scenario: String, seed: u64 },
    Play(Position),
}

/// A branch of a run, without a trace.
#[derive(Clone, Serialize, Deserialize)]
struct BranchJob {
    /// The text of a scenario file.
    scenario: String,
    seed: u64,
    plant: Option<Bug>,
    branch: Branch,
}

/// One run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) seed: u64,
    pub(crate) what: ScenarioSource,
    pub(crate) plant: Option<Bug>,
    #[serde(default)]
    pub(crate) forks: Vec<Fork>,
    /// What the scenario is called in replay commands.
    pub(crate) source: String,
    /// Where a report goes, if one is wanted.
    pub(crate) report: Option<PathBuf>,
}

/// The scenario of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScenarioSource {
    /// The random one of the seed, of a profile by its name.
    Random(String),
    /// A scenario file's text.
    File(String),
}

/// The result of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunResult {
    pub(crate) seed: u64,
    pub(crate) digest: String,
    pub(crate) simulated: Duration,
    pub(crate) wall: Duration,
    /// The worker's CPU time. Only a probe has it.
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub(crate) cpu: Duration,
    /// Why it failed, with details; empty if it went as expected.
    pub(crate) reasons: Vec<(Reason, String)>,
    /// The invariants that it did not exercise.
    pub(crate) unknown: Vec<String>,
    /// What it reached, and the points in the code that it passed, by name.
    pub(crate) reached: Vec<String>,
    pub(crate) excuses: BTreeSet<Excuse>,
    /// The bugs of a probe that had no effect.
    pub(crate) unchecked_bugs: Vec<Bug>,
    /// The faults and the end of a failed run, timed from the start of the workload.
    pub(crate) happened: Vec<Happened>,
    pub(crate) ended: Option<Duration>,
}

/// The response of a worker.
#[derive(Debug)]
pub(crate) enum Response<T = RunResult> {
    Completed(Box<T>),
    /// The run ended its process.
    Died {
        how: String,
        /// By a task that never waits.
        is_stuck: bool,
    },
}

impl Response {
    /// Why the run failed.
    pub(crate) fn reasons(&self) -> Vec<Reason> {
        match self {
            Response::Completed(result) => result.reasons.iter().map(|(reason, _)| reason.clone()).collect(),
            Response::Died { how, .. } => vec![Reason { promise: None, shape: how.clone(), event: None }],
        }
    }
}

impl RunResult {
    pub(crate) fn of(finished: &Finished) -> RunResult {
        let run = &finished.run;
        let seen = run.reached.iter().map(ToString::to_string);
        let points = run.points.keys().map(|point| (*point).to_owned());
        let unknown = run.verdicts.iter().filter(|verdict| verdict.outcome == Outcome::Unknown);
        // A workload without groups and transactions cannot exercise their invariants.
        let unknown = unknown.filter(|verdict| !invariants::NEEDS_MORE_THAN_SENDS_AND_POLLS.contains(&verdict.promise));
        RunResult {
            seed: run.seed,
            digest: run.digest.clone(),
            simulated: run.stats.simulated,
            wall: run.stats.wall,
            cpu: Duration::ZERO,
            reasons: finished.reasons(),
            excuses: finished.branch.excuses.iter().map(|used| used.excuse).collect(),
            unchecked_bugs: finished.branch.unchecked_bugs.clone(),
            unknown: unknown.map(|verdict| verdict.promise.to_owned()).collect(),
            reached: seen.chain(points).collect(),
            happened: finished.happened(),
            ended: finished.ended(),
        }
    }
}

/// `trial worker`: prints one line of response for each request on standard input.
pub fn serve(print: fn(&str)) -> miette::Result<()> {
    for line in std::io::stdin().lines() {
        let line = line.into_diagnostic()?;
        let result = match serde_json::from_str(&line).into_diagnostic().wrap_err("cannot parse the worker's job")? {
            Request::Run(job) => {
                let (result, exclusions) = scenarios::with_exclusions(|| work(&job));
                let mut result = result?;
                result.excuses.extend(exclusions);
                serde_json::to_string(&result)
            }
            Request::Probe(job) => {
                let before = cpu_time();
                let result = RunResult::of(&run_branch(&job)?);
                serde_json::to_string(&RunResult { cpu: cpu_time().saturating_sub(before), ..result })
            }
            Request::Measure { scenario, seed } => {
                // A run that ended at a violation would have figures that are too good.
                let options = Options { to_the_end: true, ..Options::default() };
                let Finished { run, history, .. } =
                    Runner::new(&Spec::parse("the scenario", &scenario)?).options(&options).run(seed);
                let (disappointments, service) = (run.disappointments(), Service::of(&run, &history));
                let conclusion =
                    reports::Conclusion::of_parts(&run, &history, &reports::findings(&run, &history), &service);
                serde_json::to_string(&SeedResult { seed, disappointments, conclusion, service, replay: run.replay })
            }
            Request::Play(position) => {
                limit_cpu_time(RUN_CPU_MAX).into_diagnostic()?;
                serde_json::to_string(&position.run()?)
            }
            Request::Branch(job) => serde_json::to_string(&BranchResult::of(run_branch(&job)?)),
        };
        print(&format!("{}\n", result.into_diagnostic()?));
    }
    Ok(())
}

/// The kernel ends this process once it has used that much more.
fn limit_cpu_time(more: Duration) -> rustix::io::Result<()> {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    [(Resource::Core, 0), (Resource::Cpu, (cpu_time() + more).as_secs())].into_iter().try_for_each(
        |(resource, limit)| {
            let maximum = getrlimit(resource).maximum;
            setrlimit(resource, Rlimit { current: Some(limit.min(maximum.unwrap_or(limit))), maximum })
        },
    )
}

fn work(job: &Job) -> miette::Result<RunResult> {
    let scenario = match &job.what {
        ScenarioSource::Random(profile) => {
            profile.parse::<Generator>().map_err(|error| miette!("{error}"))?.scenario(job.seed)
        }
        ScenarioSource::File(text) => Spec::parse(&job.source, text)?,
    };
    let mut options = Options {
        source: job.source.clone(),
        plant: job.plant,
        without_trace: job.report.is_none(),
        ..Options::default()
    };
    let branch = Branch::of(job.forks.clone()).with_messages(job.report.is_some());
    let mut finished = Runner::new(&scenario).options(&options).branch(&branch).run(job.seed);
    if options.without_trace && !finished.is_as_expected() {
        // A failure is reported with its faults, which only the trace has.
        options.without_trace = false;
        finished = Runner::new(&scenario).options(&options).branch(&branch).run(job.seed);
    }
    if let Some(folder) = &job.report {
        write_report(folder, &finished)?;
    }
    Ok(RunResult::of(&finished))
}

fn run_branch(job: &BranchJob) -> miette::Result<Finished> {
    let scenario = Spec::parse("the forked scenario", &job.scenario)?;
    let options = Options { plant: job.plant, without_trace: true, ..Options::default() };
    Ok(Runner::new(&scenario).options(&options).branch(&job.branch).run(job.seed))
}

/// The handle of a worker process, which is restarted whenever it has died.
#[derive(Default)]
pub(crate) struct Worker {
    process: Option<Process>,
}

struct Process {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl Worker {
    /// Runs a job.
    ///
    /// # Errors
    /// If no process can be started, or its response cannot be parsed.
    pub(crate) fn run(&mut self, job: &Job) -> miette::Result<Response> {
        self.request(&Request::Run(job.clone()))
    }

    /// Runs the text of a scenario for the figures of its topics and groups.
    pub(crate) fn measure(&mut self, scenario: &str, seed: u64) -> miette::Result<Response<SeedResult>> {
        self.request(&Request::Measure { scenario: scenario.into(), seed })
    }

    pub(crate) fn play(&mut self, position: Position) -> miette::Result<Response<Played>> {
        self.request(&Request::Play(position))
    }

    /// Runs a scenario with these bugs. Unlike a job it is not run again for its trace if it fails, so the result lacks
    /// the events and times.
    pub(crate) fn probe(&mut self, scenario: &Spec, seed: u64, bugs: &[Bug]) -> miette::Result<Response> {
        let mut scenario = scenario.clone();
        // A TOML integer cannot hold every seed.
        scenario.seed = None;
        let mut branch = Branch::default();
        branch.plant = bugs.into();
        self.request(&Request::Probe(BranchJob { scenario: scenario.to_toml(), seed, plant: None, branch }))
    }

    fn request<T: DeserializeOwned>(&mut self, job: &Request) -> miette::Result<Response<T>> {
        let mut process = match self.process.take() {
            Some(process) => process,
            None => Process::start().into_diagnostic().wrap_err("cannot start a worker process")?,
        };
        let line = serde_json::to_string(job).into_diagnostic()?;
        let mut result = String::new();
        let read = writeln!(process.stdin, "{line}").and_then(|()| process.stdout.read_line(&mut result));
        if read.is_err() || !result.ends_with('\n') {
            let status = process.child.wait().into_diagnostic()?;
            wait_if_interrupted(status.signal());
            return Ok(death(status));
        }
        self.process = Some(process);
        let result: T = serde_json::from_str(&result)
            .into_diagnostic()
            .wrap_err("cannot parse the response of a worker process")?;
        Ok(Response::Completed(Box::new(result)))
    }
}

impl Process {
    fn start() -> std::io::Result<Process> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("worker").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut child = command.spawn()?;
        match (child.stdin.take(), child.stdout.take()) {
            (Some(stdin), Some(stdout)) => Ok(Process { child, stdin, stdout: BufReader::new(stdout) }),
            _ => Err(std::io::Error::other("its standard input or output is not a pipe")),
        }
    }
}

impl Drop for Worker {
    /// A worker ends with its input; one that is busy is not waited for.
    fn drop(&mut self) {
        if let Some(mut process) = self.process.take() {
            let _ended_by_itself = process.child.kill();
            let _status = process.child.wait();
        }
    }
}

/// Never returns if the signal that ended a worker reaches this process too, as on ctrl-c: the run has not failed.
fn wait_if_interrupted(signal: Option<i32>) {
    if !signal.is_some_and(|signal| INTERRUPTS.contains(&signal)) {
        return;
    }
    #[allow(clippy::disallowed_methods, reason = "a signal reaches one process after the other")]
    std::thread::sleep(std::time::Duration::from_millis(500));
    while IS_INTERRUPTED.load(Ordering::SeqCst) {
        std::thread::park();
    }
}

/// Exit code of a run in which a task never waits.
const WATCHDOG: i32 = Exit::Stuck as i32;

/// The response that stands for a dead process.
fn death<T>(status: ExitStatus) -> Response<T> {
    if status.code() == Some(WATCHDOG) {
        return Response::Died { how: "a task never waits".into(), is_stuck: true };
    }
    Response::Died { how: format!("the run killed its process: {status}"), is_stuck: false }
}
