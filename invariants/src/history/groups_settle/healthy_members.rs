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

#[derive(Default)]
struct Member {
    /// The start of its last poll. None before the first one since it has subscribed.
    polled: Option<Time>,
    /// When it was last seen to be late for a poll, or an operation of it failed.
    late_at: Option<Time>,
    /// The group, the generation and the time of its last assignment, unless it has lost its partitions since.
    assigned: Option<(u32, i64, Time)>,
    /// Since when it has owned each key.
    owned: SortedMap<u32, Time>,
}

/// Finds a violation. After a fault, a member may wait on a dead connection for `reconnection`.
pub(super) fn violation(
    calm: &Calm,
    table: &Table,
    ledger: &Ledger<'_>,
    poll_gap_max: Duration,
    reconnection: Duration,
) -> Option<(String, Clue)> {
    let windows = calm.windows_of_servers();
    // By client, because it goes on as another process after an operation with an unknown outcome.
    let mut members = SortedMap::<&str, Member>::new();
    // By group and key: the client that was given it last, and when.
    let mut newest = SortedMap::<(u32, u32), (&str, Time)>::new();
    for row in table.answered().iter().map(|&row| table.row(row)) {
        let (Some(name), Some(began), Some(now)) =
            (ledger.client(row).name, row.asked.time, row.told.and_then(|completion| completion.time))
        else {
            continue;
        };
        let member = members.entry(name).or_default();
        if member.polled.is_some_and(|last| poll_gap_max < now.since(last))
            || row.kind == Kind::Poll && row.outcome != Outcome::Ok
        {
            member.late_at = Some(now);
        }
        let is_healthy_since = |member: &Member, since: Time| {
            member.late_at.is_none_or(|late| late + SETTLED < since)
                && !calm.was_held_up(name, before(since, SETTLED)..now)
                && are_servers_calm(calm, &windows, since..now, SETTLED + reconnection)
        };
        let found = |group: u32, what: String| {
            let group = table.groups.get(group);
            let why = format!("{name} of group {group} {what}, although nothing had disturbed it");
            Some((why, Clue::Assignment { group: Some(group.into()), seen: now }))
        };
        match (row.kind, table.detail(row)) {
            (Kind::Subscribe, _) => *member = Member { late_at: member.late_at, ..Member::default() },
            (Kind::Poll, _) => {
                member.polled = Some(began);
                let Some((group, ..)) = member.assigned else { continue };
                // A member gives partitions up in a poll, and only then may another one get them.
                for (&key, &since) in &member.owned {
                    if let Some(&(other, given)) = newest.get(&(group, key))
                        && other != name
                        && given < began
                        && is_healthy_since(member, since)
                    {
                        let (key, given) = (table.keys.get(key), seconds(given));
                        return found(group, format!("still owned {key} after {other} got it at {given:.3} s"));
                    }
                }
            }
            // Without a poll, or in the same generation, it only repeats an assignment of unknown age.
            (Kind::Assigned, Some(Detail::Membership { group, generation, keys })) if member.polled.is_some() => {
                if member.assigned.is_some_and(|(_, known, _)| known == *generation) && member.owned.len() == keys.len()
                {
                    continue;
                }
                member.assigned = Some((*group, *generation, now));
                for &key in keys {
                    if !member.owned.contains_key(&key) {
                        member.owned.insert(key, now);
                        // A member that was held up may report an assignment that it has lost since.
                        newest.remove(&(*group, key));
                        newest.extend(is_healthy_since(member, now).then_some(((*group, key), (name, now))));
                    }
                }
            }
            (Kind::Assigned, _) => member.late_at = Some(now),
            (Kind::Revoked, Some(Detail::Membership { keys, .. })) => member.owned.retain(|key, _| !keys.contains(key)),
            (Kind::Lost, _) => {
                member.owned.clear();
                if let Some((group, _, since)) = member.assigned.take()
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
