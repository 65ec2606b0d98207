//! `trial test --explore`: a kill and a lost response at each request of one processing cycle, each in its own run.

use audit::{Cycle, Step};
use model::sorted::SortedMap;
use scenarios::Span;
use serde_json::{Value, json};

use super::shrink::{LEAD, TAIL};
use crate::serve::{FaultProfile, Plan, ScheduledFault};

/// A cycle with more requests of one kind, as with auto-commit, gets faults at the first, the middle and the last one.
const ALL_OF_A_KIND_MAX: usize = 5;

pub(super) struct Exploration {
    cycle: Cycle,
    /// The requests that get faults.
    chosen: usize,
    pub(super) faults: Vec<String>,
}

impl Exploration {
    pub(super) fn new(cycle: Cycle) -> Exploration {
        let counts = counts(&cycle);
        let is_chosen = |step: &&Step| {
            let count = counts[&*step.request];
            count <= ALL_OF_A_KIND_MAX || [1, count / 2, count].contains(&step.number)
        };
        let chosen: Vec<&Step> = cycle.steps.iter().filter(is_chosen).collect();
        let faults = chosen.iter().flat_map(|step| {
            let anchor = if cycle.has_commits { " following a commit" } else { "" };
            let request = format!("the {} {}{anchor}", ordinal(step.number), step.request);
            let before = (!step.is_fetch).then(|| format!("kill application before {request}"));
            before
                .into_iter()
                .chain([format!("kill application after {request}"), format!("drop the response to {request}")])
        });
        Exploration { faults: faults.collect(), chosen: chosen.len(), cycle }
    }

    /// A short test with only this fault. It goes on until the fault has met its request.
    pub(super) fn plan(&self, index: usize, base: &Plan) -> Plan {
        let mut plan = base.clone();
        if let Some(test) = &mut plan.test {
            let fault = ScheduledFault { at: Span(LEAD), words: self.faults[index].clone() };
            (test.profile, test.faults, test.lasts) = (FaultProfile::None, vec![fault], Span(LEAD + TAIL));
        }
        plan
    }

    /// `tried` is the number of faults whose run has ended.
    pub(super) fn text(&self, tried: usize) -> String {
        let kinds: Vec<_> = counts(&self.cycle).iter().map(|(request, count)| format!("{count} {request}")).collect();
        let cycle = match self.cycle.has_commits {
            true => "from one commit to the next",
            false => "one request of each kind, since the application did not commit twice",
        };
        format!(
            "cycle     {cycle}: {}\ncovered   {} of its {} requests, with {tried} of {} faults: a kill before each \
             request but a fetch, a kill before its response, and a lost response\n\
             left out  heartbeats, metadata, rebalances, the start, calls to other services, and two faults at once\n",
            kinds.join(", "),
            self.chosen,
            self.cycle.steps.len(),
            self.faults.len()
        )
    }

    pub(super) fn json(&self, tried: usize) -> Value {
        let cycle: Vec<&str> = self.cycle.steps.iter().map(|step| step.request.as_str()).collect();
        json!({ "cycle": cycle, "requests_covered": self.chosen, "faults": self.faults, "faults_tried": tried })
    }
}

fn counts(cycle: &Cycle) -> SortedMap<&str, usize> {
    cycle.steps.iter().map(|step| (step.request.as_str(), step.number)).collect()
}

fn ordinal(number: usize) -> String {
    let suffix = match (number % 100, number % 10) {
        (11..=13, _) => "th",
        (_, 1) => "st",
        (_, 2) => "nd",
        (_, 3) => "rd",
        _ => "th",
    };
    format!("{number}{suffix}")
}
