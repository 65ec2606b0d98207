//! The result of `trial why`: the events that led to a failure, its probability over the run, and where that jumps.

mod page;
pub(crate) mod story;

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use invariants::Link;
use serde::Serialize;

use crate::describe::sentence;
use crate::names::Names;
use crate::run::Run;
use crate::titles::with_title;

/// The quantile of the normal distribution for 95% intervals.
const Z: f64 = 1.96;
const BAR_WIDTH: usize = 10;

/// How many forks at one event failed like the original run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Sample {
    pub forks: u64,
    pub failures: u64,
}

/// What a fork does with the faults that the scenario has after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum LaterFaults {
    Kept,
    Dropped,
}

/// A rise of the probability between the forks after two events.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Jump {
    pub later_faults: LaterFaults,
    /// Where it rises most.
    pub event: u64,
    /// The events of the two samples: `event - 1` and `event`, unless the probability rises gradually.
    pub after: u64,
    pub until: u64,
    pub from: Sample,
    pub to: Sample,
    /// A fault of the scenario begins here, and the run passes without it.
    pub is_fault: bool,
    /// The forks after `after` that reseed only one kind of randomness, by the kind's name.
    pub reseeded: BTreeMap<&'static str, Sample>,
}

/// Why a run failed.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Explanation {
    /// The violated invariant or the missed expectation.
    pub failure: String,
    /// The event of the violation, or the last one if only the end of the run shows the failure.
    pub failed_at: u64,
    /// The samples by event.
    pub curves: BTreeMap<LaterFaults, BTreeMap<u64, Sample>>,
    /// In the order of their events. None if the run fails in nearly every fork.
    pub jumps: Vec<Jump>,
    /// From the failure back to a suspect. Empty if the trace does not tell.
    pub chain: Vec<Link>,
    /// The time limit ended the forks, so a jump may be missing.
    pub is_out_of_time: bool,
}

impl Sample {
    pub fn probability(self) -> f64 {
        self.failures as f64 / self.forks.max(1) as f64
    }

    /// Wilson's score interval, which stays meaningful when all forks agree.
    pub fn interval(self) -> (f64, f64) {
        let (p, n) = (self.probability(), self.forks.max(1) as f64);
        let (center, width) = (p + Z * Z / (2.0 * n), Z * (p * (1.0 - p) / n + Z * Z / (4.0 * n * n)).sqrt());
        let scale = 1.0 + Z * Z / n;
        (((center - width) / scale).max(0.0), ((center + width) / scale).min(1.0))
    }

    /// Whether the two intervals do not overlap.
    pub fn is_clearly_below(self, other: Sample) -> bool {
        self.interval().1 < other.interval().0
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (low, high) = self.interval();
        f.pad(&format!("{:.0}% ({:.0}-{:.0})", 100.0 * self.probability(), 100.0 * low, 100.0 * high))
    }
}

impl LaterFaults {
    fn label(self) -> &'static str {
        match self {
            LaterFaults::Kept => "with later faults",
            LaterFaults::Dropped => "without later faults",
        }
    }
}

impl Jump {
    /// The kinds of randomness that undo at least half of the jump when they alone are reseeded, strongest first.
    pub fn decided_by(&self) -> Vec<&'static str> {
        let middle = self.from.probability().midpoint(self.to.probability());
        let mut kinds: Vec<_> = self.reseeded.iter().filter(|(_, sample)| sample.probability() <= middle).collect();
        kinds.sort_by_key(|(_, sample)| sample.failures);
        kinds.into_iter().map(|(kind, _)| *kind).collect()
    }

    fn decision(&self) -> String {
        if self.is_fault {
            return "a fault of the scenario: the same run without it does not fail in this way".into();
        }
        let each: Vec<String> =
            self.reseeded.iter().map(|(kind, sample)| format!("{kind} {}/{}", sample.failures, sample.forks)).collect();
        let kinds = self.decided_by();
        let kinds = if kinds.is_empty() { "no single kind of randomness".into() } else { kinds.join(", ") };
        format!("{kinds} (failures if only one kind is reseeded: {})", each.join(", "))
    }
}

impl Explanation {
    /// The event to look at first.
    pub fn cause(&self) -> u64 {
        let traced = self.chain.last().map(|link| link.event);
        traced.or(self.trigger().map(|jump| jump.event)).unwrap_or(self.failed_at)
    }

    /// False if the chain ends where the failure only shows.
    pub fn has_suspect(&self) -> bool {
        self.chain.last().is_some_and(|link| !link.is_symptom())
    }

    /// Whether the chain ends with a response or a decision that the rules forbid, or forks confirm its end: the
    /// probability of the failure jumps at exactly that event. Otherwise [`Explanation::cause`] is just a place to
    /// start.
    pub fn is_cause_known(&self) -> bool {
        if self.chain.last().is_some_and(Link::is_rejected) {
            return true;
        }
        // Every fork after `failed_at` has failed already, so a jump there confirms nothing.
        let suspect = self.chain.last().filter(|link| link.is_event && link.event < self.failed_at);
        let is_confirmed =
            |link: &Link| self.jumps.iter().any(|jump| jump.after + 1 == link.event && jump.until == link.event);
        self.has_suspect() && suspect.is_some_and(is_confirmed)
    }

    /// The last jump, which is the closest to the failure.
    pub fn trigger(&self) -> Option<&Jump> {
        self.jumps.last()
    }

    /// The plot and the findings, for a terminal.
    pub fn text(&self, run: &Run) -> String {
        let mut text = if self.curves.is_empty() { String::new() } else { self.bars(run) };
        for (label, line, _) in self.findings(run) {
            let _ = writeln!(text, "{label:<11} {line}");
        }
        text
    }

    fn bars(&self, run: &Run) -> String {
        let mut text = String::from("Probability of this failure in forks of the run, with 95% intervals:\n\n");
        let labels: String = self.curves.keys().map(|faults| format!("  {:<26}", faults.label())).collect();
        let _ = writeln!(text, "{:>8} {:>9}{}", "event", "seconds", labels.trim_end());
        for event in self.shown_events() {
            let cell = |samples: &BTreeMap<u64, Sample>| match samples.get(&event) {
                None => format!("  {:26}", ""),
                Some(sample) => {
                    let bar = "#".repeat((sample.probability() * BAR_WIDTH as f64).round() as usize);
                    format!("  {bar:.<BAR_WIDTH$} {sample:<15}")
                }
            };
            let cells: String = self.curves.values().map(cell).collect();
            let _ = writeln!(text, "{event:>8} {:>9.3}{}", seconds(run, event), cells.trim_end());
        }
        text + "\n"
    }

    /// Leaves out the events at which each probability is about the same as just before and after.
    fn shown_events(&self) -> Vec<u64> {
        let mut shown = Vec::new();
        for samples in self.curves.values() {
            let points: Vec<(u64, f64)> =
                samples.iter().map(|(event, sample)| (*event, sample.probability())).collect();
            let is_level = |three: &[(u64, f64)]| three.iter().all(|(_, other)| (other - three[1].1).abs() < 0.15);
            shown.extend(points.windows(3).filter(|three| !is_level(three)).map(|three| three[1].0));
            shown.extend(points.first().into_iter().chain(points.last()).map(|(event, _)| *event));
        }
        shown.extend(self.jumps.iter().flat_map(|jump| [jump.after, jump.event, jump.until]));
        shown.sort_unstable();
        shown.dedup();
        shown
    }

    /// A label, a sentence, and the event that it is about.
    fn findings(&self, run: &Run) -> Vec<(&'static str, String, Option<u64>)> {
        let names = Names::of(&run.entries, run.topics.clone());
        let event = |index: u64| {
            let what = run.entry(index).map(|entry| sentence(entry, &names)).unwrap_or_default();
            format!("event {index} at {:.3} s: {what}", seconds(run, index))
        };
        let mut findings = vec![("failure", with_title(&self.failure), None)];
        let last_label = if self.is_cause_known() { "cause" } else { "suspect" };
        for (place, link) in self.chain.iter().enumerate() {
            let label = if place + 1 == self.chain.len() && self.has_suspect() { last_label } else { "through" };
            let note =
                names.topics.iter().fold(link.note.clone(), |text, (id, name)| text.replace(&id.to_string(), name));
            if link.is_event {
                findings.extend([(label, event(link.event), Some(link.event)), ("", note, None)]);
            } else {
                let text = format!("after event {} at {:.3} s: {note}", link.event, seconds(run, link.event));
                findings.push((label, text, Some(link.event)));
            }
        }
        if !self.has_suspect() {
            findings.push(("cause", "unknown: the trace does not show where this failure began".into(), None));
        } else if !self.is_cause_known() {
            findings.push((
                "cause",
                "unknown: the trace leads back to the suspect, but no fork has confirmed it".into(),
                None,
            ));
        }
        for jump in &self.jumps {
            let Jump { later_faults, after, until, from, to, .. } = jump;
            let gradually =
                if after + 1 < *until { format!(", between events {after} and {until}") } else { String::new() };
            findings.push(("trigger", event(jump.event), Some(jump.event)));
            findings.push(("", format!("from {from} to {to} {}{gradually}", later_faults.label()), None));
            findings.push(("decided by", jump.decision(), None));
        }
        if self.is_out_of_time {
            findings.push(("trigger", "the search ran out of time; raise --for, or shrink the scenario".into(), None));
        } else if self.jumps.is_empty() && !self.curves.is_empty() {
            findings.push(("trigger", "no event makes the failure clearly more likely".into(), None));
        }
        findings
    }
}

fn seconds(run: &Run, event: u64) -> f64 {
    run.entry(event).map_or(0.0, |entry| entry.time.seconds())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_are_wilson_score_intervals() {
        let text = |failures, forks| Sample { forks, failures }.to_string();
        assert_eq!([text(0, 10), text(5, 10), text(10, 10)], ["0% (0-28)", "50% (24-76)", "100% (72-100)"]);
    }
}
