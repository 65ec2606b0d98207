//! A healthy member stays in its group, and keeps each partition until it has given it up.
//!
//! A member is healthy from an assignment for as long as it polls regularly, and nothing happens to it or to a server.
//! What happens to other members does not matter. So unlike the rest of this invariant, it needs no quiet group.

use std::ops::Range;
use std::time::Duration;

use evidence::history::{Detail, Kind};
use evidence::{Outcome, Table};
use model::Time;
use model::sorted::SortedMap;

use super::SETTLED;
use crate::Clue;
use crate::history::available_after_healing::Calm;
use crate::ledger::Ledger;

/// From the start of one poll to that of the next. A simulated member's poll waits for up to a second.
const POLL_GAP_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
struct Member {
    /// The start of its last poll.
    polled: Option<Time>,
    /// The same for the last one that was late.
    polled_late: Option<Time>,
    /// The group and the time of its last assignment, unless it has lost its partitions since.
    assigned: Option<(u32, Time)>,
    /// Since when it has owned each key.
    owned: SortedMap<u32, Time>,
}

/// Finds a violation. After a fault, a member may wait on a dead connection for `reconnection`.
pub(super) fn violation(calm: &Calm, table: &Table, reconnection: Duration) -> Option<(String, Clue)> {
    let (ledger, windows) = (Ledger::new(table), calm.windows_of_servers());
    let mut members = SortedMap::<u32, Member>::new();
    // By group and key: the process that was given it last, and when.
    let mut newest = SortedMap::<(u32, u32), (u32, Time)>::new();
    for row in table.answered().iter().map(|&row| table.row(row)) {
        let (Some(began), Some(now)) = (row.asked.time, row.told.and_then(|completion| completion.time)) else {
            continue;
        };
        let member = members.entry(row.process).or_default();
        let is_healthy_since = |member: &Member, since: Time| {
            member.polled_late.is_none_or(|late| late + SETTLED < since)
                && ledger.client(row).name.is_some_and(|name| !calm.was_held_up(name, before(since, SETTLED)..now))
                && are_servers_calm(calm, &windows, since..now, SETTLED + reconnection)
        };
        let found = |group: u32, what: String| {
            let (process, group) = (table.process(row.process), table.groups.get(group));
            let why = format!("process {process} of group {group} {what}, although nothing had disturbed it");
            Some((why, Clue::Assignment { group: Some(group.into()), seen: now }))
        };
        match (row.kind, table.detail(row)) {
            (Kind::Subscribe, _) => *member = Member::default(),
            (Kind::Poll, _) => {
                if member.polled.replace(began).is_some_and(|last| last + POLL_GAP_MAX < began)
                    || began + POLL_GAP_MAX < now
                    || row.outcome != Outcome::Ok
                {
                    member.polled_late = Some(now);
                }
                let Some((group, _)) = member.assigned else { continue };
                for (key, _) in table.lists(row).filter(|(_, reads)| !reads.is_empty()) {
                    if let (Some(&since), Some(&(other, given))) = (member.owned.get(&key), newest.get(&(group, key)))
                        && other != row.process
                        && given < began
                        && is_healthy_since(member, since)
                    {
                        let (key, other, given) = (table.keys.get(key), table.process(other), seconds(given));
                        return found(group, format!("still read {key} after process {other} got it at {given:.3} s"));
                    }
                }
            }
            (Kind::Assigned, Some(Detail::Membership { group, keys, .. })) => {
                member.assigned = Some((*group, now));
                for &key in keys {
                    if !member.owned.contains_key(&key) {
                        member.owned.insert(key, now);
                        // A member that was held up may report an assignment that it has lost since.
                        newest.remove(&(*group, key));
                        newest.extend(is_healthy_since(member, now).then_some(((*group, key), (row.process, now))));
                    }
                }
            }
            (Kind::Revoked, Some(Detail::Membership { keys, .. })) => member.owned.retain(|key, _| !keys.contains(key)),
            (Kind::Lost, _) => {
                member.owned.clear();
                if let Some((group, since)) = member.assigned.take()
                    && is_healthy_since(member, since)
                {
                    return found(group, format!("was removed at {:.3} s", seconds(now)));
                }
            }
            _ => {}
        }
    }
    None
}

/// True if nothing has happened to the servers in this period, nor, once they have had a fault, for `margin` before it.
fn are_servers_calm(calm: &Calm, windows: &[(Time, Time)], period: Range<Time>, margin: Duration) -> bool {
    windows.iter().any(|&(from, to)| {
        let start = if from == Time::ZERO { period.start } else { before(period.start, margin) };
        from <= start && period.end < to && !calm.has_cluster_changed(start..period.end)
    })
}

fn before(time: Time, span: Duration) -> Time {
    Time::ZERO + time.since(Time::ZERO + span)
}

fn seconds(time: Time) -> f64 {
    time.since(Time::ZERO).as_secs_f64()
}
