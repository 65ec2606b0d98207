//! A classic group: all members rejoin for each generation, and the group leader assigns the partitions.
//!
//! ```text
//!            the first joins            all have joined, or timeout                the leader's SyncGroup
//!  Empty ───────────────────▶ Preparing ────────────────────────────────▶ Completing ──────────────▶ Stable
//!    ▲                          │  ▲  ▲                                        │                        │
//!    └──── no members left ─────┘  │  └───── member joins, leaves, changes ────┘                        │
//!                                  └────────────────────────────────────────────────────────────────────┘
//! ```
//! A JoinGroup request waits until all members have joined or the longest `rebalance.timeout.ms` expires; members that
//! have not joined by then are removed. The first rebalance of an empty group is delayed to wait for more members
//! (KIP-134). A static member stays until its session expires, and can restart without a rebalance (KIP-345) if every
//! partition has an owner.
//!
//! Fault model: members crash, restart, pause until a later generation, and repeat requests. A new coordinator restarts
//! all member timeouts.

mod footprint;
mod migration;
mod saved;
mod static_members;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use model::sorted::{SortedMap, SortedSet};
use model::{Bug, Time, Timestamp};
use uuid::Builder;

use super::consumer::classic_members::CONSUMER;
use super::{
    Answer, Heartbeat, Identity, JoinGroup, Joined, JoinedMember, Name, Protocol, Refusal, State, Step, SyncGroup,
    Synced,
};
use crate::limits::{GROUP_FIRST_JOIN_MAX, GROUP_REBALANCE_RETRY_MIN, NAME_BYTES_MAX};
use crate::replica::Ticket;

#[derive(Debug, Default)]
pub(super) struct Classic {
    protocol_type: Option<Name>,
    generation: i32,
    protocol: Option<Name>,
    leader: Option<Name>,
    members: BTreeMap<Name, Member>,
    /// The topics of the current generation; `None` if they are not known.
    subscribed: Option<BTreeSet<Name>>,
    /// Pending members, which were given an id but have not joined with it, and their deadlines.
    awaited: BTreeMap<Name, Time>,
    phase: Phase,
    /// Members of the new generation that have not sent SyncGroup. Their deadline is `sync_by`.
    unsynced: SortedSet<Name>,
    sync_by: Option<Time>,
    /// When the group became empty, or its current generation began.
    since: Timestamp,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Empty,
    Preparing {
        until: Time,
        /// The group was empty.
        beginning: Option<Beginning>,
    },
    Completing,
    Stable,
}

/// The initial rebalance delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Beginning {
    /// How much further the delay may be extended while members keep joining.
    more: Duration,
    has_grown: bool,
}

#[derive(Debug)]
struct Member {
    instance: Option<Name>,
    client_id: Name,
    client_host: Name,
    session_timeout: Duration,
    rebalance_timeout: Duration,
    protocols: Vec<Protocol>,
    assignment: Bytes,
    joining: Option<Ticket>,
    syncing: Option<Ticket>,
    /// It has not been in a generation yet.
    is_new: bool,
    expires_at: Time,
}

impl Member {
    fn lives_on(&mut self, now: Time) {
        // A new member has `GROUP_FIRST_JOIN_MAX` to wait for its first generation.
        let earliest = if self.is_new { self.expires_at } else { now };
        self.expires_at = earliest.max(now + self.session_timeout);
    }

    /// True if the member is blocked on a response, and so cannot send heartbeats.
    fn is_waiting(&self) -> bool {
        !self.is_new && (self.joining.is_some() || self.syncing.is_some())
    }

    fn knows(&self, protocol: &Name) -> bool {
        self.protocols.iter().any(|known| known.name == *protocol)
    }

    fn said_with(&self, protocol: Option<&Name>) -> Option<&Protocol> {
        self.protocols.iter().find(|known| Some(&known.name) == protocol)
    }
}

impl Classic {
    pub(super) fn begin_sessions(&mut self, now: Time) {
        self.members.values_mut().for_each(|member| member.lives_on(now));
        // A group that was downgraded is recorded without a leader until it has rebalanced.
        if self.phase == Phase::Stable && self.leader.is_none() {
            self.phase = Phase::Preparing { until: now + self.longest_rebalance_timeout(), beginning: None };
        }
    }

    pub(super) fn is_nothing(&self) -> bool {
        self.generation == 0 && self.members.is_empty() && self.awaited.is_empty()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.phase == Phase::Empty
    }

    pub(super) fn size(&self) -> usize {
        self.members.len()
    }

    /// True during a rebalance.
    pub(super) fn meets(&self) -> bool {
        matches!(self.phase, Phase::Preparing { .. } | Phase::Completing)
    }

    /// True if there are pending members.
    pub(super) fn is_awaiting(&self) -> bool {
        !self.awaited.is_empty()
    }

    pub(super) fn since(&self) -> Timestamp {
        self.since
    }

    pub(super) fn state(&self) -> State {
        match self.phase {
            Phase::Empty => State::Empty,
            Phase::Preparing { .. } => State::PreparingRebalance,
            Phase::Completing => State::CompletingRebalance,
            Phase::Stable => State::Stable,
        }
    }

    pub(super) fn protocol_type(&self) -> Option<&Name> {
        self.protocol_type.as_ref()
    }

    pub(super) fn protocol(&self) -> Option<&Name> {
        self.protocol.as_ref()
    }

    /// Whether the current generation may subscribe to this topic.
    pub(super) fn reads(&self, topic: &Name) -> bool {
        !self.members.is_empty() && self.subscribed.as_ref().is_none_or(|topics| topics.contains(topic))
    }

    fn update_subscribed(&mut self) {
        let topics = self.members.values().map(|member| member.said_with(self.protocol.as_ref())?.topics.as_ref());
        let topics: Option<Vec<_>> = topics.collect();
        self.subscribed = topics.map(|topics| topics.into_iter().flatten().cloned().collect());
    }

    /// Are its members consumers, so that their topics are known?
    pub(super) fn is_of_consumers(&self) -> bool {
        self.protocol_type.as_deref() == Some(CONSUMER)
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        let sessions = self.members.values().filter(|member| !member.is_waiting()).map(|member| member.expires_at);
        let meeting = match self.phase {
            Phase::Preparing { until, .. } => Some(until),
            Phase::Empty | Phase::Completing | Phase::Stable => None,
        };
        sessions.chain(self.awaited.values().copied()).chain(meeting).chain(self.sync_by).min()
    }

    pub(super) fn tick(&mut self, step: &mut Step<'_>) {
        let now = step.now();
        self.awaited.retain(|_, until| now < *until);
        if step.settings.planted.has(Bug::SilentMemberStays) {
            self.begin_sessions(now);
        }
        let is_gone = |member: &Member| !member.is_waiting() && member.expires_at <= now;
        let gone: Vec<Name> =
            self.members.iter().filter(|(_, member)| is_gone(member)).map(|(id, _)| id.clone()).collect();
        for id in gone {
            model::reached!("a member's session ended");
            self.remove(step, &id);
        }
        if self.sync_by.is_some_and(|by| by <= now) {
            self.sync_by = None;
            // All are removed before the group rebalances, so that it does not wait for the rebalance timeout of any.
            let size = self.members.len();
            for id in std::mem::take(&mut self.unsynced) {
                model::reached!("a member never asked for its part of a generation");
                self.forget(step, &id);
            }
            if self.members.len() < size {
                self.prepare_rebalance(step);
            }
        }
        self.meet_if_due(step);
    }

    pub(super) fn join(&mut self, step: &mut Step<'_>, ticket: Ticket, join: JoinGroup) -> Result<(), Refusal> {
        if !self.has_room_for(step, &join.member) {
            return Err(Refusal::GroupMaxSizeReached);
        }
        if !self.has_protocol_for(&join) {
            return Err(Refusal::InconsistentGroupProtocol);
        }
        match &join.instance {
            Some(instance) => match self.member_of(instance) {
                Some(known) if join.member.is_empty() => return self.replace(step, ticket, join, &known),
                None if join.member.is_empty() => {}
                Some(known) if known == join.member => {}
                Some(_) => return Err(Refusal::FencedInstanceId),
                None => return Err(Refusal::UnknownMemberId),
            },
            None if join.member.is_empty() && join.takes_identity_first => {
                let member = new_identity(step, &join);
                self.awaited.insert(member.clone(), step.now() + join.session_timeout);
                return Err(Refusal::MemberIdRequired(member));
            }
            None => {}
        }
        if join.member.is_empty() || self.awaited.remove(&join.member).is_some() {
            let id = if join.member.is_empty() { new_identity(step, &join) } else { join.member.clone() };
            self.add(step, ticket, id, join);
            return Ok(());
        }
        self.join_again(step, ticket, join)
    }

    /// Handles JoinGroup from a known member, which joins a rebalance, triggers one, or missed the last response.
    fn join_again(&mut self, step: &mut Step<'_>, ticket: Ticket, join: JoinGroup) -> Result<(), Refusal> {
        let member = self.members.get_mut(&join.member).ok_or(Refusal::UnknownMemberId)?;
        member.lives_on(step.now());
        let has_changed = member.protocols != join.protocols;
        let is_leader = self.leader.as_ref() == Some(&join.member);
        let needs_meeting = match self.phase {
            Phase::Empty => return Err(Refusal::UnknownMemberId),
            Phase::Preparing { .. } => true,
            Phase::Completing => has_changed,
            // The leader rejoins when it needs to change the assignment.
            Phase::Stable => has_changed || is_leader,
        };
        if !needs_meeting {
            model::reached!("a member missed that a generation had begun");
            let joined = self.joined(&join.member);
            step.reply(ticket, Ok(Answer::Joined(joined)));
            return Ok(());
        }
        member.protocols = join.protocols;
        (member.session_timeout, member.rebalance_timeout) = (join.session_timeout, join.rebalance_timeout);
        if let Some(earlier) = member.joining.replace(ticket) {
            // A retry means that the member has abandoned its earlier request.
            step.reply(earlier, Err(Refusal::RebalanceInProgress));
        }
        self.prepare_rebalance(step);
        Ok(())
    }

    fn add(&mut self, step: &mut Step<'_>, ticket: Ticket, id: Name, join: JoinGroup) {
        let now = step.now();
        if self.members.is_empty() {
            self.protocol_type = Some(join.protocol_type);
        }
        let member = Member {
            instance: join.instance,
            client_id: join.client_id,
            client_host: join.client_host,
            session_timeout: join.session_timeout,
            rebalance_timeout: join.rebalance_timeout,
            protocols: join.protocols,
            assignment: Bytes::new(),
            joining: Some(ticket),
            syncing: None,
            is_new: true,
            expires_at: now + GROUP_FIRST_JOIN_MAX,
        };
        // A downgraded group has members but no leader.
        self.leader.get_or_insert_with(|| self.members.keys().next().unwrap_or(&id).clone());
        self.members.insert(id, member);
        if let Phase::Preparing { beginning: Some(beginning), .. } = &mut self.phase {
            beginning.has_grown = true;
        }
        self.prepare_rebalance(step);
    }

    /// Starts a rebalance, unless one is already being prepared.
    fn prepare_rebalance(&mut self, step: &mut Step<'_>) {
        let (now, longest) = (step.now(), self.longest_rebalance_timeout());
        let (wait, beginning) = match self.phase {
            Phase::Preparing { .. } => return self.meet_if_due(step),
            Phase::Empty => {
                let wait = step.settings.initial_rebalance_delay.min(longest);
                (wait, Some(Beginning { more: longest - wait, has_grown: false }))
            }
            Phase::Completing | Phase::Stable => (longest, None),
        };
        for member in self.members.values_mut() {
            if self.phase == Phase::Completing {
                // The assignment is that of the generation before.
                member.assignment = Bytes::new();
            }
            if let Some(waiting) = member.syncing.take() {
                member.lives_on(now);
                step.reply(waiting, Err(Refusal::RebalanceInProgress));
            }
        }
        self.unsynced.clear();
        self.sync_by = None;
        self.phase = Phase::Preparing { until: now + wait, beginning };
        self.meet_if_due(step);
    }

    /// Starts the next generation once all members have joined or the rebalance has timed out.
    fn meet_if_due(&mut self, step: &mut Step<'_>) {
        let Phase::Preparing { until, beginning } = self.phase else { return };
        let now = step.now();
        let are_there = self.awaited.is_empty() && self.members.values().all(|member| member.joining.is_some());
        let may_begin = are_there && (beginning.is_none() || self.members.is_empty());
        if now < until && !may_begin {
            return;
        }
        if let Some(Beginning { more, has_grown: true }) = beginning
            && !more.is_zero()
            && !self.members.is_empty()
        {
            let wait = step.settings.initial_rebalance_delay.min(more);
            let beginning = Some(Beginning { more: more - wait, has_grown: false });
            self.phase = Phase::Preparing { until: now + wait, beginning };
            return;
        }
        // Static members stay until their session expires.
        let late: Vec<Name> = self
            .members
            .iter()
            .filter(|(_, member)| member.joining.is_none() && member.instance.is_none())
            .map(|(id, _)| id.clone())
            .collect();
        for id in &late {
            model::reached!("a member did not come to the next generation");
            self.forget(step, id);
        }
        if self.members.is_empty() {
            return self.end(step);
        }
        let is_there = |id: &Name| self.members.get(id).is_some_and(|member| member.joining.is_some());
        if !self.leader.as_ref().is_some_and(is_there) {
            let Some(next) = self.members.iter().find(|(_, member)| member.joining.is_some()) else {
                let wait = self.longest_rebalance_timeout().max(GROUP_REBALANCE_RETRY_MIN);
                self.phase = Phase::Preparing { until: now + wait, beginning: None };
                return;
            };
            self.leader = Some(next.0.clone());
        }
        self.begin_generation(step);
    }

    fn begin_generation(&mut self, step: &mut Step<'_>) {
        let now = step.now();
        let planted = step.settings.planted;
        if !planted.has(Bug::GenerationStays) {
            self.generation += 1;
        }
        self.protocol = self.select_protocol();
        self.update_subscribed();
        self.phase = Phase::Completing;
        self.since = step.moment.clock;
        self.unsynced = self.members.keys().cloned().collect();
        self.sync_by = Some(now + self.longest_rebalance_timeout());
        let mut joiners = Vec::new();
        for (id, member) in &mut self.members {
            member.is_new = false;
            member.lives_on(now);
            joiners.extend(member.joining.take().map(|ticket| (ticket, id.clone())));
        }
        for (ticket, id) in joiners {
            let joined = self.joined(&id);
            step.reply(ticket, Ok(Answer::Joined(joined)));
        }
    }

    /// Moves the group to `Empty`.
    fn end(&mut self, step: &mut Step<'_>) {
        self.generation += 1;
        (self.phase, self.protocol, self.leader) = (Phase::Empty, None, None);
        self.update_subscribed();
        self.unsynced.clear();
        self.sync_by = None;
        self.since = step.moment.clock;
        self.save(step);
    }

    pub(super) fn sync(&mut self, step: &mut Step<'_>, ticket: Ticket, sync: SyncGroup) -> Result<(), Refusal> {
        self.check(&sync.member, sync.instance.as_ref())?;
        if sync.generation != self.generation {
            return Err(Refusal::IllegalGeneration);
        }
        let differs = |said: &Option<Name>, known: &Option<Name>| said.is_some() && said != known;
        if differs(&sync.protocol_type, &self.protocol_type) || differs(&sync.protocol, &self.protocol) {
            return Err(Refusal::InconsistentGroupProtocol);
        }
        let now = step.now();
        let planted = step.settings.planted;
        let is_leader = self.leader.as_ref() == Some(&sync.member) || planted.has(Bug::AnybodyAssigns);
        match self.phase {
            Phase::Empty => return Err(Refusal::UnknownMemberId),
            Phase::Preparing { .. } => return Err(Refusal::RebalanceInProgress),
            Phase::Completing | Phase::Stable => {}
        }
        self.unsynced.remove(&sync.member);
        if let Some(member) = self.members.get_mut(&sync.member) {
            member.lives_on(now);
            if let Some(earlier) = member.syncing.replace(ticket) {
                step.reply(earlier, Err(Refusal::RebalanceInProgress));
            }
        }
        if self.phase == Phase::Completing && is_leader {
            let mut assignments: SortedMap<Name, Bytes> = sync.assignments.into_iter().collect();
            for (id, member) in &mut self.members {
                member.assignment = assignments.remove(id).unwrap_or_default();
            }
            self.phase = Phase::Stable;
            self.save(step);
        }
        if self.phase == Phase::Stable || planted.has(Bug::PartToldTooEarly) {
            self.answer_synced(step);
        }
        if self.unsynced.is_empty() {
            self.sync_by = None;
        }
        Ok(())
    }

    fn answer_synced(&mut self, step: &mut Step<'_>) {
        let now = step.now();
        let (protocol_type, protocol) =
            (self.protocol_type.clone().unwrap_or_default(), self.protocol.clone().unwrap_or_default());
        for member in self.members.values_mut() {
            if let Some(ticket) = member.syncing.take() {
                member.lives_on(now);
                let assignment = member.assignment.clone();
                let synced = Synced { protocol_type: protocol_type.clone(), protocol: protocol.clone(), assignment };
                step.reply(ticket, Ok(Answer::Synced(synced)));
            }
        }
    }

    pub(super) fn heartbeat(&mut self, step: &mut Step<'_>, heartbeat: &Heartbeat) -> Result<(), Refusal> {
        self.check(&heartbeat.member, heartbeat.instance.as_ref())?;
        if heartbeat.generation != self.generation {
            return Err(Refusal::IllegalGeneration);
        }
        if !step.settings.planted.has(Bug::HeartbeatUnheard)
            && let Some(member) = self.members.get_mut(&heartbeat.member)
        {
            member.lives_on(step.now());
        }
        match self.phase {
            Phase::Empty => Err(Refusal::UnknownMemberId),
            Phase::Preparing { .. } => Err(Refusal::RebalanceInProgress),
            // A member may send a heartbeat between JoinGroup and SyncGroup.
            Phase::Completing | Phase::Stable => Ok(()),
        }
    }

    /// All members are removed before the group rebalances, so that none of them is part of the next generation.
    pub(super) fn leave(&mut self, step: &mut Step<'_>, members: &[Identity]) -> Vec<Result<(), Refusal>> {
        let left: Vec<_> = members.iter().map(|identity| self.leave_one(step, identity)).collect();
        if self.phase != Phase::Empty && left.iter().any(Result::is_ok) {
            self.prepare_rebalance(step);
        }
        left
    }

    fn leave_one(&mut self, step: &mut Step<'_>, identity: &Identity) -> Result<(), Refusal> {
        let known = match &identity.instance {
            Some(instance) if identity.member.is_empty() => self.member_of(instance).ok_or(Refusal::UnknownMemberId)?,
            _ => identity.member.clone(),
        };
        if self.awaited.remove(&known).is_none() {
            self.check(&known, identity.instance.as_ref())?;
            self.forget(step, &known);
        }
        Ok(())
    }

    /// Validates the sender of an offset commit. A non-member may commit only while the group is empty.
    pub(super) fn may_commit(
        &mut self,
        now: Time,
        member: &Name,
        instance: Option<&Name>,
        generation: i32,
    ) -> Result<(), Refusal> {
        if generation < 0 && self.phase == Phase::Empty {
            return Ok(());
        }
        if generation < 0 && member.is_empty() && instance.is_none() {
            return Err(Refusal::UnknownMemberId);
        }
        self.check(member, instance)?;
        if generation != self.generation {
            return Err(Refusal::IllegalGeneration);
        }
        if self.phase == Phase::Completing {
            return Err(Refusal::RebalanceInProgress);
        }
        if let Some(member) = self.members.get_mut(member) {
            member.lives_on(now);
        }
        Ok(())
    }

    /// A member's metadata is only described once the group is stable.
    pub(super) fn described_members(&self) -> Vec<super::DescribedMember> {
        let described = |(id, member): (&Name, &Member)| super::DescribedMember {
            member: id.clone(),
            instance: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            metadata: if self.phase == Phase::Stable { self.said(member) } else { Bytes::new() },
            assignment: member.assignment.clone(),
        };
        self.members.iter().map(described).collect()
    }

    /// Checks that the member exists and owns its `group.instance.id`.
    fn check(&self, member: &Name, instance: Option<&Name>) -> Result<(), Refusal> {
        if let Some(instance) = instance {
            let known = self.member_of(instance).ok_or(Refusal::UnknownMemberId)?;
            if known != *member {
                model::reached!("a process came back whose place another had taken");
                return Err(Refusal::FencedInstanceId);
            }
        }
        if self.members.contains_key(member) { Ok(()) } else { Err(Refusal::UnknownMemberId) }
    }

    fn member_of(&self, instance: &Name) -> Option<Name> {
        let is = |member: &Member| member.instance.as_ref() == Some(instance);
        self.members.iter().find(|(_, member)| is(member)).map(|(id, _)| id.clone())
    }

    fn remove(&mut self, step: &mut Step<'_>, id: &Name) {
        if self.members.contains_key(id) {
            self.forget(step, id);
            self.prepare_rebalance(step);
        }
    }

    fn forget(&mut self, step: &mut Step<'_>, id: &Name) {
        let Some(mut member) = self.members.remove(id) else { return };
        for waiting in [member.joining.take(), member.syncing.take()].into_iter().flatten() {
            step.reply(waiting, Err(Refusal::UnknownMemberId));
        }
        self.unsynced.remove(id);
        if self.leader.as_ref() == Some(id) {
            self.leader = self.members.keys().next().cloned();
        }
    }

    fn has_protocol_for(&self, join: &JoinGroup) -> bool {
        if join.protocol_type.is_empty() || join.protocols.is_empty() {
            return false;
        }
        // As in Kafka, a member that rejoins must also keep one of its own protocols.
        let is_common = |protocol: &Protocol| self.members.values().all(|member| member.knows(&protocol.name));
        self.phase == Phase::Empty
            || self.protocol_type.as_ref() == Some(&join.protocol_type) && join.protocols.iter().any(is_common)
    }

    fn has_room_for(&self, step: &Step<'_>, member: &Name) -> bool {
        let max = step.settings.size_max;
        match self.phase {
            Phase::Empty => 0 < max,
            Phase::Preparing { .. } => {
                let is_there = self.members.get(member).is_some_and(|member| member.joining.is_some());
                is_there || self.members.values().filter(|member| member.joining.is_some()).count() < max
            }
            Phase::Completing | Phase::Stable => self.members.contains_key(member) || self.members.len() < max,
        }
    }

    fn longest_rebalance_timeout(&self) -> Duration {
        self.members.values().map(|member| member.rebalance_timeout).max().unwrap_or_default()
    }

    /// Each member votes for the first of its protocols that all have.
    fn select_protocol(&self) -> Option<Name> {
        let mut votes: SortedMap<&Name, usize> = SortedMap::new();
        let is_common = |name: &Name| self.members.values().all(|member| member.knows(name));
        for member in self.members.values() {
            if let Some(first) = member.protocols.iter().find(|protocol| is_common(&protocol.name)) {
                *votes.entry(&first.name).or_default() += 1;
            }
        }
        votes.into_iter().rev().max_by_key(|(_, votes)| *votes).map(|(name, _)| name.clone())
    }

    fn said(&self, member: &Member) -> Bytes {
        member.said_with(self.protocol.as_ref()).map(|protocol| protocol.metadata.clone()).unwrap_or_default()
    }

    /// The member's JoinGroup response for the current generation.
    fn joined(&self, id: &Name) -> Joined {
        let member = |(id, member): (&Name, &Member)| JoinedMember {
            member: id.clone(),
            instance: member.instance.clone(),
            metadata: self.said(member),
        };
        let is_leader = self.leader.as_ref() == Some(id);
        Joined {
            member: id.clone(),
            generation: self.generation,
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            protocol: self.protocol.clone().unwrap_or_default(),
            leader: self.leader.clone().unwrap_or_default(),
            skips_assignment: false,
            members: if is_leader { self.members.iter().map(member).collect() } else { Vec::new() },
        }
    }
}

/// Generates a unique member id.
pub(super) fn new_identity(step: &Step<'_>, join: &JoinGroup) -> Name {
    let unique = Builder::from_random_bytes(step.moment.chance.to_be_bytes()).into_uuid();
    let stem = join.instance.as_ref().unwrap_or(&join.client_id);
    let suffix = format!("-{unique}");
    let is_unbounded = step.settings.planted.has(Bug::MemberIdUnbounded);
    let stem = if is_unbounded { stem } else { &stem[..stem.floor_char_boundary(NAME_BYTES_MAX - suffix.len())] };
    let id = format!("{stem}{suffix}");
    assert!(id.len() <= NAME_BYTES_MAX, "a member id must fit in the group's record");
    id.into()
}
