//! The model of a classic group (KIP-62, KIP-134, KIP-345, KIP-394, KIP-814).

use std::time::Duration;

use evidence::episode::{Call, Fields, PROTOCOL_TYPE, PROTOCOLS, Sender, failure, list, success};

use super::fetched;
use super::search::{Context, Timer};

#[derive(Clone, Default, PartialEq)]
pub(super) struct Group {
    phase: Phase,
    generation: i32,
    /// An index into [`PROTOCOLS`].
    protocol: usize,
    leader: Option<Sender>,
    members: Vec<Member>,
    /// The processes that have got a member id, and have not joined with it.
    pending: Vec<u32>,
    /// The group was empty, and waits for more members.
    is_starting: bool,
    offset: Option<i64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
enum Phase {
    #[default]
    Empty,
    PreparingRebalance,
    CompletingRebalance,
    Stable,
}

#[derive(Clone, PartialEq)]
struct Member {
    sender: Sender,
    version: u32,
    assignment: String,
    /// The ticket of the JoinGroup or SyncGroup that waits.
    waiting: Option<u32>,
    has_synced: bool,
}

/// None if the response comes later.
type Outcome = Result<Option<Fields>, &'static str>;

impl Member {
    fn metadata(&self) -> String {
        format!("{}.{}", self.sender.process, self.version)
    }

    /// A member that waits for a response cannot send heartbeats, so its session does not run.
    fn renew(&self, context: &mut Context<'_>) {
        let (timer, session) = (Timer::Session(self.sender.process), context.episode.session);
        if self.waiting.is_some() { context.cancel(timer) } else { context.start(timer, session..=session) }
    }

    fn wait(&mut self, ticket: u32, context: &mut Context<'_>) {
        self.respond(failure("RebalanceInProgress"), context);
        self.waiting = Some(ticket);
        self.renew(context);
    }

    /// Responds to the request that waits, if there is one.
    fn respond(&mut self, response: Fields, context: &mut Context<'_>) {
        if let Some(ticket) = self.waiting.take() {
            context.respond(ticket, response);
            self.renew(context);
        }
    }
}

impl Group {
    pub(super) fn request(&mut self, ticket: u32, call: &Call, context: &mut Context<'_>) -> Option<Fields> {
        let outcome = match *call {
            Call::JoinGroup { from, has_id, version } => self.join(ticket, from, has_id, version, context),
            Call::SyncGroup { from, generation, ref assigned } => {
                self.sync(ticket, from, generation, assigned, context)
            }
            Call::Heartbeat { from, generation } => self.heartbeat(from, generation, context),
            Call::LeaveGroup { from } => self.leave(from, context),
            Call::OffsetCommit { from, generation, offset } => self.commit(from, generation, offset, context),
            Call::OffsetFetch { .. } => Ok(Some(fetched(self.offset))),
            _ => Ok(Some(self.describe())),
        };
        outcome.unwrap_or_else(|error| Some(failure(error)))
    }

    pub(super) fn expire(&mut self, timer: Timer, context: &mut Context<'_>) {
        match timer {
            Timer::Session(process) if self.pending.contains(&process) => {
                self.pending.retain(|other| *other != process);
                self.complete_if_all_joined(context);
            }
            Timer::Session(process) => {
                self.remove(|member| member.sender.process == process, context);
                self.rebalance(context);
            }
            Timer::Sync => {
                self.remove(|member| !member.has_synced, context);
                self.rebalance(context);
            }
            Timer::Join => self.complete_join(context),
            _ if self.members.is_empty() && self.pending.is_empty() && self.offset.is_none() => self.generation = 0,
            _ => {}
        }
    }

    /// The index of the member that the sender is.
    fn find(&self, from: Sender) -> Result<usize, &'static str> {
        match self.members.iter().position(|member| member.sender.name() == from.name()) {
            Some(index) if self.members[index].sender == from => Ok(index),
            Some(_) => Err("FencedInstanceId"),
            None => Err("UnknownMemberId"),
        }
    }

    fn find_in(&self, from: Sender, generation: i32) -> Result<usize, &'static str> {
        let index = self.find(from)?;
        if generation == self.generation { Ok(index) } else { Err("IllegalGeneration") }
    }

    fn join(&mut self, ticket: u32, from: Sender, has_id: bool, version: u32, context: &mut Context<'_>) -> Outcome {
        let known = self.members.iter().position(|member| member.sender.name() == from.name());
        let index = match known {
            Some(index) if !has_id => {
                if let Some(response) = self.replace(index, from, version, context) {
                    return Ok(Some(response));
                }
                index
            }
            None if !has_id && from.instance.is_none() => {
                self.pending.push(from.process);
                context.start(Timer::Session(from.process), context.episode.session..=context.episode.session);
                return Err("MemberIdRequired");
            }
            None if !has_id || self.pending.contains(&from.process) => self.add(from, version, context),
            _ => {
                let index = self.find(from)?;
                let has_changed = std::mem::replace(&mut self.members[index].version, version) != version;
                let is_current = self.phase == Phase::CompletingRebalance
                    || self.phase == Phase::Stable && self.leader != Some(from);
                if is_current && !has_changed {
                    self.members[index].renew(context);
                    return Ok(Some(self.joined(from, false)));
                }
                index
            }
        };
        self.begin_rebalance(context);
        self.members[index].wait(ticket, context);
        self.complete_if_all_joined(context);
        Ok(None)
    }

    fn add(&mut self, sender: Sender, version: u32, context: &mut Context<'_>) -> usize {
        self.pending.retain(|process| *process != sender.process);
        if self.members.is_empty() {
            self.leader = Some(sender);
        }
        if self.is_starting {
            context.extend(Timer::Join, *initial_delay(context).end());
        }
        self.members.push(Member { sender, version, assignment: String::new(), waiting: None, has_synced: false });
        self.members.len() - 1
    }

    /// A new process takes the place of a static member. Returns the response if that needs no rebalance.
    fn replace(&mut self, index: usize, sender: Sender, version: u32, context: &mut Context<'_>) -> Option<Fields> {
        let member = &mut self.members[index];
        member.respond(failure("FencedInstanceId"), context);
        context.cancel(Timer::Session(member.sender.process));
        if self.leader == Some(member.sender) {
            self.leader = Some(sender);
        }
        (member.sender, member.version) = (sender, version);
        member.renew(context);
        (self.phase == Phase::Stable && self.vote(context) == self.protocol).then(|| self.joined(sender, true))
    }

    fn rebalance(&mut self, context: &mut Context<'_>) {
        // The rebalance timeout is the longest of the members, so without one it is zero.
        let has_no_time = self.members.is_empty() && self.phase != Phase::PreparingRebalance;
        self.begin_rebalance(context);
        if has_no_time { self.complete_join(context) } else { self.complete_if_all_joined(context) }
    }

    fn begin_rebalance(&mut self, context: &mut Context<'_>) {
        let timeout = context.episode.timeout;
        match std::mem::replace(&mut self.phase, Phase::PreparingRebalance) {
            Phase::PreparingRebalance => return,
            Phase::Empty => {
                self.is_starting = true;
                context.start(Timer::Join, initial_delay(context));
            }
            Phase::CompletingRebalance | Phase::Stable => context.start(Timer::Join, timeout..=timeout),
        }
        context.cancel(Timer::Sync);
        self.members.iter_mut().for_each(|member| member.respond(failure("RebalanceInProgress"), context));
    }

    fn complete_if_all_joined(&mut self, context: &mut Context<'_>) {
        let have_joined = self.pending.is_empty() && self.members.iter().all(|member| member.waiting.is_some());
        if self.phase == Phase::PreparingRebalance && have_joined && (!self.is_starting || self.members.is_empty()) {
            self.complete_join(context);
        }
    }

    fn complete_join(&mut self, context: &mut Context<'_>) {
        let timeout = context.episode.timeout;
        context.cancel(Timer::Join);
        self.is_starting = false;
        self.remove(|member| member.waiting.is_none() && member.sender.instance.is_none(), context);
        let joined = self.members.iter().filter(|member| member.waiting.is_some());
        let joined: Vec<Sender> = joined.map(|member| member.sender).collect();
        if self.members.is_empty() {
            (self.phase, self.generation) = (Phase::Empty, self.generation + 1);
            return context.allow(Timer::Deletion);
        } else if joined.is_empty() {
            return context.start(Timer::Join, timeout..=timeout);
        }
        self.leader = self.leader.filter(|leader| joined.contains(leader)).or_else(|| Some(context.any(&joined)));
        (self.phase, self.generation) = (Phase::CompletingRebalance, self.generation + 1);
        self.protocol = self.vote(context);
        context.start(Timer::Sync, timeout..=timeout);
        for index in 0..self.members.len() {
            let response = self.joined(self.members[index].sender, false);
            let member = &mut self.members[index];
            member.respond(response, context);
            member.renew(context);
            member.has_synced = false;
        }
    }

    fn vote(&self, context: &mut Context<'_>) -> usize {
        let for_second = self.members.iter().filter(|member| member.version % 2 == 1).count();
        match 2 * for_second == self.members.len() {
            true => context.any(&[0, 1]),
            false => usize::from(self.members.len() < 2 * for_second),
        }
    }

    fn joined(&self, to: Sender, is_replacement: bool) -> Fields {
        let is_leader = self.leader == Some(to);
        let members = self.members.iter().filter(|_| is_leader);
        success([
            ("generation_id", &self.generation),
            ("protocol_type", &PROTOCOL_TYPE),
            ("protocol_name", &PROTOCOLS[self.protocol]),
            ("leader", &self.leader.map(Sender::name).unwrap_or_default()),
            ("skip_assignment", &(is_leader && is_replacement)),
            ("member_id", &to.name()),
            ("members", &list(members.map(|member| format!("{} {}", member.sender.name(), member.metadata())))),
        ])
    }

    fn sync(&mut self, ticket: u32, from: Sender, generation: i32, to: &[u32], context: &mut Context<'_>) -> Outcome {
        let index = self.find_in(from, generation)?;
        if self.phase == Phase::PreparingRebalance {
            return Err("RebalanceInProgress");
        }
        self.members[index].has_synced = true;
        self.members[index].wait(ticket, context);
        if self.phase == Phase::CompletingRebalance && self.leader == Some(from) {
            self.phase = Phase::Stable;
            for Member { sender: Sender { process, .. }, assignment, .. } in &mut self.members {
                *assignment = if to.contains(process) { format!("{ticket}.{process}") } else { String::new() };
            }
        }
        for member in self.members.iter_mut().filter(|_| self.phase == Phase::Stable) {
            let response = success([
                ("protocol_type", &PROTOCOL_TYPE),
                ("protocol_name", &PROTOCOLS[self.protocol]),
                ("assignment", &member.assignment),
            ]);
            member.respond(response, context);
        }
        if self.members.iter().all(|member| member.has_synced) {
            context.cancel(Timer::Sync);
        }
        Ok(None)
    }

    fn heartbeat(&mut self, from: Sender, generation: i32, context: &mut Context<'_>) -> Outcome {
        self.members[self.find_in(from, generation)?].renew(context);
        if self.phase == Phase::PreparingRebalance { Err("RebalanceInProgress") } else { Ok(Some(success([]))) }
    }

    fn leave(&mut self, from: Sender, context: &mut Context<'_>) -> Outcome {
        if !self.pending.contains(&from.process) {
            self.find(from)?;
        }
        self.pending.retain(|process| *process != from.process);
        context.cancel(Timer::Session(from.process));
        self.remove(|member| member.sender == from, context);
        if self.phase != Phase::Empty {
            self.rebalance(context);
        }
        Ok(Some(success([])))
    }

    fn remove(&mut self, is_gone: impl Fn(&Member) -> bool, context: &mut Context<'_>) {
        for mut member in self.members.extract_if(.., |member| is_gone(member)) {
            member.respond(failure("UnknownMemberId"), context);
            context.cancel(Timer::Session(member.sender.process));
            self.leader.take_if(|leader| *leader == member.sender);
        }
    }

    fn commit(&mut self, from: Option<Sender>, generation: i32, offset: i64, context: &mut Context<'_>) -> Outcome {
        match from {
            None if self.phase == Phase::Empty => {}
            None => return Err("UnknownMemberId"),
            // The coordinator may not have the group.
            Some(_) if self.members.is_empty() => return Err(context.any(&["UnknownMemberId", "GroupIdNotFound"])),
            Some(from) => {
                let index = self.find_in(from, generation)?;
                if self.phase == Phase::CompletingRebalance {
                    return Err("RebalanceInProgress");
                }
                self.members[index].renew(context);
            }
        }
        self.offset = Some(offset);
        Ok(Some(success([])))
    }

    fn describe(&self) -> Fields {
        let is_stable = self.phase == Phase::Stable;
        let member = |member: &Member| match is_stable {
            true => format!("{} {} {}", member.sender.name(), member.metadata(), member.assignment),
            false => member.sender.name(),
        };
        success([
            ("group_state", &format!("{:?}", self.phase)),
            ("protocol_data", &if is_stable { PROTOCOLS[self.protocol] } else { "" }),
            ("members", &list(self.members.iter().map(member))),
        ])
    }
}

fn initial_delay(context: &Context<'_>) -> std::ops::RangeInclusive<Duration> {
    let (timeouts, most) = (context.world.timeouts.as_ref(), context.episode.timeout);
    let delay = timeouts.map_or(Duration::ZERO..=most, |timeouts| timeouts.initial_rebalance_delay.clone());
    most.min(*delay.start())..=most.min(*delay.end())
}
