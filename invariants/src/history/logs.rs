//! Each key's log, reconstructed from polls and from acknowledgements that prove an offset.
//!
//! Only offsets known to exist are counted, since control records, compaction and retention leave holes that a client
//! cannot see. An offset exists if a consumer read a record there that was not rejected, or if a producer received it
//! for a committed record: with acks=all, or in a transaction from which a consumer read. Offsets acknowledged within
//! an indeterminate send count too.

use evidence::Outcome;
use evidence::history::{Detail, Kind, Moment, NONE, Row, Sent, Table};
use model::sorted::{SortedMap, SortedSet};

use super::anomaly::Terms;
use crate::ledger::Ledger;

/// A key uses a dense vector if its offset range is at most this many times its number of observations.
const SPREAD_MAX: u64 = 8;

pub(crate) struct Logs {
    logs: Vec<Log>,
    /// By record: the first offset at which it was read, or -1.
    places: Vec<i64>,
    /// By record: the first operation that read it, other than the one that sent it.
    readers: Vec<u32>,
    /// Records that an operation read while it was sending them: record and offset.
    pub(crate) own_reads: Vec<(u32, i64)>,
    /// Records that were read at yet another offset: record, offset, operation.
    pub(crate) moved: Vec<(u32, i64, u32)>,
    /// The record and offset of each entry in `moved`.
    elsewhere: SortedSet<(u32, i64)>,
    /// Records seen at the offset of another record: key, offset, record, operation.
    pub(crate) contests: Vec<(u32, i64, u32, u32)>,
}

/// The log of one key.
#[derive(Default)]
pub(crate) struct Log {
    offsets: Offsets,
    /// The first record seen at each of `offsets`.
    records: Vec<u32>,
    /// How many offsets below each of `offsets` exist and are not gone.
    ranks: Vec<u32>,
    /// The highest offset read, and the operation that read it.
    pub(crate) highest: Option<(i64, u32)>,
    /// Records below may be missing, according to a log start lookup or a deletion that may have succeeded.
    pub(crate) start: i64,
    /// The highest start that a lookup returned. Retention may have moved the start there at any time.
    looked_up_start: i64,
    /// When each deletion began, and below which offset it or an earlier one may have deleted the records.
    deletions: Vec<(Moment, i64)>,
    /// Known holes, sorted and disjoint.
    holes: Vec<(i64, i64)>,
}

enum Offsets {
    /// Consecutive offsets from this one.
    Plain(i64),
    Sorted(Vec<i64>),
}

impl Default for Offsets {
    fn default() -> Offsets {
        Offsets::Plain(0)
    }
}

/// The range and count of a key's observed offsets, for sizing its storage.
#[derive(Clone, Copy)]
struct Span {
    least: i64,
    most: i64,
    count: u64,
}

impl Logs {
    pub(crate) fn new(table: &Table, ledger: &Ledger<'_>) -> Logs {
        let records = table.records.len();
        let mut logs = Logs {
            logs: (0..table.keys.len()).map(|_| Log::default()).collect(),
            places: vec![-1; records],
            readers: vec![NONE; records],
            own_reads: Vec::new(),
            moved: Vec::new(),
            elsewhere: SortedSet::new(),
            contests: Vec::new(),
        };
        logs.make_room(table);
        for &operation in table.answered() {
            let row = table.row(operation);
            for (key, reads) in table.lists(row) {
                for read in reads {
                    logs.read(key, read.offset, read.record, operation, table);
                }
                logs.logs[key as usize].reach(reads.iter().map(|read| read.offset).max(), operation);
            }
        }
        logs.elsewhere = logs.moved.iter().map(|&(record, offset, _)| (record, offset)).collect();
        for (operation, row) in (0..).zip(table.rows()) {
            if logs.is_proven(table, row, ledger.client(row).terms) {
                for sent in table.sends(row) {
                    if let Some(offset) = sent.offset() {
                        logs.stand(table.records.key(sent.record), offset, sent.record, operation);
                    }
                }
            }
        }
        logs.begin(table);
        for (&key, holes) in &table.holes {
            logs.logs[key as usize].holes = apart(holes.clone());
        }
        let contested: SortedSet<(u32, i64)> = logs.contests.iter().map(|&(key, offset, ..)| (key, offset)).collect();
        for (key, log) in (0..).zip(&mut logs.logs) {
            log.count(|offset, record| !is_refused(table, record) || contested.contains(&(key, offset)));
        }
        logs
    }

    /// Determines the log start offsets.
    fn begin(&mut self, table: &Table) {
        // By key: the line at which the last deletion of unknown extent ended, and the line of the last lookup.
        let mut doubts: SortedMap<u32, u64> = SortedMap::new();
        let mut asked: SortedMap<u32, u64> = SortedMap::new();
        for row in table.rows().iter().filter(|row| row.outcome != Outcome::Fail) {
            match table.detail(row) {
                Some(Detail::Ends(ends)) if row.outcome == Outcome::Ok => {
                    for &(key, start, _) in ends {
                        self.start(key, start);
                        let log = &mut self.logs[key as usize];
                        log.looked_up_start = log.looked_up_start.max(start);
                        asked.insert(key, row.asked.index);
                    }
                }
                Some(Detail::Deleted(offsets)) => {
                    for &(key, below) in offsets {
                        self.start(key, below);
                        let deletions = &mut self.logs[key as usize].deletions;
                        let earlier = deletions.last().map_or(0, |&(_, earlier)| earlier);
                        deletions.push((row.asked, if below < 0 { i64::MAX } else { below.max(earlier) }));
                        if below < 0 {
                            let since = row.told.map_or(u64::MAX, |completion| completion.index);
                            let doubt = doubts.entry(key).or_default();
                            *doubt = since.max(*doubt);
                        }
                    }
                }
                _ => {}
            }
        }
        // The next lookup shows the extent of such a deletion. Without one, it may have deleted everything.
        for (key, since) in doubts {
            if asked.get(&key).is_none_or(|asked| *asked < since) {
                self.start(key, i64::MAX);
            }
        }
    }

    fn start(&mut self, key: u32, start: i64) {
        let log = &mut self.logs[key as usize];
        log.start = log.start.max(start);
    }

    fn make_room(&mut self, table: &Table) {
        let mut spans = vec![Span { least: i64::MAX, most: -1, count: 0 }; self.logs.len()];
        let place = |sent: &Sent| Some((table.records.key(sent.record), sent.offset()?));
        let sends = |row| table.sends(row).iter().filter_map(place);
        for row in table.rows() {
            for (key, reads) in table.lists(row) {
                reads.iter().for_each(|read| spans[key as usize].add(read.offset));
            }
            if matches!(row.kind, Kind::Send | Kind::Txn) {
                sends(row).for_each(|(key, offset)| spans[key as usize].add(offset));
            }
        }
        let is_plain = |span: &Span| span.most.abs_diff(span.least) / SPREAD_MAX <= span.count;
        let mut sorted: Vec<Vec<i64>> = vec![Vec::new(); spans.len()];
        if !spans.iter().all(|span| span.count == 0 || is_plain(span)) {
            for row in table.rows() {
                let reads = table.lists(row).flat_map(|(key, reads)| reads.iter().map(move |read| (key, read.offset)));
                for (key, offset) in reads.chain(sends(row)).filter(|(key, _)| !is_plain(&spans[*key as usize])) {
                    sorted[key as usize].push(offset);
                }
            }
        }
        for ((log, span), mut offsets) in self.logs.iter_mut().zip(&spans).zip(sorted) {
            if span.count == 0 {
                continue;
            }
            let length = if is_plain(span) {
                log.offsets = Offsets::Plain(span.least);
                (span.most - span.least + 1) as usize
            } else {
                offsets.sort_unstable();
                offsets.dedup();
                let length = offsets.len();
                log.offsets = Offsets::Sorted(offsets);
                length
            };
            log.records = vec![NONE; length];
        }
    }

    fn read(&mut self, key: u32, offset: i64, record: u32, operation: u32, table: &Table) {
        if table.records.sender(record) == Some(operation) {
            self.own_reads.push((record, offset));
        } else {
            let reader = &mut self.readers[record as usize];
            if *reader == NONE {
                *reader = operation;
            }
        }
        let place = &mut self.places[record as usize];
        if *place == -1 {
            *place = offset;
        } else if *place != offset {
            self.moved.push((record, offset, operation));
        }
        self.stand(key, offset, record, operation);
    }

    fn stand(&mut self, key: u32, offset: i64, record: u32, operation: u32) {
        let log = &mut self.logs[key as usize];
        let Some(at) = log.offsets.find(offset) else { return };
        let known = &mut log.records[at];
        if *known == NONE {
            *known = record;
        } else if *known != record {
            self.contests.push((key, offset, record, operation));
        }
    }

    /// Whether the offsets that this operation received are certainly committed.
    pub(crate) fn is_proven(&self, table: &Table, row: &Row, terms: Terms) -> bool {
        match (row.kind, row.outcome) {
            (Kind::Send | Kind::Txn, Outcome::Ok) | (Kind::Send, Outcome::Info) => terms.acks_all,
            (Kind::Txn, Outcome::Info) => terms.read_committed && self.witness(table, row).is_some(),
            _ => false,
        }
    }

    /// An operation that read one of this operation's records.
    pub(crate) fn witness(&self, table: &Table, row: &Row) -> Option<u32> {
        table.sends(row).iter().filter_map(|sent| self.reader(sent.record)).min()
    }

    pub(crate) fn of(&self, key: u32) -> &Log {
        &self.logs[key as usize]
    }

    /// The first offset at which the record was read.
    pub(crate) fn place(&self, record: u32) -> Option<i64> {
        Some(self.places[record as usize]).filter(|&place| 0 <= place)
    }

    /// The record's acknowledged offset, or else the only offset at which it was read.
    pub(crate) fn stands(&self, sent: Sent) -> Option<i64> {
        let is_moved = || self.elsewhere.range((sent.record, 0)..=(sent.record, i64::MAX)).next().is_some();
        sent.offset().or_else(|| self.place(sent.record).filter(|_| !is_moved()))
    }

    pub(crate) fn is_read_at(&self, record: u32, offset: i64) -> bool {
        self.place(record) == Some(offset) || self.elsewhere.contains(&(record, offset))
    }

    /// The first operation that read the record, other than its sender.
    pub(crate) fn reader(&self, record: u32) -> Option<u32> {
        Some(self.readers[record as usize]).filter(|&reader| reader != NONE)
    }
}

impl Span {
    fn add(&mut self, offset: i64) {
        self.least = self.least.min(offset);
        self.most = self.most.max(offset);
        self.count += 1;
    }
}

impl Offsets {
    fn find(&self, offset: i64) -> Option<usize> {
        match self {
            Offsets::Plain(least) => usize::try_from(offset - least).ok(),
            Offsets::Sorted(offsets) => offsets.binary_search(&offset).ok(),
        }
    }

    fn get(&self, at: usize) -> i64 {
        match self {
            Offsets::Plain(least) => least + at as i64,
            Offsets::Sorted(offsets) => offsets[at],
        }
    }

    /// The number of offsets below `offset`.
    fn below(&self, offset: i64, length: usize) -> usize {
        match self {
            Offsets::Plain(least) => usize::try_from(offset - least).unwrap_or(0).min(length),
            Offsets::Sorted(offsets) => offsets.partition_point(|&other| other < offset),
        }
    }
}

impl Log {
    fn reach(&mut self, offset: Option<i64>, operation: u32) {
        if let Some(offset) = offset
            && self.highest.is_none_or(|(highest, _)| highest < offset)
        {
            self.highest = Some((offset, operation));
        }
    }

    fn count(&mut self, exists: impl Fn(i64, u32) -> bool) {
        let mut rank = 0;
        let mut ranks = Vec::with_capacity(self.records.len() + 1);
        ranks.push(rank);
        for (at, &record) in self.records.iter().enumerate() {
            let offset = self.offsets.get(at);
            rank += u32::from(record != NONE && exists(offset, record) && !self.is_gone(offset));
            ranks.push(rank);
        }
        self.ranks = ranks;
    }

    /// Whether the offset is below the log start or in a known hole.
    pub(crate) fn is_gone(&self, offset: i64) -> bool {
        offset < self.start || self.is_in_hole(offset)
    }

    pub(crate) fn is_in_hole(&self, offset: i64) -> bool {
        let hole = self.holes.partition_point(|&(from, _)| from <= offset).checked_sub(1);
        hole.is_some_and(|hole| offset < self.holes[hole].1)
    }

    /// The start without the deletions that begin later. `has_begun` is true for the others.
    pub(crate) fn start_while(&self, has_begun: impl Fn(Moment) -> bool) -> i64 {
        let begun = self.deletions.partition_point(|&(asked, _)| has_begun(asked));
        self.deletions[..begun].last().map_or(0, |&(_, below)| below).max(self.looked_up_start).min(self.start)
    }

    /// True if a known hole has an offset above `offset`, or any offset if there is none.
    pub(crate) fn has_hole_after(&self, offset: Option<i64>) -> bool {
        self.holes.last().is_some_and(|&(_, end)| offset.is_none_or(|offset| offset + 1 < end))
    }

    /// How many offsets of `from..to` exist.
    fn existing(&self, from: i64, to: i64) -> u32 {
        let length = self.records.len();
        if to <= from || length == 0 {
            return 0;
        }
        self.ranks[self.offsets.below(to, length)] - self.ranks[self.offsets.below(from, length)]
    }

    /// The first offset of `from..to` that exists.
    pub(crate) fn first_existing(&self, from: i64, to: i64) -> Option<i64> {
        if self.existing(from, to) == 0 {
            return None;
        }
        let begin = self.offsets.below(from, self.records.len());
        let found = (begin..self.records.len()).find(|&at| self.ranks[at] < self.ranks[at + 1]);
        found.map(|at| self.offsets.get(at))
    }

    /// The observed offsets of `from..to`, also those that are gone by now, each with its first record.
    pub(crate) fn known_in(&self, from: i64, to: i64) -> impl Iterator<Item = (i64, u32)> {
        let [from, to] = [from, to].map(|offset| self.offsets.below(offset, self.records.len()));
        (from..to).filter(|&at| self.records[at] != NONE).map(|at| (self.offsets.get(at), self.records[at]))
    }

    /// The first record seen at `offset`.
    pub(crate) fn at(&self, offset: i64) -> Option<u32> {
        let at = self.offsets.find(offset)?;
        self.records.get(at).copied().filter(|&record| record != NONE)
    }

    /// Each observed offset, with the first record seen there.
    pub(crate) fn known(&self) -> impl Iterator<Item = (i64, u32)> {
        let known = self.records.iter().enumerate().filter(|(_, record)| **record != NONE);
        known.map(|(at, &record)| (self.offsets.get(at), record))
    }
}

/// Whether the record's send definitely failed.
pub(crate) fn is_refused(table: &Table, record: u32) -> bool {
    table.records.sender(record).is_some_and(|sender| table.row(sender).outcome == Outcome::Fail)
}

/// The same ranges, sorted and without overlap.
fn apart(mut ranges: Vec<(i64, i64)>) -> Vec<(i64, i64)> {
    ranges.sort_unstable();
    let mut apart: Vec<(i64, i64)> = Vec::new();
    for (from, to) in ranges {
        match apart.last_mut() {
            Some(last) if from <= last.1 => last.1 = last.1.max(to),
            _ => apart.push((from, to)),
        }
    }
    apart
}
