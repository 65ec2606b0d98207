//! Appends keep real-time order, and the end of a log is never stale, between any two clients. Needs times.
//!
//! - `realtime-order`: a send starts after another send or a lookup completed, but gets a lower offset.
//! - `stale-read`: a lookup starts after a send, read or lookup completed, but returns an end offset that is behind it.
//!
//! The check is exact and O(n log n), since the order is known: an append at offset o has place 2o+1, a lookup of end e
//! has 2e. A linearization exists unless an operation completes before one with a lower place starts (interval order),
//! so one upward sweep that tracks the latest start finds every violation. An indeterminate record read at only one
//! offset counts as never completed, as does one with acks=0. Without acks=all an acknowledgement proves no offset, so
//! only records read at their acknowledged offset count.

use evidence::history::{Detail, Kind};
use evidence::{Acks, Outcome};

use super::anomaly::{Anomaly, ENDS, REAL_TIME};
use super::case::Case;
use super::sessions::{SessionResults, transactional};
use crate::ledger::Subject;

/// An operation with a place in the log's order.
#[derive(Clone, Copy)]
struct Item {
    place: u64,
    what: What,
    begins: u64,
    /// `u64::MAX` if there was no response.
    ends: u64,
    operation: u32,
}

impl Item {
    /// The last offset that it shows to exist.
    fn offset(self) -> i64 {
        (self.place.saturating_sub(1) / 2) as i64
    }
}

#[derive(Clone, Copy, PartialEq)]
enum What {
    /// By record.
    Append(u32),
    LookUp,
    /// It has the place of its last record, and may have started at any time.
    Read,
}

pub(super) fn judge(case: &mut Case<'_>, session_results: &SessionResults) {
    let stable = transactional(case);
    for (key, mut items) in (0..).zip(items(case)) {
        if items.iter().all(|item| item.what == What::Read) {
            continue;
        }
        items.sort_unstable_by_key(|item| (item.place, item.begins, item.operation));
        sweep(case, key, &items, stable[key as usize], session_results);
    }
}

fn items(case: &Case<'_>) -> Vec<Vec<Item>> {
    let table = case.table;
    let mut counts = vec![0; table.keys.len()];
    for sent in table.rows().iter().flat_map(|row| table.sends(row)) {
        counts[table.records.key(sent.record) as usize] += 1;
    }
    let mut items: Vec<Vec<Item>> = counts.into_iter().map(Vec::with_capacity).collect();
    let mut is_looked_up = vec![false; table.keys.len()];
    for (operation, row) in (0..).zip(table.rows()) {
        let Some(begins) = row.asked.time else { continue };
        let completion = row.told.and_then(|completion| completion.time);
        let ends = completion.filter(|_| row.outcome == Outcome::Ok);
        match (row.kind, table.detail(row), ends) {
            (Kind::Send | Kind::Txn, ..) if row.outcome != Outcome::Fail => {
                for &sent in table.sends(row) {
                    if let Some(offset) = case.certain_place(row, sent) {
                        let terms = case.ledger.client(row).terms;
                        // With acks=0 the client completes the send itself, which says nothing about the log. Without
                        // idempotence, the copy that was read may be later than the acknowledged one.
                        let ends = if sent.offset().is_some() { completion } else { ends.filter(|_| terms.idempotent) };
                        let ends = ends.filter(|_| terms.acks != Acks::None).map_or(u64::MAX, |ends| ends.0);
                        let what = What::Append(sent.record);
                        let place = 2 * offset as u64 + 1;
                        let item = Item { place, what, begins: begins.0, ends, operation };
                        items[table.records.key(sent.record) as usize].push(item);
                    }
                }
            }
            (Kind::End, Some(Detail::Ends(list)), Some(ends)) => {
                for &(key, _, end) in list {
                    let (place, what) = (2 * end as u64, What::LookUp);
                    items[key as usize].push(Item { place, what, begins: begins.0, ends: ends.0, operation });
                    is_looked_up[key as usize] = true;
                }
            }
            _ => {}
        }
    }
    if is_looked_up.contains(&true) {
        for (operation, row) in (0..).zip(table.rows()) {
            let Some(ends) = row.told.and_then(|completion| completion.time) else { continue };
            for (key, reads) in table.lists(row).filter(|(key, _)| is_looked_up[*key as usize]) {
                if let Some(last) = reads.iter().map(|read| read.offset).max() {
                    let (place, what) = (2 * last as u64 + 1, What::Read);
                    items[key as usize].push(Item { place, what, begins: 0, ends: ends.0, operation });
                }
            }
        }
    }
    items
}

/// The items that started last among strictly lower places.
#[derive(Clone, Copy, Default)]
struct Latest {
    append: Option<Item>,
    lookup: Option<Item>,
}

impl Latest {
    fn add(&mut self, item: Item) {
        let latest = match item.what {
            What::Append(_) => &mut self.append,
            What::LookUp => &mut self.lookup,
            What::Read => return,
        };
        if latest.is_none_or(|known| known.begins < item.begins) {
            *latest = Some(item);
        }
    }
}

fn sweep(case: &mut Case<'_>, key: u32, items: &[Item], is_stable: bool, session_results: &SessionResults) {
    let mut latest = Latest::default();
    let (mut appends, mut lookups) = (0, 0);
    for group in items.chunk_by(|a, b| a.place == b.place) {
        for item in group {
            match item.what {
                What::Append(_) => appends += 1,
                What::LookUp => lookups += 1,
                What::Read => {}
            }
            if let Some(later) = latest.append.filter(|later| item.ends < later.begins && item.what != What::Read) {
                out_of_order(case, key, *item, later);
            }
            let bounds =
                |later: &Item| item.ends < later.begins && !session_results.stale.contains(&(later.operation, key));
            let is_append = matches!(item.what, What::Append(_));
            if let Some(later) = latest.lookup.filter(|later| bounds(later) && !(is_append && is_stable)) {
                stale(case, key, *item, later);
            }
        }
        group.iter().for_each(|item| latest.add(*item));
    }
    case.judged(&REAL_TIME, u64::saturating_sub(appends, 1));
    if items.len() as u64 > lookups || 1 < lookups {
        case.judged(&ENDS, lookups);
    }
}

/// Reports that `item` completed before the start of `later`, an append with a lower offset.
fn out_of_order(case: &mut Case<'_>, key: u32, item: Item, later: Item) {
    let What::Append(record) = later.what else { return };
    let subject = Subject { offsets: &[later.offset(), item.offset()], ..Subject::default() };
    case.find_in(Anomaly::RealtimeOrder, key, subject, |case| {
        let (name, below, offset) = (case.key(key), case.value(record), later.place / 2);
        let why = match item.what {
            What::Append(first) => format!(
                "{} was acknowledged at offset {} of {name} before {below} was sent, but {below} has the lower offset \
                 {offset}",
                case.value(first),
                item.place / 2
            ),
            What::LookUp | What::Read => format!(
                "a lookup of {name} returned end offset {} before {below} was sent, but {below} has the lower offset \
                 {offset}",
                item.place / 2
            ),
        };
        (case.lines([item.operation, later.operation]), why)
    });
}

/// Reports that `item` completed before the start of `later`, a lookup whose end offset is behind it.
fn stale(case: &mut Case<'_>, key: u32, item: Item, later: Item) {
    let record = match item.what {
        What::Append(record) => Some(record),
        What::LookUp | What::Read => None,
    };
    let subject = Subject {
        offsets: &[item.offset()],
        records: record.as_slice(),
        operations: &[later.operation],
        ..Subject::default()
    };
    case.find_in(Anomaly::StaleRead { by_acknowledgement: record.is_some() }, key, subject, |case| {
        let (name, end, place) = (case.key(key), later.place / 2, item.place / 2);
        let known = match item.what {
            What::Append(record) => format!("{} had been acknowledged at offset {place}", case.value(record)),
            What::LookUp => format!("an earlier lookup had returned {place}"),
            What::Read => format!("offset {place} had been read"),
        };
        let why = format!("a lookup of {name} returned end offset {end}, although {known} before it started");
        (case.lines([item.operation, later.operation]), why)
    });
}
