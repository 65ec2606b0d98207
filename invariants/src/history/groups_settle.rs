//! A group settles, and every partition has an owner.
//!
//! Once a group has been undisturbed for [`SETTLED`], its assignment is stable and covers all subscribed keys. Violated
//! if a member then gains or loses a key, or a key has no owner. Disturbances are any start, end, crash, pause or
//! resumption in the simulation, any topic or leader change, and a member leaving because a transaction kept it from
//! polling for too long (KIP-62). Without such a quiet period, nothing is checked.
//!
//! Long timeouts make a group take longer to settle, but a member that has got its assignment must not be removed. Most
//! of the time that they allow is for a JoinGroup on a dead connection, so one that gets its response must not take it.

mod healthy_members;

use std::ops::Range;
use std::time::Duration;

use evidence::history::{Detail, Kind, Row};
use evidence::{Outcome, Table};
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use super::available_after_healing::Calm;
use crate::ledger::Ledger;
use crate::{Clue, Clues, Verdict};

/// The key of this invariant.
pub const NAME: &str = "a group settles, and every partition has an owner";

/// Longer than a member's JoinGroup timeout: the poll interval plus 5 s, as in Kafka's clients. Only that timeout tells
/// a member that its coordinator has lost power.
const SETTLED: Duration = Duration::from_secs(15);

/// The longest time between two polls of a simulated member. A transaction can take longer without any fault being
/// active: each connection that an earlier fault left half-open costs a request timeout when it is next used.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(8);

/// A client in a group.
#[derive(Default)]
struct Member {
    group: Option<u32>,
    generation: Option<i64>,
    first: Time,
    last: Time,
    /// When it subscribed, and when each overlong transaction ended.
    joined: Vec<Time>,
    wants: SortedSet<u32>,
    /// Each of its assignments, with its start time.
    had: Vec<(Time, SortedSet<u32>)>,
    /// From its last assignment until it found out that it was no longer a member.
    removals: Vec<Range<Time>>,
    /// A poll has returned an error.
    has_failed: bool,
}

/// By how much the timeouts of groups exceed the simulator's defaults.
#[derive(Clone, Copy)]
pub(crate) struct Longer {
    /// Until a member ends, is held up or is removed, the group waits for no session.
    pub(crate) while_all_live: Duration,
    /// Until the first fault of a server or of the network, no request is lost, and only sessions must expire.
    pub(crate) at_first: Duration,
    pub(crate) after_faults: Duration,
    /// For a JoinGroup or SyncGroup that has reached the coordinator.
    pub(crate) in_rebalance: Duration,
    /// How long a member may wait on a dead connection.
    pub(crate) reconnection: Duration,
    /// Between the polls of a healthy member. None if a broker may be late without a fault.
    pub(crate) poll_gap_max: Option<Duration>,
}

impl Member {
    /// A change at `time` itself belongs to the disturbance that ends the quiet period.
    fn had_before(&self, time: Time) -> Option<&SortedSet<u32>> {
        self.had.iter().rev().find(|(since, _)| *since < time).map(|(_, had)| had)
    }
}

pub(crate) fn judge(calm: &Calm, table: &Table, longer: Longer, clues: &mut Clues) -> Verdict {
    let (members, written) = (members(table), first_writes(table));
    let mut unrest: Vec<Time> = calm.unrest().to_vec();
    unrest.extend(members.iter().flat_map(|(_, member)| member.joined.iter().copied().chain([member.last])));
    unrest.sort_unstable();
    let departures = members.iter().flat_map(|(_, one)| one.removals.iter().map(|gone| gone.start).chain([one.last]));
    let first_departure = departures.chain(calm.first_holdup()).min();
    let mut judged = 0_u64;
    let ledger = Ledger::new(table);
    let mut broken =
        longer.poll_gap_max.and_then(|gap| healthy_members::violation(calm, table, &ledger, gap, longer.reconnection));
    for (from, to) in calm.windows_of_servers() {
        let rebalance_max = SETTLED + longer.in_rebalance;
        let longer = |end: Time| match from {
            Time::ZERO if first_departure.is_none_or(|at| end <= at) => longer.while_all_live,
            Time::ZERO => longer.at_first,
            _ => longer.after_faults,
        };
        let within = unrest.iter().copied().filter(|time| from < *time && *time < to);
        let bounds: Vec<Time> = [from].into_iter().chain(within).chain([to]).collect();
        for stretch in bounds.windows(2) {
            broken = broken.or_else(|| removed(table, &members, stretch[0] + SETTLED..stretch[1]));
            broken = broken.or_else(|| endless_rebalance(calm, stretch[0]..stretch[1], rebalance_max));
        }
        for stretch in bounds.windows(2).filter(|stretch| SETTLED + longer(stretch[1]) < stretch[1] - stretch[0]) {
            let (settled, end) = (stretch[0] + SETTLED + longer(stretch[1]), stretch[1]);
            broken = broken.or_else(|| never_formed(calm, table, &ledger, &members, settled..end));
            for group in members.iter().filter_map(|(_, member)| member.group).collect::<SortedSet<u32>>() {
                let present = || {
                    members.iter().filter(|(_, one)| one.group == Some(group) && one.first < settled && end <= one.last)
                };
                if present().next().is_none() {
                    continue;
                }
                judged += 1;
                broken = broken.or_else(|| disturbed(table, present(), group, (settled, end)));
                broken = broken.or_else(|| unowned(table, present(), (&members, &written), group, end));
            }
        }
    }
    let (broken, clue) = broken.unzip();
    clues.extend(clue.map(|clue| (NAME, clue)));
    let (outcome, detail) = match broken {
        Some(why) => (crate::Outcome::Broken, why),
        None if judged == 0 => (crate::Outcome::Unknown, "no group was undisturbed for long enough".into()),
        None => (crate::Outcome::Kept, format!("{judged} periods in which a group was undisturbed")),
    };
    Verdict { promise: NAME, outcome, detail, at: None }
}

/// A member waits for its connection behind all other clients, and no setting bounds that wait.
pub(crate) fn behind_a_connection_limit() -> Verdict {
    let detail = "a limit on connections can keep a member from its coordinator".into();
    Verdict { promise: NAME, outcome: crate::Outcome::Unknown, detail, at: None }
}

/// Finds an assignment change in an undisturbed group.
fn disturbed<'a>(
    table: &Table,
    mut members: impl Iterator<Item = &'a (u32, Member)>,
    group: u32,
    (settled, end): (Time, Time),
) -> Option<(String, Clue)> {
    members.find_map(|(process, member)| {
        let (at, _) = member.had.iter().find(|(at, _)| settled < *at && *at < end)?;
        let (process, group) = (table.process(*process), table.groups.get(group));
        let clue = Clue::Assignment { group: Some(group.into()), seen: *at };
        let at = (*at - Time::ZERO).as_secs_f64();
        Some((
            format!("the assignment of process {process} in group {group} changed at {at:.3} s without a cause"),
            clue,
        ))
    })
}

/// Finds a member that was assigned partitions and then removed from its group, both in this undisturbed period.
fn removed(table: &Table, members: &[(u32, Member)], period: Range<Time>) -> Option<(String, Clue)> {
    members.iter().find_map(|(process, member)| {
        let removal = member.removals.iter().find(|one| period.start < one.start && one.end < period.end)?;
        let (process, group) = (table.process(*process), table.groups.get(member.group?));
        let at = (removal.end - Time::ZERO).as_secs_f64();
        let clue = Clue::Assignment { group: Some(group.into()), seen: removal.end };
        Some((format!("process {process} was removed from group {group} at {at:.3} s without a cause"), clue))
    })
}

/// Finds a group that has assigned nothing in the whole run, although its coordinator has stopped refusing requests.
fn never_formed(
    calm: &Calm,
    table: &Table,
    ledger: &Ledger<'_>,
    members: &[(u32, Member)],
    period: Range<Time>,
) -> Option<(String, Clue)> {
    let mut present = members.iter().filter(|(_, one)| one.first < period.start && period.end <= one.last);
    present.find_map(|(process, member)| {
        let (group, key) = (ledger.group_of(*process)?, table.keys.get(*member.wants.first()?));
        let has_formed = members.iter().any(|(_, one)| one.group.is_some_and(|own| table.groups.get(own) == group));
        let is_refused = calm.refused_at.get(group).is_some_and(|at| member.first + SETTLED < *at);
        (!has_formed && !is_refused && !member.has_failed).then(|| {
            let why = format!("{key} had no owner in group {group}: no member was ever assigned a partition");
            (why, Clue::Assignment { group: Some(group.into()), seen: period.end })
        })
    })
}

/// Finds a rebalance that waited in this undisturbed period for longer than the session of any dead member can last.
fn endless_rebalance(calm: &Calm, period: Range<Time>, wait_max: Duration) -> Option<(String, Clue)> {
    // A coordinator expires no session while it cannot write.
    if calm.failed_directories.iter().any(|failed| failed.start < period.end && period.start < failed.end) {
        return None;
    }
    calm.rebalance_waits.iter().find_map(|(group, wait)| {
        let (from, to) = (wait.start.max(period.start), wait.end.min(period.end));
        let (length, start) = (to.since(from).as_secs_f64(), from.since(Time::ZERO).as_secs_f64());
        (wait_max < to.since(from)).then(|| {
            let why = format!(
                "a rebalance of group {group} waited for {length:.1} s from {start:.1} s without a disturbance, which \
                 is longer than the session of a dead member"
            );
            (why, Clue::Assignment { group: Some(group.as_str().into()), seen: to })
        })
    })
}

/// Finds a subscribed key without an owner.
fn unowned<'a>(
    table: &Table,
    present: impl Iterator<Item = &'a (u32, Member)>,
    (members, written): (&[(u32, Member)], &SortedMap<u32, Time>),
    group: u32,
    end: Time,
) -> Option<(String, Clue)> {
    let (mut wanted, mut had) = (SortedSet::new(), SortedSet::new());
    for (_, member) in present {
        wanted.extend(&member.wants);
        had.extend(member.had_before(end).into_iter().flatten());
    }
    // A member lists its keys when it subscribes. A write shows that a topic has got another partition since.
    let topic = |key: u32| table.keys.get(key).rsplit_once('/').map(|(topic, _)| topic);
    let topics: SortedSet<_> = wanted.iter().map(|key| topic(*key)).collect();
    let added = written.iter().filter(|(key, at)| **at < end && topics.contains(&topic(**key)));
    wanted.extend(added.map(|(key, _)| *key));
    let lacking = wanted.difference(&had).next()?;
    let owner = last_owner(members, group, *lacking, end);
    let last = owner.map_or_else(
        || "it was never assigned to a member".into(),
        |(process, until, gave_up)| {
            let (process, until) = (table.process(process), (until - Time::ZERO).as_secs_f64());
            let what = if gave_up { "gave it up" } else { "was last seen" };
            format!("process {process} owned it and {what} at {until:.1} s")
        },
    );
    let (key, group, rest) = (table.keys.get(*lacking), table.groups.get(group), SETTLED.as_secs());
    let clue = match owner {
        Some((_, since, _)) => Clue::Abandoned { group: group.into(), since, seen: end },
        None => Clue::Assignment { group: Some(group.into()), seen: end },
    };
    Some((format!("{key} had no owner in group {group} at least {rest} s after the last disturbance: {last}"), clue))
}

/// A key's last owner before `end`, when its ownership ended, and whether it gave the key up rather than went silent.
fn last_owner(members: &[(u32, Member)], group: u32, key: u32, end: Time) -> Option<(u32, Time, bool)> {
    let owners = members.iter().filter(|(_, member)| member.group == Some(group)).filter_map(|(process, member)| {
        let last = member.had.iter().rposition(|(since, had)| *since < end && had.contains(&key))?;
        let gave_up = member.had.get(last + 1).map(|(at, _)| *at);
        Some((*process, gave_up.unwrap_or(member.last), gave_up.is_some()))
    });
    owners.max_by_key(|(_, until, _)| *until)
}

/// When each key first acknowledged a write.
fn first_writes(table: &Table) -> SortedMap<u32, Time> {
    let mut first = SortedMap::new();
    for row in table.answered().iter().map(|&row| table.row(row)).filter(|row| row.outcome == Outcome::Ok) {
        let Some(time) = row.told.and_then(|completion| completion.time) else { continue };
        for sent in table.sends(row).iter().filter(|sent| sent.offset().is_some()) {
            first.entry(table.records.key(sent.record)).or_insert(time);
        }
    }
    first
}

/// Every member with its process. A process that subscribes again, as after it was fenced, is a new member.
fn members(table: &Table) -> Vec<(u32, Member)> {
    let time = |row: &Row| row.told.and_then(|completion| completion.time).or(row.asked.time).unwrap_or_default();
    let mut members: SortedMap<u32, Member> = SortedMap::new();
    let mut ended = Vec::new();
    for row in table.answered().iter().map(|&operation| table.row(operation)) {
        match (row.kind, table.detail(row)) {
            (Kind::Subscribe, Some(Detail::Keys(keys))) if row.outcome == Outcome::Ok => {
                let first = row.asked.time.unwrap_or_default();
                let member =
                    Member { first, joined: vec![first], wants: keys.iter().copied().collect(), ..Member::default() };
                ended.extend(members.insert(row.process, member).map(|before| (row.process, before)));
            }
            (Kind::Assigned | Kind::Revoked | Kind::Lost, Some(Detail::Membership { group, generation, keys })) => {
                let Some(member) = members.get_mut(&row.process) else { continue };
                member.group = Some(*group);
                // A member reports the same assignment again when it restarts reading.
                let is_again = row.kind == Kind::Assigned && member.generation == Some(*generation);
                if is_again && member.had.last().is_some_and(|(_, had)| keys.iter().all(|key| had.contains(key))) {
                    continue;
                }
                member.generation = Some(*generation);
                if let (Kind::Lost, Some((assigned, _))) = (row.kind, member.had.last()) {
                    member.removals.push(*assigned..time(row));
                }
                let mut had = member.had.last().map(|(_, had)| had.clone()).unwrap_or_default();
                if row.kind == Kind::Assigned {
                    had.extend(keys);
                } else {
                    keys.iter().for_each(|key| _ = had.remove(key));
                }
                member.had.push((time(row), had));
            }
            (Kind::Txn, _) if row.asked.time.is_some_and(|began| began + POLL_INTERVAL_MAX < time(row)) => {
                members.entry(row.process).and_modify(|member| member.joined.push(time(row)));
            }
            _ => {}
        }
        if let Some(member) = members.get_mut(&row.process) {
            member.last = member.last.max(time(row));
            member.has_failed |= row.kind == Kind::Poll && row.outcome == Outcome::Fail;
        }
    }
    ended.into_iter().chain(members).collect()
}

#[cfg(test)]
mod tests {

    use super::*;

    /// When a member joins whose transaction begins at 1 s and takes this long.
    fn joins(seconds: u64) -> Vec<Time> {
        let operations = [
            ("invoke", "subscribe", r#"["orders/0"]"#, 0),
            ("ok", "subscribe", r#"["orders/0"]"#, 0),
            ("invoke", "txn", r#"[["send","results/0",1]]"#, 1),
            ("ok", "txn", r#"[["send","results/0",[0,1]]]"#, 1 + seconds),
        ];
        members_of(operations).into_iter().flat_map(|(_, member)| member.joined).collect()
    }

    fn members_of<'a>(operations: impl IntoIterator<Item = (&'a str, &'a str, &'a str, u64)>) -> Vec<(u32, Member)> {
        let mut lines = vec![r#"{"history":1}"#.to_owned()];
        for (index, (kind, action, value, at)) in operations.into_iter().enumerate() {
            let time = at * 1_000_000_000;
            lines.push(format!(
                r#"{{"index":{index},"process":0,"type":"{kind}","f":"{action}","value":{value},"time":{time}}}"#
            ));
        }
        let table = Table::read(lines.join("\n").as_bytes()).unwrap();
        members(&table)
    }

    #[test]
    fn resubscribing_does_not_erase_earlier_ownership() {
        let (keys, assignment) = (r#"["orders/0"]"#, r#"{"group":"g","generation":1,"keys":["orders/0"]}"#);
        let steps = [("subscribe", keys, 0), ("assigned", assignment, 1), ("subscribe", keys, 60)];
        let members = members_of(
            steps.into_iter().flat_map(|(action, value, at)| ["invoke", "ok"].map(|kind| (kind, action, value, at))),
        );
        let owned = members.iter().filter_map(|(_, member)| member.had_before(Time::ZERO + Duration::from_secs(30)));
        assert_eq!(owned.flatten().count(), 1);
    }

    #[test]
    fn a_member_that_gives_up_a_key_as_it_leaves_has_owned_it_until_then() {
        let (keys, assignment) = (r#"["orders/0"]"#, r#"{"group":"g","generation":1,"keys":["orders/0"]}"#);
        let steps = [("subscribe", keys, 0), ("assigned", assignment, 1), ("revoked", assignment, 60)];
        let members = members_of(
            steps.into_iter().flat_map(|(action, value, at)| ["invoke", "ok"].map(|kind| (kind, action, value, at))),
        );
        let owned = |seconds| members[0].1.had_before(Time::ZERO + Duration::from_secs(seconds)).map(SortedSet::len);
        assert_eq!([owned(60), owned(61)], [Some(1), Some(0)]);
    }

    #[test]
    fn only_a_transaction_that_outlasts_the_poll_interval_explains_a_rebalance() {
        assert_eq!(joins(8), [Time::ZERO]);
        assert_eq!(joins(9), [Time::ZERO, Time::ZERO + Duration::from_secs(10)]);
    }
}
