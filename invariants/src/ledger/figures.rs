//! The figures of summaries and reports. They count the workload's records, and leave out the simulator's probes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use evidence::history::{Kind, Row, Sent};
use evidence::internal::{Discarded, Note};
use evidence::{Acks, Excuse, History, Key, Outcome, Process, Table};
use model::Time;
use model::sorted::{SortedMap, SortedSet};
use serde::Serialize;

use super::{Allowance, Ledger, period};
use crate::history::{Case, input_of, judge};

/// The records that were left out before one send count as this many different waits at most.
const WAITS_PER_SEND_MAX: u64 = 64;

/// Counts of records.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Figures {
    pub acknowledged: u64,
    /// Sent with `acks=0`.
    pub unacknowledged: u64,
    /// Due, but not sent.
    pub unsent: u64,
    /// Every delivery to a client counts.
    pub consumed: u64,
    /// In the log before the record that their producer sent just before them.
    pub reordered: u64,
    /// The most frequent error first.
    pub failed: Vec<Failure>,
    pub unread: Vec<Unread>,
    /// The acknowledged records that an excuse has taken out of the history.
    pub unchecked: BTreeMap<Excuse, u64>,
    #[serde(skip)]
    pub lost: Vec<Loss>,
    /// By what allows it, and by partition.
    #[serde(skip)]
    pub duplicated: BTreeMap<Option<&'static str>, BTreeMap<Key, u64>>,
    /// The offsets that were deleted before any consumer read them.
    #[serde(skip)]
    pub expired: BTreeMap<Key, Vec<i64>>,
    /// The partitions whose losses the ledger has counted record by record.
    #[serde(skip)]
    pub accounted: BTreeSet<Key>,
    /// The shortest first.
    #[serde(skip)]
    pub waits: Vec<Wait>,
    /// When how many records were acknowledged, and consumed.
    #[serde(skip)]
    pub acknowledgements: Vec<(Time, u64)>,
    #[serde(skip)]
    pub reads: Vec<(Time, u64)>,
}

/// Records whose send ended with one error.
#[derive(Clone, Debug, Serialize)]
pub struct Failure {
    pub error: String,
    pub records: u64,
    #[serde(skip)]
    pub first: Time,
    /// When the send of the first began.
    #[serde(skip)]
    pub first_sent: Time,
    /// The partition of the first.
    #[serde(skip)]
    pub key: String,
    /// Its producer, if that ended before a response.
    #[serde(skip)]
    pub stopped_producer: Option<String>,
}

/// The acknowledged records of its topics that a group, or a consumer without one, never got.
#[derive(Clone, Debug, Serialize)]
pub struct Unread {
    pub reader: String,
    pub records: u64,
    /// Those that are lost, and those that retention, DeleteRecords or compaction has removed.
    pub lost: u64,
    pub deleted: u64,
    /// By partition: the first and the last offset.
    pub offsets: BTreeMap<String, (i64, i64)>,
}

impl Unread {
    fn none(reader: &str) -> Unread {
        Unread { reader: reader.into(), records: 0, lost: 0, deleted: 0, offsets: BTreeMap::new() }
    }
}

/// Records of one partition that were lost for one reason.
#[derive(Clone, Debug)]
pub struct Loss {
    pub key: Key,
    pub records: u64,
    pub was_acknowledged: bool,
    pub allowed_by: Option<&'static str>,
    pub election: Option<Discarded>,
}

/// From when some records were due until their producer's next acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Wait {
    pub length: Duration,
    pub ended: Time,
    pub records: u64,
}

impl Wait {
    /// The median over the records of sorted waits.
    pub fn median(waits: &[Wait]) -> Option<Duration> {
        Wait::percentile(waits, 50)
    }

    pub(super) fn percentile(waits: &[Wait], percent: u64) -> Option<Duration> {
        let (below, mut seen) = (waits.iter().map(|wait| wait.records).sum::<u64>() * percent / 100, 0);
        waits
            .iter()
            .find(|wait| {
                seen += wait.records;
                below < seen
            })
            .map(|wait| wait.length)
    }
}

/// Only the counts that need no verdict: `acknowledged`, `unacknowledged`, `unsent`, `consumed` and `unchecked`.
pub fn totals(table: &Table) -> Figures {
    Counter::new(&Case::new(table, &|_, _| None)).totals()
}

impl Figures {
    /// Empty if the history is invalid, which its run reports.
    pub fn of(history: &History) -> Figures {
        let Ok(table) = Table::of(history) else { return Figures::default() };
        let case = judge(Case::new(&table, &|_, _| None));
        Figures::counted(&Counter::new(&case), history)
    }

    pub(super) fn counted(counter: &Counter<'_>, history: &History) -> Figures {
        let Counter { case, table, .. } = counter;
        let mut figures = Figures {
            failed: counter.failed(history),
            lost: counter.lost(),
            waits: counter.waits(|_| ()).remove(&()).unwrap_or_default(),
            reordered: case.reordered.iter().filter(|record| counter.is_workload[**record as usize]).count() as u64,
            ..counter.totals()
        };
        counter.count_unread(&mut figures);
        for &(record, allowance) in case.duplicated.iter().filter(|(record, _)| counter.is_workload[*record as usize]) {
            let key = table.records.key(record);
            let allowed_by =
                in_words(allowance, case.ledger.unobserved_terms(key, Some(record)).duplicates_allowed_by());
            *figures.duplicated.entry(allowed_by).or_default().entry(table.keys.key(key)).or_default() += 1;
        }
        for &record in &counter.duplicated_by_retry {
            let counts = figures.duplicated.entry(Some(WITHOUT_IDEMPOTENCE)).or_default();
            *counts.entry(table.keys.key(table.records.key(record))).or_default() += 1;
        }
        let named = counter.sends().filter(|(row, _)| case.ledger.client(row).name.is_some());
        let keys: SortedSet<u32> = named.map(|(_, sent)| table.records.key(sent.record)).collect();
        figures.accounted = keys.into_iter().map(|key| table.keys.key(key)).collect();
        figures
    }
}

const WITHOUT_IDEMPOTENCE: &str = "a producer without idempotence";

/// Completes "… allows that".
fn in_words(allowance: Option<Allowance>, claim: Option<&'static str>) -> Option<&'static str> {
    match allowance?.0 {
        Excuse::NotReplicated => Some("acks=1"),
        Excuse::NotAcknowledged => Some("acks=0"),
        Excuse::UncleanElection => Some("an unclean election"),
        Excuse::NotSynced => Some("a power loss with flush.policy=os"),
        Excuse::RolledBackDisk => Some("an old disk with min.insync.replicas=1"),
        Excuse::ExpiredProducer => Some("producer.id.expiration.ms or retention"),
        Excuse::Retry => Some(WITHOUT_IDEMPOTENCE),
        Excuse::DestroyedRecords => Some("damage to the last copy"),
        _ => claim,
    }
}

/// By record: false for probes.
pub(crate) fn workload_records(case: &Case<'_>) -> Vec<bool> {
    let (table, ledger) = (case.table, &case.ledger);
    let (mut is_workload, mut has_probed) = (vec![true; table.records.len()], false);
    for row in table.rows() {
        for sent in table.sends(row) {
            // A pipeline also makes results of probes.
            let input = || input_of(table, sent.record).and_then(|(_, key, offset)| case.logs.of(key).at(offset));
            if ledger.client(row).is_probe || has_probed && input().is_some_and(|input| !is_workload[input as usize]) {
                (is_workload[sent.record as usize], has_probed) = (false, true);
            }
        }
    }
    is_workload
}

pub(super) struct Counter<'a> {
    pub(super) case: &'a Case<'a>,
    pub(super) table: &'a Table,
    pub(super) ledger: &'a Ledger<'a>,
    /// By record.
    pub(super) is_workload: Vec<bool>,
    /// The [attempts](Note::Attempts) of external clients that another attempt has followed.
    retried: SortedSet<u32>,
    /// The last attempt of each record of which several attempts are in the log.
    pub(super) duplicated_by_retry: Vec<u32>,
}

impl<'a> Counter<'a> {
    pub(super) fn new(case: &'a Case<'a>) -> Counter<'a> {
        let (table, mut retried, mut duplicated_by_retry) = (case.table, SortedSet::new(), Vec::new());
        for note in &table.notes {
            let Note::Attempts { key, values } = note else { continue };
            let record = |value: &i64| table.records.find_integer(table.keys.find(key)?, *value);
            let attempts: Vec<u32> = values.iter().filter_map(record).collect();
            let Some((&last, earlier)) = attempts.split_last() else { continue };
            retried.extend(earlier.iter().copied());
            if 1 < attempts.iter().filter(|record| case.logs.place(**record).is_some()).count() {
                duplicated_by_retry.push(last);
            }
        }
        Counter { case, table, ledger: &case.ledger, is_workload: workload_records(case), retried, duplicated_by_retry }
    }

    /// True if the producer gave this record up. In a run that ended early, it may still have been waiting.
    pub(super) fn has_failed(&self, row: &Row, sent: Sent) -> bool {
        let may_wait = row.told.is_none() && self.ledger.is_cut_short(row, sent);
        row.kind == Kind::Send && !has_succeeded(row, sent) && !self.retried.contains(&sent.record) && !may_wait
    }

    fn sends_of(&self, row: &'a Row) -> impl Iterator<Item = Sent> {
        self.table.sends(row).iter().copied().filter(|sent| self.is_workload[sent.record as usize])
    }

    pub(super) fn sends(&self) -> impl Iterator<Item = (&'a Row, Sent)> {
        self.table.rows().iter().flat_map(|row| self.sends_of(row).map(move |sent| (row, sent)))
    }

    pub(super) fn is_acknowledged(&self, row: &Row, sent: Sent) -> bool {
        // The terms may be a stricter claim. Of our producers, only idempotent ones get responses without an offset.
        let client = self.ledger.client(row);
        let may_lack_offset = client.terms.acks != Acks::None && (!client.is_declared || client.terms.idempotent);
        has_succeeded(row, sent) && (sent.offset().is_some() || may_lack_offset)
    }

    /// Each delivery of a workload's record: to which client, and when. The history has no times for share groups.
    pub(super) fn deliveries(&self) -> impl Iterator<Item = (Option<&'a str>, Option<Time>, u32)> {
        let polls =
            self.table.rows().iter().filter(|row| {
                row.kind == Kind::Poll && row.outcome == Outcome::Ok && !self.ledger.client(row).is_probe
            });
        let polled = polls.flat_map(|row| {
            let (client, time) = (self.ledger.client(row).name, row.told.and_then(|told| told.time));
            self.table.lists(row).flat_map(|(_, reads)| reads).map(move |read| (client, time, read.record))
        });
        let acquired = self.table.notes.iter().filter_map(move |note| {
            let Note::Delivered { client, key, offsets, values } = note else { return None };
            Some(self.noted(key, offsets, values).map(|record| (Some(client.as_str()), None, record)))
        });
        polled.chain(acquired.flatten()).filter(|(.., record)| self.is_workload[*record as usize])
    }

    /// The records that a note names: by value where it has one, because a loss lets another record take an offset.
    pub(super) fn noted(&self, key: &str, offsets: &'a [i64], values: &'a [Option<i64>]) -> impl Iterator<Item = u32> {
        let key = self.table.keys.find(key);
        offsets.iter().enumerate().filter_map(move |(place, offset)| {
            let key = key?;
            let by_value = values.get(place).and_then(|value| self.table.records.find_integer(key, (*value)?));
            by_value.or_else(|| self.case.logs.of(key).at((*offset).max(0)))
        })
    }

    fn totals(&self) -> Figures {
        let mut figures = Figures::default();
        let add = |counts: &mut Vec<(Time, u64)>, time: Option<Time>| match counts.last_mut() {
            Some((last, count)) if Some(*last) == time => *count += 1,
            _ => counts.extend(time.map(|time| (time, 1))),
        };
        for (row, sent) in self.sends().filter(|(row, sent)| has_succeeded(row, *sent)) {
            if self.is_acknowledged(row, sent) {
                figures.acknowledged += 1;
                add(&mut figures.acknowledgements, row.told.and_then(|told| told.time));
            } else {
                figures.unacknowledged += 1;
            }
        }
        for (_, time, _) in self.deliveries() {
            figures.consumed += 1;
            add(&mut figures.reads, time);
        }
        for note in &self.table.notes {
            match *note {
                Note::Late { unsent: count, .. } | Note::Unsent { count, .. } => figures.unsent += count,
                Note::Omitted { excuse, acknowledged, consumed } => {
                    figures.acknowledged += acknowledged;
                    figures.consumed += consumed;
                    *figures.unchecked.entry(excuse).or_default() += acknowledged;
                }
                _ => {}
            }
        }
        figures
    }

    fn failed(&self, history: &History) -> Vec<Failure> {
        let errors: SortedMap<u64, &str> =
            history.operations.iter().filter_map(|line| Some((line.index, line.error.as_deref()?))).collect();
        let mut failed: SortedMap<&str, Failure> = SortedMap::new();
        for (row, sent) in self.sends().filter(|(row, sent)| self.has_failed(row, *sent)) {
            let error = errors.get(&row.last_line()).copied().unwrap_or("the producer ended before a response");
            let first = row.told.unwrap_or(row.asked).time.unwrap_or_default();
            let new = || Failure {
                error: error.into(),
                records: 0,
                first,
                first_sent: row.asked.time.unwrap_or_default(),
                key: self.table.keys.get(self.table.records.key(sent.record)).into(),
                stopped_producer: self.ledger.client(row).name.filter(|_| row.told.is_none()).map(String::from),
            };
            failed.entry(error).or_insert_with(new).records += 1;
        }
        let mut failed: Vec<Failure> = failed.into_values().collect();
        failed.sort_by_key(|failure| std::cmp::Reverse(failure.records));
        failed
    }

    fn lost(&self) -> Vec<Loss> {
        let mut losses: SortedMap<_, Loss> = SortedMap::new();
        for &(sent, allowance) in self.case.lost.iter().filter(|(sent, _)| self.is_workload[sent.record as usize]) {
            let Some((row, _)) = self.ledger.send(sent.record) else { continue };
            let (key, election) = (self.table.records.key(sent.record), self.ledger.discarded(row, sent));
            let allowed_by =
                in_words(allowance, self.ledger.unobserved_terms(key, Some(sent.record)).loss_allowed_by());
            let was_acknowledged = row.kind == Kind::Txn || self.is_acknowledged(row, sent);
            let loss = losses.entry((election.map(|one| one.event), key, allowed_by, was_acknowledged));
            let key = self.table.keys.key(key);
            loss.or_insert_with(|| Loss {
                key,
                records: 0,
                was_acknowledged,
                allowed_by,
                election: election.cloned(),
            })
            .records += 1;
        }
        losses.into_values().collect()
    }

    /// Sorted, for each class of records.
    pub(super) fn waits<K: Ord>(&self, class: impl Fn(u32) -> K) -> SortedMap<K, Vec<Wait>> {
        let mut late: SortedMap<(&Process, Time), (u64, u64)> = SortedMap::new();
        for note in &self.table.notes {
            if let Note::Late { process, due, interval_ns, unsent } = note {
                late.insert((process, *due), (*interval_ns, *unsent));
            }
        }
        // A transaction also lasts as long as its client works, so it counts only where there is nothing else.
        let plain = self.sends().filter(|(row, _)| row.kind == Kind::Send);
        let plain: SortedSet<K> = plain.map(|(_, sent)| class(sent.record)).collect();
        let mut all: SortedMap<K, Vec<Wait>> = SortedMap::new();
        for row in self.table.rows().iter().filter(|_| self.table.is_timed()) {
            let class = self.table.sends(row).first().map(|sent| class(sent.record));
            let Some(class) = class.filter(|class| row.kind == Kind::Send || !plain.contains(class)) else { continue };
            let waits = all.entry(class).or_default();
            let (process, sent) = (self.table.process(row.process), period(row));
            let note = late.extract_if((process, Time::ZERO)..=(process, sent.start), |_, _| true).last();
            let (due, (interval_ns, unsent)) = note.map_or((sent.start, (0, 0)), |((_, due), rest)| (due, rest));
            let records = self.sends_of(row).filter(|sent| self.is_acknowledged(row, *sent)).count() as u64;
            if records == 0 {
                continue;
            }
            let wait = |due: Time, records| Wait { length: sent.end.since(due), ended: sent.end, records };
            waits.push(wait(due, records));
            let step = unsent.div_ceil(WAITS_PER_SEND_MAX).max(1);
            for before in (0..unsent).step_by(step as usize) {
                waits.push(wait(Time(due.0 + (before + 1) * interval_ns), step.min(unsent - before)));
            }
        }
        all.values_mut().for_each(|waits| waits.sort_unstable());
        all
    }

    fn count_unread(&self, figures: &mut Figures) {
        let (mut readers, mut topics) = (SortedMap::new(), SortedMap::<String, SortedSet<&str>>::new());
        for note in &self.table.notes {
            if let Note::Consumer { client, group, topics: own, .. } = note {
                let reader = group.as_ref().map_or(client.clone(), |group| format!("group {group}"));
                topics.entry(reader.clone()).or_default().extend(own.iter().map(String::as_str));
                readers.insert(client.as_str(), reader);
            }
        }
        let nothing = || vec![false; self.table.records.len()];
        let (mut got, mut is_read) = (SortedMap::new(), nothing());
        for (client, _, record) in self.deliveries() {
            is_read[record as usize] = true;
            if let Some(reader) = client.and_then(|client| readers.get(client)) {
                got.entry(reader).or_insert_with(nothing)[record as usize] = true;
            }
        }
        let lost: SortedSet<u32> = self.case.lost.iter().map(|(sent, _)| sent.record).collect();
        let mut unread: SortedMap<&String, Unread> = SortedMap::new();
        for (row, sent) in self.sends().filter(|(row, sent)| self.is_acknowledged(row, *sent)) {
            let key = self.table.records.key(sent.record);
            let (name, log, is_lost) = (self.table.keys.get(key), self.case.logs.of(key), lost.contains(&sent.record));
            let topic = name.rsplit_once('/').map_or(name, |(topic, _)| topic);
            let subscribed = || topics.iter().filter(|(_, topics)| topics.contains(topic)).map(|(reader, _)| reader);
            let is_wanted = topics.is_empty() || subscribed().next().is_some();
            if let Some(offset) = sent
                .offset()
                .filter(|offset| *offset < log.start && is_wanted && !is_lost && !is_read[sent.record as usize])
            {
                figures.expired.entry(name.into()).or_default().push(offset);
            }
            if self.ledger.is_cut_short(row, sent) {
                continue;
            }
            for reader in subscribed().filter(|reader| got.get(reader).is_none_or(|got| !got[sent.record as usize])) {
                let unread = unread.entry(reader).or_insert_with(|| Unread::none(reader));
                unread.records += 1;
                unread.lost += u64::from(is_lost);
                let Some(offset) = sent.offset() else { continue };
                unread.deleted += u64::from(!is_lost && log.is_gone(offset));
                let (first, last) = unread.offsets.entry(name.into()).or_insert((offset, offset));
                (*first, *last) = (offset.min(*first), offset.max(*last));
            }
        }
        for note in &self.table.notes {
            let Note::DeletedTopic { readers, .. } = note else { continue };
            for counts in readers.iter().filter(|counts| 0 < counts.skipped) {
                let is_named = |reader: &&String| reader.strip_prefix("group ").unwrap_or(reader) == counts.name;
                let Some(reader) = topics.keys().find(is_named) else { continue };
                let unread = unread.entry(reader).or_insert_with(|| Unread::none(reader));
                (unread.records, unread.deleted) = (unread.records + counts.skipped, unread.deleted + counts.skipped);
            }
        }
        figures.unread = unread.into_values().collect();
    }
}

/// In a send whose outcome is unknown, the records with an offset have.
pub(super) fn has_succeeded(row: &Row, sent: Sent) -> bool {
    row.outcome == Outcome::Ok || row.kind == Kind::Send && row.outcome == Outcome::Info && sent.offset().is_some()
}
