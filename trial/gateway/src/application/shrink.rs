//! Reduces a failure to the fewest faults that still show its first finding.
//!
//! Each attempt runs the application again, so the likeliest come first: the fault that the finding
//! blames, alone and in a short run, or each kill if it blames none; then no fault at all; then all faults but one.

use std::time::{Duration, Instant};

use audit::Kind;
use model::Time;
use runner::faults::words::without_length;
use scenarios::Span;

use super::repeat::Given;
use super::results::{self, Run};
use super::time::Attempt;
use super::{Message, Runner};
use crate::serve::{FaultProfile, Plan, ScheduledFault};

/// A short run has its fault after this time.
pub(super) const LEAD: Duration = Duration::from_secs(2);
/// How long a run goes on after its last fault has begun, or after a long one has ended.
pub(super) const TAIL: Duration = Duration::from_secs(7);
/// The longest run without faults, in simulated time.
const CALM_MAX: Duration = Duration::from_secs(300);

/// The run with the fewest faults, if one with fewer than `failed` shows the same kind of finding.
pub(super) fn shrink(runner: &Runner<'_>, plan: &Plan, failed: &Run) -> miette::Result<Option<Run>> {
    let Some(finding) = failed.findings.first() else { return Ok(None) };
    let faults = failed.faults.iter().map(|(fault, _)| fault.clone()).collect();
    let deadline = Instant::now() + runner.options.shrink_for;
    let mut search = Search { runner, plan, failed, kind: finding.kind, deadline, faults, best: None };
    let kills = failed.faults.iter().filter(|(_, ends_process)| *ends_process && finding.fault.is_none());
    for (suspect, _) in finding.fault.map(|index| &failed.faults[index]).into_iter().chain(kills) {
        if search.faults.len() > 1 {
            search.attempt(vec![ScheduledFault { at: Span(LEAD), words: suspect.words.clone() }])?;
        }
    }
    if !search.faults.is_empty() {
        search.attempt(Vec::new())?;
    }
    for index in (0..search.faults.len()).rev() {
        if search.faults.len() > 1 {
            let mut others = search.faults.clone();
            others.remove(index);
            search.attempt(others)?;
        }
    }
    Ok(search.best)
}

struct Search<'a> {
    runner: &'a Runner<'a>,
    plan: &'a Plan,
    failed: &'a Run,
    kind: Kind,
    deadline: Instant,
    /// The fewest that are known to show the finding.
    faults: Vec<ScheduledFault>,
    best: Option<Run>,
}

impl Search<'_> {
    fn attempt(&mut self, faults: Vec<ScheduledFault>) -> miette::Result<()> {
        if self.deadline <= Instant::now() || self.runner.check_interruption().is_err() {
            return Ok(());
        }
        (self.runner.say)(Message::Progress(&format!(
            "shrinking: trying {} of the {} faults",
            faults.len(),
            self.faults.len()
        )));
        let has_simulated_time = self.failed.simulated_time.is_some();
        let mut plan = Plan { has_simulated_time, has_long_faults: false, ..self.plan.clone() };
        if let Some(test) = &mut plan.test {
            // Without a fault, the feed must reach the record of the finding.
            let longest = if has_simulated_time { CALM_MAX } else { Duration::ZERO };
            let calm = self.failed.findings[0].at.since(Time::ZERO).min(longest);
            let lasts = faults.iter().map(|fault| fault.at.0 + long_length(fault)).max();
            let lasts = lasts.unwrap_or(calm) + TAIL;
            (test.profile, test.faults, test.lasts) = (FaultProfile::None, faults.clone(), Span(lasts));
        }
        let folder = self.failed.folder.join(format!("faults-{}", faults.len()));
        let given = if has_simulated_time { Given::like(&self.failed.venue) } else { Given::default() };
        let Attempt::Done(run) = self.runner.attempt(self.failed.seed, &plan, &folder, given, None)? else {
            return results::clear(&folder);
        };
        let shows = run.findings.iter().any(|finding| finding.kind == self.kind);
        let discarded = if shows { self.best.replace(run) } else { Some(run) };
        if shows {
            self.faults = faults;
        }
        discarded.map_or(Ok(()), |run| results::clear(&run.folder))
    }
}

/// Zero for a fault that [`TAIL`] covers, and for a suspend, whose end a test awaits by itself.
fn long_length(fault: &ScheduledFault) -> Duration {
    let length = without_length(&fault.words).1.map(|span| span.0);
    length.filter(|length| TAIL <= *length && !fault.words.starts_with("suspend")).unwrap_or_default()
}
