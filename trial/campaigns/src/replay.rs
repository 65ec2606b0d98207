//! Everything that it takes to repeat a run or to fork it.

use std::path::Path;

use invariants::Clue;
use model::Bug;
use runner::workload::application::{ApplicationOptions, UserCode};
use runner::{Branch, Finished, Fork, Options, Placements, Reason, Runner};
use scenarios::{Expect, Spec};
use serde::{Deserialize, Serialize};

#[derive(Clone)]
pub struct Replay {
    /// With the settings of `options` applied.
    pub scenario: Spec,
    pub seed: u64,
    pub options: Options,
    pub forks: Vec<Fork>,
    pub(crate) code: UserCode,
    pub(crate) applications: ApplicationOptions,
}

impl Replay {
    pub fn new(scenario: Spec, seed: u64, options: Options) -> Replay {
        Replay {
            scenario,
            seed,
            options,
            forks: Vec::new(),
            code: UserCode::default(),
            applications: ApplicationOptions::default(),
        }
    }

    /// Its own forks, and then these.
    pub fn branch(&self, forks: &[Fork]) -> Branch {
        Branch::of([&self.forks, forks].concat())
    }

    pub fn run(&self, branch: &Branch) -> Finished {
        Runner::new(&self.scenario)
            .options(&self.options)
            .branch(branch)
            .code(&self.code)
            .application_options(&self.applications)
            .run(self.seed)
    }
}

/// What a search keeps of a forked run.
#[derive(Default, Serialize, Deserialize)]
pub struct BranchResult {
    /// Why it failed; empty if it passed.
    pub reasons: Vec<Reason>,
    /// The run killed its worker. True if a task never yielded.
    pub died: Option<bool>,
    pub placements: Placements,
    pub recovery: u64,
}

impl BranchResult {
    pub fn of(finished: Finished) -> BranchResult {
        let mut reasons: Vec<Reason> = finished.reasons().into_iter().map(|(reason, _)| reason).collect();
        // The checks at the end of a run that ended early fail for that reason.
        if finished.violation.is_some() {
            reasons.truncate(1);
        } else if finished.branch.was_cut_short {
            // What a history has shown stays true, however the run would have continued.
            let is_final = |name: &str| finished.branch.clues.get(name).is_some_and(Clue::is_final);
            reasons.retain(|reason| reason.promise.as_deref().is_some_and(is_final));
        }
        BranchResult { reasons, died: None, placements: finished.branch.placements, recovery: finished.branch.recovery }
    }
}

/// The command that repeats the run of a scenario file.
pub(crate) fn replay_command(file: &Path, seed: u64, plant: Option<Bug>) -> String {
    let plant = plant.map(|bug| format!(" --plant {}", bug.name())).unwrap_or_default();
    format!("trial run {} --seed {seed}{plant}", runner::quoted(file.display()))
}

/// Bounds and goals describe the scenario as it was written. With other faults or seeds only the invariants must hold.
pub fn without_expectations(mut scenario: Spec) -> Spec {
    let allowed = scenario.expect.tolerated().cloned().collect();
    scenario.expect = Expect { allowed, ..Expect::default() };
    scenario.make_triggers_optional();
    scenario
}

/// The details of a violation depend on the run, so any violation of the same invariant counts.
pub fn is_same_failure(reason: &Reason, other: &Reason) -> bool {
    if reason.promise.is_some() { reason.promise == other.promise } else { reason.is_same(other) }
}
