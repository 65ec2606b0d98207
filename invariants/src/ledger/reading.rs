//! What one group, or one consumer without a group, got and missed, and how long it waited.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use evidence::history::{Detail, Kind};
use evidence::internal::Note;
use evidence::{Isolation, Outcome, Table};
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use super::figures::{Counter, has_succeeded};
use super::period;

/// How long a new group needs for its first fetches.
const CATCH_UP: Duration = Duration::from_secs(1);

/// What a group got, or a consumer without one. The history has no times for share groups.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Reading {
    pub clients: BTreeSet<String>,
    pub consumed: u64,
    pub lost: u64,
    /// By reason: the number of records, and their topics.
    pub skipped: BTreeMap<Skip, (u64, BTreeSet<String>)>,
    /// Delivered, but never processed to the end.
    pub unprocessed: u64,
    pub duplicated: u64,
    /// From the first to the last time that it got a record again.
    pub repeats: Option<Range<Time>>,
    /// It went back after its committed offsets had expired.
    pub has_expired: bool,
    pub without_reads: Option<Stall>,
    pub p99: Option<Duration>,
    pub peak_lag: Option<u64>,
}

/// Why a reader never got a record that was not lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Skip {
    /// By retention or DeleteRecords.
    Deleted,
    Compacted,
    /// After a loss it took an offset at which the reader had read another record.
    OffsetReused,
    TopicDeleted,
    ResetToLatest,
    StartedLater,
    StoppedEarlier,
    /// It chose its partitions itself, and never this one.
    NeverAssigned,
}

/// A period in which a record was waiting, and the reader got nothing new from its partition.
#[derive(Clone, Debug, Default)]
pub struct Stall {
    pub key: String,
    pub period: Range<Time>,
    /// The client whose open transaction held the reader back.
    pub open_transaction: Option<String>,
}

impl Stall {
    pub fn length(&self) -> Duration {
        self.period.end.since(self.period.start)
    }
}

impl Reading {
    pub(super) fn skip(&mut self, reason: Skip, topic: &str, records: u64) {
        if 0 < records {
            let (count, topics) = self.skipped.entry(reason).or_default();
            *count += records;
            topics.insert(topic.into());
        }
    }
}

#[derive(Default)]
pub(super) struct Reader<'a> {
    pub(super) name: &'a str,
    clients: SortedSet<&'a str>,
    pub(super) topics: SortedSet<&'a str>,
    resets_to_latest: bool,
    starts_at_latest: bool,
    /// When the simulator kept its members from reading.
    held: Option<Range<Time>>,
}

impl<'a> Reader<'a> {
    pub(super) fn all(table: &'a Table) -> impl Iterator<Item = Reader<'a>> {
        let mut readers: SortedMap<&str, Reader<'_>> = SortedMap::new();
        for note in &table.notes {
            if let Note::Consumer { client, group, topics, resets_to_latest, starts_at_latest } = note {
                let name = group.as_ref().unwrap_or(client);
                let reader = readers.entry(name).or_insert_with(|| Reader { name, ..Reader::default() });
                reader.clients.insert(client);
                reader.topics.extend(topics.iter().map(String::as_str));
                reader.resets_to_latest |= resets_to_latest;
                reader.starts_at_latest |= starts_at_latest;
            }
        }
        for note in &table.notes {
            if let Note::Held { client, period } = note
                && let Some(reader) = readers.values_mut().find(|reader| reader.has(Some(client)))
            {
                let held = reader.held.get_or_insert(period.clone());
                *held = held.start.min(period.start)..held.end.max(period.end);
            }
        }
        readers.into_values()
    }

    /// True if it began at the end of the log when that had this record already.
    fn starts_after(&self, record: &Written, polling: &Range<Time>) -> bool {
        self.starts_at_latest && record.acknowledged.is_some_and(|at| at < polling.start)
    }

    fn has(&self, client: Option<&str>) -> bool {
        client.is_some_and(|client| self.clients.contains(client))
    }
}

/// What one reader got.
struct Reads<'a> {
    /// By record: how often, and when first.
    deliveries: &'a [u32],
    first: &'a [Option<Time>],
    /// From its first poll to its last. None for a share group.
    polling: Option<&'a Range<Time>>,
}

/// A record that was sent, except in an aborted transaction.
pub(super) struct Written {
    record: u32,
    offset: Option<i64>,
    /// Or when its producer resumed, if that was paused before it had a response.
    sent: Time,
    /// None if its send has failed.
    acknowledged: Option<Time>,
    is_lost: bool,
    /// The run ended before consumers had to read it.
    is_cut_short: bool,
}

impl Counter<'_> {
    /// For each partition that has any, in the order in which they were sent. Probes are included.
    pub(super) fn written(&self) -> Vec<Vec<Written>> {
        let lost: SortedSet<u32> = self.case.lost.iter().map(|(sent, _)| sent.record).collect();
        let mut partitions: SortedMap<u32, Vec<Written>> = SortedMap::new();
        for row in self.table.rows().iter().filter(|row| row.told.is_some()) {
            let (period, pauses) = (period(row), self.ledger.client(row).pauses);
            let resumed = pauses.iter().rfind(|pause| pause.end <= period.end).map_or(Time::ZERO, |pause| pause.end);
            for &sent in self.table.sends(row).iter().filter(|_| row.kind == Kind::Send || row.outcome == Outcome::Ok) {
                partitions.entry(self.table.records.key(sent.record)).or_default().push(Written {
                    record: sent.record,
                    offset: sent.offset(),
                    sent: period.start.max(resumed),
                    acknowledged: has_succeeded(row, sent).then_some(period.end),
                    is_lost: lost.contains(&sent.record),
                    is_cut_short: self.ledger.is_cut_short(row, sent),
                });
            }
        }
        partitions.into_values().collect()
    }

    /// By record: how often the reader got it.
    pub(super) fn deliveries_to(&self, reader: &Reader<'_>) -> Vec<u32> {
        let mut deliveries = vec![0; self.table.records.len()];
        let own = self.deliveries().filter(|(client, ..)| reader.has(*client));
        own.for_each(|(.., record)| deliveries[record as usize] += 1);
        deliveries
    }

    pub(super) fn reading(&self, reader: &Reader<'_>, written: &[Vec<Written>], started: Option<Time>) -> Reading {
        let deliveries = self.deliveries_to(reader);
        let is_own_group = |group| self.table.groups.get(group) == reader.name;
        let mut reading = Reading {
            clients: reader.clients.iter().copied().map(String::from).collect(),
            consumed: deliveries.iter().copied().map(u64::from).sum(),
            duplicated: deliveries.iter().filter(|count| 1 < **count).count() as u64,
            unprocessed: self.unprocessed(reader, deliveries.clone()),
            has_expired: self.ledger.rereads.iter().any(|reread| is_own_group(reread.group)),
            ..Reading::default()
        };
        let (mut first_reads, mut polling) = (vec![None; self.table.records.len()], None);
        for row in self.table.answered().iter().map(|row| self.table.row(*row)) {
            if row.kind == Kind::Poll && row.outcome == Outcome::Ok && reader.has(self.ledger.client(row).name) {
                let now = period(row).end;
                polling.get_or_insert(period(row)).end = now;
                for read in self.table.lists(row).flat_map(|(_, reads)| reads) {
                    if *first_reads[read.record as usize].get_or_insert(now) < now {
                        reading.repeats.get_or_insert(now..now).end = now;
                    }
                }
            }
        }
        let partitions = || written.iter().filter(|records| reader.topics.contains(self.topic(records[0].record)));
        let assigned = self.chosen_keys(reader);
        let is_assigned = |records: &[Written]| {
            assigned.as_ref().is_none_or(|keys| keys.contains(&self.table.records.key(records[0].record)))
        };
        let reads = Reads { deliveries: &deliveries, first: &first_reads, polling: polling.as_ref() };
        partitions().for_each(|records| self.count_missed(reader, records, is_assigned(records), &reads, &mut reading));

        let Some(polling) = polling else { return reading };
        let (from, mut delays) = (started.unwrap_or(polling.start), Delays::default());
        delays.held = reader.held.clone().unwrap_or_default();
        let is_due = |one: &Written| {
            let is_read = first_reads[one.record as usize].is_some();
            self.is_workload[one.record as usize] && (is_read || !reader.starts_after(one, &polling))
        };
        partitions()
            .filter(|records| is_assigned(records))
            .for_each(|records| delays.add(records, &first_reads, from..polling.end, &is_due));
        delays.latencies.sort_unstable();
        delays.lag.sort_unstable();
        let lags = delays.lag.iter().scan(0, |lag, (_, change)| {
            *lag += change;
            Some(*lag)
        });
        Reading {
            without_reads: Some(delays.longest.map_or_else(Stall::default, |(period, one)| self.stall(period, one))),
            p99: delays.latencies.get(delays.latencies.len() * 99 / 100).copied(),
            peak_lag: Some(lags.max().unwrap_or(0).unsigned_abs()),
            ..reading
        }
    }

    /// All partitions that the reader has assigned to itself or read. None if it subscribes, or assigns nothing.
    fn chosen_keys(&self, reader: &Reader<'_>) -> Option<SortedSet<u32>> {
        let (mut chosen, mut assigns) = (SortedSet::new(), false);
        for row in self.table.rows().iter().filter(|row| reader.has(self.ledger.client(row).name)) {
            match (row.kind, self.table.detail(row)) {
                (Kind::Subscribe | Kind::Assigned, _) => return None,
                (Kind::Assign, Some(Detail::Keys(keys))) => {
                    assigns = true;
                    chosen.extend(keys.iter().copied());
                }
                _ => chosen.extend(self.table.lists(row).map(|(key, _)| key)),
            }
        }
        assigns.then_some(chosen)
    }

    fn unprocessed(&self, reader: &Reader<'_>, mut deliveries: Vec<u32>) -> u64 {
        let mut count = 0;
        for note in &self.table.notes {
            if let Note::Unprocessed { client, key, offsets, values } = note
                && reader.has(Some(client))
            {
                for record in self.noted(key, offsets, values) {
                    count += u64::from(deliveries[record as usize] == 1);
                    deliveries[record as usize] = deliveries[record as usize].saturating_sub(1);
                }
            }
        }
        count
    }

    /// Adds the records of one partition that the reader never got.
    fn count_missed(
        &self,
        reader: &Reader<'_>,
        records: &[Written],
        is_assigned: bool,
        &Reads { deliveries, first: first_reads, polling }: &Reads<'_>,
        reading: &mut Reading,
    ) {
        let (key, is_read) =
            (self.table.records.key(records[0].record), |one: &Written| 0 < deliveries[one.record as usize]);
        let (log, has_read_any) = (self.case.logs.of(key), records.iter().any(is_read));
        let read_offsets: SortedSet<i64> =
            records.iter().filter(|one| is_read(one)).filter_map(|one| one.offset).collect();
        let is_uncompacted = self.ledger.only_deleted_below(key, Time::ZERO).is_some();
        let mut next_read = None;
        for one in records.iter().rev() {
            if is_read(one) {
                next_read = Some(one);
            } else if !self.is_workload[one.record as usize] || one.acknowledged.is_none() {
                continue;
            } else if one.is_lost {
                reading.lost += 1;
            } else if !one.is_cut_short {
                let passed = next_read.and_then(|next| first_reads[next.record as usize]);
                let start = passed.and_then(|at| self.ledger.traced_start(key, at)).unwrap_or(log.start);
                let reason = match one.offset {
                    _ if !is_assigned => Skip::NeverAssigned,
                    Some(offset) if read_offsets.contains(&offset) => Skip::OffsetReused,
                    _ if polling.is_some_and(|polling| polling.end < one.sent) => Skip::StoppedEarlier,
                    _ if polling.is_some_and(|polling| reader.starts_after(one, polling)) => {
                        if reader.resets_to_latest { Skip::ResetToLatest } else { Skip::StartedLater }
                    }
                    Some(offset) if offset < start => Skip::Deleted,
                    // An unclean election can lower the log start again.
                    Some(offset) if is_uncompacted && log.start <= offset && log.is_gone(offset) => Skip::Deleted,
                    _ if next_read.is_none() && has_read_any && !reader.resets_to_latest => Skip::StoppedEarlier,
                    Some(offset) if log.start <= offset && log.is_gone(offset) => Skip::Compacted,
                    _ if reader.resets_to_latest && (next_read.is_some() || !has_read_any) => Skip::ResetToLatest,
                    _ if next_read.is_some() => Skip::StartedLater,
                    _ => Skip::StoppedEarlier,
                };
                reading.skip(reason, self.topic(one.record), 1);
            }
        }
    }

    fn stall(&self, stalled: Range<Time>, record: u32) -> Stall {
        let key = self.table.records.key(record);
        let blocks = self.table.claims.isolation == Isolation::ReadCommitted;
        // Its producer may have died, in which case the transaction has no end in the history.
        let open = self.table.rows().iter().rfind(|row| {
            let open = period(row);
            let is_there = || self.table.sends(row).iter().any(|sent| self.table.records.key(sent.record) == key);
            let is_open = open.start <= stalled.start + CATCH_UP && stalled.end.since(open.end) <= CATCH_UP;
            let is_recent = row.told.is_some() || stalled.start.since(open.start) <= stalled.end.since(stalled.start);
            blocks && row.kind == Kind::Txn && is_open && is_recent && is_there()
        });
        let open_transaction = open.and_then(|row| self.ledger.client(row).name).map(String::from);
        Stall { key: self.table.keys.get(key).into(), period: stalled, open_transaction }
    }
}

#[derive(Default)]
struct Delays {
    /// This time does not count.
    held: Range<Time>,
    /// The longest time without reads, and the record that was waiting.
    longest: Option<(Range<Time>, u32)>,
    latencies: Vec<Duration>,
    /// When a record began, and ceased, to count as lag.
    lag: Vec<(Time, i64)>,
}

impl Delays {
    /// `period`, shortened by the time in which the reader was held.
    fn unheld(&self, period: Range<Time>) -> Range<Time> {
        let overlap = period.end.min(self.held.end).0.saturating_sub(period.start.max(self.held.start).0);
        period.start..Time(period.end.0 - overlap)
    }

    /// Adds the records of one partition that were waiting in `period`.
    fn add(
        &mut self,
        records: &[Written],
        first_reads: &[Option<Time>],
        period: Range<Time>,
        is_due: &dyn Fn(&Written) -> bool,
    ) {
        let read_at = |one: &Written| first_reads[one.record as usize];
        let reads: SortedSet<Time> = records.iter().filter_map(read_at).collect();
        // A record that is never read waits until a later one is.
        let mut passed = period.end;
        for one in records.iter().rev() {
            passed = read_at(one).unwrap_or(passed);
            // What was written while the group formed counts only if it is still waiting afterwards.
            let is_first_backlog = one.sent < period.start && passed < period.start + CATCH_UP;
            if !is_due(one) || period.end <= one.sent || is_first_backlog {
                continue;
            }
            let sent = one.sent.max(period.start);
            let previous = reads.range(..passed).next_back().copied().unwrap_or_default();
            let waiting = self.unheld(sent.max(previous)..passed);
            let length = |period: &Range<Time>| period.end.since(period.start);
            if self.longest.as_ref().is_none_or(|(longest, _)| length(longest) < length(&waiting)) {
                self.longest = Some((waiting, one.record));
            }
            self.latencies.extend(read_at(one).map(|at| length(&self.unheld(sent..at))));
            if let Some(acknowledged) = one.acknowledged.filter(|at| *at < passed && !one.is_lost) {
                self.lag.extend([(acknowledged, 1), (passed, -1)]);
            }
        }
    }
}
