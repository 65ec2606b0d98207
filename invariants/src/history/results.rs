//! Each input has one result.
//!
//! A pipeline reads a record, writes a result, and commits both together. A result names its input: its value is a JSON
//! object `{"by": PIPELINE, "of": [KEY, OFFSET]}`, plus fields that make it unique.
//! - `result-twice`: a pipeline committed two results for one input.
//! - `result-missing`: an input has no result, but the pipeline committed results for earlier and later inputs of its
//!   key.
//!
//! A result is committed if its transaction returned `ok` or a `read_committed` consumer read it. An indeterminate
//! result counts as missing only if consumers should have seen it: it was decided before the result of a later input.
//! Unknown or deleted inputs need no result.

use evidence::history::{Kind, Moment};
use evidence::{Outcome, Table, Value};
use model::sorted::SortedMap;
use serde::Deserialize;

use super::anomaly::{Anomaly, RESULTS};
use super::case::Case;
use super::loss::{self, Ends};
use super::sessions::Rest;
use crate::ledger::Subject;

#[derive(Deserialize)]
struct Made {
    by: String,
    of: (String, i64),
}

/// Result records, by pipeline, input key and input offset.
type Results = SortedMap<(String, u32), SortedMap<i64, Vec<u32>>>;

pub(super) fn judge(case: &mut Case<'_>, rests: &[Rest]) {
    let results = results(case);
    if results.is_empty() {
        return;
    }
    let ends = loss::ends(case, rests);
    for ((by, source), of) in &results {
        let committed = |case: &Case<'_>, records: &[u32]| -> Vec<u32> {
            records.iter().copied().filter(|&record| is_committed(case, record)).collect()
        };
        let of: SortedMap<i64, (Vec<u32>, &Vec<u32>)> =
            of.iter().map(|(offset, records)| (*offset, (committed(case, records), records))).collect();
        let whole: Vec<(i64, Option<Moment>)> = of
            .iter()
            .filter_map(|(offset, (committed, _))| Some((*offset, was_there(case, *committed.first()?))))
            .collect();
        let (Some((first, _)), Some((last, _))) = (whole.first(), whole.last()) else { continue };
        let inputs = case.logs.of(*source).known().map(|(offset, _)| offset);
        let inputs: Vec<i64> = inputs.filter(|input| (first..=last).contains(&input)).collect();
        for input in inputs {
            let (committed, asked) = of.get(&input).map_or((&[][..], &[][..]), |(committed, all)| (committed, all));
            let log = case.logs.of(*source);
            if log.is_gone(input) || log.first_existing(input, input + 1).is_none() {
                continue;
            }
            match committed {
                [] if case.ledger.destroyed_at(*source, input, log.at(input)).is_some() => {}
                [] if asked.iter().all(|&record| is_nowhere(case, &ends, record, decided_by(&whole, input))) => {
                    case.judged(&RESULTS, 1);
                    missing(case, by, *source, input, asked);
                }
                [] => case.unjudged(&RESULTS, 1),
                [_] => case.judged(&RESULTS, 1),
                [one, other, ..] => {
                    case.judged(&RESULTS, 1);
                    twice(case, by, *source, input, [*one, *other]);
                }
            }
        }
    }
}

fn results(case: &Case<'_>) -> Results {
    let table = case.table;
    let mut results = Results::new();
    for record in 0..table.records.len() as u32 {
        if let Some((by, source, offset)) = input_of(table, record) {
            results.entry((by, source)).or_default().entry(offset).or_default().push(record);
        }
    }
    results
}

/// For a result: its pipeline, and the key and the offset of its input.
pub(crate) fn input_of(table: &Table, record: u32) -> Option<(String, u32, i64)> {
    let Value::Json(text) = table.records.is_json(record).then(|| table.records.told(record))? else { return None };
    let Made { by, of: (key, offset) } = serde_json::from_str(&text).ok()?;
    Some((by, table.keys.find(&key)?, offset))
}

fn is_committed(case: &Case<'_>, record: u32) -> bool {
    let sender = case.table.records.sender(record).map(|sender| case.row(sender));
    match sender.map(|row| (row.kind, row.outcome)) {
        Some((Kind::Txn | Kind::Send, Outcome::Ok)) => true,
        Some((_, Outcome::Fail)) => false,
        _ => case.terms.read_committed && case.logs.reader(record).is_some(),
    }
}

/// When a result was known to be committed.
fn was_there(case: &Case<'_>, result: u32) -> Option<Moment> {
    let sender = case.table.records.sender(result).map(|sender| case.row(sender));
    let completion = sender.filter(|row| row.outcome == Outcome::Ok).and_then(|row| row.told);
    completion.or_else(|| case.row(case.logs.reader(result)?).told)
}

/// When the next result after `input` was known to be committed. All earlier ones were decided by then.
fn decided_by(whole: &[(i64, Option<Moment>)], input: i64) -> Option<Moment> {
    whole.get(whole.partition_point(|(offset, _)| *offset <= input))?.1
}

/// Whether the record is certainly absent.
fn is_nowhere(case: &Case<'_>, ends: &[Ends], record: u32, since: Option<Moment>) -> bool {
    let Some(sender) = case.table.records.sender(record) else { return true };
    let row = case.row(sender);
    let sent = case.table.sends(row).iter().find(|sent| sent.record == record);
    row.outcome == Outcome::Fail || sent.is_some_and(|sent| loss::is_gone(case, ends, *sent, since))
}

fn twice(case: &mut Case<'_>, by: &str, source: u32, input: i64, results: [u32; 2]) {
    let operations: Vec<u32> = results.iter().filter_map(|&record| case.table.records.sender(record)).collect();
    let subject =
        Subject { offsets: &[input], records: &results, operations: &operations, group: case.table.groups.find(by) };
    case.find_in(Anomaly::ResultTwice, source, subject, |case| {
        let table = case.table;
        let place = |record: u32| {
            let key = case.key(table.records.key(record));
            case.logs.place(record).map_or(key.to_owned(), |offset| format!("{key} at offset {offset}"))
        };
        let why = format!(
            "pipeline {by} wrote two results for offset {input} of {}: one in {}, one in {}",
            case.key(source),
            place(results[0]),
            place(results[1])
        );
        (case.lines(operations.iter().copied()), why)
    });
}

fn missing(case: &mut Case<'_>, by: &str, source: u32, input: i64, attempts: &[u32]) {
    let subject =
        Subject { offsets: &[input], records: attempts, group: case.table.groups.find(by), ..Subject::default() };
    case.find_in(Anomaly::ResultMissing, source, subject, |case| {
        let log = case.logs.of(source);
        let witness = log.at(input).and_then(|record| case.logs.reader(record).or(case.table.records.sender(record)));
        let why = format!(
            "pipeline {by} wrote no result for offset {input} of {}, but has results for earlier and later offsets",
            case.key(source)
        );
        (witness.map(|operation| case.row(operation).last_line()).into_iter().collect(), why)
    });
}
