//! The ledger: for each record of a history, how it was sent, what became of it in the log, and who read it.
//!
//! ```text
//!   clients ─▶ operations, and notes on settings and retries ─┐            ┌─▶ explain   is this anomaly allowed?
//!                                                             ├─▶ Ledger ──┤
//!   brokers ─▶ trace ─▶ notes on elections and deletions ─────┘            └─▶ figures   what reports count
//! ```
//! Where a history has no notes, its claims stand in for them.

mod explain;
mod figures;
mod reading;
mod service;
mod story;

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use evidence::history::{Row, Sent};
use evidence::internal::{Discarded, Note, Replaced};
use evidence::{Acks, Excuse, Excused, Outcome, Process, Table};
use model::Time;
use model::sorted::SortedMap;

pub(crate) use self::explain::{Allowance, Subject, partition_of_id};
pub(crate) use self::figures::workload_records;
pub use self::figures::{Failure, Figures, Loss, Unread, Wait, totals};
pub use self::reading::{Reading, Skip, Stall};
pub use self::service::{Service, Writing, deleted_topic};
pub use self::story::{Step, story};
use crate::history::Terms;

pub(crate) struct Ledger<'a> {
    destroyed_in_use: std::cell::RefCell<std::collections::BTreeSet<(u32, Time)>>,
    table: &'a Table,
    /// By process.
    clients: Vec<Client<'a>>,
    /// By key.
    logs: Vec<Log<'a>>,
    /// The losses of internal topics, and how many partitions each topic has.
    internal: Vec<&'a Replaced>,
    partitions: BTreeMap<&'a str, u32>,
    /// By client: when none of its heartbeats succeeded.
    cut_off: BTreeMap<&'a str, rangemap::RangeSet<Time>>,
    /// When the final read began, and by record whether it got it.
    final_read: Option<(u64, Vec<bool>)>,
    /// A record of the workload was acknowledged.
    has_workload: bool,
    pub(crate) rereads: Vec<Reread>,
    /// `offsets.retention.minutes`, if it is known and set.
    pub(crate) offsets_retention: Duration,
}

/// Offsets that a group has read again after its committed offset expired.
pub(crate) struct Reread {
    pub(crate) group: u32,
    pub(crate) key: u32,
    pub(crate) offsets: Range<i64>,
    pub(crate) began: Time,
    pub(crate) allowance: Allowance,
}

#[derive(Clone, Copy)]
pub(crate) struct Client<'a> {
    pub(crate) name: Option<&'a str>,
    pub(crate) terms: Terms,
    /// Its settings and each of its retries are known.
    is_declared: bool,
    pub(crate) is_probe: bool,
    /// See [`Note::Pipelined`].
    pub(crate) is_pipelined: bool,
    pub(crate) works: Duration,
    group: Option<&'a str>,
    transactional_id: Option<&'a str>,
    resets_to_latest: bool,
    disturbed: &'a [Range<Time>],
    pub(crate) pauses: &'a [Range<Time>],
}

#[derive(Clone, Default)]
struct Log<'a> {
    is_traced: bool,
    is_compacted: bool,
    starts: &'a [(Time, i64)],
    destroyed: Vec<(&'a [Range<i64>], Time)>,
    /// By the base offset of each copy of a batch: its length, and the base offsets of all.
    copies: SortedMap<i64, (i64, &'a [i64])>,
    idle: Vec<&'a Range<Time>>,
    replaced: Vec<&'a Replaced>,
    deposed: Vec<(&'a Range<i64>, Time)>,
    /// By the time of their acknowledgement.
    discarded: Vec<(Time, &'a Range<i64>, &'a Discarded)>,
    /// A client, when it sent the batches, and the election that lost them.
    dropped: Vec<(&'a str, &'a [Time], Option<Allowance>)>,
    /// By value: the error before each retry, and whether that attempt may have written the record.
    retries: SortedMap<String, Vec<(&'a str, bool)>>,
}

impl<'a> Ledger<'a> {
    pub(crate) fn new(table: &'a Table) -> Ledger<'a> {
        let logs = vec![Log::default(); table.keys.len()];
        let mut ledger = Ledger {
            table,
            clients: clients(table),
            logs,
            internal: Vec::new(),
            partitions: BTreeMap::new(),
            cut_off: BTreeMap::new(),
            final_read: None,
            has_workload: false,
            rereads: Vec::new(),
            destroyed_in_use: Default::default(),
            offsets_retention: Duration::MAX,
        };
        let mut written = table.rows().iter().filter(|row| row.outcome == Outcome::Ok && !table.sends(row).is_empty());
        ledger.has_workload =
            written.any(|row| !ledger.client(row).is_probe && ledger.client(row).terms.acks != Acks::None);
        table.notes.iter().for_each(|note| _ = ledger.add(note));
        ledger.logs.iter_mut().for_each(|log| log.discarded.sort_by_key(|(at, ..)| *at));
        ledger
    }

    /// None if the history has nothing that the note is about.
    fn add(&mut self, note: &'a Note) -> Option<()> {
        match note {
            Note::Traced { keys } => {
                for key in keys {
                    *self.partitions.entry(key.rsplit_once('/').map_or(key, |(topic, _)| topic)).or_default() += 1;
                    self.log_mut(key).into_iter().for_each(|log| log.is_traced = true);
                }
            }
            Note::Retry { key, value, error, in_doubt } => {
                self.log_mut(key)?.retries.entry(value.to_string()).or_default().push((error, *in_doubt));
            }
            Note::LogStarts { key, starts, is_compacted } => {
                let log = self.log_mut(key)?;
                (log.starts, log.is_compacted) = (starts, *is_compacted);
            }
            Note::Dropped { client, key, sent, lost_in } => self.log_mut(key)?.dropped.push((client, sent, *lost_in)),
            Note::Destroyed { key, offsets, at } => self.log_mut(key)?.destroyed.push((offsets, *at)),
            Note::Copies { key, bases, length } => {
                self.log_mut(key)?.copies.extend(bases.iter().map(|base| (*base, (*length, &bases[..]))))
            }
            Note::ProducerExpired { key, idle } => self.log_mut(key)?.idle.push(idle),
            Note::Deposed { key, offsets, until } => self.log_mut(key)?.deposed.push((offsets, *until)),
            Note::Discarded(all) => {
                self.log_mut(&all.key)?.discarded.extend(all.batches.iter().map(|(at, offsets)| (*at, offsets, all)));
            }
            Note::Replaced(replaced) => match self.log_mut(&replaced.key) {
                Some(log) => log.replaced.push(replaced),
                None => self.internal.extend(Some(replaced).filter(|one| !one.offsets.is_empty())),
            },
            Note::CutOff { client, period } if !period.is_empty() => {
                self.cut_off.entry(client).or_default().insert(period.start..Time(period.end.0.saturating_add(1)));
            }
            Note::FinalRead { process } => {
                let table = self.table;
                let rows = || table.rows().iter().filter(|row| table.process(row.process) == process);
                let mut read = vec![false; table.records.len()];
                rows()
                    .flat_map(|row| table.lists(row))
                    .flat_map(|(_, reads)| reads)
                    .for_each(|one| read[one.record as usize] = true);
                // It reads up to the end offsets that it has looked up before, as another process.
                let first = rows().next()?;
                let began = table.rows().iter().find(|row| {
                    row.process == first.process
                        || self.client(row).name.is_some() && self.client(row).name == self.client(first).name
                })?;
                self.final_read = Some((began.asked.index, read));
            }
            _ => {}
        }
        Some(())
    }

    fn log_mut(&mut self, key: &str) -> Option<&mut Log<'a>> {
        self.logs.get_mut(self.table.keys.find(key)? as usize)
    }

    fn log_of(&self, record: u32) -> &Log<'a> {
        &self.logs[self.table.records.key(record) as usize]
    }

    pub(crate) fn client(&self, row: &Row) -> &Client<'a> {
        &self.clients[row.process as usize]
    }

    pub(crate) fn group_of(&self, process: u32) -> Option<&'a str> {
        self.clients[process as usize].group
    }

    /// True if the member may have been removed from its group before this operation, without knowing it.
    pub(crate) fn is_cut_off(&self, row: &Row) -> bool {
        let periods = self.client(row).name.and_then(|name| self.cut_off.get(name));
        periods.is_some_and(|periods| periods.contains(&period(row).start))
    }

    /// Probes are always checked, but counted only if nothing else was acknowledged.
    pub(crate) fn is_counted(&self, row: &Row, is_workload: bool) -> bool {
        let client = self.client(row);
        !(self.has_workload && !is_workload || client.is_declared && client.terms.acks == Acks::None)
    }

    /// The operation that sent a record.
    fn send(&self, record: u32) -> Option<(&'a Row, Sent)> {
        let row = self.table.row(self.table.records.sender(record)?);
        Some((row, *self.table.sends(row).iter().find(|sent| sent.record == record)?))
    }

    fn retries(&self, record: u32) -> &[(&'a str, bool)] {
        self.log_of(record).retries.get(&self.table.records.told(record).to_string()).map_or(&[], Vec::as_slice)
    }

    /// The election that took the acknowledged copy of a record out of the log.
    pub(crate) fn discarded(&self, row: &Row, sent: Sent) -> Option<&'a Discarded> {
        let (all, offset, period) = (&self.log_of(sent.record).discarded, sent.offset()?, period(row));
        let since = all[all.partition_point(|(at, ..)| *at < period.start)..].iter();
        let during = since.take_while(|(at, ..)| *at <= period.end);
        // While the record was retried or queued, an earlier leader may have given its offset to another.
        let is_of_another = |one: &Discarded| {
            one.excuse == Some(Excuse::NotReplicated)
                && one.at < period.end
                && self.client(row).terms.acks_all
                && (self.client(row).is_pipelined || !self.retries(sent.record).is_empty())
        };
        during
            .filter(|(_, offsets, one)| offsets.contains(&offset) && !is_of_another(one))
            .last()
            .map(|(.., discarded)| *discarded)
    }

    /// Why a record with `acks=0` is not in the committed log.
    pub(crate) fn dropped(&self, row: &Row, sent: Sent) -> Option<Allowance> {
        let period = period(row);
        let (.., lost_in) = self.log_of(sent.record).dropped.iter().find(|(client, times, _)| {
            let next = times.get(times.partition_point(|at| *at < period.start));
            self.client(row).name == Some(client) && next.is_some_and(|at| *at <= period.end)
        })?;
        lost_in.or(Some((Excuse::NotAcknowledged, period.start)))
    }

    /// When a fault destroyed the last copy of the record at this offset. An offset can be used again, so a `record`
    /// that was sent after the fault is not meant.
    pub(crate) fn destroyed_at(&self, key: u32, offset: i64, record: Option<u32>) -> Option<Time> {
        let sent = || record.and_then(|record| self.send(record)).map_or(Time::ZERO, |(row, _)| period(row).start);
        let mut faults = self.logs[key as usize].destroyed.iter();
        let (_, at) = faults.find(|(offsets, at)| offsets.iter().any(|one| one.contains(&offset)) && sent() <= *at)?;
        self.destroyed_in_use.borrow_mut().insert((key, *at));
        Some(*at)
    }

    /// Each answer of [`Ledger::destroyed_at`] has let a check pass, and so counts as a use of its excuse.
    pub(crate) fn excused_as_destroyed(&self) -> Vec<Excused> {
        let excused = |&(key, at): &(u32, Time)| {
            Excused::new(Excuse::DestroyedRecords, None, Some(self.table.keys.get(key).into()), at, at)
        };
        self.destroyed_in_use.borrow().iter().map(excused).collect()
    }

    /// When a fault destroyed all copies of a record but the last. A broker must then take its retry for a new record.
    pub(crate) fn earlier_copies_destroyed_at(&self, record: u32, offsets: &[i64]) -> Option<Time> {
        let (key, last) = (self.table.records.key(record), offsets.iter().max()?);
        let earlier = offsets.iter().filter(|offset| *offset < last);
        earlier.map(|offset| self.destroyed_at(key, *offset, Some(record))).reduce(Option::and)?
    }

    /// Whether the final read got this record. None if there was none after its acknowledgement.
    pub(crate) fn is_in_final_read(&self, row: &Row, sent: Sent) -> Option<bool> {
        let (began, read) = self.final_read.as_ref()?;
        let is_covered = self.client(row).name.is_some() && row.told?.index < *began;
        Some(read[sent.record as usize]).filter(|is_read| *is_read || is_covered)
    }

    pub(crate) fn survives(&self, record: u32) -> bool {
        self.final_read.as_ref().is_some_and(|(_, read)| read[record as usize])
    }

    /// True for a simulated run that ended before its final read. Records that no consumer got may still be there.
    pub(crate) fn is_cut_short(&self, row: &Row, sent: Sent) -> bool {
        self.final_read.is_none() && self.client(row).name.is_some() && self.log_of(sent.record).is_traced
    }

    /// The highest log start offset up to this time, if the replicas were observed.
    pub(crate) fn traced_start(&self, key: u32, time: Time) -> Option<i64> {
        self.logs.get(key as usize).filter(|log| log.is_traced).map(|log| log.start_at(time))
    }

    /// The acknowledged records that the trace shows at several offsets, whether or not a consumer read them.
    pub(crate) fn copies(&self) -> Vec<(u32, Vec<i64>)> {
        let sends = self.table.rows().iter().flat_map(|row| self.table.sends(row).iter().map(move |sent| (row, *sent)));
        let kept = sends
            .filter(|(row, sent)| !self.log_of(sent.record).copies.is_empty() && self.discarded(row, *sent).is_none());
        let acknowledged: SortedMap<(u32, i64), u32> = kept
            .filter_map(|(_, sent)| Some(((self.table.records.key(sent.record), sent.offset()?), sent.record)))
            .collect();
        let mut copies = Vec::new();
        for (&(key, offset), &record) in &acknowledged {
            let Some((base, (length, bases))) = self.logs[key as usize].copies.range(..=offset).next_back() else {
                continue;
            };
            let offsets: Vec<i64> =
                bases.iter().map(|other| other.saturating_add(offset.saturating_sub(*base))).collect();
            // Different batches can have one checksum.
            let is_alone = offsets.iter().all(|other| *other == offset || !acknowledged.contains_key(&(key, *other)));
            if offset < base.saturating_add(*length) && is_alone {
                copies.push((record, offsets));
            }
        }
        copies
    }

    /// The highest log start offset by this time, if the trace shows that it moved and nothing else removed records.
    pub(crate) fn only_deleted_below(&self, key: u32, time: Time) -> Option<i64> {
        let log = &self.logs[key as usize];
        (!log.starts.is_empty() && !log.is_compacted).then(|| log.start_at(time))
    }
}

impl Log<'_> {
    fn start_at(&self, time: Time) -> i64 {
        self.starts[..self.starts.partition_point(|(at, _)| *at <= time)].last().map_or(0, |(_, start)| *start)
    }
}

/// From an operation's request to its response, both included. Unknown times count as the widest.
pub(crate) fn period(row: &Row) -> Range<Time> {
    row.asked.time.unwrap_or_default()..row.told.and_then(|told| told.time).unwrap_or(Time(u64::MAX))
}

fn clients(table: &Table) -> Vec<Client<'_>> {
    let terms = Terms::of(&table.claims);
    let unknown = Client {
        name: None,
        terms,
        is_declared: false,
        is_probe: false,
        is_pipelined: false,
        works: Duration::ZERO,
        group: None,
        transactional_id: None,
        resets_to_latest: false,
        disturbed: &[],
        pauses: &[],
    };
    let (mut names, mut clients) = (SortedMap::<&Process, &str>::new(), SortedMap::new());
    for note in &table.notes {
        let (Note::Process { client: name, .. }
        | Note::Producer { client: name, .. }
        | Note::Consumer { client: name, .. }
        | Note::Probe { client: name }
        | Note::Pipelined { client: name }
        | Note::Works { client: name, .. }
        | Note::Transactional { client: name, .. }
        | Note::Paused { client: name, .. }
        | Note::Disturbed { client: name, .. }) = note
        else {
            continue;
        };
        let strict = Client { name: Some(name), terms: terms.of_producer(Acks::All, true), ..unknown };
        let client = clients.entry(name.as_str()).or_insert(strict);
        match note {
            Note::Process { process, .. } => _ = names.insert(process, name),
            Note::Producer { acks, idempotent, .. } => {
                (client.terms, client.is_declared) = (terms.of_producer(*acks, *idempotent), true)
            }
            Note::Consumer { group, resets_to_latest, .. } => {
                (client.group, client.resets_to_latest) = (group.as_deref(), *resets_to_latest)
            }
            Note::Transactional { id, .. } => client.transactional_id = Some(id),
            Note::Works { ns, .. } => client.works = Duration::from_nanos(*ns),
            Note::Disturbed { periods, .. } => client.disturbed = periods,
            Note::Paused { periods, .. } => client.pauses = periods,
            Note::Pipelined { .. } => client.is_pipelined = true,
            _ => client.is_probe = true,
        }
    }
    let of = |number| names.get(table.process(number)).map_or(unknown, |name| clients[name]);
    (0..table.process_count() as u32).map(of).collect()
}
