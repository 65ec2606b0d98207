//! What a lesson's runs must show: the surprise as the scenario is, and no finding once its line is changed.

use invariants::Outcome;
use reports::Run;
use scenarios::Lesson;

/// True if the run shows what the lesson is about: its invariant is violated, or its expectation missed.
pub fn shows_surprise(lesson: &Lesson, run: &Run) -> bool {
    shows(lesson.invariant.as_deref(), run)
}

/// The same by the lesson's invariant, if it has one.
pub fn shows(invariant: Option<&str>, run: &Run) -> bool {
    match invariant {
        Some(invariant) => violated(run).any(|name| name == invariant),
        None => violated(run).next().is_none() && !run.missed.is_empty(),
    }
}

/// True if every invariant is kept, be a violation allowed or not, and the run went as expected.
pub fn is_green(run: &Run) -> bool {
    violated(run).next().is_none() && run.disappointments().is_empty()
}

/// The keys of the violated invariants, allowed or not.
pub fn violated(run: &Run) -> impl Iterator<Item = &str> {
    let violated = run.verdicts.iter().filter(|verdict| matches!(verdict.outcome, Outcome::Allowed | Outcome::Broken));
    violated.map(|verdict| verdict.promise)
}
