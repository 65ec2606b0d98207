//! Traces a failure back to a suspect, and forks the run at many events to find what triggered it.

mod search;

use std::time::{Duration, Instant};

use evidence::{Entry, What};
use invariants::Clue;
use model::Time;
use reports::{Explanation, Story};
use runner::{Branch, Finished, Fork, Reason};

use self::search::{Search, Stop};
use crate::replay::{BranchResult, Replay, is_same_failure};

/// A fork may take a quarter longer than the original run to fail, and at least this much. It is ended after that.
const DELAY_MIN: Duration = Duration::from_secs(5);

/// Forks that are run to their end in search of one that passes.
const TWINS_MAX: usize = 8;

/// What is known so far about why a run failed.
pub struct Inquiry<'a> {
    pub explanation: Explanation,
    pub story: Option<Story>,
    original: &'a Finished,
    reason: Reason,
    /// A fork that has not failed by then is ended.
    until: Option<Time>,
}

impl Inquiry<'_> {
    /// Follows the trace of a run that has [`Branch::list_changes`]. None if the run passed.
    pub fn trace(original: &Finished) -> Option<Inquiry<'_>> {
        let (reason, details) = main_reason(original)?;
        let (entries, results) = (&original.run.entries, &original.branch);
        let clue = reason.promise.as_deref().map_or(results.missed.as_ref(), |name| results.clues.get(name));
        let symptom = symptom(original, &reason, clue);
        let mut chain = clue.map(|clue| invariants::trace_back(clue, entries, &results.changes)).unwrap_or_default();
        if let Some(rejected) = chain.last_mut().filter(|link| link.is_rejected()) {
            rejected.note += &format!(": {details}");
        }
        let explanation = Explanation {
            failure: reason.promise.as_ref().map_or(details, |name| format!("violated: {name}")),
            failed_at: symptom.or(entries.last()).map_or(0, |entry| entry.index),
            chain,
            ..Explanation::default()
        };
        let until = symptom.map(|entry| entry.time + (entry.time.since(original.zero()) / 4).max(DELAY_MIN));
        // The event next to a time has nothing to do with the failure, and neither has its record.
        let is_about_time = clue.is_some_and(|clue| clue.seen().is_some() || matches!(clue, Clue::Waiting(_)));
        let links = explanation.chain.iter().filter(|link| link.is_event && !(is_about_time && link.is_symptom()));
        let events = symptom.filter(|_| !is_about_time).map(|entry| entry.index);
        let events = events.into_iter().chain(links.map(|link| link.event));
        let story = Story::of(&original.run, &original.history, clue, events);
        Some(Inquiry { explanation, story, original, reason, until })
    }

    /// Adds the curves and their jumps, from `forks` forks at each event, within `time`. Returns a fork that passes.
    pub fn fork(
        &mut self,
        replay: &Replay,
        forks: u64,
        time: Duration,
        mut run_all: impl FnMut(&[Branch]) -> miette::Result<Vec<BranchResult>>,
    ) -> miette::Result<Option<Finished>> {
        let Inquiry { explanation, original, reason, until, .. } = self;
        #[allow(clippy::disallowed_methods, reason = "the limit is in real time")]
        let started = Instant::now();
        let fail = |forks: &[Vec<Fork>]| {
            if time <= started.elapsed() {
                return Err(Stop::OutOfTime);
            }
            let mut branches: Vec<Branch> = forks.iter().map(|forks| replay.branch(forks)).collect();
            branches.iter_mut().for_each(|branch| branch.until = *until);
            let results = run_all(&branches).map_err(Stop::Error)?;
            Ok(results.iter().map(|result| result.reasons.iter().any(|other| is_same_failure(reason, other))).collect())
        };
        let before = || original.run.entries.iter().take_while(|entry| entry.index <= explanation.failed_at);
        let start = before().find(|entry| original.zero() <= entry.time).map_or(0, |entry| entry.index);
        let faults = before().filter(|entry| matches!(entry.what, What::FaultBegan { .. }));
        let faults: Vec<u64> = faults.map(|entry| entry.index).collect();
        let mut search = Search::new(fail, forks);
        search.explain(explanation, start, &faults)?;

        let candidates = search.passing_forks(explanation);
        let mut twins = candidates.iter().take(TWINS_MAX).map(|forks| replay.run(&replay.branch(forks)));
        // A fork without the fault misses what the scenario expects of that fault, but violates nothing.
        Ok(twins.find(|twin| {
            twin.reasons().iter().all(|(other, _)| other.promise.is_none() && !is_same_failure(reason, other))
        }))
    }
}

/// A goal that was never reached is usually a consequence of the other reasons.
pub fn main_reason(finished: &Finished) -> Option<(Reason, String)> {
    let is_goal =
        |(reason, details): &(Reason, String)| reason.promise.is_none() && !finished.run.missed.contains(details);
    finished.reasons().into_iter().min_by_key(is_goal)
}

/// The first event at which an invariant is known to be violated. None if only the end of the run shows the failure.
fn symptom<'a>(failed: &'a Finished, reason: &Reason, clue: Option<&Clue>) -> Option<&'a Entry> {
    let verdict = failed.run.verdicts.iter().find(|verdict| reason.promise.as_deref() == Some(verdict.promise))?;
    match (verdict.at, clue) {
        (Some(at), _) | (None, Some(&Clue::Event(at))) => failed.run.entry(at),
        (None, _) => clue?.seen().and_then(|seen| failed.run.entries.iter().find(|entry| seen <= entry.time)),
    }
}
