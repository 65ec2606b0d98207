//! Per-client checks: every consumer and producer sees the same log order.
//!
//! - `int-poll-skip`, `int-nonmonotonic-poll`: one operation skips an existing record, or its offsets do not increase.
//! - `poll-skip`, `nonmonotonic-poll`: the same since the process's last `ok` operation (an aborted transaction seeks
//!   back to its start). An assign keeps only the positions of retained keys; assigned, revoked and lost keys lose
//!   theirs. Both are allowed for a subscription that reports no assignments, since it may rebalance between any two
//!   polls. Keys in a rebalance log are not checked.
//! - `int-nonmonotonic-send`, `nonmonotonic-send`: a producer's later record has a lower offset, within or across
//!   operations. Unacknowledged offsets are taken from reads. An indeterminate record may be written any time after it
//!   was sent, so it may follow later records but not precede earlier ones.
//! - `int-send-skip`: other producers wrote between two records of one operation, which is legal.
//! - `realtime-order`: a client reads a record and then writes to the same key at a lower offset.
//! - `stale-read`: a lookup returns an end offset behind what the client has looked up, read or written, or a start
//!   offset below an earlier one.
//! - `committed-too-far`: a consumer commits past records that it has not read.

use evidence::Outcome;
use evidence::history::{Detail, Kind, NONE, Row, Sent};
use model::sorted::SortedMap;

use super::anomaly::{Anomaly, ENDS, ORDER};
use super::case::Case;
use super::logs::is_refused;
use crate::ledger::{Subject, period};

/// A consumer whose last poll was empty.
pub(super) struct Rest {
    pub(super) key: u32,
    pub(super) position: i64,
    pub(super) poll: u32,
}

/// Results that other invariants use.
pub(super) struct SessionResults {
    pub(super) rests: Vec<Rest>,
    /// Look-ups that their own session already shows to be stale, by operation and key.
    pub(super) stale: std::collections::BTreeSet<(u32, u32)>,
}

/// One process.
#[derive(Clone, Default)]
struct Session {
    is_subscribed: bool,
    /// It reports every assignment.
    tells_assignments: bool,
    keys: SortedMap<u32, Place>,
    /// The last poll, if it was empty.
    empty: Option<u32>,
}

/// What a process knows of a key.
#[derive(Clone, Copy)]
struct Place {
    /// The last offset read by an `ok` operation, and that operation. `None` if the position is unknown.
    read: Option<(i64, u32)>,
    /// The last offset of a later failed poll, from which the client may continue.
    perhaps: Option<i64>,
    /// The offset of the last record that it certainly sent.
    sent: Option<(i64, u32)>,
    /// The last acknowledged offset.
    acknowledged: Option<(i64, u32)>,
    /// The highest offset ever read.
    highest: Option<(i64, u32)>,
    /// The start and end offsets from the last lookup.
    looked_up: Option<(i64, i64, u32)>,
}

const NOWHERE: Place =
    Place { read: None, perhaps: None, sent: None, acknowledged: None, highest: None, looked_up: None };

/// A key's last offset within the current operation.
#[derive(Clone, Copy)]
struct Here {
    operation: u32,
    offset: i64,
}

pub(super) fn judge(case: &mut Case<'_>) -> SessionResults {
    let table = case.table;
    let mut results = SessionResults { rests: Vec::new(), stale: Default::default() };
    let mut sessions = vec![Session::default(); table.process_count()];
    let mut here = vec![Here { operation: NONE, offset: 0 }; table.keys.len()];
    let transactional = transactional(case);
    for &operation in table.answered() {
        let row = table.row(operation);
        let session = &mut sessions[row.process as usize];
        match (row.kind, table.detail(row)) {
            (Kind::Assign | Kind::Subscribe, Some(Detail::Keys(keys))) if row.outcome != Outcome::Fail => {
                session.is_subscribed = row.kind == Kind::Subscribe;
                session.tells_assignments = false;
                let stays = |key: &u32| keys.contains(key);
                session.keys.iter_mut().filter(|(key, _)| !stays(key)).for_each(|(_, place)| place.leave());
            }
            (Kind::Assigned | Kind::Revoked | Kind::Lost, Some(Detail::Membership { keys, .. })) => {
                session.tells_assignments = true;
                for key in keys {
                    if let Some(place) = session.keys.get_mut(key) {
                        place.leave();
                    }
                }
            }
            (Kind::Send, _) if case.ledger.client(row).is_pipelined => {}
            (Kind::Send | Kind::Poll | Kind::Txn, _) => {
                polls(case, session, &mut here, operation, row);
                sends(case, session, &mut here, operation, row);
            }
            (Kind::End, Some(Detail::Ends(ends))) if row.outcome == Outcome::Ok => {
                for &(key, start, end) in ends {
                    let place = session.keys.entry(key).or_insert(NOWHERE);
                    let judge = LookUp { operation, key, start, end, is_stable: transactional[key as usize] };
                    if judge.against(case, place) {
                        results.stale.insert((operation, key));
                    }
                    place.looked_up = Some((start, end, operation));
                }
            }
            (Kind::Commit, Some(Detail::Offsets { offsets, .. })) if row.outcome == Outcome::Ok => {
                for &(key, offset) in offsets {
                    committed(case, session.keys.get(&key), operation, key, offset);
                }
            }
            _ => {}
        }
    }
    // The order of a pipelined producer spans its processes.
    let mut producers = SortedMap::new();
    for (operation, row) in (0..).zip(table.rows()).filter(|(_, row)| row.kind == Kind::Send) {
        let client = *case.ledger.client(row);
        if client.is_pipelined {
            sends(case, producers.entry(client.name).or_default(), &mut here, operation, row);
        }
    }
    for session in sessions {
        let (Some(poll), false) = (session.empty, session.is_subscribed && !session.tells_assignments) else {
            continue;
        };
        let places = session.keys.iter().filter_map(|(key, place)| Some((*key, place.read?.0)));
        let rests = places.map(|(key, last)| Rest { key, position: last.saturating_add(1), poll });
        results.rests.extend(rests);
    }
    results
}

/// Keys that transactions write to. Their visible end is the last stable offset, which may lag a commit's response, so
/// an acknowledgement does not bound a lookup.
pub(super) fn transactional(case: &Case<'_>) -> Vec<bool> {
    let mut keys = vec![false; case.table.keys.len()];
    let transactions = case.table.rows().iter().filter(|row| row.kind == Kind::Txn && case.terms.read_committed);
    for sent in transactions.flat_map(|row| case.table.sends(row)) {
        keys[case.table.records.key(sent.record) as usize] = true;
    }
    keys
}

impl Place {
    /// Forgets the consumer's position.
    fn leave(&mut self) {
        (self.read, self.perhaps) = (None, None);
    }
}

fn polls(case: &mut Case<'_>, session: &mut Session, here: &mut [Here], operation: u32, row: &Row) {
    let table = case.table;
    let in_group = session.is_subscribed && !session.tells_assignments;
    let mut steps = 0;
    for (key, reads) in table.lists(row) {
        let (Some(first), Some(last)) = (reads.first(), reads.last()) else { continue };
        let place = session.keys.entry(key).or_insert(NOWHERE);
        if table.rebalances(operation, key) {
            place.leave();
            continue;
        }
        let mut before = None;
        if here[key as usize].operation == operation {
            before = Some(here[key as usize].offset);
        } else if let Some((last, since)) = place.read {
            steps += 1;
            let follows = |last: i64| last < first.offset && case.skipped(row, key, last, first.offset).is_none();
            if !follows(last) && !place.perhaps.is_some_and(follows) {
                between(case, row, key, (last, since), (first.offset, operation), in_group);
            }
        }
        for read in reads {
            if let Some(last) = before {
                steps += 1;
                if read.offset <= last {
                    backwards(case, Anomaly::IntNonmonotonicPoll, row, key, last, (read.offset, operation));
                } else if let Some(skipped) = case.skipped(row, key, last, read.offset) {
                    passed_over(case, Anomaly::IntPollSkip, row, key, skipped, (last, None), (read.offset, operation));
                }
            }
            before = Some(read.offset);
        }
        here[key as usize] = Here { operation, offset: last.offset };
        let most = reads.iter().map(|read| read.offset).max().unwrap_or(last.offset);
        if place.highest.is_none_or(|(highest, _)| highest < most) {
            place.highest = Some((most, operation));
        }
    }
    case.judged(&ORDER, steps);
    // Update positions only now, because a key may appear in several polls of one operation.
    let mut is_empty = true;
    for (key, reads) in table.lists(row) {
        let Some(last) = reads.last() else { continue };
        is_empty = false;
        if table.rebalances(operation, key) {
            continue;
        }
        let place = session.keys.entry(key).or_insert(NOWHERE);
        match (row.outcome, row.kind) {
            (Outcome::Ok, _) => (place.read, place.perhaps) = (Some((last.offset, operation)), None),
            (_, Kind::Poll) => place.perhaps = Some(last.offset),
            (_, _) => {}
        }
    }
    if row.kind == Kind::Poll {
        session.empty = Some(operation).filter(|_| is_empty && row.outcome == Outcome::Ok);
    }
}

/// Reports a skip or rewind between the reads of two operations.
fn between(case: &mut Case<'_>, row: &Row, key: u32, last: (i64, u32), next: (i64, u32), in_group: bool) {
    if next.0 <= last.0 {
        let anomaly = Anomaly::NonmonotonicPoll { in_group };
        let subject = Subject { offsets: &[next.0, last.0], operations: &[next.1], ..Subject::default() };
        case.find_in(anomaly, key, subject, |case| {
            let process = case.table.process(row.process);
            let (last, since) = last;
            let why = format!(
                "process {process} read offset {} of {} after an earlier poll had reached offset {last}",
                next.0,
                case.key(key)
            );
            (vec![case.row(since).last_line(), row.last_line()], why)
        });
    } else if let Some(skipped) = case.skipped(row, key, last.0, next.0) {
        passed_over(case, Anomaly::PollSkip { in_group }, row, key, skipped, (last.0, Some(last.1)), next);
    }
}

fn backwards(case: &mut Case<'_>, anomaly: Anomaly, row: &Row, key: u32, last: i64, next: (i64, u32)) {
    let subject = Subject { offsets: &[next.0, last], operations: &[next.1], ..Subject::default() };
    case.find_in(anomaly, key, subject, |case| {
        let process = case.table.process(row.process);
        let why = format!("process {process} read offset {} of {} right after offset {last}", next.0, case.key(key));
        (vec![row.last_line()], why)
    });
}

fn passed_over(
    case: &mut Case<'_>,
    anomaly: Anomaly,
    row: &Row,
    key: u32,
    skipped: i64,
    last: (i64, Option<u32>),
    next: (i64, u32),
) {
    let stands = case.logs.of(key).at(skipped);
    let subject = Subject {
        offsets: &[skipped, last.0],
        records: stands.as_slice(),
        operations: &[next.1],
        ..Subject::default()
    };
    case.find_in(anomaly, key, subject, |case| {
        let process = case.table.process(row.process);
        let value = stands.map_or(String::new(), |record| format!(", which holds {}", case.value(record)));
        let why = format!(
            "process {process} read offset {} of {} right after offset {}, skipping offset {skipped}{value}",
            next.0,
            case.key(key),
            last.0
        );
        let witness = stands.and_then(|record| case.logs.reader(record).or(case.table.records.sender(record)));
        let lines = last.1.into_iter().chain(witness).map(|operation| case.row(operation).last_line());
        (lines.chain([row.last_line()]).collect(), why)
    });
}

fn sends(case: &mut Case<'_>, session: &mut Session, here: &mut [Here], operation: u32, row: &Row) {
    if row.outcome == Outcome::Fail {
        return;
    }
    let table = case.table;
    let mut steps = 0;
    // Sent offsets are stored complemented, to distinguish them from offsets read in this operation.
    let apart = |offset: i64| Here { operation, offset: !offset };
    // A record in doubt may be written long after those that were sent later.
    let is_done = |sent: &Sent| row.outcome == Outcome::Ok || sent.offset().is_some();
    for sent in table.sends(row) {
        let Some(offset) = case.logs.stands(*sent) else { continue };
        let key = table.records.key(sent.record);
        let place = session.keys.entry(key).or_insert(NOWHERE);
        let Here { operation: at, offset: last } = here[key as usize];
        if at == operation && last < 0 {
            let last = !last;
            steps += 1;
            if offset <= last {
                sent_backwards(case, Anomaly::IntNonmonotonicSend, row, *sent, (last, None), offset);
            } else if is_done(sent) && case.skipped(row, key, last, offset).is_some() {
                case.find(Anomaly::IntSendSkip, key, |case| {
                    let process = case.table.process(row.process);
                    let why = format!(
                        "other producers wrote to {} between offsets {last} and {offset}, which process {process} \
                         sent in one operation",
                        case.key(key)
                    );
                    (vec![row.last_line()], why)
                });
            }
        } else {
            if let Some((last, since)) = place.sent {
                steps += 1;
                if offset <= last {
                    sent_backwards(case, Anomaly::NonmonotonicSend, row, *sent, (last, Some(since)), offset);
                }
            }
            let read = place.highest.filter(|(highest, reader)| offset < *highest && *reader != operation);
            if let Some((highest, reader)) = read.filter(|_| case.certain_place(row, *sent).is_some()) {
                let subject = Subject { offsets: &[offset, highest], ..Subject::default() };
                case.find_in(Anomaly::RealtimeOrder, key, subject, |case| {
                    let process = case.table.process(row.process);
                    let (value, key) = (case.value(sent.record), case.key(key));
                    let why = format!(
                        "process {process} read offset {highest} of {key} and then sent {value}, which has the lower \
                         offset {offset}"
                    );
                    (vec![case.row(reader).last_line(), row.asked.index, row.last_line()], why)
                });
            }
        }
        if is_done(sent) {
            here[key as usize] = apart(offset);
        }
    }
    case.judged(&ORDER, steps);
    for sent in table.sends(row).iter().filter(|sent| is_done(sent)) {
        let Some(offset) = case.logs.stands(*sent) else { continue };
        let place = session.keys.entry(table.records.key(sent.record)).or_insert(NOWHERE);
        place.sent = Some((offset, operation));
        if sent.offset().is_some() {
            place.acknowledged = place.sent;
        }
    }
}

fn sent_backwards(
    case: &mut Case<'_>,
    anomaly: Anomaly,
    row: &Row,
    sent: Sent,
    (last, since): (i64, Option<u32>),
    offset: i64,
) {
    let key = case.table.records.key(sent.record);
    let earlier = case.table.sends(since.map_or(row, |since| case.row(since))).iter();
    let earlier =
        earlier.filter(|one| case.table.records.key(one.record) == key && case.logs.stands(**one) == Some(last));
    let records: Vec<u32> = earlier.chain([&sent]).map(|one| one.record).collect();
    // A lost record leaves its offset to a later one, which is no reordering.
    if records.iter().all(|record| case.ledger.survives(*record)) {
        case.reordered.push(sent.record);
    }
    let subject = Subject { offsets: &[offset, last], records: &records, ..Subject::default() };
    case.find_in(anomaly, key, subject, |case| {
        let (process, value, key) = (case.table.process(row.process), case.value(sent.record), case.key(key));
        let why = format!(
            "process {process} sent {value} to {key} after the record at offset {last}, but it was written at offset \
             {offset}"
        );
        let reader = case.logs.reader(sent.record).filter(|_| sent.offset().is_none());
        let others = since.into_iter().chain(reader).map(|operation| case.row(operation).last_line());
        (others.chain([row.last_line()]).collect(), why)
    });
}

/// An offset lookup, to be checked against what the same process already knew.
struct LookUp {
    operation: u32,
    key: u32,
    start: i64,
    end: i64,
    /// `end` is the last stable offset.
    is_stable: bool,
}

impl LookUp {
    /// True if it is stale.
    fn against(&self, case: &mut Case<'_>, place: &Place) -> bool {
        let sent = place.acknowledged.filter(|_| !self.is_stable);
        let known = [
            (place.highest.map(|(offset, by)| (offset.saturating_add(1), by)), "had read", false),
            (place.looked_up.map(|(_, end, by)| (end, by)), "had looked up", false),
            (sent.map(|(offset, by)| (offset.saturating_add(1), by)), "had written", true),
        ];
        case.judged(&ENDS, u64::from(known.iter().any(|(known, ..)| known.is_some())));
        let stale = known.into_iter().find_map(|(known, how, acknowledged)| {
            known.filter(|(end, _)| self.end < *end).map(|known| (known, how, acknowledged))
        });
        if let Some(((end, by), how, by_acknowledgement)) = stale {
            self.find(case, by, by_acknowledgement, |process, key| {
                let LookUp { end: returned, .. } = self;
                format!(
                    "process {process} {how} {key} up to offset {end}, \
                     but a later lookup returned end offset {returned}"
                )
            });
            return true;
        }
        if let Some((start, _, by)) = place.looked_up.filter(|(start, ..)| self.start < *start) {
            self.find(case, by, false, |process, key| {
                let LookUp { start: returned, .. } = self;
                format!(
                    "process {process} looked up start offset {start} for {key}, but a later lookup returned {returned}"
                )
            });
            return true;
        }
        false
    }

    fn find(&self, case: &mut Case<'_>, by: u32, by_acknowledgement: bool, why: impl FnOnce(String, &str) -> String) {
        let record = case.table.sends(case.row(by)).first().map(|sent| sent.record).filter(|_| by_acknowledgement);
        let subject = Subject {
            offsets: &[self.end, self.start],
            records: record.as_slice(),
            operations: &[self.operation],
            ..Subject::default()
        };
        case.find_in(Anomaly::StaleRead { by_acknowledgement }, self.key, subject, |case| {
            let row = case.row(self.operation);
            let process = case.table.process(row.process).to_string();
            (vec![case.row(by).last_line(), row.asked.index, row.last_line()], why(process, case.key(self.key)))
        });
    }
}

/// Checks a process's commit against how far it has read.
fn committed(case: &mut Case<'_>, place: Option<&Place>, operation: u32, key: u32, offset: i64) {
    let Some((last, since)) = place.and_then(|place| place.read) else { return };
    let last = last.max(place.and_then(|place| place.perhaps).unwrap_or(last));
    if let Some(skipped) = case.skipped(case.row(operation), key, last, offset) {
        case.find(Anomaly::CommittedTooFar, key, |case| {
            let row = case.row(operation);
            let (process, key) = (case.table.process(row.process), case.key(key));
            let why = format!(
                "process {process} committed offset {offset} of {key} after reading only up to {last}: if it crashed \
                 now, offset {skipped} would never be processed"
            );
            (vec![case.row(since).last_line(), row.last_line()], why)
        });
    }
}

impl Case<'_> {
    /// The first offset strictly between `last` and `next` that is known to hold a record when `row` completes.
    pub(super) fn skipped(&self, row: &Row, key: u32, last: i64, next: i64) -> Option<i64> {
        let (log, from) = (self.logs.of(key), last.saturating_add(1));
        if next <= from {
            return None;
        }
        let is_intact = |offset: &i64| self.ledger.destroyed_at(key, *offset, log.at(*offset)).is_none();
        // Retention excuses a skip only if it came first.
        if let Some(start) = self.ledger.only_deleted_below(key, period(row).end) {
            let written = log.known_in(from.max(start), next).filter(|(_, record)| !is_refused(self.table, *record));
            return written.map(|(offset, _)| offset).find(is_intact);
        }
        let start = log.start_while(|asked| row.told.is_none_or(|told| !self.precedes(told, asked)));
        let deleted_later = log
            .known_in(from.max(start), next.min(log.start))
            .filter(|&(offset, record)| !log.is_in_hole(offset) && !is_refused(self.table, record));
        let after = |last: &i64| log.first_existing(last.saturating_add(1), next);
        deleted_later.map(|(offset, _)| offset).chain(std::iter::successors(after(&last), after)).find(is_intact)
    }
}
