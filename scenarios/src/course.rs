//! The course: lessons in order. Each asks a question, has a scenario that answers it, and a line of that to change.
//!
//! A lesson is a folder of `scenarios/course`: `lesson.toml` for its words, and `scenario.toml` as a student would
//! write it. All are carried inside the program. Absent from here: running them.

pub(crate) mod differences;
pub(crate) mod puzzle;
pub(crate) mod source;
pub(crate) mod unit;
pub(crate) mod walk;

use serde::Deserialize;

use self::source::Source;
use self::unit::Unit;
use crate::error::ScenarioError;
use crate::scenario::Scenario;

/// One lesson, as its folder has it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lesson {
    /// The folder's name: `03-power`.
    #[serde(skip)]
    pub name: String,
    /// The text of its scenario.
    #[serde(skip)]
    pub scenario: String,
    /// The lesson's heading.
    pub title: String,
    /// What the reader is asked to predict before the run.
    pub question: String,
    /// The possible answers to the question.
    pub choices: Vec<Choice>,
    /// Runs that show the surprise; the first is the one to begin with.
    pub seeds: Vec<u64>,
    /// What holds once the line is changed, in a sentence.
    pub guarantee: String,
    /// The invariant that the scenario violates as it is.
    pub invariant: Option<String>,
    /// Or the key of `[expect]` that it misses.
    pub expectation: Option<String>,
    /// What to count in both runs.
    pub number: Number,
    /// Paragraphs, with an empty line between them; `` `code` `` and `*stress*` as in Markdown.
    pub explanation: String,
    /// Where it has happened, and where that is told.
    pub incident: Option<String>,
    /// Where the incident is reported.
    pub source: Option<String>,
    /// The edits to the scenario that the reader tries.
    pub changes: Vec<LineChange>,
    /// What to look at in a cluster of one's own.
    #[serde(default)]
    pub settings: Vec<Advice>,
}

/// A possible answer.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Choice {
    /// The answer, as the reader sees it.
    pub text: String,
    /// True for the correct answer.
    #[serde(default)]
    pub is_right: bool,
    /// What to tell whoever chose it.
    pub feedback: String,
}

/// Another text in place of one that is in the scenario once.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LineChange {
    /// The text to replace.
    pub line: String,
    /// Its replacement.
    pub becomes: String,
    /// The reason for the edit.
    pub why: String,
    /// What the run shows then.
    pub seen: String,
}

/// A number that tells the two runs apart, and what it counts in the words of the lesson.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Number {
    /// What is measured in each run.
    pub count: Counted,
    /// The label of the number.
    pub what: String,
}

/// What can be counted in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Counted {
    /// Acknowledged records that are not there any more in the end.
    Gone,
    /// Acknowledged records that no consumer ever got.
    Unread,
    /// Records that are in the log twice.
    WrittenTwice,
    /// Records of which a pipeline made two results.
    ResultsTwice,
    /// Records that a consumer, or its group, got again.
    ReadAgain,
    /// Records that came after one that the same producer sent later.
    OutOfOrder,
    /// The longest time without an acknowledgement.
    Silence,
    /// Records that a share group delivered more than once.
    Redelivered,
}

/// A setting, and what to know about it.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Advice {
    /// The configuration key.
    pub name: String,
    /// What to check or choose.
    pub text: String,
}

impl Lesson {
    /// Reads a lesson from the two files of its folder.
    ///
    /// # Errors
    /// The first mistake in either, or in what the scenario becomes by a change.
    pub fn parse(name: &str, text: &str, scenario: &str) -> Result<Lesson, ScenarioError> {
        let source = Source::new(format!("{name}/lesson.toml"), text);
        let lesson = Lesson { name: name.into(), scenario: scenario.into(), ..source.read()? };
        Scenario::parse(&lesson.file(), scenario)?;
        Unit::parse(source, Source::new(lesson.file(), scenario))?;
        for change in &lesson.changes {
            lesson.changed(change)?;
        }
        Ok(lesson)
    }

    /// The scenario's path among the project's scenarios.
    pub fn file(&self) -> String {
        format!("course/{}/scenario.toml", self.name)
    }

    /// The scenario's text with a change in it, and the scenario that it is then.
    ///
    /// # Errors
    /// None for a lesson that was read: it was tried.
    pub fn changed(&self, change: &LineChange) -> Result<(String, Scenario), ScenarioError> {
        let text = self.scenario.replacen(&change.line, &change.becomes, 1);
        let scenario = Scenario::parse(&format!("{} with {}", self.file(), change.becomes), &text)?;
        Ok((text, scenario))
    }
}

macro_rules! lessons {
    ($($name:literal,)*) => {
        &[$((
            $name,
            include_str!(concat!("../course/", $name, "/lesson.toml")),
            include_str!(concat!("../course/", $name, "/scenario.toml")),
        ),)*]
    };
}

/// Name, words and scenario of each lesson, in order.
const LESSONS: &[(&str, &str, &str)] = lessons![
    "01-acknowledgement",
    "02-in-sync",
    "03-power",
    "04-failover",
    "05-unclean",
    "06-doubt",
    "07-order",
    "08-retention",
    "09-compaction",
    "10-clock",
    "11-quorum",
    "12-groups",
    "13-exactly-once",
    "14-debugging",
    "15-queues",
    "16-real",
];

/// The same for the first part of the course, whose lessons have letters.
const MECHANISMS: &[(&str, &str, &str)] =
    lessons!["a-log", "b-partitions", "c-consumers", "d-followers", "e-high-watermark", "f-epochs", "g-quorum",];

/// The numbered lessons in order.
///
/// # Errors
/// Never for the files of this project: a test reads them all.
pub fn course() -> Result<Vec<Lesson>, ScenarioError> {
    LESSONS.iter().map(|(name, text, scenario)| Lesson::parse(name, text, scenario)).collect()
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;

    #[test]
    fn every_lesson_parses() {
        assert_eq!(course().unwrap().len(), LESSONS.len());
    }

    #[test]
    fn a_mistake_is_reported_with_its_location() {
        let (name, text, scenario) = LESSONS[0];
        let refusal = |from: &str, to: &str| {
            assert!(text.contains(from), "{from} is not in the lesson");
            let error = Lesson::parse(name, &text.replacen(from, to, 1), scenario).unwrap_err();
            (error.place().0 > 1, error.message().to_owned())
        };
        assert_eq!(refusal("question", "questoin"), (true, "unknown key `questoin`".into()));
        assert_eq!(refusal("is_right = true\n", ""), (true, "there are 3 choices, and 0 are right".into()));
        let invariant = refusal("\"acknowledged records survive\"", "\"acked records stay\"");
        assert_eq!(invariant, (true, "no invariant is called \"acked records stay\"".into()));
        assert_eq!(refusal("'acks = \"1\"'", "'acks = 1'"), (true, "this text occurs 0 times in the scenario".into()));
        let (_, of_choices) = refusal("'acks = \"all\"'", "'acks = \"most\"'");
        assert_eq!(of_choices, "\"most\" is not a valid acks value");
    }
}
