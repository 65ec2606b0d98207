//! What a fuzz is asked to run, and what is left of that when it ends.

use std::collections::BTreeSet;
use std::fmt::{Display, Formatter};

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::shard::Shard;

/// More spans of seeds than this are counted, not named.
const NAMED_MAX: usize = 5;

/// The seeds that a fuzz is asked to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) from: u64,
    /// The last seed of all shards; none: as many as there is time for.
    pub(crate) last: Option<u64>,
    pub(crate) shard: Shard,
}

/// Why a fuzz ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum End {
    AllRan,
    TimeOver,
    FirstFound,
    Interrupted,
    Failed,
}

/// Seeds at one distance from each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Span {
    from: u64,
    /// None: there is no last one.
    to: Option<u64>,
    step: u64,
}

/// Seeds that a fuzz was asked to run and did not.
#[derive(Clone, Debug)]
pub(crate) struct NotRun {
    pub(crate) plan: Plan,
    /// Where its results are, in a merge of several campaigns.
    pub(crate) folder: Option<String>,
    pub(crate) spans: Vec<Span>,
    pub(crate) why: &'static str,
}

impl Plan {
    pub(crate) fn new(from: u64, count: Option<u64>, shard: Shard) -> Plan {
        Plan { from, last: count.map(|count| from.saturating_add(count - 1)), shard }
    }

    pub(crate) fn has(&self, seed: u64) -> bool {
        (self.from..=self.last.unwrap_or(u64::MAX)).contains(&seed)
            && (seed - self.from) % self.shard.of == self.shard.number - 1
    }

    /// The first seed of its shard.
    pub(crate) fn first(&self) -> Option<u64> {
        let first = self.from.checked_add(self.shard.number - 1)?;
        (first <= self.last.unwrap_or(u64::MAX)).then_some(first)
    }

    /// What is not done.
    pub(crate) fn left(&self, done: &BTreeSet<u64>) -> Vec<Span> {
        let step = self.shard.of;
        let mut spans = Vec::new();
        let mut next = self.first();
        for &seed in done.range(self.from..=self.last.unwrap_or(u64::MAX)).filter(|seed| self.has(**seed)) {
            if let Some(from) = next.filter(|next| *next < seed) {
                spans.push(Span { from, to: Some(seed - step), step });
            }
            next = seed.checked_add(step);
        }
        match (next, self.last) {
            (Some(from), Some(last)) if from <= last => {
                spans.push(Span { from, to: Some(last - (last - from) % step), step });
            }
            (Some(from), None) => spans.push(Span { from, to: None, step }),
            _ => {}
        }
        spans
    }
}

impl End {
    pub(crate) fn why(self) -> &'static str {
        match self {
            End::AllRan => "it is over",
            End::TimeOver => "the time of --for was over",
            End::FirstFound => "--until-first ended it",
            End::Interrupted => "it was interrupted",
            End::Failed => "an error ended it",
        }
    }
}

impl Span {
    /// None: there is no end to them.
    fn count(&self) -> Option<u64> {
        Some(((self.to? - self.from) / self.step).saturating_add(1))
    }
}

/// So many seeds; none: there is no end to them.
pub(crate) fn count(spans: &[Span]) -> Option<u64> {
    spans.iter().try_fold(0_u64, |sum, span| Some(sum.saturating_add(span.count()?)))
}

impl Display for Span {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        match self.to {
            Some(to) if to == self.from => return write!(f, "{to}"),
            Some(to) => write!(f, "{} to {to}", self.from)?,
            None => write!(f, "from {} on", self.from)?,
        }
        if self.step == 1 { Ok(()) } else { write!(f, " in steps of {}", self.step) }
    }
}

impl NotRun {
    pub(crate) fn json(&self) -> serde_json::Value {
        let NotRun { plan, folder, spans, why } = self;
        json!({ "shard": plan.shard, "folder": folder, "count": count(spans), "seeds": spans, "why": why })
    }
}

impl Display for NotRun {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        let NotRun { plan, folder, spans, why } = self;
        let all = count(&plan.left(&BTreeSet::new()));
        match (count(spans), all) {
            (Some(0), _) => write!(f, "none")?,
            (Some(left), Some(all)) => write!(f, "{left} of {all} seeds")?,
            _ => write!(f, "seeds")?,
        }
        if plan.shard.of > 1 {
            write!(f, " of shard {}", plan.shard)?;
        }
        if let Some(folder) = folder {
            write!(f, " in {folder}")?;
        }
        let mut named: Vec<String> = spans.iter().take(NAMED_MAX).map(ToString::to_string).collect();
        if NAMED_MAX < spans.len() {
            named.push(format!("and {} more ranges", spans.len() - NAMED_MAX));
        }
        let named = if named.is_empty() { String::new() } else { format!(" ({})", named.join(", ")) };
        write!(f, "{named}: {why}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn left(from: u64, count: Option<u64>, shard: &str, done: &[u64]) -> (Option<u64>, String) {
        let plan = Plan::new(from, count, shard.parse().unwrap());
        let spans = plan.left(&done.iter().copied().collect());
        let named: Vec<String> = spans.iter().map(ToString::to_string).collect();
        (super::count(&spans), named.join(", "))
    }

    #[test]
    fn remaining_seeds_are_listed_as_ranges() {
        assert_eq!(left(1, Some(10), "1/1", &[1, 2, 4, 8]), (Some(6), "3, 5 to 7, 9 to 10".into()));
        assert_eq!(left(1, Some(10), "2/3", &[1, 2, 99]), (Some(2), "5 to 8 in steps of 3".into()));
        assert_eq!(left(5, Some(2), "1/1", &[5, 6]), (Some(0), String::new()));
        assert_eq!(left(5, Some(2), "3/3", &[]), (Some(0), String::new()));
        assert_eq!(left(1, None, "1/1", &[1, 3]), (None, "2, from 4 on".into()));
        assert_eq!(left(u64::MAX, Some(1), "1/1", &[]), (Some(1), u64::MAX.to_string()));
        assert_eq!(left(u64::MAX, None, "1/1", &[u64::MAX]), (Some(0), String::new()));
    }
}
