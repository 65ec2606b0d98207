//! `trial fuzz`: random scenarios, each from its seed, in as many processes as asked for.
//!
//! ```text
//! plan.rs      what is asked for, and left     state.rs    what is done, in a file that survives an interruption
//! seeds.rs     which seed is next, in shards   progress.rs a bar, or a line now and then
//! findings.rs  what was found, by its reason   merge.rs    one list of what several machines found
//! table.rs     what was generated, and what never was
//! location.rs  a folder, or a URL              mirror.rs   results to an object store (bucket.rs) and back
//! ```
//! The first failure of each kind is shrunk at once and saved; later ones are counted. A sample of the seeds runs a
//! second time in a fresh process, and must give the same digest.

#[cfg_attr(not(feature = "object-store"), path = "no_bucket.rs")]
mod bucket;
mod findings;
mod location;
mod merge;
mod mirror;
mod plan;
mod progress;
mod seeds;
mod state;
mod table;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use miette::miette;
use model::Bug;
use parking_lot::Mutex;
use scenarios::{ExtendedScenario, Profile};
use trial::{Options, Reason, ShrinkLimits};

use self::findings::{Findings, SeedResult, ShrunkFailure};
use self::location::Location;
use self::mirror::Mirror;
use self::plan::{End, NotRun, Plan};
use self::progress::Progress;
use self::seeds::Seeds;
use self::state::{Header, Saved, State};
use super::guided_search::GuidedSearch;
use super::interrupt;
use super::shrink::Shrinker;
use super::worker::{Job, Response, RunResult, ScenarioSource, Worker};
use crate::commands::run::determinism;
use crate::commands::{Exit, NamedScenario, cores, coverage, parse_bug, parse_span, print, print_stderr, write_file};
use campaigns::shard::Shard;

/// Seeds of a fuzz that is told neither how many nor for how long.
const SEEDS_DEFAULT: u64 = 100;

/// One seed in so many is run twice.
const TWICE_EVERY: u64 = 50;

/// So many kinds of failure are made smaller; who finds more has other worries.
const SHRUNK_MAX: usize = 20;

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// The number of seeds [default: 100]
    #[arg(long, value_name = "N", conflicts_with = "time", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Run for this long instead, such as 10min
    #[arg(long = "for", value_name = "SPAN", value_parser = parse_span)]
    time: Option<Duration>,
    /// The first seed, or `new` for seeds that no earlier campaign has used
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = super::parse_first_seed)]
    from: u64,
    /// Run only every Nth seed, starting with the Ith, to spread the work over several machines
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    shard: Shard,
    /// The index of this shard, counted from 0, for schedulers that number their jobs that way. Needs --shards
    #[arg(long, value_name = "I", requires = "shards", conflicts_with = "shard")]
    shard_index: Option<u64>,
    /// The number of shards, with --shard-index
    #[arg(long, value_name = "N", requires = "shard_index", value_parser = clap::value_parser!(u64).range(1..))]
    shards: Option<u64>,
    /// The number of processes [default: one per CPU]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
    /// The fault profile: standard, long (a minute of faults), calm, nodes, network, disk or steady (two days)
    #[arg(long, value_name = "P", default_value_t = Profile::Standard, value_parser = parse_profile)]
    profile: Profile,
    /// The folder for failures and progress, or a URL such as s3://bucket/fuzz. An interrupted campaign resumes when it
    /// is started with the same arguments
    #[arg(long, value_name = "DIR|URL", default_value = "runs/fuzz", value_parser = Location::parser())]
    out: Location,
    /// Coverage points that other runs reached, from `trial run --points`. They are not listed as missing
    #[arg(long, value_name = "FILE")]
    points: Option<PathBuf>,
    /// Plant a bug in every broker (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug)]
    plant: Option<Bug>,
    /// Stop at the first run that is not as expected, or that reaches the point given with --reaching
    #[arg(long)]
    until_first: bool,
    /// Do not shrink failing scenarios
    #[arg(long, conflicts_with = "shrink_for")]
    no_shrink: bool,
    /// The time limit for shrinking one failing scenario [default: 2min]
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    shrink_for: Option<Duration>,
    /// List the seeds that reach this coverage point
    #[arg(long, value_name = "POINT", value_parser = parse_point)]
    reaching: Option<String>,
    /// Mutate scenarios that reach new coverage instead of generating each from scratch. Runs are then numbered, and
    /// the numbers are not seeds
    #[arg(long)]
    guided: bool,
    /// Start the guided search from the results of an earlier campaign in this folder
    #[arg(long, value_name = "DIR", requires = "guided")]
    corpus: Option<PathBuf>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
}

#[derive(Subcommand)]
enum Command {
    /// Merge the results of several machines or several campaigns
    Merge(merge::Arguments),
    /// Compare the requests, coverage points and keys of random scenarios with those of the scenario files
    Table(table::Arguments),
}

impl Arguments {
    fn shard(&self) -> miette::Result<Shard> {
        let (Some(index), Some(of)) = (self.shard_index, self.shards) else { return Ok(self.shard) };
        if of <= index {
            let help = format!("write --shard-index 0 to {} with --shards {of}", of - 1);
            return Err(miette!(
                help = help,
                "shard index {index} is out of range: the {of} shards are counted from 0"
            ));
        }
        Ok(Shard { number: index + 1, of })
    }
}

fn parse_profile(text: &str) -> Result<Profile, String> {
    text.parse::<Profile>().map_err(|error| format!("{error}: {}", error.help))
}

fn parse_point(text: &str) -> Result<String, String> {
    let all = coverage::all();
    if all.iter().any(|point| point == text) {
        return Ok(text.to_owned());
    }
    let near = scenarios::nearest(text, all.iter().map(String::as_str));
    let help = near.map_or("a run of `trial fuzz` lists them".into(), |meant| format!("did you mean \"{meant}\"?"));
    Err(format!("unknown coverage point: {help}"))
}

/// The seeds by which an earlier fuzz reached something new, in their order.
///
/// # Errors
/// If there is none in this folder.
pub(super) fn corpus(folder: &Path) -> miette::Result<Vec<u64>> {
    let saved = Saved::read(&state::file(folder))?;
    saved.header.has_seeds(folder)?;
    let is_useful = |outcome: &&SeedResult| !outcome.reached.is_empty() && outcome.reason.is_none();
    Ok(saved.runs.values().filter(is_useful).map(|outcome| outcome.seed).collect())
}

/// A scenario, and the seed that it is run with.
struct Generated {
    /// What this run is called: the seed of a random scenario.
    number: u64,
    seed: u64,
    /// None: the random one of its seed.
    changed: Option<ExtendedScenario>,
}

/// What the threads share.
struct Fuzz<'a> {
    arguments: &'a Arguments,
    plan: Plan,
    seeds: Mutex<Seeds>,
    guide: Option<Mutex<GuidedSearch>>,
    deadline: Option<Instant>,
    /// Failures that an earlier run left to be made small.
    reducing: Mutex<BTreeMap<Reason, u64>>,
    findings: Mutex<Findings>,
    state: Mutex<State>,
    mirror: Option<Mutex<Mirror>>,
    progress: Progress,
    error: Mutex<Option<miette::Report>>,
}

#[allow(clippy::disallowed_methods, reason = "a fuzz lasts in the real world")]
pub(crate) fn fuzz(arguments: &Arguments) -> miette::Result<Exit> {
    match &arguments.command {
        Some(Command::Merge(arguments)) => return merge::merge(arguments),
        Some(Command::Table(arguments)) => return table::table(arguments),
        None => {}
    }
    let began = Instant::now();
    let bounded = arguments.seeds.or(arguments.time.is_none().then_some(SEEDS_DEFAULT));
    let reached_elsewhere = arguments.points.as_deref().map(coverage::read).transpose()?.unwrap_or_default();
    let corpus = arguments.corpus.as_deref().map(corpus).transpose()?.unwrap_or_default();
    let guide = || GuidedSearch::new(arguments.profile, corpus, arguments.from);
    let guide = arguments.guided.then(guide).map(Mutex::new);
    let plan = Plan::new(arguments.from, bounded, arguments.shard()?);
    let header = Header::new(arguments.profile, arguments.plant, arguments.guided)?;
    let mut mirror = Mirror::open(&arguments.out)?;
    let (state, mut before) = State::open(&arguments.out.folder, header, plan)?;
    // A store that takes nothing is told of now, and not after a night's work.
    mirror.as_mut().map_or(Ok(()), Mirror::upload)?;
    before.findings.reached_elsewhere = reached_elsewhere;
    // Another point may have been looked for.
    before.findings.reaching.clear();
    let seeds = Seeds::new(plan, before.findings.ran.clone(), before.again);
    let fuzz = Fuzz {
        arguments,
        plan,
        guide,
        progress: Progress::new(seeds.left(), began),
        seeds: Mutex::new(seeds),
        deadline: arguments.time.and_then(|time| began.checked_add(time)),
        reducing: Mutex::new(if arguments.no_shrink || arguments.guided { BTreeMap::new() } else { before.reducing }),
        findings: Mutex::new(before.findings),
        state: Mutex::new(state),
        mirror: mirror.map(Mutex::new),
        error: Mutex::new(None),
    };
    let end = |is_interrupted| fuzz.end(is_interrupted, began.elapsed());
    let interrupted = || {
        if let Err(error) = end(true) {
            print_stderr(&format!("{error:?}"))
        }
    };
    interrupt::work(arguments.jobs.unwrap_or_else(cores), || fuzz.work(), interrupted)?;
    end(false)?;
    match fuzz.error.into_inner() {
        Some(error) => Err(error),
        None => Ok(fuzz.findings.into_inner().exit()),
    }
}

impl Fuzz<'_> {
    fn work(&self) {
        let left = || self.reducing.lock().pop_first();
        while let Some((reason, seed)) = left() {
            if let Err(error) = self.shrink_failure(&Generated { number: seed, seed, changed: None }, &reason) {
                *self.error.lock() = Some(error);
            }
        }
        let mut worker = Worker::new();
        while let Some(seed) = self.next() {
            if let Err(error) = self.one(seed, &mut worker) {
                *self.error.lock() = Some(error);
            }
            if let Some(mut mirror) = self.mirror.as_ref().and_then(Mutex::try_lock) {
                mirror.upload_if_due();
            }
        }
    }

    #[allow(clippy::disallowed_methods, reason = "a fuzz lasts in the real world")]
    fn next(&self) -> Option<u64> {
        let is_late = self.deadline.is_some_and(|deadline| deadline <= Instant::now());
        let is_over =
            is_late || self.error.lock().is_some() || self.arguments.until_first && self.findings.lock().has_found();
        if is_over { None } else { self.seeds.lock().next() }
    }

    /// Says what was found, and what did not run.
    fn end(&self, is_interrupted: bool, wall: Duration) -> miette::Result<()> {
        self.progress.finish();
        let mut findings = self.findings.lock();
        let spans = self.plan.left(&findings.ran);
        let end = if is_interrupted {
            End::Interrupted
        } else if self.error.lock().is_some() {
            End::Failed
        } else if spans.is_empty() {
            End::AllRan
        } else if self.arguments.until_first && findings.has_found() {
            End::FirstFound
        } else {
            End::TimeOver
        };
        if !spans.is_empty() {
            findings.left = vec![NotRun { plan: self.plan, folder: None, spans, why: end.why() }];
        }
        if self.arguments.json {
            print(&format!("{}\n", findings.json(wall)));
        } else {
            print(&findings.summary(wall));
        }
        self.state.lock().end(end, wall)?;
        self.mirror.as_ref().map_or(Ok(()), |mirror| mirror.lock().upload())
    }

    fn generate(&self, number: u64) -> Generated {
        match self.guide.as_ref().map(|guide| guide.lock().next()) {
            Some((changed, seed)) => Generated { number, seed, changed: Some(changed) },
            None => Generated { number, seed: number, changed: None },
        }
    }

    fn scenario(&self, generated: &Generated) -> ExtendedScenario {
        generated.changed.clone().unwrap_or_else(|| ExtendedScenario::random(generated.seed, self.arguments.profile))
    }

    fn job(&self, generated: &Generated) -> Job {
        let Arguments { profile, plant, .. } = *self.arguments;
        let source = format!("fuzz-{profile}-{}", generated.number);
        let what = match &generated.changed {
            Some(scenario) => ScenarioSource::File(scenario.to_toml()),
            None => ScenarioSource::Random(profile.name().into()),
        };
        Job { seed: generated.seed, what, plant, source, report: None }
    }

    fn one(&self, number: u64, worker: &mut Worker) -> miette::Result<()> {
        let generated = self.generate(number);
        let response = worker.run(&self.job(&generated))?;
        if let (Response::Completed(result), Some(guide), Some(scenario)) = (&response, &self.guide, &generated.changed)
        {
            guide.lock().learn(scenario.clone(), generated.seed, &result.passed);
        }
        let difference = match &response {
            Response::Completed(result) if number.is_multiple_of(TWICE_EVERY) => self.difference(&generated, result)?,
            _ => None,
        };
        let reason = response.reasons().into_iter().next();
        let (is_first, passes) = {
            let findings = &mut *self.findings.lock();
            let mut outcome = findings.add(number, &response, difference, self.arguments.reaching.as_ref());
            let is_first = outcome.is_first && findings.kinds() <= SHRUNK_MAX;
            outcome.reducing = is_first && !self.arguments.no_shrink;
            self.state.lock().write(&outcome)?;
            self.progress.step(findings);
            (is_first, outcome.passes)
        };
        if passes {
            let replay = self.write_generated(&generated, &format!("reaching-{number}"))?;
            self.announce(&format!("seed {number} reaches the coverage point\n  {replay}\n"));
        }
        match reason {
            Some(reason) if is_first => {
                let replay = self.write_generated(&generated, &format!("{}-{number}", slug(&reason)))?;
                self.announce(&format!("seed {number}: {reason}\n  {replay}\n"));
                if self.arguments.no_shrink { Ok(()) } else { self.shrink_failure(&generated, &reason) }
            }
            _ => Ok(()),
        }
    }

    fn announce(&self, text: &str) {
        if !self.arguments.json {
            self.progress.print(text);
        }
    }

    /// Saves a scenario as it was generated, and returns its replay command.
    fn write_generated(&self, generated: &Generated, folder: &str) -> miette::Result<String> {
        let file = self.arguments.out.folder.join(folder).join(state::GENERATED_FILE);
        write_file(&file, self.scenario(generated).to_toml().as_bytes())?;
        let plant = self.arguments.plant.map(|bug| format!(" --plant {}", bug.name())).unwrap_or_default();
        Ok(format!("trial run {} --seed {}{plant}", file.display(), generated.seed))
    }

    /// Runs a seed again, in a process that ran nothing before. What differs, if something does.
    fn difference(&self, generated: &Generated, first: &RunResult) -> miette::Result<Option<String>> {
        let second = match Worker::new().run(&self.job(generated))? {
            Response::Completed(result) if result.digest == first.digest => return Ok(None),
            Response::Completed(result) => format!("digest {} and then {}", first.digest, result.digest),
            Response::Died { how, .. } => format!("digest {} and then {how}", first.digest),
        };
        let (plant, scenario) = (self.arguments.plant, self.scenario(generated));
        let options = Options { source: "twice".into(), plant, record: true, ..Options::default() };
        let finished = trial::run_extended(&scenario, first.seed, &options);
        let named = NamedScenario { source: "twice".into(), scenario };
        let event = determinism::compare(&named, &finished)?;
        Ok(Some(event.map_or(second.clone(), |event| format!("{second}\n{event}"))))
    }

    /// Shrinks the first failure of a kind and saves it.
    fn shrink_failure(&self, generated: &Generated, reason: &Reason) -> miette::Result<()> {
        let (number, seed, scenario) = (generated.number, generated.seed, self.scenario(generated));
        let folder = self.arguments.out.folder.join(format!("{}-{number}", slug(reason)));
        let mut limits =
            ShrinkLimits::from_environment(ShrinkLimits::default().time).map_err(|error| miette!("{error}"))?;
        limits.time = self.arguments.shrink_for.unwrap_or(limits.time);
        let mut shrinker = Shrinker::new(Worker::new(), self.arguments.plant, limits);
        let before = scenario.all_faults().len();
        let small = match shrinker.failure(&scenario, seed)? {
            Some(failure) => shrinker.shrink(scenario, failure)?,
            None => {
                return Err(miette!(
                    "seed {number} fails after other seeds in the same process, but not alone: {reason}"
                ));
            }
        };
        let kept = shrinker.keep(&small, &folder)?;
        let shrunk =
            ShrunkFailure { faults_before: before, faults: small.scenario.all_faults().len(), replay: kept.replay };
        let findings = &mut *self.findings.lock();
        self.announce(&format!("{}\n", findings::line(reason, &shrunk)));
        self.state.lock().write_shrunk(reason, &shrunk)?;
        findings.add_shrunk(reason, shrunk);
        Ok(())
    }
}

/// A reason as part of a folder's name.
fn slug(reason: &Reason) -> String {
    let text = reason.promise.as_deref().unwrap_or(&reason.shape);
    let words: Vec<String> = text
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .map(str::to_ascii_lowercase)
        .take(8)
        .collect();
    if words.is_empty() { "failure".into() } else { words.join("-") }
}
