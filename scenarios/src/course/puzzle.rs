//! The puzzles of the course: a cluster lacks one rule, and the learner looks for the faults that show it.
#![allow(missing_docs, reason = "it is exported only through `internal`")]

use std::collections::BTreeMap;

use serde::Deserialize;

use super::unit::AnomalyKind;
use crate::error::ScenarioError;

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Puzzle {
    pub title: String,
    pub task: String,
    pub hint: String,
    /// What is missing.
    pub rule: String,
    /// Changes to the common scenario, as for `--set`.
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
    pub const SCENARIO: &str = include_str!("../../course/puzzles/scenario.toml");
}

/// By their ids.
pub fn puzzles() -> Result<BTreeMap<String, Puzzle>, ScenarioError> {
    super::read("puzzles.toml", include_str!("../../course/puzzles/puzzles.toml"))
}
