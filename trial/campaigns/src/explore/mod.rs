//! Runs a scenario once for every placement of a fault, and of a second fault in the recovery from it.

mod coverage;
mod resumable;
mod state;

use miette::miette;
use model::sorted::SortedSet;
use runner::{Branch, Fork, Placements};

pub use self::coverage::{Coverage, Failure};
pub use self::resumable::{Settings, explore_in_workers};
use crate::shard::Shard;

/// A scenario with more placements of one fault takes days, and is refused.
const PLACEMENTS_MAX: usize = 1_000_000;

/// Executes the runs of an exploration, in threads or in worker processes, and keeps their failures.
pub trait Runs {
    /// What this branch lists. None ends the exploration.
    fn placements(&mut self, branch: Branch) -> miette::Result<Option<Placements>>;

    /// Runs each list of forks. Returns how many have a result, and whether the exploration continues.
    fn run_each(&mut self, label: &str, all: Vec<Vec<Fork>>) -> miette::Result<(usize, bool)>;

    /// How the run with these forks recovered. None unless it passed.
    fn recovery(&self, forks: &[Fork]) -> Option<u64>;
}

/// Places the faults that `coverage` names, up to `depth` in a run, and records there how far it got.
pub fn explore(runs: &mut impl Runs, depth: u8, coverage: &mut Coverage) -> miette::Result<()> {
    // A scenario that fails by itself would fail in every placement.
    if !runs.run_each("runs without an added fault", vec![Vec::new()])?.1 || runs.recovery(&[]).is_none() {
        return Ok(());
    }
    let Some(placements) = placements_after(runs, &[], coverage)? else { return Ok(()) };
    if PLACEMENTS_MAX < placements.forks.len() {
        let help = "shorten it, or lower its rates: a second of workload is usually enough";
        return Err(miette!(help = help, "the scenario has more than {PLACEMENTS_MAX} placements of a fault"));
    }
    let Shard { number, of } = coverage.shard;
    let own = placements.forks.iter().skip(number as usize - 1).step_by(of as usize);
    let singles: Vec<Vec<Fork>> = own.map(|fork| vec![fork.clone()]).collect();
    coverage.plan_singles(&placements, singles.len());
    let is_complete;
    (coverage.singles_run, is_complete) = runs.run_each("single faults", singles.clone())?;
    if !is_complete || depth < 2 {
        return Ok(());
    }

    let mut recoveries = SortedSet::new();
    let is_new = |first: &&Vec<Fork>| runs.recovery(first).is_some_and(|recovery| recoveries.insert(recovery));
    let firsts: Vec<&Vec<Fork>> = singles.iter().filter(is_new).collect();
    coverage.recoveries = Some(firsts.len());
    for (number, first) in (1..).zip(&firsts) {
        let Some(placements) = placements_after(runs, first, coverage)? else { break };
        let pairs = placements.forks.into_iter().map(|second| [&first[..], &[second]].concat()).collect();
        let label = format!("second faults in recovery {number} of {}", firsts.len());
        let (run, is_complete) = runs.run_each(&label, pairs)?;
        coverage.pairs_run += run;
        if !is_complete {
            break;
        }
        coverage.recoveries_covered += 1;
    }
    Ok(())
}

fn placements_after(runs: &mut impl Runs, forks: &[Fork], coverage: &Coverage) -> miette::Result<Option<Placements>> {
    let mut branch = Branch::of(forks.to_vec());
    branch.list_placements = true;
    let Some(mut placements) = runs.placements(branch)? else { return Ok(None) };
    placements.forks.retain(|fork| matches!(fork, Fork::Step { fault, .. } if coverage.faults.contains(fault)));
    Ok(Some(placements))
}
