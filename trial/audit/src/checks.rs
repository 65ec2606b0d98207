//! What the user has declared about the application's results.

use serde::{Deserialize, Serialize};

use crate::acceptance::Acceptance;
use crate::comparison::{Baseline, Comparison};
use crate::expectation::{Expectation, Guarantee, Pipeline};
use crate::findings::Kind;
use crate::logs::Logs;
use crate::traffic::Traffic;

/// What the user has declared about the application's results.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Checks {
    /// Expected relations between input and output topics.
    pub pipelines: Vec<Pipeline>,
    /// They are judged only after [`Checks::take_baselines`].
    pub comparisons: Vec<Comparison>,
    pub(crate) baselines: Vec<Baseline>,
    /// A command of the user judges results that the wire does not show.
    pub has_command: bool,
    /// The findings that do not fail a run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<Acceptance>,
}

impl Checks {
    /// True if nothing is declared.
    pub fn is_empty(&self) -> bool {
        self.pipelines.is_empty() && self.comparisons.is_empty() && !self.has_command
    }

    /// True if nothing is accepted either, so that a recording need not keep them.
    pub fn is_default(&self) -> bool {
        self.is_empty() && self.accepted.is_empty()
    }

    /// Whether some findings of this kind may be accepted.
    pub fn accepts(&self, kind: Kind) -> bool {
        self.accepted.iter().any(|entry| entry.is_for(kind))
    }

    /// The topics that are named as input or output.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        let compared = self.comparisons.iter().filter_map(Comparison::topic);
        self.pipelines.iter().flat_map(Pipeline::topics).chain(compared)
    }

    /// Whether a pipeline or a comparison judges this topic as an output.
    pub fn judges(&self, topic: &str) -> bool {
        self.pipelines.iter().any(|pipeline| pipeline.writes(topic))
            || self.comparisons.iter().any(|comparison| comparison.covers(topic))
            || self.baselines.iter().any(|baseline| baseline.topic == topic)
    }

    /// Whether some pipeline must write no duplicates.
    pub fn has_exactly_once(&self) -> bool {
        self.pipelines.iter().any(|pipeline| pipeline.guarantee == Guarantee::ExactlyOnce)
    }

    /// Takes the outputs of a run without faults as those that later runs must have.
    ///
    /// # Errors
    /// If that run left nothing to compare with.
    pub fn take_baselines(&mut self, traffic: &Traffic, logs: &Logs) -> Result<(), String> {
        self.baselines = Baseline::of_all(&self.comparisons, traffic, logs)?;
        Ok(())
    }

    /// Why a comparison does not fit the outputs of the run without faults. The remedy follows a semicolon.
    pub fn unfit_comparison(&self) -> Option<String> {
        self.comparisons.iter().find_map(|comparison| comparison.unfit(&self.baselines))
    }

    /// Whether it cannot be known in advance what the application will have written in the end.
    pub(crate) fn is_open_ended(&self) -> bool {
        self.has_command || !self.comparisons.is_empty() && self.baselines.is_empty()
    }
}

impl From<&[Expectation]> for Checks {
    fn from(expectations: &[Expectation]) -> Checks {
        Checks { pipelines: expectations.iter().cloned().map(Into::into).collect(), ..Checks::default() }
    }
}
