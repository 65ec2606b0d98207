//! Goes on to further seeds when a run misses only a goal.
//!
//! Any change of the broker's timing gives a seed another run, which may no longer reach what the scenario was written
//! for. That says nothing about the broker, so it must not fail a scenario file that used to pass.

use invariants::Outcome;

use crate::results::Finished;

/// Enough for a goal that one seed in twenty reaches, with a probability of 99.99%.
const FURTHER_SEEDS: u64 = 200;

impl Finished {
    /// Whether the run failed only because something did not happen: a `reach` goal, an expected violation, or the
    /// condition that a fault waits for.
    pub fn misses_only_goals(&self) -> bool {
        let is_tolerated = |name: &str| self.scenario.expect.tolerated().any(|tolerated| tolerated == name);
        let verdicts = &self.run.verdicts;
        !self.is_as_expected()
            && self.run.missed.len() == self.branch.unmet_conditions.len()
            && verdicts.iter().all(|verdict| verdict.outcome != Outcome::Broken || is_tolerated(verdict.promise))
            && verdicts.iter().any(|verdict| verdict.outcome != Outcome::Unknown)
    }
}

/// Runs `seed`, and then up to 200 further seeds while each [misses only goals](Finished::misses_only_goals).
///
/// Returns the first run that passes or fails for another reason, or else the run of `seed`. `report` gets a line when
/// the search begins, and one when it ends.
pub fn reach_goals(seed: u64, mut run: impl FnMut(u64) -> Finished, report: impl Fn(&str)) -> Finished {
    let first = run(seed);
    if !first.misses_only_goals() {
        return first;
    }
    let (source, missed) = (&first.run.source, first.run.disappointments().join("; "));
    report(&format!("{source}: seed {seed} misses only a goal ({missed}); trying further seeds"));
    let mut further = (1..=FURTHER_SEEDS).map(|step| run(seed.wrapping_add(step)));
    let found = further.find(|finished| !finished.misses_only_goals());
    report(&match &found {
        Some(found) if found.is_as_expected() => format!("{source}: seed {} reaches every goal", found.run.seed),
        Some(found) => format!("{source}: seed {} fails for another reason", found.run.seed),
        None => format!("{source}: none of the next {FURTHER_SEEDS} seeds reaches every goal"),
    });
    found.unwrap_or(first)
}
