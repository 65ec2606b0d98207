//! Tests the verdict for false passes: a stored scenario must show its bug after changes that do not concern the bug.

use std::path::PathBuf;

use runner::files::write_file;
use scenarios::Spec;
use scenarios::internal::{vary, with_default_intervals};

use super::{BugResult, Hunt, first_reason, store};
use crate::workers::Worker;

/// Where a variation that hides its bug is written.
const FOLDER: &str = "runs/variations";

impl Hunt<'_> {
    /// Stops at the first variation that hides the bug.
    pub(super) fn survives_variations(
        &self,
        worker: &mut Worker,
        found: &BugResult,
        stored: &Spec,
    ) -> miette::Result<bool> {
        let name = found.bug.name();
        // Other bugs of compaction and retention need them to act during the workload.
        let is_dead_task = found.promise.as_ref().is_some_and(|invariant| invariant.ends_with("acts in time"));
        for number in self.settings.variations.clone() {
            // Each bug gets other changes.
            let mut scenario =
                vary(stored, name.bytes().fold(number, |hash, byte| hash.wrapping_mul(31) ^ u64::from(byte)));
            if is_dead_task && number % 5 == 1 {
                scenario = with_default_intervals(scenario);
            }
            if !self.shows(worker, found, &scenario)? {
                let path = PathBuf::from(format!("{FOLDER}/{name}-{number}.toml"));
                write_file(&path, scenario.to_toml().as_bytes())?;
                (self.settings.warn)(&format!(
                    "{name}: no seed of {} fails with the bug and passes without it",
                    path.display()
                ));
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn shows(&self, worker: &mut Worker, found: &BugResult, scenario: &Spec) -> miette::Result<bool> {
        for seed in (found.seed.unwrap_or(found.from)..).take(store::SEEDS as usize) {
            if first_reason(&self.probe(worker, scenario, seed, &[found.bug])?).is_some()
                && self.probe(worker, scenario, seed, &[])?.reasons().is_empty()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
