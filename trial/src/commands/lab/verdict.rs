//! A grade as text, JSON and JUnit XML.

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use audit::report::{TestCase, junit_with_skipped};
use model::text::counted;
use scenarios::internal::{Lab, Stage};
use serde::Serialize;
use serde_json::{Value, json};

use super::running::last_lines;

const SKIPPED: &str = "an earlier stage failed";

pub(super) struct Grade<'a> {
    pub(super) lab: &'a Lab,
    /// Those that were asked for.
    pub(super) stages: Vec<Graded<'a>>,
}

pub(super) struct Graded<'a> {
    pub(super) stage: &'a Stage,
    pub(super) seeds: Range<u64>,
    pub(super) time: Duration,
    pub(super) outcome: Outcome,
}

pub(super) enum Outcome {
    Passed,
    Failed(Box<Failure>),
    Skipped,
}

#[derive(Clone, Default, Serialize)]
pub(super) struct Failure {
    pub(super) sentence: String,
    pub(super) seed: Option<u64>,
    /// The steps of the smallest run that shows it.
    pub(super) run: Vec<String>,
    /// The end of the log, if that is the explanation.
    pub(super) output: Vec<String>,
    /// The paths of the program's output, and of the page that shows the run.
    pub(super) log: Option<String>,
    pub(super) picture: Option<String>,
    /// The command that grades this seed again.
    pub(super) again: String,
    /// The command of `trial test` that repeats the smallest run, with its timing.
    pub(super) exactly: Option<String>,
    /// The stage's hints are of no use then.
    #[serde(skip)]
    pub(super) is_of_build: bool,
}

impl Failure {
    pub(super) fn of_build(how: &str, log: &Path) -> Failure {
        let (sentence, output, log) = (format!("the build {how}"), last_lines(log), Some(log.display().to_string()));
        Failure { sentence, output, log, is_of_build: true, ..Failure::default() }
    }
}

impl Grade<'_> {
    pub(super) fn has_passed(&self) -> bool {
        self.stages.iter().all(Graded::has_passed)
    }

    /// What follows the lines of the stages.
    pub(super) fn conclusion(&self) -> String {
        match self.stages.iter().find_map(Graded::explanation) {
            Some(explanation) => format!("\n{explanation}"),
            None if self.stages.len() == self.lab.stages.len() => "\nAll stages passed. The lab is solved.\n".into(),
            None => "\nThis stage passed. Leave out --stage to grade the whole lab.\n".into(),
        }
    }

    pub(super) fn json(&self) -> Value {
        let stage = |Graded { stage, seeds, time, outcome }: &Graded<'_>| {
            let (result, failure) = match outcome {
                Outcome::Passed => ("passed", None),
                Outcome::Failed(failure) => ("failed", Some(failure)),
                Outcome::Skipped => ("skipped", None),
            };
            json!({
                "name": stage.name, "goal": stage.goal, "hints": stage.hints, "result": result, "failure": failure,
                "from": seeds.start, "seeds": seeds.end - seeds.start, "seconds": time.as_secs_f64(),
            })
        };
        json!({
            "lab": self.lab.id, "title": self.lab.title, "passed": self.has_passed(),
            "stages_passed": self.stages.iter().filter(|one| one.has_passed()).count(),
            "stages_total": self.lab.stages.len(), "stages": self.stages.iter().map(stage).collect::<Value>(),
        })
    }

    pub(super) fn junit(&self) -> String {
        let (mut cases, mut skipped) = (Vec::new(), Vec::new());
        for one in &self.stages {
            let name = one.stage.name.clone();
            match one.outcome {
                Outcome::Skipped => skipped.push((name, SKIPPED.to_owned())),
                Outcome::Passed | Outcome::Failed(_) => {
                    cases.push(TestCase { name, time: one.time, failure: one.explanation() });
                }
            }
        }
        junit_with_skipped(&self.lab.id, &cases, &skipped)
    }
}

impl Graded<'_> {
    pub(super) fn has_passed(&self) -> bool {
        matches!(self.outcome, Outcome::Passed)
    }

    pub(super) fn line(&self) -> String {
        let (name, seconds) = (&self.stage.name, self.time.as_secs_f64());
        match (&self.outcome, self.seeds.end - self.seeds.start) {
            (Outcome::Passed, count) => format!("passed   {name} ({}, {seconds:.1} s)\n", counted(count, "seed")),
            (Outcome::Failed(_), _) => format!("FAILED   {name}\n"),
            (Outcome::Skipped, _) => format!("skipped  {name}\n"),
        }
    }

    /// None unless it has failed. The first line is the sentence.
    fn explanation(&self) -> Option<String> {
        let Outcome::Failed(failure) = &self.outcome else { return None };
        let mut lines = vec![failure.sentence.clone(), String::new()];
        let mut add = |label: &str, values: &[String]| {
            let labels = std::iter::once(label).chain(std::iter::repeat(""));
            lines.extend(labels.zip(values).map(|(label, value)| format!("{label:9}{value}")));
        };
        add("run", &failure.run);
        add("output", &failure.output);
        if !failure.is_of_build {
            add("goal", std::slice::from_ref(&self.stage.goal));
            self.stage.hints.iter().for_each(|hint| add("hint", std::slice::from_ref(hint)));
        }
        add("log", failure.log.as_slice());
        add("picture", failure.picture.as_slice());
        add("again", std::slice::from_ref(&failure.again));
        // The student's program chooses some of this text, and must not control the teacher's terminal.
        Some(lines.iter().map(|line| line.trim_end().replace(char::is_control, " ") + "\n").collect())
    }
}
