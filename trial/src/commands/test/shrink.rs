//! Reduces a failure to the fewest faults that still show its first finding.
//!
//! Each attempt runs the application again in real time, so the likeliest come first: the fault that the finding
//! blames, alone and in a short run; then no fault at all; then all faults but one.

use std::time::{Duration, Instant};

use audit::Kind;
use scenarios::Span;
use trial::serve::{FaultProfile, ScheduledFault};

use super::Test;
use super::results::{self, Run};
use crate::commands::print_stderr;

/// A short run has its fault after this time.
const LEAD: Duration = Duration::from_secs(2);
/// How long a run goes on after its last fault has begun: longer than any generated one lasts.
const TAIL: Duration = Duration::from_secs(7);

/// The run with the fewest faults, if one with fewer than `failed` shows the same kind of finding.
pub(super) fn shrink(test: &Test<'_>, failed: &Run) -> miette::Result<Option<Run>> {
    let Some((audit, finding)) = failed.judged.audit.as_ref().and_then(|audit| Some((audit, audit.findings.first()?)))
    else {
        return Ok(None);
    };
    let scheduled = |fault: &audit::InjectedFault| {
        let at = Duration::from_millis(fault.armed.since(audit.traffic.began).as_millis() as u64 / 100 * 100);
        ScheduledFault { at: Span(at), words: fault.words.clone() }
    };
    let faults: Vec<ScheduledFault> = audit.traffic.faults.iter().map(scheduled).collect();
    let deadline = Instant::now() + test.arguments.shrink_for.0;
    let mut search = Search { test, failed, kind: finding.kind, deadline, faults, best: None };
    if let Some(blamed) =
        finding.fault.map(|index| search.faults[index].words.clone()).filter(|_| search.faults.len() > 1)
    {
        search.attempt(vec![ScheduledFault { at: Span(LEAD), words: blamed }])?;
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
    test: &'a Test<'a>,
    failed: &'a Run,
    kind: Kind,
    deadline: Instant,
    /// The fewest that are known to show the finding.
    faults: Vec<ScheduledFault>,
    best: Option<Run>,
}

impl Search<'_> {
    fn attempt(&mut self, faults: Vec<ScheduledFault>) -> miette::Result<()> {
        if self.deadline <= Instant::now() || self.test.is_interrupted() {
            return Ok(());
        }
        if !self.test.arguments.json {
            print_stderr(&format!("shrinking: trying {} of the {} faults", faults.len(), self.faults.len()));
        }
        let mut plan = self.failed.plan.clone();
        if let Some(test) = &mut plan.test {
            let lasts = faults.iter().map(|fault| fault.at.0).max().unwrap_or_default() + TAIL;
            (test.profile, test.faults, test.lasts) = (FaultProfile::None, faults.clone(), Span(lasts));
        }
        let folder = self.failed.folder.join(format!("faults-{}", faults.len()));
        let run = self.test.run(self.failed.seed, &plan, &folder)?;
        let shows = run
            .judged
            .audit
            .as_ref()
            .is_some_and(|audit| audit.findings.iter().any(|finding| finding.kind == self.kind));
        let discarded = if shows { self.best.replace(run) } else { Some(run) };
        if shows {
            self.faults = faults;
        }
        discarded.map_or(Ok(()), |run| results::clear(&run.folder))
    }
}
