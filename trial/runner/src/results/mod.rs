//! The results of a run, and what can be computed from them.

pub(crate) mod bounds;
pub(crate) mod branch;
pub(crate) mod final_read;
pub(crate) mod lesson;
pub(crate) mod messages;
pub(crate) mod reach;
pub(crate) mod reason;
pub(crate) mod records;
mod timeline;

use evidence::History;
use invariants::Violation;
use model::sorted::SortedSet;
use reports::Run;
use scenarios::Spec;
use sim::{Recording, Tally};

use self::branch::BranchResults;

/// The note of the trace at time zero of the scenario.
pub(crate) const WORKLOAD_BEGINS: &str = "the workload begins";

/// A finished run.
#[derive(Debug)]
pub struct Finished {
    /// The whole scenario. `run.scenario` is its base.
    pub scenario: Spec,
    /// All that reports show: digest, verdicts, what was reached, the trace.
    pub run: Run,
    /// The clients' operations and their results.
    pub history: History,
    /// The violation that ended the run.
    pub violation: Option<Violation>,
    /// Counts of simulator events.
    pub tally: Tally,
    /// Every simulator event, if `Options::record` was set.
    pub recording: Option<Recording>,
    /// The results of forking the run.
    pub branch: BranchResults,
    /// The history processes of each consumer or consumer group.
    pub(crate) consumers: Vec<SortedSet<u64>>,
    /// The process that read everything in the end, if one did.
    pub(crate) last_reader: Option<u64>,
}

impl Finished {
    /// Whether the run met all expectations of its scenario.
    pub fn is_as_expected(&self) -> bool {
        self.run.disappointments().is_empty()
    }
}
