//! A lesson of either part of the course, or a teacher's. [`Lesson`](super::Lesson) is released, and can describe
//! neither a planted bug nor a walk.
#![allow(missing_docs, reason = "it is exported only through `internal`")]

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::source::Source;
use super::walk::{self, WalkStep};
use super::{Advice, Choice, Counted, LESSONS, LineChange, MECHANISMS, Number};
use crate::error::ScenarioError;
use crate::spec::Spec;

/// What the stage marks when it opens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AnomalyKind {
    /// A new leader lacks an acknowledged record.
    Lost,
    /// A new leader lacks a record that a consumer has read.
    Retracted,
    WrittenTwice,
    ReadAgain,
    Skipped,
    OutOfOrder,
    /// Out of order within one partition.
    Reordered,
    WrongOffset,
    Outage,
    /// The first event that violates an invariant.
    Violation,
}

/// Fields without a comment are those of [`Lesson`](super::Lesson).
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unit {
    /// Its letter or number.
    #[serde(skip)]
    pub id: String,
    #[serde(skip)]
    pub scenario: String,
    /// Its `lesson.toml`.
    #[serde(skip)]
    pub file: Source,
    pub title: String,
    pub question: String,
    pub choices: Vec<Choice>,
    pub seeds: Vec<u64>,
    pub guarantee: String,
    pub invariant: Option<String>,
    pub expectation: Option<String>,
    pub number: Option<Number>,
    pub explanation: String,
    pub incident: Option<String>,
    pub source: Option<String>,
    pub changes: Vec<LineChange>,
    #[serde(default)]
    pub settings: Vec<Advice>,
    /// The bug that removes its rule. The change then describes the broker, and not a line of the scenario.
    pub plant: Option<String>,
    shows: Option<AnomalyKind>,
    /// What the walk calls some nodes.
    #[serde(default)]
    pub names: BTreeMap<String, String>,
    #[serde(default)]
    pub steps: Vec<WalkStep>,
}

impl Unit {
    /// Reads the two files of a lesson's folder. The caller gives it an id.
    ///
    /// # Errors
    /// The first mistake in either, or in what the scenario becomes by a change.
    pub fn parse(file: Source, scenario: Source) -> Result<Unit, ScenarioError> {
        let read = file.read()?;
        Spec::parse(&scenario.name, &scenario.text)?;
        let lesson = Unit { scenario: scenario.text, file, ..read };
        lesson.check()?;
        for change in &lesson.changes {
            Spec::parse(&format!("{} with {}", scenario.name, change.becomes), &lesson.changed(change))?;
        }
        Ok(lesson)
    }

    /// The text of its scenario after a change.
    pub fn changed(&self, change: &LineChange) -> String {
        self.scenario.replacen(&change.line, &change.becomes, usize::from(self.plant.is_none()))
    }

    /// The anomaly of the unchanged run.
    pub fn shows(&self) -> AnomalyKind {
        self.shows.unwrap_or(match self.number.as_ref().map(|number| number.count) {
            Some(Counted::Gone) => AnomalyKind::Lost,
            Some(Counted::Unread) => AnomalyKind::Skipped,
            Some(Counted::WrittenTwice | Counted::ResultsTwice) => AnomalyKind::WrittenTwice,
            Some(Counted::ReadAgain | Counted::Redelivered) => AnomalyKind::ReadAgain,
            Some(Counted::OutOfOrder) => AnomalyKind::OutOfOrder,
            Some(Counted::Silence) => AnomalyKind::Outage,
            None => AnomalyKind::Violation,
        })
    }

    fn check(&self) -> Result<(), ScenarioError> {
        let refuse =
            |about: &str, message: &str, help: &str| Err(self.file.error(self.file.find(about), message, help));
        let right = self.choices.iter().filter(|choice| choice.is_right).count();
        if !(2..=4).contains(&self.choices.len()) || right != 1 {
            let message = format!("there are {} choices, and {right} are right", self.choices.len());
            return refuse("choices", &message, "write 2 to 4 choices, exactly one with is_right = true");
        }
        if self.seeds.is_empty() {
            return refuse("seeds", "the lesson has no seeds", "list at least one: seeds = [1]");
        }
        if self.changes.is_empty() {
            return refuse("title", "the lesson changes no line", "add a table [[changes]]");
        }
        match (&self.invariant, &self.expectation) {
            (Some(invariant), None) => self.file.check_invariant(invariant)?,
            (None, Some(key)) => {
                let scenario: toml::Table = self.scenario.parse().unwrap_or_default();
                if scenario.get("expect").and_then(|expect| expect.get(key)).is_none() {
                    return refuse(key, &format!("the scenario does not set {key}"), "add it under [expect]");
                }
            }
            (None, None) | (Some(_), Some(_)) => {
                let message = "a lesson needs either an invariant or an expectation";
                return refuse("title", message, "write invariant = …, or expectation = …");
            }
        }
        for LineChange { line, .. } in self.changes.iter().filter(|_| self.plant.is_none()) {
            let count = self.scenario.matches(line).count();
            if count != 1 {
                let message = format!("this text occurs {count} times in the scenario");
                return refuse(line, &message, "use text that occurs exactly once");
            }
        }
        self.file.check_bug(self.plant.as_deref())?;
        walk::check(&self.steps, &self.file)
    }
}

/// The lessons on mechanisms, then the numbered ones.
pub fn units() -> Result<Vec<Unit>, ScenarioError> {
    let lettered = MECHANISMS.iter().map(|files| (files.0[..1].to_uppercase(), files));
    let numbered = (1..).map(|number: usize| number.to_string()).zip(LESSONS);
    let read = lettered.chain(numbered).map(|(id, (name, text, scenario))| {
        let source = |file, text: &str| Source::new(format!("scenarios/course/{name}/{file}.toml"), text);
        Ok(Unit { id, ..Unit::parse(source("lesson", text), source("scenario", scenario))? })
    });
    read.collect()
}
