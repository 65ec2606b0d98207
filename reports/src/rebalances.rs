//! The rebalances of each group, as its members saw them. So they are also known for a real cluster.
//!
//! A rebalance is a new generation, or a new group epoch in KIP-848. It lasts from the join or leave that caused it, or
//! else from the first member's reaction, until the last member has its partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use evidence::audit::Audit;
use evidence::internal::MemberEvent;
use evidence::{Annotation, Entry, What};
use model::Time;
use model::sorted::SortedMap;

/// With Kafka's defaults, a group has formed by then.
const FORMING_MAX: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(crate) struct Rebalance {
    pub(crate) generation: i32,
    pub(crate) from: Time,
    pub(crate) to: Time,
    /// By what they did: the members that caused it.
    causes: SortedMap<&'static str, Vec<String>>,
    first_assigned: Time,
    /// Only the first members of the group have caused it.
    is_start: bool,
    /// A member gave up partitions with its assignment, which takes another rebalance in the cooperative protocol.
    needs_second_round: bool,
    is_second_round: bool,
    /// A member got partitions in it.
    has_gains: bool,
}

impl Rebalance {
    fn add_cause(&mut self, what: &'static str, member: &str) {
        let members = self.causes.entry(what).or_default();
        if !members.iter().any(|known| known == member) {
            members.push(member.into());
        }
    }

    pub(crate) fn reason(&self) -> String {
        let mut causes = Vec::from_iter(&self.causes);
        causes.sort_by_key(|(what, _)| what.ends_with("joined"));
        let causes = causes.into_iter().map(|(what, members)| match &members[..] {
            [first, others @ ..] if 1 < others.len() => format!("{first} and {} more {what}", others.len()),
            _ => format!("{} {what}", members.join(" and ")),
        });
        match causes.collect::<Vec<_>>().join("; ") {
            reason if !reason.is_empty() => reason,
            _ if self.is_second_round => "second round, for the revoked partitions".into(),
            _ => "no member saw a cause, as when partitions or the coordinator change".into(),
        }
    }
}

/// Something that belongs to the first rebalance after the member's last one.
struct Cause<'a> {
    member: &'a str,
    /// None for a revocation, which only shows when the rebalance began.
    what: Option<&'static str>,
    next: usize,
    not_before: Time,
    /// The coordinator knew of it at `not_before`.
    is_beginning: bool,
}

#[derive(Default)]
struct Member {
    is_running: bool,
    is_static: bool,
    silence: Duration,
    /// Since when it waits for an assignment, and the verb for that.
    joining: Option<(Time, &'static str)>,
    /// The place of the rebalance after the last one that it took part in.
    next: usize,
    assigned_at: Time,
    exceeded_poll_interval: bool,
    /// Its last refused heartbeat got ILLEGAL_GENERATION, so the coordinator still knew it.
    missed_generation: bool,
}

#[derive(Default)]
pub(crate) struct Group<'a> {
    all: Vec<Rebalance>,
    by_generation: SortedMap<i32, usize>,
    members: SortedMap<&'a str, Member>,
    causes: Vec<Cause<'a>>,
    /// When the first fault began after its first member had started.
    disturbed: Option<Time>,
    /// Its members have read everything, and are closing.
    is_over: bool,
}

/// Empty for a run of a release that did not trace members.
pub(crate) fn groups(entries: &[Entry]) -> BTreeMap<String, Group<'_>> {
    let (mut groups, mut is_quiet) = (BTreeMap::<String, Group<'_>>::new(), false);
    for Entry { time, node, what, .. } in entries {
        match what {
            What::QuietBegan { .. } => is_quiet = true,
            What::FaultBegan { .. } => groups.values_mut().for_each(|group| _ = group.disturbed.get_or_insert(*time)),
            What::NodeCrashed | What::PowerLost | What::NodeStopped { .. } => {
                groups.values_mut().for_each(|group| group.depart(&node.0, *time, "died and timed out"));
            }
            what if let Some(Audit::Refused { key, request, error }) = Audit::of(what) => {
                let member = groups.get_mut(&key).and_then(|group| group.members.get_mut(&*node.0));
                if let Some(member) = member.filter(|_| request == "Heartbeat") {
                    member.missed_generation = error == "IllegalGeneration";
                }
            }
            what if let Some(Annotation::Member { group, event }) = what.annotation() => {
                let group = groups.entry(group).or_default();
                group.is_over |= is_quiet && event == MemberEvent::Closes;
                if !group.is_over {
                    group.observe(&node.0, *time, event);
                }
            }
            _ => {}
        }
    }
    groups.values_mut().for_each(Group::attribute);
    groups
}

impl<'a> Group<'a> {
    /// Without those in which the group formed.
    pub(crate) fn rebalances(&self) -> impl Iterator<Item = &Rebalance> {
        self.all.iter().filter(|rebalance| !rebalance.is_start)
    }

    /// When it had formed, or a fault came before that. A group that is slow to form counts from its first join.
    pub(crate) fn started(&self) -> Option<Time> {
        let formed = self.all.iter().filter(|rebalance| rebalance.is_start).map(|rebalance| rebalance.to).max();
        let joined = self.all.first().map(|first| first.from);
        let is_slow = |joined: &Time| formed.is_some_and(|formed| FORMING_MAX < formed.since(*joined));
        formed.into_iter().chain(joined.filter(is_slow)).chain(self.disturbed).min()
    }

    fn observe(&mut self, name: &'a str, now: Time, event: MemberEvent) {
        let member = self.members.entry(name).or_default();
        let mut cause = |what, not_before, is_beginning| {
            self.causes.push(Cause { member: name, what, next: member.next, not_before, is_beginning });
        };
        match event {
            MemberEvent::Joins { is_static, silence_ms } => {
                let (silence, joining) = (Duration::from_millis(silence_ms), Some((now, "joined")));
                *member = Member { is_running: true, is_static, silence, joining, ..Member::default() };
                self.causes.retain(|cause| !(is_static && cause.member == name && now < cause.not_before));
            }
            MemberEvent::Closes if member.is_static => self.depart(name, now, "stayed away for a whole session"),
            MemberEvent::Closes => {
                cause(Some("left"), now, true);
                member.is_running = false;
            }
            MemberEvent::ExceedsPollInterval => member.exceeded_poll_interval = true,
            MemberEvent::Revoked { .. } => cause(None, now, true),
            MemberEvent::Lost { .. } => {
                let what = match member {
                    Member { exceeded_poll_interval: true, .. } => "exceeded max.poll.interval.ms",
                    Member { missed_generation: true, .. } => "missed a generation",
                    _ => "timed out",
                };
                cause(Some(what), member.assigned_at, false);
                (member.joining, member.missed_generation) = (Some((now, "rejoined")), false);
            }
            MemberEvent::Assigned { generation, gained, .. } => self.assign(name, now, generation, gained),
            _ => {}
        }
        // An empty group does not rebalance until a member joins.
        if self.members.values().all(|member| !member.is_running) {
            let pending = self.causes.iter_mut().filter(|cause| self.all.len() <= cause.next);
            pending.for_each(|cause| cause.is_beginning = false);
        }
    }

    /// A member goes silent without leaving.
    fn depart(&mut self, name: &'a str, now: Time, what: &'static str) {
        if let Some(member) = self.members.get_mut(name).filter(|member| member.is_running) {
            member.is_running = false;
            let (next, not_before) = (member.next, now + member.silence);
            self.causes.push(Cause { member: name, what: Some(what), next, not_before, is_beginning: false });
        }
    }

    fn assign(&mut self, name: &'a str, now: Time, generation: i32, gained: usize) {
        let member = self.members.entry(name).or_default();
        let joining = member.joining.take();
        // The generations start over in a group that has expired or was lost.
        if let Some(((joined, _), last)) = joining.zip(self.all.last())
            && !member.is_static
            && last.first_assigned < joined
            && generation < last.generation + i32::from(member.next == 0 || member.next == self.all.len())
        {
            self.by_generation.clear();
        }
        let place = *self.by_generation.entry(generation).or_insert(self.all.len());
        if place == self.all.len() {
            let (causes, is_start, needs_second_round, is_second_round, has_gains) = Default::default();
            let (from, to, first_assigned) = (now, now, now);
            self.all.push(Rebalance {
                generation,
                from,
                to,
                causes,
                first_assigned,
                is_start,
                needs_second_round,
                is_second_round,
                has_gains,
            });
        }
        (member.next, member.assigned_at, member.exceeded_poll_interval) = (place + 1, now, false);
        let (formed, rebalance) = (self.all[0].first_assigned, &mut self.all[place]);
        match joining {
            // It has its old place back, without a rebalance.
            Some((joined, _)) if rebalance.first_assigned < joined => {
                return self.causes.retain(|cause| cause.member != name || cause.next <= place);
            }
            Some((joined, what)) => {
                rebalance.is_start |= joined <= formed;
                rebalance.from = rebalance.from.min(joined);
                rebalance.add_cause(what, name);
            }
            None => {}
        }
        let has_revoked =
            self.causes.last().is_some_and(|last| (last.member, last.what, last.not_before) == (name, None, now));
        rebalance.needs_second_round |= has_revoked;
        rebalance.has_gains |= 0 < gained;
        if 0 < gained || has_revoked {
            rebalance.to = now;
        }
    }

    fn attribute(&mut self) {
        for Cause { member, what, next, not_before, is_beginning } in std::mem::take(&mut self.causes) {
            let due = if what.is_some() { self.all.partition_point(|one| one.first_assigned < not_before) } else { 0 };
            let Some(rebalance) = self.all.get_mut(next.max(due)) else { continue };
            if is_beginning {
                rebalance.from = rebalance.from.min(not_before);
            }
            if let Some(what) = what {
                rebalance.add_cause(what, member);
                rebalance.is_start = false;
            }
        }
        for place in 1..self.all.len() {
            let Rebalance { to, is_start, needs_second_round, has_gains, .. } = self.all[place - 1];
            let next = &mut self.all[place];
            if needs_second_round && next.causes.is_empty() {
                (next.from, next.is_start, next.is_second_round) = (next.from.min(to), is_start, true);
            } else if needs_second_round && !has_gains {
                // It has causes of its own too, but the revoked partitions have waited for it.
                next.from = next.from.min(to);
            }
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_member_that_left_twice_is_named_once() {
        let mut group = Group::default();
        group.all.push(Rebalance {
            generation: 2,
            from: Time::ZERO,
            to: Time::ZERO,
            causes: SortedMap::new(),
            first_assigned: Time::ZERO,
            is_start: false,
            needs_second_round: false,
            is_second_round: false,
            has_gains: false,
        });
        let left = |member| Cause { member, what: Some("left"), next: 0, not_before: Time::ZERO, is_beginning: false };
        group.causes = ["a", "b", "a"].map(left).into();
        group.attribute();
        assert_eq!(group.all[0].reason(), "a and b left");
    }
}
