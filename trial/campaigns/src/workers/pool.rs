//! Runs many forks of one run, in worker processes.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;

use model::Bug;
use runner::{Branch, Options, Reason};
use scenarios::ExtendedScenario;
use serde::{Deserialize, Serialize};

use super::{Response, Worker};
use crate::replay::{BranchResult, Replay};

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct BranchJob {
    /// The text of a scenario file.
    scenario: String,
    seed: u64,
    plant: Option<Bug>,
    branch: Branch,
}

impl BranchJob {
    pub(super) fn work(&self) -> miette::Result<BranchResult> {
        let scenario = ExtendedScenario::parse("the forked scenario", &self.scenario)?;
        let options = Options { plant: self.plant, without_trace: true, ..Options::default() };
        Ok(BranchResult::of(runner::run_extended_branch(&scenario, self.seed, &options, &self.branch)))
    }
}

/// Workers for the forks of one run.
pub struct Pool {
    workers: Vec<Worker>,
    job: BranchJob,
}

impl Pool {
    pub fn new(replay: &Replay, workers: u64) -> Pool {
        let (scenario, branch) = (replay.scenario.to_toml(), Branch::default());
        let job = BranchJob { scenario, seed: replay.seed, plant: replay.options.plant, branch };
        Pool { workers: (0..workers).map(|_| Worker::new()).collect(), job }
    }

    /// Passes each result and the index of its branch to `each` when it arrives, until that breaks.
    pub(crate) fn run(
        &mut self,
        branches: &[Branch],
        mut each: impl FnMut(usize, BranchResult) -> miette::Result<ControlFlow<()>>,
    ) -> miette::Result<()> {
        let (next, job) = (&AtomicUsize::new(0), &self.job);
        std::thread::scope(|scope| {
            // When this closure returns, the receiver is dropped, and each thread ends after its current run.
            let (sender, results) = mpsc::channel();
            for worker in &mut self.workers {
                let sender = sender.clone();
                scope.spawn(move || {
                    loop {
                        let index = next.fetch_add(1, Ordering::Relaxed);
                        let Some(branch) = branches.get(index).cloned() else { return };
                        if sender.send((index, worker.run_branch(BranchJob { branch, ..job.clone() }))).is_err() {
                            return;
                        }
                    }
                });
            }
            drop(sender);
            for (index, response) in results {
                let result = match response? {
                    Response::Completed(result) => *result,
                    Response::Died { how, is_stuck } => {
                        let reasons = vec![Reason { promise: None, shape: how, event: None }];
                        BranchResult { reasons, died: Some(is_stuck), ..BranchResult::default() }
                    }
                };
                if each(index, result)?.is_break() {
                    break;
                }
            }
            Ok(())
        })
    }

    /// The results in the order of the branches.
    pub fn run_all(&mut self, branches: &[Branch]) -> miette::Result<Vec<BranchResult>> {
        let mut results: Vec<BranchResult> = branches.iter().map(|_| BranchResult::default()).collect();
        self.run(branches, |index, result| {
            results[index] = result;
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(results)
    }
}
