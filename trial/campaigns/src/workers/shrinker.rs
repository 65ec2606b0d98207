//! Shrinks a scenario with runs in a worker process.

use std::path::Path;
use std::time::Duration;

use model::Bug;
use runner::{Finished, Fork, Options, quoted};
use scenarios::Spec;

use super::{Job, Response, RunResult, ScenarioSource, Worker};
use crate::files::{SCENARIO_FILE, write_scenario};
use crate::replay::{Replay, replay_command, without_expectations};
use crate::saved::Manifest;
use crate::shrink::{Failure, Seen, ShrinkLimits, Shrunk, shrink_spec};
use crate::why::main_reason;

pub struct Shrinker {
    worker: Worker,
    plant: Option<Bug>,
    forks: Vec<Fork>,
    limits: ShrinkLimits,
}

impl Shrinker {
    pub fn new(plant: Option<Bug>, limits: ShrinkLimits) -> Shrinker {
        Shrinker { worker: Worker::default(), plant, forks: Vec::new(), limits }
    }

    /// Every run gets these forks. A shrinking step that moves their events usually loses the failure, and is rejected.
    pub fn with_forks(self, forks: Vec<Fork>) -> Shrinker {
        Shrinker { forks, ..self }
    }

    /// The first reason why a run fails; none if it goes as expected.
    pub fn failure(&mut self, scenario: &Spec, seed: u64) -> miette::Result<Option<Failure>> {
        Ok(Failure::of(seed, seen(self.run(scenario, seed)?)))
    }

    /// The smallest scenario that fails like this one.
    pub fn shrink(&mut self, scenario: Spec, failure: Failure) -> miette::Result<Shrunk> {
        shrink_spec(scenario, failure, self.limits, |scenario, seed| Ok(seen(self.run(scenario, seed)?)))
    }

    /// Writes a shrunk scenario and its report, and returns the replay command. The file expects the violated
    /// invariant, and those that are violated as a consequence.
    pub fn keep(&mut self, small: &Shrunk, folder: &Path) -> miette::Result<String> {
        let file = folder.join(SCENARIO_FILE);
        let mut scenario = small.scenario.clone();
        let seed = scenario.seed.unwrap_or_default();
        let mut next = small.reason.promise.clone();
        while let Some(promise) = next.take().filter(|promise| !scenario.expect.broken.contains(promise)) {
            scenario.expect.broken.push(promise);
            next = self.run(&scenario, seed)?.reasons().into_iter().find_map(|reason| reason.promise);
        }
        let manifest = Manifest::new(seed, self.plant, &self.forks, Some(small.reason.clone()));
        write_scenario(folder, &manifest.scenario_file(&scenario))?;
        let (what, source) = (ScenarioSource::File(scenario.to_toml()), file.display().to_string());
        // A run that kills its process leaves no report, only its scenario.
        self.worker.run(&Job {
            seed,
            what,
            plant: self.plant,
            forks: self.forks.clone(),
            source,
            report: Some(folder.into()),
        })?;
        let forks: String = self.forks.iter().map(|fork| format!(" --fork {}", quoted(fork))).collect();
        Ok(replay_command(&file, seed, self.plant) + &forks)
    }

    fn run(&mut self, scenario: &Spec, seed: u64) -> miette::Result<Response> {
        let what = ScenarioSource::File(scenario.to_toml());
        self.worker.run(&Job {
            seed,
            what,
            plant: self.plant,
            forks: self.forks.clone(),
            source: "shrunk".into(),
            report: None,
        })
    }
}

pub(crate) fn seen(response: Response) -> Seen {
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

/// A smaller run with the same failure. None if the failure depends on forks, or on the scenario's bounds and goals.
pub fn shrink_run(replay: &Replay, original: &Finished, time: Duration, out: &Path) -> miette::Result<Option<Replay>> {
    let Some((reason, _)) = main_reason(original).filter(|_| replay.forks.is_empty()) else { return Ok(None) };
    let (scenario, plant) = (without_expectations(replay.scenario.clone()), replay.options.plant);
    let mut shrinker = Shrinker::new(plant, ShrinkLimits { time, ..ShrinkLimits::default() });
    let failure = shrinker.failure(&scenario, replay.seed)?.filter(|failure| failure.reason.is_same(&reason));
    let Some(failure) = failure else { return Ok(None) };
    let scenario = shrinker.shrink(scenario, failure)?.scenario;
    let options =
        Options { source: out.join("failing/scenario.toml").display().to_string(), plant, ..Options::default() };
    let seed = scenario.seed.unwrap_or(replay.seed);
    Ok(Some(Replay::new(scenario, seed, options)))
}
