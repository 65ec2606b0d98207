//! `trial explore`: runs a scenario once for every placement of a fault, and of a second fault in the recovery from it.

mod state;

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::IsTerminal;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use campaigns::explore::{Coverage, Failure, Runs};
use campaigns::replay::Replay;
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};

use model::Bug;
use scenarios::Setting;
use trial::{Branch, Fork, Options, Placements, Reason, StepFault};

use self::state::{Outcome, State};
use super::branches::Pool;
use super::interrupt::Interruption;
use super::without_expectations;
use crate::commands::run::{SEED_DEFAULT, parse_setting};
use crate::commands::{
    Exit, cores, parse_bug, parse_span, print, print_stderr, read_scenario_with, report_folder, write_file,
    write_report,
};
use campaigns::shard::Shard;

/// How often progress is printed if standard error is not a terminal.
const LINE_EVERY: Duration = Duration::from_secs(10);

#[derive(Args)]
pub(crate) struct Arguments {
    /// A short scenario: a file, or a name that `trial scenarios` lists
    #[arg(value_name = "SCENARIO")]
    scenario: String,
    /// The seed of the run into which the faults are placed [default: the scenario's own, or 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Change a value of the scenario, such as cluster.brokers=5
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<Setting>,
    /// Plant a bug in every broker (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug)]
    plant: Option<Bug>,
    /// The kinds of faults [default: crash,power-loss,disk-error,lost-message,isolation]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    faults: Vec<StepFault>,
    /// 1 places single faults; 2 also places a second fault in each recovery
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=2))]
    depth: u8,
    /// Stop after this time, such as 10m; the same command resumes
    #[arg(long = "for", value_name = "TIME", value_parser = parse_span)]
    time: Option<Duration>,
    /// Run one part of the placements, such as 2/3 for the second of three machines
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    shard: Shard,
    /// Continue after a failure, and report one run for each kind of failure
    #[arg(long)]
    all_failures: bool,
    /// The number of processes [default: one per CPU]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
    /// The folder for the progress and the failed runs [default: runs/explore/NAME-SEED]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
}

struct Exploration<'a> {
    arguments: &'a Arguments,
    pool: Pool,
    state: State,

    /// The first run of each kind of failure.
    failures: BTreeMap<Reason, (Vec<Fork>, Outcome)>,
    interruption: Interruption,
    began: Instant,
    progress: ProgressBar,
    last_line: Duration,
}

pub(crate) fn explore(arguments: &Arguments) -> miette::Result<Exit> {
    let named = read_scenario_with(&arguments.scenario, &arguments.settings)?;
    let seed = arguments.seed.or(named.scenario.seed).unwrap_or(SEED_DEFAULT);
    let out = arguments.out.clone().unwrap_or_else(|| report_folder("runs/explore".as_ref(), &named.source, seed));
    let (scenario, file) = (without_expectations(named.scenario), out.join("scenario.toml"));
    let options = Options { source: file.display().to_string(), plant: arguments.plant, ..Options::default() };
    let replay = Replay::new(scenario, seed, options);
    let state = State::open(&out, &replay, arguments.shard)?;
    write_file(&file, replay.scenario.to_toml().as_bytes())?;

    let faults =
        StepFault::ALL.into_iter().filter(|kind| arguments.faults.is_empty() || arguments.faults.contains(kind));
    let progress = ProgressBar::no_length();
    let style = ProgressStyle::with_template("{wide_bar} {pos} of {len} {msg}");
    progress.set_style(style.unwrap_or(ProgressStyle::default_bar()));
    #[allow(clippy::disallowed_methods, reason = "--for limits real time")]
    let mut exploration = Exploration {
        arguments,
        pool: Pool::new(&replay, arguments.jobs.unwrap_or_else(cores)),
        state,

        failures: BTreeMap::new(),
        interruption: Interruption::listen()?,
        began: Instant::now(),
        progress,
        last_line: Duration::ZERO,
    };
    let mut coverage = Coverage::new(faults.collect(), arguments.shard);
    campaigns::explore::explore(&mut exploration, arguments.depth, &mut coverage)?;
    exploration.progress.finish_and_clear();

    let Exploration { failures, interruption, .. } = exploration;
    let mut exit = Exit::AsExpected;
    for (number, (reason, (forks, outcome))) in (1..).zip(failures) {
        exit = exit.max(if outcome.died == Some(true) { Exit::Stuck } else { Exit::NotAsExpected });
        coverage.failures.push(match outcome.died {
            Some(_) => Failure::fatal(&reason, &replay, &forks),
            None => {
                let (finished, folder) = (replay.run(&replay.branch(&forks)), out.join(format!("failure-{number}")));
                write_report(&folder, &finished)?;
                Failure::saved(&finished, folder)
            }
        });
    }
    print(&if arguments.json { format!("{}\n", serde_json::json!(coverage)) } else { coverage.to_string() });
    interruption.obey();
    Ok(exit)
}

impl Runs for Exploration<'_> {
    fn placements(&mut self, branch: Branch) -> miette::Result<Option<Placements>> {
        let placements = self.pool.run_all(&[branch])?.remove(0).placements;
        Ok(Some(placements).filter(|_| !self.interruption.has_come()))
    }

    fn recovery(&self, forks: &[Fork]) -> Option<u64> {
        self.state.get(forks).filter(|outcome| outcome.reason.is_none()).map(|outcome| outcome.recovery)
    }

    /// Skips those that have a result from an earlier command.
    fn run_each(&mut self, label: &str, all: Vec<Vec<Fork>>) -> miette::Result<(usize, bool)> {
        let Exploration { arguments, pool, state, failures, interruption, began, progress, last_line, .. } = self;
        let (total, mut branches) = (all.len(), Vec::new());
        let mut note = |forks: &[Fork], outcome: &Outcome| {
            if let Some(Entry::Vacant(first)) = outcome.reason.clone().map(|reason| failures.entry(reason)) {
                first.insert((forks.to_vec(), outcome.clone()));
            }
            outcome.reason.is_none() || arguments.all_failures
        };
        let mut continues = true;
        for forks in all {
            match state.get(&forks) {
                Some(outcome) => continues &= note(&forks, outcome),
                None => branches.push(Branch::of(forks)),
            }
        }
        let mut done = total - branches.len();
        progress.set_length(total as u64);
        progress.set_message(label.to_owned());
        pool.run(if continues { &branches } else { &[] }, |index, result| {
            // The signal has killed the workers too, which says nothing about their runs.
            if interruption.has_come() {
                return Ok(ControlFlow::Break(()));
            }
            let outcome =
                Outcome { reason: result.reasons.into_iter().next(), died: result.died, recovery: result.recovery };
            continues =
                note(&branches[index].forks, &outcome) && arguments.time.is_none_or(|time| began.elapsed() < time);
            state.add(branches[index].forks.clone(), outcome)?;
            done += 1;
            progress.set_position(done as u64);
            if !std::io::stderr().is_terminal() && *last_line + LINE_EVERY <= began.elapsed() {
                *last_line = began.elapsed();
                print_stderr(&format!("{done} of {total} {label}"));
            }
            Ok(if continues { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })?;
        Ok((done, continues && done == total))
    }
}
