//! How far consumers had read at any moment, by what the brokers gave them.

use evidence::history::{Detail, Kind};
use evidence::{Key, Outcome, Table};
use model::sorted::{SortedMap, SortedSet};

/// Positions of all consumers of a page; more would make it slow.
const POSITIONS_MAX: usize = 200_000;

/// The positions of one consumer in one partition: microseconds since the one before, and the next offset, in turns.
/// The offset is -1 once it is gone.
pub(super) type Positions = Vec<i64>;

/// The processes that began to read before a moment, in microseconds: who begins later looks at what a run has left.
pub(super) fn consumers(table: &Table, until: u64) -> SortedSet<u32> {
    let mut known: SortedSet<u32> = SortedSet::new();
    for row in table.rows().iter().filter(|row| row.kind == Kind::Poll) {
        if row.asked.time.is_some_and(|time| super::micros(time) < until) {
            known.insert(row.process);
        }
    }
    known
}

/// Of each partition, one list for each consumer that got anything from it.
pub(super) fn positions(table: &Table, until: u64) -> SortedMap<Key, Vec<Positions>> {
    let consumers = consumers(table, until);
    let mut last: SortedMap<(u32, u32), (u64, Positions)> = SortedMap::new();
    let mut count = 0;
    for row in table.rows() {
        // A client continues under a new process after an operation whose outcome is unknown.
        let has_ended = row.kind == Kind::Crash || row.outcome == Outcome::Info && row.told.is_some();
        let given_up = match (row.kind, table.detail(row)) {
            (Kind::Revoked | Kind::Lost, Some(Detail::Membership { keys, .. })) => keys.as_slice(),
            _ => &[],
        };
        if has_ended || !given_up.is_empty() {
            let own = last.range_mut((row.process, 0)..=(row.process, u32::MAX));
            for (_, (before, positions)) in own.filter(|((_, key), _)| has_ended || given_up.contains(key)) {
                let now = row
                    .told
                    .and_then(|completion| completion.time)
                    .map_or(*before, |time| super::micros(time).max(*before));
                positions.extend([(now - *before) as i64, -1]);
                *before = now;
            }
            continue;
        }
        let Some(completion) = row.told.and_then(|completion| completion.time) else { continue };
        if row.kind != Kind::Poll || row.outcome != Outcome::Ok || !consumers.contains(&row.process) {
            continue;
        }
        for (key, reads) in table.lists(row) {
            let Some(read) = reads.last().filter(|_| count < POSITIONS_MAX) else { continue };
            let (before, positions) = last.entry((row.process, key)).or_default();
            let now = super::micros(completion).max(*before);
            positions.extend([(now - *before) as i64, read.offset + 1]);
            *before = now;
            count += 1;
        }
    }
    let mut of_keys: SortedMap<Key, Vec<Positions>> = SortedMap::new();
    for ((_, key), (_, positions)) in last {
        of_keys.entry(table.keys.key(key)).or_default().push(positions);
    }
    of_keys
}
