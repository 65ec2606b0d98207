//! Runs branches on the threads of this process, since a worker process would lack the user's code.

use std::thread::Builder;

use model::sorted::SortedMap;
use runner::{Branch, Fork, Placements};

use crate::explore::Runs;
use crate::replay::{BranchResult, Replay};
use crate::workers::cores;

/// The results in the order of the branches. It runs ahead by at most one branch for each CPU.
pub(super) fn run_all(replay: &Replay, branches: &[Branch]) -> impl Iterator<Item = BranchResult> {
    branches.chunks(cores() as usize).flat_map(move |branches| {
        let mut results: Vec<BranchResult> = branches.iter().map(|_| BranchResult::default()).collect();
        std::thread::scope(|scope| {
            for (branch, result) in branches.iter().zip(&mut results) {
                // The watchdog takes the name of the test from the thread.
                let thread = Builder::new().name(std::thread::current().name().unwrap_or("main").into());
                let started = thread.spawn_scoped(scope, move || *result = BranchResult::of(replay.run(branch)));
                started.unwrap_or_else(|error| panic!("cannot start a thread: {error}"));
            }
        });
        results
    })
}

/// Stops at the first failure, which does not depend on the number of CPUs.
pub(super) struct Exploration<'a> {
    pub(super) replay: &'a Replay,
    pub(super) only_applications: bool,
    pub(super) recoveries: SortedMap<Vec<Fork>, u64>,
    pub(super) failure: Option<Vec<Fork>>,
}

impl Runs for Exploration<'_> {
    fn placements(&mut self, mut branch: Branch) -> miette::Result<Option<Placements>> {
        branch.only_applications = self.only_applications;
        Ok(Some(self.replay.run(&branch).branch.placements))
    }

    fn run_each(&mut self, _: &str, all: Vec<Vec<Fork>>) -> miette::Result<(usize, bool)> {
        let branches: Vec<Branch> = all.into_iter().map(Branch::of).collect();
        for (index, result) in run_all(self.replay, &branches).enumerate() {
            let forks = branches[index].forks.clone();
            if !result.reasons.is_empty() {
                self.failure = Some(forks);
                return Ok((index + 1, false));
            }
            self.recoveries.insert(forks, result.recovery);
        }
        Ok((branches.len(), true))
    }

    fn recovery(&self, forks: &[Fork]) -> Option<u64> {
        self.recoveries.get(forks).copied()
    }
}
