//! A history under check, with its indexes and the findings so far.

use std::collections::BTreeMap;

use evidence::history::{Moment, Row, Sent, Table};
use evidence::{Excuse, Excused, Key};
use model::Offset;
use model::sorted::SortedMap;
use model::text::counted;

use serde::Serialize;

use super::anomaly::{Anomaly, Gravity, INVARIANTS, Invariant, Terms};
use super::clues::Sighting;
use super::logs::Logs;
use crate::ledger::{Allowance, Ledger, Subject};
use crate::watch::describe_excuses;
use crate::{Outcome, Verdict};

/// Findings listed per anomaly name; the rest are only counted.
const LISTED_MAX: u64 = 1_000;

/// Findings quoted in a verdict's detail.
pub const DETAIL_MAX: usize = 3;

/// One anomaly of a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// Its name, Jepsen's where there is one.
    pub anomaly: &'static str,
    pub verdict: Gravity,
    pub key: String,
    /// Indexes of the lines that show it.
    pub operations: Vec<u64>,
    /// One sentence.
    pub why: String,
    /// The name of its invariant.
    #[serde(skip)]
    pub promise: &'static str,
}

/// The result of checking a history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Report {
    pub findings: Vec<Finding>,
    /// How many more there are than `findings` lists, by name.
    pub more: BTreeMap<&'static str, u64>,
    pub verdicts: Vec<Verdict>,
}

impl Report {
    /// The most severe verdict. Invariants without evidence are ignored; if none has any, the outcome is unknown.
    pub fn outcome(&self) -> Outcome {
        self.verdicts.iter().map(|verdict| verdict.outcome).max().unwrap_or(Outcome::Unknown)
    }
}

/// Explains from the trace what happened to a record.
pub(crate) type Whereabouts<'a> = &'a dyn Fn(&Key, i64) -> Option<String>;

pub(crate) struct Case<'a> {
    pub(crate) table: &'a Table,
    pub(crate) logs: Logs,
    pub(crate) terms: Terms,
    pub(crate) whereabouts: Whereabouts<'a>,
    pub(crate) ledger: Ledger<'a>,
    /// By invariant, excuse and key.
    pub(crate) excused: SortedMap<(&'static str, Excuse, u32), Excused>,
    /// By invariant: its earliest violation.
    pub(super) earliest: SortedMap<&'static str, Sighting>,
    /// The acknowledged records that are gone, each with what allows that.
    pub(crate) lost: Vec<(Sent, Option<Allowance>)>,
    /// By key: the offsets of acknowledged records that lie below the log's start, and were never read.
    pub(crate) expired: SortedMap<u32, Vec<i64>>,
    /// The same for the records that appear at several offsets.
    pub(crate) duplicated: Vec<(u32, Option<Allowance>)>,
    /// The records that are in the log before one that their producer sent earlier.
    pub(crate) reordered: Vec<u32>,
    findings: Vec<Finding>,
    counts: SortedMap<(&'static str, Gravity), u64>,
    tallies: SortedMap<&'static str, Tally>,
}

/// Counts of the checks of one invariant.
#[derive(Default)]
struct Tally {
    judged: u64,
    /// Items that could not be checked. Any of them makes the outcome unknown instead of kept.
    unjudged: u64,
    /// Findings by severity.
    found: SortedMap<Gravity, u64>,
}

impl<'a> Case<'a> {
    pub(crate) fn new(table: &'a Table, whereabouts: Whereabouts<'a>) -> Case<'a> {
        let (terms, ledger) = (Terms::of(&table.claims), Ledger::new(table));
        Case {
            table,
            logs: Logs::new(table, &ledger),
            terms,
            whereabouts,
            ledger,
            excused: SortedMap::new(),
            earliest: SortedMap::new(),
            lost: Vec::new(),
            expired: SortedMap::new(),
            duplicated: Vec::new(),
            reordered: Vec::new(),
            findings: Vec::new(),
            counts: SortedMap::new(),
            tallies: SortedMap::new(),
        }
    }

    pub(crate) fn judged(&mut self, invariant: &Invariant, count: u64) {
        self.tallies.entry(invariant.name).or_default().judged += count;
    }

    pub(crate) fn unjudged(&mut self, invariant: &Invariant, count: u64) {
        self.tallies.entry(invariant.name).or_default().unjudged += count;
    }

    /// Records an anomaly. `tell` returns the lines that show it and its description.
    pub(crate) fn find(&mut self, anomaly: Anomaly, key: u32, describe: impl FnOnce(&Self) -> (Vec<u64>, String)) {
        self.find_in(anomaly, key, Subject::default(), describe);
    }

    /// The same for an anomaly that something in the ledger may explain. Returns that.
    pub(crate) fn find_in(
        &mut self,
        anomaly: Anomaly,
        key: u32,
        subject: Subject<'_>,
        describe: impl FnOnce(&Self) -> (Vec<u64>, String),
    ) -> Option<Allowance> {
        let (verdict, allowance) = self.ledger.explain(anomaly, key, subject);
        let (name, invariant) = (anomaly.name(), anomaly.invariant().name);
        if let Some((excuse, at)) = allowance {
            let new = || Excused::new(excuse, None, Some(self.table.keys.get(key).into()), at, at);
            let excused = self.excused.entry((invariant, excuse, key)).or_insert_with(new);
            (excused.from, excused.to) = (excused.from.min(at), excused.to.max(at));
        }
        *self.tallies.entry(invariant).or_default().found.entry(verdict).or_default() += 1;
        let count = self.counts.entry((name, verdict)).or_default();
        *count += 1;
        if LISTED_MAX < *count {
            return allowance;
        }
        let (mut operations, why) = describe(self);
        operations.sort_unstable();
        operations.dedup();
        if verdict == Gravity::Broken
            && self.earliest.get(invariant).is_none_or(|first| operations.last() < first.lines.last())
        {
            let (offset, lines) = (subject.offsets.first().copied().map(Offset), operations.clone());
            self.earliest.insert(invariant, Sighting { anomaly, key: self.table.keys.key(key), offset, lines });
        }
        let key = self.table.keys.get(key).to_owned();
        self.findings.push(Finding { anomaly: name, verdict, key, operations, why, promise: invariant });
        allowance
    }

    /// Whether `first` certainly precedes `second`: by time if every line has one, otherwise by index.
    pub(crate) fn precedes(&self, first: Moment, second: Moment) -> bool {
        match (first.time, second.time) {
            (Some(first), Some(second)) if self.table.is_timed() => first < second,
            _ => first.index < second.index,
        }
    }

    /// A line's position in the order of [`Case::precedes`].
    pub(crate) fn when(&self, moment: Moment) -> u64 {
        match moment.time {
            Some(time) if self.table.is_timed() => time.0,
            _ => moment.index,
        }
    }

    pub(crate) fn key(&self, key: u32) -> &'a str {
        self.table.keys.get(key)
    }

    pub(crate) fn value(&self, record: u32) -> String {
        self.table.records.told(record).to_string()
    }

    pub(crate) fn row(&self, operation: u32) -> &'a Row {
        self.table.row(operation)
    }

    /// The record's offset, if certain. Without acks=all, an acknowledgement alone does not prove it.
    pub(crate) fn certain_place(&self, row: &Row, sent: Sent) -> Option<i64> {
        let place = self.logs.stands(sent);
        place.filter(|&offset| self.ledger.client(row).terms.acks_all || self.logs.is_read_at(sent.record, offset))
    }

    /// The lines of these operations.
    pub(crate) fn lines(&self, operations: impl IntoIterator<Item = u32>) -> Vec<u64> {
        operations.into_iter().flat_map(|operation| self.row(operation).operations()).collect()
    }

    pub(crate) fn into_report(self) -> Report {
        let Case { mut findings, counts, tallies, excused, .. } = self;
        // Most severe first, then in the order found.
        findings.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
        let mut more = BTreeMap::new();
        for ((name, _), count) in &counts {
            if LISTED_MAX < *count {
                *more.entry(*name).or_default() += count - LISTED_MAX;
            }
        }
        let nothing = Tally::default();
        let verdicts = INVARIANTS.iter().map(|invariant| {
            let tally = tallies.get(invariant.name).unwrap_or(&nothing);
            let own_findings = findings.iter().filter(|finding| finding.promise == invariant.name);
            let mut verdict = verdict(invariant, tally, &own_findings.collect::<Vec<_>>());
            let observed =
                excused.iter().filter(|((name, excuse, _), _)| *name == invariant.name && *excuse != Excuse::Claims);
            let observed: Vec<Excused> = observed.map(|(_, one)| one.clone()).collect();
            if let Some(excuses) = describe_excuses(&observed).filter(|_| verdict.outcome == Outcome::Allowed) {
                verdict.detail = format!("{excuses}: {}", verdict.detail);
            }
            verdict
        });
        Report { verdicts: verdicts.collect(), findings, more }
    }
}

fn verdict(invariant: &Invariant, tally: &Tally, findings: &[&Finding]) -> Verdict {
    let Tally { judged, unjudged, found } = tally;
    let gravest = found.last_key_value().map(|(gravity, count)| (*gravity, *count));
    let outcome = match gravest {
        Some((Gravity::Broken, _)) => Outcome::Broken,
        _ if *judged == 0 || 0 < *unjudged => Outcome::Unknown,
        Some((Gravity::Allowed, _)) => Outcome::Allowed,
        Some((Gravity::Informational, _)) | None => Outcome::Kept,
    };
    let mut sentences = Vec::new();
    if let Some((gravity, count)) = gravest.filter(|(gravity, _)| *gravity != Gravity::Informational) {
        let grave = findings.iter().filter(|finding| finding.verdict == gravity).take(DETAIL_MAX);
        sentences.extend(grave.map(|finding| finding.why.clone()));
        let more = count - sentences.len() as u64;
        if 0 < more {
            sentences.push(format!("And {more} more like these"));
        }
    } else if *judged == 0 && *unjudged == 0 {
        sentences.push("no evidence in this history".into());
    } else {
        let (noun, rest) = invariant.evidence;
        sentences.push(counted(judged, noun) + rest);
        if 0 < *unjudged {
            sentences.push(format!("{unjudged} not checked, because no consumer tried to read them afterwards"));
        }
    }
    Verdict { promise: invariant.name, outcome, detail: sentences.join(". "), at: None }
}
