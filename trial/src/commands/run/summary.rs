//! What several runs showed together: how many had each harm, their conclusion, and how many went as expected.

use evidence::Excuse;
use model::sorted::SortedMap;
use reports::{Conclusion, HarmKind, Run};

/// More runs than this are counted, not named.
const NAMED_MAX: usize = 5;

/// The runs of one command.
#[derive(Debug, Default)]
pub(crate) struct Summary {
    runs: usize,
    as_expected: usize,
    /// By kind and by the claim that allows it.
    found: SortedMap<(HarmKind, Option<String>), Found>,
    /// The runs that an excuse has ended before their records were checked.
    ended_early: Vec<String>,
    conclusion: Option<Conclusion>,
    /// The first run that was not as expected, and its conclusion.
    first_failure: Option<String>,
}

#[derive(Debug, Default)]
struct Found {
    amount: u64,
    runs: Vec<String>,
}

impl Summary {
    pub(crate) fn add(&mut self, run: &Run, conclusion: &Conclusion) {
        self.runs += 1;
        self.as_expected += usize::from(run.disappointments().is_empty());
        let name = format!("{} seed {}", run.source, run.seed);
        if self.first_failure.is_none() && !run.disappointments().is_empty() {
            self.first_failure = Some(format!("\nFirst failure: {name}{}", conclusion.text(run)));
        }
        let mut excuses = run.verdicts.iter().flat_map(|verdict| Excuse::named_in(&verdict.detail));
        self.ended_early.extend(excuses.any(Excuse::ends_the_run).then(|| name.clone()));
        self.conclusion = Some(conclusion.after(&name, self.conclusion.take()));
        for harm in conclusion.harms.iter().filter(|harm| !harm.kind.is_outage()) {
            // What a topic keeps is another number for each.
            let allowed_by = harm.allowed_by.clone().filter(|_| harm.kind != HarmKind::Skipped);
            let found = self.found.entry((harm.kind, allowed_by)).or_default();
            found.amount += harm.amount;
            if found.runs.last() != Some(&name) {
                found.runs.push(name.clone());
            }
        }
    }

    pub(crate) fn text(&self) -> String {
        let mut text = String::from("\n");
        for ((kind, allowed_by), Found { amount, runs }) in &self.found {
            let what = match kind {
                HarmKind::Lost => format!("lost acknowledged records, {amount} in total"),
                HarmKind::Skipped => format!("left records unread, {amount} in total"),
                HarmKind::Unprocessed => format!("left records unprocessed, {amount} in total"),
                HarmKind::Failed => format!("gave up sends, {amount} in total"),
                HarmKind::Duplicated => format!("duplicated records, {amount} in total"),
                HarmKind::Reordered => format!("reordered records, {amount} in total"),
                HarmKind::ReadTwice => format!("read records twice, {amount} in total"),
                _ => "violated an invariant".into(),
            };
            let allowed = allowed_by.as_ref().map_or(String::new(), |claim| format!("; {claim} allows that"));
            text.push_str(&format!("{} of {} runs {what}{allowed}: {}\n", runs.len(), self.runs, named(runs)));
        }
        if !self.ended_early.is_empty() {
            let (count, runs) = (self.ended_early.len(), named(&self.ended_early));
            text.push_str(&format!("{count} of {} runs ended early, and may have lost records: {runs}\n", self.runs));
        }
        if let Some(conclusion) = &self.conclusion {
            text += if conclusion.worst().is_some() { "The worst of each kind:\n" } else { "" };
            text += &conclusion.lines();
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
