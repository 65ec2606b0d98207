//! `trial hunt`: plants each known bug, and counts the random scenarios that it takes to find it. The measure of the trial itself.
//!
//! A hunt does not use the catalogue: it generates scenarios of the standard profile, seed after seed. A bug is found
//! when a seed fails with it and passes without it. Times are for one CPU.

mod store;
mod together;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use miette::miette;
use model::Bug;
use parking_lot::Mutex;
use scenarios::{ExtendedScenario, Profile};
use serde::{Deserialize, Serialize};
use serde_json::json;
use trial::Reason;

use self::store::Reducer;
use super::guided_search::GuidedSearch;
use super::worker::{Response, Worker};
use super::{fuzz, interrupt};
use crate::commands::{Exit, cores, parse_bug, parse_span, print, print_stderr, read_text, write_file};

/// Give up on a bug after this number of seeds.
const SEEDS_DEFAULT: u64 = 500;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The bugs to hunt [default: all]
    #[arg(value_name = "BUG", value_parser = parse_bug)]
    bugs: Vec<Bug>,
    /// Give up on a bug after this many seeds
    #[arg(long, value_name = "N", default_value_t = SEEDS_DEFAULT, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// The first seed, or `new` for seeds that no earlier campaign has used
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = super::parse_first_seed, conflicts_with = "known")]
    from: u64,
    /// The number of processes [default: one per CPU]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
    /// Plant all remaining bugs in each run, and bisect if it fails. Much faster for many bugs
    #[arg(long, conflicts_with_all = ["guided", "known", "pin"])]
    together: bool,
    /// Succeed if at least this percentage of the bugs is found
    #[arg(long, value_name = "PERCENT", default_value_t = 100, value_parser = clap::value_parser!(u8).range(1..=100))]
    at_least: u8,
    /// Mutate scenarios that reach new coverage instead of generating each from scratch
    #[arg(long, conflicts_with_all = ["known", "pin"])]
    guided: bool,
    /// Start the guided search from the results in this folder, of a `trial fuzz` without a planted bug
    #[arg(long, value_name = "DIR", requires = "guided")]
    corpus: Option<PathBuf>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
    /// Run only what has found each bug before: the scenarios that --store wrote, or the seeds that --pin wrote
    #[arg(long, value_name = "DIR|FILE", conflicts_with_all = ["seeds", "pin"])]
    known: Option<PathBuf>,
    /// Write the seed that found each bug to a file, for --known with the same build
    #[arg(long, value_name = "FILE")]
    pin: Option<PathBuf>,
    /// Write a shrunk scenario for each bug to this folder, for --known. Skips bugs that have one, unless they are named
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
    /// The time limit for shrinking one scenario
    #[arg(long, value_name = "SPAN", default_value = "20s", value_parser = parse_span, requires = "store")]
    shrink_for: Duration,
}

impl Arguments {
    fn bugs(&self) -> &[Bug] {
        if self.bugs.is_empty() { Bug::catalogue() } else { &self.bugs }
    }
}

/// What came of a hunt for one bug.
#[derive(Clone, Debug, Serialize)]
struct BugResult {
    bug: Bug,
    found: bool,
    /// Seeds that were run.
    seeds: u64,
    wall_ms: u64,
    /// Which promise broke, or what else was expected and missed.
    promise: Option<String>,
    /// The seed that shows it.
    #[serde(skip)]
    seed: Option<u64>,
    /// The first seed, and how many there are.
    #[serde(skip)]
    from: u64,
    #[serde(skip)]
    of: u64,
}

/// The file of known seeds.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PinnedSeeds {
    seeds: BTreeMap<String, u64>,
}

pub(crate) fn hunt(arguments: &Arguments) -> miette::Result<Exit> {
    if let Some(bug) = arguments.bugs.iter().find(|bug| arguments.together && !Bug::catalogue().contains(bug)) {
        return Err(miette!(help = "hunt it without --together", "{} is not in the catalogue", bug.name()));
    }
    let (pinned, stored) = match arguments.known.as_deref() {
        Some(folder) if folder.is_dir() => (BTreeMap::new(), store::read(folder)?),
        Some(file) => (read_pinned(file)?.seeds, BTreeMap::new()),
        None => Default::default(),
    };
    let corpus = arguments.corpus.as_deref().map(fuzz::corpus).transpose()?.unwrap_or_default();
    let mut hunted = Vec::new();
    for &bug in arguments.bugs() {
        let is_named = !arguments.bugs.is_empty();
        let is_done = !is_named && arguments.store.as_ref().is_some_and(|folder| store::file(folder, bug).exists());
        let (from, of) = match (stored.get(&bug), pinned.get(bug.name())) {
            _ if is_done => continue,
            (Some(scenario), _) => (scenario.seed.unwrap_or(1), store::SEEDS),
            (None, Some(&seed)) => (seed, 1),
            (None, None) if is_named && !stored.is_empty() => {
                return Err(miette!(help = "add one with --store", "no scenario is stored for {}", bug.name()));
            }
            (None, None) if arguments.known.is_some() => continue,
            (None, None) => (arguments.from, arguments.seeds),
        };
        hunted.push(BugResult { bug, found: false, seeds: 0, wall_ms: 0, promise: None, seed: None, from, of });
    }
    let hunt = Hunt {
        stored,
        arguments,
        corpus,
        next: Mutex::new(0..if arguments.together { arguments.seeds as usize } else { hunted.len() }),
        hunted: Mutex::new(hunted),
        error: Mutex::default(),
    };
    let interrupted = || hunt.print_results("it was interrupted");
    interrupt::work(arguments.jobs.unwrap_or_else(cores), || hunt.work(), interrupted)?;
    hunt.print_results("an error ended it");
    if let Some(error) = hunt.error.into_inner() {
        return Err(error);
    }
    let hunted = hunt.hunted.into_inner();
    if let Some(path) = &arguments.pin {
        pin(path, &hunted)?;
    }
    let found = hunted.iter().filter(|hunted| hunted.found).count();
    let is_enough = hunted.len() * usize::from(arguments.at_least) <= found * 100;
    Ok(if is_enough { Exit::AsExpected } else { Exit::NotAsExpected })
}

/// What the threads share.
struct Hunt<'a> {
    arguments: &'a Arguments,
    corpus: Vec<u64>,
    stored: BTreeMap<Bug, ExtendedScenario>,
    /// The bugs that no thread has taken; with `--together`, the scenarios.
    next: Mutex<Range<usize>>,
    /// What came of each so far.
    hunted: Mutex<Vec<BugResult>>,
    error: Mutex<Option<miette::Report>>,
}

impl Hunt<'_> {
    fn work(&self) {
        if let Err(error) = if self.arguments.together { together::work(self) } else { self.one_by_one() } {
            *self.error.lock() = Some(error);
        }
    }

    fn one_by_one(&self) -> miette::Result<()> {
        while self.error.lock().is_none() {
            let Some(place) = self.next.lock().next() else { break };
            let hunted = self.one(place)?;
            if !self.arguments.json {
                print_stderr(&line(&hunted));
            }
        }
        Ok(())
    }

    fn one(&self, place: usize) -> miette::Result<BugResult> {
        let mut worker = Worker::new();
        let mut hunted = self.hunted.lock()[place].clone();
        let bug = hunted.bug;
        let mut wall = Duration::ZERO;
        let mut guide =
            self.arguments.guided.then(|| GuidedSearch::new(Profile::Standard, self.corpus.clone(), hunted.from));
        while !hunted.is_over() {
            let seed = hunted.from.saturating_add(hunted.seeds);
            let (scenario, seed) = match (&mut guide, self.stored.get(&bug)) {
                (Some(guide), _) => guide.next(),
                (None, Some(scenario)) => (scenario.clone(), seed),
                (None, None) => (ExtendedScenario::random(seed, Profile::Standard), seed),
            };
            let response = worker.probe(&scenario, seed, &[bug])?;
            if let Response::Completed(result) = &response {
                wall += result.wall;
                if let Some(guide) = &mut guide {
                    guide.learn(scenario.clone(), seed, &result.passed);
                }
            }
            // What fails without the bug too does not show the bug.
            if let Some(reason) = first_reason(&response)
                && worker.probe(&scenario, seed, &[])?.reasons().is_empty()
                && self.store(&mut worker, bug, &reason, &scenario)?
            {
                hunted.set_found(reason, seed);
            }
            hunted.seeds += 1;
            hunted.wall_ms = u64::try_from(wall.as_millis()).unwrap_or(u64::MAX);
            self.hunted.lock()[place] = hunted.clone();
        }
        Ok(hunted)
    }

    /// Stores a scenario that has shown a bug, if that is requested. False if the hunt must find a better one.
    fn store(
        &self,
        worker: &mut Worker,
        bug: Bug,
        reason: &Reason,
        scenario: &ExtendedScenario,
    ) -> miette::Result<bool> {
        let Some(folder) = &self.arguments.store else { return Ok(true) };
        let mut reducer = Reducer { worker, bug, reason: reason.clone(), seeds: 1.. };
        let is_stored = reducer.store(scenario.clone(), folder, self.arguments.shrink_for)?;
        if !is_stored {
            print_stderr(&format!("{}: \"{}\" shows it too rarely to be stored", bug.name(), scenario.title));
        }
        Ok(is_stored)
    }

    /// Says what came of the hunt; `why` it ended, if something is left.
    fn print_results(&self, why: &str) {
        let hunted = self.hunted.lock();
        let (over, left): (Vec<&BugResult>, Vec<&BugResult>) = hunted.iter().partition(|hunted| hunted.is_over());
        if self.arguments.json {
            let left = left.iter().map(|hunted| {
                let (from, to) = hunted.left();
                json!({ "bug": hunted.bug, "count": to - from + 1, "from": from, "to": to, "why": why })
            });
            print(&format!("{}\n", json!({ "bugs": over, "not_run": left.collect::<Vec<_>>() })));
            return;
        }
        let mut text = table(&over);
        for hunted in left {
            let ((from, to), bug, of) = (hunted.left(), hunted.bug.name(), hunted.of);
            text.push_str(&format!("not run   {} of {of} seeds with {bug} ({from} to {to}): {why}\n", to - from + 1));
        }
        print(&text);
    }
}

impl BugResult {
    fn set_found(&mut self, reason: Reason, seed: u64) {
        (self.found, self.promise, self.seed) = (true, reason.promise.or(Some(reason.shape)), Some(seed));
    }

    fn is_over(&self) -> bool {
        self.found || self.of <= self.seeds
    }

    /// The first and the last seed that did not run.
    fn left(&self) -> (u64, u64) {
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

fn line(hunted: &BugResult) -> String {
    let BugResult { bug, seeds, promise, .. } = hunted;
    let (bug, wall) = (bug.name(), hunted.wall_ms as f64 / 1_000.0);
    match promise {
        Some(promise) => format!("{bug:<30} {seeds:>6} {wall:>8.1}   {promise}"),
        None => format!("{bug:<30} {seeds:>6} {wall:>8.1}   not found"),
    }
}

fn table(hunted: &[&BugResult]) -> String {
    let mut text = format!("{:<30} {:>6} {:>8}   {}\n", "bug", "seeds", "seconds", "violated");
    for hunted in hunted {
        text.push_str(&line(hunted));
        text.push('\n');
    }
    let found = hunted.iter().filter(|hunted| hunted.found).count();
    text.push_str(&format!(
        "\n{found} of {} found; median {} seeds and {:.1} s\n",
        hunted.len(),
        median(hunted.iter().map(|hunted| hunted.seeds)),
        median(hunted.iter().map(|hunted| hunted.wall_ms)) as f64 / 1_000.0
    ));
    text
}

fn median(numbers: impl Iterator<Item = u64>) -> u64 {
    let mut numbers: Vec<u64> = numbers.collect();
    numbers.sort_unstable();
    numbers.get(numbers.len() / 2).copied().unwrap_or(0)
}
