//! The puzzles of the course: a cluster lacks one rule, and the learner looks for the faults that show it.
#![allow(missing_docs, reason = "it is exported only through `internal`")]

use std::collections::BTreeMap;

use serde::Deserialize;

use super::source::Source;
use super::unit::AnomalyKind;
use crate::error::ScenarioError;

/// The static site carries a run for every combination of the moves on offer.
const FAULTS_MAX: usize = 3;
const OFFERS_MAX: usize = 8;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Puzzle {
    /// The text of the scenario that `set` changes.
    #[serde(skip)]
    pub scenario: String,
    #[serde(skip)]
    pub file: Source,
    pub title: String,
    pub task: String,
    pub hint: String,
    /// What is missing.
    pub rule: String,
    /// Changes to the scenario, as for `--set`.
    #[serde(default)]
    pub set: Vec<String>,
    /// More changes, or a bug, that remove the rule.
    #[serde(default)]
    pub weaken: Vec<String>,
    pub plant: Option<String>,
    pub goal: Goal,
    pub shows: AnomalyKind,
    /// Moves that solve it.
    pub solution: Vec<String>,
    /// The other moves that the static site offers.
    #[serde(default)]
    pub others: Vec<String>,
}

/// Violate this invariant, with at most so many faults.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Goal {
    pub invariant: String,
    pub faults: usize,
}

impl Puzzle {
    /// The scenario of a puzzle that has none of its own.
    pub const SCENARIO: &str = include_str!("../../course/puzzles/scenario.toml");

    /// Reads a teacher's `puzzle.toml`.
    pub fn parse(file: Source, scenario: Option<String>) -> Result<Puzzle, ScenarioError> {
        file.read::<Puzzle>()?.checked(file, scenario)
    }

    fn checked(self, file: Source, scenario: Option<String>) -> Result<Puzzle, ScenarioError> {
        file.check_invariant(&self.goal.invariant)?;
        file.check_bug(self.plant.as_deref())?;
        if !(1..=FAULTS_MAX).contains(&self.goal.faults) {
            let message = format!("this puzzle allows {} faults", self.goal.faults);
            return Err(file.error(file.find("goal"), message, format!("allow 1 to {FAULTS_MAX}")));
        }
        if OFFERS_MAX < self.solution.len() + self.others.len() {
            let message = format!("the solution and the other moves are more than {OFFERS_MAX}");
            return Err(file.error(file.find("others"), message, "remove some; a live page allows any move"));
        }
        Ok(Puzzle { scenario: scenario.unwrap_or_else(|| Puzzle::SCENARIO.into()), file, ..self })
    }
}

/// By their ids.
pub fn puzzles() -> Result<BTreeMap<String, Puzzle>, ScenarioError> {
    let file = Source::new("scenarios/course/puzzles/puzzles.toml", include_str!("../../course/puzzles/puzzles.toml"));
    let all: BTreeMap<String, Puzzle> = file.read()?;
    all.into_iter().map(|(id, puzzle)| Ok((id, puzzle.checked(file.clone(), None)?))).collect()
}
