//! What several runs showed together: what was lost, duplicated or unavailable first, then how many went as expected.

use evidence::Excuse;
use model::sorted::SortedMap;
use reports::{Finding, FindingKind, Run};

/// More runs than this are counted, not named.
const NAMED_MAX: usize = 5;

/// The runs of one command.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    runs: usize,
    as_expected: usize,
    /// By kind and by the claim that allows it.
    found: SortedMap<(FindingKind, Option<String>), Found>,
    /// The runs that an excuse has ended before their records were checked.
    ended_early: Vec<String>,
    longest_wait: Option<(Finding, String)>,
    /// The first run that was not as expected, and its conclusion.
    first_failure: Option<String>,
}

#[derive(Debug, Default)]
struct Found {
    amount: u64,
    runs: Vec<String>,
}

impl Summary {
    pub(crate) fn add(&mut self, run: &Run, findings: &[Finding]) {
        self.runs += 1;
        self.as_expected += usize::from(run.disappointments().is_empty());
        let name = format!("{} seed {}", run.source, run.seed);
        if self.first_failure.is_none() && !run.disappointments().is_empty() {
            self.first_failure = Some(format!("\nFirst failure: {name}{}", reports::conclusion(run, findings)));
        }
        let mut excuses = run.verdicts.iter().flat_map(|verdict| Excuse::named_in(&verdict.detail));
        self.ended_early.extend(excuses.any(Excuse::ends_the_run).then(|| name.clone()));
        for finding in findings {
            if finding.kind == FindingKind::Unavailable {
                if self.longest_wait.as_ref().is_none_or(|(longest, _)| longest.amount < finding.amount) {
                    self.longest_wait = Some((finding.clone(), name.clone()));
                }
                continue;
            }
            // What a topic keeps is another number for each.
            let allowed_by = finding.allowed_by.clone().filter(|_| finding.kind != FindingKind::Expired);
            let found = self.found.entry((finding.kind, allowed_by)).or_default();
            found.amount += finding.amount;
            if found.runs.last() != Some(&name) {
                found.runs.push(name.clone());
            }
        }
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::from("\n");
        for ((kind, allowed_by), Found { amount, runs }) in &self.found {
            let what = match kind {
                FindingKind::Lost => format!("lost acknowledged records, {amount} in total"),
                FindingKind::Duplicated => format!("duplicated records, {amount} in total"),
                FindingKind::Expired => format!("deleted records before a consumer read them, {amount} in total"),
                FindingKind::Violated | FindingKind::Unavailable => "violated an invariant".into(),
            };
            let allowed = allowed_by.as_ref().map_or(String::new(), |claim| format!("; {claim} allows that"));
            text.push_str(&format!("{} of {} runs {what}{allowed}: {}\n", runs.len(), self.runs, named(runs)));
        }
        if !self.ended_early.is_empty() {
            let (count, runs) = (self.ended_early.len(), named(&self.ended_early));
            text.push_str(&format!("{count} of {} runs ended early, and may have lost records: {runs}\n", self.runs));
        } else if self.found.is_empty() {
            text.push_str("no acknowledged record was lost or duplicated\n");
        }
        if let Some((wait, run)) = &self.longest_wait {
            let seconds = wait.amount as f64 / 1_000.0;
            let at_least = if wait.is_lower_bound() { "at least " } else { "" };
            text.push_str(&format!("longest time without writes: {at_least}{seconds:.1} s, in {run}\n"));
        }
        text.push_str(&format!("{} of {} runs as expected\n", self.as_expected, self.runs));
        text + self.first_failure.as_deref().unwrap_or_default()
    }
}

fn named(runs: &[String]) -> String {
    let mut names = runs.iter().take(NAMED_MAX).cloned().collect::<Vec<_>>().join(", ");
    if NAMED_MAX < runs.len() {
        names.push_str(&format!(" and {} more", runs.len() - NAMED_MAX));
    }
    names
}
