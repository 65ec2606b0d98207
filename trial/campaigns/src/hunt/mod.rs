//! Plants each known bug, and counts the random scenarios that it takes to find it. This measures the simulator itself.
//!
//! A hunt does not use the catalogue: it generates scenarios of the standard profile, seed after seed. A bug is found
//! when a seed fails with it and passes without it. Times are for one CPU.

mod store;
mod together;
mod variations;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use miette::miette;
use model::Bug;
use parking_lot::Mutex;
use runner::Reason;
use runner::files::{read_text, write_file};
use scenarios::{Profile, Spec};
use serde::{Deserialize, Serialize};

use self::store::Reducer;
use crate::workers::{Response, Worker};

/// The flags of `trial hunt`, and its callbacks.
pub struct Settings<'a> {
    /// Empty for all.
    pub bugs: &'a [Bug],
    pub seeds: u64,
    pub from: u64,
    pub together: bool,
    /// The hunt succeeds if it finds this percentage of the bugs.
    pub at_least: u8,
    pub known: Option<&'a Path>,
    /// The seeds of the variations in which each stored scenario must show its bug too.
    pub variations: Range<u64>,
    pub pin: Option<&'a Path>,
    pub store: Option<&'a Path>,
    pub shrink_for: Duration,
    /// Gets each bug as soon as its hunt is over.
    pub on_result: &'a (dyn Fn(&BugResult) + Sync),
    pub warn: fn(&str),
}

impl Settings<'_> {
    fn bugs(&self) -> &[Bug] {
        if self.bugs.is_empty() { Bug::catalogue() } else { self.bugs }
    }
}

/// The result of the hunt for one bug.
#[derive(Clone, Debug, Serialize)]
pub struct BugResult {
    pub bug: Bug,
    pub found: bool,
    /// Seeds that were run.
    pub seeds: u64,
    pub wall_ms: u64,
    /// The CPU time of the whole hunt when this bug was found.
    pub found_after_cpu_ms: Option<u64>,
    /// The violated invariant, or the missed expectation.
    pub promise: Option<String>,
    /// With `--together`, the runs that passed although it had an effect.
    #[serde(skip)]
    harmless_runs: u32,
    /// The seed that shows it.
    #[serde(skip)]
    seed: Option<u64>,
    /// The first seed, and how many there are.
    #[serde(skip)]
    from: u64,
    #[serde(skip)]
    pub of: u64,
}

/// The file of known seeds.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PinnedSeeds {
    seeds: BTreeMap<String, u64>,
}

/// A hunt in progress, shared by its threads.
pub struct Hunt<'a> {
    settings: Settings<'a>,
    stored: BTreeMap<Bug, Spec>,
    /// The bugs that no thread has taken; with `--together`, the scenarios.
    next: Mutex<Range<usize>>,
    /// The results so far.
    hunted: Mutex<Vec<BugResult>>,
    cpu: Mutex<Duration>,
    error: Mutex<Option<miette::Report>>,
}

impl<'a> Hunt<'a> {
    pub fn new(settings: Settings<'a>) -> miette::Result<Hunt<'a>> {
        if let Some(bug) = settings.bugs.iter().find(|bug| settings.together && !Bug::catalogue().contains(bug)) {
            return Err(miette!(help = "hunt it without --together", "{} is not in the catalogue", bug.name()));
        }
        let (pinned, stored) = match settings.known {
            Some(folder) if folder.is_dir() => (BTreeMap::new(), store::read(folder)?),
            Some(file) => (read_pinned(file)?.seeds, BTreeMap::new()),
            None => Default::default(),
        };
        let mut hunted = Vec::new();
        for &bug in settings.bugs() {
            let is_named = !settings.bugs.is_empty();
            let is_done = !is_named && settings.store.is_some_and(|folder| store::file(folder, bug).exists());
            let (from, of) = match (stored.get(&bug), pinned.get(bug.name())) {
                _ if is_done => continue,
                (Some(scenario), _) => (scenario.seed.unwrap_or(1), store::SEEDS),
                (None, Some(&seed)) => (seed, 1),
                (None, None) if is_named && !stored.is_empty() => {
                    return Err(miette!(help = "add one with --store", "no scenario is stored for {}", bug.name()));
                }
                (None, None) if settings.known.is_some() => continue,
                (None, None) => (settings.from, settings.seeds),
            };
            hunted.push(BugResult {
                bug,
                found: false,
                seeds: 0,
                wall_ms: 0,
                found_after_cpu_ms: None,
                promise: None,
                harmless_runs: 0,
                seed: None,
                from,
                of,
            });
        }
        Ok(Hunt {
            stored,
            next: Mutex::new(0..if settings.together { settings.seeds as usize } else { hunted.len() }),
            hunted: Mutex::new(hunted),
            cpu: Mutex::default(),
            error: Mutex::default(),
            settings,
        })
    }

    /// The result for each bug so far.
    pub fn results(&self) -> Vec<BugResult> {
        self.hunted.lock().clone()
    }

    /// The CPU time of all runs so far, with and without bugs. Storing scenarios does not count.
    pub fn cpu_ms(&self) -> u64 {
        u64::try_from(self.cpu.lock().as_millis()).unwrap_or(u64::MAX)
    }

    pub fn has_found_enough(&self) -> bool {
        let hunted = self.hunted.lock();
        let found = hunted.iter().filter(|hunted| hunted.found).count();
        hunted.len() * usize::from(self.settings.at_least) <= found * 100
    }

    /// Returns the error that ended the hunt, or else pins the seeds if that is requested.
    pub fn finish(self) -> miette::Result<()> {
        self.error.into_inner().map_or(Ok(()), Err)?;
        self.settings.pin.map_or(Ok(()), |path| pin(path, &self.hunted.into_inner()))
    }

    /// Hunts with one worker process until nothing is left. Several threads may call it at once.
    pub fn work(&self) {
        if let Err(error) = if self.settings.together { together::work(self) } else { self.one_by_one() } {
            *self.error.lock() = Some(error);
        }
    }

    fn one_by_one(&self) -> miette::Result<()> {
        while self.error.lock().is_none() {
            let Some(place) = self.next.lock().next() else { break };
            (self.settings.on_result)(&self.one(place)?);
        }
        Ok(())
    }

    fn one(&self, place: usize) -> miette::Result<BugResult> {
        let mut worker = Worker::default();
        let mut hunted = self.hunted.lock()[place].clone();
        let bug = hunted.bug;
        let mut wall = Duration::ZERO;
        while !hunted.is_over() {
            let seed = hunted.from.saturating_add(hunted.seeds);
            let scenario = self.stored.get(&bug).cloned().unwrap_or_else(|| Spec::random(seed, Profile::Standard));
            let response = self.probe(&mut worker, &scenario, seed, &[bug])?;
            if let Response::Completed(result) = &response {
                wall += result.wall;
            }
            // What fails without the bug too does not show the bug.
            if let Some(reason) = first_reason(&response)
                && self.probe(&mut worker, &scenario, seed, &[])?.reasons().is_empty()
                && self.store(&mut worker, bug, &reason, &scenario)?
            {
                hunted.set_found(reason, seed, self.cpu_ms());
            }
            hunted.seeds += 1;
            hunted.wall_ms = u64::try_from(wall.as_millis()).unwrap_or(u64::MAX);
            self.hunted.lock()[place] = hunted.clone();
        }
        if hunted.found
            && let Some(scenario) = self.stored.get(&bug)
        {
            // An interrupted hunt must not count the bug before its variations have run.
            let missed = BugResult { found: false, promise: None, of: hunted.seeds, ..hunted.clone() };
            self.hunted.lock()[place] = missed.clone();
            if !self.survives_variations(&mut worker, &hunted, scenario)? {
                hunted = missed;
            }
            self.hunted.lock()[place] = hunted.clone();
        }
        Ok(hunted)
    }

    fn probe(&self, worker: &mut Worker, scenario: &Spec, seed: u64, bugs: &[Bug]) -> miette::Result<Response> {
        let response = worker.probe(scenario, seed, bugs)?;
        if let Response::Completed(result) = &response {
            *self.cpu.lock() += result.cpu;
        }
        Ok(response)
    }

    /// Stores a scenario that has shown a bug, if that is requested. False if the hunt must find a better one.
    fn store(&self, worker: &mut Worker, bug: Bug, reason: &Reason, scenario: &Spec) -> miette::Result<bool> {
        let Some(folder) = self.settings.store else { return Ok(true) };
        let mut reducer = Reducer { worker, bug, reason: reason.clone(), seeds: 1.. };
        let is_stored = reducer.store(scenario.clone(), folder, self.settings.shrink_for)?;
        if !is_stored {
            (self.settings.warn)(&format!("{}: \"{}\" shows it too rarely to be stored", bug.name(), scenario.title));
        }
        Ok(is_stored)
    }
}

impl BugResult {
    fn set_found(&mut self, reason: Reason, seed: u64, cpu_ms: u64) {
        self.found_after_cpu_ms = Some(cpu_ms);
        (self.found, self.promise, self.seed) = (true, reason.promise.or(Some(reason.shape)), Some(seed));
    }

    pub fn is_over(&self) -> bool {
        self.found || self.of <= self.seeds
    }

    /// The first and the last seed that did not run.
    pub fn left(&self) -> (u64, u64) {
        (self.from.saturating_add(self.seeds), self.from.saturating_add(self.of - 1))
    }
}

/// An invariant, if the run has violated any.
fn first_reason(response: &Response) -> Option<Reason> {
    response.reasons().into_iter().min_by_key(|reason| reason.promise.is_none())
}

fn read_pinned(path: &Path) -> miette::Result<PinnedSeeds> {
    let known: PinnedSeeds = toml::from_str(&read_text(path)?)
        .map_err(|error| miette!(help = "write one with `trial hunt --pin`", "{}: {error}", path.display()))?;
    for name in known.seeds.keys() {
        parse_bug(name).map_err(|error| miette!("{}: \"{name}\": {error}", path.display()))?;
    }
    Ok(known)
}

fn pin(path: &Path, hunted: &[BugResult]) -> miette::Result<()> {
    let seeds = hunted.iter().filter_map(|hunted| Some((hunted.bug.name().to_owned(), hunted.seed?))).collect();
    let text = toml::to_string(&PinnedSeeds { seeds }).map_err(|error| miette!("{error}"))?;
    let head =
        format!("# Seeds of the standard profile that find each planted bug: trial hunt --pin {}\n", path.display());
    write_file(path, format!("{head}{text}").as_bytes())
}

/// Reads a bug by its name.
pub fn parse_bug(text: &str) -> Result<Bug, String> {
    Bug::named(text).ok_or_else(|| {
        let likeness = |bug: &&Bug| strsim::normalized_damerau_levenshtein(text, bug.name());
        let nearest = Bug::catalogue().iter().max_by(|one, other| likeness(one).total_cmp(&likeness(other)));
        let meant = nearest.map_or(String::new(), |bug| format!("; did you mean {}?", bug.name()));
        let names: Vec<&str> = Bug::catalogue().iter().map(|bug| bug.name()).collect();
        format!("unknown bug{meant} The bugs are: {}", names.join(", "))
    })
}
