//! When the faults of a run occurred, read from its trace.

use std::time::Duration;

use evidence::What;
use model::Time;
use model::sorted::SortedMap;
use scenarios::Happened;

use super::{Finished, WORKLOAD_BEGINS};
use crate::faults::NO_TARGET;

impl Finished {
    /// The faults that occurred, in order, with times relative to the start of the workload.
    pub fn happened(&self) -> Vec<Happened> {
        let faults = self.scenario.all_faults();
        let prefixes: Vec<String> = faults.iter().map(|fault| format!("{}: ", fault.kind)).collect();
        let zero = self.zero();
        let mut happened: Vec<Happened> = Vec::new();
        let mut active_faults: SortedMap<u32, usize> = SortedMap::new();
        for entry in &self.run.entries {
            match &entry.what {
                What::FaultBegan { id, text } => {
                    let Some(fault) = prefixes.iter().position(|prefix| text.starts_with(prefix)) else { continue };
                    let whom = text.get(prefixes[fault].len()..).unwrap_or("");
                    let whom = whom.split(", ").filter(|name| *name != NO_TARGET).map(str::to_owned).collect();
                    active_faults.insert(*id, happened.len());
                    happened.push(Happened { fault, at: entry.time.since(zero), lasts: None, whom });
                }
                What::FaultEnded { id } => {
                    if let Some(fault) = active_faults.get(id).and_then(|place| happened.get_mut(*place)) {
                        fault.lasts = Some(entry.time.since(zero).saturating_sub(fault.at));
                    }
                }
                _ => {}
            }
        }
        // A fault without a target had no effect.
        happened.retain(|fault| !fault.whom.is_empty());
        happened
    }

    /// When a violation ended the run, relative to the start of the workload; none if none did.
    pub fn ended(&self) -> Option<Duration> {
        let at = usize::try_from(self.violation.as_ref()?.at).ok()?;
        Some(self.run.entries.get(at)?.time.since(self.zero()))
    }

    /// When the workload started, in simulated time.
    pub fn zero(&self) -> Time {
        let begins = |what: &What| matches!(what, What::Note { text } if text == WORKLOAD_BEGINS);
        self.run.entries.iter().find(|entry| begins(&entry.what)).map_or(Time::ZERO, |entry| entry.time)
    }
}
