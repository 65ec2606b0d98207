//! Each record has one offset, each offset has one record, and every record was sent.
//!
//! - `inconsistent-offset`: two records at one offset, according to polls or acknowledgements that prove it.
//! - `duplicate`: a record is read at two offsets, or at a different one than was acknowledged.
//! - `invented-record`: a value is read that had not been sent to its key. This includes altered values.
//! - `aborted-read` (Adya's G1a): a record is read whose send or transaction returned `fail`. A timeout is `info`, and
//!   its records may appear at any time.
//! - `precommitted-read`: a transaction reads its own writes.

use evidence::Outcome;
use evidence::history::Kind;
use model::sorted::SortedMap;

use super::anomaly::{Anomaly, DUPLICATE, INVENTED, OFFSETS, ORDER, REFUSED, WHOLE};
use super::case::Case;
use crate::ledger::Subject;

pub(super) fn judge(case: &mut Case<'_>) {
    let reads = case.table.read_count() as u64;
    for invariant in [&INVENTED, &DUPLICATE, &REFUSED] {
        case.judged(invariant, reads);
    }
    one_record_an_offset(case);
    let moved = one_offset_a_record(case);
    acknowledged_offsets(case, &moved);
    unread_copies(case, &moved);
    for record in 0..case.table.records.len() as u32 {
        sent_and_not_refused(case, record);
    }
    own_reads(case);
}

fn one_record_an_offset(case: &mut Case<'_>) {
    let known: usize = (0..case.table.keys.len() as u32).map(|key| case.logs.of(key).known().count()).sum();
    case.judged(&ORDER, known as u64);
    let mut contests: SortedMap<(u32, i64), SortedMap<u32, u32>> = SortedMap::new();
    for &(key, offset, record, operation) in &case.logs.contests {
        contests.entry((key, offset)).or_default().entry(record).or_insert(operation);
    }
    for ((key, offset), others) in contests {
        let subject = Subject { offsets: &[offset], ..Subject::default() };
        case.find_in(Anomaly::InconsistentOffset, key, subject, |case| {
            let first = case.logs.of(key).at(offset);
            let witness = first.and_then(|first| case.logs.reader(first).or(case.table.records.sender(first)));
            let names: Vec<_> =
                first.into_iter().chain(others.keys().copied()).map(|record| case.value(record)).collect();
            let operations = others.values().copied().chain(witness).map(|operation| case.row(operation).last_line());
            let key = case.key(key);
            let why = format!("offset {offset} of {key} holds different records: {}", names.join(" and "));
            (operations.collect(), why)
        });
    }
}

/// Records read at several offsets: each further offset and the operation that read it.
type Moved = SortedMap<u32, SortedMap<i64, u32>>;

fn one_offset_a_record(case: &mut Case<'_>) -> Moved {
    let mut moved = Moved::new();
    for &(record, offset, operation) in &case.logs.moved {
        moved.entry(record).or_default().entry(offset).or_insert(operation);
    }
    for (&record, others) in &moved {
        let key = case.table.records.key(record);

        let offsets: Vec<i64> = others.keys().copied().chain(case.logs.place(record)).collect();
        let subject = Subject { offsets: &offsets, records: &[record], ..Subject::default() };
        let allowance = case.find_in(Anomaly::Duplicate, key, subject, |case| {
            let places: Vec<_> =
                case.logs.place(record).into_iter().chain(others.keys().copied()).map(|at| at.to_string()).collect();
            let sent = case.table.records.sender(record).map(|sender| case.row(sender).asked.index);
            let readers = case.logs.reader(record).into_iter().chain(others.values().copied());
            let lines = sent.into_iter().chain(readers.map(|reader| case.row(reader).last_line()));
            let (value, key) = (case.value(record), case.key(key));
            let why = format!("{value} appears {} times in {key}, at offsets {}", places.len(), places.join(", "));
            (lines.collect(), why)
        });
        case.duplicated.push((record, allowance));
    }
    moved
}

fn acknowledged_offsets(case: &mut Case<'_>, moved: &Moved) {
    for (operation, row) in (0..).zip(case.table.rows()) {
        if row.outcome == Outcome::Fail || !matches!(row.kind, Kind::Send | Kind::Txn) {
            continue;
        }
        for sent in case.table.sends(row) {
            let (Some(offset), Some(place)) = (sent.offset(), case.logs.place(sent.record)) else { continue };
            case.judged(&OFFSETS, 1);
            let others = moved.get(&sent.record);
            if place == offset || others.is_some_and(|others| others.contains_key(&offset)) {
                continue;
            }
            let key = case.table.records.key(sent.record);
            let subject = Subject { offsets: &[place, offset], records: &[sent.record], ..Subject::default() };
            case.find_in(Anomaly::AcknowledgedElsewhere, key, subject, |case| {
                let reader = case.logs.reader(sent.record).unwrap_or(operation);
                let (value, key) = (case.value(sent.record), case.key(key));
                let why =
                    format!("{value} was acknowledged at offset {offset} of {key}, but was read at offset {place}");
                (vec![row.last_line(), case.row(reader).last_line()], why)
            });
        }
    }
}

/// Retention or compaction may remove a copy before any consumer reads it.
fn unread_copies(case: &mut Case<'_>, moved: &Moved) {
    for (record, offsets) in case.ledger.copies() {
        let key = case.table.records.key(record);
        if case.ledger.earlier_copies_destroyed_at(record, &offsets).is_some() {
            continue;
        }
        let is_other = |offset: &i64| case.logs.of(key).at((*offset).max(0)).is_some_and(|there| there != record);
        if moved.contains_key(&record) || offsets.iter().any(is_other) {
            continue;
        }
        let subject = Subject { offsets: &offsets, records: &[record], ..Subject::default() };
        let allowance = case.find_in(Anomaly::Duplicate, key, subject, |case| {
            let (value, key) = (case.value(record), case.key(key));
            let why = format!("{value} was committed {} times in {key}, at offsets {offsets:?}", offsets.len());
            (case.lines(case.table.records.sender(record)), why)
        });
        case.duplicated.push((record, allowance));
    }
}

fn sent_and_not_refused(case: &mut Case<'_>, record: u32) {
    let Some(reader) = case.logs.reader(record) else { return };
    let sender = case.table.records.sender(record);
    let (sent, read) = (sender.map(|sender| case.row(sender)), case.row(reader));
    let key = case.table.records.key(record);
    let Some(sent) = sent else {
        return case.find(Anomaly::InventedRecord, key, |case| {
            let elsewhere = (0..case.table.keys.len() as u32).filter(|other| *other != key);
            let sent = elsewhere
                .filter_map(|key| case.table.records.in_key(record, key))
                .find_map(|other| Some((other, case.table.records.sender(other)?)));
            let (value, offset) = (case.value(record), case.logs.place(record).unwrap_or_default());
            let read_at = format!("{value} was read at offset {offset} of {}", case.key(key));
            match sent {
                Some((other, sender)) => {
                    let other = case.key(case.table.records.key(other));
                    (
                        vec![case.row(sender).asked.index, read.last_line()],
                        format!("{read_at}, but was sent to {other}"),
                    )
                }
                None => (vec![read.last_line()], format!("{read_at}, but was never sent")),
            }
        });
    };
    // Only timestamps can order two clients.
    if let Some(completion) = read.told
        && case.table.is_timed()
        && case.precedes(completion, sent.asked)
    {
        case.find(Anomaly::InventedRecord, key, |case| {
            let (value, offset) = (case.value(record), case.logs.place(record).unwrap_or_default());
            let why = format!("{value} was read at offset {offset} of {} before it was sent", case.key(key));
            (vec![sent.asked.index, read.last_line()], why)
        });
    }
    if sent.outcome == Outcome::Fail {
        let subject = Subject { records: &[record], operations: &[reader], ..Subject::default() };
        case.find_in(Anomaly::AbortedRead { in_transaction: sent.kind == Kind::Txn }, key, subject, |case| {
            let (value, offset) = (case.value(record), case.logs.place(record).unwrap_or_default());
            let what = if sent.kind == Kind::Txn { "belongs to a failed transaction" } else { "was rejected" };
            let why = format!("{value} {what}, but was read at offset {offset} of {}", case.key(key));
            (vec![sent.last_line(), read.last_line()], why)
        });
    }
}

fn own_reads(case: &mut Case<'_>) {
    for (record, offset) in case.logs.own_reads.clone() {
        let Some(sender) = case.table.records.sender(record) else { continue };
        if case.row(sender).kind != Kind::Txn {
            continue;
        }
        let key = case.table.records.key(record);
        case.find(Anomaly::PrecommittedRead, key, |case| {
            let (value, key) = (case.value(record), case.key(key));
            let why = format!("a transaction read its own uncommitted record {value} at offset {offset} of {key}");
            (case.lines([sender]), why)
        });
    }
    let transactions = case.table.rows().iter().filter(|row| row.kind == Kind::Txn && row.told.is_some());
    let judged = transactions.filter(|row| !case.table.sends(row).is_empty()).count();
    case.judged(&WHOLE, judged as u64);
}
