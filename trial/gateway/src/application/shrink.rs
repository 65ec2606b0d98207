//! Reduces a failure to the fewest faults that still show its first finding.
//!
//! Each attempt runs the application again, so the likeliest come first: the fault that the finding blames, alone and
//! then with the one before it, or a few kills if it blames none; then no fault at all; then halves, quarters and so
//! on. An attempt leaves out the time of the faults that it leaves out.

use std::time::{Duration, Instant};

use audit::Kind;
use model::Time;
use model::sorted::SortedSet;
use runner::faults::words::without_length;
use scenarios::Span;

use super::repeat::Given;
use super::results::{self, Run};
use super::time::Attempt;
use super::{Message, Options, Runner};
use crate::serve::{FaultProfile, Plan, ScheduledFault};

/// A short run has its fault after this time.
pub(super) const LEAD: Duration = Duration::from_secs(2);
/// How long a run goes on after its last fault has begun, or after a long one has ended.
pub(super) const TAIL: Duration = Duration::from_secs(7);
/// The longest run without faults, in simulated time.
const CALM_MAX: Duration = Duration::from_secs(300);
/// Of the kills that are tried alone. Halving finds any other.
const KILLS_MAX: usize = 3;
/// Enough to halve 40 faults down to one. With the default time, a busy machine gets as far as an idle one.
const ATTEMPTS_MIN: usize = 16;

/// The run with the fewest faults, if one with fewer than `failed` shows the same kind of finding.
pub(super) fn shrink(runner: &Runner<'_>, plan: &Plan, failed: &Run) -> miette::Result<Option<Run>> {
    let Some(finding) = failed.findings.first() else { return Ok(None) };
    let time = runner.options.shrink_for;
    let is_default = failed.simulated_time.is_some() && time == Options::default().shrink_for;
    let (deadline, owed) = (Instant::now() + time, if is_default { ATTEMPTS_MIN } else { 0 });
    let mut search = Search { runner, plan, failed, kind: finding.kind, deadline, owed, best: None };
    let faults: Vec<_> = failed.faults.iter().map(|(fault, _)| fault.clone()).collect();
    let suspects = match finding.fault {
        Some(blamed) => vec![vec![blamed], (blamed.saturating_sub(1)..=blamed).collect()],
        None => {
            (0..faults.len()).filter(|index| failed.faults[*index].1).take(KILLS_MAX).map(|one| vec![one]).collect()
        }
    };
    let all: Vec<usize> = (0..faults.len()).collect();
    let kept = reduce(all.clone(), suspects, &mut |kept| search.attempt(moved_together(&faults, kept)))?;
    if kept == all && 1 < all.len() {
        // The finding may need a record that only comes later.
        let in_place = |kept: &[usize]| kept.iter().map(|index| faults[*index].clone()).collect();
        halve(all, &mut |kept| search.attempt(in_place(kept)))?;
    }
    Ok(search.best)
}

/// Says whether the faults with these indexes show the finding.
type Shows<'a> = &'a mut dyn FnMut(&[usize]) -> miette::Result<bool>;

fn reduce(mut kept: Vec<usize>, suspects: Vec<Vec<usize>>, shows: Shows<'_>) -> miette::Result<Vec<usize>> {
    let mut tried = SortedSet::new();
    let mut shows = |some: &[usize]| Ok(tried.insert(some.to_vec()) && shows(some)?);
    for suspect in suspects.into_iter().chain([Vec::new()]) {
        if suspect.len() < kept.len() && shows(&suspect)? {
            kept = suspect;
        }
    }
    halve(kept, &mut shows)
}

/// Leaves out ever smaller parts, the later ones first, until each remaining fault is needed.
fn halve(mut kept: Vec<usize>, shows: Shows<'_>) -> miette::Result<Vec<usize>> {
    let mut size = kept.len();
    while 1 < size {
        size = size.min(kept.len()).div_ceil(2);
        for part in kept.clone().rchunks(size) {
            let others: Vec<usize> = kept.iter().copied().filter(|index| !part.contains(index)).collect();
            if !others.is_empty() && shows(&others)? {
                kept = others;
            }
        }
    }
    Ok(kept)
}

/// The first comes after [`LEAD`] at the latest, and each has as much time as it had until its successor.
fn moved_together(all: &[ScheduledFault], kept: &[usize]) -> Vec<ScheduledFault> {
    let mut next = LEAD;
    let moved = |index: &usize| {
        let ScheduledFault { at: Span(own), words } = all[*index].clone();
        let at = next.min(own);
        next = at + all.get(index + 1).map_or(Duration::ZERO, |successor| successor.at.0.saturating_sub(own));
        ScheduledFault { at: Span(at), words }
    };
    kept.iter().map(moved).collect()
}

struct Search<'a> {
    runner: &'a Runner<'a>,
    plan: &'a Plan,
    failed: &'a Run,
    kind: Kind,
    deadline: Instant,
    /// The attempts that are made even after the deadline.
    owed: usize,
    best: Option<Run>,
}

impl Search<'_> {
    /// Whether these faults show the finding. False if the time is up.
    fn attempt(&mut self, faults: Vec<ScheduledFault>) -> miette::Result<bool> {
        if self.owed == 0 && self.deadline <= Instant::now() || self.runner.check_interruption().is_err() {
            return Ok(false);
        }
        self.owed = self.owed.saturating_sub(1);
        (self.runner.say)(Message::Progress(&format!(
            "shrinking: trying a run with {} instead of {}",
            model::text::counted(faults.len(), "fault"),
            self.best.as_ref().unwrap_or(self.failed).faults.len()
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
            return results::clear(&folder).map(|()| false);
        };
        let shows = run.findings.iter().any(|finding| finding.kind == self.kind);
        let discarded = if shows { self.best.replace(run) } else { Some(run) };
        discarded.map_or(Ok(()), |run| results::clear(&run.folder)).map(|()| shows)
    }
}

/// Zero for a fault that [`TAIL`] covers, and for a suspend, whose end a test awaits by itself.
fn long_length(fault: &ScheduledFault) -> Duration {
    let length = without_length(&fault.words).1.map(|span| span.0);
    length.filter(|length| TAIL <= *length && !fault.words.starts_with("suspend")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What remains of 40 faults, and after how many attempts.
    fn reduced(needed: &[usize], suspects: Vec<Vec<usize>>) -> (Vec<usize>, usize) {
        let mut attempts = 0;
        let mut shows = |kept: &[usize]| {
            attempts += 1;
            Ok(needed.iter().all(|one| kept.contains(one)))
        };
        (reduce((0..40).collect(), suspects, &mut shows).unwrap(), attempts)
    }

    #[test]
    fn any_single_fault_is_found_within_the_attempts_that_are_owed() {
        for needed in 0..40 {
            let (kept, attempts) = reduced(&[needed], vec![vec![37], vec![38], vec![39]]);
            assert!(kept == [needed] && attempts <= ATTEMPTS_MIN, "{needed}: {kept:?} after {attempts}");
        }
    }

    #[test]
    fn faults_that_need_each_other_stay_together() {
        assert_eq!(reduced(&[20, 21], vec![vec![21], vec![20, 21]]), (vec![20, 21], 4));
        assert_eq!(reduced(&[3, 17, 38], Vec::new()).0, [3, 17, 38]);
        assert_eq!(reduced(&[], vec![vec![9]]), (Vec::new(), 2));
    }

    #[test]
    fn a_fault_never_moves_to_a_later_time_or_closer_to_its_predecessor() {
        let all = [0, 10, 13, 30].map(|at| ScheduledFault { at: Span(Duration::from_secs(at)), words: String::new() });
        let times = |kept| Vec::from_iter(moved_together(&all, kept).iter().map(|fault| fault.at.0.as_secs()));
        assert_eq!([times(&[0]), times(&[3]), times(&[1, 3]), times(&[0, 2])], [&[0][..], &[2], &[2, 5], &[0, 10]]);
    }
}
