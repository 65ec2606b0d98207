//! A lesson of either part of the course. [`Lesson`] is released, and cannot describe a planted bug.
#![allow(missing_docs, reason = "it is exported only through `internal`")]

use serde::{Deserialize, Serialize};

use super::{Advice, Choice, Counted, Lesson, LineChange, MECHANISMS, Number, course, read};
use crate::error::ScenarioError;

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

/// Fields without a comment are those of [`Lesson`].
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Unit {
    /// Its letter or number.
    #[serde(skip)]
    pub id: String,
    #[serde(skip)]
    pub scenario: String,
    pub title: String,
    pub question: String,
    pub choices: Vec<Choice>,
    pub seeds: Vec<u64>,
    pub guarantee: String,
    pub invariant: Option<String>,
    pub number: Option<Number>,
    pub explanation: String,
    pub incident: Option<String>,
    pub source: Option<String>,
    pub changes: Vec<LineChange>,
    #[serde(default)]
    pub settings: Vec<Advice>,
    /// The bug that removes its rule. The change then describes the broker, and not a line of the scenario.
    pub plant: Option<String>,
    /// The anomaly of the unchanged run.
    pub shows: AnomalyKind,
}

impl Unit {
    /// The text of its scenario after a change.
    pub fn changed(&self, change: &LineChange) -> String {
        self.scenario.replacen(&change.line, &change.becomes, usize::from(self.plant.is_none()))
    }

    fn numbered((number, lesson): (usize, Lesson)) -> Unit {
        Unit {
            id: number.to_string(),
            plant: None,
            shows: match lesson.number.count {
                Counted::Gone => AnomalyKind::Lost,
                Counted::Unread => AnomalyKind::Skipped,
                Counted::WrittenTwice | Counted::ResultsTwice => AnomalyKind::WrittenTwice,
                Counted::ReadAgain | Counted::Redelivered => AnomalyKind::ReadAgain,
                Counted::OutOfOrder => AnomalyKind::OutOfOrder,
                Counted::Silence => AnomalyKind::Outage,
            },
            scenario: lesson.scenario,
            title: lesson.title,
            question: lesson.question,
            choices: lesson.choices,
            seeds: lesson.seeds,
            guarantee: lesson.guarantee,
            invariant: lesson.invariant,
            number: Some(lesson.number),
            explanation: lesson.explanation,
            incident: lesson.incident,
            source: lesson.source,
            changes: lesson.changes,
            settings: lesson.settings,
        }
    }
}

/// The lessons on mechanisms, then the numbered ones.
pub fn units() -> Result<Vec<Unit>, ScenarioError> {
    let mechanisms = MECHANISMS.iter().map(|(name, text, scenario)| {
        Ok(Unit {
            id: name[..1].to_uppercase(),
            scenario: (*scenario).into(),
            ..read(&format!("{name}/lesson.toml"), text)?
        })
    });
    mechanisms.chain((1..).zip(course()?).map(Unit::numbered).map(Ok)).collect()
}
