//! A partition has one owner in its group.
//!
//! `double-ownership`: one generation assigns a key to two processes at once; or a later generation has reassigned a
//! key, and the unaware old owner still commits for it successfully. A process owns a key from `assigned` until it is
//! revoked or lost, a later assignment omits it, or the process ends with `crash` or `info`. A fenced member may still
//! report an earlier generation, as long as it cannot commit. After a group's partition of
//! `__consumer_offsets` has lost records, or the group has expired, its generation ids repeat. That excuses a conflict
//! with an id from before.

use evidence::Outcome;
use evidence::history::{Detail, Kind, Row};
use model::sorted::{SortedMap, SortedSet};

use super::anomaly::{Anomaly, OWNER};
use super::case::Case;
use crate::ledger::Subject;

/// A process's ownership of a key.
#[derive(Clone, Copy)]
struct Hold {
    generation: i64,
    since: u64,
    operation: u32,
}

/// The owners, by group and key.
#[derive(Default)]
struct Holds {
    owners: SortedMap<(u32, u32), SortedMap<u32, Hold>>,
    by_process: SortedMap<u32, SortedSet<(u32, u32)>>,
    /// Processes that end at the current time. Their clients may continue at once as new processes.
    ending: SortedSet<u32>,
    /// The first assignment of each new highest generation, by group. A sleeping member may report an old one late.
    reached: SortedMap<(u32, i64), u32>,
}

/// An operation that changes or depends on ownership.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    when: u64,
    line: u64,
    operation: u32,
}

pub(super) fn judge(case: &mut Case<'_>) {
    let table = case.table;
    let mut turns: Vec<Turn> = Vec::new();
    for (operation, row) in (0..).zip(table.rows()) {
        let Some(completion) = row.told else { continue };
        if lets_go(row) || matches!(row.kind, Kind::Assigned | Kind::Commit) {
            turns.push(Turn { when: case.when(completion), line: completion.index, operation });
        }
    }
    if !turns.iter().any(|turn| table.row(turn.operation).kind == Kind::Assigned) {
        return;
    }
    turns.sort_unstable();
    let mut holds = Holds::default();

    for moment in turns.chunk_by(|a, b| a.when == b.when) {
        // Simultaneous events have no known order, so assume that releases come first.
        moment.iter().for_each(|turn| holds.let_go(case, *turn));
        let ends = |turn: &&Turn| {
            matches!(case.row(turn.operation),
                row if row.outcome == Outcome::Info || row.kind == Kind::Crash)
        };
        holds.ending = moment.iter().filter(ends).map(|turn| case.row(turn.operation).process).collect();
        moment.iter().for_each(|turn| take(case, &mut holds, *turn));
        moment.iter().for_each(|turn| commit(case, &holds, *turn));
        moment.iter().for_each(|turn| holds.let_go(case, *turn));
    }
}

/// Whether this operation releases keys.
fn lets_go(row: &Row) -> bool {
    row.outcome == Outcome::Info || matches!(row.kind, Kind::Revoked | Kind::Lost | Kind::Crash)
}

impl Holds {
    /// Releases keys that the process acquired before this line.
    fn let_go(&mut self, case: &Case<'_>, turn: Turn) {
        let row = case.row(turn.operation);
        if !lets_go(row) {
            return;
        }
        let all = || self.by_process.get(&row.process).into_iter().flatten().copied().collect();
        let given: Vec<(u32, u32)> = match case.table.detail(row) {
            Some(Detail::Membership { group, keys, .. }) if row.outcome != Outcome::Info => {
                keys.iter().map(|key| (*group, *key)).collect()
            }
            _ => all(),
        };
        for place in given {
            let hold = self.owners.get(&place).and_then(|owners| owners.get(&row.process));
            if hold.is_some_and(|hold| case.row(hold.operation).last_line() < turn.line) {
                self.remove(row.process, place);
            }
        }
    }

    fn reached(&self, group: u32, generation: i64) -> Option<u32> {
        self.reached.range((group, generation)..=(group, i64::MAX)).next().map(|(_, operation)| *operation)
    }

    fn remove(&mut self, process: u32, place: (u32, u32)) {
        if let Some(owners) = self.owners.get_mut(&place) {
            owners.remove(&process);
        }
        if let Some(places) = self.by_process.get_mut(&process) {
            places.remove(&place);
        }
    }
}

fn take(case: &mut Case<'_>, holds: &mut Holds, turn: Turn) {
    let row = case.row(turn.operation);
    let (Kind::Assigned, Outcome::Ok, Some(Detail::Membership { group, generation, keys })) =
        (row.kind, row.outcome, case.table.detail(row))
    else {
        return;
    };
    let (process, group, generation) = (row.process, *group, *generation);
    let reached = holds.reached(group, generation).unwrap_or(turn.operation);
    if reached == turn.operation {
        holds.reached.insert((group, generation), reached);
    }
    let keys: SortedSet<u32> = keys.iter().copied().collect();
    // A later assignment may be complete or incremental. Assume that it is complete.
    let held = holds.by_process.get(&process).into_iter().flatten().copied();
    let left: Vec<(u32, u32)> = held.filter(|(other, key)| *other == group && !keys.contains(key)).collect();
    for place in left {
        let hold = holds.owners.get(&place).and_then(|owners| owners.get(&process));
        if hold.is_some_and(|hold| hold.generation < generation) {
            holds.remove(process, place);
        }
    }
    case.judged(&OWNER, keys.len() as u64);
    for key in keys {
        let ending = &holds.ending;
        let owners = holds.owners.entry((group, key)).or_default();
        owners.insert(process, Hold { generation, since: turn.when, operation: turn.operation });
        holds.by_process.entry(process).or_default().insert((group, key));
        let is_other = |other: u32| other != process && !ending.contains(&other) && !ending.contains(&process);
        let others = owners.iter().filter(|(other, hold)| is_other(**other) && hold.generation == generation);
        for first in others.map(|(_, hold)| hold.operation) {
            both_hold(case, group, key, generation, [reached, first, turn.operation]);
        }
    }
}

fn commit(case: &mut Case<'_>, holds: &Holds, turn: Turn) {
    let row = case.row(turn.operation);
    let (Kind::Commit, Outcome::Ok, Some(Detail::Offsets { group, offsets })) =
        (row.kind, row.outcome, case.table.detail(row))
    else {
        return;
    };
    let begun = case.when(row.asked);
    for &(key, _) in offsets {
        let Some(owners) = holds.owners.get(&(*group, key)) else { continue };
        let Some(own) = owners.get(&row.process) else { continue };
        let newer = owners.values().find(|other| own.generation < other.generation && other.since < begun);
        if let Some(&newer) = newer {
            let reached = holds.reached(*group, own.generation).unwrap_or(own.operation);
            stale_commit(case, (*group, key), [*own, newer], [reached, turn.operation]);
        }
    }
}

fn both_hold(case: &mut Case<'_>, group: u32, key: u32, generation: i64, [reached, first, second]: [u32; 3]) {
    let subject = Subject { operations: &[reached, first, second], group: Some(group), ..Subject::default() };
    case.find_in(Anomaly::DoubleOwnership, key, subject, |case| {
        let (group, key) = (case.table.groups.get(group), case.key(key));
        let [one, other] = [first, second].map(|operation| case.table.process(case.row(operation).process).to_string());
        let why = format!(
            "generation {generation} of group {group} assigned {key} to process {other} while process {one} owned it"
        );
        (case.lines([first, second]), why)
    });
}

fn stale_commit(case: &mut Case<'_>, (group, key): (u32, u32), [own, newer]: [Hold; 2], [reached, commit]: [u32; 2]) {
    let subject = Subject { operations: &[reached, commit], group: Some(group), ..Subject::default() };
    case.find_in(Anomaly::DoubleOwnership, key, subject, |case| {
        let process = case.table.process(case.row(commit).process);
        let other = case.table.process(case.row(newer.operation).process);
        let why = format!(
            "process {process} of generation {} successfully committed an offset for {}, although generation {} had \
             assigned it to process {other}",
            own.generation,
            case.key(key),
            newer.generation
        );
        (case.lines([own.operation, newer.operation, commit]), why)
    });
}
