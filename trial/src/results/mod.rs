//! The results of a run, and what can be computed from them.

pub(crate) mod bounds;
pub(crate) mod lesson;
pub(crate) mod reach;
pub(crate) mod reason;
pub(crate) mod records;
mod timeline;

use std::collections::BTreeSet;

use evidence::History;
use invariants::Violation;
use reports::Run;
use sim::{Recording, Tally};

/// The note of the trace at time zero of the scenario.
pub(crate) const WORKLOAD_BEGINS: &str = "the workload begins";

/// A run that is over.
#[derive(Debug)]
pub struct Finished {
    /// All that reports show: digest, verdicts, what was reached, the trace.
    pub run: Run,
    pub history: History,
    /// The promise whose breach ended the run.
    pub violation: Option<Violation>,
    /// What the run was made of.
    pub tally: Tally,
    /// Every event of the world, if asked for.
    pub recording: Option<Recording>,
    /// For each consumer of the scenario, or group of them, the processes of the history that it was.
    pub(crate) consumers: Vec<BTreeSet<u64>>,
    /// The process that read everything in the end, if one did.
    pub(crate) last_reader: Option<u64>,
}

impl Finished {
    /// True if everything came as the scenario expects.
    pub fn is_as_expected(&self) -> bool {
        self.run.disappointments().is_empty()
    }
}
