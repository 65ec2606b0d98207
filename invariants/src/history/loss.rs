//! Acknowledged records survive, and transactions are atomic.
//!
//! - `lost-write`: a record was never read, although a consumer read up to or past its offset. Its send returned `ok`,
//!   or another record of its transaction was read, which proves the commit.
//!   Whether or not it was read: the ledger shows that it was discarded, or the final read lacks it.
//! - `unseen`: no consumer got that far, but one should have. Either a lookup returned an end offset beyond the record,
//!   and after that the last poll of a consumer positioned before it was empty; or a lookup after the acknowledgement
//!   returned an end offset below it. An empty poll alone proves nothing, because clients prefetch. An unknown offset
//!   is bounded by a lookup that began after the acknowledgement.
//! - `torn-transaction`: some records of a transaction were read and others are lost.
//!
//! Legal: the record is or may be below a looked-up start offset, was deleted, or is in a known hole. In an
//! indeterminate transaction, a record without an offset may be in any hole after the preceding records. Records of an
//! `info` send that got no offset may be missing, and those of a `fail` send must be. A record that no consumer tried
//! to read makes the outcome unknown.

use evidence::Outcome;
use evidence::history::{Detail, Kind, Moment, Row, Sent};
use model::sorted::SortedMap;

use super::anomaly::{Anomaly, SURVIVE, WHOLE};
use super::case::Case;
use super::sessions::{Rest, transactional};
use crate::ledger::{Subject, workload_records};

/// What is known about one key's end offset.
#[derive(Clone, Default)]
pub(super) struct Ends {
    /// Consumers whose last poll was empty although a lookup had shown more records.
    drains: Vec<Drain>,
    /// The last lookup whose end offset consumers reached: its start and its operation.
    covered: Option<(Moment, u32)>,
    /// Lookups in request order: start time, the lowest end offset from then on, and the operation that returned it.
    lowest: Vec<(u64, i64, u32)>,
}

#[derive(Clone, Copy)]
struct Drain {
    from: i64,
    end: i64,
    lookup: u32,
    poll: u32,
}

/// What happened to a record that was never read.
enum Fate {
    /// A consumer read past it.
    Lost { highest: i64, reader: u32 },
    /// It is below an end offset, but consumers that read to the end did not get it.
    Unseen { lookup: u32, reader: Option<u32>, end: i64 },
    /// A lookup returned an end offset at or below it.
    Cut { lookup: u32, end: i64 },
    /// The trace shows that it has left the log, or never reached it.
    Discarded,
    /// A consumer may have read it, but the read at the end of the run did not.
    Vanished,
    /// It is legally missing.
    Gone,
    /// No consumer tried to read it.
    Unread,
}

pub(super) fn judge(case: &mut Case<'_>, rests: &[Rest]) {
    let (ends, is_workload) = (ends(case, rests), workload_records(case));
    for (operation, row) in (0..).zip(case.table.rows()) {
        match (row.kind, row.outcome) {
            (Kind::Send | Kind::Txn, Outcome::Ok) | (Kind::Send, Outcome::Info) => {
                acknowledged(case, &ends, &is_workload, operation, row)
            }
            (Kind::Txn, Outcome::Info) if case.terms.read_committed => in_doubt(case, &ends, operation, row),
            _ => {}
        }
    }
}

pub(super) fn ends(case: &Case<'_>, rests: &[Rest]) -> Vec<Ends> {
    let table = case.table;
    let mut ends = vec![Ends::default(); table.keys.len()];
    // By key, in response order: time, the highest end offset so far, and its operation.
    let mut lookups: Vec<Vec<(u64, i64, u32)>> = vec![Vec::new(); table.keys.len()];
    for (operation, row) in (0..).zip(table.rows()) {
        let (Some(Detail::Ends(list)), Some(completion), Outcome::Ok) = (table.detail(row), row.told, row.outcome)
        else {
            continue;
        };
        for &(key, _, end) in list {
            lookups[key as usize].push((case.when(completion), end, operation));
            ends[key as usize].lowest.push((case.when(row.asked), end, operation));
            let reached = case.logs.of(key).highest.is_some_and(|(highest, _)| end - 1 <= highest);
            let covered = &mut ends[key as usize].covered;
            if 0 < end && reached && covered.is_none_or(|(asked, _)| case.precedes(asked, row.asked)) {
                *covered = Some((row.asked, operation));
            }
        }
    }
    for list in &mut lookups {
        list.sort_by_key(|&(completion, ..)| completion);
        let mut highest: Option<(i64, u32)> = None;
        for (_, end, operation) in list {
            if highest.is_none_or(|(most, _)| most < *end) {
                highest = Some((*end, *operation));
            }
            (*end, *operation) = highest.unwrap_or((*end, *operation));
        }
    }
    let stable = transactional(case);
    for (ends, _) in ends.iter_mut().zip(stable).filter(|(_, is_stable)| *is_stable) {
        ends.lowest.clear();
    }
    for Ends { lowest, .. } in &mut ends {
        lowest.sort_by_key(|&(asked, ..)| asked);
        let mut least: Option<(i64, u32)> = None;
        for (_, end, operation) in lowest.iter_mut().rev() {
            if least.is_none_or(|(least, _)| *end < least) {
                least = Some((*end, *operation));
            }
            (*end, *operation) = least.unwrap_or((*end, *operation));
        }
    }
    for rest in rests {
        let begun = case.when(case.row(rest.poll).asked);
        let list = &lookups[rest.key as usize];
        let before = list.partition_point(|&(completion, ..)| completion < begun);
        if let Some(&(_, end, lookup)) = before.checked_sub(1).and_then(|last| list.get(last))
            && rest.position < end
        {
            ends[rest.key as usize].drains.push(Drain { from: rest.position, end, lookup, poll: rest.poll });
        }
    }
    ends
}

/// Classifies an unread record that was certainly in the log at `since`.
fn fate(case: &Case<'_>, ends: &[Ends], sent: Sent, since: Option<Moment>) -> Fate {
    let key = case.table.records.key(sent.record);
    let (log, ends) = (case.logs.of(key), &ends[key as usize]);
    let Some(offset) = sent.offset() else {
        // It may be below the log start offset.
        if 0 < log.start {
            return Fate::Gone;
        }
        let Some(since) = since else { return Fate::Unread };
        if let Some((_, lookup)) = ends.covered.filter(|(asked, _)| case.precedes(since, *asked)) {
            let (highest, reader) = log.highest.unzip();
            return Fate::Unseen { lookup, reader, end: highest.map_or(0, |highest| highest + 1) };
        }
        let drain = ends.drains.iter().find(|drain| case.precedes(since, case.row(drain.lookup).asked));
        return match drain {
            Some(&Drain { end, lookup, poll, .. }) => Fate::Unseen { lookup, reader: Some(poll), end },
            None => Fate::Unread,
        };
    };
    if log.is_gone(offset) {
        return Fate::Gone;
    }
    if let Some((highest, reader)) = log.highest.filter(|(highest, _)| offset <= *highest) {
        return Fate::Lost { highest, reader };
    }
    if let Some(&Drain { end, lookup, poll, .. }) =
        ends.drains.iter().find(|drain| drain.from <= offset && offset < drain.end)
    {
        return Fate::Unseen { lookup, reader: Some(poll), end };
    }
    let since = since.map_or(u64::MAX, |since| case.when(since));
    let later = ends.lowest.partition_point(|&(asked, ..)| asked <= since);
    match ends.lowest.get(later) {
        Some(&(_, end, lookup)) if end <= offset => Fate::Cut { lookup, end },
        _ => Fate::Unread,
    }
}

/// Whether a record that was decided by `since` is provably missing.
pub(super) fn is_gone(case: &Case<'_>, ends: &[Ends], sent: Sent, since: Option<Moment>) -> bool {
    matches!(fate(case, ends, sent, since), Fate::Lost { .. } | Fate::Unseen { .. } | Fate::Cut { .. })
}

/// What became of an acknowledged record. None if it has survived.
fn final_fate(case: &Case<'_>, ends: &[Ends], row: &Row, sent: Sent) -> Option<Fate> {
    let (ledger, log) = (&case.ledger, case.logs.of(case.table.records.key(sent.record)));
    let (read_at, is_in_final_read) = (case.logs.place(sent.record), ledger.is_in_final_read(row, sent));
    if is_in_final_read == Some(true) {
        return None;
    }
    // Another attempt may have written a copy that has lasted.
    let has_other_copy = read_at.is_some() && read_at != sent.offset();
    // An election cannot lose a record that had been deleted before it.
    let is_discarded = ledger.discarded(row, sent).is_some_and(|election| {
        let start = ledger.traced_start(case.table.records.key(sent.record), election.at);
        !sent.offset().is_some_and(|offset| Some(offset) < start && offset < log.start)
    });
    if !has_other_copy && (is_discarded || is_in_final_read.is_some() && ledger.dropped(row, sent).is_some()) {
        return Some(Fate::Discarded);
    }
    let may_be_deleted = match [sent.offset(), read_at] {
        [None, None] => 0 < log.start || log.has_hole_after(None),
        offsets => offsets.into_iter().flatten().any(|offset| log.is_gone(offset)),
    };
    match (read_at, is_in_final_read) {
        (Some(_), Some(_)) if !may_be_deleted => Some(Fate::Vanished),
        (Some(_), _) => None,
        (None, Some(_)) if may_be_deleted => Some(Fate::Gone),
        (None, None) if ledger.is_cut_short(row, sent) => Some(Fate::Unread),
        (None, _) => Some(match fate(case, ends, sent, row.told) {
            Fate::Unread if is_in_final_read.is_some() => Fate::Vanished,
            fate => fate,
        }),
    }
}

fn acknowledged(case: &mut Case<'_>, ends: &[Ends], is_workload: &[bool], operation: u32, row: &Row) {
    let (mut seen, mut missing) = (None, Vec::new());
    // In an indeterminate send, only records that got an offset count.
    let is_ok_or_has_offset = |sent: &&Sent| row.outcome == Outcome::Ok || sent.offset().is_some();
    for &sent in case.table.sends(row).iter().filter(is_ok_or_has_offset) {
        let counted = u64::from(case.ledger.is_counted(row, is_workload[sent.record as usize]));
        let Some(fate) = final_fate(case, ends, row, sent) else {
            case.judged(&SURVIVE, counted);
            seen = seen.or(case.logs.reader(sent.record));
            continue;
        };
        match fate {
            Fate::Gone => {
                case.judged(&SURVIVE, counted);
                let key = case.table.records.key(sent.record);
                // Records in holes were compacted away, so they do not count as expired.
                if let Some(offset) = sent.offset().filter(|offset| *offset < case.logs.of(key).start) {
                    case.expired.entry(key).or_default().push(offset);
                }
            }
            Fate::Unread => case.unjudged(&SURVIVE, 1),
            Fate::Discarded | Fate::Vanished | Fate::Lost { .. } | Fate::Unseen { .. } | Fate::Cut { .. } => {
                case.judged(&SURVIVE, 1);
                gone(case, operation, sent, &fate);
                missing.push(sent);
            }
        }
    }
    if let (Kind::Txn, Some(seen)) = (row.kind, seen) {
        torn(case, operation, seen, &missing);
    }
}

/// Checks an indeterminate transaction. A read of any of its records proves that it committed.
fn in_doubt(case: &mut Case<'_>, ends: &[Ends], operation: u32, row: &Row) {
    let Some(witness) = case.logs.witness(case.table, row) else { return };
    case.judged(&WHOLE, 1);
    let since = case.row(witness).told;
    let mut missing = Vec::new();
    // By key, the offset of the last record so far that has one.
    let mut previous = SortedMap::new();
    for &sent in case.table.sends(row) {
        let key = case.table.records.key(sent.record);
        if let Some(place) = case.logs.place(sent.record) {
            previous.insert(key, place);
        } else if sent.offset().is_some() || !case.logs.of(key).has_hole_after(previous.get(&key).copied()) {
            let fate = fate(case, ends, sent, since);
            if matches!(fate, Fate::Lost { .. } | Fate::Unseen { .. }) {
                missing.push(sent);
            }
            if matches!(fate, Fate::Lost { .. }) {
                gone(case, operation, sent, &fate);
            }
        }
    }
    torn(case, operation, witness, &missing);
}

fn gone(case: &mut Case<'_>, operation: u32, sent: Sent, fate: &Fate) {
    let key = case.table.records.key(sent.record);
    let anomaly =
        if matches!(fate, Fate::Unseen { .. } | Fate::Cut { .. }) { Anomaly::Unseen } else { Anomaly::LostWrite };
    let offset = sent.offset();
    let subject = Subject { offsets: offset.as_slice(), records: &[sent.record], ..Subject::default() };
    let allowance = case.find_in(anomaly, key, subject, |case| {
        let (value, name) = (case.value(sent.record), case.key(key));
        let place = sent.offset().map_or("an unknown offset".into(), |offset| format!("offset {offset}"));
        let (others, what) = match *fate {
            Fate::Lost { highest, reader } => {
                (vec![reader], format!("is lost: consumers read up to offset {highest} and did not get it"))
            }
            Fate::Unseen { lookup, reader, end } => (
                [Some(lookup), reader].into_iter().flatten().collect(),
                format!(
                    "was never read: a lookup returned end offset {end}, and consumers that read to the end did not \
                     get it"
                ),
            ),
            Fate::Cut { lookup, end } => {
                (vec![lookup], format!("was never read: a later lookup returned end offset {end}"))
            }
            Fate::Discarded => (Vec::new(), "is lost: the log went on without it".into()),
            Fate::Vanished => (Vec::new(), "is lost: the final read did not get it".into()),
            Fate::Gone | Fate::Unread => (Vec::new(), String::new()),
        };
        let whereabouts = sent.offset().and_then(|offset| (case.whereabouts)(&case.table.keys.key(key), offset));
        let whereabouts = whereabouts.map_or(String::new(), |text| format!("; {text}"));
        let excuse = case.ledger.unobserved_terms(key, Some(sent.record)).excuse();
        let excuse = excuse.map_or(String::new(), |excuse| format!(" ({excuse})"));
        let is_in_doubt = matches!(case.row(operation), row if row.kind == Kind::Txn && row.outcome != Outcome::Ok);
        let said = if is_in_doubt { "committed" } else { "acknowledged" };
        let why = format!("{value} was {said} at {place} of {name} and {what}{whereabouts}{excuse}");
        let mut lines = case.lines([operation]);
        lines.extend(others.iter().map(|&other| case.row(other).last_line()));
        (lines, why)
    });
    case.lost.push((sent, allowance));
}

fn torn(case: &mut Case<'_>, operation: u32, seen: u32, missing: &[Sent]) {
    let Some(first) = missing.first() else { return };
    let key = case.table.records.key(first.record);
    let records: Vec<u32> = missing.iter().map(|sent| sent.record).collect();
    case.find_in(Anomaly::TornTransaction, key, Subject { records: &records, ..Subject::default() }, |case| {
        let all = case.table.sends(case.row(operation)).len();
        let names: Vec<_> = missing
            .iter()
            .map(|sent| format!("{} of {}", case.value(sent.record), case.key(case.table.records.key(sent.record))))
            .collect();
        let why = format!(
            "a transaction of {all} records was not atomic: consumers read some of them, but never {}",
            names.join(", ")
        );
        let mut lines = case.lines([operation]);
        lines.push(case.row(seen).last_line());
        (lines, why)
    });
}
