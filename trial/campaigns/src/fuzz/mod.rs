//! Runs random scenarios, each generated from its seed, in worker processes.
//!
//! ```text
//! plan.rs      the requested seeds, and those left   state.rs   the results, in a file that survives an interruption
//! seeds.rs     the next seed of a shard              table.rs   what was generated, and what never was
//! findings.rs  the failures, by their reason         merge.rs   the results of several machines as one
//! location.rs  a folder or a URL                     mirror.rs  results to an object store (bucket.rs) and back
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
mod seeds;
mod state;
mod table;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use miette::miette;
use model::Bug;
use parking_lot::Mutex;
use runner::files::write_file;
use runner::{Finished, Options, Reason, Runner};
use scenarios::{Generator, Spec};

pub use self::findings::Findings;
use self::findings::ShrunkFailure;
pub use self::location::Location;
pub use self::merge::merge;
use self::mirror::Mirror;
use self::plan::{End, NotRun, Plan};
use self::seeds::Seeds;
use self::state::{Header, State};
pub use self::table::table;
use crate::exit::Exit;
use crate::files::GENERATED_FILE;
use crate::replay::{Replay, replay_command};
use crate::saved::Manifest;
use crate::shard::Shard;
use crate::shrink::ShrinkLimits;
use crate::workers::{Job, Response, RunResult, ScenarioSource, Shrinker, Worker};
use crate::{points, twice};

/// The number of seeds if neither --seeds nor --for is given.
const SEEDS_DEFAULT: u64 = 100;

/// One seed in so many is run twice.
const TWICE_EVERY: u64 = 50;

/// At most this many kinds of failure are shrunk.
const SHRUNK_MAX: usize = 20;

/// The flags of `trial fuzz`.
pub struct Settings<'a> {
    pub from: u64,
    pub seeds: Option<u64>,
    pub time: Option<Duration>,
    pub shard: Shard,
    pub profile: Generator,
    pub out: &'a Location,
    pub points: Option<&'a Path>,
    pub plant: Option<Bug>,
    pub until_first: bool,
    pub no_shrink: bool,
    pub shrink_for: Option<Duration>,
    pub reaching: Option<&'a String>,
    /// None: the cluster is simulated.
    pub real: Option<RealRuns<'a>>,
}

/// How to run on a real cluster. Such runs do not replay, so none is shrunk or repeated, and each failure is saved.
pub struct RealRuns<'a> {
    /// The flags that select the broker.
    pub flags: String,
    /// Runs a scenario with a seed. If it fails, it writes its report beside the scenario's file.
    pub run: &'a (dyn Fn(&Spec, u64, &Path) -> miette::Result<Finished> + Sync),
}

/// What a campaign reports while it runs.
pub enum Event<'a> {
    /// One more seed has run.
    Ran(&'a Findings),
    /// Lines about a failure, or about a seed that reaches the requested point.
    Found(&'a str),
    /// The campaign continues, and tries again later.
    UploadFailed(miette::Report),
}

pub fn parse_profile(text: &str) -> Result<Generator, String> {
    text.parse::<Generator>().map_err(|error| format!("{error}: {}", error.help))
}

/// A campaign in progress, shared by its threads.
pub struct Fuzz<'a> {
    settings: Settings<'a>,
    plan: Plan,
    seeds: Mutex<Seeds>,
    deadline: Option<Instant>,
    /// Failures that an interrupted campaign has not shrunk.
    reducing: Mutex<BTreeMap<Reason, u64>>,
    findings: Mutex<Findings>,
    state: Mutex<State>,
    mirror: Option<Mutex<Mirror>>,
    began: Instant,
    /// The wall time of the earlier commands that this one resumes.
    earlier_wall: Duration,
    error: Mutex<Option<miette::Report>>,
}

impl<'a> Fuzz<'a> {
    /// Starts a campaign, or resumes the one in `settings.out`.
    #[allow(clippy::disallowed_methods, reason = "--for limits real time")]
    pub fn open(settings: Settings<'a>) -> miette::Result<Fuzz<'a>> {
        let began = Instant::now();
        let bounded = settings.seeds.or(settings.time.is_none().then_some(SEEDS_DEFAULT));
        let reached_elsewhere = settings.points.map(points::read).transpose()?.unwrap_or_default();
        let plan = Plan::new(settings.from, bounded, settings.shard);
        let header =
            Header::new(settings.profile, settings.plant, settings.real.as_ref().map(|real| real.flags.clone()))?;
        let mut mirror = Mirror::open(settings.out)?;
        let (state, mut before) = State::open(&settings.out.folder, header, plan)?;
        // Report a store that rejects uploads now, and not at the end.
        mirror.as_mut().map_or(Ok(()), Mirror::upload)?;
        before.findings.reached_elsewhere = reached_elsewhere;
        before.findings.resumed = before.findings.ran.len();
        before.findings.is_real = settings.real.is_some();
        // Another point may have been looked for.
        before.findings.reaching.clear();
        let seeds = Seeds::new(plan, before.findings.ran.clone(), before.again);
        Ok(Fuzz {
            plan,
            began,
            earlier_wall: before.wall,
            seeds: Mutex::new(seeds),
            deadline: settings.time.and_then(|time| began.checked_add(time)),
            reducing: Mutex::new(if settings.no_shrink { BTreeMap::new() } else { before.reducing }),
            findings: Mutex::new(before.findings),
            state: Mutex::new(state),
            mirror: mirror.map(Mutex::new),
            error: Mutex::new(None),
            settings,
        })
    }

    /// None if the campaign is limited only by time.
    pub fn seeds_left(&self) -> Option<u64> {
        self.seeds.lock().left()
    }

    /// The verdict, or the error that ended the campaign.
    pub fn finish(self) -> miette::Result<Exit> {
        self.error.into_inner().map_or(Ok(self.findings.into_inner().exit()), Err)
    }

    /// Runs seeds in one worker process until the campaign is over. Several threads may call it at once.
    pub fn work(&self, report: &dyn Fn(Event)) {
        let left = || self.reducing.lock().pop_first();
        while let Some((reason, seed)) = left() {
            if let Err(error) = self.shrink_failure(seed, &reason, report) {
                *self.error.lock() = Some(error);
            }
        }
        let mut worker = Worker::default();
        while let Some(seed) = self.next() {
            let result = match &self.settings.real {
                Some(real) => self.one_real(seed, real, report),
                None => self.one(seed, &mut worker, report),
            };
            if let Err(error) = result {
                *self.error.lock() = Some(error);
            }
            if let Some(mut mirror) = self.mirror.as_ref().and_then(Mutex::try_lock)
                && let Err(error) = mirror.upload_if_due()
            {
                report(Event::UploadFailed(error));
            }
        }
    }

    #[allow(clippy::disallowed_methods, reason = "--for limits real time")]
    fn next(&self) -> Option<u64> {
        let is_late = self.deadline.is_some_and(|deadline| deadline <= Instant::now());
        let is_over =
            is_late || self.error.lock().is_some() || self.settings.until_first && self.findings.lock().has_found();
        if is_over { None } else { self.seeds.lock().next() }
    }

    /// Passes the findings and the wall time to `print`, then saves why the campaign ended.
    pub fn end(&self, is_interrupted: bool, print: impl FnOnce(&Findings, Duration)) -> miette::Result<()> {
        let wall = self.began.elapsed();
        let mut findings = self.findings.lock();
        let spans = self.plan.left(&findings.ran);
        let end = if is_interrupted {
            End::Interrupted
        } else if self.error.lock().is_some() {
            End::Failed
        } else if spans.is_empty() {
            End::AllRan
        } else if self.settings.until_first && findings.has_found() {
            End::FirstFound
        } else {
            End::TimeOver
        };
        if !spans.is_empty() {
            findings.left = vec![NotRun { plan: self.plan, folder: None, spans, why: end.why() }];
        }
        print(&findings, self.earlier_wall + wall);
        self.state.lock().end(end, wall)?;
        self.mirror.as_ref().map_or(Ok(()), |mirror| mirror.lock().upload())
    }

    fn job(&self, seed: u64) -> Job {
        let Settings { profile, plant, .. } = self.settings;
        let source = format!("fuzz-{profile}-{seed}");
        Job {
            seed,
            what: ScenarioSource::Random(profile.name().into()),
            plant,
            forks: Vec::new(),
            source,
            report: None,
        }
    }

    fn one(&self, seed: u64, worker: &mut Worker, report: &dyn Fn(Event)) -> miette::Result<()> {
        let response = worker.run(&self.job(seed))?;
        let difference = match &response {
            Response::Completed(result) if seed.is_multiple_of(TWICE_EVERY) => self.difference(seed, result)?,
            _ => None,
        };
        let reason = response.reasons().into_iter().next();
        let (is_first, passes) = {
            let findings = &mut *self.findings.lock();
            let mut outcome = findings.add(seed, &response, difference, self.settings.reaching);
            let is_first = outcome.is_first && findings.kinds() <= SHRUNK_MAX;
            outcome.reducing = is_first && !self.settings.no_shrink;
            self.state.lock().write(&outcome)?;
            report(Event::Ran(findings));
            (is_first, outcome.passes)
        };
        if passes {
            let replay = self.write_generated(seed, &response, &format!("reaching-{seed}"))?;
            report(Event::Found(&format!("seed {seed} reaches the coverage point\n  {replay}\n")));
        }
        match reason {
            Some(reason) if is_first => {
                let replay = self.write_generated(seed, &response, &format!("{}-{seed}", slug(&reason)))?;
                report(Event::Found(&format!("seed {seed}: {reason}\n  {replay}\n")));
                if self.settings.no_shrink { Ok(()) } else { self.shrink_failure(seed, &reason, report) }
            }
            _ => Ok(()),
        }
    }

    fn one_real(&self, seed: u64, real: &RealRuns<'_>, report: &dyn Fn(Event)) -> miette::Result<()> {
        let scenario = runner::real::possible_part(self.settings.profile.scenario(seed));
        let file = self.settings.out.folder.join(format!("seed-{seed}")).join(GENERATED_FILE);
        let mut finished = (real.run)(&scenario, seed, &file)?;
        runner::driver::incomplete::allow_faults_without_node(&mut finished);
        let response = Response::Completed(Box::new(RunResult::of(&finished)));
        let findings = &mut *self.findings.lock();
        self.state.lock().write(&findings.add(seed, &response, None, self.settings.reaching))?;
        report(Event::Ran(findings));
        if let Some(reason) = response.reasons().first() {
            write_file(&file, scenario.to_toml().as_bytes())?;
            report(Event::Found(&format!("seed {seed}: {reason}\n  {}\n", finished.run.replay)));
        }
        Ok(())
    }

    /// Saves a scenario as it was generated, and returns its replay command.
    fn write_generated(&self, seed: u64, response: &Response, folder: &str) -> miette::Result<String> {
        let file = self.settings.out.folder.join(folder).join(GENERATED_FILE);
        let mut manifest = Manifest::new(seed, self.settings.plant, &[], response.reasons().into_iter().next());
        if let Response::Completed(result) = response {
            manifest.digest = Some(result.digest.clone());
        }
        write_file(&file, manifest.scenario_file(&self.settings.profile.scenario(seed)).as_bytes())?;
        Ok(replay_command(&file, seed, self.settings.plant))
    }

    /// Runs a seed again, in a process that ran nothing before. What differs, if something does.
    fn difference(&self, seed: u64, first: &RunResult) -> miette::Result<Option<String>> {
        let second = match Worker::default().run(&self.job(seed))? {
            Response::Completed(result) if result.digest == first.digest => return Ok(None),
            Response::Completed(result) => format!("digest {} and then {}", first.digest, result.digest),
            Response::Died { how, .. } => format!("digest {} and then {how}", first.digest),
        };
        let (plant, scenario) = (self.settings.plant, self.settings.profile.scenario(seed));
        let options = Options { source: "twice".into(), plant, record: true, ..Options::default() };
        let finished = Runner::new(&scenario).options(&options).run(first.seed);
        let event = twice::compare(&scenario, &Replay::new(scenario.clone(), first.seed, options), &finished)?;
        Ok(Some(event.map_or(second.clone(), |event| format!("{second}\n{event}"))))
    }

    /// Shrinks the first failure of a kind and saves it.
    fn shrink_failure(&self, seed: u64, reason: &Reason, report: &dyn Fn(Event)) -> miette::Result<()> {
        let scenario = self.settings.profile.scenario(seed);
        let folder = self.settings.out.folder.join(format!("{}-{seed}", slug(reason)));
        let mut limits =
            ShrinkLimits::from_environment(ShrinkLimits::default().time).map_err(|error| miette!("{error}"))?;
        limits.time = self.settings.shrink_for.unwrap_or(limits.time);
        let mut shrinker = Shrinker::new(self.settings.plant, limits);
        let before = scenario.all_faults().len();
        let small = match shrinker.failure(&scenario, seed)? {
            Some(failure) => shrinker.shrink(scenario, failure)?,
            None => {
                return Err(miette!(
                    "seed {seed} fails after other seeds in the same process, but not alone: {reason}"
                ));
            }
        };
        let replay = shrinker.keep(&small, &folder)?;
        let shrunk = ShrunkFailure { faults_before: before, faults: small.scenario.all_faults().len(), replay };
        let findings = &mut *self.findings.lock();
        report(Event::Found(&format!("{}\n", findings::line(reason, &shrunk))));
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
