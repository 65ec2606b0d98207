//! `trial hunt --together`: group testing. Most runs show no bug, so one run with all bugs planted replaces hundreds.
//!
//! A group with which the run fails is split until one bug is left. So a bug counts as found on the same terms as in
//! a hunt of its own: the run fails with that bug alone, and passes without it.

use model::Bug;
use runner::Reason;
use scenarios::{Profile, Spec};

use super::{Hunt, first_reason};
use crate::workers::{Response, Worker};

/// Removing even a harmless bug can change the timing, and so hide the failure. The scenario then gets this many seeds.
const SEEDS_PER_SCENARIO: u64 = 4;

/// Hunts in one scenario after another, until enough bugs are found or no seed is left.
pub(super) fn work(hunt: &Hunt) -> miette::Result<()> {
    let mut worker = Worker::default();
    while hunt.error.lock().is_none() && !hunt.has_found_enough() {
        let Some(number) = hunt.next.lock().next() else { break };
        let seed = hunt.settings.from.saturating_add(number as u64);
        let scenario = Spec::random(seed, Profile::Standard);
        let mut search = Search { hunt, worker: &mut worker, scenario, own_seed: seed, seed, sound_seed: None };
        search.examine(hunt.settings.bugs())?;
        hunt.hunted.lock().iter_mut().filter(|hunted| !hunted.found).for_each(|hunted| hunted.seeds += 1);
    }
    Ok(())
}

/// The search in one scenario.
struct Search<'a> {
    hunt: &'a Hunt<'a>,
    worker: &'a mut Worker,
    scenario: Spec,
    /// The seed that generated the scenario.
    own_seed: u64,
    seed: u64,
    /// The last seed that passed without any bug.
    sound_seed: Option<u64>,
}

impl Search<'_> {
    /// Runs a group, and its halves if it fails. True if it failed.
    fn examine(&mut self, group: &[Bug]) -> miette::Result<bool> {
        let planted = self.unfound(group);
        if planted.is_empty() {
            return Ok(false);
        }
        let mut suspects = planted.clone();
        let Some(reason) = self.run(&mut suspects)? else { return Ok(false) };
        if !self.passes_without_bugs()? || suspects.is_empty() {
            return Ok(true);
        }
        if let [bug] = suspects[..] {
            self.note(bug, reason)?;
        } else {
            let (left, right) = self.split(&suspects);
            while !(self.examine(&left)? | self.examine(&right)?)
                && self.unfound(&suspects) == suspects
                && self.reseed()
            {}
        }
        // The failure may have ended the run before the others could take effect.
        self.examine(&planted.into_iter().filter(|bug| !suspects.contains(bug)).collect::<Vec<_>>())?;
        Ok(true)
    }

    /// Also removes the bugs that had no effect from `group`: the run is exactly the same without them.
    fn run(&mut self, group: &mut Vec<Bug>) -> miette::Result<Option<Reason>> {
        let response = self.hunt.probe(self.worker, &self.scenario, self.seed, group)?;
        if let Response::Completed(result) = &response {
            let share_ms = result.wall.as_millis() as u64 / group.len() as u64;
            let mut hunted = self.hunt.hunted.lock();
            hunted.iter_mut().filter(|one| group.contains(&one.bug)).for_each(|one| one.wall_ms += share_ms);
            group.retain(|bug| !result.unchecked_bugs.contains(bug));
            if result.reasons.is_empty() {
                hunted.iter_mut().filter(|one| group.contains(&one.bug)).for_each(|one| one.harmless_runs += 1);
            }
        }
        Ok(first_reason(&response))
    }

    fn split(&self, suspects: &[Bug]) -> (Vec<Bug>, Vec<Bug>) {
        let hunted = self.hunt.hunted.lock();
        split(hunted.iter().filter(|one| suspects.contains(&one.bug)).map(|one| (one.harmless_runs, one.bug)).collect())
    }

    fn passes_without_bugs(&mut self) -> miette::Result<bool> {
        if self.sound_seed != Some(self.seed) {
            if let Some(reason) = first_reason(&self.hunt.probe(self.worker, &self.scenario, self.seed, &[])?) {
                let Search { own_seed, seed, .. } = self;
                (self.hunt.settings.warn)(&format!(
                    "warning: scenario {own_seed} fails with seed {seed} and no planted bug: {reason}"
                ));
                return Ok(false);
            }
            self.sound_seed = Some(self.seed);
        }
        Ok(true)
    }

    fn reseed(&mut self) -> bool {
        let is_allowed = self.seed.wrapping_sub(self.own_seed) + 1 < SEEDS_PER_SCENARIO;
        self.seed = self.seed.wrapping_add(is_allowed.into());
        is_allowed
    }

    fn note(&mut self, bug: Bug, reason: Reason) -> miette::Result<()> {
        if self.unfound(&[bug]).is_empty() || !self.hunt.store(self.worker, bug, &reason, &self.scenario)? {
            return Ok(());
        }
        for hunted in self.hunt.hunted.lock().iter_mut().filter(|hunted| hunted.bug == bug && !hunted.found) {
            hunted.set_found(reason.clone(), self.own_seed, self.hunt.cpu_ms());
            hunted.seeds = self.own_seed - hunted.from + 1;
            (self.hunt.settings.on_result)(hunted);
        }
        Ok(())
    }

    fn unfound(&self, group: &[Bug]) -> Vec<Bug> {
        let hunted = self.hunt.hunted.lock();
        hunted.iter().filter(|one| !one.found && group.contains(&one.bug)).map(|one| one.bug).collect()
    }
}

/// Splits two or more bugs, each with its number of harmless runs, into parts that are about as likely to have caused a
/// failure. A bug that has often had an effect in runs that passed is unlikely to.
fn split(mut bugs: Vec<(u32, Bug)>) -> (Vec<Bug>, Vec<Bug>) {
    bugs.sort_by_key(|(harmless_runs, _)| *harmless_runs);
    let odds = |&(harmless_runs, _): &(u32, Bug)| 1.0 / f64::from(harmless_runs + 1);
    let mut left = bugs.iter().map(odds).sum::<f64>() / 2.0;
    let likely = bugs.iter().map(odds).take_while(|odds| {
        left -= odds;
        0.0 <= left
    });
    let (likely, others) = bugs.split_at(likely.count().max(1));
    let names = |part: &[(u32, Bug)]| part.iter().map(|(_, bug)| *bug).collect();
    (names(likely), names(others))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bug_without_harmless_runs_is_tried_alone() {
        let bugs = &Bug::catalogue()[..4];
        let split = |runs: [u32; 4]| split(runs.into_iter().zip(bugs.iter().copied()).collect());
        assert_eq!(split([0; 4]), (bugs[..2].to_vec(), bugs[2..].to_vec()));
        assert_eq!(split([30, 30, 30, 0]), (bugs[3..].to_vec(), bugs[..3].to_vec()));
    }
}
