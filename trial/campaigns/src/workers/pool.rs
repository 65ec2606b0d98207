//! Runs many forks of one run, in worker processes.

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;

use runner::{Branch, Reason};

use super::{BranchJob, Request, Response, Worker};
use crate::replay::{BranchResult, Replay};

/// Workers for the forks of one run.
pub struct Pool {
    workers: Vec<Worker>,
    job: BranchJob,
}

impl Pool {
    pub fn new(replay: &Replay, workers: u64) -> Pool {
        let (scenario, branch) = (replay.scenario.to_toml(), Branch::default());
        let job = BranchJob { scenario, seed: replay.seed, plant: replay.options.plant, branch };
        Pool { workers: (0..workers).map(|_| Worker::default()).collect(), job }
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
                        let request = Request::Branch(BranchJob { branch, ..job.clone() });
                        if sender.send((index, worker.request::<BranchResult>(&request))).is_err() {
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
