//! The exploration of `trial explore`: it runs in worker processes, and resumes from its saved state.

use model::sorted::Entry;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use model::Bug;
use model::sorted::SortedMap;
use runner::files::write_file;
use runner::{Branch, Fork, Options, Placements, Reason};
use scenarios::Spec;

use super::state::{Outcome, State};
use super::{Coverage, Failure, Runs, explore};
use crate::exit::Exit;
use crate::files::{SCENARIO_FILE, has_foreign_scenario, write_report};
use crate::replay::{Replay, without_expectations};
use crate::saved::Manifest;
use crate::workers::Pool;

/// The flags of `trial explore`, and its callbacks.
pub struct Settings<'a> {
    pub seed: u64,
    pub plant: Option<Bug>,
    pub depth: u8,
    pub time: Option<Duration>,
    pub all_failures: bool,
    pub jobs: u64,
    pub out: PathBuf,
    pub is_interrupted: &'a dyn Fn() -> bool,
    pub warn: fn(&str),
    /// Gets the label of the current runs, how many of them are done, and their total.
    pub progress: &'a dyn Fn(&str, usize, usize),
}

struct Exploration<'a> {
    settings: &'a Settings<'a>,
    pool: Pool,
    state: State,
    /// The first run of each kind of failure.
    failures: SortedMap<Reason, (Vec<Fork>, Outcome)>,
    began: Instant,
}

/// As [`explore`]. It also saves a report of each kind of failure, and adds it to `coverage`.
pub fn explore_in_workers(scenario: Spec, settings: &Settings, coverage: &mut Coverage) -> miette::Result<Exit> {
    let Settings { seed, plant, ref out, .. } = *settings;
    let (scenario, file) = (without_expectations(scenario), out.join(SCENARIO_FILE));
    let options = Options { source: file.display().to_string(), plant, ..Options::default() };
    let replay = Replay::new(scenario, seed, options);
    if has_foreign_scenario(out) {
        return Err(miette::miette!(
            help = "choose another folder for --out",
            "{} would be overwritten",
            file.display()
        ));
    }
    let state = State::open(out, &replay, coverage.shard, settings.warn)?;
    write_file(&file, replay.scenario.to_toml().as_bytes())?;
    let pool = Pool::new(&replay, settings.jobs);
    #[allow(clippy::disallowed_methods, reason = "--for limits real time")]
    let mut exploration = Exploration { settings, pool, state, failures: SortedMap::new(), began: Instant::now() };
    explore(&mut exploration, settings.depth, coverage)?;
    let mut exit = Exit::AsExpected;
    for (number, (reason, (forks, outcome))) in (1..).zip(exploration.failures) {
        exit = exit.max(if outcome.died == Some(true) { Exit::Stuck } else { Exit::NotAsExpected });
        let folder = out.join(format!("failure-{number}"));
        coverage.failures.push(match outcome.died {
            Some(_) => {
                let text = Manifest::new(seed, plant, &forks, Some(reason.clone())).scenario_file(&replay.scenario);
                write_file(&folder.join(SCENARIO_FILE), text.as_bytes())?;
                Failure::fatal(&reason, &replay, &forks)
            }
            None => {
                let finished = replay.run(&replay.branch(&forks));
                write_report(&folder, &finished)?;
                Failure::saved(&finished, folder)
            }
        });
    }
    Ok(exit)
}

impl Runs for Exploration<'_> {
    fn placements(&mut self, branch: Branch) -> miette::Result<Option<Placements>> {
        let placements = self.pool.run_all(&[branch])?.remove(0).placements;
        Ok(Some(placements).filter(|_| !(self.settings.is_interrupted)()))
    }

    fn recovery(&self, forks: &[Fork]) -> Option<u64> {
        self.state.get(forks).filter(|outcome| outcome.reason.is_none()).map(|outcome| outcome.recovery)
    }

    /// Skips those that have a result from an earlier command.
    fn run_each(&mut self, label: &str, all: Vec<Vec<Fork>>) -> miette::Result<(usize, bool)> {
        let Exploration { settings, pool, state, failures, began } = self;
        let (total, mut branches) = (all.len(), Vec::new());
        let mut note = |forks: &[Fork], outcome: &Outcome| {
            if let Some(Entry::Vacant(first)) = outcome.reason.clone().map(|reason| failures.entry(reason)) {
                first.insert((forks.to_vec(), outcome.clone()));
            }
            outcome.reason.is_none() || settings.all_failures
        };
        let mut continues = true;
        for forks in all {
            match state.get(&forks) {
                Some(outcome) => continues &= note(&forks, outcome),
                None => branches.push(Branch::of(forks)),
            }
        }
        let mut done = total - branches.len();
        pool.run(if continues { &branches } else { &[] }, |index, result| {
            // The signal has killed the workers too, which says nothing about their runs.
            if (settings.is_interrupted)() {
                return Ok(ControlFlow::Break(()));
            }
            let outcome =
                Outcome { reason: result.reasons.into_iter().next(), died: result.died, recovery: result.recovery };
            continues =
                note(&branches[index].forks, &outcome) && settings.time.is_none_or(|time| began.elapsed() < time);
            state.add(branches[index].forks.clone(), outcome)?;
            done += 1;
            (settings.progress)(label, done, total);
            Ok(if continues { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        Ok((done, continues && done == total))
    }
}
