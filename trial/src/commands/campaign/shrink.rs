//! `trial shrink`: the smallest scenario that still violates the same invariant in the same way, by runs in other processes.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use miette::miette;
use model::Bug;
use scenarios::ExtendedScenario;
use trial::{Failure, Seen, ShrinkLimits, Shrunk};

use super::worker::{Job, Response, RunResult, ScenarioSource, Worker};
use crate::commands::{Exit, parse_bug, parse_span, print, read_scenario, write_file};

/// Runs that a shrink makes at most.
const RUNS_MAX: u32 = 600;

#[derive(Args)]
pub(crate) struct Arguments {
    /// A scenario file, or a name that `trial scenarios` lists
    #[arg(value_name = "FILE")]
    file: String,
    /// The seed with which it fails [default: the scenario's own, or 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Plant a bug in every broker (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug)]
    plant: Option<Bug>,
    /// The folder for the shrunk scenario and its report
    #[arg(long, value_name = "DIR", default_value = "runs")]
    out: PathBuf,
    /// Stop after this number of runs
    #[arg(long, value_name = "N", default_value_t = RUNS_MAX)]
    runs: u32,
    /// Stop after this time, such as 2min
    #[arg(long = "for", value_name = "SPAN", value_parser = parse_span, default_value = "2min")]
    time: Duration,
}

pub(crate) fn shrink(arguments: &Arguments) -> miette::Result<Exit> {
    let named = read_scenario(&arguments.file)?;
    let seed = arguments.seed.or(named.scenario.seed).unwrap_or(crate::commands::run::SEED_DEFAULT);
    let mut scenario = named.scenario;
    // What a file says must break is what is looked for.
    scenario.expect = scenarios::Expect::default();
    scenario.make_triggers_optional();
    let limits = ShrinkLimits { runs: arguments.runs, time: arguments.time };
    let mut shrinker = Shrinker::new(Worker::new(), arguments.plant, limits);
    let Some(failure) = shrinker.failure(&scenario, seed)? else {
        return Err(miette!(
            help = "pass a failing seed with --seed; `trial run --seeds N` can find one",
            "no failure to shrink: seed {seed} of {} runs as expected",
            arguments.file
        ));
    };
    let before = scenario.all_faults().len();
    let small = shrinker.shrink(scenario, failure)?;
    let stem =
        std::path::Path::new(&arguments.file).file_stem().map_or_else(String::new, |stem| stem.display().to_string());
    let folder = arguments.out.join(format!("{stem}-small"));
    let kept = shrinker.keep(&small, &folder)?;
    print(&format!(
        "{}\nshrunk    from {before} faults to {}, in {} runs\n\n{}\nreplay    {}\n",
        small.reason,
        small.scenario.all_faults().len(),
        small.runs,
        small.scenario.to_toml(),
        kept.replay
    ));
    Ok(Exit::NotAsExpected)
}

/// Makes scenarios smaller by running them.
pub(crate) struct Shrinker {
    worker: Worker,
    plant: Option<Bug>,
    limits: ShrinkLimits,
}

impl Shrinker {
    pub(crate) fn new(worker: Worker, plant: Option<Bug>, limits: ShrinkLimits) -> Shrinker {
        Shrinker { worker, plant, limits }
    }

    /// What speaks first against a run; none if it goes as expected.
    pub(crate) fn failure(&mut self, scenario: &ExtendedScenario, seed: u64) -> miette::Result<Option<Failure>> {
        Ok(Failure::of(seed, seen(self.run(scenario, seed)?)))
    }

    /// The smallest scenario that fails like this one.
    pub(crate) fn shrink(&mut self, scenario: ExtendedScenario, failure: Failure) -> miette::Result<Shrunk> {
        trial::shrink_extended(scenario, failure, self.limits, |scenario, seed| Ok(seen(self.run(scenario, seed)?)))
    }

    /// Writes a small scenario and its report. What is violated is expected, so that the file tells what it shows; what is
    /// violated in consequence is named too.
    pub(crate) fn keep(&mut self, small: &Shrunk, folder: &std::path::Path) -> miette::Result<Kept> {
        let file = folder.join("scenario.toml");
        let mut scenario = small.scenario.clone();
        let seed = scenario.seed.unwrap_or_default();
        let mut next = small.reason.promise.clone();
        while let Some(promise) = next.take().filter(|promise| !scenario.expect.broken.contains(promise)) {
            scenario.expect.broken.push(promise);
            next = self.run(&scenario, seed)?.reasons().into_iter().find_map(|reason| reason.promise);
        }
        write_file(&file, scenario.to_toml().as_bytes())?;
        let source = file.display().to_string();
        let job = Job {
            seed,
            what: ScenarioSource::File(scenario.to_toml()),
            plant: self.plant,
            source,
            report: Some(folder.into()),
        };
        let plant = self.plant.map(|bug| format!(" --plant {}", bug.name())).unwrap_or_default();
        let replay = format!("trial run {} --seed {seed}{plant}", job.source);
        // A run that kills its process leaves no report; its scenario is there all the same.
        let _reply = self.worker.run(&job)?;
        Ok(Kept { replay })
    }

    fn run(&mut self, scenario: &ExtendedScenario, seed: u64) -> miette::Result<Response> {
        let what = ScenarioSource::File(scenario.to_toml());
        self.worker.run(&Job { seed, what, plant: self.plant, source: "shrunk".into(), report: None })
    }
}

pub(super) fn seen(response: Response) -> Seen {
    match response {
        Response::Completed(result) => {
            let RunResult { happened, ended, reasons, .. } = *result;
            Seen { reasons, happened, ended }
        }
        died @ Response::Died { .. } => {
            let reasons = died.reasons().into_iter().map(|reason| (reason, String::new()));
            Seen { reasons: reasons.collect(), ..Seen::default() }
        }
    }
}

/// What was written of a small scenario.
pub(crate) struct Kept {
    pub(crate) replay: String,
}
