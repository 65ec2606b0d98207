//! A folder with a scenario file per bug, which finds it whatever becomes of the generator and the broker's timing.
//!
//! A change of timing has the effect of a new seed. Ordinary shrinking keeps one seed, and may end with a scenario that
//! fails only with that seed. Here every run has a new one.

use std::collections::BTreeMap;
use std::ops::RangeFrom;
use std::path::{Path, PathBuf};
use std::time::Duration;

use miette::{IntoDiagnostic, WrapErr, miette};
use model::Bug;
use runner::Reason;
use runner::files::{read_text, write_file};
use scenarios::Spec;

use super::parse_bug;
use crate::replay::is_same_failure;
use crate::shrink::{Failure, Seen, ShrinkLimits, shrink_spec};
use crate::workers::{Response, Worker, seen};

/// A scenario is stored if `HITS` of at most `TRIES` new seeds show the bug.
const HITS: usize = 3;
const TRIES: usize = 20;

/// How many seeds a stored scenario gets to show its bug again.
pub(super) const SEEDS: u64 = 300;

pub(super) fn file(folder: &Path, bug: Bug) -> PathBuf {
    folder.join(format!("{}.toml", bug.name()))
}

pub(super) fn read(folder: &Path) -> miette::Result<BTreeMap<Bug, Spec>> {
    let failed = || format!("cannot read {}", folder.display());
    let mut stored = BTreeMap::new();
    for entry in std::fs::read_dir(folder).into_diagnostic().wrap_err_with(failed)? {
        let entry = entry.into_diagnostic().wrap_err_with(failed)?;
        let path = entry.path().display().to_string();
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".toml") {
            let bug = parse_bug(name).map_err(|error| miette!("{path}: {error}"))?;
            stored.insert(bug, Spec::parse(&path, &read_text(&entry.path())?)?);
        }
    }
    if stored.is_empty() {
        return Err(miette!(help = "fill it with `trial hunt --store`", "{} has no scenario", folder.display()));
    }
    Ok(stored)
}

/// Runs variants of a scenario that has shown a bug.
pub(super) struct Reducer<'a> {
    pub(super) worker: &'a mut Worker,
    pub(super) bug: Bug,
    pub(super) reason: Reason,
    pub(super) seeds: RangeFrom<u64>,
}

impl Reducer<'_> {
    /// Shrinks for `time` at most, and writes the result. False if the scenario shows the bug with too few seeds.
    pub(super) fn store(&mut self, original: Spec, folder: &Path, time: Duration) -> miette::Result<bool> {
        let Some(failure) = self.reliable_failure(&original)? else { return Ok(false) };
        let (first, limits) = (failure.seed, ShrinkLimits { time, ..ShrinkLimits::default() });
        let shrunk = shrink_spec(original.clone(), failure, limits, |candidate, seed| {
            // A candidate gets no second chance, and must fail twice in a row.
            let mut run = || self.run_next(candidate).map(|(_, seen)| seen);
            if seed != first || run()?.reasons.is_empty() { Ok(Seen::default()) } else { run() }
        })?;
        let (mut scenario, seed) = match self.reliable_failure(&shrunk.scenario)? {
            Some(failure) => (shrunk.scenario, failure.seed),
            None => (original, first),
        };
        scenario.seed = Some(seed);
        scenario.title = format!("Finds the planted bug {}", self.bug.name());
        scenario.teaches =
            format!("With the bug it fails: {}.", self.reason.promise.as_ref().unwrap_or(&self.reason.shape));
        write_file(&file(folder, self.bug), scenario.to_toml().as_bytes()).map(|()| true)
    }

    /// The last of enough failures, if its seed passes without the bug.
    fn reliable_failure(&mut self, scenario: &Spec) -> miette::Result<Option<Failure>> {
        let mut hits = 0;
        for _ in 0..TRIES {
            let (seed, seen) = self.run_next(scenario)?;
            hits += usize::from(!seen.reasons.is_empty());
            if hits == HITS {
                let is_sound = self.run(scenario, seed, None)?.reasons.is_empty();
                return Ok(Failure::of(seed, seen).filter(|_| is_sound));
            }
        }
        Ok(None)
    }

    /// Runs a new seed with the bug. The details of a violation depend on the seed, so only its invariant is compared.
    fn run_next(&mut self, scenario: &Spec) -> miette::Result<(u64, Seen)> {
        let seed = self.seeds.next().unwrap_or_default();
        let Seen { reasons, ended, .. } = self.run(scenario, seed, Some(self.bug))?;
        let same = reasons.into_iter().find(|(other, _)| is_same_failure(&self.reason, other));
        let reasons = same.map(|(_, details)| (self.reason.clone(), details)).into_iter().collect();
        // Without `happened`, repeated faults are not replaced by the exact times of one run.
        Ok((seed, Seen { reasons, ended, happened: Vec::new() }))
    }

    fn run(&mut self, scenario: &Spec, seed: u64, plant: Option<Bug>) -> miette::Result<Seen> {
        let mut response = self.worker.probe(scenario, seed, plant.as_slice())?;
        if let Response::Completed(result) = &mut response {
            // This includes the start of the cluster, which leaves a margin for other seeds.
            result.ended = Some(result.simulated).filter(|ended| *ended < scenario.length());
        }
        Ok(seen(response))
    }
}
