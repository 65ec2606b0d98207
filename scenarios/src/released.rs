//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.

use std::time::Duration;

use crate::{Expect, INVARIANTS, Scenario, ScenarioError, ScenarioFile, Spec, Step};
pub use crate::{FaultAction as ExtendedKind, FaultSpec as ExtendedFault, Spec as ExtendedScenario};

/// The earlier name of [`ScenarioFile`].
pub type Tale = ScenarioFile;

/// The earlier name of [`INVARIANTS`].
pub const PROMISES: &[&str] = INVARIANTS;

impl ScenarioFile {
    /// The part of the file that a [`Scenario`] can hold. If that is not all of it, goals and bounds are dropped too.
    ///
    /// # Errors
    /// Never for the files of this project: a test reads them all.
    pub fn scenario(&self) -> Result<Scenario, ScenarioError> {
        let mut scenario = self.spec()?;
        if !scenario.is_base() {
            scenario.expect = Expect { allowed: scenario.expect.tolerated().cloned().collect(), ..Expect::default() };
        }
        Ok(scenario.base)
    }

    /// The earlier name of [`ScenarioFile::spec`].
    pub fn extended(&self) -> Result<Spec, ScenarioError> {
        self.spec()
    }
}

impl Step {
    /// [`Step::smaller`] for a [`Scenario`].
    pub fn candidates(self, scenario: &Scenario, ended: Option<Duration>) -> Vec<Scenario> {
        self.smaller(&scenario.clone().into(), ended).into_iter().map(|candidate| candidate.base).collect()
    }

    /// The earlier name of [`Step::smaller`].
    pub fn extended_candidates(self, scenario: &Spec, ended: Option<Duration>) -> Vec<Spec> {
        self.smaller(scenario, ended)
    }
}
