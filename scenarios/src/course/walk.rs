//! The narrated steps of a lesson. `docs/teaching.md` describes the keys; `campaigns::play` finds each step in a run.
#![allow(missing_docs, reason = "it is exported only through `internal`")]

use serde::{Deserialize, Serialize};
use toml::Spanned;

use super::source::Source;
use crate::error::ScenarioError;

/// Each step and each try may need a run of its own, which the page carries.
const STEPS_MAX: usize = 50;
const TRIES_MAX: usize = 6;

/// One sentence, and the moment of a run that it describes.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WalkStep {
    pub says: String,
    /// Selects the run of this step and the following ones.
    pub moves: Option<Vec<Spanned<String>>>,
    /// The step is at the first moment at which all of these have happened since the previous step.
    #[serde(default)]
    pub at: Vec<Spanned<String>>,
    /// None of these has happened in the run so far.
    #[serde(default)]
    pub not_yet: Vec<Spanned<String>>,
    /// What the picture has from this step on.
    #[serde(default)]
    pub reveals: Vec<Part>,
    /// The lesson's question is asked here.
    #[serde(default)]
    pub asks: bool,
    #[serde(default)]
    pub tries: Vec<Try>,
}

/// A move that the learner may make at a step, and what follows from it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Try {
    pub label: String,
    pub moves: Vec<Spanned<String>>,
    pub at: Vec<Spanned<String>>,
    #[serde(default)]
    pub not_yet: Vec<Spanned<String>>,
    pub says: String,
}

/// A part of the picture that is hidden until a step has explained it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Part {
    Producers,
    Brokers,
    Consumers,
    Controllers,
    Records,
    Offsets,
    Acknowledgements,
    Keys,
    Positions,
    Commits,
    Roles,
    Watermarks,
    Epochs,
    Decisions,
}

pub(super) fn check(steps: &[WalkStep], source: &Source) -> Result<(), ScenarioError> {
    let (message, help) = if STEPS_MAX < steps.len() {
        (format!("a lesson has at most {STEPS_MAX} steps"), "split it into several lessons")
    } else if steps.iter().any(|step| TRIES_MAX < step.tries.len()) {
        (format!("a step has at most {TRIES_MAX} tries"), "add another step for the rest")
    } else if 1 < steps.iter().filter(|step| step.asks).count() {
        ("several steps ask the question".into(), "keep `asks = true` in one of them")
    } else if steps.first().is_some_and(|first| first.reveals.is_empty()) {
        ("the first step reveals nothing".into(), "add reveals = [\"producers\", \"brokers\", \"records\"] to it")
    } else {
        return Ok(());
    };
    Err(source.error(source.find("[[steps]]"), message, help))
}
