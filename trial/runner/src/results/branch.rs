//! What was observed in a run besides its trace and its history.

use std::sync::Arc;

use evidence::Excused;
use invariants::{Clue, Clues, StateChange};
use model::Bug;
use reports::CoordinatorStates;
use scenarios::{Condition, Spec};
use serde::{Deserialize, Serialize};

use crate::aimed::random::Aim;
use crate::fork::Fork;

/// The results of a [`Branch`](crate::Branch).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct BranchResults {
    /// Forks that could not take effect, a sentence each.
    pub errors: Vec<String>,
    /// `until` ended the run, so the checks that need a finished run may fail for that reason.
    pub was_cut_short: bool,
    /// Where one more fault could be injected.
    pub placements: Placements,
    /// A hash of the last step fault, the node that it hit, and the kinds of events that each node had after it.
    pub recovery: u64,
    /// The events before which a broker passed the check of the planted bug.
    pub planted_checks: Vec<u64>,
    /// The bugs of the branch whose checks no broker passed, so that they had no effect.
    pub unchecked_bugs: Vec<Bug>,
    /// The last state that each node's coordinators had published at `inspect_at`.
    pub states: CoordinatorStates,
    /// Empty without `list_changes`.
    pub changes: Vec<StateChange>,
    /// What each violation is about.
    pub clues: Clues,
    /// The same for a run that did not recover, or had a node stop.
    pub missed: Option<Clue>,
    /// What the checks have excused, and what the simulator has avoided.
    pub excuses: Vec<Excused>,
    /// What faults have waited for in vain. Each is also a failed expectation.
    pub unmet_conditions: Vec<Condition>,
    pub(crate) capture: super::messages::Capture,
    pub(crate) aim: Option<Arc<Aim>>,
}

impl BranchResults {
    /// The scenario with random faults, some of which are aimed at the requests that this run's applications have sent.
    #[doc(hidden)]
    pub fn with_random_faults(&self, scenario: &Spec, seed: u64) -> Spec {
        let mut fuzzed = scenario.with_random_faults(seed);
        self.aim.iter().for_each(|aim| aim.add_faults(&mut fuzzed, scenario.length(), seed));
        fuzzed
    }
}

/// Where one more fault can be placed in a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Placements {
    /// The candidate faults, each at its step.
    pub forks: Vec<Fork>,
    /// The steps that these forks are at.
    pub writes: u64,
    /// The number of disk syncs with forks.
    pub syncs: u64,
    /// The number of messages with forks.
    pub messages: u64,
    /// Messages without forks, because the same was sent before and no node's state has changed since.
    pub repeated_messages: u64,
}
