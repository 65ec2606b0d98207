//! Finds the smallest change of settings that removes what a row has lost, and measures what that change costs.

use miette::Result;
use reports::HarmKind;
use reports::internal::{Figure, Remedy, SeedResult};

use super::Plan;
use super::remedies::{self, ALL};
use crate::workers::Worker;

/// What the search has found for one row.
#[derive(Clone)]
pub(super) struct Found {
    harm: HarmKind,
    /// Places in [`ALL`]: the changes that remove the harm, or those that were tried in vain.
    changes: Vec<usize>,
    is_removed: bool,
    seed: u64,
}

impl Plan {
    /// None if no run of the row has harmed records.
    pub(super) fn search(&self, row: usize, runs: &[SeedResult], worker: &mut Worker) -> Result<Option<Found>> {
        let has_remedies = |kind: &HarmKind| ALL.iter().any(|change| change.helps_with.contains(kind));
        let kinds = runs.iter().flat_map(|run| &run.conclusion.harms).map(|harm| harm.kind);
        let Some(harm) = kinds.filter(has_remedies).min() else { return Ok(None) };
        let Some(worst) = runs.iter().rev().max_by_key(|run| run.conclusion.amount(harm)) else { return Ok(None) };
        let candidates = Vec::from_iter((0..ALL.len()).filter(|place| ALL[*place].helps_with.contains(&harm)));
        // A change of another topic can only hide the harm, by changing where the controller places replicas.
        let figure = match harm {
            HarmKind::Failed => Figure::Failed,
            HarmKind::Duplicated => Figure::Duplicated,
            _ => Figure::Lost,
        };
        let is_harmed = |topic: &String| {
            runs.iter().any(|run| run.service.topics.get(topic).is_some_and(|all| all.get(&figure) != Some(&0)))
        };
        let possible = remedies::apply(&self.combinations[row].text, &candidates);
        let possible = possible.iter().flat_map(|all| all.changes.iter().zip(&all.topics));
        let relevant = possible.filter(|(_, topics)| topics.is_empty() || topics.iter().any(is_harmed));
        let all = Vec::from_iter(relevant.map(|(change, _)| *change));
        let mut found = Found { harm, changes: all.clone(), is_removed: false, seed: worst.seed };

        // A seed joins the search only if it refutes the answer for the others.
        let mut seeds = vec![worst.seed];
        let mut first_harmed = |changes: &[usize], seeds: &[u64]| -> Result<Option<u64>> {
            for &seed in seeds {
                let after = self.rerun(row, changes, seed, worker)?;
                if after.is_none_or(|after| !after.is_measured() || 0 < after.conclusion.amount(harm)) {
                    return Ok(Some(seed));
                }
            }
            Ok(None)
        };
        while !found.is_removed {
            if all.is_empty() || first_harmed(&all, &seeds)?.is_some() {
                return Ok(Some(Found { changes: all, ..found }));
            }
            found.changes = remedies::fewest(&all, |some| first_harmed(some, &seeds).map(|seed| seed.is_none()))?;
            let refuting = first_harmed(&found.changes, &Vec::from_iter(self.seeds.clone()))?;
            found.is_removed = refuting.is_none();
            seeds.extend(refuting);
        }
        for row in self.rows_for_costs(&found.changes) {
            self.rerun(row, &found.changes, self.seeds.start, worker)?;
        }
        Ok(Some(found))
    }

    /// The row without an incident shows latency, and those in which one broker is down show availability.
    fn rows_for_costs(&self, changes: &[usize]) -> impl Iterator<Item = usize> {
        let limits_availability = changes.iter().any(|change| ALL[*change].limits_availability);
        let rows = self.combinations.iter().enumerate();
        rows.filter(move |(place, row)| *place == 0 || limits_availability && row.is_one_broker).map(|(place, _)| place)
    }

    /// None if the row's scenario can have none of the changes.
    fn rerun(&self, row: usize, changes: &[usize], seed: u64, worker: &mut Worker) -> Result<Option<SeedResult>> {
        let combination = &self.combinations[row];
        let changed = remedies::apply(&combination.text, changes).filter(|changed| !changed.changes.is_empty());
        let Some(changed) = changed else { return Ok(None) };
        let key = (changed.changes, row, seed);
        if let Some(known) = self.reruns.lock().get(&key) {
            return Ok(Some(known.clone()));
        }
        let settings = [&combination.settings[..], &changed.settings].concat();
        let result = self.measure(&changed.scenario.to_toml(), &settings, seed, worker)?;
        self.reruns.lock().insert(key, result.clone());
        Ok(Some(result))
    }

    /// One for all rows with the same answer. `before` has the runs of each row.
    pub(super) fn remedies(&self, before: &[Vec<SeedResult>]) -> Vec<Remedy> {
        let (mut found, reruns) = (Vec::from_iter(self.found.lock().clone()), self.reruns.lock());
        let key = |found: &Found| (found.harm, !found.is_removed, found.changes.clone());
        found.sort_by_key(|(_, found)| key(found));
        let remedy = |alike: &[(usize, Found)]| {
            let (first_row, Found { harm, changes, is_removed, seed }) = &alike[0];
            let names = changes.iter().map(|change| ALL[*change].name.to_owned()).collect();
            let mut remedy = Remedy::new(*harm, names, *is_removed, alike.iter().map(|(row, _)| row + 1).collect());
            if *is_removed {
                // The same changes cost the same, whichever harm they are for.
                let same = found.iter().filter(|(_, one)| one.is_removed && one.changes == *changes);
                let rows = same.map(|(row, _)| *row).chain(self.rows_for_costs(changes));
                let runs = rows.flat_map(|row| before[row].iter().map(move |run| (row, run)));
                let after = |row, seed| reruns.get(&(changes.clone(), row, seed));
                remedy.compare(runs.filter_map(|(row, run)| Some((row + 1, run, after(row, run.seed)?))).collect());
                remedy.replay = after(*first_row, *seed).map(|run| run.replay.clone());
                let changed = remedies::apply(&self.combinations[*first_row].text, changes);
                remedy.settings = changed.iter().flat_map(|one| &one.settings).map(ToString::to_string).collect();
            }
            remedy
        };
        found.chunk_by(|one, next| key(&one.1) == key(&next.1)).map(remedy).collect()
    }
}
