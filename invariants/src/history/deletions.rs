//! Deleted records stay deleted across leader changes.
//!
//! `deleted-read`: a deletion succeeded with some low watermark, and a client that started later reads a record below
//! it or looks up a log start offset below it. Or the trace shows that no replica had deleted them by the response.
//!
//! A client may return prefetched records long after the deletion. So a read counts only if its process newly got the
//! key from an `assign` invoked after the deletion's response. Group members never count: after an `info`, a member
//! resubscribes as a new process but keeps what it had fetched.

use evidence::Outcome;
use evidence::history::{Detail, Kind, Row};
use model::sorted::{SortedMap, SortedSet};

use super::anomaly::{Anomaly, DELETED};
use super::case::Case;
use crate::ledger::{Subject, period};

/// A successful deletion.
#[derive(Clone, Copy)]
struct Deletion {
    answered: u64,
    /// The low watermark.
    below: i64,
    operation: u32,
}

/// By key, in response order: the furthest deletion so far.
struct Deletions(SortedMap<u32, Vec<Deletion>>);

/// A process's state for one key.
#[derive(Clone, Copy, Default)]
struct Reader {
    has_it: bool,
    /// The furthest deletion before it could fetch anything.
    gone: Option<Deletion>,
    /// The operation that assigned the key.
    assigned: u32,
}

pub(super) fn judge(case: &mut Case<'_>) {
    let deletions = Deletions::of(case);
    if deletions.0.is_empty() {
        return;
    }
    let table = case.table;
    for (&key, all) in &deletions.0 {
        for gone in all {
            let Some(start) = case.ledger.traced_start(key, period(table.row(gone.operation)).end) else { continue };
            case.judged(&DELETED, 1);
            if start < gone.below {
                let what = format!("every replica of {} still had offset {start}", case.key(key));
                back(case, (key, start), *gone, [gone.operation; 2], &what);
            }
        }
    }
    let mut readers: SortedMap<(u32, u32), Reader> = SortedMap::new();
    for &operation in table.answered() {
        let row = table.row(operation);
        match (row.kind, table.detail(row)) {
            (Kind::Assign | Kind::Subscribe, Some(Detail::Keys(keys))) if row.outcome != Outcome::Fail => {
                let begun = case.when(row.asked);
                let keys = keys.iter().copied().filter(|key| deletions.0.contains_key(key));
                given(&mut readers, (operation, row), keys, |key| deletions.before(key, begun));
            }
            (Kind::Poll | Kind::Txn, _) => {
                for (key, reads) in table.lists(row).filter(|(key, _)| deletions.0.contains_key(key)) {
                    let reader = readers.entry((row.process, key)).or_default();
                    reader.has_it = true;
                    let Some(gone) = reader.gone else { continue };
                    case.judged(&DELETED, 1);
                    if let Some(read) = reads.iter().find(|read| read.offset < gone.below) {
                        let (offset, value) = (read.offset, case.value(read.record));
                        let what = format!(
                            "{value} was read at offset {offset} of {} by a consumer that started",
                            case.key(key)
                        );
                        back(case, (key, offset), gone, [reader.assigned, operation], &what);
                    }
                }
            }
            (Kind::End, Some(Detail::Ends(ends))) if row.outcome == Outcome::Ok => {
                let begun = case.when(row.asked);
                for &(key, start, _) in ends {
                    let Some(gone) = deletions.before(key, begun) else { continue };
                    case.judged(&DELETED, 1);
                    if start < gone.below {
                        back(
                            case,
                            (key, start),
                            gone,
                            [operation; 2],
                            &format!("a lookup of {} returned start offset {start}", case.key(key)),
                        );
                    }
                }
            }
            _ => {}
        }
    }
}

/// Replaces the process's assignment with these keys.
fn given(
    readers: &mut SortedMap<(u32, u32), Reader>,
    (operation, row): (u32, &Row),
    keys: impl Iterator<Item = u32>,
    gone: impl Fn(u32) -> Option<Deletion>,
) {
    let mut had = SortedSet::new();
    for ((_, key), reader) in readers.range_mut((row.process, 0)..=(row.process, u32::MAX)) {
        if std::mem::take(&mut reader.has_it) {
            had.insert(*key);
        }
    }
    for key in keys {
        let reader = readers.entry((row.process, key)).or_default();
        reader.has_it = true;
        if row.kind == Kind::Assign && !had.contains(&key) {
            (reader.gone, reader.assigned) = (gone(key), operation);
        }
    }
}

impl Deletions {
    fn of(case: &Case<'_>) -> Deletions {
        let table = case.table;
        let mut deletions: SortedMap<u32, Vec<Deletion>> = SortedMap::new();
        for (operation, row) in (0..).zip(table.rows()) {
            let (Some(Detail::Deleted(offsets)), Some(completion), Outcome::Ok) =
                (table.detail(row), row.told, row.outcome)
            else {
                continue;
            };
            for &(key, below) in offsets.iter().filter(|(_, below)| 0 < *below) {
                let answered = case.when(completion);
                deletions.entry(key).or_default().push(Deletion { answered, below, operation });
            }
        }
        for list in deletions.values_mut() {
            list.sort_by_key(|deletion| deletion.answered);
            let mut furthest: Option<Deletion> = None;
            for deletion in list {
                match furthest {
                    Some(Deletion { below, operation, .. }) if deletion.below <= below => {
                        (deletion.below, deletion.operation) = (below, operation);
                    }
                    _ => furthest = Some(*deletion),
                }
            }
        }
        Deletions(deletions)
    }

    /// The furthest deletion that completed before `begun`.
    fn before(&self, key: u32, begun: u64) -> Option<Deletion> {
        let list = self.0.get(&key)?;
        let before = list.partition_point(|deletion| deletion.answered < begun);
        before.checked_sub(1).map(|last| list[last])
    }
}

/// `operations` are the one with which the client began, and the one that returned `offset`.
fn back(case: &mut Case<'_>, (key, offset): (u32, i64), gone: Deletion, operations: [u32; 2], what: &str) {
    let subject = Subject { offsets: &[gone.below - 1, offset], operations: &operations, ..Subject::default() };
    case.find_in(Anomaly::DeletedRead, key, subject, |case| {
        let why = format!("{what} after everything below offset {} had been deleted", gone.below);
        (case.lines([gone.operation, operations[1]]), why)
    });
}
