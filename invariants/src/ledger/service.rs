//! The figures of each topic and of each group. `docs/ledger.md` defines them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use evidence::history::Kind;
use evidence::internal::Note;
use evidence::{History, Outcome, Table};
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use super::figures::{Counter, has_succeeded};
use super::{Figures, Wait, period};
use crate::history::{Case, judge};

/// How long a new group needs for its first fetches.
const CATCH_UP: Duration = Duration::from_secs(1);

/// What the producers of one topic got.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Writing {
    pub acknowledged: u64,
    pub failed: u64,
    pub duplicated: u64,
    pub reordered: u64,
    pub p99: Option<Duration>,
}

/// What a group got, or a consumer without one. The history has no times for share groups.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Reading {
    pub consumed: u64,
    pub lost: u64,
    pub skipped: u64,
    pub duplicated: u64,
    pub without_reads: Option<Duration>,
    pub p99: Option<Duration>,
    pub peak_lag: Option<u64>,
}

/// Both, by name.
#[non_exhaustive]
pub struct Service {
    pub totals: Figures,
    pub topics: BTreeMap<String, Writing>,
    pub readers: BTreeMap<String, Reading>,
}

#[derive(Default)]
struct Reader<'a> {
    clients: SortedSet<&'a str>,
    topics: SortedSet<&'a str>,
}

/// A record that was sent, except in an aborted transaction.
struct Written {
    record: u32,
    sent: Time,
    /// None if its send has failed.
    acknowledged: Option<Time>,
    is_lost: bool,
    /// The run ended before consumers had to read it.
    is_cut_short: bool,
}

impl Service {
    /// `started` is when a group had formed. The wait for that is no outage.
    pub fn of(history: &History, table: &Table, started: &dyn Fn(&str) -> Option<Time>) -> Service {
        let case = judge(Case::new(table, &|_, _| None));
        let counter = Counter::new(&case);
        let mut readers: SortedMap<&str, Reader<'_>> = SortedMap::new();
        for note in &table.notes {
            if let Note::Consumer { client, group, topics, .. } = note {
                let reader = readers.entry(group.as_ref().unwrap_or(client)).or_default();
                reader.clients.insert(client);
                reader.topics.extend(topics.iter().map(String::as_str));
            }
        }
        let written = counter.written();
        let reading =
            |(name, reader): (&str, Reader<'_>)| (name.into(), counter.reading(&reader, &written, started(name)));
        Service {
            totals: Figures::counted(&counter, history),
            topics: counter.writing(),
            readers: readers.into_iter().map(reading).collect(),
        }
    }
}

impl<'a> Counter<'a> {
    fn topic(&self, record: u32) -> &'a str {
        let key = self.table.keys.get(self.table.records.key(record));
        key.rsplit_once('/').map_or(key, |(topic, _)| topic)
    }

    fn writing(&self) -> BTreeMap<String, Writing> {
        let mut topics: BTreeMap<&str, Writing> = BTreeMap::new();
        let duplicated: BTreeSet<u32> = self.case.duplicated.iter().map(|(record, _)| *record).collect();
        let reordered: BTreeSet<u32> = self.case.reordered.iter().copied().collect();
        for (row, sent) in self.sends() {
            let topic = topics.entry(self.topic(sent.record)).or_default();
            topic.acknowledged += u64::from(self.is_acknowledged(row, sent));
            topic.failed += u64::from(row.kind == Kind::Send && !has_succeeded(row, sent));
            topic.duplicated += u64::from(duplicated.contains(&sent.record));
            topic.reordered += u64::from(reordered.contains(&sent.record));
        }
        for (name, waits) in self.waits(|record| self.topic(record)) {
            topics.entry(name).and_modify(|topic| topic.p99 = Wait::percentile(&waits, 99));
        }
        topics.into_iter().map(|(name, topic)| (name.into(), topic)).collect()
    }

    /// For each partition that has any, in the order in which they were sent. Probes are included.
    fn written(&self) -> Vec<Vec<Written>> {
        let lost: SortedSet<u32> = self.case.lost.iter().map(|(sent, _)| sent.record).collect();
        let mut partitions: SortedMap<u32, Vec<Written>> = SortedMap::new();
        for row in self.table.rows().iter().filter(|row| row.told.is_some()) {
            for &sent in self.table.sends(row).iter().filter(|_| row.kind == Kind::Send || row.outcome == Outcome::Ok) {
                partitions.entry(self.table.records.key(sent.record)).or_default().push(Written {
                    record: sent.record,
                    sent: period(row).start,
                    acknowledged: has_succeeded(row, sent).then(|| period(row).end),
                    is_lost: lost.contains(&sent.record),
                    is_cut_short: self.ledger.is_cut_short(row, sent),
                });
            }
        }
        partitions.into_values().collect()
    }

    fn reading(&self, reader: &Reader<'_>, written: &[Vec<Written>], started: Option<Time>) -> Reading {
        let mut reading = Reading::default();
        let is_own = |client: Option<&str>| client.is_some_and(|client| reader.clients.contains(client));
        let mut deliveries = vec![0_u32; self.table.records.len()];
        for (.., record) in self.deliveries().filter(|(client, ..)| is_own(*client)) {
            deliveries[record as usize] += 1;
            reading.consumed += 1;
            reading.duplicated += u64::from(deliveries[record as usize] == 2);
        }
        let partitions = || written.iter().filter(|records| reader.topics.contains(self.topic(records[0].record)));
        let is_unread = |one: &&Written| self.is_workload[one.record as usize] && deliveries[one.record as usize] == 0;
        for unread in partitions().flatten().filter(is_unread).filter(|one| one.acknowledged.is_some()) {
            reading.lost += u64::from(unread.is_lost);
            reading.skipped += u64::from(!unread.is_lost && !unread.is_cut_short);
        }

        let (mut first_reads, mut polling) = (vec![None; self.table.records.len()], None);
        for row in self.table.answered().iter().map(|row| self.table.row(*row)) {
            if row.kind == Kind::Poll && row.outcome == Outcome::Ok && is_own(self.ledger.client(row).name) {
                polling.get_or_insert(period(row)).end = period(row).end;
                for read in self.table.lists(row).flat_map(|(_, reads)| reads) {
                    first_reads[read.record as usize].get_or_insert(period(row).end);
                }
            }
        }
        let Some(polling) = polling else { return reading };
        let (from, mut delays) = (started.unwrap_or(polling.start), Delays::default());
        partitions().for_each(|records| delays.add(records, &first_reads, from..polling.end, &self.is_workload));
        delays.latencies.sort_unstable();
        delays.lag.sort_unstable();
        let lags = delays.lag.iter().scan(0, |lag, (_, change)| {
            *lag += change;
            Some(*lag)
        });
        Reading {
            without_reads: Some(delays.without_reads),
            p99: delays.latencies.get(delays.latencies.len() * 99 / 100).copied(),
            peak_lag: Some(lags.max().unwrap_or(0).unsigned_abs()),
            ..reading
        }
    }
}

#[derive(Default)]
struct Delays {
    without_reads: Duration,
    latencies: Vec<Duration>,
    /// When a record began, and ceased, to count as lag.
    lag: Vec<(Time, i64)>,
}

impl Delays {
    /// Adds the records of one partition that were waiting in `period`.
    fn add(
        &mut self,
        records: &[Written],
        first_reads: &[Option<Time>],
        period: std::ops::Range<Time>,
        is_workload: &[bool],
    ) {
        let read_at = |one: &Written| first_reads[one.record as usize];
        let reads: SortedSet<Time> = records.iter().filter_map(read_at).collect();
        // A record that is never read waits until a later one is.
        let mut passed = period.end;
        for one in records.iter().rev() {
            passed = read_at(one).unwrap_or(passed);
            // What was written while the group formed counts only if it is still waiting afterwards.
            let is_first_backlog = one.sent < period.start && passed < period.start + CATCH_UP;
            if !is_workload[one.record as usize] || period.end <= one.sent || is_first_backlog {
                continue;
            }
            let sent = one.sent.max(period.start);
            let previous = reads.range(..passed).next_back().copied().unwrap_or_default();
            self.without_reads = self.without_reads.max(passed.since(sent.max(previous)));
            self.latencies.extend(read_at(one).map(|at| at.since(sent)));
            if let Some(acknowledged) = one.acknowledged.filter(|at| *at < passed && !one.is_lost) {
                self.lag.extend([(acknowledged, 1), (passed, -1)]);
            }
        }
    }
}
