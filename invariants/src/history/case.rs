//! A history under check, with its indexes and the findings so far.

use std::collections::BTreeMap;
use std::ops::Range;

use evidence::Key;
use evidence::history::{Moment, Row, Sent, Table};
use model::{Offset, Time};
use rangemap::RangeSet;
use serde::Serialize;

use super::anomaly::{Anomaly, Gravity, INVARIANTS, Invariant, Terms};
use super::clues::Sighting;
use super::logs::Logs;
use crate::{Outcome, Verdict};

/// Findings listed per anomaly name; the rest are only counted.
const LISTED_MAX: u64 = 1_000;

/// Findings quoted in a verdict's detail.
const DETAIL_MAX: usize = 3;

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
    /// The offsets that unclean elections have replaced, for traced partitions. The claim excuses no others.
    pub(crate) replaced: BTreeMap<Key, Vec<Range<Offset>>>,
    /// The deleted offsets that they have brought back. A consumer that was out of range among them starts over.
    pub(crate) undeleted: BTreeMap<Key, Vec<Range<Offset>>>,
    /// The times of unclean elections that lost records of `__consumer_offsets`. Groups may then reuse generation ids.
    pub(crate) groups_lost_at: Vec<Time>,
    /// Offsets whose last copy a fault has destroyed, according to the trace. Consumers may miss them.
    pub(crate) destroyed: BTreeMap<Key, &'a RangeSet<Offset>>,
    /// By invariant: its earliest violation.
    pub(super) earliest: BTreeMap<&'static str, Sighting>,
    /// By key: the offsets of acknowledged records that are gone, where they are known.
    pub(crate) lost: BTreeMap<u32, Vec<Option<i64>>>,
    /// By key: the offsets of acknowledged records that lie below the log's start, and were never read.
    pub(crate) expired: BTreeMap<u32, Vec<i64>>,
    /// By key: how many records appear at several offsets.
    pub(crate) duplicated: BTreeMap<u32, u64>,
    findings: Vec<Finding>,
    counts: BTreeMap<(&'static str, Gravity), u64>,
    tallies: BTreeMap<&'static str, Tally>,
}

/// Counts of the checks of one invariant.
#[derive(Default)]
struct Tally {
    judged: u64,
    /// Items that could not be checked. Any of them makes the outcome unknown instead of kept.
    unjudged: u64,
    /// Findings by severity.
    found: BTreeMap<Gravity, u64>,
}

impl<'a> Case<'a> {
    pub(crate) fn new(table: &'a Table, whereabouts: Whereabouts<'a>) -> Case<'a> {
        let terms = Terms::of(&table.claims);
        Case {
            table,
            logs: Logs::new(table, terms),
            terms,
            whereabouts,
            replaced: BTreeMap::new(),
            undeleted: BTreeMap::new(),
            groups_lost_at: Vec::new(),
            destroyed: BTreeMap::new(),
            earliest: BTreeMap::new(),
            lost: BTreeMap::new(),
            expired: BTreeMap::new(),
            duplicated: BTreeMap::new(),
            findings: Vec::new(),
            counts: BTreeMap::new(),
            tallies: BTreeMap::new(),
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
        self.find_at(anomaly, key, &[], describe);
    }

    /// The same for an anomaly of the records at these offsets, of which the first is the most suspect.
    pub(crate) fn find_at(
        &mut self,
        anomaly: Anomaly,
        key: u32,
        offsets: &[i64],
        describe: impl FnOnce(&Self) -> (Vec<u64>, String),
    ) {
        let terms = self.terms_at(anomaly, key, offsets);
        let (name, invariant, verdict) = (anomaly.name(), anomaly.invariant().name, terms.gravity(anomaly));
        *self.tallies.entry(invariant).or_default().found.entry(verdict).or_default() += 1;
        let count = self.counts.entry((name, verdict)).or_default();
        *count += 1;
        if LISTED_MAX < *count {
            return;
        }
        let (mut operations, why) = describe(self);
        operations.sort_unstable();
        operations.dedup();
        if verdict == Gravity::Broken
            && self.earliest.get(invariant).is_none_or(|first| operations.last() < first.lines.last())
        {
            let (offset, lines) = (offsets.first().copied().map(Offset), operations.clone());
            self.earliest.insert(invariant, Sighting { anomaly, key: self.table.keys.key(key), offset, lines });
        }
        let key = self.table.keys.get(key).to_owned();
        self.findings.push(Finding { anomaly: name, verdict, key, operations, why, promise: invariant });
    }

    /// The claims, without that of unclean elections if none explains an anomaly at these offsets, or at any if none is given.
    pub(crate) fn terms_at(&self, anomaly: Anomaly, key: u32, offsets: &[i64]) -> Terms {
        if !anomaly.is_within_partition() || self.replaced.is_empty() {
            return self.terms;
        }
        let explains =
            |range: &Range<Offset>| offsets.is_empty() || offsets.iter().any(|at| range.contains(&Offset(*at)));
        let key = self.table.keys.key(key);
        let has_all = |range: &Range<Offset>| offsets.iter().all(|at| range.contains(&Offset(*at)));
        if matches!(anomaly, Anomaly::NonmonotonicPoll { .. })
            && self.undeleted.get(&key).into_iter().flatten().any(has_all)
        {
            return self.terms;
        }
        match self.replaced.get(&key) {
            Some(replaced) if !replaced.iter().any(explains) => self.terms.without_unclean_election(),
            _ => self.terms,
        }
    }

    pub(crate) fn is_destroyed(&self, key: u32, offset: i64) -> bool {
        !self.destroyed.is_empty()
            && self.destroyed.get(&self.table.keys.key(key)).is_some_and(|all| all.contains(&Offset(offset)))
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
    pub(crate) fn certain_place(&self, sent: Sent) -> Option<i64> {
        let place = self.logs.stands(sent);
        place.filter(|&offset| self.terms.acks_all || self.logs.is_read_at(sent.record, offset))
    }

    /// The lines of these operations.
    pub(crate) fn lines(&self, operations: impl IntoIterator<Item = u32>) -> Vec<u64> {
        operations.into_iter().flat_map(|operation| self.row(operation).operations()).collect()
    }

    pub(crate) fn into_report(self) -> Report {
        let Case { mut findings, counts, tallies, .. } = self;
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
            verdict(invariant, tally, &own_findings.collect::<Vec<_>>())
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
        sentences.push(format!("{judged} {}", invariant.evidence));
        if 0 < *unjudged {
            sentences.push(format!("{unjudged} not checked, because no consumer tried to read them afterwards"));
        }
    }
    Verdict { promise: invariant.name, outcome, detail: sentences.join(". "), at: None }
}
