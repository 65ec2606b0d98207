//! A member resumes at its group's committed offset.
//!
//! Violated if a member starts reading a newly assigned key below the committed offset, or skips records above it, and
//! no concurrent commit explains that. Checked only in simulations, where members never seek. Not checked for a
//! recreated topic, whose offsets were deleted, or on a real cluster whose claims allow the loss of committed records.
//! The ledger excuses a commit that was lost, a committed offset that was out of range, and skipping a transaction that
//! was aborted because its decision was lost.
//!
//! Excused if no member with a live session polled an assigned partition for `offsets.retention.minutes` since that
//! commit. An older offset is also excused if a fault damaged the only copy of `__consumer_offsets` between commit and
//! lookup. So is any start if a clock was wrong in that time and the group's generations started over, showing that it
//! expired.

use std::ops::Range;
use std::time::Duration;

use evidence::history::{Detail, Kind};
use evidence::internal::Replaced;
use evidence::{Excuse, Excused, Key, Outcome};
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use super::case::Case;
use crate::ledger::Reread;
use crate::watch::describe_excuses;
use crate::{Clue, Clues, Verdict};

const NAME: &str = "a member goes on where its group had committed";

/// Where a member started reading a newly assigned key.
struct Beginning {
    poll: u32,
    group: u32,
    key: u32,
    offset: i64,
    /// It fetched the committed offset between these times.
    from: u64,
    to: u64,
}

#[derive(Clone, Copy)]
struct Commit {
    offset: i64,
    from: u64,
    /// `u64::MAX` if there was no response.
    to: u64,
}

/// A process's assigned keys, and those that it has not read yet.
#[derive(Clone, Default)]
struct Member {
    polled: u64,
    group: u32,
    has: SortedSet<u32>,
    given: SortedMap<u32, (u32, u64)>,
    /// When it last subscribed, and the keys that it had until then.
    had: (u64, SortedSet<u32>),
}

/// When a group had members with partitions.
#[derive(Default)]
struct Activity {
    last: Option<u64>,
    /// The times without any that were long enough for its offsets to expire.
    gaps: Vec<Range<u64>>,
    /// The last generation that assigned each key.
    generations: SortedMap<u32, i64>,
    /// When a key got a new owner without a higher generation.
    restarts: Vec<Time>,
}

impl Activity {
    fn note(&mut self, now: u64, retention: Duration) {
        self.gaps.extend(self.last.filter(|last| retention <= Time(now).since(Time(*last))).map(|last| last..now));
        self.last = self.last.max(Some(now));
    }

    /// Why and when the group may have lost an offset to `offsets.retention.minutes`, between its commit and a lookup.
    fn expiry(
        &self,
        during: &Range<Time>,
        retention: Duration,
        wrong_clocks: &[Range<Time>],
    ) -> Option<(Excuse, Range<Time>)> {
        let mut gaps = self.gaps.iter().map(|gap| Time(gap.start)..Time(gap.end));
        if let Some(gap) = gaps.find(|gap| retention <= gap.end.since(during.start) && gap.end <= during.end) {
            return Some((Excuse::ExpiredOffsets, gap));
        }
        let has_expired = |wrong: &&Range<Time>| {
            let since = wrong.start.max(during.start);
            during.start <= wrong.end && self.restarts.iter().any(|at| (since..=during.end).contains(at))
        };
        let wrong = wrong_clocks.iter().find(has_expired).filter(|_| retention < Duration::MAX)?;
        Some((Excuse::WrongClock, wrong.start..during.end))
    }
}

/// The offsets that members read again because their group's committed offset had expired.
pub(crate) fn rereads(case: &Case<'_>, retention: Duration, wrong_clocks: &[Range<Time>]) -> Vec<Reread> {
    if retention == Duration::MAX {
        return Vec::new();
    }
    let (commits, (beginnings, groups)) = (commits(case), beginnings(case, retention));
    let reread = |&Beginning { group, key, offset, from, to, .. }: &Beginning| {
        let commits = commits.get(&(group, key))?;
        let last = last_completed(commits, from).filter(|last| offset < last.offset)?;
        let (excuse, expired) = groups[&group].expiry(&(Time(last.from)..Time(to)), retention, wrong_clocks)?;
        let end = commits.iter().filter(|commit| commit.from <= to).map(|commit| commit.offset).max()?;
        Some(Reread { group, key, offsets: offset..end, began: Time(to), allowance: (excuse, expired.start) })
    };
    beginnings.iter().filter_map(reread).collect()
}

/// The last commit that had certainly completed at this time.
fn last_completed(commits: &[Commit], time: u64) -> Option<&Commit> {
    commits.iter().filter(|commit| commit.to < time).max_by_key(|commit| commit.from)
}

pub(crate) fn judge(
    case: &Case<'_>,
    remade: &SortedSet<String>,
    retention: Duration,
    wrong_clocks: &[Range<Time>],
    damaged_offsets: Option<&Excused>,
    clues: &mut Clues,
    excused: &mut Vec<Excused>,
) -> Verdict {
    let (commits, (beginnings, groups)) = (commits(case), beginnings(case, retention));
    let (mut judged, mut broken, mut allowed) = (0_u64, None, Vec::new());
    for beginning in beginnings {
        let Some(commits) = commits.get(&(beginning.group, beginning.key)) else { continue };
        let topic = case.key(beginning.key).rsplit_once('/').map_or("", |(topic, _)| topic);
        let last = last_completed(commits, beginning.from);
        let Some(last) =
            last.filter(|_| !remade.contains(topic) && !case.ledger.unobserved_terms(beginning.key, None).may_vanish())
        else {
            continue;
        };
        judged += 1;
        let may_hold = commits.iter().filter(|commit| commit.from <= beginning.to && last.from <= commit.to);
        let poll = case.row(beginning.poll);
        let explains = |commit: &Commit| {
            commit.offset <= beginning.offset
                && case.skipped(poll, beginning.key, commit.offset - 1, beginning.offset).is_none()
        };
        if broken.is_none() && !may_hold.clone().any(explains) {
            let (group, key) = (case.table.groups.get(beginning.group), case.key(beginning.key));
            let during = Time(last.from)..Time(beginning.to);
            let out_of_range = |&Commit { offset, from, to }: &Commit| {
                // A commit without a response does not stay a candidate once the group has committed after the loss.
                let is_superseded = |loss: Time| to == u64::MAX && from < last.from && loss.0 < last.from;
                // It may skip a committed transaction whose marker was lost.
                let first = |loss: &Replaced| if offset < beginning.offset { loss.stable } else { loss.offsets.start };
                let reset = case.ledger.reset(poll, beginning.key, offset).filter(|_| offset < beginning.offset);
                let reused = || {
                    let skipped = case.skipped(poll, beginning.key, offset - 1, beginning.offset)?;
                    let record = case.logs.of(beginning.key).at(skipped);
                    let reused = case.ledger.reused(beginning.key, skipped, record, during.end);
                    reused.or_else(|| case.ledger.reversed(record?, during.end))
                };
                reset.or_else(reused).or_else(|| {
                    case.ledger.replaced(beginning.key, during.end, |one| {
                        !is_superseded(one.until)
                            && (!one.offsets.is_empty() && (first(one)..=one.offsets.end).contains(&offset)
                                || one.undeleted.contains(&offset))
                    })
                })
            };
            if let Some((excuse, at)) =
                case.ledger.lost_offsets(group, &during).or_else(|| may_hold.clone().find_map(out_of_range))
            {
                allowed.push(Excused::new(excuse, None, Some(key.into()), at, during.end));
                continue;
            }
            if let Some((excuse, during)) = groups[&beginning.group].expiry(&during, retention, wrong_clocks) {
                allowed.push(Excused::new(excuse, None, Some(key.into()), during.start, during.end));
                continue;
            }
            let may_be_lost = |damage: &&Excused| (last.from..=beginning.to).contains(&damage.from.0);
            if let Some(damage) = damaged_offsets.filter(may_be_lost).filter(|_| beginning.offset < last.offset) {
                let (node, log) = (damage.node.clone(), damage.partition.clone());
                allowed.push(Excused::new(damage.excuse, node, log, damage.from, Time(beginning.to)));
                continue;
            }
            let (process, offset) = (case.table.process(poll.process), beginning.offset);
            clues.insert(
                NAME,
                Clue::CommittedOffset { group: group.into(), key: Key(key.into()), seen: Time(beginning.to) },
            );
            broken = Some(format!(
                "process {process} of group {group} was assigned {key} and started at offset {offset}, but the \
                 committed offset was {}",
                last.offset
            ));
        }
    }
    let (outcome, detail) = match (broken, describe_excuses(&allowed)) {
        (Some(why), _) => (crate::Outcome::Broken, why),
        (None, Some(excuses)) => (crate::Outcome::Allowed, excuses),
        (None, None) if judged == 0 => (crate::Outcome::Unknown, "no member resumed from a committed offset".into()),
        (None, None) => (crate::Outcome::Kept, format!("{judged} partitions resumed from a committed offset")),
    };
    excused.extend(allowed);
    Verdict { promise: NAME, outcome, detail, at: None }
}

fn commits(case: &Case<'_>) -> SortedMap<(u32, u32), Vec<Commit>> {
    let mut commits: SortedMap<(u32, u32), Vec<Commit>> = SortedMap::new();
    for row in case.table.rows().iter().filter(|row| row.kind == Kind::Commit && row.outcome != Outcome::Fail) {
        let Some(Detail::Offsets { group, offsets }) = case.table.detail(row) else { continue };
        let completion = row.told.filter(|_| row.outcome == Outcome::Ok);
        let (from, to) = (case.when(row.asked), completion.map_or(u64::MAX, |completion| case.when(completion)));
        for &(key, offset) in offsets {
            commits.entry((*group, key)).or_default().push(Commit { offset, from, to });
        }
    }
    commits
}

fn beginnings(case: &Case<'_>, retention: Duration) -> (Vec<Beginning>, SortedMap<u32, Activity>) {
    let table = case.table;
    let mut members = vec![Member::default(); table.process_count()];
    let (mut beginnings, mut groups) = (Vec::new(), SortedMap::<u32, Activity>::new());
    for (operation, row) in table.answered().iter().map(|&operation| (operation, table.row(operation))) {
        let (Some(completion), process) = (row.told, row.process) else { continue };
        let member = &mut members[process as usize];
        match (row.kind, table.detail(row)) {
            (Kind::Poll, _) => {
                for (key, reads) in table.lists(row) {
                    let Some(first) = reads.first() else { continue };
                    let Some((group, from)) = member.given.remove(&key) else { continue };
                    let to = case.when(completion);
                    beginnings.push(Beginning { poll: operation, group, key, offset: first.offset, from, to });
                }
                member.polled = case.when(row.asked);
                if !member.has.is_empty() && !case.ledger.is_cut_off(row) {
                    groups.entry(member.group).or_default().note(member.polled, retention);
                }
            }
            // The process may have replaced its consumer. If not, it lists its keys again at the same time.
            (Kind::Subscribe, _) => member.had = (case.when(completion), std::mem::take(&mut member.has)),
            (Kind::Assigned, Some(Detail::Membership { group, keys, generation })) => {
                if member.had.0 == case.when(completion) {
                    member.has.extend(std::mem::take(&mut member.had.1));
                }
                let activity = groups.entry(*group).or_default();
                for key in keys.iter().filter(|key| !member.has.contains(key)) {
                    if Some(*generation) <= activity.generations.insert(*key, *generation) {
                        activity.restarts.push(Time(case.when(completion)));
                    }
                }
                // It fetched the offset within the poll that reported the assignment.
                let given =
                    keys.iter().filter(|key| !member.has.contains(key)).map(|key| (*key, (*group, member.polled)));
                member.given.extend(given);
                member.has.extend(keys);
                member.group = *group;
                if !case.ledger.is_cut_off(row) {
                    activity.note(case.when(completion), retention);
                }
            }
            (Kind::Revoked | Kind::Lost, Some(Detail::Membership { keys, .. })) => {
                for key in keys {
                    member.has.remove(key);
                    member.given.remove(key);
                }
            }
            _ => {}
        }
    }
    (beginnings, groups)
}
